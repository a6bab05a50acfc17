package e2e

import (
	"context"
	"flag"
	"fmt"
	"os"
	"reflect"
	"strings"
	"testing"

	pb "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/bitcoin/bond"
	"github.com/frostfed/frostfed/internal/funds/modules/wallet"
	"github.com/frostfed/frostfed/internal/protocols/replica"
	"github.com/frostfed/frostfed/internal/testutil/daemons"
	"github.com/frostfed/frostfed/internal/testutil/kit"
	"github.com/frostfed/frostfed/internal/testutil/must"
)

var previousRelease = flag.String("previous", "",
	"absolute path of the frostfed binary from which the upgrade test starts (default: this tree, at version 1)")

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
	f := &upgradingFederation{federation: newFederation(t)}
	older, newer := olderProgram(t, f.dir), must.Get(program())
	f.create(older, "alice", "bob", "carol", "dave")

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
	f.awaitVersions(1)
	if _, err := f.Members[alice].Try(cancelUnknown("early")...); !strings.Contains(fmt.Sprint(err), "version 2") {
		t.Errorf("canceling an unknown ID under version 1: %v, want a refusal that mentions version 2", err)
	}
	f.findBlock()
	if got := f.smallMinersBalance(); got != 0 {
		t.Errorf("the small miners have %d sat under version 1, want 0", got)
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
	f.awaitVersions(2)
	f.awaitState(f.orders[len(f.orders)-1].payoutID, pb.Payout_STATE_PAYING)
	f.awaitState(underfunded, pb.Payout_STATE_QUEUED)
	f.settle()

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

	// Bob restarts from a version 2 snapshot, so Upgrade doesn't run. Without alice, each decision needs his vote.
	if !hasSnapshotV2(t, stale) {
		t.Error("bob did not store a version 2 snapshot")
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

	f.awaitVersions(2)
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
