package consensus

import (
	"errors"
	"fmt"

	"github.com/frostfed/frostfed/internal/base/codec"
	"github.com/frostfed/frostfed/protocols"
)

// A member that signs two conflicting votes can help fork the log, but its own signatures give it away. The machine
// stores the first such pair from each peer. If it sees a second pair in a different slot, it reports both as a proof
// of misbehavior that anyone can verify.

// ErrNoProof means that the input to [VerifyDoubleVotes] isn't a valid proof.
var ErrNoProof = errors.New("invalid double-vote proof")

// A doubleVote is two votes for different entries that have the same member, kind, slot and round.
type doubleVote [2]vote

func (d *doubleVote) slot() uint64 { return d[0].slot }

func (d *doubleVote) layout(c *codec.Codec) {
	d[0].layout(c)
	d[1].layout(c)
	c.Check(d[0].conflicts(&d[1]))
}

// A doubleVoteProof is the proof for FaultRepeatedDoubleVote. In the notation of [message], it's encoded as:
//
//	culprit u8+bytes | vote | vote | vote | vote
type doubleVoteProof struct {
	culprit       protocols.NodeID
	first, second doubleVote // in different slots
}

func (p *doubleVoteProof) layout(c *codec.Codec) {
	codec.Bytes(c, 1, &p.culprit)
	p.first.layout(c)
	p.second.layout(c)
	c.Check(p.first.slot() != p.second.slot())
}

// reportDoubleVote reports a verified double vote. Double voting in a single slot doesn't count as proof of
// misbehavior, because an operator can cause it by accident before the double-vote guard stops the member. A double
// vote in a second slot completes the proof (spec consensus-12).
func (m *Machine) reportDoubleVote(member int, d doubleVote, out *Effects) {
	p := &m.peers[member]
	id := m.cfg.Members[member]
	if p.doubleVote == nil {
		p.doubleVote = &d
		m.saveDoubleVote(member, out)
	}
	if p.doubleVote.slot() == d.slot() {
		out.Blame(id, FaultDoubleVote, fmt.Sprintf("in slot %d", d.slot()))
		return
	}

	proof := doubleVoteProof{culprit: id, first: *p.doubleVote, second: d}
	out.Faults = append(out.Faults, protocols.Fault{
		Culprit: id,
		Kind:    FaultRepeatedDoubleVote,
		Detail:  fmt.Sprintf("in slots %d and %d", proof.first.slot(), proof.second.slot()),
		Proof:   codec.Write(proof.layout),
	})
}

// VerifyDoubleVotes verifies the Proof of a [FaultRepeatedDoubleVote] fault for the given committee and returns the
// node that signed the votes. It doesn't check that the culprit was a member. Errors wrap [ErrNoProof].
func VerifyDoubleVotes(
	committeeID [32]byte, proof []byte, verify protocols.Verify,
) (culprit protocols.NodeID, err error) {
	var p doubleVoteProof
	if !codec.Read(proof, p.layout) {
		return "", fmt.Errorf("%w: expected conflicting votes in two slots", ErrNoProof)
	}
	for _, v := range []vote{p.first[0], p.first[1], p.second[0], p.second[1]} {
		if !v.signedBy(committeeID, p.culprit, verify) {
			return "", fmt.Errorf("%w: invalid signature", ErrNoProof)
		}
	}
	return p.culprit, nil
}
