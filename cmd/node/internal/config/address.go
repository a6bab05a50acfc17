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
		if s.expand == nil {
			continue
		}

		list, isList := s.Value().([]string)
		switch {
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
	match := hostPort.FindStringSubmatch(text)
	if match == nil {
		return text
	}

	host := match[1]
	switch host {
	case "":
		return "0.0.0.0" + text
	case "localhost":
		return "127.0.0.1" + text[len(host):]
	}
	return text
}

// expandMultiaddr turns HOST:PORT into a multiaddr for TCP.
func expandMultiaddr(text string) string {
	match := hostPort.FindStringSubmatch(expandIP(text))
	if match == nil {
		return text
	}
	host := match[1] // not empty after expandIP
	port := match[2]
	rest := match[3]

	protocol := "/dns/"
	if host[0] == '[' {
		protocol = "/ip6/"
	} else if strings.Trim(host, "0123456789.") == "" { // a mistyped IP address must not pass as a name
		protocol = "/ip4/"
	}
	return protocol + strings.Trim(host, "[]") + "/tcp/" + port + rest
}

// ExpandURL turns HOST:PORT into a URL. It chooses http only for loopback, so that a guess never sends credentials over
// a network in the clear.
func ExpandURL(text string) string {
	match := hostPort.FindStringSubmatch(text)
	if match == nil || match[1] == "" {
		return text
	}

	host := match[1]
	if host == "localhost" || net.ParseIP(strings.Trim(host, "[]")).IsLoopback() {
		return "http://" + text
	}
	return "https://" + text
}
