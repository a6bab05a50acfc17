package httpd

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"sync"
	"sync/atomic"
	"time"
)

type connKey struct{}

// A conn is an accepted connection, below TLS. It begins as anonymous, with a short lifetime and throttled reads. The
// first request with a valid credential lifts both limits; see authenticate.
type conn struct {
	net.Conn
	listener *listener
	client   string // see clientKey
	quota    *quota

	// anonymousCtx ends when the connection is authenticated or closed.
	anonymousCtx      context.Context
	endAnonymous      context.CancelFunc
	expiryTimer       *time.Timer // closes the connection while it is anonymous
	cancelCloseOnStop func() bool // after a call, stopping the server no longer closes the connection

	readCredit int          // bytes that Read may return before it calls throttle again; only the reader uses it
	charged    atomic.Int64 // nanoseconds charged to quota.queue
	written    atomic.Bool  // something was sent, so drop must not send a response
	streams    atomic.Int32 // anonymous or refused requests in progress

	mu          sync.Mutex
	closed      bool
	release     func()             // gives up the connection's place in its pool
	endRequests context.CancelFunc // nil until net/http has asked for the connection's context
}

// context returns the parent of the contexts of the connection's requests. It ends when the connection is closed,
// which net/http does not notice by itself while a body is unread.
func (c *conn) context(parent context.Context) context.Context {
	c.mu.Lock()
	defer c.mu.Unlock()
	ctx, cancel := context.WithCancel(context.WithValue(parent, connKey{}, c))
	c.endRequests = cancel
	if c.closed {
		cancel()
	}
	return ctx
}

// Read makes an anonymous client wait for a turn after each readPortion bytes. That bounds the work for HTTP/2 frames
// and TLS records, which no handler sees.
func (c *conn) Read(p []byte) (int, error) {
	if c.readCredit == 0 {
		c.throttle()
		c.readCredit = readPortion
	}
	if c.anonymousCtx.Err() != nil {
		return c.Conn.Read(p)
	}
	n, err := c.Conn.Read(p[:min(len(p), c.readCredit)])
	c.readCredit -= n
	return n, err
}

// throttle delays an anonymous connection until its client may use more processor time. The work itself happens inside
// net/http and crypto/tls and is not measured, so FlatCost is charged in advance. throttle returns early if the
// connection is authenticated or closed.
func (c *conn) throttle() {
	if c.anonymousCtx.Err() != nil {
		return
	}
	if err := c.quota.queue.acquire(c.anonymousCtx, c.client); err != nil {
		return
	}
	c.charged.Add(int64(FlatCost))
	c.quota.queue.release(c.client, FlatCost)
}

func (c *conn) Write(p []byte) (int, error) {
	c.written.Store(true)
	return c.Conn.Write(p)
}

// CloseWrite lets net/http deliver a refusal to a client that is still sending.
func (c *conn) CloseWrite() error {
	if half, ok := c.Conn.(interface{ CloseWrite() error }); ok {
		return half.CloseWrite()
	}
	return nil
}

func (c *conn) Close() error {
	c.mu.Lock()
	c.closed = true
	c.expiryTimer.Stop()
	c.cancelCloseOnStop()
	c.release()
	if c.endRequests != nil {
		c.endRequests()
	}
	c.mu.Unlock()

	err := c.Conn.Close()
	c.endAnonymous()
	return err
}

// drop closes the connection because of a limit. It sends the reason to the client, if it can do so in plain HTTP.
func (c *conn) drop(limit *Limit) {
	c.listener.report(limit, c.client)
	if c.listener.TLS == nil && !c.written.Swap(true) {
		// Errors do not matter here. The socket's buffer is empty, so the write does not block.
		_ = c.SetWriteDeadline(time.Now().Add(time.Millisecond))
		_, _ = fmt.Fprintf(c.Conn, "HTTP/1.1 %d %s\r\nContent-Type: text/plain\r\nConnection: close\r\n\r\n%s\n",
			limit.Status, http.StatusText(limit.Status), limit.Message)
	}
	_ = c.Close() // it may be closed already
}

// join moves the connection to a pool.
func (c *conn) join(p *pool, owner string) {
	release := p.add(owner, 1, func() { c.drop(limitConnections) })
	c.mu.Lock()
	defer c.mu.Unlock()
	c.release()
	c.release = release
	if c.closed {
		release()
	}
}

// authenticate frees the connection from the limits for anonymous clients. Only the first call has an effect.
func (c *conn) authenticate(caller string) {
	c.mu.Lock()
	first := c.anonymousCtx.Err() == nil
	c.endAnonymous()
	c.expiryTimer.Stop()
	c.cancelCloseOnStop()
	c.mu.Unlock()

	if first {
		c.quota.queue.refund(c.client, time.Duration(c.charged.Swap(0)))
		c.listener.remember(c.client)
		c.join(c.listener.authenticatedConns, caller)
	}
}

// suspendLifetime keeps an anonymous connection open until resume is called, and for anonymousTimeout after that.
func (c *conn) suspendLifetime() (resume func()) {
	c.expiryTimer.Stop()
	return func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		if !c.closed && c.anonymousCtx.Err() == nil {
			c.expiryTimer.Reset(anonymousTimeout)
		}
	}
}
