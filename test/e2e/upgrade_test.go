package e2e

import (
	"context"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"

	pb "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/bitcoin/bond"
	"github.com/frostfed/frostfed/internal/base/xslices"
	"github.com/frostfed/frostfed/internal/funds/modules/wallet"
	"github.com/frostfed/frostfed/internal/protocols/replica"
	"github.com/frostfed/frostfed/internal/testutil/daemons"
	"github.com/frostfed/frostfed/internal/testutil/kit"
	"github.com/frostfed/frostfed/internal/testutil/must"
)

var previousRelease = flag.String("previous", "",
	"absolute path of the frostfed binary from which the upgrade test starts (default: this tree, at version 1)")

// newVersions has this tree's newest version of each module that has more than one.
var newVersions = map[string]int64{"keys": 2, "treasury": 3, "bonds": 2, "pool": 2}

// olderProgram returns the previous release, or a build of this tree that only supports version 1 of each module.
func olderProgram(t *testing.T, dir string) string {
	t.Helper()
	if *previousRelease != "" {
		return *previousRelease
	}
	const newest = "versioned.NewestVersion()"
	return buildPatched(t, dir, "../../protocols/module/module.go", newest, "min("+newest+", 1)")
}

// The test follows docs/operations/upgrade.md, and checks rules upgrades-2 and upgrades-3 with real processes.
func TestUpgradeFromReleaseKeepsPayingAndAllowsGoingBack(t *testing.T) {
	const alice, bob, carol, dave = 0, 1, 2, 3
	f := &upgradingFederation{federation: newFederation(t, "corepolicy=1", "mempooltruc=enforce")} // for batching
	older, newer := olderProgram(t, f.dir), must.Get(program())
	f.create(older, "alice", "bob", "carol", "dave")
	oldVersions := f.versions()

	// The older release locks bonds, divides a reward, uses a reference, queues a payout and makes backups.
	oldAddress := must.Get(f.Members[alice].API.CreateReceivingAddress(t.Context(),
		&pb.CreateReceivingAddressRequest{ReceivingAddress: new(pb.ReceivingAddress)})).Address
	for _, m := range f.Members {
		f.deposit(m.Await(`^pay to +(\S+)`, "bond", "status")[1], bondDeposit, 1)
	}
	f.findBlock()
	f.deposit(oldAddress, daemons.Reward, 3)
	f.Mine(100)
	f.awaitTransaction(len(f.Members), "") // the first bond transaction
	f.Mine(bond.Confirmations)
	f.createOrdersKey()
	f.sign("pay Ann", "7")
	must.Do(t, f.order(underfunded, 3*daemons.Reward+daemons.PayeeAmount))
	for _, m := range f.Members {
		m.Run("backup", "create", m.Dir+".backup", "--work-factor", "10")
	}

	// Bob doesn't use the settings that older releases lack, because he'll run the older binary again.
	f.useNewSettings(alice)
	f.replace(alice, newer, "new rules", "ok", "version 3 of module treasury")
	f.replace(bob, newer, "quorum", "ok", "3 other members are responding")
	f.awaitUpgradeWaitsFor("carol", "dave")
	f.replace(bob, older, "modules", "ok", fmt.Sprint("treasury ", oldVersions["treasury"]))
	// Only alice reports the upgrade now, because members on the older release ignore f announcements (rule
	// upgrades-2).
	f.Members[alice].Await(`an upgrade is waiting for [^:]*bob`, "status")
	f.useNewSettings(carol)
	f.replace(carol, newer, "database", "ok", "supports its format")
	f.replace(bob, newer, "recovery file", "ok", "can read and verify")
	f.awaitUpgradeWaitsFor("dave")
	f.Members[dave].Await(`an upgrade is waiting for dave:`, "status")

	// Three members run the newer binary, but the rules and the stored layout are still the old ones.
	f.awaitVersions(oldVersions)
	f.wantBatchingRefused(f.Members[alice])
	if oldVersions["treasury"] == 1 {
		if _, err := f.Members[alice].Try(cancelUnknown("early")...); !strings.Contains(fmt.Sprint(err), "version 2") {
			t.Errorf("canceling an unknown ID under version 1: %v, want a refusal that mentions version 2", err)
		}
	}
	f.findBlock()
	if got := f.smallMinersBalance(); got != 0 && oldVersions["pool"] == 1 {
		t.Errorf("the small miners have %d sat under version 1, want 0", got)
	}
	f.stop(alice)
	for version := oldVersions["treasury"] + 1; version <= newVersions["treasury"]; version++ {
		if hasSnapshot(t, f.Members[alice], version) {
			t.Errorf("alice stored a version %d snapshot before the upgrade took effect", version)
		}
	}
	kit.Eventually(t, "the check warns dave that alice is missing", func(context.Context) error {
		return checkUpgrade(f.Members[dave].Using(newer), "quorum", "problem", "payments would pause")
	})
	f.Members[alice].Start()
	f.AwaitHealth()

	// At the switch, one payout is queued and one is unconfirmed. The rest, including a move to a cold address, are
	// confirmed but not final.
	must.Do(t, f.order(coldMove, coldAmount))
	withMove := must.Get(f.Members[bob].API.GetLimits(t.Context(), new(pb.GetLimitsRequest))).DailyUsedSat
	f.useNewSettings(dave)
	f.replace(dave, newer, "new rules", "warning", "the last member")
	f.awaitUpgradeWaitsFor()
	f.awaitVersions(newVersions)
	f.awaitState(f.orders[len(f.orders)-1].payoutID, pb.Payout_STATE_PAYING)
	f.awaitState(underfunded, pb.Payout_STATE_QUEUED)
	f.awaitState(coldMove, pb.Payout_STATE_CONFIRMED)
	f.settle()
	f.awaitColdMoveIsExempt(withMove)
	f.wantOrdersBatched(f.Members[alice], f.Members[carol], f.Members[dave])
	f.awaitReceipts(pb.Payout_STATE_CONFIRMED)

	// The older binary is refused whether or not the daemon is running, and leaves the records untouched.
	stale := f.Members[bob].Using(older)
	const lacking = `runs version 3 of module "treasury"`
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
	if code != 6 || !strings.Contains(log, "the federation runs version") || !strings.Contains(log, "upgrade.md") {
		t.Errorf("the older binary exited with code %d, want 6 and an explanation:\n%s", code, log)
	}
	if !reflect.DeepEqual(storedRecords(t, stale), before) {
		t.Error("the older binary changed the records")
	}

	// Bob restarts from a version 3 snapshot, so Upgrade doesn't run. Without alice, each decision needs his vote.
	if !hasSnapshot(t, stale, newVersions["treasury"]) {
		t.Error("bob did not store a version 3 snapshot")
	}
	f.Members[bob].Start()
	f.AwaitHealth()
	f.stop(alice)
	f.wantUnknownIDCanBeCanceled()
	f.findBlock()
	if f.smallMinersBalance() == 0 {
		t.Error("the small miners have nothing under version 2")
	}

	// The older release's backups are still good, and alice replaces her data directory with hers.
	for _, m := range f.Members {
		m.Run("backup", "check", m.Dir+".backup", "--recovery", f.Members[bob].Dir+"/recovery.json")
	}
	restored := f.Members[alice]
	must.Do(t, os.RemoveAll(restored.Dir))
	restored.Run("backup", "restore", restored.Dir+".backup", "--work-factor", "10")
	restored.Rejoin(f.Members[bob])
	restored.Start()
	restored.Resume()
	f.AwaitHealth()

	// The queued payout needs both a new deposit to the old address and the outputs from before the upgrade.
	f.deposit(oldAddress, daemons.Reward, 1)
	f.Mine(100)
	f.confirm(underfunded)
	balance := must.Get(f.Members[bob].API.GetBalance(t.Context(), new(pb.GetBalanceRequest)))
	must.Do(t, f.order("nearly-all", balance.SpendableSat-daemons.PayeeAmount))
	f.settle()
	f.awaitPaydays()
	f.wantLargeDonationReplacesASmallOne()
	f.audit()

	// The wallet has forgotten the transactions by now, but the receipts remain.
	f.stop(carol)
	f.Members[carol].Start()
	f.AwaitHealth()
	f.awaitReceipts(pb.Payout_STATE_PAID)

	// Without dave, a signature takes the share that alice restored.
	f.stop(dave)
	for _, m := range f.Running() {
		_, err := m.Try(signOrder("pay Ben", "7")...)
		if !strings.Contains(fmt.Sprint(err), "exit status 4") {
			t.Errorf("%s: reusing the reference: %v, want exit code 4", m.Name, err)
		}
	}
	f.sign("pay Ben", "8")
}

// A federation that the newer release creates never upgrades, but must follow the new rules from the start
// (upgrades-1).
func TestNewCharterStartsUnderTheNewRules(t *testing.T) {
	f := &upgradingFederation{federation: newFederation(t)}

	f.create(must.Get(program()), "alice", "bob")

	f.awaitVersions(newVersions)
	f.wantUnknownIDCanBeCanceled()
	f.stop(0)
	if versions := must.Get(replica.StoredVersions(storedRecords(t, f.Members[0]))); versions != nil {
		t.Errorf("the federation has upgraded to %v, want it to start there", versions)
	}
}

func cancelUnknown(payoutID string) []string {
	return []string{"payout", "cancel", "--unknown", payoutID}
}

// wantUnknownIDCanBeCanceled checks version 2 of rule treasury-8.
func (f *upgradingFederation) wantUnknownIDCanBeCanceled() {
	f.T.Helper()
	const payoutID = "paid-by-hand"
	for _, m := range f.Running() {
		m.Run(cancelUnknown(payoutID)...)
	}

	f.awaitState(payoutID, pb.Payout_STATE_CANCELED)
	for _, m := range f.Running() {
		err := orderAt(f.T.Context(), m, payoutID, daemons.PayeeAmount)
		if !strings.Contains(fmt.Sprint(err), "cancel") {
			f.T.Errorf("%s: ordering a canceled ID: %v, want a refusal that says so", m.Name, err)
		}
	}
}

// wantBatchingRefused checks that a member that allows batching doesn't propose it while others can't follow. The
// refusal's advice is to ask 'status' who must upgrade, and wantOrdersBatched then uses the same ID.
func (f *upgradingFederation) wantBatchingRefused(m *daemons.Member) {
	f.T.Helper()
	_, err := m.Try(createBatched(batchedIDs[0])...)
	for _, want := range []string{"needs version 3", "'frostfed status' names the members that must upgrade"} {
		if !strings.Contains(fmt.Sprint(err), want) {
			f.T.Errorf("batching before version 3: %v, want a refusal with %q", err, want)
		}
	}

	m.Await(`an upgrade is waiting for dave:`, "status")
	f.AwaitHealth()
}

var batchedIDs = []string{"batched-1", "batched-2", "batched-3"}

func createBatched(payoutID string) []string {
	payee, amount := daemons.Payee(payoutID), fmt.Sprint(daemons.PayeeAmount, "sat")
	return []string{"payout", "create", "--batch", "--id", payoutID, "--to", payee, "--amount", amount}
}

// wantOrdersBatched checks version 3 of rule treasury-3.
func (f *upgradingFederation) wantOrdersBatched(approvers ...*daemons.Member) {
	f.T.Helper()
	for _, payoutID := range batchedIDs {
		for _, m := range approvers {
			m.Run(createBatched(payoutID)...)
		}
		f.orders = append(f.orders, approvedOrder{payoutID, daemons.PayeeAmount})

		// The command returns before the members' policies have voted, and the block mustn't overtake those votes.
		f.Await("the order is accepted", func(ctx context.Context, m *daemons.Member) error {
			_, err := m.API.GetPayout(ctx, &pb.GetPayoutRequest{Name: "payouts/" + payoutID})
			return err
		})
	}
	f.Mine(1)
	f.settle()
	if filepath.Base(f.Node.Binary) == "btcd" {
		f.T.Log("btcd doesn't relay TRUC transactions, so the orders were paid without batching")
		return
	}

	txids := xslices.Map(batchedIDs, func(payoutID string) string {
		request := &pb.GetPayoutRequest{Name: "payouts/" + payoutID}
		return must.Get(approvers[0].API.GetPayout(f.T.Context(), request)).Parts[0].Txid
	})
	if len(slices.Compact(slices.Clone(txids))) != 1 {
		f.T.Errorf("the batched orders were paid by %v, want one transaction", txids)
	}
}

// awaitColdMoveIsExempt checks version 3 of rule policy-6. withMove is what bob counted against his daily limit before
// the last few small payouts. He has never listed the address, so only the state can tell him to leave the move out.
func (f *upgradingFederation) awaitColdMoveIsExempt(withMove int64) {
	f.T.Helper()
	f.Await("the cold move doesn't count against the daily limit", func(ctx context.Context, m *daemons.Member) error {
		limits, err := m.API.GetLimits(ctx, new(pb.GetLimitsRequest))
		if err == nil && limits.DailyUsedSat >= withMove {
			err = fmt.Errorf("%d sat are used, want less than %d", limits.DailyUsedSat, withMove)
		}
		return err
	})
}

// wantLargeDonationReplacesASmallOne checks version 2 of rule bonds-9. It makes a bond transaction due by rotating the
// treasury key, which also runs a ceremony under version 2 of the keys module.
func (f *upgradingFederation) wantLargeDonationReplacesASmallOne() {
	f.T.Helper()
	address := f.bondStatus().ReserveAddress
	f.deposit(address, smallDonation, bond.MaxDonations)
	f.Mine(1)
	f.deposit(address, daemons.Reward, 1)
	f.Mine(97) // Only the small donations are mature.

	for _, m := range f.Members[:3] {
		m.Run("key", "rotate")
	}
	inputs := 1 + len(f.Members) + bond.MaxDonations
	first := f.awaitTransaction(inputs, "")
	f.MineTo(daemons.Payee("miner"), 0, wallet.BumpAge)
	f.awaitTransaction(inputs, first)
	f.Mine(bond.Confirmations)

	if got := f.bondStatus().ReserveSat; got < daemons.Reward {
		f.T.Errorf("the fee reserve is %d sat, want it to include the donation of %d", got, daemons.Reward)
	}
}
