package poolstate

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"slices"

	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/base/codec"
	"github.com/frostfed/frostfed/pool"
	"github.com/frostfed/frostfed/protocols/module"
)

// This file keeps a member from approving a payday while its operator is voting to correct one of the payday's rewards.
// Approving it would make the disputed table final (spec pool-6).

// A Correction is an operator's standing vote for a reward's next balance table.
type Correction struct {
	reward   wire.OutPoint
	revision int
	table    pool.BalanceTable
}

func (c *Correction) candidate() *candidate {
	return &candidate{reward: c.reward, revision: c.revision, answer: newAnswer(c.reward, c.revision, c.table), vote: c}
}

func layoutCorrections(c *codec.Codec, list *[]*Correction) {
	codec.Items(c, list, func(item **Correction) {
		vote := codec.New(c, item)
		bitcoin.LayoutOutPoint(c, &vote.reward)
		codec.Int(c, 4, &vote.revision)
		codec.List(c, 4, (*[]pool.Account)(&vote.table), func(a *pool.Account) {
			codec.Bytes(c, 1, &a.ID)
			codec.Int(c, 8, &a.Amount)
			codec.Int(c, 4, &a.Credited)
		})
	})
}

// Corrections returns the operator's standing votes. They're immutable, so the driver can compare the pointers to
// detect a change. It must store a change before it sends any more messages.
func (r *Reactor) Corrections() []*Correction {
	var list []*Correction
	for _, c := range r.candidates {
		if c.vote != nil {
			list = append(list, c.vote)
		}
	}
	return list
}

// RestoreCorrections takes the last result of [Reactor.Corrections] before a restart. Call it before Start.
func (r *Reactor) RestoreCorrections(list []*Correction) {
	for _, vote := range list {
		r.setCandidate(vote.candidate())
	}
}

// EncodeCorrections serializes corrections, preceded by a checksum.
func EncodeCorrections(list []*Correction) []byte {
	body := codec.Write(func(c *codec.Codec) { layoutCorrections(c, &list) })
	sum := sha256.Sum256(body)
	return slices.Concat(sum[:], body)
}

// DecodeCorrections decodes the output of [EncodeCorrections].
func DecodeCorrections(data []byte) ([]*Correction, error) {
	body := data[min(len(data), sha256.Size):]
	if sum := sha256.Sum256(body); !bytes.HasPrefix(data, sum[:]) {
		return nil, errors.New("wrong checksum")
	}

	var list []*Correction
	err := codec.Parse(body, func(c *codec.Codec) { layoutCorrections(c, &list) })
	return list, err
}

// ProposedRewards returns the open payday proposal's rewards whose tables can still change.
func (m *Module) ProposedRewards() []wire.OutPoint {
	var rewards []wire.OutPoint
	proposed, _ := m.payday(m.openProposal) // With no open proposal, we get the zero payday, which has no inputs.
	for _, op := range proposed.inputs {
		if input, ok := m.record(op); ok && input.state == pool.Provisional {
			rewards = append(rewards, input.reward)
		}
	}
	return rewards
}

// HasCorrection reports whether the log shows that a member's operator is voting for a reward's next table. It's false
// if pool nodes compute that table, because their reports look the same.
func (m *Module) HasCorrection(reward wire.OutPoint, member module.MemberID) bool {
	w, ok := m.reward(reward)
	return ok && !w.isAutomatic() && slices.ContainsFunc(w.reports, func(r Report) bool { return r.Member == member })
}

var errLostTable = errors.New("your vote stands, but can't help decide a table until you repeat " +
	"'frostfed pool correct', because this node has lost its copy; to end the vote, pass --withdraw")

// hasLostTable reports whether the log has a vote from this member's operator that the member knows nothing about, as
// after a restore. Only the operator may end such a vote (spec pool-6).
func (r *Reactor) hasLostTable(reward wire.OutPoint, self module.MemberID) bool {
	i, found := r.findCandidate(reward)
	isKnown := found && (r.candidates[i].vote != nil || r.candidates[i].isWithdrawn)
	return !isKnown && r.state.HasCorrection(reward, self)
}

// IsCorrecting reports whether this member's operator has a standing vote for a reward's next table.
func (r *Reactor) IsCorrecting(reward wire.OutPoint, self module.MemberID) bool {
	if r.state.HasCorrection(reward, self) {
		return true
	}

	// The vote may not have reached the log yet, or may look like a pool node's report there.
	i, found := r.findCandidate(reward)
	if !found || r.candidates[i].vote == nil {
		return false
	}
	_, isCurrent := r.current(r.candidates[i])
	return isCurrent
}

// disputedReward returns a reward in the proposed payday that this member's operator is voting to correct.
func (r *Reactor) disputedReward(self module.MemberID) (wire.OutPoint, bool) {
	for _, op := range r.state.ProposedRewards() {
		if r.IsCorrecting(op, self) {
			return op, true
		}
	}
	return noOutPoint, false
}

// Retractions takes back a yes vote that this member cast before its operator disputed one of the payday's rewards.
func (r *Reactor) Retractions() []module.ProposalID {
	if r.retractsPayday {
		return []module.ProposalID{r.state.openProposal}
	}
	return nil
}
