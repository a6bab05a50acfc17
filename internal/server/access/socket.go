package access

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"net/http"
	"os"
	"time"

	"github.com/frostfed/frostfed/internal/base/errno"
	"github.com/frostfed/frostfed/internal/base/hint"
	"github.com/frostfed/frostfed/internal/base/repeat"
	"github.com/frostfed/frostfed/internal/server/httpd"
)

const (
	// maxSocketPath is the maximum socket path length that works on all systems. macOS has the lowest limit.
	maxSocketPath = 103

	// socketCheckInterval is how often a server checks whether its socket still exists.
	socketCheckInterval = time.Second
)

// CheckSocketPath returns an error if path is too long for a Unix socket.
func CheckSocketPath(path string) error {
	if len(path) <= maxSocketPath {
		return nil
	}
	err := fmt.Errorf("socket path %s is %d bytes, but the limit is %d", path, len(path), maxSocketPath)
	return hint.Add(err, "use a data directory with a shorter path")
}

// listenUnix opens a Unix socket with mode 0600, replacing any stale socket left by a killed process.
//
// Other users can't connect before the mode is set: the data directory has mode 0700, and elsewhere the usual umask
// denies them write permission.
func listenUnix(path string) (net.Listener, error) {
	if err := CheckSocketPath(path); err != nil {
		return nil, err
	}
	if err := removeStale(path); err != nil {
		return nil, err
	}

	listener, err := net.Listen("unix", path)
	if err != nil {
		return nil, err
	}
	if err := os.Chmod(path, 0o600); err != nil {
		return nil, errors.Join(fmt.Errorf("set socket permissions: %w", err), listener.Close())
	}
	return listener, nil
}

// removeStale removes a socket that nothing is listening on.
func removeStale(path string) error {
	info, err := os.Lstat(path)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil
	case err != nil:
		return err
	case info.Mode().Type() != fs.ModeSocket:
		return hint.Add(fmt.Errorf("%s exists and is not a socket", path), "move it aside")
	}

	conn, err := net.Dial("unix", path)
	if err == nil {
		_ = conn.Close() // nothing was sent
		return hint.Add(fmt.Errorf("another process is listening on %s", path), "give each node its own socket")
	}
	if !errno.IsNobodyListening(err) {
		return err
	}
	return os.Remove(path)
}

// serveSocket serves a Unix socket until Close. It recreates the socket if it's deleted, for example by a temporary
// file cleaner.
func (s *Server) serveSocket(server httpd.Server, path string) error {
	listener, err := listenUnix(path)
	if err != nil {
		return err
	}

	s.wg.Go(func() {
		for s.serveUntilDeleted(server, listener, path) {
			s.cfg.Log.Warn("socket was deleted; recreating it", "socket", path)
			for {
				var err error
				listener, err = listenUnix(path)
				if err == nil {
					break
				}
				if !repeat.Pause(s.ctx, socketCheckInterval) { // the directory may be missing too
					return
				}
			}
		}
	})
	return nil
}

// serveUntilDeleted serves a listener and reports whether it stopped because the socket was deleted.
func (s *Server) serveUntilDeleted(server httpd.Server, listener net.Listener, path string) bool {
	ctx, cancel := context.WithCancel(s.ctx)
	defer cancel()
	s.wg.Go(func() {
		defer cancel()
		for repeat.Pause(ctx, socketCheckInterval) {
			if _, err := os.Lstat(path); errors.Is(err, fs.ErrNotExist) {
				return
			}
		}
	})
	s.serve(ctx, server, listener)
	return ctx.Err() != nil && s.ctx.Err() == nil
}

// uncompressed ignores a caller's offer to accept a compressed response, which only wastes CPU time on a Unix socket.
func uncompressed(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		r.Header.Del("Accept-Encoding")
		next.ServeHTTP(w, r)
	})
}
