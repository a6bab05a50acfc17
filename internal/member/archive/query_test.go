package archive

import (
	"slices"
	"testing"

	"github.com/frostfed/frostfed/internal/base/xslices"
	"github.com/frostfed/frostfed/internal/protocols/replica"
	"github.com/frostfed/frostfed/protocols/module"
)

// TestNothingOfAnUntrustedHistoryIsKept checks rule replica-11, including a restart that replays the forged events.
func TestNothingOfAnUntrustedHistoryIsKept(t *testing.T) {
	b := newBench(t)
	b.isUntrusted = true
	forged := b.decide(replica.Proposal{ID: 1, Module: "false"})

	b.restart()
	b.isUntrusted = false
	b.open = []replica.Proposal{{ID: 1, Module: "genuine"}}
	b.observe(forged...)
	if p, _ := b.Get(1); p.Module != "genuine" || p.Outcome != Open {
		t.Errorf("proposal 1 = %+v, want the open proposal of the genuine state", p)
	}
}

func TestProposalsAreSelectedInBothDirections(t *testing.T) {
	b := newBench(t)
	b.decide(replica.Proposal{ID: 1, Author: "other"})
	b.decide(b.send("mine", 2))
	b.open = []replica.Proposal{{ID: 3, Author: "other"}}
	b.observe(replica.Opened{Proposal: b.open[0]}, replica.Applied{Slot: b.slot, Events: 1})
	b.restart()

	tests := map[ProposalQuery][]module.ProposalID{
		{After: 1}:                          {2, 3},
		{NewestFirst: true}:                 {3, 2, 1},
		{After: 3, NewestFirst: true}:       {2, 1},
		{OpenOnly: true}:                    {3},
		{RequestID: "mine"}:                 {2},
		{RequestID: "mine", OpenOnly: true}: nil,
		{RequestID: "unknown"}:              nil,
	}
	for q, want := range tests {
		got := xslices.Map(slices.Collect(b.Archive.Proposals(q)), func(p Proposal) module.ProposalID { return p.ID })
		if !slices.Equal(got, want) {
			t.Errorf("Proposals(%+v) = %v, want %v", q, got, want)
		}
	}
}
