// Package dashboard tests the dashboard in a real browser, against an in-process federation:
//
//	FROSTFED_TEST=ci go test ./test/e2e/dashboard [-shots DIR]
package dashboard

import (
	"context"
	"crypto/sha256"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/btcsuite/btcd/txscript/v2"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"

	"github.com/frostfed/frostfed"
	"github.com/frostfed/frostfed/api/client"
	pb "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/frostfedtest"
	"github.com/frostfed/frostfed/internal/server/web"
	"github.com/frostfed/frostfed/internal/testutil/browser"
	"github.com/frostfed/frostfed/internal/testutil/kit"
	"github.com/frostfed/frostfed/internal/testutil/level"
	"github.com/frostfed/frostfed/server"
)

// A page is a browser and the federation it connects to.
type page struct {
	*browser.Browser
	t       *testing.T
	cluster *frostfedtest.Cluster
}

// newPage starts four members and a browser. Each member's dashboard keeps its address across restarts.
func newPage(t *testing.T, options ...frostfedtest.Option) page {
	t.Helper()
	return newPageOf(t, []string{"alice", "bob", "carol", "dave"}, options...)
}

func newPageOf(t *testing.T, names []string, options ...frostfedtest.Option) page {
	t.Helper()
	level.Need(t, level.CI)
	address := kit.FreeAddress(t)
	serve := frostfedtest.WithServer(func(name string, cfg *server.Config) {
		cfg.Socket = true
		cfg.DashboardFiles = web.Dashboard()
		if name == "alice" {
			cfg.Dashboard = address
		}
	})
	cluster := frostfedtest.NewCluster(t, len(names), append(options, serve, frostfedtest.WithNames(names...))...)
	p := page{Browser: browser.New(t), t: t, cluster: cluster}
	for _, name := range names {
		p.backUp(name) // or the backup warning would replace "Healthy." as the headline
	}
	return p
}

func (p page) backUp(member string) {
	p.t.Helper()
	p.check("back up "+member, frostfed.Backup(p.cluster.Config(member), filepath.Join(p.t.TempDir(), "backup")))
}

// newLink starts a session on a member and returns its link.
func (p page) newLink(member string, access pb.AccessLevel) string {
	p.t.Helper()
	c, err := client.New(client.Target{Dir: p.cluster.Config(member).Dir})
	p.check("dial", err)
	session, err := c.CreateSession(p.t.Context(), &pb.CreateSessionRequest{AccessLevel: access})
	p.check("create a session", err)
	return session.DashboardUrl + "#t=" + session.Secret
}

// logIn opens a member's dashboard with a new session and returns the link.
func (p page) logIn(member string, access pb.AccessLevel) string {
	p.t.Helper()
	link := p.newLink(member, access)
	p.Open(link)
	return link
}

func (p page) check(action string, err error) {
	p.t.Helper()
	if err != nil {
		p.t.Fatalf("%s failed: %v", action, err)
	}
}

// propose opens a proposal on a member, which also votes for it.
func (p page) propose(member string, proposal *pb.Proposal) string {
	p.t.Helper()
	request := &pb.ApproveRequest{Proposal: proposal, Weaken: true}
	created, err := p.cluster.Server(member).Client().Approve(p.t.Context(), request)
	p.check("propose at "+member, err)
	return created.Name
}

// approve has members vote for a proposal as soon as it reaches them.
func (p page) approve(proposal string, members ...string) {
	p.t.Helper()
	for _, member := range members {
		kit.Eventually(p.t, member+" approves "+proposal, func(ctx context.Context) error {
			api := p.cluster.Server(member).Client()
			shown, err := api.GetProposal(ctx, &pb.GetProposalRequest{Name: proposal})
			if err != nil {
				return err
			}
			_, err = api.Approve(ctx, &pb.ApproveRequest{Name: proposal, Kind: shown.Kind, Weaken: true})
			return err
		})
	}
}

func (p page) openProposals() []*pb.Proposal {
	p.t.Helper()
	request := &pb.ListProposalsRequest{Filter: "state = STATE_OPEN"}
	list, err := p.cluster.Server("alice").Client().ListProposals(p.t.Context(), request)
	p.check("list the proposals", err)
	return list.Proposals
}

// run runs a script in the page for its side effects.
func (p page) run(format string, args ...any) {
	p.t.Helper()
	browser.Eval[bool](p.Browser, "{"+fmt.Sprintf(format, args...)+"}; true")
}

// fill types text into a dialog field.
func (p page) fill(selector, text string) {
	p.t.Helper()
	p.run(`const field = document.querySelector('dialog ' + %q); field.value = %q;
		field.dispatchEvent(new Event('input'))`, selector, text)
}

// await waits until a script evaluates to true.
func (p page) await(script string) {
	p.t.Helper()
	kit.Eventually(p.t, script, func(context.Context) error {
		if !browser.Eval[bool](p.Browser, "Boolean("+script+")") {
			return fmt.Errorf("the focus is on %.80q, and the page shows: %s", p.Focus(), p.Text())
		}
		return nil
	})
}

// awaitHeadings waits until the page starts with these headings.
func (p page) awaitHeadings(want ...string) {
	p.t.Helper()
	kit.Eventually(p.t, fmt.Sprintf("the first headings are %q", want), func(context.Context) error {
		got := browser.Eval[[]string](p.Browser, `[...document.querySelectorAll('h1, h2')].map(h => h.innerText)`)
		if len(got) < len(want) || !slices.Equal(got[:len(want)], want) {
			return fmt.Errorf("the headings are %q", got)
		}
		return nil
	})
}

// awaitDialog waits until the open dialog contains all of the texts.
func (p page) awaitDialog(texts ...string) {
	p.t.Helper()
	const shown = `document.querySelector('dialog[open]')?.innerText.replace(/\s+/g, ' ')`
	for _, text := range texts {
		p.await(fmt.Sprintf(`%s.includes(%q)`, shown, text))
	}
}

// wantDialogButtons checks the labels of the dialog's last row of buttons.
func (p page) wantDialogButtons(want ...string) {
	p.t.Helper()
	got := browser.Eval[[]string](p.Browser,
		`[...document.querySelectorAll('dialog[open] > .row button')].map(b => b.innerText.trim())`)
	if !slices.Equal(got, want) {
		p.t.Errorf("the dialog has the buttons %q, want %q: %s", got, want, p.Text())
	}
}

// clickOnCard waits for a button on the card of a proposal or signing request, and presses it.
func (p page) clickOnCard(name, button string) {
	p.t.Helper()
	id := strings.NewReplacer("proposals/", "proposal-", "signingRequests/", "request-").Replace(name)
	p.await(fmt.Sprintf(`(b => { b?.click(); return b; })(
		[...document.querySelectorAll('#%s button')].find(b => b.innerText.startsWith(%q)))`, id, button))
}

// confirm presses a dialog button and waits for the dialog to close.
func (p page) confirm(button string) {
	p.t.Helper()
	p.Click(button)
	p.await(`!document.querySelector('dialog').open`)
}

// loseAnswer lets the next call to a method reach the member, then fails it as a broken connection would.
func (p page) loseAnswer(method string) {
	p.t.Helper()
	p.run(`const real = fetch; let lost = false;
		window.fetch = async (url, options) => {
			const response = await real(url, options);
			if (lost || !url.endsWith('/' + %q)) return response;
			lost = true;
			throw new TypeError('the connection was reset');
		}`, method)
}

// overlay overwrites each response to a method with the fields that are set in a message, until the page is reloaded.
// Use it for states that a healthy cluster doesn't reach, and for text that an honest member wouldn't send.
func (p page) overlay(method string, fields proto.Message) {
	p.t.Helper()
	set, err := protojson.Marshal(fields)
	p.check("encode", err)
	whole, err := protojson.MarshalOptions{EmitDefaultValues: true}.Marshal(fields) // the same encoding as the node's
	p.check("encode", err)
	p.run(`const real = fetch, set = %s, whole = %s;
		window.fetch = async (url, options) => {
			const response = await real(url, options);
			if (!url.endsWith('/' + %q)) return response;
			const answer = await response.json();
			for (const field in set) answer[field] = whole[field];
			return Response.json(answer);
		}`, set, whole, method)
}

// address returns the i-th address outside the federation.
func address(t *testing.T, i byte) string {
	t.Helper()
	program := sha256.Sum256([]byte{i})
	text, err := bitcoin.EncodeAddress(bitcoin.Regtest, append([]byte{txscript.OP_0, 20}, program[:20]...))
	if err != nil {
		t.Fatal(err)
	}
	return text
}

// payout proposes paying each amount to the address with the same index.
func payout(t *testing.T, payoutID string, amounts ...int64) *pb.Proposal {
	t.Helper()
	order := new(pb.PayoutOrder)
	for i, amount := range amounts {
		order.Payees = append(order.Payees, &pb.Payee{Address: address(t, byte(i)), AmountSat: amount})
	}
	create := &pb.Proposal_CreatePayout{PayoutId: payoutID, Order: order}
	return &pb.Proposal{Change: &pb.Proposal_CreatePayout_{CreatePayout: create}}
}

// list returns the same order as a file.
func list(t *testing.T, payoutID string, amounts ...int64) string {
	t.Helper()
	lines := []string{"id," + payoutID, "address,sats"}
	for i, amount := range amounts {
		lines = append(lines, fmt.Sprintf("%s,%d", address(t, byte(i)), amount))
	}
	return strings.Join(lines, "\n")
}
