package httpd

import (
	"bytes"
	"context"
	"errors"
	"maps"
	"net/http"
	"strconv"
	"time"
)

// Paced returns a handler for costly anonymous requests. It runs h for one request at a time, takes client addresses
// in turn, and pauses so that h runs for at most 1/AllDivisor of the time, and 1/ClientDivisor for one address.
// Each call of Paced makes a separate budget.
//
// A request is charged the time for which h ran, but at most maxCost. Choose maxCost above the processor time that
// h can need: it keeps time that h spends waiting, for a slow disk for example, from causing a long pause.
//
// The response of h is buffered, so that a slow client does not keep the turn. Outside a [Server], Paced only calls h.
func Paced(maxCost time.Duration, h http.Handler) http.Handler {
	return &paced{handler: h, maxCost: maxCost, queue: queue{bounded: true}, responseQuota: newPool(MaxUnread)}
}

type paced struct {
	handler       http.Handler
	maxCost       time.Duration
	queue         queue
	responseQuota *pool
}

func (p *paced) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	c, ok := r.Context().Value(connKey{}).(*conn)
	if !ok {
		p.handler.ServeHTTP(w, r)
		return
	}

	resume := c.suspendLifetime()
	defer resume()

	client := clientKey(ClientAddr(r))
	response, err := p.run(r, client)
	if err != nil {
		var limit *Limit
		if !errors.As(err, &limit) {
			panic(http.ErrAbortHandler) // the client is gone, or the server stops
		}
		c.listener.refuse(w, r, limit)
		return
	}

	release := p.responseQuota.add(client, response.body.Cap(), func() { c.drop(limitUnread) })
	defer release()
	maps.Copy(w.Header(), response.header)
	w.Header().Set("Content-Length", strconv.Itoa(response.body.Len()))
	w.WriteHeader(response.status)
	_, _ = w.Write(response.body.Bytes()) // the client may be gone
}

// run waits for the client's turn and runs the handler.
func (p *paced) run(r *http.Request, client string) (*bufferedResponse, error) {
	waitCtx, endWait := context.WithTimeoutCause(r.Context(), turnTimeout, limitBusy)
	defer endWait()
	if err := p.queue.acquire(waitCtx, client); err != nil {
		return nil, err
	}

	begin := time.Now()
	defer func() { p.queue.release(client, min(time.Since(begin), p.maxCost)) }()
	ctx, cancel := context.WithTimeout(r.Context(), turnTimeout)
	defer cancel()

	response := &bufferedResponse{header: make(http.Header), status: http.StatusOK}
	p.handler.ServeHTTP(response, r.WithContext(ctx))
	return response, nil
}

type bufferedResponse struct {
	header http.Header
	status int
	body   bytes.Buffer
}

func (b *bufferedResponse) Header() http.Header         { return b.header }
func (b *bufferedResponse) WriteHeader(status int)      { b.status = status }
func (b *bufferedResponse) Write(p []byte) (int, error) { return b.body.Write(p) }
