package e2e_test

import (
	"bytes"
	"fmt"
	"slices"
	"testing"

	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/frostfedtest"
	"github.com/frostfed/frostfed/funds"
	"github.com/frostfed/frostfed/internal/funds/modules/wallet"
	"github.com/frostfed/frostfed/internal/testutil/level"
	"github.com/frostfed/frostfed/internal/testutil/libtest"
	"github.com/frostfed/frostfed/internal/testutil/must"
)

func orderFor(payoutID, address string, amount bitcoin.Sat) funds.PayoutOrder {
	return funds.PayoutOrder{PayoutID: payoutID, Payees: []funds.Payee{{Address: address, Amount: amount}}}
}

// wantRate checks that a transaction's fee rate is between two bounds, in sat/vB.
func (w *world) wantRate(what string, tx *wire.MsgTx, least, most int64) {
	w.t.Helper()
	if fee, size := w.fee(tx), sizeOf(tx); fee < least*size || fee > most*size {
		w.t.Errorf("%s pays %d sat for %d vB, want %d to %d sat/vB", what, fee, size, least, most)
	}
}

// evict starts a fee spike and checks that the transactions are evicted. It returns the mempool's minimum fee rate.
func (w *world) evict(rate int64, txs ...*wire.MsgTx) (floor int64) {
	w.t.Helper()
	for _, tx := range txs {
		if !w.inMempool(tx.TxHash()) {
			w.t.Fatalf("%v is not in the mempool before the spike", tx.TxHash())
		}
	}
	floor = w.spikeFees(rate)
	for _, tx := range txs {
		if w.inMempool(tx.TxHash()) {
			w.t.Fatalf("a spike at %d sat/vB did not evict %v", rate, tx.TxHash())
		}
	}
	return floor
}

// outlast mines until a spike is about to count as lasting, and checks that a payment waited it out so far.
func (w *world) outlast() {
	w.t.Helper()
	w.Mine(1) // the members report the floor with this block
	w.Mine(wallet.SpikeBlocks - 2)
	w.awaitPayments(1)
	if !w.waitsFor(wallet.WaitAtLimit) {
		w.t.Errorf("the members did not wait out the spike%s", w.waits())
	}
	w.Mine(1)
}

// TestFeeSpikeIsFollowedByEvictedPayoutAndItsSuccessor checks rules wallet-13 and treasury-3 on a real node. A full
// mempool evicts a payout while a second one is waiting for its change. Once the spike persists, both confirm at the
// market rate.
func TestFeeSpikeIsFollowedByEvictedPayoutAndItsSuccessor(t *testing.T) {
	w := newWorld(newMarket(t), 4)
	w.Fund(10_000_000)
	alice, bob := w.outsider("alice"), w.outsider("bob")
	w.order(orderFor("first", alice, 1_000_000))
	first := w.awaitPayments(1)[0]
	w.wantRate("the first attempt", first, 1, 1)
	w.order(orderFor("second", bob, 2_000_000))

	floor := w.evict(40, first)
	w.outlast()
	w.wantRate("the first payout", w.confirm("first", wallet.BumpAge+1)[0], floor, floor+1)
	w.wantRate("the second payout", w.confirm("second", 1)[0], floor, floor+1)

	w.wantReceived(alice, 1_000_000)
	w.wantReceived(bob, 2_000_000)
	w.audit(nil)
}

// TestEvictedPayoutWaitsOutFeeSpike checks rules wallet-15 and wallet-20 on a real node.
// The members don't bump the fee, and report that. When the mempool has room again, they rebroadcast the payout without
// paying more.
func TestEvictedPayoutWaitsOutFeeSpike(t *testing.T) {
	const feeMax = 10
	w := newWorld(newMarket(t), 4, frostfedtest.WithFunds(func(_ string, cfg *funds.Config) {
		cfg.FeeMax = bitcoin.PerVByte(feeMax)
	}))
	w.Fund(10_000_000)
	alice := w.outsider("alice")
	w.order(orderFor("payout", alice, 1_000_000))
	w.evict(5*feeMax, w.awaitPayments(1)...)

	for range level.Pick(6, 6, 40) {
		w.Mine(1)
		w.awaitPayments(1)
	}
	if !w.waitsFor(wallet.WaitAtLimit) {
		t.Errorf("the members did not report that the fee is at its limit%s", w.waits())
	}
	w.wantReceived(alice, 0)

	for _, name := range w.Names() { // the signatures must come from disk
		w.Restart(name)
	}
	w.calm()
	w.Mine(1) // members broadcast after each block, and the node's floor only fell after the last one
	w.wantRate("the payout", w.confirm("payout", 1)[0], 1, feeMax/2)
	w.wantReceived(alice, 1_000_000)
	w.audit(nil)
}

// TestFeeBumpsOutbidPayeesPin checks rules wallet-12 and wallet-13 on a real node. A payee attaches the largest child
// that the node accepts, at a fee rate just too low to be mined. The payout still confirms, and costs at most the
// ceiling.
func TestFeeBumpsOutbidPayeesPin(t *testing.T) {
	w := newWorld(newMarket(t), 4)
	w.Fund(10_000_000)
	floor := w.spikeFees(8) // too low to be waited out
	w.Mine(1)               // the members report the floor with this block, and it reaches the state with the next
	w.Mine(1)
	w.price = floor + 2

	const amount = 1_000_000
	alice := w.outsider("alice")
	order := orderFor("payout", alice, amount)
	order.Payees = append(order.Payees, funds.Payee{Address: addressOf(freeScript), Amount: amount})
	w.order(order)
	first := w.awaitPayments(1)[0]
	index := slices.IndexFunc(first.TxOut, func(out *wire.TxOut) bool { return bytes.Equal(out.PkScript, freeScript) })
	payees := freeUTXO{wire.OutPoint{Hash: first.TxHash(), Index: uint32(index)}, amount}

	for _, version := range []int32{2, 3} {
		large := payees.spend(version, floor, repeatOutput(23, 330, freeScript)...)
		if err := w.client.Test(t.Context(), large); err == nil {
			t.Fatalf("the node accepted a version %d child of %d vB", version, sizeOf(large))
		}
	}
	pin := payees.spend(3, floor, repeatOutput(21, 330, freeScript)...)
	w.submit("the pin", pin)

	w.Mine(wallet.BumpAge)
	if bump := w.awaitPayments(1)[0]; bump.TxHash() == first.TxHash() || !w.inMempool(pin.TxHash()) {
		t.Fatalf("the %d vB pin did not keep a fee bump out of the mempool", sizeOf(pin))
	}
	paid := w.confirm("payout", 5*wallet.BumpAge)[0]
	if fee, ceiling := w.fee(paid), floor*(2*sizeOf(paid)+1000); fee > ceiling {
		t.Errorf("the payout cost %d sat, want at most %d", fee, ceiling)
	}
	w.wantReceived(alice, amount)
	w.audit(nil)
}

// TestConsolidationFeeLetsSmallUTXOsPay checks rules treasury-3 and treasury-11 on a real node.
// An amount that needs more inputs than fit in a transaction is paid after sweeps, and "the rest" leaves nothing
// behind.
func TestConsolidationFeeLetsSmallUTXOsPay(t *testing.T) {
	const small = 10_000
	count := level.Pick(200, 200, 600)
	w := newWorld(newMarket(t), 4, libtest.Allow("rest"))
	address, err := w.wallet().Address(t.Context(), "tips")
	w.check("reserve an address", err)
	script := must.Get(bitcoin.ParseAddress(bitcoin.Regtest, address))
	for i := range count / 200 {
		w.submit(fmt.Sprint("small UTXOs ", i), w.takeUTXO().spend(2, 1, repeatOutput(200, small, script)...))
	}
	w.Mine(6)

	alice, bob := w.outsider("alice"), w.outsider("bob")
	large := bitcoin.Sat(count*small) * 9 / 10
	w.order(orderFor("large", alice, large))
	w.confirm("large", 2+count/100)
	if len(w.rows(funds.EntrySweep)) == 0 {
		t.Errorf("%d sat were paid from UTXOs of %d sat without a sweep", large, small)
	}
	w.order(funds.PayoutOrder{PayoutID: "all", Rest: bob})
	w.confirm("all", 2+count/100)

	w.wantReceived(alice, large)
	w.wantReceived(bob, bitcoin.Sat(count*small)-large-w.feesPaid())
	if left := w.utxos(); len(left) > 0 {
		t.Errorf("paying the rest left these outputs: %v", left)
	}
	if fees, most := w.feesPaid(), bitcoin.Sat(count*2*58); fees > most {
		t.Errorf("fees = %d sat, want at most %d (2 sat/vB per input)", fees, most)
	}
	w.audit(nil)
}

// TestFederationOnBtcdPays checks rule chain-7 on a real node: btcd doesn't relay version 3, so the members use
// version 2.
func TestFederationOnBtcdPays(t *testing.T) {
	w := newWorld(newBtcdMarket(t), 4, libtest.Allow("rest"))
	w.Fund(10_000_000)
	alice, bob := w.outsider("alice"), w.outsider("bob")
	w.order(orderFor("first", alice, 1_000_000))
	if tx := w.confirm("first", 1)[0]; tx.Version != 2 {
		t.Errorf("the payout has version %d, want 2", tx.Version)
	}
	w.order(funds.PayoutOrder{PayoutID: "all", Rest: bob})
	w.confirm("all", 1)

	w.wantReceived(alice, 1_000_000)
	w.wantReceived(bob, 9_000_000-w.feesPaid())
	w.audit(nil)
}
