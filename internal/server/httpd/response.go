package httpd

import (
	"context"
	"net/http"
	"time"

	"github.com/frostfed/frostfed/internal/base/repeat"
)

// A response is a ResponseWriter that gives up on clients that stop reading. Deadlines only apply during writes, so a
// stream can stay idle indefinitely.
type response struct {
	http.ResponseWriter
	control   *http.ResponseController
	conn      *conn
	caller    string // who is charged for unread bytes; if empty, they aren't counted here
	wroteBody bool
	lingers   bool      // see ignoreBody
	deadline  time.Time // deadline of the latest write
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

// Flush implements http.Flusher. If flushing fails, so will the next Write.
func (w *response) Flush() {
	w.setDeadline()
	w.finishWrite(w.control.Flush())
}

func (w *response) setDeadline() {
	w.deadline = time.Now().Add(writeTimeout)
	_ = w.control.SetWriteDeadline(w.deadline) // fails only if the connection is closed
}

func (w *response) finishWrite(err error) {
	if err != nil && !time.Now().Before(w.deadline) { // HTTP/2 has no specific error for this
		w.conn.listener.report(limitSlowReader, w.conn.client)
	}
	_ = w.control.SetWriteDeadline(time.Time{}) // fails only if the connection is closed
}

// ignoreBody prepares to respond to a request without reading its body. An HTTP/1 client may still be sending it, and
// closing the connection immediately could reset it before the client reads the response. In that case, the response is
// marked for linger, which closes the connection a little later.
func (w *response) ignoreBody(r *http.Request) {
	if r.ProtoMajor == 1 && r.ContentLength != 0 {
		w.lingers = true
		w.Header().Set("Connection", "close")
		w.Header().Set("Transfer-Encoding", "identity") // not chunked
	}
}

// linger finishes the response and closes the connection after lingerTime. net/http would do the same, but its
// goroutine would keep running after the connection is evicted, leaving the number of such goroutines unbounded.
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
