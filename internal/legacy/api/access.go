package api

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"slices"
	"strings"

	"connectrpc.com/connect"

	v1 "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/api/v1/frostfedv1connect"
	"github.com/frostfed/frostfed/internal/hint"
	"github.com/frostfed/frostfed/internal/legacy/web"
)

// right is what a method asks of its caller.
type right int

const (
	_         right = iota // a method that the table lacks needs admin
	rightNone              // not even a token
	rightRead              // what changes nothing and shows no secret
	rightPay               // payout lists and addresses
	rightSign              // messages, with the keys of the token
	rightAdmin
	// rightIssue makes credentials. Only the operator's socket has it, so no credential can outlive its own end by
	// making another.
	rightIssue
)

func (r right) String() string {
	return [...]string{
		rightRead: "read", rightPay: "pay", rightSign: "sign", rightAdmin: "admin", rightIssue: "issue",
	}[r]
}

// needs is the only place that says who may call what. A test holds that no method is missing.
var needs = map[string]right{
	frostfedv1connect.MemberServiceTradeSessionProcedure: rightNone,

	frostfedv1connect.MemberServiceGetStatusProcedure:       rightRead,
	frostfedv1connect.MemberServiceListMembersProcedure:     rightRead,
	frostfedv1connect.MemberServiceListKeysProcedure:        rightRead,
	frostfedv1connect.MemberServiceListAddressesProcedure:   rightRead,
	frostfedv1connect.MemberServiceListCoinsProcedure:       rightRead,
	frostfedv1connect.MemberServiceListPayoutListsProcedure: rightRead,
	frostfedv1connect.MemberServiceGetPayoutListProcedure:   rightRead,
	frostfedv1connect.MemberServiceListRequestsProcedure:    rightRead,
	frostfedv1connect.MemberServiceGetRequestProcedure:      rightRead,
	frostfedv1connect.MemberServiceWaitRequestProcedure:     rightRead,
	frostfedv1connect.MemberServiceGetPoolProcedure:         rightRead,
	frostfedv1connect.MemberServiceGetMinerProcedure:        rightRead,
	frostfedv1connect.MemberServiceGetRewardProcedure:       rightRead,
	frostfedv1connect.MemberServiceDiffRewardProcedure:      rightRead,
	frostfedv1connect.MemberServiceListPaydaysProcedure:     rightRead,
	frostfedv1connect.MemberServiceGetWillProcedure:         rightRead,
	frostfedv1connect.MemberServiceListFaultsProcedure:      rightRead,
	frostfedv1connect.MemberServiceListEvidenceProcedure:    rightRead,
	frostfedv1connect.MemberServiceExportEvidenceProcedure:  rightRead,
	frostfedv1connect.MemberServiceGetMembershipProcedure:   rightRead,
	frostfedv1connect.MemberServiceStreamEventsProcedure:    rightRead,
	frostfedv1connect.MemberServiceProbeMembersProcedure:    rightRead,

	frostfedv1connect.MemberServiceNewAddressProcedure:       rightPay,
	frostfedv1connect.MemberServiceWatchAddressesProcedure:   rightPay,
	frostfedv1connect.MemberServiceAddPayoutListProcedure:    rightPay,
	frostfedv1connect.MemberServiceRemovePayoutListProcedure: rightPay,
	frostfedv1connect.MemberServicePayProcedure:              rightPay,

	frostfedv1connect.MemberServiceSignMessageProcedure: rightSign,

	frostfedv1connect.MemberServiceVouchProcedure:           rightAdmin,
	frostfedv1connect.MemberServiceNewKeyProcedure:          rightAdmin,
	frostfedv1connect.MemberServiceSignTransactionProcedure: rightAdmin, // any payment, to anybody
	frostfedv1connect.MemberServiceWithdrawRequestProcedure: rightAdmin,
	frostfedv1connect.MemberServiceAcceptRewardProcedure:    rightAdmin,
	frostfedv1connect.MemberServiceVoteProcedure:            rightAdmin,
	frostfedv1connect.MemberServiceLeaveProcedure:           rightAdmin,
	frostfedv1connect.MemberServiceRenewProcedure:           rightAdmin,
	frostfedv1connect.MemberServiceExpelProcedure:           rightAdmin,
	frostfedv1connect.MemberServiceCopyStateProcedure:       rightAdmin, // it changes nothing, but takes as much of the disk again until it is read
	frostfedv1connect.MemberServiceStopProcedure:            rightAdmin,
	frostfedv1connect.MemberServiceReloadProcedure:          rightAdmin,
	frostfedv1connect.MemberServiceNewTokenProcedure:        rightIssue,
	frostfedv1connect.MemberServiceListTokensProcedure:      rightAdmin,
	frostfedv1connect.MemberServiceRevokeTokenProcedure:     rightAdmin,
	frostfedv1connect.MemberServiceNewSessionProcedure:      rightIssue,
}

// denial is an error about who calls, not about what was asked. Callers get it as the detail
// Denial.
type denial struct {
	code   connect.Code
	reason string // stable name
	error         // with a hint
}

func (d *denial) Unwrap() error { return d.error }

var (
	errMissing = &denial{connect.CodeUnauthenticated, "missing", hint.New("this address answers only callers with a token",
		"make a token with 'frostfed token new' on the member's machine, and send it as 'Authorization: Bearer TOKEN', or give its file as --token-file")}
	errUnknown = &denial{connect.CodeUnauthenticated, "unknown", hint.New("this member does not know the token",
		"check that it is whole and for this member. Sessions end when the member restarts: open a new one")}
	errExpired = &denial{connect.CodeUnauthenticated, "expired", hint.New("the token has expired", "make a new one with 'frostfed token new', or open a new session")}
	errRevoked = &denial{connect.CodeUnauthenticated, "revoked", hint.New("the token was revoked", "ask the member's operator for a new one")}
	errSecret  = &denial{connect.CodeUnauthenticated, "secret", hint.New("this secret was used already, or is older than a minute", "make a new one and use it at once")}
	errForce   = &denial{connect.CodePermissionDenied, "right", hint.New("only the right admin overrides this member's policy", "leave out force, or call over the socket in the member's data folder")}
	errSignKey = &denial{connect.CodePermissionDenied, "right", hint.New("the token does not sign with this key", "make one that does with 'frostfed token new NAME --sign KEY'")}
	errOrigin  = &denial{connect.CodePermissionDenied, "origin", hint.New("a page of another site made this call", "serve the page from the address that it calls. A proxy in between must pass on the header Host")}
)

var errIssue = &denial{connect.CodePermissionDenied, "right", hint.New(
	"a token or session cannot make tokens or sessions",
	"call over the socket in the member's data folder, without a token")}

func errRight(need right) error {
	next := "call over the socket in the member's data folder"
	if need == rightPay || need == rightSign {
		next = "make a token with this right: see 'frostfed token new --help'"
	}
	return &denial{connect.CodePermissionDenied, "right", hint.New(fmt.Sprintf("this call needs the right %v", need), next)}
}

// may returns an error if a caller with these rights may not call the procedure.
func (r rights) may(procedure string) error {
	need := needs[procedure]
	if need == rightIssue && !r.issue {
		return errIssue
	}
	if r.Admin || need == rightNone || need == rightRead && r.Read || need == rightPay && r.Pay || need == rightSign && len(r.Sign) > 0 {
		return nil
	}
	return errRight(max(need, rightRead))
}

// limit returns an error if the content of a request needs more rights than its method.
func (s *service) limit(ctx context.Context, r rights, request any) error {
	if r.Admin {
		return nil
	}
	forced, _ := request.(interface{ GetForce() bool })
	paid, _ := request.(interface{ GetOptions() *v1.PaymentOptions })
	if forced != nil && forced.GetForce() || paid != nil && paid.GetOptions().GetForce() {
		return errForce
	}
	if m, ok := request.(*v1.SignMessageRequest); ok {
		named, err := s.rights(ctx, &v1.Rights{Sign: []string{m.Key}})
		if err != nil {
			return err
		}
		if !slices.Contains(r.Sign, named.Sign[0]) {
			return errSignKey
		}
		m.Key = named.Sign[0] // a label may mean another key by the time it is signed
	}
	return nil
}

// A caller is the sender of a call. It is a value of the call's context, under callerKey.
type caller struct {
	*grant
	request *http.Request // for its addresses
}

type callerKey struct{}

// guard holds the content of every call to the rights of its caller, and logs the call. API.enter has already checked
// the right to the method.
type guard struct{ *service }

func (g guard) WrapUnary(next connect.UnaryFunc) connect.UnaryFunc {
	return func(ctx context.Context, req connect.AnyRequest) (connect.AnyResponse, error) {
		c := ctx.Value(callerKey{}).(caller)
		if err := asError(g.limit(ctx, c.Rights, req.Any())); err != nil {
			g.audit(c, req.Spec().Procedure, err, req.Any())
			return nil, err
		}
		res, err := next(ctx, req)
		messages := []any{req.Any()}
		if err == nil {
			messages = append(messages, res.Any())
		}
		g.audit(c, req.Spec().Procedure, err, messages...)
		return res, err
	}
}

func (g guard) WrapStreamingHandler(next connect.StreamingHandlerFunc) connect.StreamingHandlerFunc {
	return func(ctx context.Context, conn connect.StreamingHandlerConn) error {
		c := ctx.Value(callerKey{}).(caller)
		err := next(ctx, conn)
		g.audit(c, conn.Spec().Procedure, err)
		return err
	}
}

func (guard) WrapStreamingClient(next connect.StreamingClientFunc) connect.StreamingClientFunc {
	return next
}

// The grants of callers without a token. No token has a space in its name.
var (
	socketGrant     = &grant{Name: "operator socket", Rights: rights{Read: true, Admin: true, issue: true}}
	readSocketGrant = &grant{Name: "read socket", Rights: rights{Read: true}}
)

// Operator serves callers with all rights, unless they send a token: then with those of the
// token. It is for a socket that only the operator can open.
func (a *API) Operator() http.Handler {
	return a.enter(localHost, func(r *http.Request) (*grant, error) {
		if r.Header.Get("Authorization") == "" {
			return socketGrant, nil
		}
		return a.bearer(r)
	})
}

// Reader serves callers that may only read, whatever they send.
func (a *API) Reader() http.Handler {
	return a.enter(localHost, func(*http.Request) (*grant, error) { return readSocketGrant, nil })
}

// Remote serves callers with a token. Hosts are the names under which they may call, beside IP
// addresses and localhost.
func (a *API) Remote(hosts []string) http.Handler {
	return a.enter(func(host string) error {
		// No name that an attacker controls is an IP address.
		if host == "localhost" || net.ParseIP(host) != nil || slices.ContainsFunc(hosts, func(h string) bool { return strings.EqualFold(h, host) }) {
			return nil
		}
		return errHost(host, "if this name is the member's, add it to hosts under [api] in config.toml")
	}, a.bearer)
}

// Page serves the operator's page to everybody, and the API to callers with a token. It is for
// ServePage. Hosts are those of Remote.
func (a *API) Page(hosts []string) http.Handler {
	mux := http.NewServeMux()
	mux.Handle("/"+frostfedv1connect.MemberServiceName+"/", a.Remote(hosts))
	mux.Handle("/", web.Member())
	return mux
}

func localHost(host string) error {
	// Clients of gRPC name the path of the socket. No browser calls a host with a '%'.
	if host == "frostfed" || host == "localhost" || strings.Contains(host, "%2F") {
		return nil
	}
	return errHost(host, "call http://frostfed or http://localhost")
}

func errHost(host, next string) error {
	text := fmt.Sprintf("the Host %q is not served here", clip(host, 256))
	return &denial{connect.CodePermissionDenied, "host", hint.New(text, next)}
}

// bearer returns the grant of the token that a request has.
func (a *API) bearer(r *http.Request) (*grant, error) {
	scheme, token, _ := strings.Cut(r.Header.Get("Authorization"), " ")
	if !strings.EqualFold(scheme, "Bearer") || token == "" {
		return nil, errMissing
	}
	return a.service.tokens.caller(strings.TrimSpace(token))
}

// hostOf returns the host that a request names, without port and brackets.
func hostOf(r *http.Request) string {
	if host, _, err := net.SplitHostPort(r.Host); err == nil {
		return host
	}
	return strings.Trim(r.Host, "[]")
}

// enter finds out who calls, before it reads what.
//
// No browser reaches a unix socket, but one may reach a port, also one that somebody forwards to
// the socket. Then a web page whose name resolves to this machine (DNS rebinding) shows by its
// Host header, and one of another site by Origin.
func (a *API) enter(host func(string) error, who func(*http.Request) (*grant, error)) http.Handler {
	origin := http.NewCrossOriginProtection()
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		err := host(hostOf(r))
		if err == nil && origin.Check(r) != nil {
			err = errOrigin
		}
		var g *grant
		if err == nil {
			g, err = who(r)
		}
		if err != nil {
			var denied *denial
			lacksToken := errors.As(err, &denied) && denied.code == connect.CodeUnauthenticated
			if !lacksToken || needs[r.URL.Path] != rightNone {
				_ = a.errors.Write(w, r, asError(err)) // the caller may be gone
				return
			}
			g = &grant{}
		}
		if _, known := needs[r.URL.Path]; !known {
			_ = a.errors.Write(w, r, asError(a.service.errMethod())) // the caller may be gone
			return
		}
		if err := g.Rights.may(r.URL.Path); err != nil { // before the request is decoded
			_ = a.errors.Write(w, r, asError(err)) // the caller may be gone
			return
		}
		ctx, end := g.during(r.Context())
		defer end()
		a.rpc.ServeHTTP(w, r.WithContext(context.WithValue(ctx, callerKey{}, caller{g, r})))
	})
}
