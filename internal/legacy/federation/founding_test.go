//go:build legacy

package federation

import (
	"bytes"
	"slices"
	"testing"

	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/codec"
	"github.com/frostfed/frostfed/internal/legacy/federation/ledger"
	"github.com/frostfed/frostfed/internal/legacy/federation/treasury"
	"github.com/frostfed/frostfed/internal/legacy/membership"
	"github.com/frostfed/frostfed/protocols"
)

func TestFounding(t *testing.T) {
	t.Parallel()
	w := newClub(t, 4)
	for _, p := range w.people {
		v, ok := p.core.Membership()
		if !ok || v.Role != RoleFounder || v.Founding.Stage != "depositing" {
			t.Fatalf("%+v %+v", v, v.Founding)
		}
	}
	w.found()
	for _, p := range w.people {
		v, _ := p.core.Membership()
		h, _ := p.core.History()
		if !v.Alive || v.Epoch != 0 || h.Founding == nil || len(h.Founding.Signatures) != 4 {
			t.Errorf("%+v %+v", v, h)
		}
	}
}

// A founder starts again, and sees the block that holds its deposit before its share is
// computed anew.
func TestFounderSeesItsDeposit(t *testing.T) {
	t.Parallel()
	w := newClub(t, 4)
	for _, p := range w.people {
		w.payDeposit(p)
	}
	p := w.people[2]
	w.kill(p)
	w.mine(1)
	var jobs []protocols.Job
	w.after = func(o *person, e *Effects) {
		if o == p {
			jobs, e.Work = append(jobs, e.Work...), nil
		}
	}
	w.start(p)
	w.after = nil
	if len(jobs) == 0 {
		t.Fatal("nothing was computed")
	}
	for _, job := range jobs {
		w.settle(p, p.core.Done(w.Now, job.ID, job.Run()))
	}
	w.until("epoch 0 acts", 12, func() bool { return w.acts(0) && len(w.members()) == len(w.people) })
}

// When the founding is in a block, a founder says that it paid another deposit. The others
// find the founding all the same.
func TestFounderRenamesItsDeposit(t *testing.T) {
	t.Parallel()
	w := newClub(t, 4)
	for _, p := range w.people {
		w.payDeposit(p)
	}
	w.until("the founding is in a block", 12, func() bool {
		v, _ := w.people[0].core.bonded.foundingView()
		return v.Stage == "confirming"
	})
	liar := w.find(protocols.NodeID(w.people[0].core.bonded.founding.next.Members[0].Peer))
	l := liar.core.eras[0].log
	said := &treasury.Command{Author: l.era.index, Counter: l.state.Counter(l.era.index) + 9}
	for k := range 2 * maxDeposits {
		d := foundersDeposit{op: wire.OutPoint{Index: uint32(k)}}
		said.Ops = append(said.Ops, treasury.Say{Text: string(codec.Write(d.form))})
	}
	digest := said.Digest(l.name)
	said.Sig, _ = liar.core.signAsHost(l.era)(digest[:])
	for _, p := range w.people {
		if p != liar {
			w.do(p, func(c *Core) (Effects, error) {
				return Effects{}, c.eras[0].log.takeCommand(w.Now, new(Effects), liar.cfg.Self, said.Encode())
			})
		}
	}
	w.run()
	if f := w.people[1].core.bonded.founding; f != nil && len(f.deposits[liar.cfg.Self]) != maxDeposits {
		t.Errorf("%d deposits of one founder", len(f.deposits[liar.cfg.Self]))
	}
	w.until("epoch 0 acts", 8, func() bool { return w.acts(0) && len(w.members()) == 4 })
}

// A founder loses its disk after it has said everything. By now it would say it in other
// words: it asks for a refund elsewhere, and estimates another fee.
func TestFounderLosesItsDisk(t *testing.T) {
	t.Parallel()
	w := newClub(t, 4)
	p := w.people[1]
	w.settle(p, p.core.FeeRate(w.Now, bitcoin.PerVByte(6)))
	w.payDeposit(p)
	w.until("it names its deposit", 6, func() bool { return len(w.people[0].core.bonded.founding.deposits) == 1 })
	w.kill(p)
	p.Disk, p.older, p.cfg.Refund = make(map[string][]byte), true, refundScript(9)
	w.start(p)
	w.run()
	if stands := decisions[RefundStands](p); len(stands) == 0 {
		t.Error("its operator does not hear that the first address stands")
	}
	w.found(p)
}

// A founder loses its disk when only one other knows its refund address, and has another one in its configuration by then.
// The members decided nothing yet, so that is the one that counts.
func TestFounderLosesItsDiskAndMovesItsRefund(t *testing.T) {
	t.Parallel()
	w := gather(t, nil, 4)
	witness, p := w.people[0], w.people[1]
	w.cut[w.people[2]], w.cut[w.people[3]] = true, true
	for _, o := range w.people {
		w.start(o)
	}
	w.run()
	if witness.core.eras[0].log.commands[witness.core.acting.scope.Index(p.cfg.Self)] == nil {
		t.Fatal("it said nothing")
	}
	w.kill(p)
	p.Disk, p.cfg.Refund, p.cfg.ScanFrom = make(map[string][]byte), refundScript(9), 1
	clear(w.cut)
	w.start(p)
	w.run()
	w.found()
	state := w.state()
	if got := state.Members[state.MemberByPeer(string(p.cfg.Self))].Refund; !bytes.Equal(got, p.cfg.Refund) {
		t.Errorf("its refund goes to %x, want %x", got, p.cfg.Refund)
	}
	w.mine(8)
	if v, _ := witness.core.Membership(); len(v.Proposals) != 0 || len(witness.core.Evidence()) != 0 {
		t.Errorf("proposals: %+v, evidence: %+v", v.Proposals, witness.core.Evidence())
	}
}

// A founder loses its disk when only one other knows which deposit it named. It names it again.
func TestFounderLosesItsDiskHalfway(t *testing.T) {
	t.Parallel()
	w := newClub(t, 4)
	p, away := w.people[1], w.people[2:]
	w.settle(p, p.core.FeeRate(w.Now, bitcoin.PerVByte(6)))
	for _, o := range away {
		w.kill(o)
	}
	w.payDeposit(p)
	w.mine(1)
	if l := p.core.eras[0].log; l.commands[l.era.index] == nil {
		t.Fatal("it did not name its deposit")
	}
	w.kill(p)
	p.Disk, p.older, p.cfg.ScanFrom = make(map[string][]byte), true, 1
	for _, o := range append(away, p) {
		w.start(o)
	}
	w.run()
	w.found(p)
}

// A founder loses its disk when it has paid its deposit and not said so.
func TestFounderLosesItsDepositWithItsDisk(t *testing.T) {
	t.Parallel()
	w := newClub(t, 4)
	p := w.people[1]
	w.payDeposit(p)
	w.kill(p)
	w.mine(1)
	p.Disk, p.older, p.cfg.ScanFrom = make(map[string][]byte), true, 1
	w.start(p)
	w.run()
	w.found(p)
}

// A founder loses its disk when the founding is in a block, or deep. The others tell it what
// was said, and the chain what came of it.
func TestFounderLosesItsDiskLate(t *testing.T) {
	t.Parallel()
	for name, blocks := range map[string]int{"at once": 0, "later": 10} {
		t.Run(name, func(t *testing.T) {
			w := foundedClub(t, 4)
			w.mine(blocks)
			p := w.people[1]
			w.kill(p)
			p.Disk, p.older, p.cfg.ScanFrom = make(map[string][]byte), true, 1
			w.start(p)
			w.run()
			w.until("it belongs to epoch 0", 3, func() bool { return w.acts(0) && len(w.members()) == 4 })
			w.kill(w.people[2]) // so that it is needed
			w.earn(p, 500_000)
			w.settled(p, w.payout("back", 50_000), StateSigned)
		})
	}
}

// A founder loses its disk when the next epoch has just begun. The others tell it about the founding, and
// then how the epoch ended; if it is cut off meanwhile until they have forgotten that, proofs do.
func TestFounderLosesItsDiskAsItsEpochEnds(t *testing.T) {
	t.Parallel()
	for name, forgotten := range map[string]bool{"told": false, "proved": true} {
		t.Run(name, func(t *testing.T) {
			w := foundedClub(t, 4)
			epochs := w.past(nil)
			w.do(w.people[2], func(c *Core) (Effects, error) { return c.Renew(w.Now) })
			w.until("epoch 1 acts", 40, func() bool { return w.acts(1) })
			epochs = w.past(epochs)
			p := w.people[1]
			w.kill(p)
			p.Disk, p.older, p.cfg.ScanFrom = make(map[string][]byte), true, 1
			w.start(p)
			w.run()
			if forgotten {
				w.cut[p] = true
				w.connect()
				w.until("the others have forgotten epoch 0", 20, func() bool {
					return !slices.ContainsFunc(w.people, func(o *person) bool { return o != p && o.core.eraOfEpoch(0) != nil })
				})
				w.cut[p] = false
				w.connect()
				w.run()
				w.leap(p, epochs)
			}
			w.until("it belongs to epoch 1", 4, func() bool { return w.acts(1) && len(w.members()) == 4 })
			w.do(w.people[2], func(c *Core) (Effects, error) { return c.Renew(w.Now) })
			w.until("it helps to make the next key", 60, func() bool { return w.acts(2) && len(w.members()) == 4 })
		})
	}
}

// Nobody paid a federation before its newest card was made.
func TestFounded(t *testing.T) {
	card := func(issued uint64) *membership.Card { return &membership.Card{Issued: issued} }
	cfg := Config{Charter: &membership.Charter{Cards: []*membership.Card{card(5), card(7), card(6)}}}
	if at := (&Core{cfg: cfg}).Founded(); at != 7 {
		t.Errorf("founded at %d", at)
	}
	cfg.ScanFrom = 3
	c := &Core{cfg: cfg, ledger: new(ledger.Ledger)}
	if at, from := c.Founded(), c.unpaid(new(era), 0); at != 0 || from != 2 {
		t.Errorf("the operator names a height: time %d, height %d", at, from)
	}
}

// A founder that pays too much or too little is told so.
func TestFounderPaysWrongAmount(t *testing.T) {
	t.Parallel()
	w := newClub(t, 4)
	p := w.people[0]
	v, _ := p.core.Membership()
	w.pay(v.Founding.Deposit.Script, v.Founding.Amount-1)
	w.mine(1)
	if v, _ := p.core.Membership(); v.Founding.Deposit == nil || v.Founding.Wrong != v.Founding.Amount-1 {
		t.Errorf("%+v", v.Founding)
	}
	for _, o := range w.people {
		w.payDeposit(o)
	}
	w.until("epoch 0 acts", 16, func() bool { return w.acts(0) })
}
