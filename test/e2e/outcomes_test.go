package e2e

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/pem"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/btcsuite/btcd/txscript/v2"
	"github.com/btcsuite/btcd/wire/v2"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/frostfed/frostfed"
	"github.com/frostfed/frostfed/api/client"
	pb "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/frostfedtest"
	"github.com/frostfed/frostfed/funds"
	"github.com/frostfed/frostfed/internal/testutil/libtest"
	"github.com/frostfed/frostfed/internal/testutil/must"
	"github.com/frostfed/frostfed/internal/testutil/rpctest"
	"github.com/frostfed/frostfed/server"
)

// A shop runs the integration guide's payout programs against a federation whose chain the test controls. The members'
// validators approve every payout except the one with the ID "refused".
type shop struct {
	rpctest.Federation
	reader *reader
	dir    string // contains the members' data directories

	// The programs connect to proxy, which forwards their calls according to route.
	proxy *httptest.Server
	route atomic.Pointer[route]

	tokens int                      // number of tokens created so far
	told   map[string]funds.Outcome // latest outcome that the programs reported for each payout ID
}

// A route is the member that a program talks to, and the method whose responses it loses, if any.
type route struct{ member, losesMethod string }

// guidePrograms maps each program's file to the command that runs it.
var guidePrograms = map[string]string{"pay.py": "python3", "pay.mts": "node --import tsx"}

// testOutcomes takes the guide's programs, the CLI and the library through every outcome (spec treasury-13).
func (r *reader) testOutcomes(t *testing.T) {
	s := newShop(t, r)
	for range 4 {
		s.Fund(1_000_000)
	}
	const tooMuch = 100_000_000

	paid := shopOrder("paid", 250_000)
	for program := range guidePrograms {
		s.wantProgram(t, program, paid, route{"member1", "CheckPayout"}, funds.OutcomePossible)
		s.wantProgram(t, program, shopOrder("dust", 1), route{member: "member1"}, funds.OutcomeNeedsReview)
	}
	s.AwaitBroadcast()
	s.Mine(1)
	s.wantOutcome(t, paid, funds.OutcomeAccepted)
	s.wantOutcome(t, shopOrder("paid", 250_001), funds.OutcomeNeedsReview)

	s.wantOutcome(t, shopOrder("refused", 250_000), funds.OutcomePossible)

	queued := s.approve(shopOrder("queued", tooMuch))
	s.cancel(queued)
	s.wantOutcome(t, queued, funds.OutcomeCanceled)

	tooLate := s.approve(shopOrder("too late", 250_000))
	original := s.signedTx(t, tooLate)
	s.cancel(tooLate)
	s.wantOutcome(t, tooLate, funds.OutcomePossible)
	s.mineOnly(t, original)
	s.wantOutcome(t, tooLate, funds.OutcomeAccepted)

	replaced := s.approve(shopOrder("replaced", 250_000))
	s.AwaitBroadcast()
	s.cancel(replaced)
	s.AwaitBroadcast()
	s.Mine(1)
	s.wantOutcome(t, replaced, funds.OutcomePossible)

	partial := shopOrder("partial", 250_000)
	partial.Rest = payeeAddress("rest")
	s.approve(partial)
	original = s.signedTx(t, partial)
	s.cancel(partial)
	s.mineOnly(t, original)

	s.Mine(100)
	s.wantOutcome(t, replaced, funds.OutcomeCanceled)
	s.wantOutcome(t, partial, funds.OutcomeNeedsReview)

	// Only the newest deposit can pay this one, so it's not paid again once its payment is abandoned.
	abandoned := shopOrder("abandoned", 9_000_000)
	revive := s.abandon(t, abandoned)
	s.cancel(abandoned)
	s.wantOutcome(t, abandoned, funds.OutcomeNeedsReview)

	duringPause := s.approve(shopOrder("during a pause", tooMuch))
	s.mineOnly(t, revive...)
	s.cancel(duringPause)
	s.wantOutcome(t, duringPause, funds.OutcomeNeedsReview)

	s.wantPayments(t, map[string]int{"paid": 1, "too late": 1, "partial": 1, "abandoned": 1})
}

func newShop(t *testing.T, r *reader) *shop {
	s := &shop{reader: r, dir: must.Get(os.MkdirTemp(scratch, "shop")), told: make(map[string]funds.Outcome)}
	validate := func(_ context.Context, spend funds.Spend) error {
		if spend.Reference == "refused" {
			return errors.New("no such invoice")
		}
		return nil
	}
	s.Cluster = frostfedtest.NewCluster(t, 2, frostfedtest.WithDir(s.dir), libtest.Allow("rest"),
		frostfedtest.WithFunds(func(_ string, cfg *funds.Config) { cfg.Validator = validate }),
		frostfedtest.WithServer(func(_ string, cfg *server.Config) { cfg.Socket = true }))

	s.proxy = httptest.NewUnstartedServer(http.HandlerFunc(s.forward))
	s.proxy.EnableHTTP2 = true
	s.proxy.StartTLS()
	t.Cleanup(s.proxy.Close)
	certificate := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: s.proxy.Certificate().Raw})
	s.write(t, "proxy.crt", string(certificate))
	return s
}

func (s *shop) write(t *testing.T, name, text string) {
	must.Do(t, os.WriteFile(filepath.Join(s.reader.dir, name), []byte(text), 0o600))
}

func (s *shop) socket(member string) string { return filepath.Join(s.dir, member, client.SocketName) }

// forward passes a gRPC call to the current member.
func (s *shop) forward(w http.ResponseWriter, req *http.Request) {
	route := s.route.Load()
	transport := &http.Transport{
		Protocols: new(http.Protocols),
		DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
			return new(net.Dialer).DialContext(ctx, "unix", s.socket(route.member))
		},
	}
	transport.Protocols.SetUnencryptedHTTP2(true)
	defer transport.CloseIdleConnections()

	rewrite := func(r *httputil.ProxyRequest) { r.SetURL(&url.URL{Scheme: "http", Host: "frostfed"}) }
	proxy := &httputil.ReverseProxy{Rewrite: rewrite, Transport: transport}
	if path.Base(req.URL.Path) == route.losesMethod {
		proxy.ServeHTTP(httptest.NewRecorder(), req)
		panic(http.ErrAbortHandler)
	}
	proxy.ServeHTTP(w, req)
}

// payeeScript returns a P2WSH script that only the given payout pays.
func payeeScript(payoutID string) []byte {
	hash := sha256.Sum256([]byte(payoutID))
	return append([]byte{txscript.OP_0, txscript.OP_DATA_32}, hash[:]...)
}

func payeeAddress(payoutID string) string {
	return must.Get(bitcoin.EncodeAddress(bitcoin.Regtest, payeeScript(payoutID)))
}

func shopOrder(payoutID string, amount bitcoin.Sat) funds.PayoutOrder {
	payee := funds.Payee{Address: payeeAddress(payoutID), Amount: amount}
	return funds.PayoutOrder{PayoutID: payoutID, Payees: []funds.Payee{payee}}
}

func (s *shop) approve(order funds.PayoutOrder) funds.PayoutOrder {
	s.Each(func(ctx context.Context, m *frostfed.Member) error {
		_, err := funds.WalletOf(m).Pay(ctx, order)
		return err
	})
	return order
}

func (s *shop) cancel(order funds.PayoutOrder) {
	s.Each(func(ctx context.Context, m *frostfed.Member) error {
		_, err := funds.WalletOf(m).CancelPayout(ctx, order.PayoutID)
		return err
	})
}

// payment returns the name of an order's first payment.
func (s *shop) payment(t *testing.T, order funds.PayoutOrder) string {
	request := &pb.GetPayoutRequest{Name: "payouts/" + order.PayoutID}
	return rpctest.Call(t, s.Client("member1").GetPayout, request).Parts[0].Payment
}

// signedTx waits until that payment has been signed, and returns its transaction.
func (s *shop) signedTx(t *testing.T, order funds.PayoutOrder) *wire.MsgTx {
	request := &pb.GetPaymentRequest{Name: s.payment(t, order)}
	payment := rpctest.Until(t, s.Client("member1").GetPayment, request, (*pb.Payment).GetSigned)
	tx := new(wire.MsgTx)
	must.Succeed(t, "decode the transaction", tx.Deserialize(bytes.NewReader(payment.Transaction)))
	return tx
}

func (s *shop) mineOnly(t *testing.T, txs ...*wire.MsgTx) {
	t.Helper()
	_, err := s.Regtest().MineTxs(payeeScript("miner"), txs...)
	must.Succeed(t, "mine a block", err)
	s.Sync()
}

// abandon has the operators abandon an order's payment after a reorg removes the deposit that funds it. It returns that
// deposit and the signed payment.
func (s *shop) abandon(t *testing.T, order funds.PayoutOrder) []*wire.MsgTx {
	address, err := funds.WalletOf(s.Member("member1")).Address(t.Context(), "reorganized")
	must.Succeed(t, "reserve an address", err)
	s.Send(address, 10_000_000)
	blocks := s.Mine(6)
	deposit := must.Get(s.Regtest().Block(t.Context(), blocks[0])).Transactions[1]
	s.approve(order)
	signed := s.signedTx(t, order)

	must.Succeed(t, "remove the deposit's block", s.Regtest().Invalidate(blocks[0]))
	for range len(blocks) {
		must.Get(s.Regtest().MineTxs(payeeScript("miner")))
	}
	s.mineOnly(t)

	change := &pb.Proposal_AbandonPayment_{AbandonPayment: &pb.Proposal_AbandonPayment{Payment: s.payment(t, order)}}
	p := rpctest.Call(t, s.Client("member1").Approve, &pb.ApproveRequest{Proposal: &pb.Proposal{Change: change}})
	s.Vote(t, p, pb.Vote_VOTE_YES, "member2")
	s.AwaitState(t, p, pb.Proposal_STATE_APPROVED)
	return []*wire.MsgTx{deposit, signed}
}

// wantOutcome restarts a member, and then checks that every client reports the same outcome for repeating an order.
func (s *shop) wantOutcome(t *testing.T, order funds.PayoutOrder, want funds.Outcome) {
	t.Helper()
	s.Restart("member1")
	s.CatchUp(t, "member1")
	s.CatchUp(t, "member2")

	for program := range guidePrograms {
		s.wantProgram(t, program, order, route{member: "member1"}, want)
		s.wantProgram(t, program, order, route{member: "member2", losesMethod: "CreateProposal"}, want)
	}

	payout, err := funds.WalletOf(s.Member("member1")).Pay(rpctest.Context(t), order)
	if payout.Outcome != want || (err == nil) != (want == funds.OutcomeAccepted) ||
		errors.Is(err, funds.ErrPayoutCanceled) != (want == funds.OutcomeCanceled) ||
		errors.Is(err, funds.ErrPayoutNeedsReview) != (want == funds.OutcomeNeedsReview) {
		t.Errorf("Pay(%q) = %+v, %v; want the outcome %q and its error", order.PayoutID, payout, err, want)
	}

	list := fmt.Sprintf("address,sats\n%s,%d\n", order.Payees[0].Address, order.Payees[0].Amount)
	if order.Rest != "" {
		list += order.Rest + ",rest\n"
	}
	s.write(t, "order.csv", list)
	code, output := s.run(t, fmt.Sprintf("frostfed payout create order.csv --id %q --wait --no-vote --api %s",
		order.PayoutID, s.socket("member1")))
	outcomes := map[int]funds.Outcome{
		0: funds.OutcomeAccepted,
		4: funds.OutcomePossible,
		7: funds.OutcomePossible,
		8: funds.OutcomeCanceled,
		9: funds.OutcomeNeedsReview,
	}
	if outcomes[code] != want {
		t.Errorf("'payout create' for %q exited with %d, want the code for %q:\n%s", order.PayoutID, code, want, output)
	}
}

// wantProgram runs one of the guide's programs with a new token. It must only succeed for an accepted payout, and
// otherwise name the outcome for the person who runs it.
func (s *shop) wantProgram(t *testing.T, program string, order funds.PayoutOrder, via route, want funds.Outcome) {
	t.Helper()
	s.route.Store(&via)
	s.tokens++
	admin := must.Get(client.New(client.Target{Address: s.socket(via.member)}))
	token := rpctest.Call(t, admin.CreateToken, &pb.CreateTokenRequest{
		Name:        fmt.Sprint("shop", s.tokens),
		AccessLevel: pb.AccessLevel_ACCESS_LEVEL_PROPOSE,
		Ttl:         durationpb.New(time.Hour),
	})
	s.write(t, "latest.token", token.Secret)

	edits := strings.NewReplacer(
		"api.crt", "proxy.crt",
		"shop.token", "latest.token",
		s.reader.names.Replace("127.0.0.1:9472"), s.proxy.Listener.Addr().String(),
		"week 48", order.PayoutID,
		"week 49", order.PayoutID,
		"bcrt1qw508d6qejxtdg4y5r3zarvary0c5xw7kygt080", order.Payees[0].Address,
		"250_000", strconv.FormatInt(int64(order.Payees[0].Amount), 10),
		"PayoutOrder(", fmt.Sprintf("PayoutOrder(rest_address=%q, ", order.Rest),
		"const order = {", fmt.Sprintf("const order = { restAddress: %q,", order.Rest),
	)
	s.write(t, "shop-"+program, edits.Replace(string(readFile(t, filepath.Join(s.reader.dir, program)))))
	code, output := s.run(t, guidePrograms[program]+" shop-"+program)

	verdict := strings.ToUpper(string(want)) + ": "
	if want == funds.OutcomePossible && via.losesMethod != "CheckPayout" {
		verdict += ".* still " // A broken connection is reported as possible too, but not in the member's words.
	}
	isRight := code != 0 && regexp.MustCompile(verdict).MatchString(output)
	if want == funds.OutcomeAccepted {
		isRight = code == 0 && (strings.Contains(output, "CONFIRMED ") || strings.Contains(output, "PAID "))
	}
	if !isRight {
		t.Errorf("%s for %q via %+v exited with %d, want the outcome %q:\n%s",
			program, order.PayoutID, via, code, want, output)
	}
	s.told[order.PayoutID] = want
}

func (s *shop) run(t *testing.T, script string) (exitCode int, output string) {
	t.Helper()
	cmd := s.reader.command(rpctest.Context(t), "exec "+script)
	raw, err := cmd.CombinedOutput()
	if err != nil && !errors.As(err, new(*exec.ExitError)) {
		t.Fatalf("run %s: %v", script, err)
	}
	return cmd.ProcessState.ExitCode(), string(raw)
}

// wantPayments checks how often the chain pays the payee of each payout that the programs reported on.
func (s *shop) wantPayments(t *testing.T, want map[string]int) {
	t.Helper()
	outputs := make(map[string]int)
	for height := range must.Get(s.Regtest().Tip(t.Context())).Height {
		hash := must.Get(s.Regtest().BlockHashAt(t.Context(), height+1))
		for _, tx := range must.Get(s.Regtest().Block(t.Context(), hash)).Transactions {
			for _, out := range tx.TxOut {
				outputs[string(out.PkScript)]++
			}
		}
	}

	for id, outcome := range s.told {
		if got := outputs[string(payeeScript(id))]; got != want[id] {
			t.Errorf("the payee of %q, whose outcome is %q, was paid %d times, want %d", id, outcome, got, want[id])
		}
	}
}
