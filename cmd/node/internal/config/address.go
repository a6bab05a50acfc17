package config

import (
	"net"
	"reflect"
	"regexp"
	"strings"

	"github.com/frostfed/frostfed/internal/base/xslices"
)

// The functions in this file rewrite HOST:PORT in the form that the address's user needs. They return any other text
// unchanged, so that the usual check accepts or explains it.

// Expand rewrites each address that is given as HOST:PORT. [Load] calls it.
func (f *File) Expand() {
	for _, s := range f.Settings() {
		switch list, isList := s.Value().([]string); {
		case s.expand == nil:
		case !isList:
			s.field.SetString(s.expand(s.field.String()))
		case len(list) > 0:
			s.field.Set(reflect.ValueOf(xslices.Map(list, s.expand)))
		}
	}
}

// hostPort matches a host, a port, and the rest of a multiaddr or URL.
var hostPort = regexp.MustCompile(`^([\w.-]*|\[[[:xdigit:]:.]+\]):(\d+)(/.*)?$`)

// expandIP replaces the hosts that need no DNS look-up: localhost, and the empty host.
func expandIP(text string) string {
	switch m := hostPort.FindStringSubmatch(text); {
	case m != nil && m[1] == "":
		return "0.0.0.0" + text
	case m != nil && m[1] == "localhost":
		return "127.0.0.1" + text[len(m[1]):]
	}
	return text
}

func expandMultiaddr(text string) string {
	m := hostPort.FindStringSubmatch(expandIP(text))
	if m == nil {
		return text
	}
	protocol := "/dns/"
	if m[1][0] == '[' {
		protocol = "/ip6/"
	} else if strings.Trim(m[1], "0123456789.") == "" { // a mistyped IP address must not pass as a name
		protocol = "/ip4/"
	}
	return protocol + strings.Trim(m[1], "[]") + "/tcp/" + m[2] + m[3]
}

// ExpandURL turns HOST:PORT into a URL. It chooses http only for loopback, so that a guess never sends credentials over
// a network in the clear.
func ExpandURL(text string) string {
	switch m := hostPort.FindStringSubmatch(text); {
	case m == nil || m[1] == "":
		return text
	case m[1] == "localhost" || net.ParseIP(strings.Trim(m[1], "[]")).IsLoopback():
		return "http://" + text
	}
	return "https://" + text
}
