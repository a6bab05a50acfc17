package replica

import (
	"maps"
	"slices"
	"testing"

	"github.com/frostfed/frostfed/internal/base/codec"
	"github.com/frostfed/frostfed/internal/base/xslices"
	"github.com/frostfed/frostfed/internal/testutil/level"
	"github.com/frostfed/frostfed/protocols/module"
)

// TestNoPeerCanBlockAJoiningNode checks rule replica-11. The invitation's issuer has all the founders' keys, and is the
// joining node's only peer at first. After that, one honest member must be enough.
func TestNoPeerCanBlockAJoiningNode(t *testing.T) {
	const issuer, honest = 0, 1
	c := newCluster(t, 5, 1)
	c.startAll()
	c.change(removeProposal(idOf(4)), 0, 1, 2, 3)
	c.waitCommittee(0, 1, 2, 3)
	c.pay(0, "rent", 100)
	c.waitPaid("rent")
	c.waitIdle()
	source := c.Nodes[honest].M
	joiner := c.addNode()
	recent := source.Committee()
	last := source.history.length() - 1

	forger, _ := c.newReplica(joiner, nil)
	firstEntry := byteList{certify(t, c.founders, 0, &Entry{PrevState: forger.state.hash})}
	forger.state.slot = 99
	forger.state.seal()
	falseProof := certify(t, c.founders, 99, &Entry{PrevState: forger.state.hash})
	falseBlobs := byteList(slices.Collect(maps.Values(forger.state.snapshot())))
	closing := func(slot uint64, members ...int) []succession {
		s := succession{slot: slot, members: xslices.Map(members, idOf)}
		s.proof = certify(t, c.founders, slot, &Entry{NextCommittee: forger.committeeChain.successor(s).ID})
		return []succession{s}
	}
	other := closing(0, 3, 2, 1, 0)
	offering := func(o offer) message { return message{kind: msgSnapshot, body: codec.Write(o.layout)} }

	c.configure = func(_ int, cfg *Config) {
		cfg.Recent = recent
		cfg.Issuer = idOf(issuer)
	}
	lies := map[string]message{
		"nothing":                    offering(offer{}),
		"a false entry":              {kind: msgEntries, body: codec.Write(firstEntry.layout)},
		"a snapshot of the founders": offering(offer{slot: 99, proof: falseProof}),
		"a late handover": offering(offer{
			successions: closing(999, 0, 1, 2, 3),
			slot:        99,
			proof:       falseProof,
		}),
		"another committee": offering(offer{
			successions: other,
			slot:        99,
			proof: certify(t, forger.committeeChain.successor(other[0]), 99,
				&Entry{PrevState: forger.state.hash}),
		}),
		"a genuine snapshot that never comes": offering(offer{
			successions: closing(last-1, 0, 1, 2, 3),
			slot:        last,
			proof:       source.history.proof(last),
		}),
	}

	for name, lie := range lies {
		r, _ := c.newReplica(joiner, nil)
		r.PeerUp(c.Now, idOf(issuer))
		c.stepWith(r, issuer, message{kind: msgExtent, body: codec.Write((&extent{99, 100}).layout)})
		out := c.stepWith(r, issuer, lie)
		out.Append(c.stepWith(r, issuer, message{kind: msgBlobs, body: codec.Write(falseBlobs.layout)}))
		if len(out.Persist)+len(out.Out) > 0 || r.IsTrusted() {
			t.Errorf("%s: the new member stores %d records and emits %v, want nothing", name, len(out.Persist), out.Out)
		}

		r.PeerUp(c.Now, idOf(honest))
		requests := c.stepWith(r, honest, source.server.extent(idOf(joiner))).Send
		for ; len(requests) > 0; requests = requests[1:] {
			if requests[0].To != idOf(honest) {
				continue
			}
			for _, answer := range source.Step(c.Now, idOf(joiner), requests[0].Body).Send {
				r.Step(c.Now, idOf(honest), answer.Body)
				requests = append(requests, r.Tick(c.Now).Send...)
			}
		}
		if !r.IsTrusted() || r.state.hash != source.state.hash || r.committeeChain.at(last-1).ID != recent.ID {
			t.Errorf("%s: trusted = %t at slot %d, want the state of slot %d", name, r.IsTrusted(), r.Slot(), last+1)
		}
	}
}

// TestSnapshotMustConfirmItsClosingEntries checks rule replica-11. The snapshot is genuine, and its sender has the keys
// of all past committees.
func TestSnapshotMustConfirmItsClosingEntries(t *testing.T) {
	c := newCluster(t, 7, 1)
	c.startAll()
	for last := 6; last >= 4; last-- {
		c.change(removeProposal(idOf(last)), indexes(0, last)...)
		c.waitCommittee(indexes(0, last)...)
		c.Run(5 * second)
	}
	source := c.Nodes[0].M
	joiner := c.addNode()
	slot := source.history.newest()
	blobs := byteList(slices.Collect(maps.Values(source.history.blobs.content)))

	forgeries := map[string]func([]succession){
		"genuine":          func([]succession) {},
		"the first slot":   func(s []succession) { s[0].slot-- },
		"the middle slot":  func(s []succession) { s[1].slot-- },
		"the last slot":    func(s []succession) { s[2].slot-- },
		"the first seats":  func(s []succession) { s[0].members = c.founders.Members[:4] },
		"the middle seats": func(s []succession) { s[1].members = c.founders.Members[:4] },
	}
	for name, forge := range forgeries {
		o := offer{
			successions: slices.Clone(source.committeeChain.successions),
			slot:        slot,
			proof:       source.history.proof(slot),
		}
		forge(o.successions)
		claimed := &committeeChain{committees: []module.Committee{c.founders}}
		for i, s := range o.successions {
			closing := &Entry{NextCommittee: claimed.successor(s).ID}
			o.successions[i].proof = certify(t, claimed.newest(), s.slot, closing)
			claimed.append(s)
		}

		const restored = 3
		for _, node := range []int{joiner, restored} {
			c.configure = func(_ int, cfg *Config) {
				cfg.Recent = source.Committee()
				cfg.Restored = node == restored
			}
			r, _ := c.newReplica(node, nil)
			for peer := range 3 {
				r.PeerUp(c.Now, idOf(peer))
				c.stepWith(r, peer, message{kind: msgExtent, body: codec.Write((&extent{slot, slot + 1}).layout)})
			}

			c.stepWith(r, 0, message{kind: msgSnapshot, body: codec.Write(o.layout)})
			out := c.stepWith(r, 0, message{kind: msgBlobs, body: codec.Write(blobs.layout)})

			want := name == "genuine"
			isRefused := len(out.Faults) > 0
			if node == restored { // It has stored the closing entries, and does not remember their sender.
				isRefused = len(eventsOf[Diverged](out.Out)) > 0
			}
			if r.IsTrusted() != want {
				t.Errorf("%s: node %d: trusted = %t, want %t", name, node, r.IsTrusted(), want)
			}
			if isRefused == want {
				t.Errorf("%s: node %d: refused = %t with faults %v, want %t", name, node, isRefused, out.Faults, !want)
			}
			if isStored := len(out.Persist) > 0; isStored != want {
				t.Errorf("%s: node %d: stored = %t, want %t", name, node, isStored, want)
			}
		}
	}
}

// TestFormerMemberRejoinsAsANewMember checks rules replica-11 and membership-7. Its snapshot is older than its new
// admission, and it must not take that for a release.
func TestFormerMemberRejoinsAsANewMember(t *testing.T) {
	level.Need(t, level.CI)
	const former = 5
	tests := map[string]struct {
		stopsAt func(module.Event) bool
		stay    int // how many founders are left when it returns
	}{
		"absent at its removal":        {isEvent[Applied], 5},
		"stopped at the closing entry": {isEvent[HandedOver], 5},
		"released":                     {isEvent[Released], 5},
		"released two committees ago":  {isEvent[Released], 4},
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			c := newCluster(t, 6, 1)
			c.startAll()
			c.drop = func(_, to int, _ message) bool {
				return to == former && slices.ContainsFunc(c.members[former].events, test.stopsAt)
			}
			c.faulty[former] = true // Nobody waits for it.
			for last := former; last >= test.stay; last-- {
				c.change(removeProposal(idOf(last)), indexes(0, last)...)
				c.waitCommittee(indexes(0, last)...)
				c.Run(5 * second)
			}
			c.stop(former)
			recent := c.Nodes[0].M.Committee()
			c.change(admitProposal(idOf(former), ""), indexes(0, test.stay)...)
			c.Run(5 * second)

			c.configure = func(_ int, cfg *Config) { cfg.Recent = recent }
			c.drop = nil
			c.faulty[former] = false
			c.onEvent = func(i int, _ module.Event) {
				if i == former && c.Nodes[i].M.IsReleased() {
					t.Fatal("the pending member is released")
				}
			}
			c.start(former)
			c.waitCommittee(append(indexes(0, test.stay), former)...)
		})
	}
}

func isEvent[T any](event module.Event) bool {
	_, is := event.(T)
	return is
}

// TestClosingEntryOvertakesASnapshot checks rule replica-9. Committee 1 certifies a snapshot for a slot after its term,
// and the node learns of committee 2 during the download.
func TestClosingEntryOvertakesASnapshot(t *testing.T) {
	const slot = 99
	c := newCluster(t, 4, 1)
	joiner := c.addNode()
	chain := &committeeChain{committees: []module.Committee{c.founders}}
	for closing := range uint64(2) {
		s := succession{slot: closing, members: c.founders.Members}
		s.proof = certify(t, chain.newest(), closing, &Entry{NextCommittee: chain.successor(s).ID})
		chain.append(s)
	}
	c.configure = func(_ int, cfg *Config) { cfg.Recent = chain.committees[1] }

	tests := map[string]struct {
		node, named int // named is the number of the committee in the snapshot
		isOvertaken bool
	}{
		"not overtaken":           {joiner, 1, false},
		"it names its certifiers": {joiner, 1, true},
		"it names the successor":  {3, 2, true},
	}
	for name, test := range tests {
		forger, _ := c.newReplica(0, nil)
		for i, s := range chain.successions[:test.named] {
			forger.state.install(chain.committees[i+1], s.slot+1)
		}
		forger.state.slot = slot
		forger.state.seal()
		blobs := byteList(slices.Collect(maps.Values(forger.state.snapshot())))
		o := offer{slot: slot, proof: certify(t, chain.committees[1], slot, &Entry{PrevState: forger.state.hash})}

		r, _ := c.newReplica(test.node, nil)
		r.committeeChain.append(chain.successions[0])
		for peer := range 2 {
			r.PeerUp(c.Now, idOf(peer))
			c.stepWith(r, peer, message{kind: msgExtent, body: codec.Write((&extent{slot, slot + 1}).layout)})
		}
		c.stepWith(r, 0, message{kind: msgSnapshot, number: 1, body: codec.Write(o.layout)})
		if test.isOvertaken {
			r.LearnSuccessions(codec.Write((&offer{successions: chain.successions[1:]}).layout))
		}
		c.stepWith(r, 0, message{kind: msgBlobs, body: codec.Write(blobs.layout)})

		if isRefused := r.Slot() == 0; isRefused != test.isOvertaken {
			t.Errorf("%s: refused = %t, want %t", name, isRefused, test.isOvertaken)
		}
		if r.stopErr != nil {
			t.Errorf("%s: stopped by %v, want a running node", name, r.stopErr)
		}
	}
}
