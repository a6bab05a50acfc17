package agree

import (
	"flag"
	"maps"
	"strconv"
	"testing"

	"github.com/frostfed/frostfed/protocols"
)

var (
	seeds = flag.Uint64("seeds", 100, "histories of TestHistories")
	first = flag.Uint64("start", 1, "seed of the first one")
)

// TestHistories runs federations of 1 to 10 members through crashes, partitions, older
// disks and up to f liars. No honest member may vote twice, decide another entry than the
// others or be blamed, and when it is calm again everything is decided. For one history:
//
//	go test ./protocols/agree -run TestHistories -seeds=1 -start=SEED
func TestHistories(t *testing.T) {
	var sum counts
	for seed := *first; seed < *first+*seeds; seed++ {
		t.Run(strconv.FormatUint(seed, 10), func(t *testing.T) { history(t, seed, &sum) })
	}
	t.Logf("%+v", sum)
}

// counts is what happened to honest members, over all histories.
type counts struct{ decided, rounds, installed, older, vouched int }

func history(t *testing.T, seed uint64, sum *counts) {
	n := []int{4, 4, 7, 4, 5, 6, 3, 10, 2, 1}[seed%10]
	w := newWorld(t, seed, n)
	r := w.Rand
	w.delay, w.loss = 1+r.IntN(300), 3+r.IntN(20)
	for range r.IntN(protocols.MaxFaulty(n) + 1) {
		l := &liar{node: w.nodes[r.IntN(n)]}
		l.lie = l.send
	}
	w.fault = func(by *node, f protocols.Fault) {
		for i, o := range w.nodes {
			if name(i) == f.Culprit && o.lie == nil && by.lie == nil && !(o.forgetful && f.Kind == FaultTwoVotes) {
				t.Errorf("%s blames %+v", name(by.i), f)
			}
		}
	}
	w.start()

	var older *node // one at most
	disks, bases := make([]map[string][]byte, n), make([]state, n)
	for range 300 {
		w.Run(protocols.Time(r.IntN(400)))
		x, o := w.nodes[r.IntN(n)], w.nodes[r.IntN(n)]
		switch k := r.IntN(60); {
		case k < 20:
			w.command()
		case k < 24 && x.M != nil:
			x.crash = 1 + r.IntN(3)
		case k < 40 && x.M == nil:
			x.start(false)
		case k < 42:
			w.part(x, o, true)
		case k < 50:
			w.part(x, o, false)
		case k < 52 && x.M != nil && x.crash == 0:
			x.base = x.state
			x.take(x.M.Forget(x.M.slot - min(x.M.slot, 3)))
		case k < 54 && disks[x.i] == nil:
			disks[x.i], bases[x.i] = maps.Clone(x.Disk), x.base
		case k == 54 && n > 1 && older == nil && disks[x.i] != nil && x.lie == nil:
			older = x
			x.olderDisk(disks[x.i], bases[x.i])
			// If its operator does not tell, it counts as one more liar when its last votes
			// reached only members that are away or lie.
			x.start(n-len(w.honest()) == protocols.MaxFaulty(n) || r.IntN(2) == 0)
		}
	}

	w.delay, w.loss = min(w.delay, 100), 0
	for _, x := range w.nodes {
		x.crash = 0
		for _, o := range w.nodes {
			w.part(x, o, false)
		}
		if x.M == nil {
			x.start(false)
		}
	}
	w.command()
	w.Run(60_000)
	for _, x := range w.honest() {
		for _, ev := range x.events {
			switch ev.(type) {
			case Decided:
				sum.decided++
			case Installed:
				sum.installed++
			case Older:
				sum.older++
				if x != older {
					t.Errorf("%s: %+v", name(x.i), ev)
				}
			case Forked:
				t.Errorf("%s: %+v", name(x.i), ev)
			}
		}
		for i := range x.M.kept {
			sum.rounds += int(x.M.kept[i].round)
		}
		if x.M.abstains() != nil {
			sum.vouched++
			x.take(x.M.Vouch(w.Now))
		}
	}
	w.Run(120_000)
	w.wantAll()
}

// liar is a member that knows everything and distorts what its machine says.
type liar struct {
	*node
	slot  uint64
	style int
}

func (l *liar) send(to int, body []byte) {
	w, r := l.w, l.w.Rand
	if l.M == nil {
		return
	}
	if l.slot != l.M.slot {
		l.slot, l.style = l.M.slot, r.IntN(6)
	}
	switch l.style {
	case 0: // silent
		return
	case 1: // choosy
		if r.IntN(3) == 0 {
			return
		}
	case 2: // late
		w.After(protocols.Time(r.IntN(1500)), l.i, func() { w.send(l.node, to, body) })
		return
	case 3, 4:
		l.tempt(to)
	case 5:
		l.babble(to)
	}
	w.send(l.node, to, body)
}

// tempt sends a member what may make it decide alone: votes that others do not get, or
// an entry of its own if it leads.
func (l *liar) tempt(to int) {
	w, r := l.w, l.w.Rand
	o := w.nodes[to]
	if o.M == nil || o == l.node {
		return
	}
	slot, round := o.M.slot, o.M.round
	if o.M.leader(slot, round) == l.i && r.IntN(2) == 0 {
		x := newEntry(o.state.entry(o.known, uint32(100+r.IntN(2))))
		if h := w.nodes[r.IntN(len(w.nodes))]; r.IntN(2) == 0 && h.M != nil && h.M.slot == slot && h.M.high != nil && h.M.high.round < round {
			x = h.M.high
		}
		w.send(l.node, to, (&message{vote: signed(l.i, kindPrevote, slot, round, x.hash), entry: x}).encode())
		return
	}
	if h := w.nodes[r.IntN(len(w.nodes))]; h.M != nil && h.M.slot == slot && h.M.proposal() != nil {
		kind := byte(kindPrevote + r.IntN(2))
		w.send(l.node, to, (&message{vote: signed(l.i, kind, slot, h.M.round, h.M.proposal().hash)}).encode())
	}
}

// babble sends what should have no effect at all.
func (l *liar) babble(to int) {
	w, r := l.w, l.w.Rand
	slot, round := l.M.slot+uint64(r.IntN(5)), l.M.round+uint32(r.IntN(1000))
	x := newEntry(l.state.entry([]uint32{9999}, 1))
	forged := *x
	for i := range l.M.quorum {
		forged.members.Add(i)
		forged.sigs = append(forged.sigs, make([]byte, SignatureSize)...)
	}
	for _, msg := range []*message{
		wishFor(slot, round),
		{vote: vote{kind: kindWish, slot: slot, round: round}, entry: &forged},
		{vote: signed(l.i, kindPrevote, slot, round, x.hash), entry: x},
		{vote: signed(l.i, kindPrecommit, slot+1<<40, round, x.hash)},
		{vote: vote{kind: kindPrevote, slot: slot, hash: x.hash}},
		{vote: vote{kind: kindGreeting, slot: slot + uint64(r.IntN(1000))}},
		{vote: vote{kind: kindGreeting, slot: l.M.slot}, last: hash{1}},
		{vote: vote{kind: kindAsk, slot: slot}, part: uint32(r.IntN(4))},
		{vote: vote{kind: kindDecision, slot: slot}, entry: &forged},
		{vote: vote{kind: kindPart, slot: slot}, part: uint32(r.IntN(2)), data: []byte("garbage that is no state")},
	}[r.IntN(10):][:1] {
		w.send(l.node, to, msg.encode())
	}
}
