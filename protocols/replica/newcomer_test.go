package replica

import (
	"maps"
	"slices"
	"testing"

	"github.com/frostfed/frostfed/internal/base/codec"
	"github.com/frostfed/frostfed/protocols"
)

// TestNoPeerCanBlockANewcomer checks rule R11. The issuer of the invitation has the keys of all founders, and is the
// newcomer's only peer at first. One honest member must then suffice.
func TestNoPeerCanBlockANewcomer(t *testing.T) {
	const issuer, honest = 0, 1
	c := newCluster(t, 5, 1)
	c.startAll()
	c.change(removeProposal(idOf(4)), 0, 1, 2, 3)
	c.waitCommittee(0, 1, 2, 3)
	c.pay(0, "rent", 100)
	c.waitPaid("rent")
	c.waitIdle()
	source, newcomer := c.Nodes[honest].M, c.addNode()
	recent, last := source.Committee(), source.history.length()-1

	forger, _ := c.newReplica(newcomer, nil)
	firstEntry := byteList{certify(t, c.founders, 0, &Entry{PrevState: forger.state.hash})}
	forger.state.slot = 99
	forger.state.seal()
	falseProof := certify(t, c.founders, 99, &Entry{PrevState: forger.state.hash})
	falseBlobs := byteList(slices.Collect(maps.Values(forger.state.snapshot())))
	closing := func(slot uint64, members ...int) []succession {
		s := succession{slot: slot, members: protocols.Map(members, idOf)}
		s.proof = certify(t, c.founders, slot, &Entry{NextCommittee: forger.lineage.successor(s).ID})
		return []succession{s}
	}
	other := closing(0, 3, 2, 1, 0)
	offering := func(o offer) message { return message{kind: msgSnapshot, body: codec.Write(o.form)} }

	c.configure = func(_ int, cfg *Config) { cfg.Recent, cfg.Issuer = recent, idOf(issuer) }
	for name, lie := range map[string]message{
		"nothing":                    offering(offer{}),
		"a false entry":              {kind: msgEntries, body: codec.Write(firstEntry.form)},
		"a snapshot of the founders": offering(offer{slot: 99, proof: falseProof}),
		"a late switch": offering(offer{
			successions: closing(999, 0, 1, 2, 3), slot: 99, proof: falseProof,
		}),
		"another committee": offering(offer{
			successions: other, slot: 99,
			proof: certify(t, forger.lineage.successor(other[0]), 99, &Entry{PrevState: forger.state.hash}),
		}),
		"a genuine snapshot that never comes": offering(offer{
			successions: closing(last-1, 0, 1, 2, 3), slot: last, proof: source.history.proof(last),
		}),
	} {
		r, _ := c.newReplica(newcomer, nil)
		r.PeerUp(c.Now, idOf(issuer))
		c.stepWith(r, issuer, message{kind: msgExtent, body: codec.Write((&extent{99, 100}).form)})
		out := c.stepWith(r, issuer, lie)
		out.Append(c.stepWith(r, issuer, message{kind: msgBlobs, body: codec.Write(falseBlobs.form)}))
		if len(out.Persist)+len(out.Out) > 0 || r.IsTrusted() {
			t.Errorf("%s: the newcomer stores %d records and emits %v, want nothing", name, len(out.Persist), out.Out)
		}

		r.PeerUp(c.Now, idOf(honest))
		requests := c.stepWith(r, honest, source.server.extent(idOf(newcomer))).Send
		for ; len(requests) > 0; requests = requests[1:] {
			if requests[0].To != idOf(honest) {
				continue
			}
			for _, answer := range source.Step(c.Now, idOf(newcomer), requests[0].Body).Send {
				r.Step(c.Now, idOf(honest), answer.Body)
				requests = append(requests, r.Tick(c.Now).Send...)
			}
		}
		if !r.IsTrusted() || r.state.hash != source.state.hash || r.lineage.at(last-1).ID != recent.ID {
			t.Errorf("%s: trusted = %t at slot %d, want the state of slot %d", name, r.IsTrusted(), r.Slot(), last+1)
		}
	}
}
