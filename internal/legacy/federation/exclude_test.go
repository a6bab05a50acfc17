//go:build legacy

package federation

import (
	"testing"

	"github.com/frostfed/frostfed/internal/legacy/membership"
	"github.com/frostfed/frostfed/protocols"
)

// It takes the word of n-f members that take part to exclude somebody.
func TestAccusations(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 4, nil)
	core := w.cores[0]
	var out Effects
	core.ceremonyProposed(w.Now, &out, core.acting, w.configs[1].Self, (&ceremony{Label: "x", T: w.charter.Threshold, MinMembers: 3}).encode())
	id := protocols.SortedIDs(core.keys.proposals)[0]
	other := [32]byte{1}
	for _, say := range []struct {
		author   int
		ceremony [32]byte
		member   byte
		out      int
	}{
		{1, id, 3, 0}, {2, id, 2, 0}, {2, other, 3, 0}, {membership.All, id, 3, 0}, {2, id, 4, 0}, {2, id, 3, 0}, {3, id, 3, 1}, {0, id, 3, 1},
	} {
		core.acting.log.takeAccusation(w.Now, &out, membership.Word{Author: say.author, Text: append(accusation(say.ceremony), say.member)}, id)
		if got := len(core.acting.dkg.Sessions()) - 1; got != say.out {
			t.Fatalf("%+v: %d members are out", say, got)
		}
	}
}

// A member that stays away from a key generation is excluded from it; the others
// have a key without it and pay with it, also when it is back. One that lost its database finds
// in the log without whom the key was made.
func TestKeyWithoutSilentMember(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 4, func(_ int, cfg *Config) { cfg.Silence = 30_000 })
	w.kill(3)
	w.newKey("main")
	for range 20 {
		w.run()
	}
	for i := range 3 {
		keys := w.cores[i].Keys()
		if len(keys) != 1 || keys[0].Phase != "complete" || keys[0].N != 3 || keys[0].Xpub == "" {
			t.Fatalf("member %d: keys %+v", i, keys)
		}
		for _, d := range w.out[i] {
			if f, failed := d.(KeyFailed); failed {
				t.Fatalf("member %d: %+v", i, f)
			}
		}
	}
	w.fund("main", 1_000_000)
	w.start(3)
	for range 5 {
		w.run()
	}
	id := w.addList(payouts(t, "week 1", 5, 10_000), 0, 1, 2, 3)
	for i := range 3 {
		if w.state(i, id) != StateSigned {
			t.Fatalf("member %d: %s", i, w.state(i, id))
		}
	}
	if keys := w.cores[3].Keys(); len(keys) != 1 || keys[0].Phase != "failed" {
		t.Fatalf("the excluded member: %+v", keys)
	}
	w.kill(0)
	clear(w.Nodes[0].Disk)
	w.configs[0].ScanFrom, w.configs[0].Restored, w.older = 1, true, true
	w.start(0)
	for range 5 {
		w.run()
	}
	if keys := w.cores[0].Keys(); len(keys) != 1 || keys[0].Phase != "complete" || keys[0].N != 3 {
		t.Fatalf("after a lost database: %+v", keys)
	}
}
