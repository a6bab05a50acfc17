// Package socks is a SOCKS5 server for tests (RFC 1928 and RFC 1929). It records what its clients ask for.
package socks

import (
	"context"
	"encoding/binary"
	"errors"
	"io"
	"net"
	"slices"
	"strconv"
	"sync"
)

const (
	version                  = 5
	noLogin, passwordLogin   = 0, 2
	typeIP4, typeIP6         = 1, 4
	succeeded, hostIsUnknown = 0, 4
)

// A Server handles the CONNECT command.
type Server struct {
	// Dial connects to a target, whose host may be a name.
	Dial func(ctx context.Context, network, target string) (net.Conn, error)
	// Login is "USER:PASSWORD", or empty if clients don't need to log in.
	Login string

	mu      sync.Mutex
	targets []string
}

// Targets returns the host and port of each request so far, as the clients sent them.
func (s *Server) Targets() []string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Clone(s.targets)
}

// Serve serves clients until ctx ends. It closes the listener and all connections before it returns.
func (s *Server) Serve(ctx context.Context, listener net.Listener) {
	var clients sync.WaitGroup
	defer clients.Wait()
	context.AfterFunc(ctx, func() { _ = listener.Close() })
	for {
		client, err := listener.Accept()
		if err != nil {
			return
		}
		clients.Go(func() {
			ctx, cancel := context.WithCancel(ctx)
			defer cancel()
			context.AfterFunc(ctx, func() { _ = client.Close() })
			s.serve(ctx, client)
		})
	}
}

func (s *Server) serve(ctx context.Context, client net.Conn) {
	c := &dialogue{conn: client}
	s.logIn(c)
	target := c.target()
	if c.err != nil {
		return
	}

	s.mu.Lock()
	s.targets = append(s.targets, target)
	s.mu.Unlock()

	server, err := s.Dial(ctx, "tcp", target)
	if err != nil {
		c.reply(hostIsUnknown)
		return
	}
	c.reply(succeeded)

	var copies sync.WaitGroup
	for _, ends := range [][2]net.Conn{{client, server}, {server, client}} {
		copies.Go(func() {
			_, _ = io.Copy(ends[0], ends[1]) // however this direction ends, the other must end too
			_ = ends[0].Close()
		})
	}
	copies.Wait()
}

func (s *Server) logIn(c *dialogue) {
	c.read(1)   // the version
	c.counted() // the methods that the client offers
	if s.Login == "" {
		c.write(version, noLogin)
		return
	}
	c.write(version, passwordLogin)
	c.read(1) // the login version
	if c.counted()+":"+c.counted() == s.Login {
		c.write(1, succeeded)
		return
	}
	c.write(1, 1)
	c.err = errors.New("wrong login")
}

// A dialogue keeps its first error. After an error it reads zeros and writes nothing.
type dialogue struct {
	conn net.Conn
	err  error
}

func (c *dialogue) read(n int) []byte {
	b := make([]byte, n)
	if c.err == nil {
		_, c.err = io.ReadFull(c.conn, b)
	}
	return b
}

func (c *dialogue) write(b ...byte) {
	if c.err == nil {
		_, c.err = c.conn.Write(b)
	}
}

// counted reads a one-byte length, then that many bytes.
func (c *dialogue) counted() string { return string(c.read(int(c.read(1)[0]))) }

func (c *dialogue) reply(code byte) { c.write(version, code, 0, typeIP4, 0, 0, 0, 0, 0, 0) }

// target reads a request.
func (c *dialogue) target() string {
	var host string
	switch c.read(4)[3] {
	case typeIP4:
		host = net.IP(c.read(net.IPv4len)).String()
	case typeIP6:
		host = net.IP(c.read(net.IPv6len)).String()
	default:
		host = c.counted()
	}
	return net.JoinHostPort(host, strconv.Itoa(int(binary.BigEndian.Uint16(c.read(2)))))
}
