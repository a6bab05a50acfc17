package federation

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"github.com/frostfed/frostfed/internal/codec"
	"github.com/frostfed/frostfed/internal/legacy/dkg"
	"github.com/frostfed/frostfed/internal/legacy/epoch"
	"github.com/frostfed/frostfed/internal/legacy/evidence"
	"github.com/frostfed/frostfed/internal/legacy/membership"
	"github.com/frostfed/frostfed/protocols"
)

// This file opens and closes eras of a federation with terms.
//
//	key generation:  opened when a batch is decided, or on invitation;
//	                 closed when nobody waits for it and no key came of it
//	epoch:           opened when it acts; closed, together with the key generation
//	                 that its key is from, when the next one is final
//
// A member that opens an era announces it, and the others resend their messages:
//
//	struct { uint8 kind = 8; opaque context[32]; } Opened;
const noticeOpened = 8

// Kinds of era records.
const (
	recordFounding = 0
	recordEpoch    = 1
	recordCeremony = 2
)

func (b *bonded) epochEra(state *epoch.State) (*era, error) {
	scope, err := evidence.EpochScope(b.cfg.Charter, &state.Descriptor)
	if err != nil {
		return nil, err
	}
	e := newEra(b.next, scope, state.Threshold, b.cfg.Self)
	e.number, e.state = state.Number, state
	return e, nil
}

// add takes an era among the open ones, durably.
func (b *bonded) add(out *Effects, e *era) {
	b.eras = append(b.eras, e)
	b.next = max(b.next, e.seq+1)
	b.saveEra(out, e)
	if b.acting == nil || b.acting.state == nil && e.state != nil {
		b.acting = e
	}
}

func eraKey(seq int) string { return fmt.Sprintf("E/%06d", seq) }

func epochRecord(s *epoch.State) func(*codec.Codec) {
	return func(f *codec.Codec) {
		f.Const(recordVersion)
		f.Const(recordEpoch)
		s.Form(f)
	}
}

// formCeremony says which key generation an era is.
func (e *era) formCeremony(f *codec.Codec) {
	codec.Int(f, 4, &e.number)
	codec.Int(f, 4, &e.making.slot)
	f.Fixed(e.making.id[:])
	codec.Int(f, 1, &e.t, &e.making.least)
}

func (b *bonded) ceremonyEra(e *era) func(*codec.Codec) {
	return func(f *codec.Codec) {
		f.Const(recordVersion)
		f.Const(recordCeremony)
		e.formCeremony(f)
		codec.Bytes(f, 1, &e.making.guests)
		evidence.Form(f, b.cfg.Charter, &e.scope)
	}
}

func foundingRecord(f *codec.Codec) {
	f.Const(recordVersion)
	f.Const(recordFounding)
}

func (b *bonded) saveEra(out *Effects, e *era) {
	record := foundingRecord
	if e.state != nil {
		record = epochRecord(e.state)
	} else if !e.making.founding {
		record = b.ceremonyEra(e)
	}
	b.save(out, eraKey(e.seq), record)
}

func (b *bonded) loadEra(seq int, value []byte) error {
	if b.eraBySeq(seq) != nil {
		return errRecord
	}
	state, made := new(epoch.State), &era{making: new(making)}
	var e *era
	switch {
	case codec.Read(value, foundingRecord):
		e = b.foundingEra(seq)
	case codec.Read(value, epochRecord(state)):
		var err error
		if e, err = b.epochEra(state); err != nil {
			return err
		}
		e.seq = seq
	case codec.Read(value, b.ceremonyEra(made)):
		e = newEra(seq, made.scope, made.t, b.cfg.Self)
		e.number, e.making = made.number, made.making
		if slices.ContainsFunc(e.making.guests, func(i byte) bool { return int(i) >= e.n() }) {
			return errRecord
		}
	default:
		return errRecord
	}
	b.eras = append(b.eras, e)
	b.next = max(b.next, seq+1)
	b.meet()
	return nil
}

// link puts together epochs and their keys, after a restart or when one begins.
func (b *bonded) link() {
	for _, e := range b.eras {
		if e.state != nil {
			b.acting = e // the newest, until the chain says otherwise
			b.linkKey(e)
		}
	}
}

// linkKey gives an epoch its key, and reports whether it did: the epoch may have it already, or this
// member may still wait for its part of it.
func (b *bonded) linkKey(e *era) bool {
	k := b.keyMade(e.state.Key)
	if k == nil || k.era == e {
		return false
	}
	root, err := b.cfg.Addresses.NewKey(b.network, e.state.Key, epoch.ChainCode(e.state.Key, e.state.Hash()))
	if err != nil {
		panic(fmt.Sprintf("federation: the key of an epoch that was checked: %v", err))
	}
	k.era, k.root, k.known, e.birth = e, root, root.Remembering(), k.signer
	b.watchAhead(k)
	return true
}

// open begins an era while this process runs.
func (b *bonded) open(now protocols.Time, out *Effects, e *era) error {
	b.add(out, e)
	b.meet()
	if err := b.begin(now, out, e, nil); err != nil {
		return err
	}
	b.announce(now, out, e)
	return nil
}

func (e *era) encodeOpened() []byte { return append([]byte{noticeOpened}, e.context[:]...) }

// announce tells the members of an era that it is open here, and asks them to repeat
// what they said in it.
func (c *Core) announce(now protocols.Time, out *Effects, e *era) {
	if e.alive() {
		c.notifyAll(now, e, e.encodeOpened())
	}
	c.tellContacts(out)
}

// takeOpened repeats to a member what it could not take before. It costs us much
// more than it, so not more often than a connection that comes and goes would.
func (c *Core) takeOpened(now protocols.Time, out *Effects, from protocols.NodeID, raw []byte) error {
	if len(raw) != 32 {
		return errNotice
	}
	e := c.eraByContext([32]byte(raw))
	if !e.alive() || e.scope.Index(from) < 0 {
		return nil
	}
	if last, said := e.resynced[from]; said && now < last+helloPeriod {
		return nil
	}
	e.resynced[from] = now
	c.resyncEra(now, out, e, from)
	return nil
}

// tellContacts says with whom this member speaks, if that changed.
func (c *Core) tellContacts(out *Effects) {
	b := c.bonded
	if b == nil {
		return
	}
	for _, id := range slices.Sorted(maps.Keys(b.guests)) {
		if c.peers[id] == nil { // it was passed over, or has left
			delete(b.guests, id)
			c.persist(out, guestKey(id), nil)
		}
	}
	var now []Contact
	for _, id := range c.contacts {
		contact, guest := b.guests[id]
		if i := c.cfg.Charter.Index(id); i >= 0 && !guest {
			contact.Name, contact.Addrs = c.cfg.Charter.Cards[i].Name, c.cfg.Charter.Cards[i].Addrs
		}
		contact.ID, contact.Acting = id, c.acting.scope.Index(id) >= 0
		now = append(now, contact)
	}
	slices.SortFunc(now, func(a, b Contact) int { return cmp.Compare(a.ID, b.ID) })
	if !slices.EqualFunc(now, b.told, func(a, b Contact) bool {
		return a.ID == b.ID && a.Acting == b.Acting && a.Name == b.Name && slices.Equal(a.Addrs, b.Addrs)
	}) {
		b.told = now
		out.Out = append(out.Out, MembersChanged{Members: now})
	}
}

// closeKeygens closes key generations that nobody waits for, unless a transition to their key was decided: it may be mined yet.
func (b *bonded) closeKeygens(now protocols.Time, out *Effects, which func(e *era) bool) {
	sealed := b.machine.Decided()
	for e := range b.live() {
		if e.making != nil && !e.making.founding && which(e) && !slices.ContainsFunc(sealed, func(next *epoch.Epoch) bool {
			k := b.keyMade(next.Key)
			return k != nil && k.signer == e
		}) {
			b.close(now, out, e)
		}
	}
}

// startCeremony opens the era of a key generation. Those before it are over, though this member may have been away when that was decided.
func (b *bonded) startCeremony(now protocols.Time, out *Effects, event membership.StartCeremony) {
	b.closeKeygens(now, out, func(e *era) bool { return e.number == event.Epoch && e.making.id != event.ID })
	participants := make([]evidence.Participant, len(event.Participants))
	m := &making{id: event.ID, slot: event.Slot, least: event.MinMembers}
	for i, p := range event.Participants {
		participants[i] = evidence.Participant{Peer: p.Peer, Host: p.Host}
		if p.Card != nil {
			m.guests = append(m.guests, byte(i))
			guest := Contact{Name: p.Card.Name, Addrs: slices.Clone(p.Card.Addrs)} // a card that was checked
			b.guests[p.Peer] = guest
			b.save(out, guestKey(p.Peer), guest.form)
		}
	}
	b.generate(now, out, event.Epoch, event.Threshold, m, participants)
}

// generate makes the key of an epoch with those participants, unless it does already.
func (b *bonded) generate(now protocols.Time, out *Effects, number uint32, t int, m *making, participants []evidence.Participant) {
	scope, err := evidence.CeremonyScope(b.cfg.Charter, number, m.id, participants)
	if err != nil || scope.Index(b.cfg.Self) < 0 {
		return // a member that leaves has no part in it
	}
	if e := b.eraByContext(scope.Context()); e != nil {
		if e.alive() {
			b.invite(now, e)
			b.reportKey(now, out, e)
		}
		return
	}
	e := newEra(b.next, scope, t, b.cfg.Self)
	e.number, e.making = number, m
	if b.findHost(e) != nil {
		b.noKey(now, out, e, nil)
		return
	}
	if err := b.open(now, out, e); err != nil {
		panic(fmt.Sprintf("federation: open a key generation: %v", err)) // of randomness only: members were checked
	}
	b.invite(now, e)
	b.startMaking(now, out, e)
}

func (b *bonded) startMaking(now protocols.Time, out *Effects, e *era) {
	id := e.making.id
	if b.keys.proposals[id] == nil {
		p := &ceremony{Label: epochLabel(e.number), T: e.t, MinMembers: e.making.least, NoExclusion: e.making.founding,
			era: e, proposer: e.members[0], Birth: b.height()}
		p.since = b.unpaid(e, p.Birth)
		if begun := b.eraOfEpoch(e.number); begun != nil && !e.making.founding { // a member with an older disk makes the key again
			p.since = min(p.since, max(1, b.start(b.tip(), begun))-1)
		}
		b.keys.proposals[id] = p
		b.saveCeremony(out, id, p)
		out.Out = append(out.Out, KeyProposed{Ceremony: id, Label: p.Label, Proposer: p.proposer})
	}
	b.startKey(now, out, id, b.keys.proposals[id])
}

// keyIsThere passes a new key of an epoch to the founding or the machine of membership that waits for it. Its members
// have signed with it by then, before anything of value depends on it.
func (c *Core) keyIsThere(now protocols.Time, out *Effects, k *key) {
	if k.signer.making == nil {
		return
	}
	switch {
	case k.signer.making.founding && c.bonded.founding != nil:
		c.bonded.foundingStep(now, out)
	case c.bonded.machine != nil && !k.signer.making.founding:
		c.bonded.fromMembership(out, c.bonded.machine.KeyActive(k.ceremony, k.threshPK, k.participants))
	}
	c.bonded.approveTransitions(now, out)
}

// reportKey repeats what came of a key generation.
func (b *bonded) reportKey(now protocols.Time, out *Effects, e *era) {
	for _, k := range b.keys.sorted() {
		if k.signer == e && k.active && k.verification.done {
			b.keyIsThere(now, out, k)
		}
	}
	for _, s := range e.dkg.Sessions() {
		if s.Phase == dkg.PhaseFailed && s.Final {
			b.noKey(now, out, e, nil)
		}
	}
}

func (c *Core) noKey(now protocols.Time, out *Effects, e *era, culprits []protocols.NodeID) {
	if c.bonded != nil && c.bonded.machine != nil && e.making != nil && !e.making.founding {
		c.bonded.fromMembership(out, c.bonded.machine.KeyFailed(e.making.id, culprits))
	}
}

func (b *bonded) hasKey(e *era) bool {
	return slices.ContainsFunc(b.keys.sorted(), func(k *key) bool { return k.signer == e })
}

// eraFor returns the era of an epoch, or nil. It may have begun with another variant of the same transition. If there is an era of
// another epoch with the same number, a reorganisation made that impossible, and it is closed.
func (b *bonded) eraFor(now protocols.Time, out *Effects, state *epoch.State) *era {
	e := b.eraOfEpoch(state.Number)
	if e == nil {
		return nil
	}
	if e.state.Hash() == state.Hash() {
		if e.state.TxID != state.TxID {
			e.state = state
			b.saveEra(out, e)
		}
		return e
	}
	if k := b.keyMade(e.state.Key); k != nil {
		k.era = k.signer
	}
	b.close(now, out, e)
	return nil
}

// enter returns the era of an epoch that the chain shows, with its key. It opens the era if it is not open yet.
func (b *bonded) enter(now protocols.Time, out *Effects, state *epoch.State) *era {
	e := b.eraFor(now, out, state)
	if e == nil {
		var err error
		if e, err = b.epochEra(state); err != nil {
			panic(fmt.Sprintf("federation: an epoch that was verified: %v", err))
		}
		if err := b.open(now, out, e); err != nil {
			e.index = -1 // without its host key this member can only watch
		}
	}
	b.founding = nil
	k := b.keyMade(state.Key)
	unwatched := k != nil && k.era != e
	b.link()
	if unwatched {
		// Blocks that this member has read may pay it: the transition does, and after a
		// reorganisation payments may stand even before that.
		b.saveKey(out, k)
		b.rescan(out, k)
	}
	return e
}

// takeOver makes an epoch the current one.
func (b *bonded) takeOver(now protocols.Time, out *Effects, event membership.EpochActive) {
	if last := b.eraOfEpoch(event.State.Number - 1); event.State.Number > 0 && last != nil {
		b.keepPoolAddress(out, last.state.Epoch, cmp.Or(b.start(b.tip(), last), event.Height))
		b.watchPast(out, last.state.Epoch)
		for _, id := range slices.Sorted(maps.Keys(b.guests)) {
			if last.scope.Index(id) < 0 {
				b.sendNext(now, id, event.State.Epoch) // it joins, and may have heard last of another transition that was decided
			}
		}
	}
	b.alive, b.astray, b.since = true, false, event.Height
	e := b.enter(now, out, event.State)
	b.acting = e
	for _, id := range protocols.SortedIDs(b.signing) {
		if b.signing[id].slot < 0 { // the founding is done: no other variant of it is signed
			delete(b.signing, id)
			b.cancel(now, out, id)
		}
	}
	for _, o := range slices.Clone(b.eras) {
		// What an applicant waited at, or of an older disk. A member that left has shares of the epoch before, see awaitsSweep.
		if o.index < 0 && o != e && o != e.birth && !b.machine.Knows(o.number) && (o.number == 0 || !b.eraOfEpoch(o.number-1).alive()) {
			b.close(now, out, o)
		}
	}
	b.leaveBehind(now, out)
	out.Out = append(out.Out, EpochActive{Epoch: e.number, TxID: e.state.TxID, Height: event.Height, N: e.n(), T: e.t, Member: event.Member})
	b.tellContacts(out)
	b.chainChanged(now, out)
}

// eraseShares deletes all that an epoch left behind: what its members said, its keys,
// and the key generations that led to it or were given up for the next. Then the driver
// destroys the host key, from which the share could be computed again.
func (b *bonded) eraseShares(now protocols.Time, out *Effects, number uint32) {
	if b.awaitsSweep(number) {
		b.due[number] = true
		return
	}
	delete(b.due, number)
	if e := b.eraOfEpoch(number); e != nil {
		b.bury(out, e)
		b.eraseHost(out, e)
		birth := e.birth
		b.close(now, out, e)
		for _, o := range slices.Clone(b.eras) {
			// The next epoch may be over, too. And this member may still wait for its part of the key with which it began.
			needed := slices.ContainsFunc(b.eras, func(e *era) bool { return e.birth == o || e.state != nil && e.birth == nil && e.number == o.number })
			if o == birth || o.making != nil && o.number <= number+1 && !needed {
				b.close(now, out, o)
			}
		}
		b.tellContacts(out)
		out.Out = append(out.Out, EpochClosed{Epoch: number})
	}
	if gone, ok := b.erasing[number]; ok {
		out.Out = append(out.Out, gone)
		return
	}
	b.fromMembership(out, b.machine.Erased(number))
}

// eraseHost notes that the host key of an era is to be destroyed, unless a later epoch has the same one.
func (b *bonded) eraseHost(out *Effects, e *era) {
	if e.host == nil || slices.ContainsFunc(b.eras, func(o *era) bool {
		return o.number > e.number && o.host != nil && o.host.Public() == e.host.Public()
	}) {
		return
	}
	gone := EraseHostKey{e.number, e.hostNumber, e.host.Public()}
	b.erasing[e.number] = gone
	b.save(out, erasureKey(e.number), gone.form)
}

// HostKeyErased answers EraseHostKey: the key is gone.
func (c *Core) HostKeyErased(now protocols.Time, number uint32) (out Effects) {
	if c.bonded == nil || c.bonded.machine == nil {
		return out
	}
	if _, ok := c.bonded.erasing[number]; ok {
		delete(c.bonded.erasing, number)
		c.persist(&out, erasureKey(number), nil)
		c.bonded.fromMembership(&out, c.bonded.machine.Erased(number))
		c.run(now, &out)
	}
	return out
}

func erasureKey(number uint32) string { return fmt.Sprintf("z/%010d", number) }

func (e *EraseHostKey) form(f *codec.Codec) {
	f.Const(recordVersion)
	codec.Int(f, 4, &e.Number)
	f.Fixed(e.Public[:])
}

// close ends an era: its records are deleted, its keys and requests forgotten.
func (b *bonded) close(now protocols.Time, out *Effects, e *era) {
	for _, m := range b.sortedMessages() {
		if m.era == e {
			b.forgetMessage(now, out, m)
		}
	}
	if e.log != nil { // the next one has taken over what it still paid
		e.log = nil
		b.changedWishes()
	}
	for _, k := range b.keys.sorted() {
		if k.signer == e {
			b.dropKey(out, k)
		}
	}
	for _, id := range protocols.SortedIDs(b.keys.proposals) {
		if b.keys.proposals[id].era == e {
			delete(b.keys.proposals, id)
			b.persist(out, ceremonyKey(id), nil)
		}
	}
	maps.DeleteFunc(b.signing, func(_ [32]byte, s *signing) bool { return e.state != nil && s.slot >= 0 && s.epoch == e.number })
	for _, id := range protocols.SortedIDs(b.keys.asked) {
		if b.keys.asked[id].era == e {
			b.unask(out, id)
		}
	}
	for _, key := range slices.Sorted(maps.Keys(e.records)) {
		out.Persist = append(out.Persist, protocols.Record{Key: key})
	}
	b.persist(out, eraKey(e.seq), nil)
	if b.applicant != nil && b.applicant.asked == e {
		b.applicant = nil
	}
	b.eras = slices.DeleteFunc(slices.Clone(b.eras), func(o *era) bool { return o == e })
	e.echo, e.dkg, e.sign, e.host, e.road = nil, nil, nil, nil, nil
	b.meet()
	for _, id := range b.contacts {
		b.reachable(now, out, id, false) // it was perhaps over members of that era
	}
}

// dropKey forgets a key and its addresses, and with them its coins.
func (b *bonded) dropKey(out *Effects, k *key) {
	b.loseAll(out, k)
	maps.DeleteFunc(b.keys.scripts, func(_ string, w watch) bool { return w.key == k.id })
	delete(b.keys.keys, k.id)
	delete(b.keys.verifications, VerificationRequest(k.id))
	for _, index := range slices.Sorted(maps.Keys(k.addresses.issued)) {
		b.persist(out, issuedKey(k.id, index), nil)
	}
	kind := "a/"
	if k.public != nil {
		kind = "s/"
	}
	b.persist(out, kind+k.id.String(), nil)
}

func (c *Contact) form(f *codec.Codec) {
	f.Const(recordVersion)
	codec.Bytes(f, 1, &c.Name)
	codec.Items(f, &c.Addrs, func(addr *string) { codec.Bytes(f, 1, addr) })
}

func guestKey(id protocols.NodeID) string { return fmt.Sprintf("y/%x", string(id)) }
