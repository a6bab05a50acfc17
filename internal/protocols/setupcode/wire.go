package setupcode

import (
	"github.com/frostfed/frostfed/crypto/memberkey"
	"github.com/frostfed/frostfed/internal/base/codec"
	"github.com/frostfed/frostfed/protocols"
	"github.com/frostfed/frostfed/protocols/membership"
)

const (
	// MaxFounders is the maximum number of founders in a setup session, chosen so that an answer fits in 60 KiB. Larger
	// federations are created from a charter file.
	MaxFounders = 32

	// maxRounds limits how many times the founders can start over, since every round gives an attacker another chance.
	maxRounds = 6

	tagCommitment       = "frostfed/v1/founding/commitment"
	tagRoster           = "frostfed/v1/founding/roster"
	tagVerificationCode = "frostfed/v1/founding/check"
)

// A Step is a founder's progress through setup. The values are part of the wire format.
type Step uint8

// A founder goes through Looking to Adopted in order, unless it ends early with Left or Declined.
const (
	Looking  Step = iota // asking for the plan
	Entered              // has sent its card and commitment
	Revealed             // has the roster and has revealed its nonce
	Agreed               // its operator confirmed the verification code
	Adopted              // has saved the charter
	Left                 // has stopped
	Declined             // its operator rejected the verification code
)

// An entry is a founder's card and its commitment to a nonce.
type entry struct {
	card       []byte
	commitment [32]byte
}

func (e *entry) layout(c *codec.Codec) {
	codec.Bytes(c, 2, &e.card)
	c.Fixed(e.commitment[:])
}

// commit returns a founder's commitment to its nonce. It covers the founder's ID so that others can't copy it.
func commit(id protocols.NodeID, nonce [32]byte) [32]byte {
	return memberkey.Hash(tagCommitment, nonce[:], []byte(id))
}

// A roster lists every founder's entry, in charter order.
type roster []entry

func (r *roster) layout(c *codec.Codec) {
	codec.List(c, 1, (*[]entry)(r), func(e *entry) { e.layout(c) })
}

func (r roster) hash() [32]byte { return memberkey.Hash(tagRoster, codec.Write(r.layout)) }

// A query is a message from a founder to the session. Every query carries the founder's entire state, so lost or
// duplicate queries are harmless.
type query struct {
	step   Step
	roster [32]byte // hash of the founder's roster, or zero if it doesn't have one
	entry  entry    // set for Entered
	nonce  [32]byte // set for Revealed, Agreed and Adopted
}

func (q *query) layout(c *codec.Codec) {
	codec.Int(c, 1, &q.step)
	c.Check(q.step <= Declined)
	c.Fixed(q.roster[:])
	switch q.step {
	case Entered:
		q.entry.layout(c)
	case Revealed, Agreed, Adopted:
		c.Fixed(q.nonce[:])
	case Looking, Left, Declined:
	}
}

// An answer is the session's reply to a query.
type answer struct {
	refusal refusal // why the founder can't continue; zero if it can
	plan    membership.Plan
	stage   Step       // latest step that all founders have reached
	ahead   uint32     // bit i is set if the founder in seat i is past stage
	roster  roster     // empty if it isn't fixed yet or the founder already has it
	nonces  [][32]byte // in roster order; empty until all are revealed
}

func (a *answer) layout(c *codec.Codec) {
	a.refusal.layout(c)
	planLayout(c, &a.plan)
	codec.Int(c, 1, &a.stage)
	codec.Int(c, 4, &a.ahead)
	a.roster.layout(c)
	codec.List(c, 1, &a.nonces, func(nonce *[32]byte) { c.Fixed(nonce[:]) })
	c.Check(a.stage <= Adopted && checkPlan(a.plan) == nil)
}

func planLayout(c *codec.Codec, plan *membership.Plan) {
	codec.Bytes(c, 1, &plan.Name)
	codec.Bytes(c, 1, &plan.Network)
	codec.Int(c, 1, &plan.Founders)
	codec.List(c, 1, &plan.Modules, func(spec *membership.ModuleSpec) {
		codec.Bytes(c, 1, &spec.Name)
		codec.Int(c, 4, &spec.Version)
		codec.Bytes(c, 2, &spec.Params)
	})
}
