package api

import (
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"syscall"

	"github.com/frostfed/frostfed/internal/hint"
)

// maxSocketPath is what sun_path of unix(7) holds beside its final zero on
// every system that Go supports (macOS has the shortest, 104).
const maxSocketPath = 103

// Errors of Listen.
var (
	ErrSocketInUse = errors.New("another process answers on the socket")
	ErrSocketPath  = errors.New("unusable socket path")
)

// CheckSocketPath returns an ErrSocketPath if no socket can have this path.
func CheckSocketPath(path string) error {
	if len(path) > maxSocketPath {
		return hint.Add(fmt.Errorf("%w: %s has %d bytes, at most %d work", ErrSocketPath, path, len(path), maxSocketPath), "choose a shorter data folder")
	}
	return nil
}

// Listen opens a unix socket with this mode. A socket that a killed process left behind
// is replaced. Errors are ErrSocketInUse if somebody listens there and ErrSocketPath if
// something else is in the way or the path is too long.
//
// The data folder is private (0700), which covers the moment before the mode of the
// socket is set. Elsewhere nobody else can write to a new socket, which connecting takes,
// with the usual umask.
func Listen(path string, mode fs.FileMode) (net.Listener, error) {
	if err := CheckSocketPath(path); err != nil {
		return nil, err
	}
	if err := removeStale(path); err != nil {
		return nil, err
	}
	l, err := net.Listen("unix", path)
	if err != nil {
		return nil, fmt.Errorf("listen on %s: %w", path, err)
	}
	if err := os.Chmod(path, mode); err != nil {
		return nil, errors.Join(fmt.Errorf("protect the socket: %w", err), l.Close())
	}
	return l, nil
}

// removeStale removes a socket that nobody listens on. Two daemons of one data
// folder cannot both come here: the lock of the database keeps the second out.
func removeStale(path string) error {
	info, err := os.Lstat(path)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil
	case err != nil:
		return fmt.Errorf("check the socket: %w", err)
	case info.Mode().Type() != fs.ModeSocket:
		return fmt.Errorf("%w: %s exists and is not a socket", ErrSocketPath, path)
	}
	conn, err := net.Dial("unix", path)
	if err == nil {
		return errors.Join(fmt.Errorf("%w: %s", ErrSocketInUse, path), conn.Close())
	}
	if !errors.Is(err, syscall.ECONNREFUSED) {
		return fmt.Errorf("check the socket: %w", err)
	}
	if err := os.Remove(path); err != nil {
		return fmt.Errorf("remove the stale socket: %w", err)
	}
	return nil
}
