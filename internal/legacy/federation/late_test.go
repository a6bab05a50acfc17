//go:build legacy

package federation

import (
	"errors"
	"fmt"
	"maps"
	"testing"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/legacy/federation/treasury"
	"github.com/frostfed/frostfed/internal/policy"
)

// A member that was away reads the chain before the log. It finds coins at addresses that the log
// gave out meanwhile, beyond those that it watched.
func TestAddressesGivenWhileAway(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 4, nil)
	w.newKey("main")
	w.kill(3)
	for range 3 * reserve {
		w.address(0, "main")
	}
	w.fund("main", 1_000_000)
	w.start(3)
	w.run()
	w.wantCoins(3, 1)
}

// A member that lost its database gets its key back after the log, and then knows its addresses.
func TestKeyBackAfterLog(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 4, nil)
	w.older = true
	empty := maps.Clone(w.Nodes[3].Disk)
	w.newKey("main")
	for range 3 * reserve {
		w.address(0, "main")
	}
	w.fund("main", 1_000_000)
	w.kill(3)
	w.Nodes[3].Disk, w.configs[3].Restored, w.configs[3].ScanFrom = empty, true, 1
	w.start(3)
	w.run()
	w.wantCoins(3, 1)
}

// A member whose database is older, or lost, hands out no address again.
func TestAddressesForgotten(t *testing.T) {
	w := newWorld(t, 4, nil)
	w.older = true
	empty := maps.Clone(w.Nodes[3].Disk)
	w.newKey("main")
	issued := make(map[string]bool)
	next := func() {
		t.Helper()
		d := w.address(3, "main")
		if issued[d.Address] {
			t.Fatalf("%s is handed out again", d.Address)
		}
		issued[d.Address] = true
	}
	next()
	before := maps.Clone(w.Nodes[3].Disk)
	for range reserve + 2 {
		next()
	}
	for _, disk := range []map[string][]byte{before, empty} {
		w.kill(3)
		w.Nodes[3].Disk, w.configs[3].Restored, w.configs[3].ScanFrom = maps.Clone(disk), true, 1
		w.start(3)
		w.run()
		for range reserve + 2 {
			next()
		}
	}
}

// A member that has taken all addresses of a day says so, and gets more on the next.
func TestAddressLimit(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 1, nil)
	w.newKey("main")
	for range treasury.MaxAddresses {
		w.address(0, "main")
	}
	if _, _, err := w.cores[0].NewAddress(w.Now, "main", ""); !errors.Is(err, ErrAddressLimit) {
		t.Error(err)
	}
	w.bury(policy.DayBlocks)
	w.address(0, "main")
}

// A member that restarts watches the addresses that the log gave to others before.
func TestAddressesGivenBeforeRestart(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 4, nil)
	w.newKey("main")
	var last bitcoin.Derived
	for range 3 * reserve {
		last = w.address(0, "main")
	}
	w.kill(3)
	w.start(3)
	w.mine(nil, 0, w.deposit(last.Script, 1_000_000))
	w.wantCoins(3, 1)
}

// Others may hold a command of a member's last process that no longer changes anything. It does not
// keep out what the new process says, whose counter is lower.
func TestCommandOfLastProcess(t *testing.T) {
	w := newWorld(t, 4, nil)
	w.newKey("main")
	w.fund("main", 1_000_000)
	old := &treasury.Command{Author: 3, Counter: 100, Ops: []treasury.Op{treasury.Withdraw{}}}
	for _, core := range w.cores[:3] {
		l := core.acting.log
		digest := old.Digest(l.name)
		sig, err := w.host(w.configs[3].Self).Sign(digest[:], [32]byte{})
		w.must(err)
		old.Sig = sig
		w.must(l.takeCommand(w.Now, new(Effects), w.configs[3].Self, old.Encode()))
	}
	for i := range 4 { // with other leaders; it could enter its own command when it leads
		if got := w.state(0, w.addList(payouts(t, fmt.Sprint("week ", i), 3, 10_000), 0, 1, 3)); got != StateSigned {
			t.Errorf("with the consent of member 3 payout %d is %s", i, got)
		}
	}
}

func (w *world) wantCoins(i, count int) {
	w.Helper()
	if coins := w.cores[i].Coins(); len(coins) != count {
		w.Errorf("member %d knows the coins %+v, want %d", i, coins, count)
	}
}
