//go:build legacy

package federation

import (
	"errors"
	"fmt"
	"testing"

	"github.com/frostfed/frostfed/protocols"
)

// What members that lie broadcast as the proposal of a key.
func TestBadCeremonies(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 4, nil)
	core, mallory := w.cores[0], w.configs[1].Self
	good := ceremony{Label: "x", T: w.charter.Threshold, MinMembers: w.charter.N()}
	changed := func(change func(p *ceremony)) []byte {
		p := good
		change(&p)
		return p.encode()
	}
	for name, raw := range map[string][]byte{
		"empty":          {},
		"garbage":        []byte("garbage"),
		"trailing byte":  append(good.encode(), 0),
		"label":          changed(func(p *ceremony) { p.Label = "\x1b[2J" }),
		"threshold":      changed(func(p *ceremony) { p.T-- }),
		"fewer than n-f": changed(func(p *ceremony) { p.MinMembers = 2 }),
		"more than n":    changed(func(p *ceremony) { p.MinMembers = 5 }),
		"spare above n":  changed(func(p *ceremony) { p.MinSpare = 2 }),
		"unknown suite":  changed(func(p *ceremony) { p.Suite = 77 }),
	} {
		var out Effects
		core.ceremonyProposed(w.Now, &out, core.acting, mallory, raw)
		if len(out.Faults) != 1 || out.Faults[0].Culprit != mallory || out.Faults[0].Kind != FaultBadProposal || len(out.Persist)+len(out.Out) != 0 || len(core.Keys()) != 0 {
			t.Errorf("%s: %+v", name, out)
		}
	}
}

// One member can neither use up the keys of the others nor block a label by a
// ceremony that failed.
func TestKeysPerProposer(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 4, nil)
	core := w.cores[0]
	part := MaxKeys / 4
	var out Effects
	propose := func(sender protocols.NodeID, i int) {
		raw := (&ceremony{Label: fmt.Sprintf("key%d", i), T: w.charter.Threshold, MinMembers: w.charter.N(), Nonce: [16]byte{byte(i)}}).encode()
		core.ceremonyProposed(w.Now, &out, core.acting, sender, raw)
	}
	for i := range part + 3 {
		propose(w.configs[1].Self, i)
	}
	propose(w.configs[2].Self, 99)
	if len(core.keys.proposals) != part+1 {
		t.Fatalf("%d ceremonies", len(core.keys.proposals))
	}
	if !core.labelUsed("key0") || core.labelUsed("key77") {
		t.Error("labels")
	}
	first := core.acting.dkg.Sessions()[0]
	core.fromDKG(w.Now, &out, core.acting, core.acting.dkg.Exclude(first.CeremonyID, w.configs[1].Self))
	if core.labelUsed(first.Label) {
		t.Errorf("the label of the failed ceremony %q is used", first.Label)
	}
}

// Two members propose a key with the same label at once. Both are made; the label names
// neither, so that nobody pays from or to the other one than it means.
func TestTwoKeysOfOneName(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 4, nil)
	for i := range 2 {
		_, e, err := w.cores[i].NewKey(w.Now, "twin")
		w.must(err)
		w.settle(i, e)
	}
	w.run()
	keys := w.cores[0].Keys()
	if len(keys) != 2 || keys[0].Label != "twin" || keys[1].Label != "twin" {
		t.Fatalf("%+v", keys)
	}
	core := w.cores[0]
	if _, _, err := core.NewAddress(w.Now, "twin", ""); !errors.Is(err, ErrKeyAmbig) {
		t.Errorf("an address of one of both: %v", err)
	}
	if _, _, err := core.AddPayoutList(w.Now, payouts(t, "week 1", 1, 1000), PayoutOptions{Key: "twin"}); !errors.Is(err, ErrKeyAmbig) {
		t.Errorf("a payout from one of both: %v", err)
	}
	w.address(0, keys[1].ID.String()[:8])
}
