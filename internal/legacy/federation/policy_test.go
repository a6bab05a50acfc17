//go:build legacy

package federation

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/btcsuite/btcd/psbt/v2"
	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/legacy/dkg"
	"github.com/frostfed/frostfed/internal/legacy/federation/treasury"
	"github.com/frostfed/frostfed/internal/policy"
	"github.com/frostfed/frostfed/protocols"
	"github.com/frostfed/frostfed/protocols/echo"
)

// verdictOf is what a member itself thinks of a request.
func (w *world) verdictOf(i int, id RequestID) policy.Verdict {
	w.Helper()
	wish := w.cores[i].wishFor(treasury.DebtID(id))
	if wish == nil {
		w.Fatalf("member %d does not know the request", i)
	}
	return wish.verdict
}

// A transaction that pays somebody who is on no list is signed only if enough operators insist.
func TestForeignTransactionBesideTheAllowList(t *testing.T) {
	t.Parallel()
	w := treasured(t, 4, 1, nil)
	id := w.signPSBT(1, w.foreignTx(1, 1000, friend), true)
	for _, i := range []int{0, 2, 3} {
		if got := w.verdictOf(i, id); w.state(i, id) != StateRefused || got.Rule != policy.NotAllowListed {
			t.Errorf("member %d: %s, %v", i, w.state(i, id), got)
		}
	}
}

// Two members propose transactions that spend the same coin. The second one waits for the first.
func TestTwoTransactionsOneCoin(t *testing.T) {
	t.Parallel()
	w := treasured(t, 4, 1, friendly)
	first := w.signPSBT(1, w.foreignTx(1, 1000, friend), false)
	second := w.signPSBT(2, w.foreignTx(1, 1500, friend), false)
	w.wantState(first, StateSigned)
	w.wantState(second, StateApproved)
	w.mineSigned(0)
	w.wantState(first, StateConfirmed)
	w.wantState(second, StateApproved)
	w.bury(expiry + 1)
	if got := w.state(2, second); got != StateExpired {
		t.Errorf("a day later the second one is %s", got)
	}
}

// Somebody proposes the transaction of a payout once more, as one composed elsewhere. The payout
// can have a higher fee all the same.
func TestForeignTwinOfPayout(t *testing.T) {
	t.Parallel()
	w := treasured(t, 4, 1, friendly)
	list, err := bitcoin.NewPayoutList(bitcoin.Regtest, "week 1", []bitcoin.Payee{{Script: friend, Amount: 10_000}})
	if err != nil {
		t.Fatal(err)
	}
	id := w.addList(list, 0, 1, 2, 3)
	before, _ := w.cores[0].Request(id.String())
	var tx wire.MsgTx
	if err := tx.Deserialize(bytes.NewReader(before.Tx)); err != nil {
		t.Fatal(err)
	}
	for _, in := range tx.TxIn {
		in.Witness = nil
	}
	packet, err := psbt.NewFromUnsignedTx(&tx)
	if err != nil {
		t.Fatal(err)
	}
	var raw bytes.Buffer
	if err := packet.Serialize(&raw); err != nil {
		t.Fatal(err)
	}
	w.signPSBT(3, raw.Bytes(), true)
	w.do(0, func(core *Core) (Effects, error) {
		_, e, err := core.AddPayoutList(w.Now, list, PayoutOptions{FeeRate: bitcoin.PerVByte(2)})
		return e, err
	})
	w.wantState(id, StateSigned)
	if after, _ := w.cores[0].Request(id.String()); after.TxID == before.TxID {
		t.Error("no higher fee")
	}
	w.mineSigned(0)
	if w.paid(list) != 1 {
		t.Errorf("paid %d times", w.paid(list))
	}
}

// The limit holds over a day of blocks, across restarts, and passes with the time. A corrected
// list counts once.
func TestDailyLimit(t *testing.T) {
	t.Parallel()
	w := treasured(t, 4, 2, func(_ int, cfg *Config) { cfg.Policy.DailyLimit = 50_000 })
	w.addList(payouts(t, "week 1", 3, 9_000), 0, 1, 2, 3)
	w.addList(payouts(t, "week 1", 3, 10_000), 0, 1, 2, 3)
	w.mineSigned(0)
	for i := range w.cores {
		w.kill(i)
	}
	for i := range w.cores {
		w.start(i)
	}
	w.run()
	next := payouts(t, "week 2", 3, 10_000)
	var id RequestID
	for i, core := range w.cores {
		var e Effects
		var err error
		id, e, err = core.AddPayoutList(w.Now, next, PayoutOptions{})
		w.settle(i, e)
		if refused := new(RefusedError); !errors.As(err, &refused) || refused.Verdict.Rule != policy.DailyLimit {
			t.Fatalf("member %d: %v", i, err)
		}
	}
	w.bury(policy.DayBlocks - 2) // the first list was approved a block before the last one
	w.wantState(id, StateWaiting)
	w.bury(1)
	w.wantState(id, StateSigned)
}

// However many transactions other members propose, half of the limit is left for payout lists.
func TestDailyLimitIsShared(t *testing.T) {
	t.Parallel()
	w := treasured(t, 4, 1, func(_ int, cfg *Config) { cfg.Policy.DailyLimit = 100_000 })
	many := slices.Repeat([][]byte{w.address(0, "main").Script}, 100)
	for i, want := range []bool{true, false, false} { // of one coin, and with a fee of 45,000 each
		id := w.signPSBT(i, w.foreignTx(1, 45_000, many[i:]...), true)
		if v := w.verdictOf(3, id); v.Allow != want || !want && v.Rule != policy.DailyLimit {
			t.Errorf("transaction %d: %v", i, v)
		}
	}
	w.addList(payouts(t, "week 1", 5, 10_000), 3)
}

// The command is asked about what the rules allow; each answer counts, a crash
// before the answer means asking again, and a no is final.
func TestExternalCommand(t *testing.T) {
	t.Parallel()
	w := treasured(t, 4, 1, judgedByCommand)
	id := w.addList(payouts(t, "week 1", 3, 10_000), 0, 1, 2, 3)
	asked := func(i int) []AskExternal { return decisionsOf[AskExternal](w, i) }
	want := func(when string, counts ...int) {
		t.Helper()
		for i, n := range counts {
			if len(asked(i)) != n {
				t.Errorf("%s: member %d asked %d times, want %d", when, i, len(asked(i)), n)
			}
		}
	}
	answer := func(i int, v policy.Verdict) {
		w.do(i, func(core *Core) (Effects, error) { return core.ExternalVerdict(w.Now, asked(i)[0].Request, v), nil })
	}
	want("at once", 1, 1, 1, 1)
	var request policy.ExternalRequest
	if err := json.Unmarshal(asked(0)[0].Input, &request); err != nil || request.Reference != "week 1" || len(request.Outputs) != 3 {
		t.Errorf("asked %s, %v", asked(0)[0].Input, err)
	}
	w.wantState(id, StateWaiting)
	answer(3, policy.Verdict{Rule: policy.ExternalRefused, Reason: "not today"})
	w.kill(2)
	w.start(2)
	w.run()
	want("after a crash", 1, 1, 2, 1)
	answer(0, consent)
	answer(1, policy.Verdict{Rule: policy.ExternalTimeout})
	answer(2, consent)
	w.Run(askAgain)
	want("after a pause", 1, 2, 2, 1)
	if v, _ := w.cores[0].Request(id.String()); v.State != StateWaiting {
		t.Errorf("two of four: %s", v.State)
	}
	answer(3, consent) // nobody asked
	if got := w.state(3, id); got != StateRefused {
		t.Errorf("the no: %s", got)
	}
	answer(1, consent)
	for i := range 3 {
		if got := w.state(i, id); got != StateSigned {
			t.Errorf("member %d: %s", i, got)
		}
	}
	w.kill(3)
	w.start(3)
	w.run()
	want("after a no", 1, 2, 2, 1)
}

// The command fails for a while. A member asks it again soon, about one request at a time while it fails. When it answers, all that
// waited follow at once, without a block.
func TestCommandWorksAgain(t *testing.T) {
	t.Parallel()
	w := treasured(t, 4, 1, judgedByCommand)
	const messages = maxAsked - 1
	for i := range messages {
		w.signs(0, "main", fmt.Sprint("message ", i))
	}
	seen := 0
	answer := func(v policy.Verdict) (asked int) {
		for _, ask := range decisionsOf[AskExternal](w, 0)[seen:] {
			w.settle(0, w.cores[0].ExternalVerdict(w.Now, ask.Request, v))
			asked++
		}
		seen += asked
		return asked
	}
	failed := policy.Verdict{Rule: policy.ExternalTimeout}
	if n := answer(failed); n != messages {
		t.Fatalf("%d questions", n)
	}
	for range 3 {
		w.Run(askAgain)
		if n := answer(failed); n != 1 {
			t.Fatalf("%d questions while the command fails", n)
		}
	}
	w.Run(askAgain)
	for range messages {
		if n := answer(consent); n != 1 {
			t.Fatalf("%d questions when it works again", n)
		}
		w.Run(0)
	}
	w.Run(2 * askAgain)
	if n := answer(consent); n != 0 {
		t.Errorf("%d questions after all were answered", n)
	}
}

// An operator takes its consent back while its command fails, or while it is asked. The command works again, and says yes: that
// changes nothing.
func TestWithdrawnBeforeTheAnswer(t *testing.T) {
	t.Parallel()
	w := treasured(t, 4, 1, func(i int, cfg *Config) {
		if i != 3 { // this one refuses, so nothing is signed without member 0
			friendly(i, cfg)
		}
		if i == 0 {
			judgedByCommand(i, cfg)
		}
	})
	answer := func(v policy.Verdict) {
		asks := decisionsOf[AskExternal](w, 0)
		w.do(0, func(core *Core) (Effects, error) {
			return core.ExternalVerdict(w.Now, asks[len(asks)-1].Request, v), nil
		})
	}
	for _, asked := range []bool{false, true} {
		id := w.signPSBT(1, w.foreignTx(1, 1000, friend), false)
		if !asked {
			answer(policy.Verdict{Rule: policy.ExternalTimeout})
		}
		w.do(0, func(core *Core) (Effects, error) { return core.WithdrawTransaction(w.Now, id) })
		w.Run(2 * askAgain)
		answer(policy.Verdict{Rule: policy.ExternalTimeout})
		w.bury(1)
		answer(consent)
		w.bury(1)
		if got := w.verdictOf(0, id); got.Rule != WithdrawnRule {
			t.Errorf("asked %v: what was withdrawn is judged: %v", asked, got)
		}
		w.do(1, func(core *Core) (Effects, error) { return core.WithdrawTransaction(w.Now, id) })
	}
}

// A crash after consent loses nothing: what is on disk is either no consent, or one with all it
// takes to pay. Nothing has left before that.
func TestConsentIsDurableBeforeAnythingLeaves(t *testing.T) {
	t.Parallel()
	w := treasured(t, 4, 1, nil)
	list := payouts(t, "week 1", 3, 10_000)
	w.addList(list, 0, 2)
	_, out, err := w.cores[1].AddPayoutList(w.Now, list, PayoutOptions{})
	if err != nil || len(out.Send) != 0 {
		t.Fatalf("%v; %d messages left before the batch could be committed", err, len(out.Send))
	}
	w.Nodes[1].Disk.Commit(out.Persist)
	w.kill(1)
	w.start(1)
	w.run()
	if got := w.state(1, RequestID(treasury.PayoutDebt(&list))); got != StateSigned {
		t.Errorf("the payout is %s", got)
	}
	if w.cores[1].window.Spent(w.cores[1].height()) != list.Total() {
		t.Error("the daily window forgot the consent")
	}
}

func TestOperatorErrors(t *testing.T) {
	t.Parallel()
	w := treasured(t, 4, 1, nil)
	core, now := w.cores[0], w.Now
	sign := func(key, text string, force bool) error {
		_, _, err := core.SignMessage(now, key, []byte(text), force)
		return err
	}
	transaction := func(raw []byte) error { _, _, err := core.SignTransaction(now, "main", raw, true); return err }
	newKey := func(label string) error { _, _, err := core.NewKey(now, label); return err }
	request := func(id string) error { _, err := core.Request(id); return err }
	label := func(text string) error { _, _, err := core.NewAddress(now, "main", text); return err }
	pay := func(list bitcoin.PayoutList, o PayoutOptions) error {
		_, _, err := core.AddPayoutList(now, list, o)
		return err
	}
	list := payouts(t, "week 1", 1, 1000)
	ours, err := bitcoin.NewPayoutList(bitcoin.Regtest, "", []bitcoin.Payee{{Script: w.derive("main", 0).Script, Amount: 1000}})
	if err != nil {
		t.Fatal(err)
	}
	refused := errors.New("refused by policy")
	for name, r := range map[string]struct{ got, want error }{
		"no message":       {sign("main", "", true), ErrMessageSize},
		"long message":     {sign("main", strings.Repeat("x", MaxMessage+1), true), ErrMessageSize},
		"message refused":  {sign("main", "x", false), refused},
		"no key":           {sign("other", "x", true), ErrKeyUnknown},
		"no psbt":          {transaction([]byte("x")), bitcoin.ErrPSBT},
		"label":            {newKey("a b"), ErrLabel},
		"long label":       {newKey(strings.Repeat("x", MaxLabel+1)), ErrLabel},
		"used label":       {newKey("main"), ErrLabelUsed},
		"label of address": {label("\x1b[2J"), ErrLabelText},
		"no request":       {request("ffffffff"), ErrRequestUnknown},
		"short prefix":     {request("f"), ErrRequestUnknown},
		"unknown payer":    {pay(list, PayoutOptions{Key: "other"}), ErrKeyUnknown},
		"payee is ours":    {pay(ours, PayoutOptions{}), refused},
		"no such list":     {func() error { _, err := core.RemovePayoutList(list.ID()); return err }(), ErrListUnknown},
		"too few coins":    {func() error { _, err := core.PlanPayout(payouts(t, "", 1, 5_000_000), PayoutOptions{}); return err }(), refused},
	} {
		if is := new(RefusedError); r.want == refused && !errors.As(r.got, &is) || r.want != refused && !errors.Is(r.got, r.want) {
			t.Errorf("%s: got %v, want %v", name, r.got, r.want)
		}
	}
}

// Records hold no secret: neither host keys nor shares, in no form.
func TestRecordsHoldNoSecret(t *testing.T) {
	t.Parallel()
	w := treasured(t, 4, 1, nil)
	w.wantState(w.addList(payouts(t, "week 1", 3, 10_000), 0, 1, 2, 3), StateSigned)
	for i, cfg := range w.configs {
		secret := w.host(cfg.Self).Secret()
		hashed := sha256.Sum256(secret[:])
		for _, form := range [][]byte{secret[:], hashed[:], []byte(hex.EncodeToString(secret[:])), w.shareOf(i)} {
			for key, value := range w.Nodes[i].Disk {
				if bytes.Contains(value, form) || bytes.Contains([]byte(key), form) {
					t.Errorf("member %d: record %q holds a secret", i, key)
				}
			}
		}
	}
}

// shareOf returns a member's share of the only key, made again from its disk as after a restart.
func (w *world) shareOf(i int) []byte {
	w.Helper()
	core, e := w.cores[i], w.cores[i].acting
	part := func(prefix string) (out []protocols.Record) {
		for _, r := range w.Nodes[i].Disk.Records() {
			if key, ok := strings.CutPrefix(r.Key, prefix+"/"); ok {
				out = append(out, protocols.Record{Key: key, Value: r.Value})
			}
		}
		return out
	}
	machine, err := dkg.Restore(dkg.Config{Self: core.cfg.Self, Members: e.scope.KeyMembers(), HostSecret: e.host.Secret, Notary: e.scope.Notary()}, part(dkgPrefix))
	w.must(err)
	_, said, err := echo.Restore(core.echoConfig(e), part(echoPrefix))
	w.must(err)
	for _, d := range said.Out {
		machine.Delivered(d.Sender, d.Topic, d.Payload, d.Signature)
	}
	for fx := machine.Tick(1); len(fx.Work) > 0; fx.Append(machine.Tick(1)) {
		fx = machine.Done(1, fx.Work[0].ID, fx.Work[0].Run())
		for _, event := range fx.Out {
			if k, ok := event.(dkg.KeyActive); ok {
				return k.SecShare.Bytes()
			}
		}
	}
	w.Fatal("no share")
	return nil
}

// The day of the limit is counted in blocks. A member that reads old ones, after a start or for the coins of a key, does not
// let a day pass with every 144 of them.
func TestDailyLimitBehindTheChain(t *testing.T) {
	t.Parallel()
	for name, fallBehind := range map[string]func(w *world){
		"start": func(w *world) {
			w.kill(0)
			w.bury(2 * policy.DayBlocks)
			w.Start(0)
		},
		"rescan": func(w *world) {
			w.bury(2 * policy.DayBlocks)
			w.cores[0].rewind(new(Effects), 1)
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			w := treasured(t, 4, 3, func(_ int, cfg *Config) { cfg.Policy.DailyLimit = 50_000 })
			fallBehind(w)
			core := w.cores[0]
			for week := range 3 {
				_, e, _ := core.AddPayoutList(w.Now, payouts(t, fmt.Sprint("week ", week), 3, 10_000), PayoutOptions{})
				w.settle(0, e)
			}
			w.follow(0)
			w.settle(0, core.ChainReady(w.Now, true))
			for i, wish := range core.sortedWishes() {
				if v := wish.verdict; v.Allow != (i == 0) || i > 0 && v.Rule != policy.DailyLimit {
					t.Errorf("list %d: %v", i, v)
				}
			}
		})
	}
}
