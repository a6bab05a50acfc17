package e2e_test

import (
	"errors"
	"fmt"
	"net/http/httptest"
	"slices"
	"testing"

	"github.com/btcsuite/btcd/wire/v2"

	v2 "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/bitcoin/bond"
	"github.com/frostfed/frostfed/frostfedtest"
	"github.com/frostfed/frostfed/funds"
	"github.com/frostfed/frostfed/internal/funds/modules/bonds"
	"github.com/frostfed/frostfed/internal/funds/modules/wallet"
	"github.com/frostfed/frostfed/internal/testutil/level"
	"github.com/frostfed/frostfed/internal/testutil/must"
	"github.com/frostfed/frostfed/pool/watchtower"
	"github.com/frostfed/frostfed/protocols/membership"
)

// unpayable is a login that isn't an address. Its share of each reward goes to the other miners.
const unpayable = "typo"

// A life is a scenario that follows one federation with bonds and a pool from setup to shutdown.
type life struct {
	*miners
	terms funds.BondTerms

	// firstAddress is the first address that the federation handed out.
	firstAddress string

	// firstReward is the height of the pool's first block.
	firstReward bitcoin.Height

	// everybody lists the names of all current and former members.
	everybody []string
}

// TestFederationWithBondsAndPoolAccountsForEverySatoshi follows a federation on a real node from setup until all its
// members are gone. After each step, the ledgers, miner accounts and bonds must match the node's UTXO set, and an
// outsider must be able to find the right members on the chain.
func TestFederationWithBondsAndPoolAccountsForEverySatoshi(t *testing.T) {
	terms := funds.DefaultBondTerms(1_000_000)
	terms.Renewal = 60
	terms.Delay = 200
	terms.DepositDelay = 200
	w := newWorld(newMarket(t), 4, frostfedtest.WithBonds(terms), frostfedtest.WithPool(poolTerms))
	weights := map[string]uint64{w.outsider("alice"): 600, w.outsider("bob"): 398, w.outsider("carol"): 1, unpayable: 1}
	l := &life{miners: newMiners(w, weights), terms: terms, everybody: w.Names()}

	steps := []struct {
		name string
		run  func()
	}{
		{"the pool opens", l.open},
		{"a new member joins", l.join},
		{"a member leaves", l.leave},
		{"a member is expelled", l.expel},
		{"the first address is paid", l.payFirstAddress},
		{"fees spike", l.spike},
		{"the pool keeps mining", l.keepMining},
	}
	for _, step := range steps {
		step.run()
		l.auditAll()
		if t.Failed() {
			t.Fatalf("failed at step: %s", step.name)
		}
		t.Logf("block %d: %s", w.height(), step.name)
	}
	l.end()
}

func (l *life) open() {
	var err error
	l.firstAddress, err = l.wallet().Address(l.t.Context(), "first")
	l.check("reserve the first address", err)
	l.firstReward = l.findBlock()
}

func (l *life) join() {
	before := len(l.history())
	joiner := l.Add()
	l.everybody = append(l.everybody, joiner)

	joining := l.history()[before]
	if len(joining.Joined) != 1 || joining.Joined[0].Name != joiner {
		l.t.Fatalf("the bond transaction after the admission bonds %+v, want only %s", joining.Joined, joiner)
	}
	deposit := joining.Joined[0].Deposit.OutPoint
	tx := l.mined(joining.TxID)
	if !slices.ContainsFunc(tx.TxIn, func(in *wire.TxIn) bool { return in.PreviousOutPoint == deposit }) {
		l.t.Errorf("bond transaction %v does not spend the new member's deposit %v", joining.TxID, deposit)
	}

	i := slices.IndexFunc(joining.Descriptor.Bonds, func(b bond.Bond) bool { return b.Name == joiner })
	if got := bitcoin.Sat(l.output(joining.BondOutPoint(i)).Value); got != l.terms.Amount {
		l.t.Errorf("the new member's output has %d sat, want %d", got, l.terms.Amount)
	}
	l.findBlock()
}

func (l *life) leave() {
	l.Leave(l.Names()[0])
	l.findBlock()
}

// expel votes out a member that has gone offline.
func (l *life) expel() {
	name := l.Names()[0]
	l.Stop(name)
	l.Remove(name)
	l.findBlock()
}

// payFirstAddress pays an address whose key was generated three committees ago.
func (l *life) payFirstAddress() {
	payment := l.Send(l.firstAddress, 5_000_000)
	l.Mine(bond.Confirmations)
	sweep := l.confirmNext(funds.EntrySweep, 1)
	if len(sweep.TxIn) != 1 || sweep.TxIn[0].PreviousOutPoint != payment {
		l.t.Errorf("the sweep %v does not spend exactly %v", sweep.TxHash(), payment)
	}
}

// spike uses a fee spike to evict a bond renewal, the first payday and a payout.
func (l *life) spike() {
	l.price = 1000 // keeps the renewal out of blocks until the payday is due
	l.Mine(int(l.firstReward + coinbaseMaturity - 1 - l.height()))
	supplier := l.outsider("supplier")
	l.order(orderFor("invoice", supplier, 2_000_000))
	bondTxs := len(l.rows(funds.EntryBondTransaction))
	floor := l.evict(8, l.awaitPayments(3)...) // too low to be waited out

	l.wantRate("the payout", l.confirm("invoice", wallet.BumpAge+1)[0], floor, floor+1)
	l.mineUntil("the bonds are renewed and the miners are paid", wallet.BumpAge+2, func() bool {
		return len(l.rows(funds.EntryBondTransaction)) > bondTxs && len(l.rows(funds.EntryPayday)) > 0
	})
	l.wantReceived(supplier, 2_000_000)
	for miner := range l.weights {
		if miner != unpayable && l.paid(miner) == 0 {
			l.t.Errorf("the payday did not pay %s", miner)
		}
	}
	l.calm()
	l.Sync()
}

// keepMining mines more rewards. At level long, this takes the pool through more paydays and bond renewals.
func (l *life) keepMining() {
	for range level.Pick(1, 1, 3) {
		l.findBlock()
		for range level.Pick(0, 0, 20) {
			l.awaitPayments(0)
			l.Mine(1)
		}
	}
}

// federation returns the information in the charter, which an outsider finds in the pool's public files.
func (l *life) federation() *bond.Federation {
	l.t.Helper()
	charter, err := membership.DecodeCharter(l.reports()[unpayable].Keys.Charter)
	l.check("decode the charter", err)
	federation, err := bonds.FederationOf(charter)
	l.check("read the terms of the bonds", err)
	return federation
}

// history returns the bond transactions as an outsider verifies them, from a member's proofs and the Bitcoin node's
// headers.
func (l *life) history() []bond.Verified {
	l.t.Helper()
	ctx := l.t.Context()
	members := l.Members()
	newest := must.Get(members[len(members)-1].Status(ctx))
	client := l.Server(newest.Name).Client()
	status, err := client.GetBondStatus(ctx, &v2.GetBondStatusRequest{})
	l.check("count the bond transactions", err)

	var proofs []*bond.Proof
	for i := range status.GetTransactionCount() {
		request := &v2.GetBondTransactionRequest{Name: fmt.Sprint("bondTransactions/", i)}
		bondTx, err := client.GetBondTransaction(ctx, request)
		l.check("fetch a proof", err)
		proof, err := bond.DecodeProof(bondTx.GetProof())
		l.check("decode a proof", err)
		proofs = append(proofs, proof)
	}

	history, err := l.federation().Verify(proofs, func(height bitcoin.Height) (wire.BlockHeader, bool) {
		hash, err := l.client.BlockHashAt(ctx, int32(height))
		if err != nil {
			return wire.BlockHeader{}, false
		}
		header, err := l.client.Header(ctx, hash)
		return header, err == nil
	})
	l.check("verify the bond transactions", err)
	return history
}

// auditBonds checks that the members, and only they, have bonds. It returns the state output followed by the bond
// outputs.
func (l *life) auditBonds() []wire.OutPoint {
	l.t.Helper()
	rows := l.rows(funds.EntryBondTransaction)
	if depth := int(l.height()-rows[len(rows)-1].Height) + 1; depth < bond.Confirmations {
		l.Mine(bond.Confirmations - depth)
	}
	for _, name := range l.everybody {
		refundScript := must.Get(bitcoin.ParseAddress(bitcoin.Regtest, l.FundsConfig(name).RefundAddress))
		l.outside[string(refundScript)] = true
	}

	history := l.history()
	last := history[len(history)-1]
	outputs := []wire.OutPoint{last.OutPoint()}
	var bonded, members []string
	for i, b := range last.Descriptor.Bonds {
		bonded = append(bonded, b.Name)
		outputs = append(outputs, last.BondOutPoint(i))
	}
	for _, holder := range last.Descriptor.Members {
		members = append(members, holder.Name)
	}
	slices.Sort(bonded)
	slices.Sort(members)

	want := l.Names()
	if !slices.Equal(members, want) {
		l.t.Errorf("an outsider sees the members %v, want %v", members, want)
	}
	if !slices.Equal(bonded, want) {
		l.t.Errorf("an outsider sees the bonds of %v, want %v", bonded, want)
	}
	return outputs
}

func (l *life) auditAll() {
	l.t.Helper()
	bonded := l.auditBonds()
	l.audit(map[funds.Account][]wire.OutPoint{funds.AccountBonds: bonded, funds.AccountPool: l.auditAccounts()})
}

// end shuts down all members. A watchtower then pays the miners, and each member withdraws its bond. Former members
// have already been refunded.
func (l *life) end() {
	ctx := l.t.Context()
	l.awaitPayments(0)
	reports := l.reports()
	id := l.federationID()
	dir := l.publicDir()
	paidBefore := make(map[string]bitcoin.Sat)
	for miner := range reports {
		paidBefore[miner] = l.paid(miner)
	}
	balance, err := l.wallet().Balance(ctx)
	l.check("read the balance", err)

	history := l.history()
	remaining := l.Names()
	for _, name := range remaining {
		l.Stop(name)
	}

	mirror := httptest.NewServer(dir)
	wt := must.Get(watchtower.New(watchtower.Config{
		Federation: id,
		Mirrors:    []string{mirror.URL},
		Dir:        watchtower.Dir(l.t.TempDir()),
		Backend:    l.client,
		Timeout:    waitTimeout,
	}))
	// Sync may fail, because a statement can list a transaction that the members didn't sign before they stopped. Only
	// that transaction's fallback payout can be missing, so the error is only shown if a miner isn't paid.
	syncErr := wt.Sync(ctx)
	mirror.Close()

	if exits := l.exit(remaining[0]); !errors.Is(exits[0].Err, funds.ErrTooEarly) {
		l.t.Errorf("exit before the delay returned %v, want ErrTooEarly", exits[0].Err)
	}
	l.Mine(1 + int(max(poolTerms.FallbackDelay, l.terms.Delay)))
	for range 2 { // the root transactions, then their batches
		l.check("send the fallback payouts", wt.Send(ctx))
		l.Mine(1)
	}
	for miner, report := range reports {
		got := l.paid(miner) - paidBefore[miner]
		credit := balanceOf(report)
		if miner != unpayable && (credit == 0 || got > credit || got < credit*99/100) {
			l.t.Errorf("the fallback payouts paid %d sat of %s's %d (watchtower sync: %v)", got, miner, credit, syncErr)
		}
	}

	for _, name := range l.everybody {
		if !slices.Contains(remaining, name) {
			got := l.received(l.FundsConfig(name).RefundAddress)
			if got >= l.terms.Amount || got < l.terms.Amount-1000 {
				l.t.Errorf("%s's wallet has %d sat, want its bond minus a small fee", name, got)
			}
			continue
		}
		exits := l.exit(name)
		l.check("exit as "+name, exits[0].Err)
		l.Mine(1)
		l.wantReceived(l.outsider(name), l.terms.Amount-bitcoin.Sat(l.fee(exits[0].Tx)))
		l.wantRate("the exit of "+name, l.mined(exits[0].Tx.TxHash()), exitRate, exitRate)
	}

	reserve := bitcoin.Sat(l.output(l.newestState(history[len(history)-1].OutPoint())).Value)
	left := -balance.Spendable - balance.Immature - balance.Reserved - reserve
	for _, value := range l.utxos() {
		left += value
	}
	if left != 0 {
		l.t.Errorf("%d sat are left outside the treasury and the fee reserve, want none", left)
	}
}

// newestState follows the state output through the blocks. The members may have sent a renewal just before they
// stopped.
func (l *life) newestState(known wire.OutPoint) wire.OutPoint {
	l.scan()
	for txid, tx := range l.txs {
		if tx.TxIn[0].PreviousOutPoint == known {
			return l.newestState(wire.OutPoint{Hash: txid})
		}
	}
	return known
}

// exitRate is the fee rate for exits, in sat/vB.
const exitRate = 2

// exit makes a stopped member withdraw its funds, which must be in a single output.
func (l *life) exit(name string) []funds.ExitTx {
	l.t.Helper()
	opts := funds.BondExitOptions{To: l.outsider(name), FeeRate: bitcoin.PerVByte(exitRate)}
	exits, err := funds.Exit(l.t.Context(), l.Config(name), opts)
	if err != nil || len(exits) != 1 {
		l.t.Fatalf("%s's exit has %d transactions (error: %v), want 1", name, len(exits), err)
	}
	return exits
}
