package setupcode

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"math/bits"
	"slices"

	"github.com/frostfed/frostfed/crypto/memberkey"
	"github.com/frostfed/frostfed/internal/base/codec"
	"github.com/frostfed/frostfed/protocols"
	"github.com/frostfed/frostfed/protocols/membership"
)

// A Founder is one participant in a setup session. The caller sends [Founder.Query] to the session about once a second
// and passes each answer to [Founder.Handle]. The caller also drives the steps that involve the operator or the disk:
//
//   - Call Enter once Plan has returned the plan.
//   - Call Agree or Decline once Charter has returned the verification code and the operator has compared it.
//   - Call Adopt once Stage has reached Agreed and the charter has been saved.
type Founder struct {
	self, host protocols.NodeID
	secret     Secret
	random     func() [32]byte

	step   Step
	card   *membership.Card // nil before Enter
	rounds int              // number of calls to Enter

	// Copied from the session's latest answer. The plan can't change after Enter.
	plan  membership.Plan
	stage Step   // latest step that all founders have reached
	ahead uint32 // bit i is set if the founder in seat i is past stage

	// State of the current round. Each nonce is revealed for only one roster.
	nonce            [32]byte
	roster           roster              // nil before Revealed
	charter          *membership.Charter // nil before Revealed
	verificationCode string              // empty until all nonces are known
}

// NewFounder returns a Founder for the node self, which polls the session hosted by the peer host. random must return
// 32 fresh random bytes on every call.
func NewFounder(self, host protocols.NodeID, secret Secret, random func() [32]byte) *Founder {
	return &Founder{self: self, host: host, secret: secret, random: random}
}

// Query returns the next message to send to the session.
func (f *Founder) Query() []byte {
	q := query{step: f.step}
	if f.roster != nil {
		q.roster = f.roster.hash()
		q.nonce = f.nonce
	}
	if f.step == Entered {
		q.entry = f.entry()
	}
	return f.secret.seal(route{from: f.self, to: f.host}, q.layout)
}

func (f *Founder) entry() entry { return entry{f.card.Bytes(), commit(f.self, f.nonce)} }

// Handle processes an answer from the session. Any error is either [ErrAnswer] or wraps [ErrEnded].
func (f *Founder) Handle(raw []byte) error {
	var a answer
	if !f.secret.open(route{isAnswer: true, from: f.host, to: f.self}, raw, a.layout) {
		return ErrAnswer
	}
	if a.refusal.reason != nil {
		return a.refusal.err()
	}
	if f.step != Looking && !samePlan(a.plan, f.plan) {
		return deceptionError("the plan changed")
	}

	f.plan = a.plan
	f.stage = a.stage
	f.ahead = a.ahead

	switch f.step {
	case Entered:
		if a.roster != nil {
			return f.acceptRoster(a.roster)
		}
	case Revealed, Agreed:
		// If the session is collecting cards again or sent a different roster, it has discarded ours.
		if a.stage < Entered || a.roster != nil {
			return f.startOver()
		}
		if a.stage >= Revealed && f.verificationCode == "" {
			return f.computeVerificationCode(a.nonces)
		}
	case Looking, Adopted, Left, Declined:
	}
	return nil
}

func samePlan(a, b membership.Plan) bool {
	return bytes.Equal(
		codec.Write(func(c *codec.Codec) { planLayout(c, &a) }),
		codec.Write(func(c *codec.Codec) { planLayout(c, &b) }))
}

// acceptRoster builds the charter from the plan and the roster. Our next query will reveal the nonce.
func (f *Founder) acceptRoster(r roster) error {
	own := f.entry()
	isOwn := func(e entry) bool { return e.commitment == own.commitment && bytes.Equal(e.card, own.card) }
	if len(r) != f.plan.Founders || !slices.ContainsFunc(r, isOwn) {
		return deceptionError("the founder list has the wrong length or is missing this founder's card and commitment")
	}

	cards := make([]*membership.Card, len(r))
	for i, e := range r {
		var err error
		if cards[i], err = membership.DecodeCard(e.card); err != nil {
			return deceptionError(err.Error())
		}
	}
	charter, err := membership.NewCharter(f.plan.Name, f.plan.Network, cards, f.plan.Modules)
	if err != nil {
		return deceptionError(err.Error())
	}
	if !slices.Equal(charter.Founders, cards) {
		return deceptionError("the founders are in the wrong order")
	}

	f.step = Revealed
	f.roster = r
	f.charter = charter
	return nil
}

// computeVerificationCode checks every nonce against its commitment and derives the verification code.
func (f *Founder) computeVerificationCode(nonces [][32]byte) error {
	if len(nonces) != len(f.roster) {
		return deceptionError("nonces are missing")
	}

	id := f.charter.ID()
	rosterHash := f.roster.hash()
	transcript := slices.Concat(id[:], rosterHash[:])
	for i, card := range f.charter.Founders {
		if commit(card.NodeID(), nonces[i]) != f.roster[i].commitment {
			return deceptionError(card.Name + "'s nonce does not match its commitment")
		}
		transcript = append(transcript, nonces[i][:]...)
	}

	// Reduce the hash to eight decimal digits, in two groups of four.
	hash := memberkey.Hash(tagVerificationCode, transcript)
	digits := binary.BigEndian.Uint64(hash[:]) % 1e8
	f.verificationCode = fmt.Sprintf("%04d %04d", digits/1e4, digits%1e4)
	return nil
}

// startOver resubmits this founder's card with a fresh nonce after the session has discarded its roster.
func (f *Founder) startOver() error {
	if f.rounds == maxRounds {
		return refusal{reason: ErrUnsteady}.err()
	}
	f.Enter(f.card)
	return nil
}

// Enter submits this founder's card, along with a commitment to a fresh nonce.
func (f *Founder) Enter(card *membership.Card) {
	f.step = Entered
	f.card = card
	f.rounds++

	// Every round needs a new nonce. An attacker who knew it in advance could search for a roster that produces the
	// verification code they want.
	f.nonce = f.random()
	f.roster = nil
	f.charter = nil
	f.verificationCode = ""
}

// Agree records that the operator confirmed the verification code. It does nothing if there isn't one yet.
//
// A new round changes the code, so the caller must make sure that Charter still returns the one the operator saw.
func (f *Founder) Agree() {
	if f.step == Revealed && f.verificationCode != "" {
		f.step = Agreed
	}
}

// Decline records that the operator's verification code or list of names doesn't match another founder's. This ends the
// session for everyone.
func (f *Founder) Decline() { f.step = Declined }

// Adopt records that this founder has saved the charter.
func (f *Founder) Adopt() { f.step = Adopted }

// Leave records that this founder is giving up. It reports whether the caller should send one more [Founder.Query] to
// notify the session.
func (f *Founder) Leave() bool {
	if f.step == Looking || f.step >= Adopted {
		return false
	}
	f.step = Left
	return true
}

// Step returns this founder's progress.
func (f *Founder) Step() Step { return f.step }

// Stage returns the latest step that all founders have reached.
func (f *Founder) Stage() Step { return f.stage }

// Plan returns the plan chosen by the starter, or the zero value before the first answer.
func (f *Founder) Plan() membership.Plan { return f.plan }

// Charter returns the charter and the verification code for the operators to compare, such as "1234 5678". The charter
// is nil until all founders have revealed their nonces.
func (f *Founder) Charter() (charter *membership.Charter, verificationCode string) {
	if f.verificationCode == "" {
		return nil, ""
	}
	return f.charter, f.verificationCode
}

// Waiting returns how many founders have moved past Stage. Once the roster is known, it also returns the names of those
// that haven't.
func (f *Founder) Waiting() (done int, missing []string) {
	if f.charter != nil && f.stage >= Entered && f.stage < Adopted {
		for i, card := range f.charter.Founders {
			isAhead := f.ahead&(1<<i) != 0 || (card.NodeID() == f.self && f.step > f.stage)
			if !isAhead {
				missing = append(missing, card.Name)
			}
		}
	}
	return bits.OnesCount32(f.ahead), missing
}
