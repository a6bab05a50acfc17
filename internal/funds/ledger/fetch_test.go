package ledger

import (
	"bytes"
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/frostfed/frostfed/internal/base/codec"
	"github.com/frostfed/frostfed/protocols"
	"github.com/frostfed/frostfed/protocols/module"
)

// A network connects members a to d in virtual time. Everyone except a has the full history.
type network struct {
	*history
	now    protocols.Time
	nodes  map[module.MemberID]*node
	inputs []delivery
	faults []protocols.Fault

	// tamper may modify a message. It returns the message's latency.
	tamper func(from module.MemberID, m *message) protocols.Time
}

type delivery struct {
	at    protocols.Time
	to    module.MemberID
	input module.Input
}

// A node is a member and its module.Local.
type node struct {
	module.Local
	*Fetcher
	net  *network
	id   module.MemberID
	file *memory
	sent int // bytes of rows
}

var members = []module.MemberID{"a", "b", "c", "d"}

const tick protocols.Time = 10

func (n *node) Self() module.MemberID       { return n.id }
func (n *node) Now() protocols.Time         { return n.net.now }
func (n *node) Committee() module.Committee { return module.Committee{Members: members} }

func newNetwork(t testing.TB, h *history) (*network, *node) {
	net := &network{history: h, now: 1, nodes: make(map[module.MemberID]*node)}
	net.tamper = func(module.MemberID, *message) protocols.Time { return tick }
	for _, id := range members {
		n := &node{net: net, id: id, file: new(memory)}
		if id != "a" {
			n.file.data = h.data
		}
		net.nodes[id] = n
		n.start()
	}
	a := net.nodes["a"]
	h.apply(t, a.journal, len(h.rows), len(h.rows))
	return net, a
}

func (n *node) start() {
	mayRead := func(_ module.Committee, id module.MemberID) bool { return slices.Contains(members, id) }
	n.Fetcher = NewFetcher(NewJournal(n.file), mayRead)
	for _, id := range members {
		if id != n.id {
			n.Handle(n, module.PeerUp{Peer: id})
		}
	}
}

func (n *node) do(out module.Effects) {
	net := n.net
	net.faults = append(net.faults, out.Faults...)
	for _, job := range out.Work {
		done := module.JobDone{ID: job.ID, Result: job.Run()}
		net.inputs = append(net.inputs, delivery{at: net.now, to: n.id, input: done})
	}

	for _, e := range out.Send {
		var m message
		codec.Read(e.Body, m.layout)
		n.sent += len(m.rows)
		at := net.now + net.tamper(n.id, &m)
		sent := module.Message{From: n.id, Body: codec.Write(m.layout)}
		net.inputs = append(net.inputs, delivery{at: at, to: e.To, input: sent})
	}
}

// run advances the clock. After its first step, a node advances only after an input or at its deadline.
func (net *network) run(duration protocols.Time) {
	deadlines := make(map[module.MemberID]protocols.Time)
	for end := net.now + duration; net.now < end; net.now += tick {
		inputs := net.inputs
		net.inputs = nil
		for _, d := range inputs {
			if n := net.nodes[d.to]; d.at > net.now {
				net.inputs = append(net.inputs, d)
			} else if n != nil {
				n.do(n.Handle(n, d.input))
				deadlines[n.id] = 0
			}
		}
		for _, id := range members {
			if n := net.nodes[id]; deadlines[id] <= net.now {
				out, _, deadline := n.Advance(n)
				deadlines[id] = deadline
				n.do(out)
			}
		}
	}
}

func (n *node) wantComplete(t *testing.T) {
	t.Helper()
	if waits := n.Waits(n); len(waits) > 0 || !bytes.Equal(n.file.data, n.net.data) {
		t.Fatalf("the file differs from the history, or the member is waiting for %v", waits)
	}
	n.net.wantRows(t, n.journal, Query{Reference: "99"}, func(r Row) bool { return r.Reference == "99" })
}

func keepOneRow(m *message) {
	end := m.end
	_, rest, _ := end.Pop(m.rows)
	m.rows = m.rows[len(rest):]
}

// TestOneHonestMemberIsEnough checks rule wallet-23: with 20 chunks to fetch, each faulty member adds at most one
// timeout in total.
func TestOneHonestMemberIsEnough(t *testing.T) {
	h := newHistory(4000, 1)
	for name, c := range map[string]struct {
		change  func(m *message)
		delay   protocols.Time
		isFault bool
	}{
		"silent":         {func(*message) {}, 1000 * minTimeout, false},
		"empty":          {func(m *message) { m.rows = nil }, tick, false},
		"one row slowly": {keepOneRow, minTimeout - 10*tick, false},
		"one row fast":   {keepOneRow, tick, false},
		"another head":   {func(m *message) { m.end.Size++ }, tick, false},
		"a changed bit":  {func(m *message) { m.rows[len(m.rows)/2] ^= 1 }, tick, true},
		"too large":      {func(m *message) { m.rows = h.data[:m.end.Size] }, tick, true},
	} {
		t.Run(name, func(t *testing.T) {
			net, a := newNetwork(t, h)
			net.tamper = func(from module.MemberID, m *message) protocols.Time {
				if from != "b" && from != "c" {
					return tick
				}
				c.change(m)
				return c.delay
			}
			net.run(3 * minTimeout)
			a.wantComplete(t)
			blamesHonest := slices.ContainsFunc(net.faults, func(f protocols.Fault) bool { return f.Culprit == "d" })
			if len(net.faults) > 0 != c.isFault || blamesHonest {
				t.Errorf("faults = %v, want faults of b and c: %t", net.faults, c.isFault)
			}
		})
	}
}

// TestLateAnswersCount checks rule wallet-23 when a faulty member is faster at sending the first row of each response.
func TestLateAnswersCount(t *testing.T) {
	net, a := newNetwork(t, newHistory(500, 1))
	net.tamper = func(from module.MemberID, m *message) protocols.Time {
		switch from {
		case "a":
			return tick
		case "b":
			keepOneRow(m)
			return minTimeout / 2
		}
		return 5 * minTimeout
	}
	net.run(40 * minTimeout)
	a.wantComplete(t)
}

// TestSlowLinkCarriesFewChunksTwice checks rule wallet-23: once a member's speed is known, it's the only one asked for
// a chunk.
func TestSlowLinkCarriesFewChunksTwice(t *testing.T) {
	net, a := newNetwork(t, newHistory(2000, 1))
	var freeAt protocols.Time
	net.tamper = func(_ module.MemberID, m *message) protocols.Time {
		if !m.isAnswer {
			return tick
		}
		freeAt = max(freeAt, net.now) + 3*minTimeout
		return freeAt - net.now
	}
	net.run(100 * minTimeout)
	a.wantComplete(t)
	if extra := net.nodes["b"].sent + net.nodes["c"].sent + net.nodes["d"].sent - len(net.data); extra > 4*chunkSize {
		t.Errorf("%d bytes were sent twice, want at most four chunks", extra)
	}
}

// TestOnlyDamagedRowsAreFetchedAgain checks rule wallet-23 for damage found by a query and for damage that happened
// before startup.
func TestOnlyDamagedRowsAreFetchedAgain(t *testing.T) {
	net, a := newNetwork(t, newHistory(1000, 1))
	net.run(minTimeout)
	sent := func() int { return net.nodes["b"].sent + net.nodes["c"].sent + net.nodes["d"].sent }
	for _, restarts := range []bool{false, true} {
		before := sent()
		a.file.data[len(a.file.data)/2] ^= 1
		if restarts {
			a.start()
			net.apply(t, a.journal, 990, 1000)
		}
		if _, _, err := a.journal.Rows(t.Context(), Query{}); !errors.Is(err, ErrIncomplete) {
			t.Fatalf("Rows of a damaged file = %v, want ErrIncomplete", err)
		}
		net.run(minTimeout)
		a.wantComplete(t)
		if sent()-before > chunkSize {
			t.Errorf("the repair took %d bytes, want one chunk", sent()-before)
		}
	}
}

// TestSnapshotDuringAFetchLosesNoRow checks rule wallet-23.
func TestSnapshotDuringAFetchLosesNoRow(t *testing.T) {
	net, a := newNetwork(t, newHistory(2000, 1))
	a.start()
	net.apply(t, a.journal, 0, 100)
	net.apply(t, a.journal, 1000, 1100)
	net.run(12 * tick)
	net.apply(t, a.journal, 1900, 2000)
	net.run(minTimeout)
	a.wantComplete(t)
}

// TestFullDiskIsNotBlamedOnAPeer checks rule wallet-23.
func TestFullDiskIsNotBlamedOnAPeer(t *testing.T) {
	net, a := newNetwork(t, newHistory(10, 1))
	a.file.err = errors.New("disk full")
	net.run(minTimeout)
	if waits := a.Waits(a); len(waits) != 1 || !strings.Contains(waits[0].Until, "disk full") || len(net.faults) > 0 {
		t.Fatalf("waits = %v and faults = %v, want only a wait for the disk", waits, net.faults)
	}
	a.file.err = nil
	net.run(minTimeout)
	a.wantComplete(t)
}

// TestQueriesCostOnlyTheAskersBudget checks rule wallet-23: a former member doesn't get any rows, and its flood of
// queries doesn't delay anyone else.
func TestQueriesCostOnlyTheAskersBudget(t *testing.T) {
	net, a := newNetwork(t, newHistory(1000, 1))
	a.Handle(a, module.PeerDown{Peer: "c"})
	a.Handle(a, module.PeerDown{Peer: "d"})
	b := net.nodes["b"]
	query := codec.Write((&message{end: net.head}).layout)
	flood := func(from module.MemberID, duration protocols.Time) {
		for range duration / tick {
			b.do(b.Handle(b, module.Message{From: from, Body: query}))
			net.run(tick)
		}
	}

	flood("former", 500)
	a.wantComplete(t)
	if b.sent != len(net.data) {
		t.Errorf("b sent %d bytes, want only the %d for a", b.sent, len(net.data))
	}

	b.file.reads = 0
	flood("c", 10_000)
	if b.file.reads > (serveBurst+10*serveRate)/chunkSize {
		t.Errorf("a ten-second flood caused %d reads, which exceeds the budget", b.file.reads)
	}
}

// FuzzMessage sends arbitrary bytes to a member that has requested rows and to one that has them.
func FuzzMessage(f *testing.F) {
	h := newHistory(3, 1)
	f.Add(codec.Write((&message{end: h.head}).layout))
	f.Add(codec.Write((&message{isAnswer: true, end: h.head, rows: h.data}).layout))
	f.Fuzz(func(t *testing.T, body []byte) {
		net, a := newNetwork(t, h)
		net.run(2 * tick)
		for _, n := range []*node{a, net.nodes["c"]} {
			n.do(n.Handle(n, module.Message{From: "b", Body: body}))
		}
		net.run(minTimeout)
		a.wantComplete(t)
	})
}
