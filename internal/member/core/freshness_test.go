package core_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/frostfed/frostfed/internal/modules/keys"
	"github.com/frostfed/frostfed/internal/protocols/replica"
	"github.com/frostfed/frostfed/internal/testutil/level"
	"github.com/frostfed/frostfed/internal/testutil/must"
	"github.com/frostfed/frostfed/protocols/membership"
	"github.com/frostfed/frostfed/protocols/module"
)

// TestMajorityKeyWithoutAQuorum checks rules keys-10 and keys-11 with a 3-of-5 key. The log needs four members.
func TestMajorityKeyWithoutAQuorum(t *testing.T) {
	level.Need(t, level.CI)
	f := newFederation(t, 5)
	f.Run(30_000)
	f.approve(keys.Name, keys.NewKeyProposal("k", keys.Bitcoin, keys.Options{Majority: true}))
	key, _ := f.Nodes[0].M.Keys.Key("k")
	wantWait := func(i int, text string) {
		t.Helper()
		waits := f.Nodes[i].M.Waits(f.Now)
		hasText := func(w module.Wait) bool { return strings.Contains(w.Until, text) }
		if f.Nodes[i].M.IsCurrent() || !slices.ContainsFunc(waits, hasText) {
			t.Fatalf("member %d is current or is waiting for %v, want %q", i, waits, text)
		}
	}
	f.Stop(3)
	f.Stop(4)
	f.wantSignature(key, "with two members dead")

	for i := range 3 {
		f.Stop(i)
		f.Start(i)
	}
	f.Run(100)
	f.validations = 0
	f.request(key, "too early")
	f.Run(4000)
	wantWait(1, "won't sign")
	if f.validations+len(f.results) > 0 {
		t.Fatalf("%d validations and %d results while catching up, want none", f.validations, len(f.results))
	}
	f.Run(10_000)
	wantWait(1, "may be out of date")
	f.wantSignature(key, "after a restart")

	f.Stop(2)
	clear(f.Nodes[2].Disk)
	f.invitation = must.Get(membership.NewInvitation(f.charter, 1, f.charter.Founders, f.Nodes[0].ID, nil))
	f.Start(2)
	f.request(key, "with a restored member")
	f.Run(60_000)
	wantWait(2, "won't sign")
	if len(f.results) > 0 {
		t.Fatal("a restored member signed before catching up")
	}
	f.Start(3)
	f.Start(4)
	f.Until(120_000, func() bool { return len(f.results) == 1 && f.Nodes[2].M.IsCurrent() })

	// A member that missed a key's retirement never acts on that key.
	f.Stop(4)
	for _, node := range f.Nodes[:4] {
		options := replica.OpenOptions{Support: replica.CosponsorAndVote}
		must.Get(node.M.Replica.Open(f.Now, keys.Name, keys.RetireProposal("k"), options))
	}
	f.Run(30_000)
	f.Start(4)
	returned := f.Nodes[4].M
	f.Until(30_000, func() bool { return !returned.IsCatchingUp() })
	if _, isLive := returned.Keys.Key("k"); isLive || !returned.IsCurrent() {
		t.Errorf("after catching up: key is live = %t, member is current = %t", isLive, returned.IsCurrent())
	}
}
