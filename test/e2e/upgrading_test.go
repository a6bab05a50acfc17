package e2e

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"

	"github.com/btcsuite/btcd/wire/v2"
	"google.golang.org/protobuf/proto"

	pb "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/base/xslices"
	"github.com/frostfed/frostfed/internal/member/store"
	"github.com/frostfed/frostfed/internal/protocols/replica"
	"github.com/frostfed/frostfed/internal/testutil/daemons"
	"github.com/frostfed/frostfed/internal/testutil/kit"
	"github.com/frostfed/frostfed/internal/testutil/must"
	"github.com/frostfed/frostfed/protocols"
)

// This file has the steps and checks of upgrade_test.go.

const (
	bondAmount    = 10_000_000
	bondDeposit   = bondAmount + 50_000 // includes the entry fee
	smallDonation = 2000

	// Each small miner's share of a reward is 1 sat below the minimum credit, so version 2 of the pool opens its
	// account 99 times out of 100. The large miner gets the rest.
	smallShare  = 99
	smallMiners = 8
	largeMiner  = "large miner"

	// underfunded is the ID of the payout that stays queued until after the upgrade.
	underfunded = "underfunded"

	// coldMove is the ID of the payout to a cold address.
	coldMove   = "cold-move"
	coldAmount = daemons.Reward / 2
)

func smallMiner(i int) string { return fmt.Sprint("small miner ", i) }

// An upgradingFederation has a pool and bonds, and remembers what it has been paid and what it owes.
type upgradingFederation struct {
	*federation
	orders    []approvedOrder
	addresses []string // the federation's addresses that coinbases have paid
	rewards   int64    // the total that the pool has mined

	receipts map[string]*pb.Receipt // the first one seen for each payout ID
}

type approvedOrder struct {
	payoutID string
	amount   int64
}

// create sets up the federation and its pool node, and starts the members.
func (f *upgradingFederation) create(program string, names ...string) {
	f.T.Helper()
	f.receipts = make(map[string]*pb.Receipt)
	weights := map[string]int{daemons.Payee(largeMiner): daemons.Reward - smallMiners*smallShare}
	for i := range smallMiners {
		weights[daemons.Payee(smallMiner(i))] = smallShare
	}
	poolNode := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		json.NewEncoder(w).Encode(map[string]any{"version": 1, "weights": weights})
	}))
	f.T.Cleanup(poolNode.Close)

	for _, name := range names {
		m := daemons.NewMember(f.T, program, name, filepath.Join(f.dir, name))
		m.Init(f.Node, f.Node.Addr, "--listen", freeMultiaddr(f.T), "--refund-address", daemons.Payee(name))
		m.Configure("pool.source", `"http"`)
		m.Configure("pool.url", strconv.Quote(poolNode.URL+"/{block}"))
		f.Members = append(f.Members, m)
	}
	f.CreateByFiles("--pool", "--payday-every", "20", "--bonds", fmt.Sprint(bondAmount, "sat"))
	f.Start()
	f.AwaitHealth()
}

// useNewSettings has a member allow batching and list the cold address, from its next start.
func (f *upgradingFederation) useNewSettings(i int) {
	f.Members[i].Configure("policy.allow", `["batch"]`)
	f.Members[i].Configure("policy.cold_addresses", fmt.Sprintf("[%q]", daemons.Payee(coldMove)))
}

// deposit mines blocks that each pay sat to one of the federation's addresses.
func (f *upgradingFederation) deposit(address string, sat int64, blocks int) {
	f.T.Helper()
	f.MineTo(address, sat, blocks)
	f.addresses = append(f.addresses, address)
}

// replace swaps a member's binary as the guide describes, once the check reports the given finding. One payout is in
// progress when the member stops, and the others sign a second payout without it.
func (f *upgradingFederation) replace(i int, program, check, verdict, seen string) {
	f.T.Helper()
	kit.Eventually(f.T, f.Members[i].Name+" passes the upgrade check", func(context.Context) error {
		return checkUpgrade(f.Members[i].Using(program), check, verdict, seen)
	})
	pay := func() {
		if err := f.order(fmt.Sprint("payout-", len(f.orders)), daemons.PayeeAmount); err != nil {
			f.T.Fatalf("payout while replacing %s's binary: %v", f.Members[i].Name, err)
		}
	}
	pay()
	f.stop(i)
	pay()
	f.settle()
	pay() // This payout is still unconfirmed when the last member starts and activates the new rules.
	f.Members[i] = f.Members[i].Using(program)
	f.Members[i].Start()
	f.AwaitHealth()
}

func (f *upgradingFederation) stop(i int) {
	f.T.Helper()
	m := f.Members[i]
	if code := m.Process.Terminate(f.T); code != 0 {
		f.T.Fatalf("%s: exit code after SIGTERM = %d, want 0", m.Name, code)
	}
	m.Process = nil
}

// order has all running members approve a payout. It doesn't wait for the payment.
func (f *upgradingFederation) order(payoutID string, amount int64) error {
	running := f.Running()
	errs := make([]error, len(running))
	var callers sync.WaitGroup
	for i, m := range running {
		callers.Go(func() { errs[i] = orderAt(f.T.Context(), m, payoutID, amount) })
	}
	callers.Wait()
	f.orders = append(f.orders, approvedOrder{payoutID, amount})
	return errors.Join(errs...)
}

func orderAt(ctx context.Context, m *daemons.Member, payoutID string, amount int64) error {
	ctx, cancel := context.WithTimeout(ctx, kit.WaitTimeout)
	defer cancel()
	order := &pb.PayoutOrder{Payees: []*pb.Payee{{Address: daemons.Payee(payoutID), AmountSat: amount}}}
	_, err := m.API.Approve(ctx, daemons.PayoutApproval(payoutID, order))
	return err
}

// settle confirms all approved payouts, except the underfunded one.
func (f *upgradingFederation) settle() {
	f.T.Helper()
	for _, order := range f.orders {
		if order.payoutID != underfunded {
			f.confirm(order.payoutID)
		}
	}
}

// confirm mines a payout's transactions until it's confirmed.
func (f *upgradingFederation) confirm(payoutID string) {
	f.T.Helper()
	kit.Eventually(f.T, payoutID+" is confirmed", func(ctx context.Context) error {
		payout, err := f.Running()[0].API.GetPayout(ctx, &pb.GetPayoutRequest{Name: "payouts/" + payoutID})
		if err != nil || payout.State == pb.Payout_STATE_CONFIRMED || payout.State == pb.Payout_STATE_PAID {
			return err
		}
		if len(payout.Parts) > 0 && f.Node.InMempool(ctx, payout.Parts[0].Txid) == nil {
			f.Mine(1)
		}
		return fmt.Errorf("the payout is %v", payout)
	})
}

func (f *upgradingFederation) mempool() (txids []string) {
	f.T.Helper()
	f.call(&txids, "getrawmempool")
	return txids
}

func (f *upgradingFederation) call(result any, method string, params ...any) {
	f.T.Helper()
	if err := f.Node.Call(f.T.Context(), result, method, params...); err != nil {
		f.T.Fatalf("call %s on the Bitcoin node: %v", method, err)
	}
}

func (f *upgradingFederation) awaitState(payoutID string, want pb.Payout_State) {
	f.T.Helper()
	f.Await(fmt.Sprint(payoutID, " has ", want), func(ctx context.Context, m *daemons.Member) error {
		payout, err := m.API.GetPayout(ctx, &pb.GetPayoutRequest{Name: "payouts/" + payoutID})
		if err == nil && payout.State != want {
			err = fmt.Errorf("the payout is %v", payout)
		}
		return err
	})
}

// awaitReceipts waits until every member reports each paid order in the given state, with a receipt that matches the
// chain and that's the same as any it has had before (rule treasury-14).
func (f *upgradingFederation) awaitReceipts(state pb.Payout_State) {
	f.T.Helper()
	for _, order := range f.orders {
		if order.payoutID == underfunded && state != pb.Payout_STATE_PAID {
			continue
		}

		f.awaitState(order.payoutID, state)
		for _, m := range f.Running() {
			request := &pb.GetPayoutRequest{Name: "payouts/" + order.payoutID}
			receipts := must.Get(m.API.GetPayout(f.T.Context(), request)).Receipts
			if len(receipts) != 1 {
				f.T.Fatalf("%s has the receipts %v for %s, want one", m.Name, receipts, order.payoutID)
			}
			if f.receipts[order.payoutID] == nil {
				f.checkReceipt(order, receipts[0])
				f.receipts[order.payoutID] = receipts[0]
			}
			if want := f.receipts[order.payoutID]; !proto.Equal(receipts[0], want) {
				f.T.Errorf("%s has the receipt %v for %s, want %v", m.Name, receipts[0], order.payoutID, want)
			}
		}
	}
}

// checkReceipt compares a receipt with its order, and with the block that it names.
func (f *upgradingFederation) checkReceipt(order approvedOrder, receipt *pb.Receipt) {
	f.T.Helper()
	address := daemons.Payee(order.payoutID)
	if receipt.Address != address || receipt.AmountSat != order.amount || receipt.FeeSat <= 0 {
		f.T.Errorf("%s has the receipt %v, want %d sat to %s and a fee", order.payoutID, receipt, order.amount, address)
	}

	var hash string
	f.call(&hash, "getblockhash", receipt.Height)
	want := wire.NewTxOut(order.amount, must.Get(bitcoin.ParseAddress(bitcoin.Regtest, address)))
	for _, tx := range f.Node.Block(f.T, hash).Transactions {
		for i, out := range tx.TxOut {
			if fmt.Sprint(tx.TxHash(), ":", i) == receipt.Outpoint && reflect.DeepEqual(out, want) {
				return
			}
		}
	}
	f.T.Errorf("%s has the receipt %v, but that block has no such output", order.payoutID, receipt)
}

// versions returns the active version of each module in newVersions.
func (f *upgradingFederation) versions() map[string]int64 {
	versions := make(map[string]int64)
	for _, m := range must.Get(f.Running()[0].API.GetStatus(f.T.Context(), new(pb.GetStatusRequest))).Modules {
		if _, isListed := newVersions[m.Module]; isListed {
			versions[m.Module] = m.Current
		}
	}
	return versions
}

// awaitVersions waits until every member runs the given version of each module.
func (f *upgradingFederation) awaitVersions(versions map[string]int64) {
	f.T.Helper()
	for _, m := range f.Running() {
		for name, version := range versions {
			m.Await(fmt.Sprintf(`"module":%q,"current":"%d"`, name, version), "status", "--json")
		}
	}
}

// awaitUpgradeWaitsFor waits until every member reports that the upgrade is waiting for exactly the named members.
func (f *upgradingFederation) awaitUpgradeWaitsFor(want ...string) {
	f.T.Helper()
	f.Await(fmt.Sprint("the upgrade waits for ", want), func(ctx context.Context, m *daemons.Member) error {
		status, err := m.API.GetStatus(ctx, new(pb.GetStatusRequest))
		var got []string
		for _, wait := range status.GetWaits() {
			if wait.Reason == pb.Wait_REASON_UPGRADE {
				got = append(got, xslices.Map(wait.Members, (*pb.MemberRef).GetDisplayName)...)
			}
		}
		slices.Sort(got)
		if err == nil && !slices.Equal(slices.Compact(got), want) {
			err = fmt.Errorf("waiting for %v", got)
		}
		return err
	})
}

func (f *upgradingFederation) createOrdersKey() {
	f.T.Helper()
	for _, m := range f.Members[:3] {
		m.Run("key", "create", "orders", "--suite", "ed25519", "--double-sign-protection")
	}
	for _, m := range f.Members {
		m.Await(`^state +usable`, "key", "show", "orders")
	}
}

func signOrder(text, reference string) []string {
	return []string{"sign", "message", text, "--key", "orders", "--reference", reference}
}

// sign has the first three members sign a message under a reference.
func (f *upgradingFederation) sign(text, reference string) {
	f.T.Helper()
	var request struct{ Name string }
	opened := f.Members[0].Run(append(signOrder(text, reference), "--no-wait", "--json")...)
	must.Do(f.T, json.Unmarshal([]byte(opened), &request))
	for _, m := range f.Members[1:3] {
		m.Await(text, "proposal", "list")
		m.Run("proposal", "approve", request.Name, "--yes")
	}
	f.Members[0].Await(`^state +signed`, "sign", "show", request.Name)
}

func (f *upgradingFederation) bondStatus() *pb.BondStatus {
	return must.Get(f.Running()[0].API.GetBondStatus(f.T.Context(), new(pb.GetBondStatusRequest)))
}

// awaitTransaction waits until the mempool has a transaction with the given number of inputs, and returns its ID. It
// ignores the transaction that's being replaced.
func (f *upgradingFederation) awaitTransaction(inputs int, replaced string) (txid string) {
	f.T.Helper()
	kit.Eventually(f.T, fmt.Sprintf("a new transaction has %d inputs", inputs), func(ctx context.Context) error {
		mempool := f.mempool()
		for _, txid = range mempool {
			var tx struct{ Vin []struct{} }
			err := f.Node.Call(ctx, &tx, "getrawtransaction", txid, 1)
			if err == nil && txid != replaced && len(tx.Vin) == inputs {
				return nil
			}
		}
		return fmt.Errorf("the mempool has %v", mempool)
	})
	return txid
}

// findBlock mines a reward for the pool, and waits until the members have divided it.
func (f *upgradingFederation) findBlock() {
	f.T.Helper()
	before := f.miner(largeMiner).GetProvisionalSat()
	f.deposit(f.Running()[0].Await(`^bcrt1\S+`, "pool", "address")[0], daemons.Reward, 1)
	f.rewards += daemons.Reward

	kit.Eventually(f.T, "the reward is divided", func(context.Context) error {
		if miner := f.miner(largeMiner); miner.GetProvisionalSat() <= before {
			return fmt.Errorf("the large miner has %v", miner)
		}
		return nil
	})
}

func (f *upgradingFederation) miner(name string) *pb.Miner {
	request := &pb.GetMinerRequest{Name: "miners/" + daemons.Payee(name)}
	return must.Get(f.Running()[0].API.GetMiner(f.T.Context(), request))
}

func (f *upgradingFederation) smallMinersBalance() (sum int64) {
	for i := range smallMiners {
		miner := f.miner(smallMiner(i))
		sum += miner.ProvisionalSat + miner.CreditedSat + miner.InFlightSat
	}
	return sum
}

// awaitPaydays mines until the pool has paid the large miner in full.
func (f *upgradingFederation) awaitPaydays() {
	f.T.Helper()
	kit.Eventually(f.T, "the large miner is paid", func(context.Context) error {
		miner := f.miner(largeMiner)
		switch {
		case len(f.mempool()) > 0:
			f.Mine(1)
		case miner.InFlightSat > 0: // The members are still signing.
		case miner.ProvisionalSat+miner.CreditedSat > 0:
			f.Mine(5)
		default:
			return nil
		}
		return fmt.Errorf("the large miner has %v", miner)
	})
}

// audit compares the chain with the approved payouts, the rewards, the bonds and each member's ledger. The last payout
// must have spent nearly all of the treasury.
func (f *upgradingFederation) audit() {
	t := f.T
	t.Helper()
	received, onChain := f.readChain()

	for _, order := range f.orders {
		if got := received[order.payoutID]; !slices.Equal(got, []int64{order.amount}) {
			t.Errorf("the chain paid %v sat for %s, want %d once", got, order.payoutID, order.amount)
		}
	}

	const maxFees = 20_000
	mined := f.smallMinersBalance()
	for _, amount := range received[largeMiner] {
		mined += amount
	}
	if mined > f.rewards || mined < f.rewards-maxFees {
		t.Errorf("the miners have %d sat, want the rewards of %d minus fees", mined, f.rewards)
	}

	bonds := must.Get(f.Members[0].API.ListBonds(t.Context(), new(pb.ListBondsRequest))).Bonds
	isIntact := func(b *pb.Bond) bool { return b.Stage == pb.Bond_STAGE_LOCKED && b.ValueSat == bondAmount }
	if len(bonds) != len(f.Members) || slices.Contains(xslices.Map(bonds, isIntact), false) {
		t.Errorf("the bonds are %v, want %d sat locked for each member", bonds, bondAmount)
	}

	reserve := f.bondStatus().ReserveSat + smallDonation // One donation was replaced.
	treasury := onChain - int64(len(bonds))*bondAmount - reserve - f.smallMinersBalance()
	if treasury > daemons.PayeeAmount {
		t.Errorf("the treasury still holds %d sat, want at most %d", treasury, daemons.PayeeAmount)
	}

	f.Await("the ledger equals the chain", func(ctx context.Context, m *daemons.Member) error {
		ledger, err := m.API.ListLedgerEntries(ctx, &pb.ListLedgerEntriesRequest{PageSize: 500})
		var sum int64
		for _, entry := range ledger.GetLedgerEntries() {
			sum += entry.InSat - entry.OutSat - entry.FeeSat
		}
		if err == nil && sum != onChain {
			err = fmt.Errorf("the ledger sums to %d sat, but the chain has %d", sum, onChain)
		}
		return err
	})
}

// readChain returns the amounts paid for each payout ID and to the large miner, and the federation's balance.
func (f *upgradingFederation) readChain() (received map[string][]int64, balance int64) {
	f.T.Helper()
	scriptOf := func(address string) string { return string(must.Get(bitcoin.ParseAddress(bitcoin.Regtest, address))) }
	ownScripts := xslices.Map(f.addresses, scriptOf)
	payees := map[string]string{scriptOf(daemons.Payee(largeMiner)): largeMiner}
	for _, order := range f.orders {
		payees[scriptOf(daemons.Payee(order.payoutID))] = order.payoutID
	}

	var height int
	f.call(&height, "getblockcount")
	received = make(map[string][]int64)
	owned := make(map[wire.OutPoint]int64)
	for h := range height {
		var hash string
		f.call(&hash, "getblockhash", h+1)
		for i, tx := range f.Node.Block(f.T, hash).Transactions {
			for _, in := range tx.TxIn {
				delete(owned, in.PreviousOutPoint)
			}
			// Only the federation sends transactions, so every output is either a payee's or change.
			for index, out := range tx.TxOut {
				script := string(out.PkScript)
				if payee, isPayee := payees[script]; isPayee {
					received[payee] = append(received[payee], out.Value)
				} else if i > 0 || slices.Contains(ownScripts, script) {
					owned[wire.OutPoint{Hash: tx.TxHash(), Index: uint32(index)}] = out.Value
				}
			}
		}
	}

	for _, value := range owned {
		balance += value
	}
	return received, balance
}

// checkUpgrade runs 'frostfed doctor --preflight' with the member's binary. It returns an error unless the report has
// the given finding and the command fails if and only if that finding is a problem.
func checkUpgrade(m *daemons.Member, name, verdict, seen string) error {
	output, runErr := m.Try("doctor", "--preflight", "--json")
	type check struct{ Name, Verdict, Seen string }
	var report struct{ Checks []check }
	if err := json.Unmarshal([]byte(output), &report); err != nil {
		return errors.Join(runErr, err)
	}
	isWanted := func(c check) bool { return c.Name == name && c.Verdict == verdict && strings.Contains(c.Seen, seen) }
	if !slices.ContainsFunc(report.Checks, isWanted) || (runErr != nil) != (verdict == "problem") {
		return errors.Join(runErr,
			fmt.Errorf("%s: want the verdict %s for %q with %q, got:\n%s", m.Name, verdict, name, seen, output))
	}
	return nil
}

// storedRecords returns a stopped member's records.
func storedRecords(t *testing.T, m *daemons.Member) []protocols.Record {
	t.Helper()
	contents, err := store.Read(filepath.Join(m.Dir, "state"))
	if err != nil {
		t.Fatal(err)
	}
	return contents.Records
}

// hasSnapshot reports whether a stopped member's snapshot has a version of the treasury. Snapshots are stored as
// blobs, and encode a module's version in the same way as a proposal to upgrade to it.
func hasSnapshot(t *testing.T, m *daemons.Member, version int64) bool {
	t.Helper()
	encoded := replica.UpgradeProposal(replica.ModuleVersion{Name: "treasury", Version: uint32(version)})
	return slices.ContainsFunc(storedRecords(t, m), func(r protocols.Record) bool {
		return strings.HasPrefix(r.Key, "log/blob/") && bytes.Contains(r.Value, encoded)
	})
}
