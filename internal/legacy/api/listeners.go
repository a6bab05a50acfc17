package api

import (
	"context"
	"crypto/tls"
	"net"
	"net/http"

	"connectrpc.com/connect"

	"github.com/frostfed/frostfed/api/v1/frostfedv1connect"
	"github.com/frostfed/frostfed/internal/httpd"
	"github.com/frostfed/frostfed/internal/legacy/daemon"
)

// The largest bodies of requests, in bytes.
const (
	// anonymousBody holds the secret of a session.
	anonymousBody = 1 << 10
	// smallBody is for requests without a file. The largest has a message to be signed.
	smallBody = 16 << 10
	// listBody holds a payout list of bitcoin.MaxListFile bytes, as base64 in JSON.
	listBody = 2 << 20
)

// largeBodies has the limits of the methods that take a file. None of their requests has a repeated field, so a
// decoded request is no larger than its body.
var largeBodies = map[string]int64{
	frostfedv1connect.MemberServiceAddPayoutListProcedure:   listBody,
	frostfedv1connect.MemberServicePayProcedure:             listBody,
	frostfedv1connect.MemberServiceSignTransactionProcedure: maxRequest,
	frostfedv1connect.MemberServiceAcceptRewardProcedure:    maxRequest,
	frostfedv1connect.MemberServiceExpelProcedure:           maxRequest,
}

// Serve serves API.Operator on the operator's socket until ctx ends, and then gives calls in progress up to 5 seconds.
// It speaks HTTP/1.1, for curl, and HTTP/2 without TLS, for gRPC. The operator is not held to a budget.
func Serve(ctx context.Context, l net.Listener, handler http.Handler) error {
	server := httpd.Server{Name: "the API", Handler: handler, HTTP2: true, Trusted: true, Stopped: daemon.ErrStopped}
	return server.Serve(ctx, l)
}

// ServeReader serves API.Reader like Serve. All its callers together have the budget of one token.
func (a *API) ServeReader(ctx context.Context, l net.Listener) error {
	server := a.server("api.read_socket", a.Reader(), nil)
	server.Identify = func(r *http.Request) httpd.Caller { return readSocketGrant.budget(r.URL.Path) }
	return server.Serve(ctx, l)
}

// ServeRemote serves API.Remote like Serve, with TLS unless config is nil.
func (a *API) ServeRemote(ctx context.Context, l net.Listener, hosts []string, config *tls.Config) error {
	return a.server("api.listen", a.Remote(hosts), config).Serve(ctx, l)
}

// ServePage serves API.Page like ServeRemote, but with HTTP/1.1 only. Browsers ask for all files of the page at once
// and without a token, and an anonymous HTTP/2 connection may not carry so many requests.
func (a *API) ServePage(ctx context.Context, l net.Listener, hosts []string, config *tls.Config) error {
	server := a.server("api.page", a.Page(hosts), config)
	server.HTTP2 = false
	return server.Serve(ctx, l)
}

func (a *API) server(name string, handler http.Handler, config *tls.Config) httpd.Server {
	return httpd.Server{
		Name: name, Handler: handler, TLS: config, HTTP2: true, Identify: a.identify, Refuse: a.refuse,
		Stopped: daemon.ErrStopped, Log: a.service.Log, Metrics: a.service.Metrics,
	}
}

// identify says whose budget a request uses.
func (a *API) identify(r *http.Request) httpd.Caller {
	g, err := a.bearer(r)
	if err != nil {
		g = &grant{}
	}
	return g.budget(r.URL.Path)
}

// budget returns the limits of a call. The body of a call that the grant does not allow is not read at all.
func (g *grant) budget(procedure string) httpd.Caller {
	c := httpd.Caller{Name: g.Name}
	switch need, known := needs[procedure]; {
	case !known || g.Rights.may(procedure) != nil:
	case need == rightNone:
		c.MaxBody = anonymousBody
	default:
		c.MaxBody = max(smallBody, largeBodies[procedure])
	}
	return c
}

// refuse reports a limit in the protocol of the call.
func (a *API) refuse(w http.ResponseWriter, r *http.Request, limit *httpd.Limit) {
	code := connect.CodeResourceExhausted
	switch limit.Status {
	case http.StatusRequestTimeout:
		code = connect.CodeDeadlineExceeded
	case http.StatusBadRequest:
		code = connect.CodeInvalidArgument
	}
	_ = a.errors.Write(w, r, connect.NewError(code, limit)) // the caller may be gone
}
