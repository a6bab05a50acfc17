package federation

import (
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/crypto/memberkey"
	"github.com/frostfed/frostfed/internal/hint"
	"github.com/frostfed/frostfed/internal/legacy/epoch"
	"github.com/frostfed/frostfed/internal/legacy/evidence"
	"github.com/frostfed/frostfed/internal/legacy/federation/treasury"
	"github.com/frostfed/frostfed/internal/legacy/membership"
	"github.com/frostfed/frostfed/internal/policy"
	"github.com/frostfed/frostfed/protocols"
)

// A federation whose charter has terms changes its members. Package membership decides
// how; the Core does what it asks for: it makes keys in eras of their own, signs transitions with the epoch's key, watches the
// chain, and opens and closes eras.
//
// What the members say to each other about it, and what they decide, stands in the log of the epoch:
// the machine folds that, and says what this member adds.
//
// Before the first epoch acts here there is no machine of membership: founders make
// the first epoch (founding.go), an applicant waits to be part of one (applicant.go).

// memberPrefix is in front of the records of the machine of membership.
const memberPrefix = "n"

// EpochRecords is the prefix of records that every member of an epoch has.
const EpochRecords = memberPrefix + "/"

// Errors of commands about membership.
var (
	ErrNoTerms  = hint.New("the members of this federation never change: its charter has no terms", "'frostfed charter new --bond' makes one that has")
	ErrEpochKey = hint.New("coins of this federation belong to the key of its epoch", "'frostfed address new' without a key uses it")
	ErrKeyDying = hint.New("the epoch of this key is ending", "take an address of the next epoch's key when that has begun")
	ErrKeyYoung = hint.New("the epoch of this key has only just begun, and a reorganisation might undo it permanently", "try again in a few blocks")

	ErrNotFounded  = hint.New("the first epoch has not begun", "'frostfed epoch' shows what the founders are waiting for")
	ErrNotAdmitted = hint.New("this node is not a member yet", "'frostfed epoch' shows what the members answered")

	ErrNoMember        = hint.New("the evidence convicts somebody who is no longer a member", "'frostfed epoch' lists who is")
	ErrEvidenceForeign = hint.New("the evidence is about another federation", "it convicts nobody of this one")
	ErrEvidenceOld     = hint.New("the evidence is too old, or names a key that is not the member's", "members judge what was signed in the last epoch or later")
)

// EpochRule is the rule by which members do not spend what the transition to the next
// epoch takes along, once that is decided.
const EpochRule policy.Rule = "epoch_ends"

// bonded is the part of a Core that only a federation with terms has.
type bonded struct {
	*Core
	machine   *membership.Machine // nil before this member belongs to an epoch
	founding  *founding           // nil when the first epoch acts
	applicant *applicant          // nil for members, once the epoch that admitted them is final

	alive   bool // there is a current epoch
	astray  bool // a transaction that is not known here ended it
	since   bitcoin.Height
	watched []wire.OutPoint         // by the machine
	signing map[[32]byte]*signing   // transitions, by the request that has them signed
	erasing map[uint32]EraseHostKey // host keys that the driver is to destroy, by epoch
	due     map[uint32]bool         // epochs whose shares wait for coins to be moved
	past    map[string]pastEpoch    // receive addresses of epochs of whose keys this member has no share, by script
	foreign map[uint32]bool         // those of these epochs in which it never had one
	lost    map[wire.OutPoint]strayCoin
	former  formerPool
	guests  map[protocols.NodeID]Contact // of those that are not in the charter
	rounds  int                          // of showing the chain to the machine, in this input
	steady  bitcoin.Height               // from which on silence is counted; 0: this member is cut off
	next    int                          // seq of the next era
	told    []Contact
	votes   map[membership.ID]int // on each proposal, when the operator was last told

	founders   [][64]byte  // signatures of the founding
	foundingTx *wire.MsgTx // signed
}

func newBonded(c *Core) *bonded {
	return &bonded{Core: c, signing: make(map[[32]byte]*signing), erasing: make(map[uint32]EraseHostKey), due: make(map[uint32]bool),
		past: make(map[string]pastEpoch), foreign: make(map[uint32]bool), lost: make(map[wire.OutPoint]strayCoin), guests: make(map[protocols.NodeID]Contact)}
}

// signing is a transition that is being signed.
type signing struct {
	epoch         uint32
	slot, variant int // of the machine; -1 in the founding
	transition    *epoch.Transition
	approved      bool
}

// making describes the purpose of an era that generates the key of an epoch.
type making struct {
	founding bool
	id       [32]byte // of the ceremony
	slot     int      // of the epoch before, in which members decided on it
	least    int      // members
	guests   []byte   // indices of participants that are members of no epoch
	excluded []byte   // volatile: indices of participants that are excluded
	invited  bool     // volatile: the guests have their newest invitation
}

func epochLabel(number uint32) string { return fmt.Sprint(epochPrefix, number) }

const epochPrefix = "epoch-"

func (c *Core) terms() *membership.Terms { return c.cfg.Charter.Terms }

func (b *bonded) memberConfig() membership.Config {
	return membership.Config{Self: b.cfg.Self, Charter: b.cfg.Charter, Policy: b.cfg.Admit,
		Host: func(number uint32) (membership.Signer, error) { return b.cfg.HostKey(number) }}
}

// startBonded brings back the machine of membership, or what comes before it.
func (b *bonded) startBonded(now protocols.Time, out *Effects, records []protocols.Record) (resume func(), err error) {
	if len(records) > 0 {
		machine, fx, err := membership.Restore(b.memberConfig(), records)
		if err != nil {
			return nil, fmt.Errorf("restore membership: %w", err)
		}
		b.machine = machine
		if next := b.eraOfEpoch(b.eras[0].number + 1); b.eras[0].state != nil && b.eras[0].index < 0 && next != nil && next.index >= 0 {
			b.resumeApplicant(b.eras[0])
		}
		return func() { b.fromMembership(out, fx) }, nil
	}
	if len(b.eras) == 0 && b.cfg.Start != nil {
		return b.startAt(out, b.cfg.Start)
	}
	if len(b.eras) == 0 {
		e := b.foundingEra(0)
		if e.index < 0 {
			return nil, fmt.Errorf("%w: this member is not in the charter, and knows no epoch to begin with", ErrConfig)
		}
		b.add(out, e)
	}
	if b.eras[0].making != nil && b.eras[0].making.founding {
		b.founding = newFounding()
		return func() {
			if b.eras[0].alive() {
				b.startMaking(now, out, b.eras[0])
				b.foundingStep(now, out)
			}
		}, nil
	}
	b.resumeApplicant(b.eras[0])
	return func() {}, nil
}

// startAt begins with an epoch that the driver has verified: as one of its members, as a founder that is no longer
// a member, or as somebody who wants to be one of the next.
func (b *bonded) startAt(out *Effects, state *epoch.State) (resume func(), err error) {
	if state.Federation != [32]byte(b.id) || state.Terms != b.terms().Terms {
		return nil, fmt.Errorf("%w: the epoch to begin with is of another charter", ErrConfig)
	}
	e, err := b.epochEra(state)
	if err != nil {
		return nil, err
	}
	b.add(out, e)
	b.watchEarlier(out, b.cfg.Past)
	if e.index < 0 && b.cfg.Charter.Index(b.cfg.Self) < 0 {
		b.resumeApplicant(e)
		return func() {}, nil
	}
	machine, fx, err := membership.New(b.memberConfig(), state)
	if err != nil {
		return nil, err
	}
	b.machine = machine
	return func() { b.fromMembership(out, fx) }, nil
}

type memberEffects = protocols.Effects[membership.Event]

func (b *bonded) fromMembership(out *Effects, fx memberEffects) {
	for _, r := range fx.Persist {
		r.Key = memberPrefix + "/" + r.Key
		out.Persist = append(out.Persist, r)
	}
	out.Faults = append(out.Faults, fx.Faults...)
	postAll(b.Core, nil, fx.Out)
	if b.acting.log != nil {
		b.acting.log.outdated = true // the machine may have something to say
	}
}

// maxRounds bounds how often the machine is shown the same chain, as each time it may want to watch more outputs. The
// rest waits for the next block.
const maxRounds = 4

// onMembership acts on an event of the machine.
func (b *bonded) onMembership(now protocols.Time, out *Effects, event membership.Event) {
	switch event := event.(type) {
	case membership.Watch:
		b.watched = event.OutPoints
		b.watchOutputs()
		if b.rounds++; b.rounds < maxRounds {
			b.look()
		}
	case membership.StartCeremony:
		b.startCeremony(now, out, event)
	case membership.StopCeremony:
		b.closeKeygens(now, out, func(e *era) bool { return e.making.id == event.ID })
		b.tellContacts(out)
	case membership.SignTransition:
		b.signTransition(now, out, &signing{epoch: event.Epoch, slot: event.Slot, variant: event.Variant, transition: event.Transition})
		for _, id := range slices.Sorted(maps.Keys(b.guests)) {
			b.sendNext(now, id, event.Transition.Next)
		}
	case membership.SendTx:
		out.Out = append(out.Out, SubmitTx{Tx: event.Tx})
	case membership.EpochActive:
		b.takeOver(now, out, event)
	case membership.EpochUndone:
		b.alive = false
		out.Out = append(out.Out, EpochUndone{Epoch: event.Epoch})
	case membership.EpochOver:
		b.alive = false
	case membership.EraseShares:
		b.eraseShares(now, out, event.Epoch)
	case membership.Unknown:
		b.alive, b.astray = false, true // its bonds and coins were spent by a transaction we do not know
		// The epoch may have been over before it ever acted here. A founder that lost its disk learns from the others how it
		// founded the federation, and an applicant that was away how it was admitted; meanwhile the next epoch began. In the
		// epoch's log the others tell how it ended. When they have forgotten that, Behind asks for proofs.
		b.acting = b.enter(now, out, event.State)
		out.Out = append(out.Out, EpochUnknown{Epoch: event.State.Number, TxID: event.TxID})
	}
}

// transitionTag separates the IDs under which the members sign transitions from those that proposers of requests can
// choose.
const transitionTag = "frostfed/v1/transition"

// signTransition starts signing all inputs of a transition. The machine of membership, or the founders' agreement,
// approved it: no policy is asked.
func (b *bonded) signTransition(now protocols.Time, out *Effects, s *signing) {
	txid := s.transition.Spend.TxID()
	id := memberkey.Hash(transitionTag, b.id[:], txid[:])
	if b.signing[id] == nil {
		b.signing[id] = s
	}
	b.approveTransitions(now, out)
}

// approveTransitions hands over those whose key is there.
func (b *bonded) approveTransitions(now protocols.Time, out *Effects) {
	for _, id := range protocols.SortedIDs(b.signing) {
		s := b.signing[id]
		k := b.signingKey(s)
		if s.approved || k == nil || !k.active || !k.signer.alive() {
			continue
		}
		s.approved = true
		b.fromSign(now, out, k.signer, k.signer.sign.Approve(now, id, k.id, inputs(s.transition.Spend)))
	}
}

func (c *Core) signsTransition(id [32]byte) bool {
	return c.bonded != nil && c.bonded.signing[id] != nil
}

// signingKey is the key under which the inputs of a transition lie.
func (b *bonded) signingKey(s *signing) *key {
	if s.slot < 0 {
		return b.keyMade(s.transition.Next.Key) // the founding spends deposits under its own key
	}
	if e := b.eraOfEpoch(s.epoch); e != nil {
		return b.keyMade(e.state.Key)
	}
	return nil
}

// keyMade finds the key of an epoch, whose era may not be open yet.
func (b *bonded) keyMade(pub [33]byte) *key {
	return protocols.Find(b.keys.sorted(), func(k *key) bool { return k.threshPK == pub && k.signer.making != nil })
}

func (b *bonded) transitionSigned(now protocols.Time, out *Effects, id [32]byte, signatures [][]byte) {
	s := b.signing[id]
	delete(b.signing, id)
	sigs := bip340(signatures)
	if s.slot < 0 {
		b.foundingSigned(out, s.transition, sigs)
		return
	}
	if b.machine == nil {
		return
	}
	fx, err := b.machine.Signed(s.epoch, s.slot, s.variant, sigs)
	if err != nil && !errors.Is(err, membership.ErrEpoch) {
		// Each signature verified under the key this member computed.
		panic(fmt.Sprintf("federation: signatures verify but the transition does not: %v", err))
	}
	b.fromMembership(out, fx)
}

// taken reports whether a transition that was decided takes an output along. Payments leave it
// alone.
func (c *Core) taken(o wire.OutPoint) bool {
	if c.bonded == nil || c.bonded.machine == nil {
		return false
	}
	next := c.bonded.machine.Next()
	return next != nil && slices.ContainsFunc(next.Sweep, func(coin bitcoin.Coin) bool { return coin.OutPoint == o })
}

// hear takes what the log of an epoch says: about keys, and for the machine of membership. All members
// hear the same words in the same order.
func (l *log) hear(now protocols.Time, out *Effects) {
	for words := l.state.Words(); l.heard < len(words); l.heard++ {
		w := words[l.heard]
		switch {
		case w.Author == membership.All:
		case l.era.making != nil:
			l.core.bonded.founderSaid(out, l.era.members[w.Author], w.Text)
			l.core.look()
		case w.Text[0] == wordKey:
			l.core.ceremonyProposed(now, out, l.era, l.era.members[w.Author], w.Text[1:])
		case w.Text[0] == wordVouch:
			for e := range l.core.live() {
				if e.making != nil {
					l.core.bonded.invite(now, e)
				}
			}
		case w.Text[0] == wordAccuse:
			for _, id := range protocols.SortedIDs(l.core.keys.proposals) {
				l.takeAccusation(now, out, w, id)
			}
		}
	}
	if l.core.bonded != nil && l.core.bonded.machine != nil && l.era.state != nil {
		l.core.bonded.fromMembership(out, l.core.bonded.machine.Heard(l.era.number, l.state.Words()))
	}
}

// Change implements treasury.View.
func (v *sight) Change() ([]byte, bool) {
	c, l := v.log.core, v.log
	if c.bonded == nil {
		return nil, true
	}
	if v.blind || c.bonded.machine == nil || !c.bonded.alive || l.era != c.acting || c.rereading() || !c.bonded.settledOutputs() {
		return nil, false
	}
	chain := c.bonded.chainUpTo(v.chain)
	chain.FeeRate, chain.Paying = l.state.FeeRate(), v.paying()
	chain.Handover = func() ([32]byte, bool) {
		left := l.state.Handover()
		return treasury.HandoverID(left), left != nil
	}
	if k := c.bonded.keyMade(l.era.state.Key); k != nil && k.era == l.era {
		chain.Coins = v.movable(k)
	}
	return c.bonded.machine.Decide(chain), true
}

// paying reports whether a payment waits for a block.
func (v *sight) paying() bool {
	mined := make(map[treasury.DebtID]bool)
	for _, a := range v.log.state.Live() {
		o, ok := v.chain.Output(a.Inputs[0])
		mined[a.Debt] = mined[a.Debt] || ok && o.Spent() && o.SpentBy == a.TxID
	}
	return slices.Contains(slices.Collect(maps.Values(mined)), false)
}

// Ending implements treasury.View.
func (v *sight) Ending() bool {
	b, e := v.log.core.bonded, v.log.era
	return b != nil && b.machine != nil && e.state != nil && b.machine.Ending(e.number)
}

// ending reports whether an epoch is about to end, or has: then its addresses are
// no longer given out.
func (c *Core) ending(e *era) bool {
	if c.bonded == nil || e.state == nil {
		return false
	}
	return e != c.acting || !c.bonded.alive || c.bonded.machine == nil || c.bonded.machine.Ending(e.number)
}

// young reports whether the current epoch has fewer confirmations than a deposit needs. If its transition became impossible,
// coins of strangers would be left at a key that nobody uses, so nobody gets an address of it yet. The first epoch does not
// act before it is that deep.
func (c *Core) young() bool {
	return c.bonded != nil && c.acting.number > 0 && c.confirmations(c.bonded.since) < int(c.terms().Depth)
}

// accusations lists the proofs that this member holds against members of the current epoch, as
// others can judge them.
func (b *bonded) accusations() (out []membership.Accusation) {
	for _, h := range b.proofs.sorted() {
		if b.liable(h) {
			out = append(out, membership.Accusation{Member: h.Culprit, Class: h.class(), Evidence: h.ID})
		}
	}
	return out
}

// tellProposals says which open proposals are new, and on which somebody voted.
func (l *log) tellProposals(now protocols.Time, out *Effects) {
	b := l.core.bonded
	if b == nil || b.machine == nil || l.era != l.core.acting {
		return
	}
	votes := make(map[membership.ID]int)
	for _, p := range b.machine.View().Proposals {
		id, count := p.Proposal.ID(), len(p.Approved)+len(p.Rejected)
		votes[id] = count
		before, known := b.votes[id]
		if p.Open && (!known || count > before) {
			out.Out = append(out.Out, ProposalChanged{Proposal: p, Members: l.era.state.Members, T: l.era.t})
		}
	}
	b.votes = votes
	b.askWhy(now)
}

// class returns the class of the misconduct, on which the penalty depends.
func (h *heldProof) class() epoch.Class {
	if h.source == evidence.Echo {
		return epoch.Equivocation
	}
	return epoch.Fault
}

// member runs a command on the machine.
func (c *Core) member(now protocols.Time, f func(m *membership.Machine) (memberEffects, error)) (out Effects, _ error) {
	if c.bonded == nil {
		return out, ErrNoTerms
	}
	switch {
	case c.Founding():
		return out, ErrNotFounded
	case c.bonded.machine == nil:
		return out, ErrNotAdmitted
	}
	fx, err := f(c.bonded.machine)
	c.bonded.fromMembership(&out, fx)
	c.look()
	c.run(now, &out)
	return out, err
}

// Apply takes the application of a stranger (membership.Application.Bytes). It is kept
// in memory, so applicants send it again now and then.
func (c *Core) Apply(now protocols.Time, application []byte) (Effects, error) {
	return c.member(now, func(m *membership.Machine) (memberEffects, error) { return m.Apply(application) })
}

// Leave asks to leave with the next transition; the bond is then refunded.
func (c *Core) Leave(now protocols.Time) (Effects, error) {
	return c.member(now, func(m *membership.Machine) (memberEffects, error) { return m.Leave() })
}

// Renew asks for a new epoch with the same members before its time.
func (c *Core) Renew(now protocols.Time) (Effects, error) {
	return c.member(now, func(m *membership.Machine) (memberEffects, error) { return m.Renew() })
}

// Expel asks the others to remove the member that a proof held here convicts; its ID may be
// shortened.
func (c *Core) Expel(now protocols.Time, id string) (Effects, error) {
	h, err := c.proofs.find(id)
	if err != nil {
		return Effects{}, err
	}
	return c.expel(now, h)
}

// ExpelByFile is Expel with a proof that others found, in a file that EvidenceFile made.
func (c *Core) ExpelByFile(now protocols.Time, file []byte) (Effects, error) {
	e, err := evidence.Parse(file)
	if err != nil {
		return Effects{}, err
	}
	if e.Scope.Charter().ID() != c.id {
		return Effects{}, ErrEvidenceForeign
	}
	h, err := c.judgeProof(e.Scope, e.Source, e.Proof)
	if err != nil {
		return Effects{}, err
	}
	return c.expel(now, h)
}

func (c *Core) expel(now protocols.Time, h *heldProof) (out Effects, _ error) {
	fx, err := c.member(now, func(m *membership.Machine) (memberEffects, error) {
		var none memberEffects
		i := c.acting.scope.Index(h.Culprit)
		switch {
		case c.acting.state == nil || i < 0:
			return none, ErrNoMember
		case !c.liable(h):
			return none, ErrEvidenceOld // nobody else could judge it either
		case c.proofs[h.ID] == nil:
			c.keepProof(&out, h, c.cfg.Self)
		}
		return m.Expel(c.acting.state.Members[i].Bond, h.class(), h.ID)
	})
	out.Append(fx)
	return out, err
}

// ErrProposalAmbig reports a shortened ID that fits several proposals.
var ErrProposalAmbig = hint.New("more than one proposal matches", "give more digits of the ID")

// Vote approves or rejects a proposal; its ID may be shortened.
func (c *Core) Vote(now protocols.Time, prefix string, approve bool) (Effects, error) {
	return c.member(now, func(m *membership.Machine) (memberEffects, error) {
		var found []membership.ID
		for _, p := range m.View().Proposals {
			if id := p.Proposal.ID(); abbreviates(prefix, id) {
				found = append(found, id)
			}
		}
		id, err := protocols.Only(found, membership.ErrUnknown, ErrProposalAmbig)
		if err != nil {
			return memberEffects{}, err
		}
		return m.Vote(id, approve)
	})
}
