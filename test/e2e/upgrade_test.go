package e2e

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"sync"
	"testing"

	pb "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/base/xslices"
	"github.com/frostfed/frostfed/internal/member/store"
	"github.com/frostfed/frostfed/internal/testutil/daemons"
	"github.com/frostfed/frostfed/internal/testutil/kit"
	"github.com/frostfed/frostfed/internal/testutil/level"
	"github.com/frostfed/frostfed/protocols"
)

var previousRelease = flag.String("previous", "",
	"absolute path of the frostfed binary from which the upgrade test starts (default: a build of this tree)")

// These constants describe version 2 of the treasury in testdata/treasuryv2.go.
const (
	belowMinimum  = 5_000 // satoshis; version 2 refuses to pay this amount
	snapshotTagV2 = "\xff\xff\xff\xfftreasury 2"
)

// The test follows docs/operations/upgrade.md, and checks rules upgrades-2 and upgrades-3 with real processes.
func TestUpgradeFromReleaseKeepsPayingAndAllowsGoingBack(t *testing.T) {
	level.Need(t, level.CI)
	const alice, bob, carol, dave = 0, 1, 2, 3
	f := &upgradingFederation{federation: newFederation(t)}
	older, newer := upgradePrograms(t, f.dir)
	for _, name := range []string{"alice", "bob", "carol", "dave"} {
		m := daemons.NewMember(t, older, name, filepath.Join(f.dir, name))
		m.Init(f.Node, f.Node.Addr, "--listen", freeMultiaddr(t))
		f.Members = append(f.Members, m)
	}
	f.CreateByFiles()
	f.Start()
	f.AwaitHealth()

	oldAddress, err := f.Members[alice].API.CreateReceivingAddress(t.Context(),
		&pb.CreateReceivingAddressRequest{ReceivingAddress: new(pb.ReceivingAddress)})
	if err != nil {
		t.Fatal(err)
	}
	f.FundAt(oldAddress.Address, 3)

	f.replace(alice, newer, "new rules", "ok", "version 2 of module treasury")
	f.replace(bob, newer, "quorum", "ok", "3 other members are responding")
	f.awaitUpgradeWaitsFor("carol", "dave")
	f.replace(bob, older, "modules", "ok", "treasury 1")
	// Only alice reports the upgrade now, because members on the older release ignore f announcements (rule
	// upgrades-2).
	f.Members[alice].Await(`an upgrade is waiting for [^:]*bob`, "status")
	f.replace(carol, newer, "database", "ok", "supports its format")
	f.replace(bob, newer, "recovery file", "ok", "can read and verify")
	f.awaitUpgradeWaitsFor("dave")
	f.Members[dave].Await(`an upgrade is waiting for dave:`, "status")

	// Three members run the newer binary, but the rules and the stored layout are still version 1.
	if err := f.order("small-before", belowMinimum); err != nil {
		t.Fatalf("a small payout under version 1: %v, want it accepted", err)
	}
	f.stop(alice)
	if hasSnapshotV2(t, f.Members[alice]) {
		t.Error("alice stored a version 2 snapshot before the upgrade took effect")
	}
	kit.Eventually(t, "the check warns dave that alice is missing", func(context.Context) error {
		return checkUpgrade(f.Members[dave].Using(newer), "quorum", "problem", "payments would pause")
	})
	f.Members[alice].Start()
	f.AwaitHealth()

	f.replace(dave, newer, "new rules", "warning", "the last member")
	f.awaitUpgradeWaitsFor()
	for _, m := range f.Members {
		m.Await(`"module":"treasury","current":"2"`, "status", "--json")
	}

	// The older binary is refused whether or not the daemon is running, and leaves the records untouched.
	stale := f.Members[bob].Using(older)
	const lacking = "runs version 2 of module"
	if err := checkUpgrade(stale, "module", "problem", lacking); err != nil {
		t.Error(err)
	}
	f.stop(bob)
	if err := checkUpgrade(stale, "module", "problem", lacking); err != nil {
		t.Error(err)
	}
	before := storedRecords(t, stale)
	stale.Start()
	code, log := stale.Ended()
	if code != 6 || !strings.Contains(log, lacking) || !strings.Contains(log, "upgrade.md") {
		t.Errorf("the older binary exited with code %d, want 6 and an explanation:\n%s", code, log)
	}
	if !reflect.DeepEqual(storedRecords(t, stale), before) {
		t.Error("the older binary changed the records")
	}

	// Bob restarts from a version 2 snapshot, so Upgrade doesn't run. Without alice, each payout needs his vote.
	if !hasSnapshotV2(t, stale) {
		t.Error("bob did not store a version 2 snapshot")
	}
	f.Members[bob].Start()
	f.AwaitHealth()
	f.stop(alice)
	for _, m := range f.Running() {
		err := orderAt(t.Context(), m, "small-after", belowMinimum)
		if err == nil || !strings.Contains(err.Error(), "minimum of 10000 sat") {
			t.Errorf("%s: a small payout under version 2: %v, want a refusal that mentions the minimum", m.Name, err)
		}
	}

	// This payout is large enough to need both a new deposit to the old address and the outputs from before the
	// upgrade.
	f.settle()
	f.FundAt(oldAddress.Address, 1)
	balance, err := f.Members[bob].API.GetBalance(t.Context(), new(pb.GetBalanceRequest))
	if err == nil {
		err = f.order("nearly-all", balance.SpendableSat-daemons.PayeeAmount)
	}
	if err != nil {
		t.Fatal(err)
	}
	f.Members[alice].Start()
	f.AwaitHealth()
	f.settle()
	f.audit(oldAddress.Address)
}

// A federation that the newer release creates never upgrades, but must follow the new rules from the start
// (upgrades-1).
func TestNewCharterStartsUnderTheNewRules(t *testing.T) {
	level.Need(t, level.CI)
	f := newFederation(t)
	_, newer := upgradePrograms(t, f.dir)
	for _, name := range []string{"alice", "bob"} {
		m := daemons.NewMember(t, newer, name, filepath.Join(f.dir, name))
		m.Init(f.Node, f.Node.Addr, "--listen", freeMultiaddr(t))
		f.Members = append(f.Members, m)
	}
	f.CreateByFiles()
	f.Start()
	f.AwaitHealth()

	err := orderAt(t.Context(), f.Members[0], "small", belowMinimum)

	if want := "minimum of 10000 sat, which has applied since slot 0"; !strings.Contains(fmt.Sprint(err), want) {
		t.Errorf("a small payout: %v, want a refusal that mentions the %s", err, want)
	}
}

// upgradePrograms returns the previous release, and a build of this tree with version 2 of the treasury.
func upgradePrograms(t *testing.T, dir string) (older, newer string) {
	t.Helper()
	older, err := program()
	if err != nil {
		t.Fatal(err)
	}
	if *previousRelease != "" {
		older = *previousRelease
	}

	const wiring = "../../internal/funds/wiring/"
	source := patched(t, wiring+"wiring.go",
		patch{"Module: b.Treasury,", "Module: &treasuryV2{Module: b.Treasury},"},
		patch{"policy.Module{}, new(treasury.Module)", "policy.Module{}, new(treasuryV2)"},
		patch{"NewModuleSpec(new(treasury.Module)", "NewModuleSpec(new(treasuryV2)"},
	)
	return older, buildNewer(t, dir, map[string]string{
		wiring + "wiring.go":     source,
		wiring + "treasuryv2.go": patched(t, "testdata/treasuryv2.go"),
	})
}

// buildNewer builds this tree into dir, with each file in replace swapped for the one that it maps to.
func buildNewer(t *testing.T, dir string, replace map[string]string) (program string) {
	t.Helper()
	content, err := json.Marshal(map[string]any{"Replace": replace})
	if err != nil {
		t.Fatal(err)
	}
	overlay := filepath.Join(t.TempDir(), "overlay.json")
	if err := os.WriteFile(overlay, content, 0o600); err != nil {
		t.Fatal(err)
	}

	program = filepath.Join(dir, "frostfed-newer")
	build := exec.Command("go", "build", "-overlay", overlay, "-ldflags=-s -w", "-o", program, "../../cmd/node")
	if output, err := build.CombinedOutput(); err != nil {
		t.Fatalf("build the newer binary: %v\n%s", err, output)
	}
	return program
}

type patch struct{ from, to string }

// patched returns the path of a modified copy of a source file.
func patched(t *testing.T, path string, patches ...patch) string {
	t.Helper()
	content, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}

	source := string(content)
	for _, p := range patches {
		if n := strings.Count(source, p.from); n != 1 {
			t.Fatalf("%s contains %q %d times, want once", path, p.from, n)
		}
		source = strings.Replace(source, p.from, p.to, 1)
	}

	copied := filepath.Join(t.TempDir(), filepath.Base(path))
	if err := os.WriteFile(copied, []byte(source), 0o600); err != nil {
		t.Fatal(err)
	}
	return copied
}

// An upgradingFederation remembers the payouts that its members have approved.
type upgradingFederation struct {
	*federation
	orders []approvedOrder
}

type approvedOrder struct {
	payoutID string
	amount   int64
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

// settle mines the federation's transactions until all approved payouts are confirmed.
func (f *upgradingFederation) settle() {
	f.T.Helper()
	for _, order := range f.orders {
		kit.Eventually(f.T, order.payoutID+" is confirmed", func(ctx context.Context) error {
			payout, err := f.Running()[0].API.GetPayout(ctx, &pb.GetPayoutRequest{Name: "payouts/" + order.payoutID})
			if err != nil || payout.State == pb.Payout_STATE_CONFIRMED || payout.State == pb.Payout_STATE_PAID {
				return err
			}
			if len(payout.Parts) > 0 && f.Node.InMempool(ctx, payout.Parts[0].Txid) == nil {
				f.Mine(1)
			}
			return fmt.Errorf("the payout is %v", payout)
		})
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

// audit compares the chain with the approved payouts and each member's ledger. All deposits went to oldAddress, and the
// last payout must have spent nearly all funds.
func (f *upgradingFederation) audit(oldAddress string) {
	t := f.T
	t.Helper()
	call := func(result any, method string, params ...any) {
		if err := f.Node.Call(t.Context(), result, method, params...); err != nil {
			t.Fatalf("call %s on the Bitcoin node: %v", method, err)
		}
	}
	type output struct {
		txid  string
		index uint32
	}

	var height int
	call(&height, "getblockcount")
	scriptOf := func(address string) string {
		script, err := bitcoin.ParseAddress(bitcoin.Regtest, address)
		if err != nil {
			t.Fatal(err)
		}
		return string(script)
	}
	received := make(map[string][]int64) // by script
	for _, order := range f.orders {
		received[scriptOf(daemons.Payee(order.payoutID))] = nil
	}

	owned := make(map[output]int64)
	oldScript := scriptOf(oldAddress)
	for h := range height {
		var hash string
		call(&hash, "getblockhash", h+1)
		for i, tx := range f.Node.Block(t, hash).Transactions {
			for _, in := range tx.TxIn {
				delete(owned, output{in.PreviousOutPoint.Hash.String(), in.PreviousOutPoint.Index})
			}
			// Only the federation sends transactions, so every output is either a payee's or change.
			for index, out := range tx.TxOut {
				script := string(out.PkScript)
				if amounts, isPayee := received[script]; isPayee {
					received[script] = append(amounts, out.Value)
				} else if i > 0 || script == oldScript {
					owned[output{tx.TxID(), uint32(index)}] = out.Value
				}
			}
		}
	}

	for _, order := range f.orders {
		if got := received[scriptOf(daemons.Payee(order.payoutID))]; !slices.Equal(got, []int64{order.amount}) {
			t.Errorf("the chain paid %v sat for %s, want %d once", got, order.payoutID, order.amount)
		}
	}

	var onChain int64
	for _, value := range owned {
		onChain += value
	}
	if onChain > daemons.PayeeAmount {
		t.Errorf("the federation still holds %d sat, want at most %d", onChain, daemons.PayeeAmount)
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

func hasSnapshotV2(t *testing.T, m *daemons.Member) bool {
	t.Helper()
	return slices.ContainsFunc(storedRecords(t, m), func(r protocols.Record) bool {
		return bytes.Contains(r.Value, []byte(snapshotTagV2))
	})
}
