//go:build legacy

package federation

import (
	"bytes"
	"slices"
	"strings"
	"testing"

	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/legacy/federation/treasury"
)

// gift is a transaction that somebody composed elsewhere: it gives one coin of the key away.
func (w *world) gift(label string, to []byte, fee int64) []byte {
	w.Helper()
	k, err := w.cores[0].keys.find(label)
	w.must(err)
	coin := w.cores[0].Coins()[0].Coin
	tx := wire.NewMsgTx(2)
	tx.AddTxIn(&wire.TxIn{PreviousOutPoint: coin.OutPoint, Sequence: bitcoin.Sequence})
	tx.AddTxOut(wire.NewTxOut(int64(coin.Amount)-fee, to))
	spend, err := bitcoin.NewSpend(k.root, tx, treasury.Among([]bitcoin.Coin{coin}), nobodys)
	w.must(err)
	psbt, err := spend.PSBT(nil)
	w.must(err)
	return psbt
}

// Two of four members allow a transaction, so that it waits. Its proposer takes it back, and
// nobody brings it up again; proposed once more, and with another fee, it is what it was.
func TestWithdrawnTransaction(t *testing.T) {
	t.Parallel()
	to := slices.Concat([]byte{0x00, 0x14}, make([]byte, 20))
	w := newWorld(t, 4, func(i int, cfg *Config) {
		if address, err := bitcoin.EncodeAddress(bitcoin.Regtest, to); err == nil && i < 2 {
			cfg.Policy.AllowList = []string{address}
		}
	})
	w.newKey("main")
	w.fund("main", 1_000_000)
	propose := func(fee int64) (id RequestID) {
		w.do(1, func(core *Core) (e Effects, err error) {
			id, e, err = core.SignTransaction(w.Now, "main", w.gift("main", to, fee), false)
			return e, err
		})
		return id
	}
	consents := func(id RequestID) int {
		d := w.cores[0].acting.log.state.Debt(treasury.DebtID(id))
		if d == nil {
			return 0
		}
		return d.Consents(d.Claims[0].Payload)
	}
	id := propose(500)
	if got := consents(id); got != 2 {
		t.Fatalf("%d members consent", got)
	}
	w.do(1, func(core *Core) (Effects, error) { return core.WithdrawTransaction(w.Now, id) })
	w.kill(0)
	w.start(0)
	w.run()
	if got := consents(id); got != 0 || w.state(1, id) != StateWithdrawn {
		t.Errorf("withdrawn: %d members consent, the proposer says %s", got, w.state(1, id))
	}
	if again := propose(500); again != id || consents(id) != 2 {
		t.Errorf("proposed again: %d members consent", consents(id))
	}
	if raised := propose(1_500); raised != id || consents(id) != 2 {
		t.Errorf("with a higher fee: %d members consent", consents(id))
	}
	before := w.cores[0].Status().Log
	w.run()
	if after := w.cores[0].Status().Log; after != before {
		t.Errorf("members go on talking about it: %d entries, then %d", before.Position, after.Position)
	}
}

// A wallet's payment is refused and taken back, and it pays somebody else with the same coin before the log has heard of that.
// The second one cannot take the place of the first, which is over by then.
func TestProposedRightAfterWithdrawal(t *testing.T) {
	t.Parallel()
	w := treasured(t, 4, 1, friendly)
	refused := w.signPSBT(1, w.foreignTx(1, 500, append([]byte{0x00, 0x14}, bytes.Repeat([]byte{1}, 20)...)), true)
	e, err := w.cores[1].WithdrawTransaction(w.Now, refused)
	w.must(err)
	w.settle(1, e)
	for l := w.cores[1].acting.log; l.draft.state == nil; { // until the members vote on that
		w.step()
	}
	w.wantState(w.signPSBT(1, w.foreignTx(1, 500, friend), false), StateSigned)
}

// Members keep a proposed transaction while the log names it, and no longer, also if they were restarted meanwhile. The event
// about it says which transaction it is.
func TestProposalIsForgotten(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 4, nil) // nobody allows it
	w.newKey("main")
	w.fund("main", 1_000_000)
	raw := w.gift("main", slices.Concat([]byte{0x00, 0x14}, make([]byte, 20)), 500)
	packet, err := bitcoin.DecodePSBT(raw)
	w.must(err)
	var id RequestID
	w.do(1, func(core *Core) (e Effects, err error) {
		id, e, err = core.SignTransaction(w.Now, "main", raw, true)
		return e, err
	})
	if !slices.ContainsFunc(w.out[3], func(d Decision) bool {
		p, ok := d.(RequestProposed)
		return ok && p.Request == id && p.TxID == packet.Tx().TxHash()
	}) {
		t.Error("no event with its transaction")
	}
	kept := func() (n int) {
		for key := range w.Nodes[3].Disk {
			if strings.HasPrefix(key, "f/l/") {
				n++
			}
		}
		return n
	}
	w.kill(3)
	w.start(3)
	w.run()
	if n := kept(); n != 1 {
		t.Fatalf("%d payloads on disk", n)
	}
	w.do(1, func(core *Core) (Effects, error) { return core.WithdrawTransaction(w.Now, id) })
	if n := kept(); n != 0 {
		t.Errorf("%d payloads on disk that no log names", n)
	}
}
