package api

import (
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
)

// maxSocketPath is the length of the longest path of a socket on all systems. macOS has the lowest limit.
const maxSocketPath = 103

// listen opens a Unix socket that only this user can connect to. It replaces a socket that a killed process has left
// behind, which is safe because the caller holds the lock of the data folder.
//
// Nobody else can connect before the mode is set: the data folder has mode 0700, and the usual umask denies others the
// right to write.
func listen(path string) (net.Listener, error) {
	if len(path) > maxSocketPath {
		return nil, fmt.Errorf("the path %s has %d bytes, and a socket allows %d: choose a shorter data folder",
			path, len(path), maxSocketPath)
	}
	if info, err := os.Lstat(path); err == nil && info.Mode().Type() == fs.ModeSocket {
		if err := os.Remove(path); err != nil {
			return nil, fmt.Errorf("remove the stale socket: %w", err)
		}
	}
	listener, err := net.Listen("unix", path)
	if err != nil {
		return nil, err
	}
	if err := os.Chmod(path, 0o600); err != nil {
		return nil, errors.Join(fmt.Errorf("protect the socket: %w", err), listener.Close())
	}
	return listener, nil
}
