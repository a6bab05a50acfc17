package e2e

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/frostfed/frostfed/internal/testutil/daemons"
	"github.com/frostfed/frostfed/internal/testutil/kit"
	"github.com/frostfed/frostfed/internal/testutil/level"
)

// TestOperatorsReplaceADeadMemberByThePrintedAdvice only uses CLI commands.
func TestOperatorsReplaceADeadMemberByThePrintedAdvice(t *testing.T) {
	f := newFederation(t)
	f.add("alice", "bob", "carol", "dave", "erin")
	alice := f.Members[0]
	f.CreateByCode()
	f.Start()
	f.awaitStatus(5)
	address := regexp.MustCompile(`bcrt1p\w+`).FindString(alice.Run("wallet", "address"))
	f.FundAt(address, 1)
	alice.Await(`1\.00000000 BTC`, "status")

	f.Members[4].Kill()
	f.payByInbox("week-1", f.Running())
	alice.Await(`bcrt1p`, "wallet", "address", "--label", "without erin")

	advice := alice.Await(`^NOTICE: erin is not responding.*\n.*\n +frostfed (.*)\n.*\n +frostfed (.*)`, "status")
	f.add("frank")
	frank := f.Members[5]
	frank.Run("join", strings.TrimSpace(alice.Run(strings.Fields(advice[1])...)))
	frank.Start()
	card := strings.TrimSpace(frank.Run("admin", "card"))
	for _, m := range f.Members[:4] {
		m.Run(strings.Fields(strings.Replace(advice[2], "CARD", card, 1) + " --yes")...)
	}
	for _, m := range f.Running() {
		m.Await(`^members +alice, bob, carol, dave, frank$`, "status")
	}

	// With exactly four members left, the payout needs the new member's vote and key share.
	f.Members[3].Kill()
	f.payByInbox("week-2", f.Running())
	alice.Await(`(?s)week-1.*week-2`, "wallet", "history", "--csv")

	// The first address still works: this payout needs more than the rest of the treasury.
	f.FundAt(address, 1)
	list := f.write("large.csv", "address,sats\n"+daemons.Payee("large")+",150000000\n")
	for _, m := range f.Running() {
		m.Run("payout", "create", list, "--id", "large")
	}
	f.mineUntilConfirmed("large")

	frank.Kill()
	if _, err := alice.Try("status"); err == nil || !strings.Contains(err.Error(), "exit status 3") {
		t.Errorf("status with three of five members: %v, want exit code 3", err)
	}
	alice.Run("admin", "stop")
	if code, log := alice.Ended(); code != 0 {
		t.Errorf("exit code after 'admin stop' = %d, want 0:\n%s", code, log)
	}
}

// A rotation can't skip a member, and new keys wait for it (spec keys-7). The key has double-sign protection, so that
// the same four processes can then race for its references.
func TestRotationWaitsForADeadMemberUntilItIsVotedOut(t *testing.T) {
	level.Need(t, level.CI)
	f := newFederation(t)
	f.add("alice", "bob", "carol", "dave", "erin")
	alice := f.Members[0]
	f.CreateByFiles()
	approveAll := f.write("approve.sh", `echo '{"allow":true}'`)
	for _, m := range f.Members {
		m.Configure("policy.validator", fmt.Sprintf("['/bin/sh', %q]", approveAll))
	}
	f.Start()
	f.awaitStatus(5)
	f.Members[4].Kill()
	for _, m := range f.Running() {
		m.Run("key", "rotate")
	}
	for _, m := range f.Running() {
		m.Run("key", "create", "notary", "--double-sign-protection")
	}
	alice.Await(`notary`, "key", "list")
	alice.Await(`rotation that needs erin`, "key", "create", "notary", "--double-sign-protection")

	for _, m := range f.Running() {
		advice := m.Await(`frostfed (member remove .*)`, "proposal", "list")
		m.Run(strings.Fields(advice[1] + " --yes")...)
	}
	f.awaitStatus(4)
	alice.Await(`The key is ready`, "key", "create", "notary", "--double-sign-protection", "--wait")

	f.raceThroughKillsAndASuccessor("notary")
}

// awaitStatus waits until 'status' succeeds on every running member and shows a committee of n members.
func (f *federation) awaitStatus(n int) {
	f.T.Helper()
	for _, m := range f.Running() {
		m.Await(fmt.Sprintf(`"members":\[(\{[^}]*\},?){%d}\]`, n), "status", "--json")
	}
}

// payByInbox has the first operator submit a list. The others find it in their inboxes and approve it.
func (f *federation) payByInbox(payoutID string, operators []*daemons.Member) {
	f.T.Helper()
	rows := fmt.Sprintf("address,sats\n%s,%d\n", daemons.Payee(payoutID), daemons.PayeeAmount)
	list := f.write(payoutID+".csv", rows)
	operators[0].Run("payout", "create", list, "--id", payoutID)
	for _, m := range operators[1:] {
		number := m.Await(`^(\d+) .*`+payoutID, "proposal", "list")[1]
		m.Await(daemons.Payee(payoutID), "proposal", "show", number)
		m.Run("proposal", "approve", number, "--yes")
	}
	f.mineUntilConfirmed(payoutID)
	f.WantPaidOnce(payoutID)
}

// mineUntilConfirmed may mine several blocks, if the payout is waiting behind a sweep to a new key.
func (f *federation) mineUntilConfirmed(payoutID string) {
	f.T.Helper()
	kit.Eventually(f.T, payoutID+" is confirmed", func(context.Context) error {
		f.Mine(1)
		shown := f.Running()[0].Run("payout", "show", payoutID, "--json")
		if !strings.Contains(shown, "STATE_CONFIRMED") {
			return errors.New(shown)
		}
		return nil
	})
}

func (f *federation) write(name, text string) (path string) {
	f.T.Helper()
	path = filepath.Join(f.dir, name)
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		f.T.Fatal(err)
	}
	return path
}
