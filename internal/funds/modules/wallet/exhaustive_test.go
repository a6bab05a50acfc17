package wallet_test

import (
	"errors"
	"maps"
	"slices"
	"testing"

	"github.com/btcsuite/btcd/txscript/v2"
	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/funds/modules/chainstate"
	"github.com/frostfed/frostfed/internal/funds/modules/wallet"
	"github.com/frostfed/frostfed/internal/modules/pause"
	"github.com/frostfed/frostfed/internal/testutil/exhaust"
	"github.com/frostfed/frostfed/internal/testutil/level"
	"github.com/frostfed/frostfed/internal/testutil/must"
	"github.com/frostfed/frostfed/protocols"
	"github.com/frostfed/frostfed/protocols/module"
)

// A draft is the model of an attempt. It spends UTXO 0 and one other. Each UTXO is at the key with the same number.
type draft struct {
	payees string // each letter is an output of 1,000 sat
	other  int
	signed [2]bool // by input
}

// signingModel restates rules wallet-4, wallet-10, wallet-11 and wallet-16 for one payment.
type signingModel struct {
	drafts   []draft
	isLost   bool  // a reorg has removed UTXO 1
	hashing  []int // the attempts whose sighashes are being computed
	isHashed bool  // this process has the sighashes of the newest attempt
}

func (s *signingModel) newest() *draft { return &s.drafts[len(s.drafts)-1] }

func (s *signingModel) hasInputs(d draft) bool { return d.other != 1 || !s.isLost }

func (s *signingModel) ignoresPauses() bool {
	payees := s.newest().payees
	return payees == "" || slices.ContainsFunc(s.drafts, func(earlier draft) bool {
		left := make(map[rune]int)
		for _, payee := range earlier.payees {
			left[payee]++
		}
		for _, payee := range payees {
			left[payee]--
		}
		paysNoMore := slices.Min(slices.Collect(maps.Values(left))) >= 0
		isSigned := earlier.signed[0] && earlier.signed[1]
		return isSigned && s.hasInputs(earlier) && len(earlier.payees) > len(payees) && paysNoMore
	})
}

// A signingWorld is one member's reactor with one payment. It stands in for the member's Local and its chain reactor.
type signingWorld struct {
	module.Local
	wallet.ChainReactor // nil; the reactor only calls the methods below
	signingModel
	fatalf exhaust.Fatalf
	chains map[bool]*chainstate.Module // by isLost
	utxos  []wire.OutPoint

	payment  wallet.Payment
	state    *wallet.Module
	reactor  *wallet.Reactor
	pauses   *pause.Reactor
	disk     []protocols.Record
	jobs     []protocols.Job
	notReady error
}

func (*signingWorld) Self() module.MemberID     { return "self" }
func (*signingWorld) Date() protocols.UnixMilli { return 0 }
func (*signingWorld) Now() protocols.Time       { return 0 }
func (*signingWorld) AtTip() bool               { return true }
func (w *signingWorld) Ready() error            { return w.notReady }

func (w *signingWorld) NodeStatus() (chainstate.NodeStatus, error) {
	return chainstate.NodeStatus{}, w.notReady
}

func (*signingWorld) WatchSpends(func() []wire.OutPoint) {}

func (*signingWorld) SpendOf(wire.OutPoint) (chainstate.NodeSpend, bool) {
	return chainstate.NodeSpend{}, false
}

func (w *signingWorld) restart() {
	w.jobs = nil
	w.hashing = nil
	w.isHashed = false
	w.reactor = wallet.NewReactor(w.state, wallet.ReactorConfig{Chain: w, Pauses: w.pauses})
	if err := w.reactor.Start(w.disk); err != nil {
		w.fatalf("Start: %v", err)
	}
}

// advance stores the payment and lets the reactor start its jobs.
func (w *signingWorld) advance() {
	w.payment.State = wallet.Pending
	if !w.hasInputs(*w.newest()) {
		w.payment.State = wallet.Broken
	}
	w.state.SetState(w.chains[w.isLost], nil, w.payment)

	w.notReady = chainstate.ErrNotReady // keeps it from broadcasting
	fx, _, _ := w.reactor.Advance(w)
	w.notReady = nil
	for _, job := range fx.Work {
		w.jobs = append(w.jobs, job)
		w.hashing = append(w.hashing, len(w.drafts)-1)
	}
}

func (w *signingWorld) finishJob() {
	w.isHashed = w.isHashed || w.hashing[0] == len(w.drafts)-1
	w.reactor.Handle(w, module.JobDone{Result: w.jobs[0].Run()})
	w.jobs = w.jobs[1:]
	w.hashing = w.hashing[1:]
}

// add adds an attempt that pays a higher fee than the last.
func (w *signingWorld) add(payees string) {
	d := draft{payees: payees, other: 1}
	if w.isLost {
		d.other = 2
	}
	w.drafts = append(w.drafts, d)
	w.isHashed = false

	a := wallet.Attempt{Tx: wire.NewMsgTx(3), Change: []chainstate.Watch{{Script: []byte("change")}}}
	a.Cancels = payees == ""
	for _, key := range []int{0, d.other} {
		utxo := w.utxos[key]
		a.Tx.AddTxIn(wire.NewTxIn(&utxo, nil, nil))
		script := append([]byte{txscript.OP_1, txscript.OP_DATA_32}, make([]byte, 32)...)
		in := wallet.Input{OutPoint: utxo, Value: 5000, Script: script, Key: bitcoin.PublicKey{byte(key)}}
		a.Inputs = append(a.Inputs, in)
	}
	for _, payee := range []byte(payees) {
		a.Tx.AddTxOut(wire.NewTxOut(1000, []byte{payee}))
	}
	a.Tx.AddTxOut(wire.NewTxOut(int64(9000-1000*len(payees)-len(w.drafts)), []byte("change")))
	a.TxID = a.Tx.TxHash()

	w.payment.Attempts = append(slices.Clip(w.payment.Attempts), a)
	w.advance()
}

// sign finishes the jobs, and delivers the newest attempt's signatures for some of its inputs.
func (w *signingWorld) sign(inputs ...byte) {
	for len(w.jobs) > 0 {
		w.finishJob()
	}
	for _, task := range w.reactor.Signing(w) {
		if input := min(task.Key[0], 1); slices.Contains(inputs, input) {
			w.newest().signed[input] = true
			w.disk = append(w.disk, w.reactor.Signed(w, task.ID, [][]byte{{1}}).Persist...)
		}
	}
}

// wantSigning checks that the member offers to sign the newest attempt's unsigned inputs if it may, and nothing else.
func (w *signingWorld) wantSigning(when string, may bool) {
	a := w.payment.Newest()
	spent := txscript.NewCannedPrevOutputFetcher(a.Inputs[0].Script, 5000)
	var got, want []string
	for i, isSigned := range w.newest().signed {
		if may && w.isHashed && w.hasInputs(*w.newest()) && !isSigned {
			midstate := txscript.NewTxSigHashes(a.Tx, spent)
			sighash := must.Get(txscript.CalcTaprootSignatureHash(midstate, txscript.SigHashDefault, a.Tx, i, spent))
			want = append(want, string(a.Inputs[i].Key[:])+string(sighash))
		}
	}
	for _, task := range w.reactor.Signing(w) {
		for _, item := range task.Items {
			got = append(got, string(task.Key)+string(item.Message))
		}
	}
	if !slices.Equal(got, want) {
		w.fatalf("%s, the keys and sighashes to sign are %x, want %x", when, got, want)
	}
}

// probe tries every combination of reasons not to sign.
func (w *signingWorld) probe() {
	reasons := []string{"unrecognized spend", "paused", "held", "node not ready", "exempt"}
	for set := range 1 << len(reasons) {
		has := func(reason string) bool { return set>>slices.Index(reasons, reason)&1 == 1 }
		var when string
		for _, reason := range slices.DeleteFunc(slices.Clone(reasons), func(r string) bool { return !has(r) }) {
			when += reason + ", "
		}

		var unrecognized []wallet.UnrecognizedSpend
		if has("unrecognized spend") {
			unrecognized = make([]wallet.UnrecognizedSpend, 1)
		}
		w.payment.Exempt = has("exempt")
		w.state.SetState(w.chains[w.isLost], unrecognized, w.payment)

		w.pauses.Resume(w)
		if has("paused") {
			w.pauses.Pause(w, "audit")
		}
		w.reactor.SetHold(shop, nil)
		if has("held") {
			w.reactor.SetHold(shop, func(module.Local, wallet.Payment) error { return errors.New("held") })
		}
		w.notReady = nil
		if has("node not ready") {
			w.notReady = chainstate.ErrNotReady
		}

		isStopped := (has("paused") || has("unrecognized spend")) && !has("exempt") && !w.ignoresPauses()
		awaitsNode := has("node not ready") && (has("exempt") || !w.ignoresPauses())
		w.wantSigning(when+"now", !isStopped && !has("held") && !awaitsNode)
	}
}

// TestEverySequenceOfAttempts checks which attempts a member signs (rules wallet-10, wallet-11 and wallet-16).
func TestEverySequenceOfAttempts(t *testing.T) {
	whole, reorged := newSmallWorld(t), newSmallWorld(t)
	utxos := whole.deposit(shop, 50_000, 50_000)
	utxos = slices.Insert(utxos, 1, whole.deposit(shop, 50_000)...)
	reorged.deposit(shop, 50_000, 50_000)
	chains := map[bool]*chainstate.Module{false: whole.app().chain, true: reorged.app().chain}
	for i, utxo := range utxos {
		if _, ok := chains[true].Output(utxo); ok != (i != 1) {
			t.Fatalf("UTXO %d exists after the reorg = %t, want %t", i, ok, i != 1)
		}
	}

	type world = *signingWorld
	isOpen := func(w world) bool { return w.newest().payees != "" }
	hasTwo := func(w world) bool { return len(w.newest().payees) > 1 }
	search := exhaust.Search[world]{
		Start: func(fatalf exhaust.Fatalf) world {
			w := &signingWorld{fatalf: fatalf, chains: chains, utxos: utxos}
			w.payment = wallet.Payment{ID: 1, Terms: wallet.Terms{Owner: shop}}
			w.state = wallet.New(chainstate.New(nil, bitcoin.Regtest, chainstate.Params{}))
			w.pauses = pause.NewReactor(pause.New(), w.Self())
			w.restart()
			w.add("abc")
			return w
		},
		Steps: []exhaust.Step[world]{
			{Name: "bump", Do: func(w world) { w.add(w.newest().payees) }},
			{Name: "drop a payee", When: hasTwo, Do: func(w world) { w.add(w.newest().payees[1:]) }},
			{Name: "pay c instead", When: hasTwo, Do: func(w world) { w.add("c" + w.newest().payees[1:]) }},
			{Name: "cancel", When: isOpen, Do: func(w world) { w.add("") }},
			{Name: "a job finishes", When: func(w world) bool { return len(w.jobs) > 0 }, Do: world.finishJob},
			{Name: "the first key signs", Do: func(w world) { w.sign(0) }},
			{Name: "the second key signs", Do: func(w world) { w.sign(1) }},
			{Name: "both keys sign", Do: func(w world) { w.sign(0, 1) }},
			{Name: "reorg", Do: func(w world) {
				w.isLost = !w.isLost
				w.advance()
			}},
			{Name: "restart", Do: func(w world) {
				w.restart()
				w.advance()
			}},
		},
		Probes: []exhaust.Step[world]{{Name: "probe", Do: func(w world) {
			w.wantSigning("before the jobs finish", true)
			w.sign()
			w.isHashed = true
			w.probe()
		}}},
		State: func(w world) any { return []any{w.signingModel, w.disk, w.reactor.Memory()} },
	}
	search.Run(t, level.Pick(4, 5, 6))
}
