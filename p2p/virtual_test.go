package p2p

import (
	"net/netip"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/frostfed/frostfed/internal/testutil/virtualnet"
)

var internets sync.Map // maps the testing.TB of each virtual-time test to its *virtualnet.Internet

// inVirtualTime runs a test in virtual time. The hosts it starts share a private virtual internet with 10 ms of
// latency.
func inVirtualTime(t *testing.T, test func(*testing.T)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		n := virtualnet.New(10 * time.Millisecond)
		internets.Store(t, n)
		t.Cleanup(func() { internets.Delete(t) })
		test(t)
	})
}

// internetOf returns a test's virtual internet, or nil if the test runs in real time.
func internetOf(tb testing.TB) *virtualnet.Internet {
	n, _ := internets.Load(tb)
	found, _ := n.(*virtualnet.Internet)
	return found
}

// from returns a dialer at the given address in the test's virtual internet.
func from(tb testing.TB, at netip.Addr) virtualnet.Dialer { return internetOf(tb).From(at) }

// Two hosts connect with Noise in virtual time, and the time that they need matches the network's delay.
func TestVirtualInternet(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		_, ids := roster(t, 2)
		alice := start(t, config(t, "alice", ids))
		bob := start(t, config(t, "bob", ids, alice.Addrs()[0]))
		begin := time.Now()
		alice.awaitUp(ids...)
		bob.awaitUp(ids...)
		if took := time.Since(begin); took < 60*time.Millisecond || took > 2*time.Second {
			t.Errorf("members connected after %v, want 60ms to 2s", took)
		}
	})
}
