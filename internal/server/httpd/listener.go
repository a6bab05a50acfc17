package httpd

import (
	"context"
	"net"
	"sync"
	"time"

	"github.com/frostfed/frostfed/internal/base/repeat"
)

// A listener is a running Server: it accepts connections and holds all that they share.
type listener struct {
	net.Listener
	Server
	stopping context.Context // its end closes the anonymous connections, so that they do not delay the shutdown

	unknown, known class
	authenticated  *pool // connections, by caller
	unread         *pool // bytes of responses, by caller

	mu         sync.Mutex
	knownSince map[string]time.Time // by client: when it last authenticated a connection
	usage      map[string]usage     // by caller; no entry is zero
	logged     map[string]time.Time // by name of a limit: when it was last logged
}

// A class is the allowance of the anonymous connections from one kind of address.
type class struct {
	conns *pool
	queue queue // for TLS handshakes and reading
}

func newListener(ctx context.Context, l net.Listener, s Server) *listener {
	return &listener{
		Listener:      l,
		Server:        s,
		stopping:      ctx,
		unknown:       class{conns: newPool(MaxAnonymous)},
		known:         class{conns: newPool(MaxAnonymous)},
		authenticated: newPool(MaxAuthenticated),
		unread:        newPool(MaxUnread),
		knownSince:    make(map[string]time.Time),
		usage:         make(map[string]usage),
		logged:        make(map[string]time.Time),
	}
}

// Accept evicts a connection instead of waiting for a free place, because the kernel's backlog would otherwise fill up
// for all clients alike. It pauses for at most minTurnover.
func (l *listener) Accept() (net.Conn, error) {
	raw, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	if tcp, ok := raw.(*net.TCPConn); ok {
		_ = tcp.SetWriteBuffer(sendBuffer) // fails only if the client is gone
	}

	client := clientKey(parsePeer(raw.RemoteAddr().String()))
	c := &conn{Conn: raw, listener: l, client: client, class: l.classOf(client)}
	c.credit = readPortion
	c.release = func() {}
	if since, full := c.class.conns.fullSince(); full {
		repeat.Pause(l.stopping, time.Until(since.Add(minTurnover)))
	}

	c.anonymous, c.endAnonymous = context.WithCancel(context.Background())
	c.mu.Lock()
	c.lifetime = time.AfterFunc(anonymousTimeout, func() { c.drop(limitSlowRequest) })
	c.detach = context.AfterFunc(l.stopping, func() { _ = c.Close() }) // it may be closed already
	c.mu.Unlock()

	c.join(c.class.conns, client)
	return c, nil
}

func (l *listener) classOf(client string) *class {
	l.mu.Lock()
	defer l.mu.Unlock()
	if _, ok := l.knownSince[client]; ok {
		return &l.known
	}
	return &l.unknown
}

// remember records that a valid credential came from the client. Beyond maxKnown it forgets the least recent client.
func (l *listener) remember(client string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.knownSince[client] = time.Now()
	if len(l.knownSince) <= maxKnown {
		return
	}

	oldest := client
	for other, since := range l.knownSince {
		if since.Before(l.knownSince[oldest]) {
			oldest = other
		}
	}
	delete(l.knownSince, oldest)
}
