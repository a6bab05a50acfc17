//go:build legacy

package membership

import (
	"bytes"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"testing"

	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/crypto/memberkey"
	"github.com/frostfed/frostfed/internal/legacy/epoch"
	"github.com/frostfed/frostfed/protocols"
)

// Applicants that do not get in, and why not.
func TestApplicationsThatAreNotTaken(t *testing.T) {
	other := func(w *world) *epoch.State {
		d := w.state().Descriptor
		d.Federation = [32]byte{7}
		ep, err := epoch.New(d)
		w.must(err)
		return &epoch.State{Epoch: ep}
	}
	rows := []struct {
		name string
		make func(w *world, a *Application, eve *node)
	}{
		{"no deposit", func(w *world, a *Application, eve *node) { a.Deposit = wire.OutPoint{Hash: [32]byte{1}} }},
		{"deposit to another federation", func(w *world, a *Application, eve *node) {
			a.Deposit = w.deposit(other(w).Epoch, eve, epoch.MinBond)
		}},
		{"deposit of somebody else", func(w *world, a *Application, eve *node) {
			a.Deposit = w.deposit(w.state().Epoch, w.order[0], epoch.MinBond)
		}},
		{"deposit too small", func(w *world, a *Application, eve *node) {
			a.Deposit = w.deposit(w.state().Epoch, eve, epoch.MinBond-1)
		}},
		{"deposit spent", func(w *world, a *Application, eve *node) {
			tx := wire.NewMsgTx(2)
			tx.AddTxIn(&wire.TxIn{PreviousOutPoint: a.Deposit})
			w.block()
			w.send(tx)
		}},
		{"deposit too young", func(w *world, a *Application, eve *node) { w.noMining = true }},
		{"deposit too old", func(w *world, a *Application, eve *node) {
			for range w.charter.Terms.DepositDelay / 2 {
				w.block()
			}
			w.tips()
		}},
	}
	for _, row := range rows {
		t.Run(row.name, func(t *testing.T) {
			w := newWorld(t, 4, 1)
			eve := w.person(10)
			a := Application{Card: eve.card, Refund: script(10), Deposit: w.deposit(w.state().Epoch, eve, epoch.MinBond), Value: epoch.MinBond}
			row.make(w, &a, eve)
			signed, err := NewApplication(w.state().Hash(), a, &keysOf(t, 10, 0).Bond, [32]byte{})
			w.must(err)
			for _, nd := range w.order[:4] {
				e, err := nd.m.Apply(signed.Bytes())
				w.must(err)
				w.apply(nd, e)
			}
			// A member that speaks for everybody, before any rule.
			w.propose(w.order[0], &Proposal{Kind: Join, Application: signed})
			w.until(0, 1)
			w.mine(int(w.charter.Terms.DepositDelay) / 2)
			if w.state().Number != 0 {
				t.Error("the epoch changed")
			}
		})
	}
}

func (w *world) propose(nd *node, p *Proposal) {
	e, err := nd.m.ask(p)
	w.must(err)
	w.apply(nd, e)
	w.settle()
}

// Errors that an applicant gets at once.
func TestApplyRefuses(t *testing.T) {
	w := newWorld(t, 4, 1)
	eve, m := w.person(10), w.order[0].m
	keys := keysOf(t, 10, 0)
	sign := func(a Application, descriptor [32]byte, bond Signer) []byte {
		msg := a.preimage(descriptor)
		a.sig, _ = bond.Sign(msg[:], [32]byte{})
		return a.Bytes()
	}
	hash := w.state().Hash()
	good := Application{Card: eve.card, Refund: script(10), Value: epoch.MinBond}
	inUse := good
	inUse.Card = w.order[1].card
	poor := good
	poor.Value--
	badScript := good
	badScript.Refund = []byte{0x6a}
	unsigned := good
	card := *eve.card
	card.Name = "mallory"
	unsigned.Card = &card
	for name, row := range map[string]struct {
		raw  []byte
		want error
	}{
		"another epoch":   {sign(good, [32]byte{1}, &keys.Bond), ErrApplication},
		"another signer":  {sign(good, hash, &keys.Host), ErrApplication},
		"keys in use":     {sign(inUse, hash, &keysOf(t, 1, 0).Bond), ErrApplication},
		"small bond":      {sign(poor, hash, &keys.Bond), ErrApplication},
		"unknown script":  {sign(badScript, hash, &keys.Bond), ErrApplication},
		"card not signed": {sign(unsigned, hash, &keys.Bond), ErrCardSignature},
		"trailing":        {append(sign(good, hash, &keys.Bond), 0), ErrApplication},
		"empty":           {nil, ErrApplication},
	} {
		if _, err := m.Apply(row.raw); !errors.Is(err, row.want) {
			t.Errorf("%s: %v", name, err)
		}
	}
	if _, err := m.Apply(sign(good, hash, &keys.Bond)); err != nil {
		t.Error(err)
	}
}

// Three come where two may, then the third; and of two with one key, one.
func TestJoinsAtOnce(t *testing.T) {
	w := newWorld(t, 4, 2)
	var comers []*node
	for id := range byte(3) {
		comers = append(comers, w.person(10+id))
	}
	for _, nd := range comers {
		w.request(nd, nd.card)
	}
	w.until(1, 60)
	in := 0
	for _, nd := range comers {
		if has(w.state(), nd) {
			in++
		}
	}
	if in != 2 {
		t.Fatalf("%d came", in)
	}
	twin := w.person(20)
	w.mine(12)
	w.request(twin, twin.card)
	again, err := NewCard(keysOf(t, 20, 0), "twin", 2, nil, func() [32]byte { return [32]byte{} })
	w.must(err)
	w.request(twin, again)
	w.until(2, 60)
	if !has(w.state(), twin) || len(w.state().Members) != 7 {
		t.Errorf("%d members", len(w.state().Members))
	}
}

// Two of five members ask to leave. One of them has to wait, which all can see, and leaves next.
func TestDeparturesAreLimited(t *testing.T) {
	w := newWorld(t, 5, 2)
	w.leave(w.order[0])
	w.leave(w.order[1])
	waits := func() (out []string) {
		for _, p := range w.order[2].m.View().Proposals {
			if p.Proposal.Kind == Leave && p.Enough && p.Waits != "" {
				out = append(out, p.Waits)
			}
		}
		return out
	}
	if got := waits(); !slices.Equal(got, []string{"no more members may go at once"}) {
		t.Errorf("before the next transition is decided: %q", got)
	}
	w.holdKeys = true
	w.untilGenerating()
	if got := waits(); !slices.Equal(got, []string{"the next transition was decided before"}) {
		t.Errorf("while its key is made: %q", got)
	}
	w.release()
	w.until(1, 60)
	if len(w.state().Members) != 4 {
		t.Fatalf("%d members", len(w.state().Members))
	}
	w.mine(1)
	if got := waits(); len(got) != 0 {
		t.Errorf("nobody has to wait any longer: %q", got)
	}
	w.until(2, 60)
	if s := w.state(); has(s, w.order[0]) || has(s, w.order[1]) {
		t.Error("who had to wait is forgotten")
	}
}

// A wish to leave is granted although no policy approves anything.
func TestLeaveNeedsNoConsent(t *testing.T) {
	w := newWorld(t, 4, 2)
	for _, nd := range w.order {
		nd.policy = Reject
	}
	w.leave(w.order[3])
	w.until(1, 60)
	if has(w.state(), w.order[3]) {
		t.Error("held back")
	}
	var back int64
	for _, out := range w.transaction(w.state()).TxOut {
		if string(out.PkScript) == string(refund(t, w.order[3])) {
			back = out.Value
		}
	}
	if back != int64(epoch.MinBond) {
		t.Errorf("refund of %d", back)
	}
}

// A member that still reads the chain asks to leave, for a time that is over at the others.
func TestLeaveIsAskedAgain(t *testing.T) {
	w := newWorld(t, 4, 2, func(terms *Terms) { terms.Window = 10 })
	for range 15 {
		w.block()
	}
	for _, nd := range w.order[:3] {
		w.tip(nd)
	}
	w.leave(w.order[3])
	w.until(1, 60)
	if has(w.state(), w.order[3]) {
		t.Error("the wish is forgotten")
	}
}

// Two members ask for the same at different heights. People see only what the log holds, so nobody can vote on the one
// that is dropped.
func TestSeenProposalsCanBeVotedOn(t *testing.T) {
	w := newWorld(t, 4, 2)
	members := w.order
	for _, nd := range members {
		nd.policy = Ask
	}
	w.applicant(10)
	seen := make(map[ID]bool)
	for range 20 {
		w.mine(1)
		for _, nd := range members {
			for _, p := range nd.m.View().Proposals {
				seen[p.Proposal.ID()] = true
			}
		}
	}
	if len(seen) != 1 {
		t.Errorf("%d proposals were seen", len(seen))
	}
	m := w.order[3].m
	e, err := m.Renew()
	w.must(err)
	if len(m.View().Proposals) != len(seen) {
		t.Error("a proposal is shown before the log holds it")
	}
	w.apply(w.order[3], e)
	w.settle()
	for _, p := range m.View().Proposals {
		if _, err := m.Vote(p.Proposal.ID(), true); err != nil && !errors.Is(err, ErrVoted) {
			t.Error(err)
		}
	}
	if _, err := m.Vote(ID{1}, true); !errors.Is(err, ErrUnknown) {
		t.Errorf("got %v", err)
	}
}

// A proposal says what follows from it: as many members, and as many that sign, as the next epoch then has.
func TestProposalSaysWhatFollows(t *testing.T) {
	for name, propose := range map[string]func(*world){
		"join":  func(w *world) { w.applicant(10) },
		"leave": func(w *world) { w.leave(w.order[3]) },
		"refresh": func(w *world) {
			e, err := w.order[1].m.Renew()
			w.must(err)
			w.apply(w.order[1], e)
		},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t, 4, 2)
			propose(w)
			for i := 0; len(w.order[0].m.View().Proposals) == 0; i++ {
				if w.mine(1); i > 20 {
					t.Fatal("no proposal")
				}
			}
			p := w.order[0].m.View().Proposals[0]
			w.until(1, 60)
			if s := w.state(); p.N != len(s.Members) || p.T != s.Threshold {
				t.Errorf("%d of %d sign, not %d of %d", s.Threshold, len(s.Members), p.T, p.N)
			}
		})
	}
}

// Fewer than t approvals, rejections, a proposal after its window, and votes by hand.
func TestVotes(t *testing.T) {
	w := newWorld(t, 4, 2)
	for i, nd := range w.order {
		nd.policy = []Verdict{Approve, Approve, Ask, Reject}[i]
	}
	eve := w.applicant(10)
	w.mine(40)
	if w.state().Number != 0 {
		t.Fatal("two of four were enough")
	}
	m := w.order[2].m
	var id ID
	for _, p := range m.View().Proposals {
		if p.Proposal.Kind == Join {
			id = p.Proposal.ID()
			if len(p.Approved) != 2 || len(p.Rejected) != 1 {
				t.Errorf("%+v", p)
			}
		}
	}
	if _, err := w.order[3].m.Vote(id, true); !errors.Is(err, ErrVoted) {
		t.Error(err)
	}
	if _, err := m.Vote(ID{1}, true); !errors.Is(err, ErrUnknown) {
		t.Error(err)
	}
	if _, err := m.Vote(id, false); err != nil {
		t.Error(err)
	}
	for _, p := range m.View().Proposals { // it counts here before the log holds it
		if p.Proposal.ID() == id && len(p.Rejected) != 2 {
			t.Errorf("%+v", p)
		}
	}
	w.mine(25)
	if _, err := m.Vote(id, true); !errors.Is(err, ErrUnknown) {
		t.Errorf("after the window: %v", err)
	}
	_ = eve
	w.order[2].policy = Approve
	bob := w.applicant(11)
	w.until(1, 60)
	if !has(w.state(), bob) || has(w.state(), eve) {
		t.Error("wrong one admitted")
	}
}

// The member that asks for a new epoch approves it; the others are asked.
func TestRefreshCountsWhoAsks(t *testing.T) {
	w := newWorld(t, 4, 2)
	for _, nd := range w.order {
		nd.policy = Ask
	}
	e, err := w.order[1].m.Renew()
	w.must(err)
	w.apply(w.order[1], e)
	w.settle()
	w.mine(1)
	for _, p := range w.order[0].m.View().Proposals {
		if len(p.Approved) != 1 || p.Approved[0] != w.order[1].cfg.Self {
			t.Errorf("approved by %d", len(p.Approved))
		}
	}
}

// So many strangers apply that members can propose no more of them in this epoch. A proven liar is removed all the same, though no
// operator does anything.
func TestLiarAmongManyApplicants(t *testing.T) {
	w := newWorld(t, 4, 2)
	for _, nd := range w.order {
		nd.policy = Ask
	}
	liar := w.order[1]
	for id := range byte(30) {
		w.applicant(10 + id)
	}
	w.mine(9)
	w.proved = append(w.proved, Accusation{liar.cfg.Self, epoch.Equivocation, [32]byte{'p', liar.id}})
	w.until(1, 40)
	if has(w.state(), liar) {
		t.Error("the liar stays")
	}
}

// An applicant that stops key generation is left out, and a member that does is removed. If nobody knows
// who it was, the next try is without applicants.
func TestKeyGenerationFails(t *testing.T) {
	for name, row := range map[string]struct {
		fail    func(w *world, ev StartCeremony, eve *node) *drawn
		members int // before
		change  epoch.Kind
	}{
		"an applicant is voted out": {func(w *world, ev StartCeremony, eve *node) *drawn {
			return w.without(ev, eve)
		}, 6, 0},
		"an applicant is voted out, and the threshold is too high": {func(w *world, ev StartCeremony, eve *node) *drawn {
			return w.without(ev, eve)
		}, 4, epoch.Left},
		"a member is convicted": {func(w *world, ev StartCeremony, eve *node) *drawn {
			return &drawn{culprits: []protocols.NodeID{w.order[1].cfg.Self}}
		}, 4, epoch.Removed},
		"a member is voted out": {func(w *world, ev StartCeremony, eve *node) *drawn {
			return w.without(ev, w.order[1])
		}, 4, epoch.Removed},
		"an applicant is convicted": {func(w *world, ev StartCeremony, eve *node) *drawn {
			return &drawn{culprits: []protocols.NodeID{eve.cfg.Self}}
		}, 4, epoch.Left},
		"nobody knows": {func(w *world, ev StartCeremony, eve *node) *drawn {
			return &drawn{culprits: []protocols.NodeID{}}
		}, 4, epoch.Left},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t, row.members, 2)
			eve := w.person(10)
			tries := 0
			w.failing = func(ev StartCeremony) *drawn {
				if tries++; tries == 1 {
					return row.fail(w, ev, eve)
				}
				return nil
			}
			w.request(eve, eve.card)
			if row.change != 0 {
				// Something to do without the applicant.
				w.propose(w.order[0], &Proposal{Kind: Refresh})
			}
			w.until(1, 80)
			if n := len(w.state().Members); n != row.members || has(w.state(), eve) != (row.change == epoch.Removed) || w.state().Threshold != w.charter.Terms.Threshold(n) {
				t.Errorf("%d members, threshold %d, changes %+v", n, w.state().Threshold, w.state().Changes)
			}
			if removed := slices.ContainsFunc(w.state().Changes, func(c epoch.Change) bool { return c.Kind == epoch.Removed }); removed != (row.change == epoch.Removed) {
				t.Errorf("changes %+v", w.state().Changes)
			}
		})
	}
}

// Members that never do their part of a key are expelled, all of them at once; not one
// that only the end of the time found missing.
func TestKeyGenerationWaits(t *testing.T) {
	w := newWorld(t, 7, 2)
	w.missing = []protocols.NodeID{w.order[1].cfg.Self, w.order[2].cfg.Self}
	w.propose(w.order[0], &Proposal{Kind: Refresh})
	w.untilGenerating()
	w.mine(int(w.honest().m.acting.terms.Keygen) - 3)
	w.missing = append(w.missing, w.order[3].cfg.Self)
	w.mine(3)
	w.missing = w.missing[:2]
	w.until(1, 80)
	for i, nd := range w.order {
		if belongs := w.state().MemberByPeer(string(nd.cfg.Self)) >= 0; belongs != (i != 1 && i != 2) {
			t.Errorf("node %d belongs: %v", i, belongs)
		}
	}
}

// Members do not hear each other for most of a key generation. Then one of them is away, only in the end. Nobody is expelled.
func TestKeyGenerationWaitsForAll(t *testing.T) {
	w := newWorld(t, 7, 2)
	for _, nd := range w.order {
		w.missing = append(w.missing, nd.cfg.Self)
	}
	w.propose(w.order[0], &Proposal{Kind: Refresh})
	w.untilGenerating()
	w.mine(int(w.honest().m.acting.terms.Keygen) - 3)
	w.missing = w.missing[3:4]
	w.mine(3)
	w.missing = nil
	w.until(1, 80)
	if s := w.state(); len(s.Members) != 7 {
		t.Errorf("%d members, changes %+v", len(s.Members), s.Changes)
	}
}

// A member holds up a key for most of the time, and an applicant for the rest. The other applicant is not passed over for it.
func TestLiarHelpsApplicant(t *testing.T) {
	w := newWorld(t, 4, 2)
	w.missing = []protocols.NodeID{w.order[1].cfg.Self}
	eve, adam := w.applicant(10), w.applicant(11)
	w.untilGenerating()
	w.mine(int(w.charter.Terms.Keygen) - 1)
	w.missing = []protocols.NodeID{eve.cfg.Self}
	w.until(1, 10)
	if s := w.state(); len(s.Members) != 5 || !has(s, adam) {
		t.Errorf("%d members", len(s.Members))
	}
}

// An applicant does its last part of a key so late that the members have made another one without it. They hear of the two keys in
// any order, and agree on the first attempt. If nobody agreed, other applicants would be passed over, too.
func TestTwoKeys(t *testing.T) {
	w := newWorld(t, 4, 2)
	w.holdKeys = true
	eve := w.applicant(10)
	w.untilGenerating()
	all := []protocols.NodeID{eve.cfg.Self}
	for _, nd := range w.order[:4] {
		all = append(all, nd.cfg.Self)
	}
	id := w.honest().m.acting.begun.ceremony
	for i, nd := range w.order[:4] {
		for j := range 2 {
			without := (i + j) % 2
			w.apply(nd, nd.m.KeyActive(id, w.draw(fmt.Sprint("attempt ", without)), all[without:]))
		}
	}
	w.settle()
	w.until(1, 5)
	if s := w.state(); len(s.Members) != 5 || s.Key != w.draw("attempt 0") {
		t.Errorf("%d members", len(s.Members))
	}
}

// Two members have the next key, and the other two get it when its time is over. The first two have started again by then. They
// do not take back that there is a key.
func TestKeyIsNotTakenBack(t *testing.T) {
	w := newWorld(t, 4, 2)
	w.holdKeys = true
	w.propose(w.order[0], &Proposal{Kind: Refresh})
	w.untilGenerating()
	id, key, all := w.honest().m.acting.begun.ceremony, w.draw("key"), protocols.Map(w.order, func(nd *node) protocols.NodeID { return nd.cfg.Self })
	for _, nd := range w.order[:2] {
		w.apply(nd, nd.m.KeyActive(id, key, all))
	}
	w.settle()
	w.mine(int(w.charter.Terms.Keygen))
	for _, nd := range w.order[:2] {
		w.restart(nd)
	}
	w.settle()
	for _, nd := range w.order {
		w.apply(nd, nd.m.KeyActive(id, key, all))
	}
	w.settle()
	w.until(1, 5)
	if w.state().Key != key {
		t.Error("another key")
	}
}

// untilGenerating mines until the members make a key.
func (w *world) untilGenerating() {
	w.Helper()
	for range 30 {
		if w.honest().m.acting.phase == generating {
			return
		}
		w.mine(1)
	}
	w.Fatal("no batch")
}

// Of ten two leave, and three of the other eight are liars: more than broadcast among eight
// tolerates. They let nobody hear a fourth, and want it removed. It stays, and the two leave
// one after the other: among nine the liars silence nobody.
func TestLiarsBlameNobodyWhenManyLeave(t *testing.T) {
	w := newWorld(t, 10, 2)
	victim := w.order[4]
	w.missing = []protocols.NodeID{victim.cfg.Self}
	w.leave(w.order[0])
	w.leave(w.order[1])
	for range 60 {
		if r := w.honest().m.acting; len(r.dead) > 0 {
			w.missing = nil
		}
		w.mine(1)
	}
	if s := w.state(); s.Number != 2 || !has(s, victim) || len(s.Members) != 8 || s.Changes[0].Kind != epoch.Left {
		t.Errorf("epoch %d: %d members, changes %+v", s.Number, len(s.Members), s.Changes)
	}
}

// Honest members that stay are a quorum without the liars, as long as there are three for
// each of those: then one can always leave.
func TestHeard(t *testing.T) {
	for n := 4; n <= protocols.MaxMembers; n++ {
		for left := range n {
			p := &plan{stay: n - left, left: left}
			if want := p.stay >= 3*protocols.MaxFaulty(n); p.heard(0) != want {
				t.Errorf("%d of %d leave: %v", left, n, !want)
			}
		}
		if !(&plan{stay: n}).heard(1) {
			t.Errorf("nobody of %d may leave", n)
		}
	}
}

// without is a key that all have but one.
func (w *world) without(ev StartCeremony, out *node) *drawn {
	d := &drawn{key: w.draw("without"), culprits: []protocols.NodeID{}}
	for _, p := range ev.Participants {
		if p.Peer != out.cfg.Self {
			d.parts = append(d.parts, p.Peer)
		}
	}
	return d
}

// A transition that waits is signed with higher fees, within bounds, for one epoch.
func TestFeeBump(t *testing.T) {
	w := newWorld(t, 4, 2)
	w.applicant(10)
	for i := 0; len(w.honest().m.acting.seals) == 0; i++ {
		if w.mine(1); i > 60 {
			t.Fatal("no seal")
		}
	}
	w.noMining = true
	w.mine(40)
	s := w.honest().m.acting.seals[0]
	if len(s.signed) != 4 || len(s.variants) != 4 { // 2, 4, 8, 16 sat/vB
		t.Fatalf("%d of %d variants signed", len(s.signed), len(s.variants))
	}
	if len(w.mempool) != 1 || w.mempool[0].TxHash() != s.variants[3].Spend.TxID() {
		t.Error("the pool has not the highest fee")
	}
	// One with a lower fee is mined: the same epoch.
	w.noMining, w.mempool = false, []*wire.MsgTx{s.signed[1]}
	w.until(1, 10)
	if w.state().TxID != s.signed[1].TxHash() {
		t.Error("another transaction")
	}
}

// A member restarts when it has the signatures of a transition, and helps the others to get them. It may have stopped before sending them.
func TestSignedIsAskedAgain(t *testing.T) {
	w := newWorld(t, 4, 2)
	w.propose(w.order[0], &Proposal{Kind: Refresh})
	w.noMining = true
	nd := w.order[0]
	for i := 0; nd.m.View().Stage != Signed; i++ {
		if w.mine(1); i > 60 {
			t.Fatal("nothing is signed")
		}
	}
	nd.events = nil
	w.restart(nd)
	w.settle()
	if !slices.ContainsFunc(nd.events, func(ev Event) bool { _, asks := ev.(SignTransition); return asks }) {
		t.Error("it no longer takes part in signing")
	}
	w.noMining = false
	w.until(1, 10)
}

// Coins of the old key go to the new one, and fill the pot.
func TestSweep(t *testing.T) {
	w := newWorld(t, 4, 2, func(terms *Terms) { terms.PotTarget = 250_000 })
	key := w.state().Root()
	for i, amount := range []bitcoin.Sat{70_000, 200_000, bitcoin.InputFee(w.charter.Terms.MaxFeeRate)} { // the last is not worth it
		path := bitcoin.Path{Branch: bitcoin.Receive, Index: uint32(i)}
		d, err := key.Derive(path)
		w.must(err)
		tx := wire.NewMsgTx(2)
		tx.AddTxIn(&wire.TxIn{PreviousOutPoint: wire.OutPoint{Hash: [32]byte{byte(i + 1)}}})
		tx.AddTxOut(wire.NewTxOut(int64(amount), d.Script))
		w.send(tx)
		w.coins = append(w.coins, bitcoin.Coin{OutPoint: wire.OutPoint{Hash: tx.TxHash()}, Amount: amount, Path: path})
	}
	w.propose(w.order[0], &Proposal{Kind: Refresh})
	w.mine(1)
	w.noMining = true
	for i := 0; w.honest().m.Next() == nil; i++ {
		if w.mine(1); i > 60 {
			t.Fatal("no seal")
		}
	}
	if swept := w.honest().m.Next().Sweep; len(swept) != 2 {
		t.Errorf("%d coins taken", len(swept))
	}
	w.noMining = false
	w.until(1, 60)
	tx := w.transaction(w.state())
	terms := w.charter.Terms
	if len(tx.TxIn) != 1+4+2 || w.state().Pot != terms.PotTarget+2*bitcoin.InputFee(terms.MaxFeeRate) {
		t.Errorf("%d inputs, a pot of %v", len(tx.TxIn), w.state().Pot)
	}
}

// A deposit that vanishes before the transition is decided ends the attempt; one that
// vanishes afterwards ends it when that is final, and only then another descriptor is
// promised for the thread.
func TestDepositVanishes(t *testing.T) {
	for _, late := range []bool{false, true} {
		w := newWorld(t, 4, 2)
		w.holdKeys = true
		eve := w.applicant(10)
		w.propose(w.order[0], &Proposal{Kind: Refresh})
		for i := 0; w.honest().m.acting.phase != generating; i++ {
			if w.mine(1); i > 60 {
				t.Fatal("no batch")
			}
		}
		deposit := w.order[0].m.eras[0]
		var op wire.OutPoint
		for _, en := range deposit.entries {
			if en.proposal != nil && en.proposal.Kind == Join {
				op = en.proposal.Application.Deposit
			}
		}
		theft := wire.NewMsgTx(2)
		theft.AddTxIn(&wire.TxIn{PreviousOutPoint: op})
		if late {
			w.noMining = true
			w.release()
			w.mine(1)
			if w.honest().m.acting.phase != sealed {
				t.Fatal("no seal")
			}
			w.mempool, w.noMining, w.deadThread = nil, false, true
		}
		w.blocks = append(w.blocks, []*wire.MsgTx{theft})
		w.tips()
		w.settle()
		if late {
			w.mine(int(w.charter.Terms.Final) - 2)
			if got := w.honest().m.acting; got.phase != sealed || len(w.promised[got.state.ThreadOutPoint()]) != 1 {
				t.Error("given up before that is final")
			}
			w.mine(2)
		}
		w.release()
		w.until(1, 80)
		if c := w.state().Changes; has(w.state(), eve) || len(c) != 0 {
			t.Errorf("late %v: changes %+v", late, c)
		}
	}
}

// A reorganisation takes away a deposit, and the transition that spends it is given up. Nobody sends that again, should the deposit
// come back: the members have paid and decided other things since. What the next epoch would begin with is kept.
func TestAbandonedIsNotSent(t *testing.T) {
	w := newWorld(t, 4, 2)
	w.applicant(10)
	w.noMining, w.deadThread = true, true
	w.blocks = append(w.blocks, w.mempool)
	w.mempool = nil
	for i := 0; w.honest().m.Next() == nil; i++ {
		if w.mine(1); i > 60 {
			t.Fatal("no seal")
		}
	}
	w.mine(1)
	r := w.honest().m.acting
	seal := r.seals[0]
	op := seal.proposal.Deposits[0].OutPoint
	for i, b := range w.blocks {
		w.blocks[i] = slices.DeleteFunc(slices.Clone(b), func(tx *wire.MsgTx) bool { return tx.TxHash() == op.Hash })
	}
	w.holdKeys = true
	w.mine(int(w.charter.Terms.Final) + 1)
	if !seal.abandoned || len(seal.signed) == 0 {
		t.Fatalf("abandoned %v, %d signed", seal.abandoned, len(seal.signed))
	}
	nd := w.honest()
	nd.events = nil
	w.mine(2)
	for _, ev := range nd.events {
		if s, ok := ev.(SendTx); ok && slices.ContainsFunc(s.Tx.TxIn, func(in *wire.TxIn) bool { return in.PreviousOutPoint == op }) {
			t.Fatal("it is sent again")
		}
	}
	if !slices.Contains(nd.m.Decided(), seal.proposal.Next) {
		t.Error("its handover may be forgotten")
	}
	if !nd.m.Ending(0) {
		t.Error("the epoch pays again, and the next one may not know")
	}
	w.mempool, w.noMining = nil, false
	w.release()
	w.until(1, 30) // the next epoch begins without another request
}

// A key that comes late finds the deposit too old: its owner could take it back while the
// transition waits for a block. The members go on without that applicant.
func TestDepositGrowsOld(t *testing.T) {
	w := newWorld(t, 4, 2, func(terms *Terms) { terms.Keygen = 70 })
	w.holdKeys = true
	paid := w.height() + 1
	eve := w.applicant(10)
	w.propose(w.order[0], &Proposal{Kind: Refresh})
	old := paid + bitcoin.Height(w.charter.Terms.DepositDelay)*3/4 - 1
	w.mine(int(old - w.height()))
	if w.honest().m.acting.phase != generating {
		t.Fatal("no key is made")
	}
	w.release()
	w.until(1, 100)
	if c := w.state().Changes; has(w.state(), eve) || len(c) != 0 {
		t.Errorf("changes %+v", c)
	}
}

// A member takes its bond by script; the rest goes on without it.
func TestExit(t *testing.T) {
	w := newWorld(t, 4, 2)
	gone := w.order[3]
	tx := wire.NewMsgTx(2)
	tx.AddTxIn(&wire.TxIn{PreviousOutPoint: w.state().BondOutPoint(w.state().Member(gone.card.Bond))})
	w.send(tx)
	w.until(1, 60)
	c := w.state().Changes
	if has(w.state(), gone) || len(c) != 1 || c[0].Kind != epoch.Exited {
		t.Fatalf("changes %+v", c)
	}
}

// Of four members one took its bond, and one lied. The liar must not stay: of three members all sign, so it could hold every
// coin.
func TestNoLiarIsNeeded(t *testing.T) {
	w := newWorld(t, 4, 2)
	gone, liar := w.order[3], w.order[0]
	tx := wire.NewMsgTx(2)
	tx.AddTxIn(&wire.TxIn{PreviousOutPoint: w.state().BondOutPoint(w.state().Member(gone.card.Bond))})
	w.send(tx)
	w.expel(w.order[1], liar)
	w.until(1, 60)
	if s := w.state(); has(s, gone) || has(s, liar) {
		t.Errorf("%d of %d members sign, and the liar is one: %+v", s.Threshold, len(s.Members), s.Changes)
	}
}

// Two members cannot use one host key, and nobody can announce another's.
func TestHostKeys(t *testing.T) {
	w := newWorld(t, 4, 2)
	r := w.order[0].m.acting
	if len(r.nextHosts()) != 4 || r.hosts[0] == nil {
		t.Fatal("no announcements")
	}
	stolen := append([]byte(nil), r.hosts[1][0][:]...)
	stolen = append(stolen, make([]byte, 64)...)
	if r.takeHost(0, stolen) == "" {
		t.Error("a key without signature")
	}
	r.hosts[0] = r.hosts[1]
	hosts := r.nextHosts()
	if sameX(hosts[0], hosts[1]) || hosts[0] != r.state.Members[0].Host {
		t.Error("two members with one key")
	}
	// A member announces the present key of one that announced nothing.
	r.hosts[2], r.hosts[0] = nil, [][33]byte{r.state.Members[2].Host}
	if hosts := r.nextHosts(); sameX(hosts[0], hosts[2]) {
		t.Error("two members with one key")
	}
}

func TestConfigIsChecked(t *testing.T) {
	w := newWorld(t, 4, 2)
	plain, err := NewCharter("x", "regtest", 3, w.charter.Cards)
	w.must(err)
	good := w.order[0].cfg
	for name, change := range map[string]func(*Config){
		"no terms":     func(c *Config) { c.Charter = plain },
		"no host keys": func(c *Config) { c.Host = nil },
		"other charter": func(c *Config) {
			other := *w.charter
			other.Name = "other"
			c.Charter = &other
		},
	} {
		cfg := good
		change(&cfg)
		if _, _, err := New(cfg, w.state()); !errors.Is(err, ErrConfig) {
			t.Errorf("%s: %v", name, err)
		}
	}
	if _, _, err := Restore(good, nil); !errors.Is(err, ErrRecords) {
		t.Error(err)
	}
}

// A member that was away until the others had forgotten starts again from proofs.
func TestAwayForLong(t *testing.T) {
	w := newWorld(t, 4, 2)
	away := w.order[3]
	away.m, away.down = nil, true
	w.applicant(10)
	w.until(1, 60)
	w.mine(int(w.charter.Terms.Depth) - 1)
	m, e, err := Restore(away.cfg, away.disk.Records())
	w.must(err)
	away.m, away.down = m, false // the others have forgotten the log
	w.apply(away, e)
	w.tip(away)
	if !away.lost || m.acting.number() != 0 {
		t.Fatalf("lost %v in epoch %d", away.lost, m.acting.number())
	}
	clear(away.disk)
	w.boot(away, w.state())
	w.mine(12)
	w.leave(away)
	w.until(2, 60)
	if has(w.state(), away) {
		t.Error("not heard")
	}
}

// A reorganisation puts another variant of a transition into the chain: the epoch is
// the same, its outpoints are others. Members that joined by the first one are told.
func TestAnotherVariantIsMined(t *testing.T) {
	w := newWorld(t, 4, 2)
	eve := w.applicant(10)
	for i := 0; len(w.honest().m.acting.seals) == 0; i++ {
		if w.mine(1); i > 60 {
			t.Fatal("no seal")
		}
	}
	w.noMining = true
	w.mine(8)
	s := w.honest().m.acting.seals[0]
	if len(s.signed) < 2 {
		t.Fatal("not bumped")
	}
	w.noMining, w.mempool = false, []*wire.MsgTx{s.signed[0]}
	w.until(1, 10)
	was := w.state()
	for i, b := range w.blocks {
		w.blocks[i] = slices.DeleteFunc(slices.Clone(b), func(tx *wire.MsgTx) bool { return tx.TxHash() == was.TxID })
	}
	w.blocks, w.mempool = append(w.blocks, []*wire.MsgTx{s.signed[1]}), nil
	w.tips()
	w.settle()
	if w.honest().m.acting.number() != 1 || eve.m.alive {
		t.Error("who knows the new variant must go on, and nobody else")
	}
	w.mine(3)
	now := w.state()
	if now.Hash() != was.Hash() || now.TxID == was.TxID || eve.m.alive {
		t.Fatalf("%v after %v", now.TxID, was.TxID)
	}
	w.apply(eve, eve.m.Shown(now))
	w.tip(eve)
	w.mine(12)
	w.leave(eve)
	w.until(2, 60)
	if has(w.state(), eve) {
		t.Error("did not leave")
	}
}

// An applicant's old question may still be open when its machine has forgotten the epoch that answered it.
func TestShownAfterItsEnd(t *testing.T) {
	w := newWorld(t, 4, 2)
	first := w.state()
	w.leave(w.order[0])
	w.until(1, 60)
	m, _, err := New(w.honest().cfg, w.state())
	if err != nil {
		t.Fatal(err)
	}
	if e := m.Shown(first); len(e.Persist)+len(e.Out) > 0 || m.Knows(0) || !m.Knows(1) {
		t.Errorf("%+v", e)
	}
}

// What is said above the tip has not happened.
func TestChainThatContradictsItself(t *testing.T) {
	w := newWorld(t, 4, 2)
	nd := w.order[0]
	c := w.view(nd.watch)
	for i := range c.Outputs {
		c.Outputs[i].SpentAt = c.Height + 1
	}
	if e := nd.m.Tip(c); nd.m.acting.number() != 0 || slices.ContainsFunc(e.Out, func(ev Event) bool { _, ok := ev.(EraseShares); return ok }) {
		t.Error("believed")
	}
}

// A federation of one renews itself, and nobody can leave it.
func TestAlone(t *testing.T) {
	w := newWorld(t, 1, 2)
	w.leave(w.order[0])
	w.until(1, 150)
	if len(w.state().Members) != 1 || w.state().Threshold != 1 {
		t.Errorf("%d of %d", w.state().Threshold, len(w.state().Members))
	}
	bob := w.applicant(10)
	w.until(2, 60)
	if !has(w.state(), bob) {
		t.Error("not admitted")
	}
}

func TestView(t *testing.T) {
	w := newWorld(t, 4, 2)
	w.applicant(10)
	seen := map[Stage]bool{}
	w.holdKeys = true
	for i := 0; w.honest().m.acting.number() == 0; i++ {
		if w.mine(1); i > 60 {
			t.Fatal("no epoch")
		}
		v := w.honest().m.View()
		seen[v.Stage] = true
		if v.Stage == Generating && w.holdKeys {
			w.noMining = true
			w.release()
			seen[w.honest().m.View().Stage] = true
		} else {
			w.noMining = false
		}
	}
	for _, stage := range []Stage{Waiting, Generating, Signed, Mined} {
		if !seen[stage] {
			t.Errorf("never %v", stage)
		}
	}
	if m := w.honest().m; m.acting.number() != 1 || !m.View().Alive || m.acting.self < 0 || m.born(m.acting) == 0 || m.chain.Height != w.height() {
		t.Errorf("%+v", m.View())
	}
}

// A member that leaves cannot know the next key, and with one of four silent its vote is needed:
// it goes by what the two say that know.
func TestLeaverFollows(t *testing.T) {
	w := newWorld(t, 4, 2)
	w.leave(w.order[0])
	w.order[1].evil = true
	w.lie.mute = true
	w.until(1, 60)
	if has(w.state(), w.order[0]) {
		t.Error("still a member")
	}
}

// One seed is one history.
func TestDeterministic(t *testing.T) {
	life := func() *world {
		w := newWorld(t, 4, 9)
		w.applicant(10)
		w.leave(w.order[0])
		w.until(1, 60)
		return w
	}
	a, b := life(), life()
	if !reflect.DeepEqual(a.logs, b.logs) || a.state().TxID != b.state().TxID {
		t.Error("two histories")
	}
}

// Nobody whose going would leave too few behind goes.
func TestDepartures(t *testing.T) {
	terms := testTerms()
	terms.Departs = 100
	for n := 1; n <= protocols.MaxMembers; n++ {
		f, threshold := protocols.MaxFaulty(n), terms.Threshold(n)
		d := terms.departures(n, threshold)
		if d < 0 || d > 0 && (d+f >= threshold || n-f-d < f+1) {
			t.Errorf("%d of %d may go", d, n)
		}
		if n > 3 && d == 0 {
			t.Errorf("nobody of %d may go", n)
		}
	}
}

// However many are removed, and want to leave: those who stay can sign with the old key, and one of them may be away. Only one
// member that goes alone may go where n and t do not allow that.
func TestSpares(t *testing.T) {
	terms := testTerms()
	for n := 2; n <= protocols.MaxMembers; n++ {
		threshold := terms.Threshold(n)
		for removed := range n - threshold + 1 {
			stay := n
			for stay > n-removed && spares(n, threshold, stay-1, Remove) {
				stay--
			}
			for spares(n, threshold, stay-1, Leave) {
				stay--
			}
			if want := min(n-max(removed, 1), threshold+1); stay != want {
				t.Errorf("%d of %d members are removed, and %d stay, not %d", removed, n, stay, want)
			}
		}
	}
}

// A transition that can confirm is not given up, however long it waits.
func TestSealStands(t *testing.T) {
	w := newWorld(t, 4, 2)
	w.propose(w.order[0], &Proposal{Kind: Refresh})
	w.noMining = true
	for i := 0; w.honest().m.Next() == nil; i++ {
		if w.mine(1); i > 60 {
			t.Fatal("no seal")
		}
	}
	w.mine(60)
	if r := w.honest().m.acting; r.phase != sealed || len(r.seals) != 1 {
		t.Errorf("phase %d, %d seals", r.phase, len(r.seals))
	}
}

// A member caught lying does not get away by leaving.
func TestLeavingIsNoWayOut(t *testing.T) {
	w := newWorld(t, 4, 2)
	liar := w.order[1]
	w.leave(liar)
	w.expel(w.order[2], liar)
	w.settle()
	w.until(1, 60)
	c := w.state().Changes
	if len(c) != 1 || c[0].Kind != epoch.Removed || c[0].Class != epoch.Equivocation {
		t.Fatalf("changes %+v", c)
	}
	for _, out := range w.transaction(w.state()).TxOut {
		if string(out.PkScript) == string(script(liar.id)) {
			t.Errorf("paid %d", out.Value)
		}
	}
	// False accusations convince nobody.
	w.mine(12)
	for _, proof := range [][32]byte{{'p', w.order[0].id}, {'x'}} {
		e, err := w.order[2].m.Expel(w.order[3].card.Bond, epoch.Equivocation, proof)
		w.must(err)
		w.apply(w.order[2], e)
		w.settle()
	}
	w.mine(40)
	if w.state().Number != 1 {
		t.Error("removed without proof")
	}
	for name, call := range map[string]func(m *Machine) error{
		"a stranger": func(m *Machine) error { _, err := m.Expel([32]byte{1}, epoch.Silence, [32]byte{}); return err },
		"without proof": func(m *Machine) error {
			_, err := m.Expel(w.order[0].card.Bond, epoch.Fault, [32]byte{})
			return err
		},
		"by an outsider": func(*Machine) error {
			m, _, err := New(liar.cfg, w.state())
			w.must(err)
			_, err = m.Leave()
			return err
		},
	} {
		if call(w.order[2].m) == nil {
			t.Errorf("%s: accepted", name)
		}
	}
}

// Two members speak for an applicant in blocks that follow each other. That is one proposal, so that no votes are lost on the other.
// When its time is over, another one may follow.
func TestOneProposalForAnApplicant(t *testing.T) {
	w := newWorld(t, 4, 1)
	for _, nd := range w.order {
		nd.policy = Ask
	}
	eve := w.person(10)
	a, err := NewApplication(w.state().Hash(), Application{Card: eve.card, Refund: script(10), Deposit: w.deposit(w.state().Epoch, eve, epoch.MinBond), Value: epoch.MinBond},
		&keysOf(t, 10, 0).Bond, [32]byte{})
	w.must(err)
	for i, blocks := range []int{1, int(w.charter.Terms.Window) + 1, 0} {
		w.propose(w.order[i], &Proposal{Kind: Join, Application: a})
		open := 0
		for _, p := range w.order[3].m.View().Proposals {
			if p.Open {
				open++
			}
		}
		if open != 1 {
			t.Errorf("%d proposals after %d of the members spoke", open, i+1)
		}
		w.mine(blocks)
	}
}

// The last application of somebody counts: the deposit of the first may be gone.
func TestApplicantCorrectsItself(t *testing.T) {
	w := newWorld(t, 4, 1)
	eve := w.person(10)
	good := w.deposit(w.state().Epoch, eve, epoch.MinBond)
	for _, op := range []wire.OutPoint{{Hash: [32]byte{9}}, good} {
		a, err := NewApplication(w.state().Hash(), Application{Card: eve.card, Refund: script(10), Deposit: op, Value: epoch.MinBond}, &keysOf(t, 10, 0).Bond, [32]byte{})
		w.must(err)
		for _, nd := range w.order[:4] {
			e, err := nd.m.Apply(a.Bytes())
			w.must(err)
			w.apply(nd, e)
		}
		w.mine(1)
	}
	w.until(1, 60)
	if w.state().Member(eve.card.Bond) < 0 {
		t.Error("not admitted")
	}
	for _, nd := range w.order[:4] {
		if len(nd.m.waiting) != 0 {
			t.Error("an application of an epoch that is over is kept")
		}
	}
}

// Strangers apply, two at a time, and one of them stays away from the key generation each
// time. Members get their transition all the same.
func TestApplicantsCannotUseUpAnEpoch(t *testing.T) {
	w := newWorld(t, 4, 2)
	w.failing = func(ev StartCeremony) *drawn {
		away := slices.IndexFunc(ev.Participants, func(p Participant) bool { return p.Card != nil })
		if away < 0 {
			return nil
		}
		d := &drawn{key: w.draw(fmt.Sprintf("%x", ev.ID))}
		for i, p := range ev.Participants {
			if i != away {
				d.parts = append(d.parts, p.Peer)
			}
		}
		return d
	}
	w.leave(w.order[0])
	state := w.state()
	for k := range 20 {
		nd := w.person(byte(10 + k))
		op := w.deposit(state.Epoch, nd, epoch.MinBond)
		a, err := NewApplication(state.Hash(), Application{Card: nd.card, Refund: script(nd.id), Deposit: op, Value: epoch.MinBond}, &keysOf(t, nd.id, 0).Bond, [32]byte{1})
		w.must(err)
		member := w.order[k%4]
		e, err := member.m.Apply(a.Bytes())
		w.must(err)
		w.apply(member, e)
		w.settle()
	}
	w.until(1, 60)
	if has(w.state(), w.order[0]) {
		t.Error("held back")
	}
}

// Key generations fail, and then a member takes its bond, so that the transition never confirms. However much the epoch has
// decided by then, it gives that up and makes another one: payments wait for the next epoch.
func TestDecisionsHaveNoEnd(t *testing.T) {
	for _, failures := range []int{quickSlots/2 - 1, quickSlots/2 + 3} {
		w := newWorld(t, 4, 2)
		tries := 0
		w.failing = func(StartCeremony) *drawn {
			if tries++; tries > failures {
				return nil
			}
			return &drawn{culprits: []protocols.NodeID{}}
		}
		w.noMining, w.deadThread = true, true
		w.propose(w.order[0], &Proposal{Kind: Refresh})
		for i := 0; w.honest().m.Next() == nil; i++ {
			if w.mine(1); i > 100 {
				t.Fatal("no seal")
			}
		}
		if r := w.honest().m.acting; r.slots != 2*failures+2 {
			t.Fatalf("%d decisions", r.slots)
		}
		exit := wire.NewMsgTx(2)
		exit.AddTxIn(&wire.TxIn{PreviousOutPoint: w.state().BondOutPoint(3)})
		w.mempool, w.noMining = nil, false
		w.blocks = append(w.blocks, []*wire.MsgTx{exit})
		w.tips()
		w.settle()
		w.until(1, 60)
		if c := w.state().Changes; len(c) != 1 || c[0].Kind != epoch.Exited {
			t.Errorf("after %d failures: changes %+v", failures, c)
		}
	}
}

// Votes end long before the epoch may, as on mainnet. What was approved holds until then,
// but for silence: a member that was silent may be back.
func TestApprovedLongBefore(t *testing.T) {
	w := newWorld(t, 10, 2, func(terms *Terms) { terms.Window, terms.MinEpoch, terms.DepositDelay = 10, 40, 120 })
	leaver, liar, back := w.order[0], w.order[1], w.order[2]
	w.leave(leaver)
	w.expel(w.order[3], liar)
	w.silent = []protocols.NodeID{back.cfg.Self}
	eve := w.applicant(10)
	w.mine(10)
	w.silent = nil
	w.until(1, 60)
	s := w.state()
	if has(s, leaver) || has(s, liar) || !has(s, back) || !has(s, eve) {
		t.Errorf("changes %+v", s.Changes)
	}
}

// insist has a member make a proposal that no correct one makes.
func (w *world) insist(nd *node, p Proposal) {
	p.Expires = 1 << 31
	e, err := nd.m.command(func(r *era, e *effects) error {
		nd.m.say(r, append([]byte{wordProposal}, p.encode()...), e)
		return nil
	})
	w.must(err)
	w.apply(nd, e)
	w.settle()
}

// A proposal that nobody approves, and that never expires, keeps no other one about the same member or applicant away.
func TestProposalsInTheWay(t *testing.T) {
	t.Run("a liar is removed", func(t *testing.T) {
		w := newWorld(t, 4, 2)
		liar := w.order[1]
		a := Accusation{liar.cfg.Self, epoch.Equivocation, [32]byte{'p'}}
		w.insist(liar, Proposal{Kind: Remove, Bond: liar.card.Bond, Class: epoch.Fault, Evidence: a.Evidence})
		w.proved = append(w.proved, a)
		w.until(1, 40)
		if has(w.state(), liar) {
			t.Error("it is still a member")
		}
	})
	t.Run("a silent member is removed", func(t *testing.T) {
		w := newWorld(t, 4, 2)
		silent := w.order[1]
		w.insist(silent, Proposal{Kind: Remove, Bond: silent.card.Bond, Class: epoch.Fault, Evidence: [32]byte{'p'}})
		w.silent = append(w.silent, silent.cfg.Self)
		w.until(1, 40)
		if has(w.state(), silent) {
			t.Error("it is still a member")
		}
	})
	t.Run("an applicant is admitted", func(t *testing.T) {
		w := newWorld(t, 4, 2)
		eve := w.person(10)
		w.insist(w.order[1], Proposal{Kind: Remove, Bond: eve.card.Bond, Class: epoch.Silence})
		w.request(eve, eve.card)
		w.until(1, 40)
		if !has(w.state(), eve) {
			t.Error("it is no member")
		}
	})
	t.Run("who leaves may fall silent", func(t *testing.T) {
		w := newWorld(t, 4, 2)
		w.leave(w.order[1])
		w.silent = append(w.silent, w.order[1].cfg.Self)
		w.until(1, 40)
		if c := w.state().Changes; len(c) != 1 || c[0].Kind != epoch.Left {
			t.Errorf("%+v", c)
		}
	})
}

// A member answers for each host key that it announced, not only for the last one. It cannot announce many.
func TestLiableForAnnouncedKeys(t *testing.T) {
	w := newWorld(t, 4, 2)
	m := w.order[0].m
	r := m.acting
	for i := range maxHosts { // it has announced one
		keys, err := memberkey.Derive(bytes.Repeat([]byte{byte(200 + i)}, memberkey.SeedSize), 0)
		if err != nil {
			t.Fatal(err)
		}
		host := keys.Host.Public()
		msg := r.hostPreimage(1, host)
		sig, err := keys.Host.Sign(msg[:], [32]byte{})
		if err != nil {
			t.Fatal(err)
		}
		taken := r.takeHost(1, slices.Concat(host[:], sig[:])) == ""
		if taken != (i < maxHosts-1) || m.Liable(r.ids[1], host) != taken || m.Liable(r.ids[2], host) || !m.Liable(r.ids[1], r.hosts[1][0]) {
			t.Errorf("key %d is taken: %v, and its owner liable: %v", i, taken, m.Liable(r.ids[1], host))
		}
	}
}
