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

	"github.com/frostfed/frostfed/test/daemons"
	"github.com/frostfed/frostfed/test/kit"
)

// TestOperatorsFoundPayAdmitAndRemove acts only through the commands.
func TestOperatorsFoundPayAdmitAndRemove(t *testing.T) {
	f := newFederation(t)
	f.add("alice", "bob", "carol", "dave", "erin")
	alice := f.Members[0]
	f.FoundByCode()
	f.Start()
	f.awaitStatus(5)
	address := regexp.MustCompile(`bcrt1p\w+`).FindString(alice.Run("wallet", "address"))
	f.FundAt(address, 1)
	alice.Await(`1\.00000000 BTC`, "status")

	f.payByInbox("week-1", f.Members[:4])

	f.add("frank")
	frank := f.Members[5]
	frank.Run("join", strings.TrimSpace(alice.Run("member", "invite")))
	frank.Start()
	card := f.write("frank.card", frank.Run("admin", "card"))
	for _, m := range f.Members[:4] {
		m.Run("member", "admit", "-y", card)
	}
	f.awaitStatus(6)

	f.Members[4].Kill()
	for _, m := range f.Members[:4] {
		m.Run("member", "remove", "-y", "--weaken", "erin")
	}
	f.awaitStatus(5)

	// With exactly four members left, the payout needs the newcomer's vote and its share.
	f.Members[3].Kill()
	f.payByInbox("week-2", f.Running())
	alice.Await(`(?s)week-1.*week-2`, "wallet", "history", "--csv")

	frank.Kill()
	if _, err := alice.Try("status"); err == nil || !strings.Contains(err.Error(), "exit status 3") {
		t.Errorf("status with three of five members: %v, want exit code 3", err)
	}
	alice.Run("admin", "stop")
	if code, log := alice.Ended(); code != 0 {
		t.Errorf("exit code after 'admin stop' = %d, want 0:\n%s", code, log)
	}
}

// awaitStatus waits until 'status' succeeds at every running member, with a committee of n members.
func (f *federation) awaitStatus(n int) {
	f.T.Helper()
	for _, m := range f.Running() {
		m.Await(fmt.Sprintf(`"members":\[(\{[^}]*\},?){%d}\]`, n), "status", "--json")
	}
}

// payByInbox has the first operator add a list. The other operators find it in their inboxes, and approve it.
func (f *federation) payByInbox(reference string, operators []*daemons.Member) {
	f.T.Helper()
	rows := fmt.Sprintf("address,sats\n%s,%d\n", daemons.Payee(reference), daemons.PayeeAmount)
	list := f.write(reference+".csv", rows)
	operators[0].Run("payout", "add", list, "--reference", reference)
	for _, m := range operators[1:] {
		number := m.Await(`^(\d+) .*`+reference, "proposal", "list")[1]
		m.Await(daemons.Payee(reference), "proposal", "show", number)
		m.Run("proposal", "approve", number, "--yes")
	}
	// After a change of members, the payout can wait behind the sweep to the new key.
	kit.Eventually(f.T, reference+" is confirmed", func(context.Context) error {
		f.Mine(1)
		shown := operators[0].Run("payout", "show", reference, "--json")
		if !strings.Contains(shown, "STATE_CONFIRMED") {
			return errors.New(shown)
		}
		return nil
	})
	f.WantPaidOnce(reference)
}

func (f *federation) write(name, text string) (path string) {
	f.T.Helper()
	path = filepath.Join(f.dir, name)
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		f.T.Fatal(err)
	}
	return path
}
