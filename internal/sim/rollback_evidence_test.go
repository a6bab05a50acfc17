package sim

import (
	"maps"
	"slices"
	"testing"

	"github.com/frostfed/frostfed/crypto/memberkey"
	"github.com/frostfed/frostfed/internal/base/codec"
	"github.com/frostfed/frostfed/internal/protocols/consensus"
	"github.com/frostfed/frostfed/internal/protocols/replica"
	"github.com/frostfed/frostfed/protocols"
	"github.com/frostfed/frostfed/protocols/evidence"
	"github.com/frostfed/frostfed/protocols/membership"
	"github.com/frostfed/frostfed/protocols/module"
)

// A storedVote is a precommit from the certificate of a stored entry.
type storedVote struct {
	slot      uint64
	round     uint32
	hash      [32]byte
	signature [64]byte
}

func (v *storedVote) layout(c *codec.Codec) {
	c.Const(precommit)
	codec.Int(c, 8, &v.slot)
	codec.Int(c, 4, &v.round)
	c.Fixed(v.hash[:], v.signature[:])
}

// storedVotes returns one member's precommits from a node's database, by slot.
func storedVotes(n *Node, member int) map[int]storedVote {
	n.flush(len(n.deferred))
	votes := make(map[int]storedVote)
	for _, record := range n.disk.Shuffled(n.random) {
		slot, raw, ok := parseEntryRecord(record)
		if !ok {
			continue
		}
		v := storedVote{slot: uint64(slot), hash: memberkey.Hash("frostfed/v1/agreement entry", raw)}
		var signers protocols.Members
		codec.Read(record.Value, func(c *codec.Codec) { // The result is ignored, because the entry follows.
			codec.Int(c, 4, &v.round)
			c.Fixed(signers[:])
			for i := range member + 1 {
				if signers.Has(i) {
					c.Fixed(v.signature[:])
				}
			}
		})
		if signers.Has(member) {
			votes[slot] = v
		}
	}
	return votes
}

// doubleVotes returns the direct operation that accuses a member of voting on both branches of the log, or nil.
func doubleVotes(committee module.Committee, member int, lost, kept map[int]storedVote, end int) []byte {
	var votes []storedVote
	for _, slot := range slices.Sorted(maps.Keys(lost)) {
		if v, ok := kept[slot]; ok && slot < end && v.round == lost[slot].round && v.hash != lost[slot].hash {
			votes = append(votes, v, lost[slot])
		}
	}
	if len(votes) < 4 {
		return nil
	}

	accused := committee.Members[member]
	fault := protocols.Fault{Kind: consensus.FaultRepeatedDoubleVote}
	fault.Proof = codec.Write(func(c *codec.Codec) {
		codec.Bytes(c, 1, &accused)
		for _, v := range votes[:4] {
			v.layout(c)
		}
	})
	found, _ := evidence.FromCommittee(committee, fault)
	return codec.Write(func(c *codec.Codec) {
		const opProof = 6
		c.Const(opProof)
		codec.Bytes(c, 1, &accused)
		codec.Bytes(c, 1, &fault.Kind)
		c.Fixed(found.Bytes())
	})
}

// newBranch returns a funded federation with bonds. Worlds are deterministic, so two of them start from the same log,
// and one can play the entries that the other has lost.
func newBranch(t *testing.T) *World {
	w := New(t, Config{Founders: 5, IgnoreAlerts: true, Funds: &Funds{Bonds: true}})
	w.Settle()
	w.Fund()
	w.checkOnlySafety()
	return w
}

// rejoinAndForce restarts all members as restored, and forces some of them to vote.
func rejoinAndForce(w *World, forced []*Node) {
	members := w.Members()
	invitation := members[1].invite()
	for _, n := range members {
		n.Stop()
	}
	for _, n := range members {
		n.isRestored = true
		n.hadOldDisk = true
		n.invitation = invitation
		n.Start()
	}
	w.Run(Minute)

	for _, n := range forced {
		n.forceVoting()
	}
	w.Until("the restores end", Hour, func() bool {
		return !slices.ContainsFunc(members, func(n *Node) bool { return n.Core.Replica.IsRestored() })
	})
}

// TestLostEntriesConvictNobody follows "All members were rolled back" in docs/operations/force-voting.md. A member that
// kept the lost entries then uses their certificates to prove double votes against everyone else.
func TestLostEntriesConvictNobody(t *testing.T) {
	needMockCrypto(t)
	lost, w := newBranch(t), newBranch(t)
	for range 10 {
		lost.Post(lost.Nodes[0], 10)
		lost.Run(2 * Second)
	}

	committee, members := w.Committee(), w.Members()
	rejoinAndForce(w, members[1:])
	w.Rotate()
	w.Until("the next committee begins", Hour, func() bool { return w.Committee().Number > committee.Number })
	end := w.Entries()

	accuser := members[0]
	var accusations [][]byte
	for i := 1; i < len(members); i++ {
		if a := doubleVotes(committee, i, storedVotes(lost.Members()[0], i), storedVotes(accuser, i), end); a != nil {
			accusations = append(accusations, a)
		}
	}
	if len(accusations) == 0 {
		t.Fatal("the two branches have no conflicting votes")
	}

	w.Run(Minute)
	for _, directOp := range accusations {
		accuser.try(func() (replica.Ticket, error) {
			return accuser.Core.Replica.Submit(accuser.Now(), membership.Name, directOp)
		})
	}
	w.Run(Minute)

	escrow := w.economy.escrow
	for _, n := range members[1:] {
		if escrow.hasCause(n, membership.Cheated) {
			t.Errorf("honest %v was convicted (member: %t, bonded: %t)", n, n.IsMember(), escrow.hasBond(n))
		}
	}
}
