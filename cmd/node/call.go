package main

import (
	"context"
	"fmt"
	"io"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"connectrpc.com/connect"
	"github.com/spf13/cobra"

	apiclient "github.com/frostfed/frostfed/api/client"
	v1 "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/api/v1/frostfedv1connect"
	"github.com/frostfed/frostfed/internal/legacy/api"
	"github.com/frostfed/frostfed/internal/legacy/federation"
	"github.com/frostfed/frostfed/internal/legacy/node"
	"github.com/frostfed/frostfed/protocols"
)

type client = frostfedv1connect.MemberServiceClient

func (a *app) client() (client, error) {
	target := a.api
	if target.Address == "" {
		dir, err := a.dir()
		if err != nil {
			return nil, err
		}
		target.Address = dir.Socket()
	} else if !strings.Contains(target.Address, "://") {
		path, err := filepath.Abs(target.Address)
		if err != nil {
			return nil, err
		}
		target.Address = path
	}
	if a.token != "" {
		f, err := openSecret("token", a.token)
		if err != nil {
			return nil, err
		}
		defer f.Close()
		text, err := io.ReadAll(io.LimitReader(f, maxToken+1))
		if err == nil {
			text, err = node.PlainText(text)
		}
		if err != nil {
			return nil, fmt.Errorf("read token: %w", err)
		}
		target.Token = strings.TrimSpace(string(text))
		if target.Token == "" || len(text) > maxToken || strings.ContainsFunc(target.Token, func(r rune) bool { return r <= ' ' || r > '~' }) {
			return nil, hinted(fmt.Errorf("%s holds no token", a.token), "it has the one line that 'frostfed token new' printed")
		}
	}
	return apiclient.Dial(target)
}

const maxToken = 256 // characters, more than any has

// A method of the API, such as client.GetStatus.
type method[Req, Res any] func(client, context.Context, *connect.Request[Req]) (*connect.Response[Res], error)

// call asks the daemon of the data folder.
func call[Req, Res any](ctx context.Context, a *app, m method[Req, Res], req *Req) (*Res, error) {
	c, err := a.client()
	if err != nil {
		return nil, err
	}
	res, err := m(c, ctx, connect.NewRequest(req))
	if err != nil {
		return nil, err
	}
	return res.Msg, nil
}

// ask calls a method of the daemon and shows the answer, for people as human writes it.
func ask[Req, Res any](cmd *cobra.Command, a *app, m method[Req, Res], req *Req, human func(io.Writer, *Res)) error {
	res, err := call(cmd.Context(), a, m, req)
	if err != nil {
		return err
	}
	return a.show(res, func(w io.Writer) { human(w, res) })
}

// do calls a method that changes something, and says so.
func do[Req, Res any](cmd *cobra.Command, a *app, m method[Req, Res], req *Req, done string) error {
	return ask(cmd, a, m, req, func(w io.Writer, _ *Res) { fmt.Fprintln(w, done) })
}

// asking is a command that does nothing but ask.
func asking[Req, Res any](a *app, m method[Req, Res], req *Req, human func(io.Writer, *Res)) func(*cobra.Command, []string) error {
	return func(cmd *cobra.Command, _ []string) error { return ask(cmd, a, m, req, human) }
}

// doing is a command that does nothing but do.
func doing[Req, Res any](a *app, m method[Req, Res], req *Req, done string) func(*cobra.Command, []string) error {
	return func(cmd *cobra.Command, _ []string) error { return do(cmd, a, m, req, done) }
}

// waitFlags let a command wait for what it asked for.
type waitFlags struct {
	until   string
	timeout time.Duration
}

const untilSigned, untilConfirmed = "signed", "confirmed"

func (w *waitFlags) add(cmd *cobra.Command) {
	cmd.Flags().StringVar(&w.until, "wait", "", "wait until the request is signed, or with --wait=confirmed until a block holds the payment")
	cmd.Flags().Lookup("wait").NoOptDefVal = untilSigned
	cmd.Flags().DurationVar(&w.timeout, "timeout", 0, "how long to wait, at most 1h (default 1m, with --wait=confirmed 1h)")
}

// check finds mistakes before anything is proposed.
func (w *waitFlags) check() error {
	if !slices.Contains([]string{"", untilSigned, untilConfirmed}, w.until) {
		return usage(fmt.Errorf("--wait=%s is unknown", w.until), "use --wait, --wait=signed or --wait=confirmed")
	}
	if w.timeout == 0 {
		w.timeout = time.Minute
		if w.until == untilConfirmed { // blocks take ten minutes on average
			w.timeout = time.Hour
		}
	}
	return checkTimeout(w.timeout)
}

// checkTimeout checks the flag --timeout.
func checkTimeout(d time.Duration) error {
	if d < time.Second || d > time.Hour {
		return usage(fmt.Errorf("--timeout %v is not within 1s and 1h", d), "use e.g. --timeout 30s")
	}
	return nil
}

// wait waits for a request, or one version of it, and shows it. It returns an error if that did not reach the
// state that was asked for.
func (a *app) wait(ctx context.Context, w waitFlags, want *v1.WaitRequestRequest) (*v1.Request, error) {
	want.Until, want.TimeoutSeconds = v1.RequestState_REQUEST_STATE_SIGNED, uint32(w.timeout/time.Second)
	if w.until == untilConfirmed {
		want.Until = v1.RequestState_REQUEST_STATE_CONFIRMED
	}
	res, err := call(ctx, a, client.WaitRequest, want)
	if connect.CodeOf(err) == connect.CodeNotFound && len(want.Id) == 64 {
		return nil, notReady(fmt.Errorf("request %s is unknown after %v", short(want.Id), w.timeout), "'frostfed requests' shows those that this member knows")
	}
	if err != nil {
		return nil, err
	}
	r := res.Request
	if err := a.showRequest(r); err != nil {
		return nil, err
	}
	if !res.Reached {
		return nil, w.missed(want, r)
	}
	if r.State == v1.RequestState_REQUEST_STATE_SIGNED && r.Kind != v1.RequestKind_REQUEST_KIND_MESSAGE && !a.json {
		fmt.Fprintf(a.err, "frostfed: note: signed, and no block holds it yet. To wait for one: frostfed request %s --wait=confirmed\n", short(r.Id))
	}
	return r, nil
}

// missed says why a wait ended without what it was for.
func (w waitFlags) missed(want *v1.WaitRequestRequest, r *v1.Request) error {
	id, state := short(r.Id), requestState(r.State)
	switch r.State {
	case v1.RequestState_REQUEST_STATE_WITHDRAWN, v1.RequestState_REQUEST_STATE_EXPIRED:
		if r.Kind == v1.RequestKind_REQUEST_KIND_PAYOUT {
			return hinted(fmt.Errorf("request %s is %s since a restore", id, state), "add the same list again if it is to be paid; under another reference both could be paid")
		}
		return hinted(fmt.Errorf("request %s is %s", id, state), "make a new request")
	case v1.RequestState_REQUEST_STATE_REFUSED:
		return &failure{api.ExitRefused, fmt.Errorf("request %s is refused by this member and not %s by others after %v", id, w.until, w.timeout),
			fmt.Sprintf("'frostfed request %s' shows the reason of each member", id)}
	case v1.RequestState_REQUEST_STATE_CONFIRMED:
		if want.ListId != "" {
			return federation.ErrListPaid
		}
		return hinted(fmt.Errorf("a block holds transaction %s in place of %s", short(r.Txid), short(want.Txid)), "see above whom it paid, before you pay again")
	case v1.RequestState_REQUEST_STATE_SIGNED:
		if want.ListId != "" && want.ListId != r.ListId || want.Txid != "" && want.Txid != r.Txid {
			state = "signed in another version"
		}
	default: // the request is still under way
	}
	return notReady(fmt.Errorf("request %s is %s after %v, not %s", id, state, w.timeout, w.until),
		"'frostfed request %s' shows what it waits for; the same command again keeps waiting", id)
}

// lower turns the name of an enum value into a word.
func lower(name, prefix string) string { return strings.ToLower(strings.TrimPrefix(name, prefix)) }

func requestState(s v1.RequestState) string {
	if s == v1.RequestState_REQUEST_STATE_UNSPECIFIED {
		return ""
	}
	return lower(s.String(), "REQUEST_STATE_")
}

func requestKind(k v1.RequestKind) string { return lower(k.String(), "REQUEST_KIND_") }

func memberName(m *v1.Member) string {
	if m.GetName() == "" {
		return m.GetPeerId()
	}
	return m.Name
}

func memberNames(ms []*v1.Member) string { return strings.Join(protocols.Map(ms, memberName), " ") }
