package natlab

import (
	"os/exec"
	"testing"
	"time"

	"github.com/frostfed/frostfed/internal/base/repeat"
	"github.com/frostfed/frostfed/internal/testutil/level"
	"github.com/frostfed/frostfed/internal/testutil/must"
)

// sentUntilQuiet waits until the members' traffic is low, and returns how many bytes they've sent since starting.
func (f *federation) sentUntilQuiet() int64 {
	const little = 30_000
	for before, begin := int64(0), time.Now(); time.Since(begin) < 2*time.Minute; {
		var sent int64
		for _, m := range f.Members {
			sent += f.lab.Sent(m.Name)
		}
		if sent-before < little || !repeat.Pause(f.T.Context(), 2*time.Second) {
			return sent
		}
		before = sent
	}
	f.T.Fatal("the members are still sending after two minutes")
	return 0
}

// TestThinUplinksCarryEachByteOnce checks rule timing-4 through all layers. TCP doesn't lose data, so a payout costs
// about as many bytes at 1 Mbit/s as on fast links, and no connection is dropped. Times are only logged, because they
// depend on the machine's load.
func TestThinUplinksCarryEachByteOnce(t *testing.T) {
	level.Need(t, level.Long)
	if missing != nil {
		t.Skip(missing)
	}

	// The log itself occasionally sends the payees again: a member that falls behind asks f+1 peers for the entry (spec
	// replica-9), and an author whose earlier command is applied first signs a new one (spec replica-6). Needless
	// retransmissions, on the other hand, make every attempt expensive.
	const limit = 1.5
	var ratios [3]float64
	for i := range ratios {
		ok := t.Run("attempt", func(t *testing.T) { ratios[i] = thinToFastRatio(t) })
		if !ok || ratios[i] <= limit {
			return
		}
	}
	t.Errorf("payouts cost %.2f times as many bytes on thin links as on fast ones, want at most %v", ratios, limit)
}

// thinToFastRatio returns the bytes sent for a payout at 1 Mbit/s, divided by those sent on fast links. It starts a new
// federation, because timeouts that have adapted to thin links would hide retransmissions.
func thinToFastRatio(t *testing.T) float64 {
	f := newFederation(t, "thin", false, onServers("alice", "bob", "carol", "dave", "erin"))
	f.rpc = f.Node.Addr // A member's Bitcoin node is not behind its uplink.
	for _, m := range f.Members {
		f.lab.Host(m.Name).Forward(t, f.rpc, f.lab.Backbone, f.rpc)
	}
	f.initDefault()
	f.run(8)
	pay := func(links string) int64 {
		before := f.sentUntilQuiet()
		downs := f.logged("member down")
		took, ok := f.tryPay(links, 2_000, 90*time.Second)
		sent := f.sentUntilQuiet() - before
		t.Logf("%s links: %v, %.2f MB", links, took, float64(sent)/1e6)
		if lost := f.logged("member down") - downs; !ok || lost > 0 {
			t.Fatalf("paid: %v, with %d connections lost; want a payout and no loss", ok, lost)
		}
		f.Mine(1)
		return sent
	}
	fast := pay("fast")
	for _, m := range f.Members {
		must.Do(f.T, f.lab.Router(m.Name).Run(exec.Command("tc", "qdisc", "add", "dev", "wan0", "root",
			"tbf", "rate", "1mbit", "burst", "8k", "latency", "300ms")))
	}
	return float64(pay("thin")) / float64(fast)
}
