package treasury_test

import (
	"bytes"
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/btcsuite/btcd/psbt/v2"
	"github.com/btcsuite/btcd/txscript/v2"
	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/modules/approval"
	"github.com/frostfed/frostfed/modules/treasury"
	"github.com/frostfed/frostfed/modules/wallet"
	"github.com/frostfed/frostfed/protocols/module"
	"github.com/frostfed/frostfed/test/sim/market"
)

// compose returns a PSBT that spends a UTXO of one bitcoin. It pays 50,000 sat to a payee, and has change.
func (w *world) compose(utxo wire.OutPoint, payee string, fee bitcoin.Sat) *psbt.Packet {
	tx := wire.NewMsgTx(2)
	tx.AddTxIn(&wire.TxIn{PreviousOutPoint: utxo, Sequence: wallet.Sequence})
	tx.AddTxOut(market.Output(market.Script(payee), 50_000))
	tx.AddTxOut(market.Output(w.script(bitcoin.Change, treasury.ChangeAddresses+1), btc-50_000-fee))
	return must(psbt.NewFromUnsignedTx(tx))
}

// addForeignInput adds a third party's finalized input, whose value goes to the first output.
func (w *world) addForeignInput(packet *psbt.Packet) {
	utxo := w.market.Fund(20_000)
	packet.UnsignedTx.AddTxIn(&wire.TxIn{PreviousOutPoint: utxo.OutPoint, Sequence: wallet.Sequence})
	packet.UnsignedTx.TxOut[0].Value += int64(utxo.Value)
	packet.Inputs = append(packet.Inputs, psbt.PInput{
		WitnessUtxo: market.Output(utxo.Script, utxo.Value), FinalScriptWitness: []byte{2, 1, 7, 2, 8, 9},
	})
}

func psbtProposal(reference string, packet *psbt.Packet) []byte {
	var raw bytes.Buffer
	if err := packet.Serialize(&raw); err != nil {
		panic(err)
	}
	return must(treasury.PSBTProposal(reference, must(bitcoin.DecodePSBT(raw.Bytes())), nil))
}

func (w *world) wantReceived(payee string, want bitcoin.Sat) {
	w.t.Helper()
	if got := w.market.Balance(market.Script(payee)); got != want {
		w.t.Fatalf("%s has received %v, want %v", payee, got, want)
	}
}

// TestPSBTIsSignedAsItIs checks rule T7, with a third party's input and real signatures.
func TestPSBTIsSignedAsItIs(t *testing.T) {
	var asked approval.Spend
	w := newWorld(t, options{verifyScripts: true, validate: func(question approval.Validate) approval.Vote {
		asked = question.Spend
		return approval.Approve
	}})
	w.fund(btc)
	packet := w.compose(w.utxos()[0].OutPoint, "alice", 1000)
	w.addForeignInput(packet)
	txid := packet.UnsignedTx.TxHash()
	w.Members[1].Open(treasury.Name, psbtProposal("", packet))
	if len(asked.Payees) != 1 || asked.Leaving() != 71_000 || asked.Fee != 1000 || asked.Tx.TxHash() != txid {
		t.Errorf("the validator saw %+v, want the transaction, its one payee and its fee", asked)
	}
	w.wantWait(txid.String(), wallet.WaitUnconfirmed, "cannot be bumped")
	w.wantRefusal(psbtProposal("", packet), treasury.ErrDuplicate)
	w.wantRefusal(psbtProposal("another name", packet), treasury.ErrPSBT)
	w.mine(wallet.FinalDepth)
	w.wantReceived("alice", 70_000)
	if p := w.wantState(txid.String(), treasury.Paid); p.Parts[0].TxID != txid {
		t.Errorf("the PSBT was paid by %v, want its own txid %v", p.Parts[0].TxID, txid)
	}
	if got := w.node().treasury.Balance().Confirmed; got != btc-51_000 {
		t.Errorf("balance = %v, want the change of %v", got, btc-51_000)
	}
}

// TestUnsafePSBTIsRefused checks rule T7: the txid must be final, and the PSBT must not misstate our UTXOs.
func TestUnsafePSBTIsRefused(t *testing.T) {
	w := newWorld(t, options{})
	w.fund(btc)
	reserved := w.utxos()[0].OutPoint
	w.pay(list("a", 50_000))
	w.market.SetFees(market.Fees{Clearing: bitcoin.PerVByte(99), Floor: 250, Estimate: 500})
	free := wire.OutPoint{Hash: w.fund(btc).TxHash()}
	immature := w.market.Pay(w.script(bitcoin.Receive, 0), btc)
	w.mine(1)
	understated := market.Output(w.script(bitcoin.Receive, 0), btc-1)
	for name, spoil := range map[string]func(*psbt.Packet){
		"nothing":               func(*psbt.Packet) {},
		"another sighash type":  func(p *psbt.Packet) { p.Inputs[0].SighashType = txscript.SigHashNone },
		"a false amount":        func(p *psbt.Packet) { p.Inputs[0].WitnessUtxo = understated },
		"a UTXO of a payout":    func(p *psbt.Packet) { p.UnsignedTx.TxIn[0].PreviousOutPoint = reserved },
		"an immature UTXO":      func(p *psbt.Packet) { p.UnsignedTx.TxIn[0].PreviousOutPoint = immature },
		"an unsigned input":     func(p *psbt.Packet) { p.Inputs[1].FinalScriptWitness = nil },
		"a cut witness":         func(p *psbt.Packet) { p.Inputs[1].FinalScriptWitness = []byte{2, 1, 7} },
		"a signature script":    func(p *psbt.Packet) { p.Inputs[1].FinalScriptSig = []byte{1, 1} },
		"an unknown prevout":    func(p *psbt.Packet) { p.Inputs[1].WitnessUtxo = nil },
		"a fee above fee_max":   func(p *psbt.Packet) { p.UnsignedTx.TxOut[1].Value = 1000 },
		"more out than in":      func(p *psbt.Packet) { p.UnsignedTx.TxOut[0].Value += 2000 },
		"a negative output":     func(p *psbt.Packet) { p.UnsignedTx.TxOut[0].Value = -1 },
		"a non-standard output": func(p *psbt.Packet) { p.UnsignedTx.TxOut[0].PkScript = []byte{txscript.OP_TRUE} },
	} {
		packet := w.compose(free, "alice", 1000)
		w.addForeignInput(packet)
		spoil(packet)
		err := w.Members[0].Check(treasury.Name, module.Proposal, psbtProposal("p", packet))
		if name == "nothing" && err != nil || name != "nothing" && !errors.Is(err, treasury.ErrPSBT) {
			t.Errorf("a PSBT with %s wrong: %v", name, err)
		}
	}
}

// TestPSBTOutputToAnOlderKeyIsAPayee checks rule T7: limits and validators see what former members could take.
func TestPSBTOutputToAnOlderKeyIsAPayee(t *testing.T) {
	w := newWorld(t, options{validate: always(approval.Later)})
	w.fund(btc)
	body := psbtProposal("p", w.compose(w.utxos()[0].OutPoint, "alice", 1000))
	before, _ := w.node().treasury.Spend(body)
	w.Rotate()
	if after, _ := w.node().treasury.Spend(body); before.Leaving() != 51_000 || after.Leaving() != btc {
		t.Errorf("%v leave before the change of key and %v after it, want 51000 sat and the whole UTXO",
			before.Leaving(), after.Leaving())
	}
}

// TestLaterPSBTIsTheNextAttempt checks rule T7: whichever transaction confirms, only its reference is paid.
func TestLaterPSBTIsTheNextAttempt(t *testing.T) {
	for _, winner := range []int{0, 1, 2} {
		w := newWorld(t, options{})
		w.fund(btc)
		utxo := w.utxos()[0].OutPoint
		w.MustDecide(treasury.Name, psbtProposal("a", w.compose(utxo, "alice", 200)))
		w.MustDecide(treasury.Name, psbtProposal("a", w.compose(utxo, "alice", 2000)))
		w.MustDecide(treasury.Name, psbtProposal("b", w.compose(utxo, "bob", 4000)))
		w.wantWait("a", treasury.WaitReplaced, "")
		attempt := w.payment("a").Attempts[winner]
		w.mineTx(attempt.Tx)
		w.mine(wallet.FinalDepth)

		paid, cancelled := "a", "b"
		if winner == 2 {
			paid, cancelled = "b", "a"
		}
		w.wantState(cancelled, treasury.Cancelled)
		if p := w.wantState(paid, treasury.Paid); p.Parts[0].TxID != attempt.TxID {
			t.Errorf("attempt %d has settled, and the status is %+v", winner, p)
		}
		other := wire.OutPoint{Hash: w.fund(btc).TxHash()}
		w.wantRefusal(psbtProposal(paid, w.compose(other, "carol", 500)), treasury.ErrReferenceUsed)
	}
}

// TestLockedPSBTKeepsItsUTXOUntilItIsDropped checks rules T7 and T8: the cancellation follows the market.
func TestLockedPSBTKeepsItsUTXOUntilItIsDropped(t *testing.T) {
	w := newWorld(t, options{verifyScripts: true})
	w.fund(btc)
	packet := w.compose(w.utxos()[0].OutPoint, "alice", 1000)
	packet.UnsignedTx.LockTime = 2_000_000_000
	w.MustDecide(treasury.Name, psbtProposal("locked", packet))
	waiting := w.pay(list("waiting", 60_000))
	w.step(3)
	w.wantWait("waiting", treasury.WaitUTXOsBusy, "payment 1")

	w.drop("locked")
	w.setRate(20)
	w.stepUntilConfirmed("waiting", 5)
	w.wantPaid(waiting)
	w.wantWait("locked", treasury.WaitReplaced, "final")
	w.mine(wallet.FinalDepth)
	w.wantState("locked", treasury.Cancelled)
	w.wantReceived("alice", 0)
	if entries := w.ledger(treasury.KindCancel); len(entries) != 1 || entries[0].Out != 0 {
		t.Errorf("cancellations in the ledger = %+v, want one that only pays a fee", entries)
	}
}

func TestProposalsAreDescribedInOneLine(t *testing.T) {
	w := newWorld(t, options{validate: always(approval.Later)})
	w.fund(btc)
	packet := w.compose(w.utxos()[0].OutPoint, "alice", 1000)
	described := func(body []byte, want string) {
		if got := w.node().reactor.Describe(body); !strings.Contains(got, want) {
			t.Errorf("description = %q, want %q in it", got, want)
		}
	}
	described(proposal(list("a", 1000, 2000)), `pay 3000 sat to 2 payees as "a"`)
	described(proposal(listWithRest("a")), "pay ALL THAT IS LEFT to "+market.Address("rest"))
	described(psbtProposal("p", packet), "50000 sat to "+market.Address("alice")+" and a fee of 1000 sat")
	described(must(treasury.DropProposal("a")), `drop the payout "a"`)
	described(must(treasury.WatchProposal(treasury.Quota{Lookahead: 50, Unpaid: 2000})), "50 addresses ahead")
	w.Rotate()
	described(w.Drafts(treasury.Name)[0].Body, "sweep 1 UTXO")
}

// TestDropCancelsAPSBTWhoseForeignInputWasADeposit checks rule T8: a PSBT can present an unconfirmed deposit as a third
// party's input. It then never confirms, and Drop must free its UTXOs all the same.
func TestDropCancelsAPSBTWhoseForeignInputWasADeposit(t *testing.T) {
	w := newWorld(t, options{verifyScripts: true})
	w.fund(btc)
	packet := w.compose(w.utxos()[0].OutPoint, "alice", 1000)
	w.addForeignInput(packet)
	packet.UnsignedTx.TxIn[1].PreviousOutPoint = w.market.Pay(w.script(bitcoin.Receive, 0), 330)
	w.MustDecide(treasury.Name, psbtProposal("trap", packet))
	w.mine(1)
	w.drop("trap")
	waiting := w.pay(list("waiting", 60_000))
	w.stepUntilConfirmed("waiting", 4)
	w.wantPaid(waiting)
}

// TestPSBTCannotTurnUTXOsIntoDust checks rule T7: no limit applies to change, so its outputs are bounded.
func TestPSBTCannotTurnUTXOsIntoDust(t *testing.T) {
	w := newWorld(t, options{limits: approval.Limits{Spend: 20_000}, validate: always(approval.Approve)})
	w.fund(btc)
	for _, outputs := range []int{2000, treasury.ChangeAddresses + 1, treasury.ChangeAddresses} {
		packet := w.compose(w.utxos()[0].OutPoint, "nobody", 10_000)
		tx := packet.UnsignedTx
		change := tx.TxOut[1]
		change.Value += 50_000 - 330*int64(outputs-1)
		tx.TxOut = append(slices.Repeat([]*wire.TxOut{wire.NewTxOut(330, change.PkScript)}, outputs-1), change)
		packet.Outputs = make([]psbt.POutput, outputs)
		r := w.Members[1].Open(treasury.Name, psbtProposal("dust", packet))
		if want := outputs <= treasury.ChangeAddresses; r.IsDecided() != want {
			t.Fatalf("a PSBT with %d change outputs is decided: %v, want %v (%v)", outputs, r.IsDecided(), want, r.Err)
		}
	}
}

// TestUndecidedPSBTIsCheckedAgainOnlyAfterAChange checks rule T7: members review each undecided proposal after each
// entry, and one member can keep megabytes of proposals open.
func TestUndecidedPSBTIsCheckedAgainOnlyAfterAChange(t *testing.T) {
	for name, spoil := range map[string]func(*world){
		"a payout has taken its UTXO":      func(w *world) { w.pay(list("other", 50_000)) },
		"a payout has taken its reference": func(w *world) { w.pay(list("p", 2*btc)) },
		"a block has spent its UTXO": func(w *world) {
			w.mineTx(w.market.Spend(outpoints(w.utxos()), market.Output(market.Script("thief"), 1000)))
		},
	} {
		w := newWorld(t, options{})
		w.fund(btc)
		packet := w.compose(w.utxos()[0].OutPoint, "alice", 10_000)
		for range 100 {
			packet.UnsignedTx.AddTxOut(market.Output(w.script(bitcoin.Receive, 1), 1000))
			packet.UnsignedTx.TxOut[1].Value -= 1000
			packet.Outputs = append(packet.Outputs, psbt.POutput{})
		}
		r := w.Members[1].Open(treasury.Name, psbtProposal("p", packet))
		n, local := w.node(), w.Voters()[0].Local(treasury.Name)
		motion := local.Proposals()[0].Motion
		allocations := testing.AllocsPerRun(1, func() {
			_ = n.treasury.Check(local, motion)
			_ = n.reactor.Review(local, motion)
		})
		if allocations > 30 {
			t.Fatalf("reviewing a PSBT again makes %v allocations, want at most 30, whatever its size", allocations)
		}
		if spoil(w); r.IsOpen() {
			t.Errorf("the PSBT is still open after %s, want it refused", name)
		}
	}
}
