package member

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/frostfed/frostfed/internal/base/xslices"
	"github.com/frostfed/frostfed/internal/modules/signer"
	"github.com/frostfed/frostfed/internal/protocols/replica"
	"github.com/frostfed/frostfed/internal/testutil/level"
	"github.com/frostfed/frostfed/internal/testutil/must"
	"github.com/frostfed/frostfed/p2p"
	"github.com/frostfed/frostfed/protocols"
	"github.com/frostfed/frostfed/protocols/module"
)

const (
	minutes = 60_000
	days    = 24 * 60 * minutes
)

func (n *testNode) date() int64 { return time.Now().UnixMilli() + n.skew.Load() }

func (n *testNode) reading() p2p.PeerClock {
	return p2p.PeerClock{ID: n.Card.NodeID(), Date: n.date(), At: time.Now()}
}

// setClock sets a node's wall clock, lets the founders read it, and advances time by a minute.
func (f *federation) setClock(n *testNode, skew int64) {
	n.skew.Store(skew)
	for _, peer := range f.nodes[:4] {
		peer.Incoming <- n.reading()
	}
	f.pass()
}

// TestWhichClocksAreConfirmedAndReported checks rules timing-5 and timing-6 on member 0.
func TestWhichClocksAreConfirmedAndReported(t *testing.T) {
	const absent = math.MinInt64 // in place of a skew, for a member that isn't connected
	tests := map[string]struct {
		n           int
		skews       []int64 // in minutes, for member 0 and its peers; indexes from n up aren't members
		isConfirmed bool
		waits       string
	}{
		"alone":                       {4, []int64{0}, false, ""},
		"one connection":              {7, []int64{0, 1}, true, ""},
		"one connection that differs": {4, []int64{0, 9}, false, "peer_clock[]"},
		"own clock slow":              {4, []int64{-11, 0, 0, 0}, false, "own_clock[]"},
		"liar backs a wrong clock":    {7, []int64{9, 9, 0, 0, 0}, false, "own_clock[]peer_clock[1]"},
		"f liars":                     {7, []int64{0, 9, 9, 0, 0}, true, "peer_clock[1]peer_clock[2]"},
		"f liars are half":            {7, []int64{0, 9, 9, 0}, true, ""},
		"opposite errors":             {4, []int64{0, -9, 9, 0}, true, "peer_clock[1]peer_clock[2]"},
		"one of three":                {3, []int64{0, 0, 9}, true, "peer_clock[2]"},
		"one of two":                  {2, []int64{0, 9}, false, "own_clock[]peer_clock[1]"},
		"pending members ignored":     {2, []int64{0, 0, 9, 9, 9}, true, ""},
		"only pending members agree":  {4, []int64{9, absent, absent, absent, 9, 9}, false, ""},
	}
	for name, test := range tests {
		date := func(i int) int64 { return 1000*days + test.skews[i]*minutes }
		c := clock{
			wall:  func() int64 { return date(0) },
			now:   func() protocols.Time { return connectTime },
			peers: make(map[module.MemberID]int64),
		}
		var committee module.Committee
		for i := range test.n {
			committee.Members = append(committee.Members, module.MemberID(fmt.Sprint(i)))
		}
		for i := 1; i < len(test.skews); i++ {
			if test.skews[i] != absent {
				c.peers[module.MemberID(fmt.Sprint(i))] = date(i) - int64(connectTime)
			}
		}

		c.confirm(committee)
		var waits strings.Builder
		for _, w := range c.waits(committee) {
			names := xslices.Map(w.Members, func(id module.MemberID) string { return string(id) })
			fmt.Fprint(&waits, w.Reason, names)
		}

		if got := c.confirmedDate() != 0; got != test.isConfirmed {
			t.Errorf("%s: confirmed %t, want %t", name, got, test.isConfirmed)
		}
		if got := waits.String(); got != test.waits {
			t.Errorf("%s: waits %q, want %q", name, got, test.waits)
		}
	}
}

// TestFirstConnectionDoesNotConfirmTheClock checks rule timing-5: a liar could connect first and echo a member's wrong
// clock.
func TestFirstConnectionDoesNotConfirmTheClock(t *testing.T) {
	committee := module.Committee{Members: []module.MemberID{"0", "1", "2", "3"}}
	c := clock{wall: func() int64 { return 1000 * days }, now: func() protocols.Time { return connectTime - 1 }}
	c.peers = map[module.MemberID]int64{"1": c.origin()}
	if ok, waits := c.confirm(committee), c.waits(committee); ok || waits != nil {
		t.Errorf("with f members: confirmed %t, waits %v; want neither", ok, waits)
	}

	c.peers["2"] = c.origin()
	if !c.confirm(committee) {
		t.Error("f+1 members didn't confirm the clock")
	}
}

// TestVoteSurvivesAnUnconfirmedClockJump checks rule timing-5.
func TestVoteSurvivesAnUnconfirmedClockJump(t *testing.T) {
	inFederation(t, func(t *testing.T, f *federation) {
		n := f.nodes[3]
		f.setClock(n, -8*days)
		id, err := n.Proposals().Approve(f.context(), Approval{Change: rotation})
		must.Do(t, err)
		wantYes := func(when string) {
			must.Do(t, n.Probe(f.context()))
			f.pass()
			all, err := n.allProposals(f.context())
			must.Do(t, err)
			if len(all[0].Yes) != 1 {
				t.Fatalf("proposal %s = %+v, want one yes vote", when, all[0])
			}
		}

		f.setClock(n, 8*days)
		wantYes("after a jump")
		if err := n.approveNumber(f.context(), id); !strings.Contains(fmt.Sprint(err), "8 days ahead") {
			t.Errorf("Approve = %v, want an error about the clock", err)
		}

		n.stopLoop()
		f.start(3, nil)
		wantYes("after a start with a wrong clock")

		f.setClock(n, 0)
		wantYes("after the correction")

		for _, n := range slices.Backward(f.nodes[:4]) { // as if all machines had been suspended
			f.setClock(n, 8*days)
		}
		// The others' votes can end the proposal before this member changes its own.
		must.Do(t, n.Proposals().Await(f.context(), id))
		all, err := n.allProposals(f.context())
		must.Do(t, err)
		if all[0].Outcome != replica.Refused {
			t.Errorf("proposal after all clocks jumped = %+v, want it refused", all[0])
		}
	})
}

// TestSigningWithAWrongClock checks rules signer-5 and timing-6 with signing sessions that depend on the member with
// the wrong clock.
func TestSigningWithAWrongClock(t *testing.T) {
	level.Need(t, level.CI)
	approve := func(cfg *LoopConfig) {
		cfg.Core.HasValidator = cfg.Name != "node1"
		cfg.Validator = func(context.Context, signer.Validate, string) signer.Verdict {
			if cfg.Name == "node2" {
				<-time.After(90 * time.Second)
			}
			return signer.Verdict{Vote: signer.Approve}
		}
	}

	inFederationWith(t, nil, approve, func(t *testing.T, f *federation) {
		f.ensureKey("key")
		n := f.nodes[3]
		p := signer.RequestParams{Key: "key", Payload: signer.Payload{Kind: signer.BIP340, Data: make([]byte, 32)}}

		for _, proposer := range []*testNode{f.nodes[0], n} {
			status, err := proposer.Signing().Request(f.context(), p)
			must.Do(t, err)
			f.pass()
			f.setClock(n, 8*days)
			f.setClock(n, 0)
			if status, err = proposer.Signing().Await(f.context(), status.ID); status.State != signer.Signed {
				t.Fatalf("request of %s after a jump = %v, %v; want signed", proposer.Card.Name, status.State, err)
			}
		}

		wantFailure := func(proposer *testNode, want error, text string) {
			_, err := proposer.Signing().Sign(t.Context(), p)
			if !errors.Is(err, want) || !strings.Contains(err.Error(), text) {
				t.Errorf("Sign = %v, want %v with %q", err, want, text)
			}
		}
		f.setClock(n, 11*minutes)
		wantFailure(f.nodes[0], ErrNoResult, "11 min ahead of the others (node3)")

		n.stopLoop()
		n.skew.Store(-11 * minutes)
		f.start(3, nil)
		f.pass()
		wantFailure(n, ErrRefused, "this member's clock is corrected: it is 11 min behind")
	})
}
