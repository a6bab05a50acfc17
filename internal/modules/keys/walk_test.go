package keys

import (
	"bytes"
	"crypto/sha256"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/btcsuite/btcd/btcec/v2"
	"github.com/btcsuite/btcd/btcec/v2/schnorr"

	"github.com/frostfed/frostfed/crypto/reshare"
	"github.com/frostfed/frostfed/crypto/rfc9591"
	"github.com/frostfed/frostfed/internal/base/codec"
	"github.com/frostfed/frostfed/internal/base/xslices"
	"github.com/frostfed/frostfed/internal/testutil/level"
	"github.com/frostfed/frostfed/internal/testutil/must"
	"github.com/frostfed/frostfed/protocols"
	"github.com/frostfed/frostfed/protocols/frost/dkg"
	"github.com/frostfed/frostfed/protocols/module"
)

// emptyStage returns a stage without keys, whose committee is the first n members.
func emptyStage(tb testing.TB, members []*member, n int) *stage {
	ids := xslices.Map(members[:n], func(m *member) module.MemberID { return m.id })
	sc := &script{
		members:   members,
		committee: module.NewCommittee(module.Hash{1}, 0, ids),
		snapshot:  New(nil, nil).Snapshot(),
		blobs:     make(map[module.Hash][]byte),
	}
	return sc.newStage(tb)
}

func newMembers(tb testing.TB, n int) (members []*member) {
	for i := range n {
		members = append(members, newMember(tb, i))
	}
	return members
}

func (s *stage) index(id module.MemberID) int {
	return slices.IndexFunc(s.members, func(m *member) bool { return m.id == id })
}

// reconfigure starts a reconfiguration, or changes its target.
func (s *stage) reconfigure(target []module.MemberID) {
	s.change.Number++
	s.change.TargetCommittee = target
	s.endEntry()
}

// keyRecord generates the running ceremony's key.
func (s *stage) keyRecord() directOp {
	params := s.state.running.generationParams(s)
	machines := make([]*dkg.Machine, len(params.Participants))
	var queue []func()
	var handle func(i int, effects dkg.Effects)
	handle = func(i int, effects dkg.Effects) {
		for _, job := range effects.Work {
			queue = append(queue, func() { handle(i, machines[i].Done(job.ID, job.Run())) })
		}
		for _, event := range effects.Out {
			if b, ok := event.(dkg.Broadcast); ok {
				queue = append(queue, func() {
					for j, machine := range machines {
						handle(j, machine.Delivered(params.Participants[i].ID, b.Topic, b.Payload, [64]byte{}))
					}
				})
			}
		}
	}

	trust := func(protocols.NodeID, string, [32]byte, []byte) bool { return true }
	for i, p := range params.Participants {
		machine, effects, err := dkg.New(dkg.Config{
			Params:     params,
			Self:       p.ID,
			Verifier:   dkg.BroadcastVerifier{Hash: sha256.Sum256, Verify: trust},
			HostSecret: s.members[s.index(p.ID)].secrets.Host.Secret,
		})
		machines[i] = must.Get(machine, err)
		handle(i, effects)
	}
	for i := 0; i < len(queue); i++ {
		queue[i]()
	}
	return directOp{op: opKeyRecord, ceremony: s.state.running.number, body: machines[0].Record()}
}

// prove returns a live key's proof.
func (s *stage) prove(key Key) directOp {
	r := must.Get(loadRecord(s, key.Record))
	shares := make(map[int][]byte)
	for i, id := range s.committee.Members[:key.Threshold(len(s.committee.Members))] {
		hostSecret := s.members[s.index(id)].secrets.Host.Secret()
		shares[i] = must.Get(r.secretShares(&hostSecret))[key.Position]
	}

	proof := directOp{op: opKeyProof, subject: key.challenge(s)}
	if key.Suite == Bitcoin {
		secret := interpolate(shares)
		private, _ := btcec.PrivKeyFromBytes(secret[:])
		proof.body = must.Get(schnorr.Sign(private, proof.subject[:])).Serialize()
		return proof
	}

	group := must.Get(r.keys[key.Position].RFC9591(key.Suite, len(shares)))
	random := rand.NewChaCha8(proof.subject)
	var signers []int
	var nonces []*rfc9591.Nonce
	var commitments [][]byte
	share := func(i int) *rfc9591.Share { return must.Get(group.NewShare(i, shares[i])) }
	for i := range len(shares) {
		nonce, commitment, err := group.NewNonce(share(i), random)
		s.want("NewNonce", err, nil)
		signers = append(signers, i)
		nonces = append(nonces, nonce)
		commitments = append(commitments, commitment)
	}
	signing := must.Get(group.NewSession(signers, commitments, proof.subject[:]))
	partials := xslices.Map(signers, func(i int) []byte { return must.Get(signing.Sign(share(i), nonces[i])) })
	proof.body = must.Get(signing.Aggregate(partials))
	return proof
}

// complaint returns a participant's complaint about a dealing, which must give it a bad share.
func (s *stage) complaint(msg directOp, dealer int, victim module.MemberID) directOp {
	_, params := s.session(msg.session)
	secret := s.members[s.index(victim)].secrets.Host.Secret()
	dealings := []*reshare.Dealing{must.Get(params.CheckDealing(dealer, msg.body))}
	body := must.Get(params.Complain(dealings, secret[:], [32]byte{}))
	return directOp{op: opComplaint, ceremony: msg.ceremony, session: msg.session, body: body}
}

// A walk takes random steps on a stage.
type walk struct {
	*stage
	random     *rand.Rand
	suites     []Suite
	history    []move
	complaints []directOp // not sent yet
	cheats     []module.MemberID
}

func pick[T any](w *walk, choices ...T) T { return choices[w.random.IntN(len(choices))] }

func (w *walk) oneIn(n int) bool { return w.random.IntN(n) == 0 }

// some returns n of the IDs, in random order.
func (w *walk) some(n int, ids []module.MemberID) []module.MemberID {
	return xslices.Map(w.random.Perm(len(ids))[:n], func(i int) module.MemberID { return ids[i] })
}

// send plays a move that's due. Sometimes a damaged copy or a copy from another node gets there first.
func (w *walk) send(m move) {
	w.history = append(w.history, m)
	flipped := bytes.Clone(m.body)
	flipped[w.random.IntN(pick(w, 12, len(flipped)))] ^= pick[byte](w, 1, 2, 128)
	damaged := pick(w, flipped, flipped, m.body[:len(m.body)-1], append(bytes.Clone(m.body), 0))

	// The stage checks that errors don't change anything.
	switch {
	case m.kind != 0:
		_ = w.check(m.kind, damaged)
	case w.oneIn(4):
		_ = w.apply(m.from, damaged)
	case w.oneIn(4):
		_ = w.apply(w.random.IntN(len(w.members)), m.body)
	}
	_ = w.play(m)
}

// advance sends one of the steps that the running ceremony needs.
func (w *walk) advance(c *ceremony) {
	index := w.random.IntN(len(c.sessions) + 1)
	if index == len(c.sessions) {
		if c.record == noBlob {
			w.send(move{from: w.random.IntN(len(w.members)), body: w.keyRecord().encode()})
		}
		return
	}

	session := c.sessions[index]
	waiting := slices.DeleteFunc(c.present(), func(p dkg.Member) bool { return session.hasAck(c.indexOf(p.ID)) })
	switch {
	case session.isComplete():
	case session.needsDealings() || w.oneIn(12):
		w.dealOnce(index)
	default:
		from := w.index(pick(w, waiting...).ID)
		r := w.respond(index, from)
		if session.transcript == noBlob && r.observation != nil {
			w.send(move{kind: module.Observation, body: r.observation})
		} else if r.ack != nil {
			ack := directOp{op: opAck, ceremony: c.number, session: index, subject: session.transcript}
			ack.signature = *r.ack
			w.send(move{from: from, body: ack.encode()})
		}
	}
}

// dealOnce sends a dealing. The dealer may cheat, as long as enough others are left.
func (w *walk) dealOnce(index int) {
	session, params := w.session(index)
	dealers := w.state.dealers(w.committee)
	dealer := w.random.IntN(len(dealers))
	for session.needsDealings() && session.dealingOf(dealer) != nil {
		dealer = (dealer + 1) % len(dealers)
	}

	from := w.index(dealers[dealer])
	msg := w.dealing(index, from)
	c := w.state.running
	spare := len(w.committee.Members) - w.committee.Threshold() - len(w.state.convicted)
	if spare > 0 && len(w.complaints) == 0 && w.oneIn(8) {
		victim := w.random.IntN(len(c.participants))
		msg = w.members[from].spoil(params, msg, dealer, victim)
		w.cheats = append(w.cheats, dealers[dealer])
		w.complaints = append(w.complaints, w.complaint(msg, dealer, c.participants[victim].ID))
	}
	w.send(move{from: from, body: msg.encode()})
}

func (w *walk) step() {
	c := w.state.running
	everyone := xslices.Map(w.members, func(m *member) module.MemberID { return m.id })
	names := []string{"a", "a/1", "a/2", "b", "c", "d", "e", "f", "g", "treasury"}
	switch roll := w.random.IntN(200); {
	case roll < 6:
		options := pick(w, Options{}, Options{Majority: true}, Options{DoubleSignProtection: true})
		body := NewKeyProposal(pick(w, names...), pick(w, w.suites...), options)
		_ = w.proposal(module.ProposalID(len(w.history)), body)
	case roll < 10:
		_ = w.proposal(1, RetireProposal(pick(w, pick(w, names...), fmt.Sprint(TreasuryPrefix, w.random.IntN(5)))))
	case roll == 10, roll < 40 && c == nil:
		w.reconfigure(pick(w, w.committee.Members, w.some(2+w.random.IntN(5), everyone), w.some(3, everyone)))
	case roll == 11:
		w.upgrade()
	case roll < 30 && c != nil && len(c.participants) < 6 && len(c.skipped) == 0, roll < 14 && c != nil:
		members := slices.Sorted(slices.Values(w.some(pick(w, 1, 1, 2), c.participantIDs())))
		_ = w.observe(codec.Write((&skipObservation{ceremony: c.number, members: members}).layout))
	case roll < 50 && len(w.history) > 0:
		_ = w.play(pick(w, w.history[max(0, len(w.history)-pick(w, 1, 10, 100)):]...))
	case roll < 56 && len(w.state.keys) > 0:
		if key := pick(w, w.state.keys...); !key.Usable {
			w.send(move{from: w.random.IntN(len(w.members)), body: w.prove(key).encode()})
		}
	case roll < 72 && len(w.complaints) > 0:
		w.send(move{from: w.random.IntN(len(w.members)), body: w.complaints[0].encode()})
		w.complaints = nil
	case c != nil:
		w.advance(c)
	}

	if w.oneIn(3) {
		w.recorder.IsGuest(w.state, w, pick(w, everyone...))
		_ = w.play(move{}) // Ending an entry can't fail.
	}
}

// TestRandomHistoriesKeepEveryKey mixes all the operations with every kind of interruption. Only cheaters may be
// convicted, and the last committee must be able to sign with every live key (spec keys-3, keys-4, keys-13).
func TestRandomHistoriesKeepEveryKey(t *testing.T) {
	level.Need(t, level.CI)
	members := newMembers(t, 7)
	for seed := range level.Seeds(level.Pick(0, 1, 20)) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			w := &walk{stage: emptyStage(t, members, 2+int(seed%5)), random: rand.New(rand.NewPCG(seed, 0))}
			w.suites = []Suite{Bitcoin, pick(w, rfc9591.Suites()...)}
			w.reconfigure(w.committee.Members)
			for range 500 {
				w.step()
			}

			for _, id := range w.convicts {
				if !slices.Contains(w.cheats, id) {
					t.Errorf("node %d was convicted, but it never cheated", w.index(id))
				}
			}
			for _, key := range w.state.keys {
				if proof := w.prove(key); !key.verify(proof.subject[:], proof.body) {
					t.Errorf("committee %d can't sign with key %q", w.committee.Number, key.Name)
				}
			}
			t.Logf("%d ceremonies, %d handovers, %d convictions, %d live keys and %d retired", w.state.ceremonies,
				w.committee.Number, len(w.convicts), len(w.state.keys), len(w.state.retired))
		})
	}
}
