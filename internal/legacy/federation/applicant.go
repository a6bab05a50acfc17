package federation

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/frostfed/frostfed/internal/codec"
	"github.com/frostfed/frostfed/internal/legacy/epoch"
	"github.com/frostfed/frostfed/internal/legacy/evidence"
	"github.com/frostfed/frostfed/internal/legacy/membership"
	"github.com/frostfed/frostfed/protocols"
)

// An applicant belongs to no epoch. It knows one, whose members it asked to admit it,
// and hears from them
//
//   - that it is to take part in making the next key. It believes what f+1 members
//     signed, of whom one at least is honest. Their signatures stand in the log of the epoch, so
//     one member that it can reach is enough;
//   - the descriptor of the next epoch. It believes that when the chain shows it: the
//     transaction that ended the epoch it knows pays to the scripts of the next one,
//     which commit to the descriptor.
//
// Then it goes on as a member. Both notices come again whenever it connects.
//
// A reorganisation may undo that epoch, and the members make another one. So it listens to the members that it asked until
// its first epoch is final.
//
//	struct { uint8 kind = 9; uint32 epoch; uint32 slot; opaque ceremony[32]; uint8 threshold;
//	         uint8 least; Participant participants<1..128>; uint8 guests<1..128>; uint8 excluded<0..128>;
//	         Signature signatures[f+1]; } Invitation;
//	struct { opaque peer<1..64>; opaque host[33]; } Participant;
//	struct { uint8 member; opaque signature[64]; } Signature;    // ascending
//	struct { uint8 kind = 10; opaque descriptor<..>; } Next;
//
// A signature is by the host key of a member of the epoch before, over invitationTag, the
// context of that epoch, and the invitation from epoch to excluded. In the log it follows wordVouch and
// the first bytes of the context of the key generation.
const (
	noticeInvitation = 9
	noticeNext       = 10

	wordVouch = membership.WordOther + 3

	invitationTag = "frostfed/v1/invitation"
)

// maxNext bounds the descriptors that an applicant checks for one member: each takes thousands of operations on the
// curve, and an honest one has another only when a transition that was sealed can never confirm.
const maxNext = 64

// applicant holds what an applicant heard. It is kept in memory only: members resend it.
type applicant struct {
	asked   *era // the epoch whose members are to admit it
	next    map[protocols.NodeID]*epoch.Epoch
	checked map[protocols.NodeID]int // descriptors
	passed  bool                     // PassedOver or EpochUnknown was said
	lost    bool                     // the members no longer say who is in the next epoch
}

func (b *bonded) resumeApplicant(asked *era) {
	b.applicant = &applicant{asked: asked, next: make(map[protocols.NodeID]*epoch.Epoch), checked: make(map[protocols.NodeID]int)}
}

// applies reports whether this node waits for others to admit it.
func (b *bonded) applies() bool { return b.applicant != nil && b.applicant.asked == b.acting }

// invites reports whether an era is a key generation to which this member invites applicants.
func (c *Core) invites(e *era) bool {
	return e.alive() && e.making != nil && len(e.making.guests) > 0 && c.bonded.machine != nil && c.acting.host != nil && e.number == c.acting.number+1
}

// vouchers returns how many members of an epoch must sign an invitation.
func (e *era) vouchers() int { return protocols.ReadyAmplification(e.n()) }

// invite has this member sign the invitation to a key generation, and sends it to the applicants as soon as enough members have.
func (b *bonded) invite(now protocols.Time, e *era) {
	if !b.invites(e) || e.making.invited {
		return
	}
	b.acting.log.outdated = true
	if invitation := b.signedInvitation(e); invitation != nil {
		e.making.invited = true
		for _, i := range e.making.guests {
			b.notify(now, e.members[i], invitation)
		}
	}
}

// signedInvitation returns the invitation with the signatures that the log holds, or nil while they are too few.
func (b *bonded) signedInvitation(e *era) []byte {
	need, body := b.acting.vouchers(), e.invitation()
	var said []membership.Word
	for _, w := range b.acting.log.state.Words() {
		if bytes.HasPrefix(w.Text, e.vouching()) {
			said = append(said, w)
		}
	}
	if len(said) < need {
		return nil // before it costs verifications
	}
	signatures := make(map[int][]byte)
	for _, w := range said {
		signature := w.Text[len(e.vouching()):]
		if len(signatures) < need && b.verifier(b.acting)(b.acting.members[w.Author], b.acting.invitationPreimage(body), signature) {
			signatures[w.Author] = signature
		}
	}
	if len(signatures) < need {
		return nil
	}
	return encodeInvitation(body, signatures)
}

func encodeInvitation(body []byte, signatures map[int][]byte) []byte {
	out := append([]byte{noticeInvitation}, body...)
	for _, i := range slices.Sorted(maps.Keys(signatures)) {
		out = append(append(out, byte(i)), signatures[i]...)
	}
	return out
}

// vouching is how words begin that sign the invitation to a key generation.
func (e *era) vouching() []byte { return append([]byte{wordVouch}, e.tag[:]...) }

// vouch returns such a word of this member. It is always the same.
func (b *bonded) vouch(e *era) []byte {
	signature, err := b.acting.host.Sign(b.acting.invitationPreimage(e.invitation()), [32]byte{})
	if err != nil {
		panic(fmt.Sprintf("federation: sign an invitation: %v", err)) // the key has signed before
	}
	return append(e.vouching(), signature[:]...)
}

func (e *era) invitationPreimage(invitation []byte) []byte {
	return slices.Concat([]byte(invitationTag), e.context[:], invitation)
}

// invitation returns the bytes of an invitation that members sign.
func (e *era) invitation() []byte {
	participants := e.scope.Members()
	return codec.Write(func(f *codec.Codec) { e.formInvitation(f, &participants) }) // a scope was checked
}

func (e *era) formInvitation(f *codec.Codec, participants *[]evidence.Participant) {
	e.formCeremony(f)
	codec.List(f, 1, participants, func(p *evidence.Participant) { p.Form(f) })
	codec.Bytes(f, 1, &e.making.guests)
	codec.Bytes(f, 1, &e.making.excluded)
}

// sendNext shows the descriptor of the next epoch to somebody who joins with it.
func (b *bonded) sendNext(now protocols.Time, to protocols.NodeID, next *epoch.Epoch) {
	if b.peers[to] != nil && next.MemberByPeer(string(to)) >= 0 {
		b.notify(now, to, encodeNext(&next.Descriptor))
	}
}

func encodeNext(d *epoch.Descriptor) []byte { return slices.Concat([]byte{noticeNext}, d.Bytes()) }

// introduce begins a conversation, after a connection or when the other end has lost the last one. It
// repeats what an applicant, or a member that also invites it, must know.
func (c *Core) introduce(now protocols.Time, to protocols.NodeID) {
	c.sendHello(now, to)
	b := c.bonded
	if b == nil || b.machine == nil {
		return
	}
	for e := range c.live() {
		if !c.invites(e) || !e.guest(to) {
			continue
		}
		if invitation := b.signedInvitation(e); invitation != nil {
			c.notify(now, to, invitation)
		}
	}
	if _, guest := b.guests[to]; !guest {
		return
	}
	if c.acting.state != nil {
		b.sendNext(now, to, c.acting.state.Epoch)
	}
	if sealed := b.machine.Next(); sealed != nil {
		b.sendNext(now, to, sealed.Next)
	}
}

// invitationSignature is one below an invitation.
type invitationSignature struct {
	member int // of the epoch that invites
	sig    [64]byte
}

// takeInvitation takes what a member says about a key generation.
func (b *bonded) takeInvitation(now protocols.Time, out *Effects, from protocols.NodeID, raw []byte) error {
	m := new(making)
	made := &era{making: m}
	var participants []evidence.Participant
	var signatures []invitationSignature
	valid := codec.Read(raw, func(f *codec.Codec) {
		made.formInvitation(f, &participants)
		codec.Items(f, &signatures, func(s *invitationSignature) {
			codec.Int(f, 1, &s.member)
			f.Fixed(s.sig[:])
		})
	})
	n := len(participants)
	if !valid || n == 0 || n > protocols.MaxMembers || made.t == 0 || made.t > n || m.least > n || slices.ContainsFunc(slices.Concat(m.guests, m.excluded), func(i byte) bool { return int(i) >= n }) {
		return errNotice
	}
	if b.applicant == nil {
		return nil // late
	}
	asked := b.applicant.asked
	if asked.scope.Index(from) < 0 || made.number != asked.number+1 {
		return nil
	}
	if slices.ContainsFunc(b.eras, func(e *era) bool { return e.making != nil && e.number == made.number && e.making.slot > m.slot }) {
		return nil // it was given up
	}
	if len(signatures) != asked.vouchers() {
		return errNotice
	}
	signed, last := asked.invitationPreimage(raw[:len(raw)-65*len(signatures)]), -1
	for _, s := range signatures {
		if s.member <= last || s.member >= asked.n() || !b.verifier(asked)(asked.members[s.member], signed, s.sig[:]) {
			return errNotice
		}
		last = s.member
	}
	before := len(b.eras)
	b.generate(now, out, made.number, made.t, m, participants)
	if len(b.eras) > before {
		out.Out = append(out.Out, Invited{Epoch: made.number, Ceremony: m.id})
	}
	if p := b.keys.proposals[m.id]; p != nil {
		b.exclude(now, out, p, m.id, protocols.Map(m.excluded, func(i byte) protocols.NodeID { return participants[i].Peer }))
	}
	// Key generations that were given up: at most the last one is waited for.
	for _, e := range slices.Clone(b.eras) {
		if e.making != nil && e.making.id != m.id && !b.hasKey(e) {
			b.close(now, out, e)
		}
	}
	return nil
}

var errDescriptor = errors.New("invalid epoch descriptor")

// takeNext takes what a member says about the next epoch. It convinces when the chain
// shows it.
func (b *bonded) takeNext(from protocols.NodeID, raw []byte) error {
	a := b.applicant
	if a == nil || a.asked.scope.Index(from) < 0 {
		return nil
	}
	state := a.asked.state
	if old := a.next[from]; old != nil && bytes.Equal(old.Descriptor.Bytes(), raw) || a.checked[from] == maxNext {
		return nil
	}
	a.checked[from]++
	d, err := epoch.Decode(raw)
	if err != nil {
		return errDescriptor
	}
	if d.Number != state.Number+1 {
		return nil // of an epoch that came before or after
	}
	next, err := epoch.New(*d)
	if err == nil && next.Previous == state.Hash() && next.PreviousThread != state.ThreadOutPoint() {
		return nil // one of us has not seen yet that a reorganisation brought another variant of this epoch, see findVariant
	}
	if err != nil || state.Follow(next) != nil {
		return errDescriptor
	}
	a.next[from] = next
	b.look()
	return nil
}

// applicantStep looks whether the chain ended the epoch that was asked.
func (b *bonded) applicantStep(out *Effects) {
	a := b.applicant
	state := a.asked.state
	b.ledger.Watch(state.ThreadOutPoint())
	thread, ok := b.tip().Output(state.ThreadOutPoint())
	if !ok || !thread.Spent() {
		return
	}
	if e := b.eraOfEpoch(state.Number + 1); e != nil && e.state.TxID == thread.SpentBy && b.machine.Knows(e.number) {
		return // this one admitted it
	}
	for _, id := range slices.Sorted(maps.Keys(a.next)) {
		next := a.next[id]
		begun, ok := b.outcome(next, thread.SpentBy)
		if !ok {
			continue
		}
		if next.MemberByPeer(string(b.cfg.Self)) >= 0 {
			a.lost = false
			b.becomeMember(out, begun)
		} else if !a.passed {
			a.passed = true
			out.Out = append(out.Out, PassedOver{Epoch: next.Number})
		}
		return
	}
	if !a.passed && b.final(thread.SpentAt) {
		a.passed, a.lost = true, true
		out.Out = append(out.Out, EpochUnknown{Epoch: state.Number, TxID: thread.SpentBy})
	}
}
