package httpd

import (
	"context"
	"net/http"
	"time"

	"github.com/frostfed/frostfed/internal/base/repeat"
)

// A response is a ResponseWriter that gives up on a client that does not read. Deadlines hold only while it writes, so
// a stream may be silent for as long as it likes.
type response struct {
	http.ResponseWriter
	control   *http.ResponseController
	conn      *conn
	caller    string // whose unread bytes these are; empty: they are not counted here
	wroteBody bool
	lingers   bool      // see ignoreBody
	deadline  time.Time // of the latest write
}

func (w *response) Write(p []byte) (written int, err error) {
	w.wroteBody = true
	if w.caller != "" && len(p) > 0 {
		release := w.conn.listener.responseQuota.add(w.caller, cap(p), func() { w.conn.drop(limitUnread) })
		defer release()
	}

	for len(p) > 0 && err == nil {
		var n int
		w.setDeadline()
		n, err = w.ResponseWriter.Write(p[:min(len(p), writeChunk)])
		written += n
		p = p[n:]
	}
	w.finishWrite(err)
	return written, err
}

// Flush implements http.Flusher. After an error the next Write fails.
func (w *response) Flush() {
	w.setDeadline()
	w.finishWrite(w.control.Flush())
}

func (w *response) setDeadline() {
	w.deadline = time.Now().Add(writeTimeout)
	_ = w.control.SetWriteDeadline(w.deadline) // fails only if the connection is closed
}

func (w *response) finishWrite(err error) {
	if err != nil && !time.Now().Before(w.deadline) { // HTTP/2 has no particular error for this
		w.conn.listener.report(limitSlowReader, w.conn.client)
	}
	_ = w.control.SetWriteDeadline(time.Time{}) // fails only if the connection is closed
}

// ignoreBody prepares the response to a request whose body will not be read. If that body may be large, an HTTP/1
// client may still be sending it, and closing the connection at once could reset it before the client has read the
// response. So the response is marked for linger, which closes the connection a little later.
func (w *response) ignoreBody(r *http.Request) {
	if r.ProtoMajor == 1 && (r.ContentLength < 0 || r.ContentLength > readPortion) {
		w.lingers = true
		w.Header().Set("Connection", "close")
		w.Header().Set("Transfer-Encoding", "identity") // not chunked
	}
}

// linger ends the response, and closes the connection after lingerTime. net/http would do the same, but its goroutine
// would outlive the eviction of the connection, so that no limit would bound the number of such goroutines.
func (w *response) linger(ctx context.Context) {
	w.Flush()
	c, _, err := w.control.Hijack()
	if err != nil {
		panic(http.ErrAbortHandler)
	}
	defer func() { _ = c.Close() }() // it may be closed already

	half, ok := c.(interface{ CloseWrite() error })
	if !ok {
		return
	}
	if err := half.CloseWrite(); err == nil {
		repeat.Pause(ctx, lingerTime)
	}
}
