package api

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io/fs"
	"log"
	"log/slog"
	"net"
	"net/http"
	"os"
	"syscall"
	"time"

	"golang.org/x/net/netutil"

	"github.com/frostfed/frostfed/internal/daemon"
	"github.com/frostfed/frostfed/internal/hint"
)

const (
	headerTimeout = 10 * time.Second
	idleTimeout   = time.Minute
	// maxConns bounds what others than the operator can take of this process's file descriptors:
	// without any it signs nothing.
	maxConns = 128
	// operatorCalls and remoteCalls bound the calls at once on a connection of HTTP/2. Strangers can make all of them and read no
	// answer. That takes up to 33 kB of memory each.
	operatorCalls   = 250
	remoteCalls     = 100
	shutdownTimeout = 5 * time.Second
	maxHeader       = 64 << 10
	// maxSocketPath is what sun_path of unix(7) holds beside its final zero on
	// every system that Go supports (macOS has the shortest, 104).
	maxSocketPath = 103
)

// Errors of Serve.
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

// Serve serves handler on a listener of Listen until ctx ends, and then lets calls in
// progress come to their end for up to 5 seconds. It speaks HTTP/1.1, for curl,
// and HTTP/2 without TLS, for gRPC.
func Serve(ctx context.Context, l net.Listener, handler http.Handler) error {
	return serve(ctx, l, handler, nil, nil, operatorCalls)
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
	if mode != 0o600 { // others than the operator can use it up
		l = netutil.LimitListener(l, maxConns)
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

// ServeTCP is Serve on a TCP listener, with TLS unless the configuration is nil.
func ServeTCP(ctx context.Context, l net.Listener, handler http.Handler, config *tls.Config, log *slog.Logger) error {
	return serveTCP(ctx, l, handler, config, log, remoteCalls)
}

// ServePage is ServeTCP for API.Page, but speaks HTTP/1.1 only. Strangers get the files of the page, and with HTTP/2 each
// connection could hold hundreds of them in memory, by not reading.
func ServePage(ctx context.Context, l net.Listener, handler http.Handler, config *tls.Config, log *slog.Logger) error {
	return serveTCP(ctx, l, handler, config, log, 0)
}

func serveTCP(ctx context.Context, l net.Listener, handler http.Handler, config *tls.Config, log *slog.Logger, calls int) error {
	// Strangers can cause these messages.
	return serve(ctx, netutil.LimitListener(l, maxConns), handler, config, slog.NewLogLogger(log.Handler(), slog.LevelDebug), calls)
}

// serve speaks HTTP/2, too, if calls is not 0: so many at once on a connection.
func serve(ctx context.Context, l net.Listener, handler http.Handler, config *tls.Config, failures *log.Logger, calls int) error {
	// Streams and waits end with this context when the server shuts down.
	streams, endStreams := context.WithCancelCause(context.WithoutCancel(ctx))
	defer endStreams(nil)
	server := &http.Server{
		Handler: handler, ReadHeaderTimeout: headerTimeout, IdleTimeout: idleTimeout, TLSConfig: config, ErrorLog: failures, MaxHeaderBytes: maxHeader, Protocols: new(http.Protocols),
		HTTP2:       &http.HTTP2Config{MaxConcurrentStreams: calls},
		BaseContext: func(net.Listener) context.Context { return streams },
	}
	server.Protocols.SetHTTP1(true)
	server.Protocols.SetHTTP2(calls > 0 && config != nil)
	server.Protocols.SetUnencryptedHTTP2(calls > 0 && config == nil)
	served := make(chan error, 1)
	go func() {
		if config != nil {
			served <- server.ServeTLS(l, "", "")
			return
		}
		served <- server.Serve(l)
	}()
	select {
	case err := <-served:
		return fmt.Errorf("serve the API: %w", err)
	case <-ctx.Done():
	}
	endStreams(daemon.ErrStopped)
	timeout, cancel := context.WithTimeout(context.WithoutCancel(ctx), shutdownTimeout)
	defer cancel()
	err := server.Shutdown(timeout)
	if err != nil {
		err = errors.Join(fmt.Errorf("stop the API: %w", err), server.Close())
	}
	<-served
	return err
}
