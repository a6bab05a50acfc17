// Package noanswer lists the ways for a call to a server outside the federation to get no answer, and injects them.
// docs/development/testing.md says which calls aren't tested this way.
package noanswer

import (
	"context"
	"fmt"
	"io"
	"maps"
	"net/http"
	"slices"
	"sync"
)

// The faults that some tests have to treat differently.
const (
	Timeout = "timeout"

	// NotFound is also how a static web server says that it doesn't have a file.
	NotFound = "HTML 404 page"
)

// Faults are the ways for a call to get no answer, by name.
var Faults = map[string]http.HandlerFunc{
	Timeout:                 hang,
	"connection closed":     func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) },
	"HTTP 429":              reply(http.StatusTooManyRequests, ""),
	"HTTP 502":              reply(http.StatusBadGateway, ""),
	"HTTP 503":              reply(http.StatusServiceUnavailable, "Work queue depth exceeded"),
	"HTTP 504":              reply(http.StatusGatewayTimeout, ""),
	"warming up":            fail(http.StatusInternalServerError, -28, "Loading block index…"),
	"HTML page":             reply(http.StatusOK, "<html>"),
	NotFound:                reply(http.StatusNotFound, "<html>"),
	"gateway's JSON":        reply(http.StatusInternalServerError, `{"message":"Internal server error"}`),
	"gateway's error":       fail(http.StatusInternalServerError, -32603, "upstream timed out"),
	"gateway's rate limit":  fail(http.StatusInternalServerError, -32005, "limit exceeded"),
	"gateway's odd wording": fail(http.StatusInternalServerError, -32000, oddWording),

	"HTML fragment":                 reply(http.StatusOK, "\ufeff\n<h1>Back soon</h1>"),
	"gateway's error with HTTP 200": fail(http.StatusOK, -32603, "upstream timed out"),
}

// oddWording contains words that Bitcoin nodes use in their answers.
const oddWording = "no pruned or archival upstream supports this API version"

// Names returns the names of all faults, sorted.
func Names() []string { return slices.Sorted(maps.Keys(Faults)) }

func hang(_ http.ResponseWriter, r *http.Request) {
	_, _ = io.Copy(io.Discard, r.Body) // The server only notices a disconnect once it has read the body.
	<-r.Context().Done()
}

func reply(status int, body string) http.HandlerFunc {
	return func(w http.ResponseWriter, _ *http.Request) {
		w.WriteHeader(status)
		fmt.Fprint(w, body)
	}
}

func fail(status, code int, message string) http.HandlerFunc {
	return reply(status, fmt.Sprintf(`{"result":null,"error":{"code":%d,"message":%q}}`, code, message))
}

// A Gateway forwards requests to Upstream, except for the one that it's told to fail.
type Gateway struct {
	Upstream http.Handler

	mu       sync.Mutex
	requests int    // since the last call to Fail
	fault    string // or "" to forward everything
	faultAt  int
	onHang   func() // may be nil
}

// Fail restarts the count of requests, and applies the named fault to the request with the given index.
func (g *Gateway) Fail(index int, fault string) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.requests = 0
	g.fault = fault
	g.faultAt = index
}

// Requests returns the number of requests since the last call to [Gateway.Fail].
func (g *Gateway) Requests() int {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.requests
}

func (g *Gateway) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	g.mu.Lock()
	fault := g.fault
	isFaulty := fault != "" && g.requests == g.faultAt
	onHang := g.onHang
	g.requests++
	g.mu.Unlock()

	// If a reused connection is closed, the client resends the request, and its caller never sees the fault.
	w.Header().Set("Connection", "close")
	if !isFaulty {
		g.Upstream.ServeHTTP(w, r)
		return
	}

	if fault == Timeout && onHang != nil {
		onHang()
	}
	Faults[fault](w, r)
}

// Deadline returns a context whose deadline passes as soon as the gateway leaves a request hanging, so that a test on
// the real clock doesn't have to wait for a timeout. Only the context from the latest call expires.
func (g *Gateway) Deadline(parent context.Context) context.Context {
	ctx, expire := context.WithCancel(parent)

	g.mu.Lock()
	defer g.mu.Unlock()
	g.onHang = expire
	return deadline{ctx}
}

// A deadline is a context that reports its cancellation as a timeout.
type deadline struct{ context.Context }

func (d deadline) Err() error {
	if d.Context.Err() != nil {
		return context.DeadlineExceeded
	}
	return nil
}

// Value hides the wrapped context, because derived contexts would take their error straight from it.
func (deadline) Value(any) any { return nil }
