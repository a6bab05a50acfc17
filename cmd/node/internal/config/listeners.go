package config

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"net/netip"
	"slices"
	"strings"
	"time"

	ma "github.com/multiformats/go-multiaddr"
	manet "github.com/multiformats/go-multiaddr/net"

	"github.com/frostfed/frostfed/internal/base/errno"
	"github.com/frostfed/frostfed/internal/base/hint"
)

// ErrUnavailable indicates a problem that may be temporary: another process is using the port, or the address hasn't
// been assigned to this machine yet.
var ErrUnavailable = errors.New("address unavailable")

// A listener is an address that the daemon is configured to listen on.
type listener struct {
	key, text string         // as written in the file
	network   string         // for net.Listen: tcp4, tcp6, udp4, udp6, or tcp for both IPv4 and IPv6
	addr      netip.AddrPort // invalid if text can't be parsed
}

// listeners returns all configured listen addresses, skipping malformed multiaddrs.
func (f File) listeners() []listener {
	var all []listener
	for _, text := range f.Listen {
		multiaddr, err := ma.NewMultiaddr(text)
		if err != nil {
			continue
		}
		network, hostPort, _ := manet.DialArgs(multiaddr) // on error, hostPort fails to parse below
		if addr, err := netip.ParseAddrPort(hostPort); err == nil {
			all = append(all, listener{key: "listen", text: text, network: network, addr: addr})
		}
	}

	servers := []struct{ key, text string }{
		{"metrics", f.API.Metrics},
		{"api.listen", f.API.Listen},
		{"api.dashboard", f.API.Dashboard},
		{"pool.public", f.Pool.Public},
	}
	for _, server := range servers {
		if server.text != "" {
			addr, _ := netip.ParseAddrPort(server.text) // checkListeners reports an invalid address
			all = append(all, listener{key: server.key, text: server.text, network: "tcp", addr: addr})
		}
	}
	return all
}

func (f File) checkListeners() error {
	var problems []error
	all := f.listeners()
	for i, l := range all {
		if !l.addr.IsValid() {
			err := fmt.Errorf("%s: %q is not an IP address and port, such as 127.0.0.1:9471", l.key, l.text)
			problems = append(problems, err)
			continue
		}

		overlaps := func(other listener) bool { return l.covers(other) || other.covers(l) }
		if j := slices.IndexFunc(all[:i], overlaps); j >= 0 {
			err := fmt.Errorf("%s: %q uses the same port as %s %q", l.key, l.text, all[j].key, all[j].text)
			problems = append(problems, hint.Add(err, "use a different port for each listener"))
		}
	}
	return hint.Join(problems...)
}

// covers reports whether listening on l would also occupy other's address.
func (l listener) covers(other listener) bool {
	if l.addr.Port() == 0 || l.addr.Port() != other.addr.Port() || l.transport() != other.transport() {
		return false
	}
	sameVersion := l.network == "tcp" || l.addr.Addr().Is4() == other.addr.Addr().Is4()
	return l.addr == other.addr || (l.addr.Addr().IsUnspecified() && sameVersion)
}

// transport returns "tcp" or "udp".
func (l listener) transport() string { return l.network[:3] }

// bind checks that l is available by briefly listening on it.
func (l listener) bind() error {
	var socket io.Closer
	var err error
	if strings.HasPrefix(l.network, "udp") {
		socket, err = net.ListenPacket(l.network, l.addr.String())
	} else {
		socket, err = net.Listen(l.network, l.addr.String())
	}
	if err != nil {
		return errno.ExplainListen(err)
	}
	return socket.Close()
}

// isInUse reports whether some process is using l, given the error from bind. The daemon's unit may allow a low port
// that we can't bind. A permission error doesn't say whether that port is in use, so we connect to find out.
func (l listener) isInUse(bindErr error) bool {
	if !errors.Is(bindErr, fs.ErrPermission) || l.transport() != "tcp" {
		return errno.IsInUse(bindErr)
	}
	conn, err := net.DialTimeout(l.network, l.addr.String(), time.Second)
	return err == nil && conn.Close() == nil
}

// CheckPorts briefly binds each configured address and returns all failures, joined with hint.Join. If isRunning is
// true, ports that are in use aren't reported, since the daemon itself may be using them.
func (f File) CheckPorts(isRunning bool) error {
	var problems, unsupported []error
	for _, l := range f.listeners() {
		if !l.addr.IsValid() {
			continue
		}
		err := l.bind()
		if err == nil || (isRunning && l.isInUse(err)) {
			continue
		}

		// A wildcard address is unavailable if the machine doesn't support that IP version.
		unsupportedFamily := errno.IsUnavailable(err) && l.addr.Addr().IsUnspecified()
		switch {
		case unsupportedFamily && l.key == "listen":
			unsupported = append(unsupported, fmt.Errorf("%s: %q: %w", l.key, l.text, err))
		case errors.Is(err, fs.ErrPermission):
			problems = append(problems, fmt.Errorf("%s: %q: %w", l.key, l.text, err))
		default:
			problems = append(problems, fmt.Errorf("%s: %q: %w: %w", l.key, l.text, ErrUnavailable, err))
		}
	}

	if len(unsupported) == len(f.Listen) { // either IPv4 or IPv6 is enough
		problems = append(problems, unsupported...)
	}
	return hint.Join(problems...)
}
