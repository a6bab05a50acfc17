// Package errno recognizes errors of sockets on all systems. On Windows the constants of package syscall, such as
// ECONNREFUSED, match no real error.
package errno

import (
	"errors"
	"syscall"
)

// The codes of Windows Sockets. No other system has numbers this high.
const (
	wsaFamily      = syscall.Errno(10047) // WSAEAFNOSUPPORT
	wsaInUse       = syscall.Errno(10048) // WSAEADDRINUSE
	wsaUnavailable = syscall.Errno(10049) // WSAEADDRNOTAVAIL
	wsaUnreachable = syscall.Errno(10051) // WSAENETUNREACH
	wsaRefused     = syscall.Errno(10061) // WSAECONNREFUSED
)

// IsNobodyListening reports whether a dial was refused, or its Unix socket does not exist.
func IsNobodyListening(err error) bool {
	return errors.Is(err, syscall.ENOENT) || errors.Is(err, syscall.ECONNREFUSED) || errors.Is(err, wsaRefused)
}

// IsNoRoute reports whether a dial has no route to its network, as from a machine with only IPv6 to an IPv4 address.
func IsNoRoute(err error) bool {
	return errors.Is(err, syscall.ENETUNREACH) || errors.Is(err, wsaUnreachable)
}

// IsInUse reports whether another socket listens on the address.
func IsInUse(err error) bool { return errors.Is(err, syscall.EADDRINUSE) || errors.Is(err, wsaInUse) }

// IsUnavailable reports whether this machine lacks the address, or its version of IP.
func IsUnavailable(err error) bool {
	return errors.Is(err, syscall.EAFNOSUPPORT) || errors.Is(err, syscall.EADDRNOTAVAIL) ||
		errors.Is(err, wsaFamily) || errors.Is(err, wsaUnavailable)
}
