//go:build legacy

package federation

import (
	"bytes"
	"errors"
	"maps"
	"os"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/crypto/memberkey"
	"github.com/frostfed/frostfed/internal/legacy/dkg"
	"github.com/frostfed/frostfed/internal/legacy/epoch"
	"github.com/frostfed/frostfed/internal/legacy/evidence"
	"github.com/frostfed/frostfed/internal/legacy/membership"
	"github.com/frostfed/frostfed/protocols"
	"github.com/frostfed/frostfed/protocols/acked"
	"github.com/frostfed/frostfed/protocols/echo"
)

// A stranger joins, and helps to pay.
func TestJoin(t *testing.T) {
	t.Parallel()
	w := foundedClub(t, 4)
	w.earn(w.people[0], 500_000)
	id := w.payout("before", 50_000)
	w.settled(w.people[1], id, StateSigned)
	w.mine(1)
	w.settled(w.people[1], id, StateConfirmed)
	p := w.apply(10)
	w.until("epoch 1 acts with five", 40, func() bool { return w.acts(1) && len(w.members()) == 5 })
	votes := 0 // that the events have told of
	for _, d := range w.people[0].out {
		if c, ok := d.(ProposalChanged); ok && c.Proposal.Proposal.Kind == membership.Join {
			if c.T != 3 || len(c.Members) != 4 || votes > 0 && len(c.Proposal.Approved) <= votes {
				t.Errorf("after %d votes: %+v", votes, c)
			}
			votes = len(c.Proposal.Approved)
		}
	}
	if votes < 3 {
		t.Errorf("the operator saw %d votes for the applicant", votes)
	}
	if v, _ := p.core.Membership(); v.Role != RoleMember || len(v.State.Members) != 5 {
		t.Fatalf("%+v", v)
	}
	coins := p.core.Coins()
	if i := slices.IndexFunc(p.core.Keys(), func(k KeyView) bool { return len(coins) > 0 && k.ID == coins[0].Key }); i < 0 {
		t.Error("a coin of no key")
	} else if d, err := p.core.Keys()[i].Root.Derive(coins[0].Path); err != nil || !bytes.Equal(d.Script, w.output(coins[0].OutPoint, w.height()).Script) {
		t.Errorf("the chain has another address for it than %s, %v", d.Address, err)
	}
	w.kill(w.people[0]) // t is 4: with one of the old members down the newcomer must sign
	id = w.payout("after", 50_000)
	w.settled(p, id, StateSigned)
	w.mine(1)
	w.settled(p, id, StateConfirmed)
	w.start(w.people[0])
	w.run()
	w.until("shares of epoch 0 are gone", 12, func() bool {
		for _, o := range w.people[:4] {
			if !o.erased[0] {
				return false
			}
		}
		return true
	})
	for _, o := range w.people {
		w.clean(o)
	}
}

// No miner takes the transition until the applicant can have its deposit back, and it takes
// it. The members go on without it, blame nobody, have the coins that they had, and pay what had to wait.
func TestDepositIsTakenBack(t *testing.T) {
	t.Parallel()
	w := foundedClub(t, 4)
	w.earn(w.people[0], 500_000)
	withhold(w, func(SubmitTx) bool { return true })
	state := w.state()
	eve := w.apply(10)
	w.until("the transition is signed", 20, func() bool {
		v, _ := w.people[0].core.Membership()
		return v.Stage == membership.Signed
	})
	waiting := w.payout("while it waits", 50_000)
	out := state.Deposit(eve.card.Bond)
	a, err := membership.DecodeApplication(state.Hash(), eve.plea)
	w.must(err)
	x, err := epoch.NewExit(out, a.Deposit, a.Value+w.charter.Terms.EntryFee, refundScript(eve.id), bitcoin.PerVByte(2))
	w.must(err)
	tx, err := x.Sign(&keysOf(t, eve.id, 0).Bond, [32]byte{})
	w.must(err)
	w.until("the deposit is free", 40, func() bool { return w.chain.Submit(t.Context(), tx) == nil })
	w.mine(1)
	w.after = nil
	w.until("epoch 1 acts", 40, func() bool { return w.acts(1) })
	if s := w.state(); len(s.Members) != 4 || len(s.Changes) != 0 || w.paidTo(refundScript(eve.id)) == 0 {
		t.Errorf("%d members, changes %+v", len(s.Members), s.Changes)
	}
	for _, p := range w.members() { // the key that was made with the applicant is no key of an epoch
		if keys := p.core.Keys(); len(keys) != 2 || keys[0].Label != "epoch-0" || keys[1].Label != "epoch-1" {
			t.Errorf("%s has %d keys", p.card.Name, len(keys))
		}
		if got, err := Rehearse(p.cfg, p.Disk.Records()); err != nil || len(got) != 2 || got[0].Err != nil || got[1].Err != nil {
			t.Errorf("%s: %+v, %v", p.card.Name, got, err)
		}
	}
	id := w.payout("after", 50_000)
	w.until("both lists are paid", 10, func() bool { return w.confirmed(waiting) && w.confirmed(id) })
	w.paidOnce("while it waits", "after")
}

// A member shows an applicant one descriptor after the other. Each takes time to check, so
// soon all that it sends is ignored; the others are heard all the same.
func TestDescriptorsWithoutEnd(t *testing.T) {
	t.Parallel()
	w := foundedClub(t, 4)
	core, state := w.apply(10).core, w.state()
	liar, honest := w.people[0].cfg.Self, w.people[1].cfg.Self
	next := state.Successor(w.people[0].card.Host, 3, state.Members, nil)
	show := func(from protocols.NodeID, raw []byte) bool {
		err := core.bonded.takeNext(from, raw)
		return err == nil && core.bonded.applicant.next[from] != nil
	}
	for range maxNext {
		if show(liar, nil) {
			t.Fatal("nothing is taken for a descriptor")
		}
	}
	if show(liar, next.Bytes()) {
		t.Error("no end to what is checked")
	}
	for range 2 * maxNext { // the same one again is no work
		if !show(honest, next.Bytes()) {
			t.Fatal("an honest member is not heard")
		}
	}
	if n := core.bonded.applicant.checked[honest]; n != 1 {
		t.Errorf("checked %d times", n)
	}
}

// Somebody joins who can reach nobody but the last of a line: keys are made and payouts
// signed among members most of whom have no connection.
func TestJoinOverMembers(t *testing.T) {
	if !*full {
		t.Skip("takes long; -full runs it")
	}
	t.Parallel()
	w := newClubOn(t, func(a, b *person) bool {
		low, high := min(a.id, b.id), max(a.id, b.id)
		return high-low == 1 || high == 10 && low == 3
	}, 4)
	w.found()
	w.earn(w.people[0], 500_000)
	p := w.apply(10)
	w.until("epoch 1 acts with five", 60, func() bool { return w.acts(1) && len(w.members()) == 5 })
	id := w.payout("over the line", 50_000)
	w.settled(p, id, StateSigned)
	if r := p.core.Route(w.people[0].cfg.Self); r.Direct || len(r.Hops) != 3 || !r.Sealed {
		t.Errorf("%+v", r)
	}
	w.mine(1)
	w.settled(p, id, StateConfirmed)
}

// An applicant takes part in what f+1 members signed, whoever hands that over, and in
// nothing that came before.
func TestInvitation(t *testing.T) {
	t.Parallel()
	w := foundedClub(t, 4)
	p := w.apply(10)
	w.cut[p] = true
	w.connect()
	inviter := w.people[0].core
	var made *era
	w.until("a key is to be made with it", 60, func() bool {
		for _, e := range inviter.eras {
			if inviter.invites(e) {
				made = e
			}
		}
		return made != nil
	})
	signed := func(body []byte, by ...int) []byte {
		out := slices.Clone(body)
		for _, i := range by {
			core := w.find(inviter.acting.members[i]).core
			signature, err := core.signAsHost(core.acting)(core.acting.invitationPreimage(body))
			w.must(err)
			out = append(append(out, byte(i)), signature[:]...)
		}
		return out
	}
	later := *made
	later.making = &making{id: [32]byte{1}, slot: made.making.slot + 1, least: made.making.least, guests: made.making.guests}
	body, news := made.invitation(), later.invitation()
	changed := signed(body, 0, 1)
	changed[4+4+32]-- // the threshold
	for _, r := range []struct {
		name string
		raw  []byte
		err  error
		in   [32]byte // the key generation it then has part in
	}{
		{"of nobody", body, errNotice, [32]byte{}},
		{"of one", signed(body, 1), errNotice, [32]byte{}},
		{"of one, twice", signed(body, 1, 1), errNotice, [32]byte{}},
		{"of one that says to be two", append(signed(body, 1), append([]byte{2}, signed(nil, 1)[1:]...)...), errNotice, [32]byte{}},
		{"of more than needed", signed(body, 0, 1, 2), errNotice, [32]byte{}},
		{"changed", changed, errNotice, [32]byte{}},
		{"of two", signed(body, 1, 3), nil, made.making.id},
		{"of two others", signed(body, 0, 2), nil, made.making.id},
		{"to a later one", signed(news, 0, 2), nil, later.making.id},
		{"to the one before", signed(body, 1, 3), nil, later.making.id},
	} {
		var out Effects
		if err := p.core.bonded.takeInvitation(w.Now, &out, inviter.cfg.Self, r.raw); !errors.Is(err, r.err) {
			t.Errorf("%s: %v", r.name, err)
		}
		var in [32]byte
		for _, e := range p.core.eras {
			if e.making != nil {
				in = e.making.id
			}
		}
		if in != r.in {
			t.Errorf("%s: has part in %x, want %x", r.name, in, r.in)
		}
	}
	fewer := later
	fewer.making = &making{id: later.making.id, slot: later.making.slot, least: later.making.least, guests: later.making.guests,
		excluded: []byte{byte(made.scope.Index(w.people[3].cfg.Self))}}
	var out Effects
	w.must(p.core.bonded.takeInvitation(w.Now, &out, inviter.cfg.Self, signed(fewer.invitation(), 0, 2)))
	e := p.core.eras[len(p.core.eras)-1]
	if all := e.dkg.Sessions(); len(all) != 2 {
		t.Errorf("%d attempts at a key; it was told that a participant is excluded", len(all))
	}
}

// refunded finds what a transition paid to somebody that went.
func (w *club) refunded(id byte) bitcoin.Sat {
	w.Helper()
	bond := keysOf(w, id, 0).Bond.Public()
	refund := epoch.Refund(bitcoin.Regtest, [32]byte(bond[1:]))
	return w.paidTo(refund.Script)
}

// paidTo is what all blocks pay to a script.
func (w *club) paidTo(script []byte) (sum bitcoin.Sat) {
	for _, b := range w.blocks {
		for _, tx := range b.Transactions {
			for _, o := range tx.TxOut {
				if bytes.Equal(o.PkScript, script) {
					sum += bitcoin.Sat(o.Value)
				}
			}
		}
	}
	return sum
}

// A member leaves and has its bond back; the others pay without it, from coins that the
// transition took along.
func TestLeave(t *testing.T) {
	t.Parallel()
	w := foundedClub(t, 5)
	w.earn(w.people[0], 500_000)
	leaver := w.people[2]
	w.do(leaver, func(c *Core) (Effects, error) { return c.Leave(w.Now) })
	w.until("epoch 1 acts with four", 40, func() bool { return w.acts(1) && len(w.members()) == 4 })
	if got := w.refunded(leaver.id); got != epoch.MinBond {
		t.Errorf("refund of %v", got)
	}
	if v, _ := leaver.core.Membership(); v.Role != RoleOutsider || v.Epoch != 1 {
		t.Errorf("%+v", v)
	}
	if _, err := leaver.core.Leave(w.Now); !errors.Is(err, membership.ErrOutside) {
		t.Errorf("an outsider leaves: %v", err)
	}
	w.kill(leaver)
	p := w.people[0]
	id := w.payout("after", 50_000)
	w.settled(p, id, StateSigned)
	w.mine(1)
	w.settled(p, id, StateConfirmed)
	w.start(leaver)
	w.run()
	w.until("the leaver has erased its share", 12, func() bool { return leaver.erased[0] })
	w.clean(leaver)
	if _, _, err := p.core.NewAddress(w.Now, "epoch-0", ""); err == nil {
		t.Error("an address of an epoch that is over")
	}
}

// An expelled member learns of it again after the blocks that said so were replaced.
func TestUnknownAgain(t *testing.T) {
	t.Parallel()
	w := foundedClub(t, 5)
	mute := w.people[4]
	w.kill(mute)
	w.until("epoch 1 acts with four", 60, func() bool { return w.acts(1) && len(w.members()) == 4 })
	w.cut[mute] = true // it has nothing but the chain
	w.start(mute)
	w.run()
	w.mine(1)
	w.reorg(4)
	w.mine(3)
	if v, _ := mute.core.Membership(); v.Alive || len(decisions[EpochUnknown](mute)) < 2 {
		t.Errorf("%d times unknown, and epoch %d acts: %v", len(decisions[EpochUnknown](mute)), v.Epoch, v.Alive)
	}
}

// A silent member is expelled after Terms.Silent blocks, and pays for it.
func TestSilence(t *testing.T) {
	t.Parallel()
	w := foundedClub(t, 5)
	mute := w.people[4]
	w.kill(mute)
	w.until("epoch 1 acts with four", 60, func() bool { return w.acts(1) && len(w.members()) == 4 })
	if got, want := w.refunded(mute.id), epoch.MinBond-w.charter.Terms.Penalty(epoch.Silence, epoch.MinBond); got != want {
		t.Errorf("refund of %v, want %v", got, want)
	}
	w.mine(int(w.charter.Terms.Depth) - 1)
	w.start(mute) // it finds out from the chain alone: the others no longer talk to it
	w.run()
	w.mine(3)
	if got := decisions[EpochUnknown](mute); len(got) == 0 {
		t.Errorf("the expelled member does not know")
	}
}

// equivocate has a member broadcast two payloads under one topic, to one half each, and returns the
// proof that another one holds.
func (w *club) equivocate(liar *person) EvidenceView {
	w.Helper()
	w.faulty[liar.cfg.Self] = true
	lie := liar.core.echoConfig(liar.core.acting)
	lie.Admit = nil
	topic := ""
	for _, p := range w.people {
		if p != liar {
			var out Effects
			topic = p.core.idleSession(w.Now, &out, 1)
			w.settle(p, out)
		}
	}
	machine, err := echo.New(lie)
	w.must(err)
	for i := range 2 {
		fx, err := machine.Broadcast(w.Now, topic, []byte{byte(i)})
		w.must(err)
		if i == 0 {
			machine, err = echo.New(lie)
			w.must(err)
		}
		for k, env := range fx.Send {
			victim := w.find(env.To)
			if k%2 != i {
				continue
			}
			w.settle(victim, func() (out Effects) {
				victim.core.fromEcho(w.Now, &out, victim.core.acting, victim.core.acting.echo.Step(w.Now, liar.cfg.Self, env.Body))
				return out
			}())
		}
	}
	w.run()
	held := w.people[0].core.Evidence()
	if len(held) != 1 || held[0].Culprit != liar.cfg.Self {
		w.Fatalf("%+v", held)
	}
	return held[0]
}

// A member that says two things under one topic is expelled by the proof, and loses its bond. The proof is as good
// from a file, and a file is refused that proves nothing here.
func TestExpulsion(t *testing.T) {
	t.Parallel()
	w := foundedClub(t, 5)
	liar := w.people[3]
	held := w.equivocate(liar)
	_, file, err := w.people[0].core.EvidenceFile(held.ID.String())
	w.must(err)
	parsed, err := evidence.Parse(file)
	w.must(err)
	if v, err := parsed.Verify(); err != nil || v.Peer != liar.cfg.Self {
		t.Fatalf("%+v %v", v, err)
	}
	foreign, err := os.ReadFile("../evidence/testdata/equivocation.pem")
	w.must(err)
	parsed.Proof[len(parsed.Proof)-1] ^= 1
	core := w.people[1].core
	for _, c := range []struct {
		name string
		file []byte
		want error
	}{
		{"text", []byte("guilty"), evidence.ErrFile},
		{"of another federation", foreign, ErrEvidenceForeign},
		{"changed", parsed.PEM(), evidence.ErrProof},
	} {
		if fx, err := core.ExpelByFile(w.Now, c.file); !errors.Is(err, c.want) || len(fx.Out) > 0 {
			t.Errorf("a file %s: %v", c.name, err)
		}
	}
	w.do(w.people[1], func(c *Core) (Effects, error) { return c.ExpelByFile(w.Now, file) })
	w.until("epoch 1 acts with four", 40, func() bool { return w.acts(1) && len(w.members()) == 4 })
	if got := w.refunded(liar.id); got != 0 {
		t.Errorf("refund of %v", got)
	}
	if i := w.state().MemberByPeer(string(liar.cfg.Self)); i >= 0 {
		t.Error("still a member")
	}
	if _, err := core.ExpelByFile(w.Now, file); !errors.Is(err, ErrNoMember) {
		t.Errorf("once more: %v", err)
	}
}

// A liar proposes its own removal and shows no proof. The only member that has one shows it to the others.
func TestLiarProposesItsOwnRemoval(t *testing.T) {
	t.Parallel()
	w := foundedClub(t, 5)
	liar := w.people[3]
	w.equivocate(liar)
	for _, p := range w.people[1:] {
		clear(p.core.proofs)
	}
	w.do(liar, func(c *Core) (Effects, error) {
		return c.member(w.Now, func(m *membership.Machine) (memberEffects, error) {
			return m.Expel(c.acting.state.Members[c.acting.index].Bond, epoch.Equivocation, [32]byte{1})
		})
	})
	w.until("epoch 1 acts with four", 40, func() bool { return w.acts(1) && len(w.members()) == 4 })
}

// babble has a member say as much nonsense about the key of its epoch as it can. All get a proof of that size.
func (w *club) babble(liar *person) {
	w.Helper()
	w.faulty[liar.cfg.Self] = true
	made := liar.core.acting.birth
	var out Effects
	liar.core.broadcast(w.Now, &out, made, dkg.Broadcast{Topic: dkg.Topic(made.dkg.Sessions()[0].SessionID, dkg.PartComplaint), Payload: make([]byte, echo.MaxPayload)})
	w.settle(liar, out)
	w.run()
	if held := w.people[0].core.proofs.sorted(); len(held) != 1 || len(held[0].proof) < echo.MaxPayload {
		w.Fatalf("%d proofs", len(held))
	}
}

func TestLargeProofConvicts(t *testing.T) {
	t.Parallel()
	w := foundedClub(t, 5)
	w.babble(w.people[3])
	w.until("epoch 1 acts with four", 40, func() bool { return w.acts(1) && len(w.members()) == 4 })
	if c := w.state().Changes; len(c) != 1 || c[0].Kind != epoch.Removed || c[0].Class != epoch.Fault {
		t.Errorf("%+v", c)
	}
}

// Large proofs must not crowd out votes. Nobody who has one gets it again, and who asks again and again gets what fills half an outbox.
func TestProofsLeaveRoom(t *testing.T) {
	t.Parallel()
	w := foundedClub(t, 5)
	core, asker, liar := w.people[0].core, w.people[1].cfg.Self, w.people[3]
	sent := 0
	w.after = func(_ *person, out *Effects) {
		for _, env := range out.Send {
			if env.Protocol == protocols.Federation && env.To != liar.cfg.Self { // it keeps no proof against itself, and asks
				sent += len(env.Body)
			}
		}
	}
	w.babble(liar)
	w.until("its removal is proposed", 20, func() bool { return len(core.bonded.charges()) > 0 })
	if w.run(); sent >= echo.MaxPayload {
		t.Errorf("all have the proof, yet they sent each other %d bytes of notices", sent)
	}

	why := encodeWhy(core.bonded.charges()[0].Proposal.ID())
	for range acked.MaxOutboxBytes / echo.MaxPayload {
		w.must(core.takeNotice(w.Now, new(Effects), asker, why))
	}
	if s, _ := core.acked.Stats(asker); s.OutboxBytes < acked.MaxOutboxBytes/2 || s.OutboxBytes > acked.MaxOutboxBytes/2+2*evidence.MaxProof {
		t.Errorf("%d bytes are on their way to the member that asks", s.OutboxBytes)
	}
}

// hush has a liar convicted, and all forget the proof, which it returns: else they would put the liar out.
func (w *club) hush(liar *person) []byte {
	_, file, err := w.people[0].core.EvidenceFile(w.equivocate(liar).ID.String())
	w.must(err)
	for _, p := range w.people {
		clear(p.core.proofs)
	}
	return file
}

// A proof from the last epoch convinces members that have deleted its records, and those that never had them.
func TestEvidenceOfTheLastEpoch(t *testing.T) {
	t.Parallel()
	w := foundedClub(t, 4)
	liar, core := w.people[3], w.people[0].core
	file := w.hush(liar)
	newcomer := w.apply(5)
	w.until("epoch 0 is over", 60, func() bool { return w.acts(1) && core.eraOfEpoch(0) == nil && newcomer.core.eraOfEpoch(0) == nil })
	w.do(w.people[0], func(c *Core) (Effects, error) { return c.ExpelByFile(w.Now, file) })
	w.until("epoch 2 acts", 40, func() bool { return w.acts(2) })
	if len(newcomer.core.Evidence()) != 1 || w.state().MemberByPeer(string(liar.cfg.Self)) >= 0 {
		t.Errorf("the newcomer holds %+v; changes: %+v", newcomer.core.Evidence(), w.state().Changes)
	}
}

// Members judge no proof from the epoch before the last: newcomers do not know who had which key then.
func TestOldEvidence(t *testing.T) {
	t.Parallel()
	w := foundedClub(t, 4)
	file := w.hush(w.people[3])
	w.renew(1)
	w.renew(2)
	if _, err := w.people[0].core.ExpelByFile(w.Now, file); !errors.Is(err, ErrEvidenceOld) {
		t.Error(err)
	}
}

// confess returns a proof that a host key signed two broadcasts in a member's name, in a key generation that never was.
func (w *club) confess(liar *person, host *memberkey.HostKey, ceremony byte) *heldProof {
	w.Helper()
	w.faulty[liar.cfg.Self] = true
	scope, err := evidence.CeremonyScope(w.charter, 1, [32]byte{ceremony}, []evidence.Participant{{Peer: liar.cfg.Self, Host: host.Public()}})
	w.must(err)
	cfg := echo.Config{Federation: scope.Context(), Self: "witness", Members: []protocols.NodeID{liar.cfg.Self, "witness"}, Verify: scope.Verify,
		Sign: func(preimage []byte) ([64]byte, error) { return host.Sign(preimage, [32]byte{}) }}
	witness, err := echo.New(cfg)
	w.must(err)
	cfg.Self = liar.cfg.Self
	var faults []protocols.Fault
	for i := range 2 {
		m, err := echo.New(cfg)
		w.must(err)
		fx, err := m.Broadcast(w.Now, "topic", []byte{byte(i)})
		w.must(err)
		faults = witness.Step(w.Now, liar.cfg.Self, fx.Send[0].Body).Faults
	}
	h, err := liar.core.judgeProof(scope, evidence.Echo, faults[0].Proof)
	w.must(err)
	return h
}

// show has the culprit send a proof to a member, and reports whether that keeps it.
func (w *club) show(to *person, h *heldProof) bool {
	w.Helper()
	w.do(to, func(c *Core) (out Effects, err error) {
		err = c.takeProof(w.Now, &out, h.Culprit, encodeProof(h)[1:])
		return out, err
	})
	return to.core.proofs[h.ID] != nil
}

// A lie in a key generation that no member has open counts if the liar used the host key that it announced for the next
// epoch. Anybody can put its name beside another key. One member has the proof, and the others ask for it.
func TestEvidenceOfAnotherKeyGeneration(t *testing.T) {
	t.Parallel()
	w := foundedClub(t, 5)
	liar, witness := w.people[3], w.people[0]
	if w.show(witness, w.confess(liar, &keysOf(t, 9, 1).Host, 0)) {
		t.Fatal("a stranger's key convicts a member")
	}
	if !w.show(witness, w.confess(liar, &keysOf(t, liar.id, 1).Host, 0)) {
		t.Fatal("its own key does not")
	}
	w.until("epoch 1 acts with four", 40, func() bool { return w.acts(1) && len(w.members()) == 4 })
}

// A liar shows as many proofs as a member keeps, all with the key of the last epoch. They count no longer when the next one
// begins, and must not keep out a proof that does.
func TestDecoyProofs(t *testing.T) {
	t.Parallel()
	w := foundedClub(t, 5)
	liar, witness := w.people[3], w.people[0]
	w.renew(1)
	for i := range byte(maxProofs + 1) {
		if kept := w.show(witness, w.confess(liar, &keysOf(t, liar.id, 0).Host, i)); kept != (i < maxProofs) {
			t.Fatalf("proof %d is kept: %v", i, kept)
		}
	}
	if !w.show(witness, w.confess(liar, &keysOf(t, liar.id, 1).Host, 0)) {
		t.Error("no room for a proof with the key of this epoch")
	}
}

// A member was away when the liar announced its key, and when the others heard of the proof. It still gets exactly one.
func TestProofReachesWhoLags(t *testing.T) {
	t.Parallel()
	w := foundedClub(t, 5)
	liar, late := w.people[3], w.people[4]
	w.renewWithout(late)
	w.until("epoch 1 acts", 40, func() bool { return w.acts(1) })
	for i := range byte(maxProofs) {
		w.show(w.people[0], w.confess(liar, &keysOf(t, liar.id, 2).Host, i))
	}
	w.until("its removal is proposed", 20, func() bool { return len(w.people[0].core.bonded.charges()) > 0 })
	w.start(late)
	w.run()
	w.mine(1)
	if held := late.core.Evidence(); len(held) != 1 {
		t.Errorf("%+v", held)
	}
}

// An epoch is renewed when its time comes, and when members ask for it.
func TestRenewal(t *testing.T) {
	t.Parallel()
	w := foundedClub(t, 4)
	old := w.state().Key
	w.do(w.people[1], func(c *Core) (Effects, error) { return c.Renew(w.Now) })
	w.until("epoch 1 acts", 40, func() bool { return w.acts(1) && len(w.members()) == 4 })
	if w.state().Key == old {
		t.Error("the old key")
	}
	w.until("epoch 2 acts, unasked", 70, func() bool { return w.acts(2) && len(w.members()) == 4 })
	for _, p := range w.people {
		if got := len(p.core.eras); got > 4 {
			t.Errorf("%d eras are open", got)
		}
	}
}

// A member hears nothing of the next key until the epoch of that key acts, and pays. Then it gets its part of
// the key, finds the coins that came meanwhile, and signs.
func TestKeyAfterItsEpochBegan(t *testing.T) {
	t.Parallel()
	w := foundedClub(t, 4)
	late := w.people[3]
	w.after = func(_ *person, e *Effects) {
		e.Send = slices.DeleteFunc(e.Send, func(env protocols.Envelope) bool {
			return env.To == late.cfg.Self && bytes.Contains(env.Body, []byte("/"+dkg.PartSignature))
		})
	}
	w.do(w.people[1], func(c *Core) (Effects, error) { return c.Renew(w.Now) })
	w.until("epoch 1 acts", 40, func() bool { return w.acts(1) && len(w.members()) == 4 })
	w.mine(1) // else nobody gets its addresses
	w.earn(w.people[0], 500_000)
	if late.core.bonded.keyMade(w.state().Key) != nil {
		t.Fatal("it has its part of the key")
	}
	w.after = nil
	w.until("it has its part of the key", 3, func() bool { return late.core.bonded.keyMade(w.state().Key) != nil })
	if got, want := late.earned(), w.people[0].earned(); len(want) != 1 || !reflect.DeepEqual(got, want) {
		t.Errorf("it knows coins %v, others %v", got, want)
	}
	w.kill(w.people[2]) // so that it is needed
	w.settled(late, w.payout("late", 50_000), StateSigned)
}

// A reorganisation puts a payment to the new epoch's key into the block of the transition,
// before the epoch acts. A member that has not seen the blocks that were replaced watches no
// address of that key yet; it finds the coin all the same.
func TestPaidBeforeItActs(t *testing.T) {
	t.Parallel()
	w := foundedClub(t, 4)
	late := w.people[3]
	w.do(w.people[1], func(c *Core) (Effects, error) { return c.Renew(w.Now) })
	sent := false
	w.after = func(_ *person, e *Effects) {
		sent = sent || slices.ContainsFunc(e.Out, func(d Decision) bool { _, ok := d.(SubmitTx); return ok })
	}
	w.until("the transition is sent", 20, func() bool { return sent })
	w.after = nil
	w.kill(late)
	w.until("epoch 1 acts", 5, func() bool { return w.acts(1) })
	w.mine(1) // else nobody gets its addresses
	w.earn(w.people[0], 500_000)
	w.reorg(3)
	w.start(late)
	w.run()
	w.mine(1)
	want := w.people[0].earned()
	if len(want) != 1 || want[0].Height >= w.people[0].core.bonded.since+bitcoin.Height(w.people[0].core.terms().Depth)-1 {
		t.Fatalf("coins %v; epoch 1 began at %d", want, w.people[0].core.bonded.since)
	}
	if got := late.earned(); !reflect.DeepEqual(got, want) {
		t.Errorf("it knows coins %v, others %v", got, want)
	}
}

// spoke reports whether the log of the current epoch holds a word of a member.
func (p *person) spoke() bool {
	e := p.core.acting
	return e.log != nil && slices.ContainsFunc(e.log.state.Words(), func(w membership.Word) bool { return w.Author == e.index })
}

// A member has said something about the next epoch. Then its disk is replaced by an older one,
// or by none. Whatever it says now, nobody takes it for a lie.
func TestOlderDiskIsNoLie(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"older", "none"} {
		t.Run(name, func(t *testing.T) {
			w := foundedClub(t, 4)
			state, since := w.state(), w.height()
			p := w.find(protocols.NodeID(state.Members[0].Peer))
			old := maps.Clone(p.Disk)
			w.until("it has said something", 60, func() bool {
				return p.spoke()
			})
			w.kill(p)
			w.mine(1)
			p.Disk, p.older = old, true
			if name == "none" {
				p.Disk = make(map[string][]byte)
				p.cfg.Start, p.cfg.StartHeight = state, bitcoin.Height(since)
			}
			w.start(p)
			w.run()
			w.until("epoch 1 acts", 100, func() bool { return w.acts(1) && len(w.members()) == 4 })
		})
	}
}

// One of two that join stays away from the key generation. The members decide to go on without it, and
// the other one hears so from them: it does not follow their log.
func TestSilentApplicant(t *testing.T) {
	t.Parallel()
	w := foundedClub(t, 5)
	guest, silent := w.apply(10), w.apply(11)
	w.after = func(p *person, e *Effects) {
		if p == silent {
			e.Send = nil
		}
	}
	w.until("epoch 1 acts", 30, func() bool { return w.acts(1) })
	if members := w.members(); len(members) != 6 || !slices.Contains(members, guest) {
		t.Errorf("%d members", len(members))
	}
	w.until("the guest has a share", 5, func() bool { return guest.core.acting.birth != nil && len(guest.core.acting.birth.dkg.Sessions()) == 2 })
}

// One after the other joins, and stays away from the key generation. The keys that are made without them are for more members than
// there are, and given up. However many there were, the next epoch can begin. A member that was away in the end forgets them, too.
func TestSilentApplicantsOneByOne(t *testing.T) {
	t.Parallel()
	w := foundedClub(t, 4)
	const tries = 8
	var strangers []*person
	made, last := 0, w.people[3]
	w.after = func(p *person, e *Effects) {
		if slices.Contains(strangers, p) {
			e.Send = nil
		}
		if p == last && hasNextKey(e) {
			made++
			w.cut[p] = made == tries
		}
	}
	for made < tries {
		strangers = append(strangers, w.apply(byte(10+made)))
		before := made
		w.until("a key is made and given up", 12, func() bool { return made > before && w.stage() == membership.Waiting })
	}
	w.kill(last)
	w.cut[last] = false
	w.start(last)
	w.renew(1)
	for _, p := range w.people[:4] {
		if n := len(p.core.eras); n > 4 {
			t.Errorf("%s has %d eras", p.card.Name, n)
		}
		if n := len(p.core.bonded.guests); n > 0 {
			t.Errorf("%s remembers %d applicants", p.card.Name, n)
		}
	}
}

// Two that join stay away from the key generation, while a member leaves. That is nobody's
// fault but theirs.
func TestSilentApplicantsPutNobodyOut(t *testing.T) {
	t.Parallel()
	w := newClub(t, 4, func(t *membership.Terms) { t.MinEpoch = 20 })
	w.found()
	strangers := []*person{w.apply(10), w.apply(11)}
	leaver := w.members()[0]
	w.do(leaver, func(c *Core) (Effects, error) { return c.Leave(w.Now) })
	w.after = func(p *person, e *Effects) {
		if slices.Contains(strangers, p) {
			e.Send = nil
		}
	}
	w.until("epoch 1 acts", 60, func() bool { return w.acts(1) })
	if got := len(w.state().Members); got != 3 {
		t.Errorf("%d members", got)
	}
}

// A member does its part in all key generations but those in which somebody joins. It is removed as silent, and cannot keep
// others out.
func TestSilentBesideApplicants(t *testing.T) {
	t.Parallel()
	w := newClub(t, 4)
	w.found()
	eve, liar := w.apply(10), w.members()[0]
	w.after = func(p *person, e *Effects) {
		for o := range liar.core.live() {
			if p == liar && o.making != nil && len(o.making.guests) > 0 {
				e.Work = slices.DeleteFunc(e.Work, func(job protocols.Job) bool { return strings.HasPrefix(job.ID, o.prefix(dkgPrefix)+"/") })
			}
		}
	}
	w.until("epoch 1 acts", 60, func() bool { return w.acts(1) })
	if s := w.state(); s.MemberByPeer(string(eve.cfg.Self)) < 0 || s.MemberByPeer(string(liar.cfg.Self)) >= 0 || len(s.Members) != 4 {
		t.Errorf("%d members, changes %+v", len(s.Members), s.Changes)
	}
}

// Too few members are left for a transition, and one takes its bond alone. The others see that.
func TestBondTakenAlone(t *testing.T) {
	t.Parallel()
	w := foundedClub(t, 4)
	state, gone := w.state(), 2
	owner := w.find(protocols.NodeID(state.Members[gone].Peer))
	watcher := w.people[(slices.Index(w.people, owner)+1)%4]
	for _, p := range w.people {
		if p != watcher {
			w.kill(p)
		}
	}
	x, err := state.Exit(gone, refundScript(owner.id), bitcoin.PerVByte(2))
	w.must(err)
	tx, err := x.Sign(&keysOf(t, owner.id, 0).Bond, [32]byte{})
	w.must(err)
	w.until("the bond is free", int(state.Terms.Delay)+1, func() bool { return w.chain.Submit(t.Context(), tx) == nil })
	w.mine(1)
	v, _ := watcher.core.Membership()
	for i, at := range v.Taken {
		if want := bitcoin.Height(w.height()); i == gone && at != want || i != gone && at != 0 {
			t.Errorf("bond %d: taken in block %d at height %d", i, at, w.height())
		}
	}
}

// A member made the key of the next epoch with the others. Then its disk is replaced by an older one, from before that. The others
// still know how the key was made, so it gets its part again, and signs.
func TestKeyAfterOlderDisk(t *testing.T) {
	t.Parallel()
	w := foundedClub(t, 4)
	late := w.people[2]
	old := maps.Clone(late.Disk)
	w.renew(1)
	w.mine(1) // else nobody gets its addresses
	w.earn(w.people[0], 500_000)
	w.kill(late)
	late.Disk, late.older = old, true
	w.start(late)
	w.run()
	w.mine(1)
	if k := late.core.bonded.keyMade(w.state().Key); k == nil || !k.active {
		t.Fatal("it has no part of the key")
	}
	if got, want := late.earned(), w.people[0].earned(); len(want) != 1 || !reflect.DeepEqual(got, want) {
		t.Errorf("it knows coins %v, others %v", got, want)
	}
	w.kill(w.people[3]) // so that it is needed
	w.settled(late, w.payout("after", 50_000), StateSigned)
}

// A liar proposes what its program refuses: a second Bitcoin key, or one with the label of an epoch. Nobody makes it.
func TestKeysOfEpochsOnly(t *testing.T) {
	t.Parallel()
	for label, suite := range map[string]dkg.Suite{"other": dkg.Bitcoin, "epoch-1": dkg.Bitcoin + 1} {
		w := foundedClub(t, 4)
		liar, honest := w.people[0], w.people[1]
		w.faulty[liar.cfg.Self] = true
		if _, _, err := liar.core.NewSuiteKey(w.Now, label, suite); err == nil {
			t.Fatalf("%s: an operator may ask for it", label)
		}
		w.do(liar, func(c *Core) (Effects, error) {
			e := c.acting
			p := &ceremony{Label: label, Suite: suite, T: e.t, MinMembers: e.minMembers(), proposer: c.cfg.Self, era: e}
			c.keys.asked[e.proposalID(ceremonyTag, c.cfg.Self, p.encode())] = p
			e.log.outdated = true
			return Effects{}, nil
		})
		w.mine(2)
		if keys := honest.core.Keys(); len(keys) != 1 || len(w.faults) != 4 {
			t.Errorf("%s: %d keys; faults %+v", label, len(keys), w.faults)
		}
	}
}
