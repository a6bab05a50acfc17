package agree

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"hash/fnv"
	"maps"
	"slices"
	"testing"

	"github.com/frostfed/frostfed/protocols"
	"github.com/frostfed/frostfed/test/drivetest"
)

var logName = [32]byte{1, 2, 3}

var sign, verify = drivetest.Sign, drivetest.Verify

func name(i int) protocols.NodeID { return protocols.NodeID(fmt.Sprintf("member %d", i)) }

// signed is a vote by member i.
func signed(i int, kind byte, slot uint64, round uint32, h hash) vote {
	v := vote{kind: kind, slot: slot, round: round, hash: h}
	v.sig = [SignatureSize]byte(sign(name(i), v.preimage(logName, name(i))))
	return v
}

// state is what entries fold into: the commands so far, and a sum over all entries. An
// entry is the sum before it, the one after it, and commands.
type state struct {
	next uint64 // slot
	sum  uint64
	done []uint32 // sorted
	pad  int      // bytes by which a snapshot is larger
}

func (s *state) entry(commands []uint32, salt uint32) []byte {
	b := binary.BigEndian.AppendUint64(make([]byte, 0, 20+4*len(commands)), s.sum)
	b = append(b, make([]byte, 8)...)
	b = binary.BigEndian.AppendUint32(b, salt)
	for _, c := range commands {
		b = binary.BigEndian.AppendUint32(b, c)
	}
	binary.BigEndian.PutUint64(b[8:], after(b))
	return b
}

func after(entry []byte) uint64 {
	h := fnv.New64a()
	h.Write(entry[:8])
	h.Write(entry[16:])
	return h.Sum64()
}

func commandsOf(entry []byte) (out []uint32) {
	for b := entry[20:]; len(b) > 0; b = b[4:] {
		out = append(out, binary.BigEndian.Uint32(b))
	}
	return out
}

func (s *state) valid(entry []byte) bool {
	if len(entry) < 24 || len(entry)%4 != 0 || binary.BigEndian.Uint64(entry) != s.sum || binary.BigEndian.Uint64(entry[8:]) != after(entry) {
		return false
	}
	return !slices.ContainsFunc(commandsOf(entry), s.has)
}

func (s *state) has(c uint32) bool { _, ok := slices.BinarySearch(s.done, c); return ok }

func (s *state) fold(entry []byte) {
	s.next, s.sum = s.next+1, binary.BigEndian.Uint64(entry[8:])
	s.done = slices.Concat(s.done, commandsOf(entry))
	slices.Sort(s.done)
}

func (s *state) snapshot() []byte {
	b := binary.BigEndian.AppendUint64(nil, s.sum)
	for _, c := range s.done {
		b = binary.BigEndian.AppendUint32(b, c)
	}
	return append(b, make([]byte, s.pad)...)
}

func (s *state) load(next uint64, b []byte) {
	*s = state{next: next, sum: binary.BigEndian.Uint64(b), pad: s.pad}
	for b = b[8 : len(b)-s.pad]; len(b) > 0; b = b[4:] {
		s.done = append(s.done, binary.BigEndian.Uint32(b))
	}
}

// ballot is where a member votes once.
type ballot struct {
	kind  byte
	slot  uint64
	round uint32
}

// node is a member and the state above its machine.
type node struct {
	*drivetest.Node[*Machine]
	w     *world
	i     int
	base  state // on disk, too: the state from which kept entries are folded
	state state
	known []uint32 // commands
	crash int      // 1: before the next write, 2: after it, 3: in the middle of sending
	lie   func(to int, body []byte)

	restored  bool             // its operator put back an older disk, and says so
	forgetful bool             // it was put back to an older disk, or runs twice
	votes     map[ballot]hash  // that it sent
	missed    map[int][][]byte // quiet messages that the network lost, by receiver
	events    []Event
	checks    int // of signatures
}

func (n *node) Propose(protocols.Time) []byte {
	todo := slices.DeleteFunc(slices.Clone(n.known), n.state.has)
	if len(todo) == 0 {
		return nil
	}
	return n.state.entry(todo, uint32(n.i))
}

func (n *node) Valid(_ protocols.Time, entry []byte) Validity {
	switch {
	case n.state.next != n.M.slot:
		n.w.Fatalf("asked in slot %d with the state of %d", n.M.slot, n.state.next)
	case !n.state.valid(entry):
		return Never
	case slices.ContainsFunc(commandsOf(entry), func(c uint32) bool { return !slices.Contains(n.known, c) }):
		return NotYet
	}
	return Yes
}

func (n *node) Snapshot() []byte { return n.state.snapshot() }

func (n *node) Certifies(entry, snapshot []byte) bool {
	return len(snapshot) >= 8+n.state.pad && bytes.Equal(entry[8:16], snapshot[:8])
}

func (n *node) config() Config {
	cfg := Config{
		Self: name(n.i), Log: logName, Host: n,
		Sign:   func(p []byte) ([64]byte, error) { return [64]byte(sign(name(n.i), p)), nil },
		Verify: func(id protocols.NodeID, p, sig []byte) bool { n.checks++; return verify(id, p, sig) },
	}
	for i := range n.w.nodes {
		cfg.Members = append(cfg.Members, name(i))
	}
	return cfg
}

// start runs the member from its disk, and connects it.
func (n *node) start(restored bool) {
	n.crash, n.known, n.restored = 0, nil, restored
	gone := func(from, to int) bool { return from == n.i || to == n.i }
	n.w.Lose(gone)
	n.w.held = slices.DeleteFunc(n.w.held, func(e drivetest.Event) bool { return gone(e.From, e.To) })
	n.w.Start(n.i)
	clear(n.missed)
	for _, o := range n.w.nodes {
		delete(o.missed, n.i)
		if o != n && o.M != nil && !n.w.cut[n.i][o.i] {
			n.w.connect(n, o)
		}
	}
	for _, c := range n.w.commands {
		n.w.tell(n, c)
	}
}

func (n *node) boot(records []protocols.Record) (*Machine, Effects) {
	cfg := n.config()
	cfg.Restored = n.restored
	m, e, err := Restore(cfg, records)
	if err != nil {
		n.w.Fatal(err)
	}
	n.state = n.base
	for _, d := range m.Entries() {
		if d.Slot == n.state.next {
			n.state.fold(d.Entry)
		}
	}
	return m, e
}

func (n *node) stop()          { n.w.Stop(n.i) }
func (n *node) take(e Effects) { n.w.Do(n.i, e) }
func (n *node) tick()          { n.take(n.M.Tick(n.w.Now)) }

// dies is how much of a batch the member lives to see. The state above is on disk with the batch.
func (n *node) dies(e Effects) int {
	if len(e.Persist) == 0 || n.crash == 3 && len(e.Send) == 0 {
		return -1
	}
	if n.crash > 1 {
		for _, ev := range e.Out {
			n.event(ev)
		}
	}
	return []int{-1, 0, 1, 1 + len(e.Send)/2}[n.crash]
}

// say lets a message out, if it is no second vote.
func (n *node) say(to int, s protocols.Envelope) {
	if s.Protocol != protocols.Log {
		n.w.Fatalf("envelope %+v", s)
	}
	msg, err := decode(s.Body)
	if err != nil {
		n.w.Fatal(err)
	}
	if v := &msg.vote; v.kind <= kindPrecommit || v.kind == kindConfirm {
		if v.kind == kindConfirm {
			v.kind, v.hash = kindPrecommit, n.votes[ballot{kindPrevote, v.slot, v.round}]
		}
		if n.w.pass != nil {
			s.Body = msg.encode() // a script may lose a prevote and deliver what follows; no channel does
		}
		place := ballot{v.kind, v.slot, v.round}
		if old, ok := n.votes[place]; ok && old != v.hash && n.lie == nil && !n.forgetful {
			n.w.Fatalf("%s votes twice in %v", name(n.i), place)
		}
		n.votes[place] = v.hash
	}
	switch {
	case n.lie != nil:
		n.lie(to, s.Body)
	case s.Quiet && n.w.loss > 0 && n.w.Rand.IntN(n.w.loss) == 0:
		n.missed[to] = append(n.missed[to], s.Body)
	default:
		n.repeat(to)
		n.w.send(n, to, s.Body)
	}
}

// repeat sends lost messages again, as package acked does with the next one that arrives.
func (n *node) repeat(to int) {
	for _, body := range n.missed[to] {
		n.w.send(n, to, body)
	}
	delete(n.missed, to)
}

func (n *node) event(ev Event) {
	n.events = append(n.events, ev)
	switch ev := ev.(type) {
	case Decided:
		n.w.check(n, ev.Slot, ev.Entry)
		n.state.fold(ev.Entry)
	case Installed:
		n.w.check(n, ev.Slot, ev.Entry)
		n.state.load(ev.Slot+1, ev.Snapshot)
		n.base = n.state
	}
}

// world is a network of members whose messages keep their order, and are lost when one of
// the two ends restarts. One seed is one history.
type world struct {
	*drivetest.World[*Machine, Event]
	nodes    []*node
	cut      [][]bool
	held     []drivetest.Event // messages that wait for the end of a partition
	delay    int               // of messages, at most, in milliseconds
	loss     int               // one of so many quiet messages is lost; 0: none
	commands []uint32
	decided  map[uint64][]byte
	fault    func(by *node, f protocols.Fault)
	pass     func(from, to int, msg *message) bool // loses what it refuses; nil: nothing

	frames, bytes int
}

func newWorld(t testing.TB, seed uint64, n int) *world {
	var ids []protocols.NodeID
	for i := range n {
		ids = append(ids, name(i))
	}
	w := &world{World: drivetest.New[*Machine, Event](t, seed, ids...), delay: 50, decided: map[uint64][]byte{}}
	w.fault = func(by *node, f protocols.Fault) { t.Errorf("%s blames %+v", name(by.i), f) }
	w.Delay = func(int, int) protocols.Time { return protocols.Time(1 + w.Rand.IntN(w.delay)) }
	w.Restore = func(i int, records []protocols.Record) (*Machine, Effects) { return w.nodes[i].boot(records) }
	w.Crash = func(i int, e Effects) int { return w.nodes[i].dies(e) }
	w.Send = func(i, to int, e protocols.Envelope) { w.nodes[i].say(to, e) }
	w.Out = func(i int, ev Event) { w.nodes[i].event(ev) }
	w.Fault = func(i int, f protocols.Fault) { w.fault(w.nodes[i], f) }
	for i := range n {
		w.nodes = append(w.nodes, &node{Node: w.Nodes[i], w: w, i: i, votes: map[ballot]hash{}, missed: map[int][][]byte{}})
		w.cut = append(w.cut, make([]bool, n))
	}
	return w
}

func (w *world) start() *world {
	for _, n := range w.nodes {
		n.start(false)
	}
	return w
}

func (w *world) connect(a, b *node) {
	x, y := a.M, b.M
	w.After(5, a.i, func() {
		if a.M == x && b.M == y && !w.cut[a.i][b.i] {
			a.repeat(b.i)
			b.repeat(a.i)
			e, f := x.PeerUp(w.Now, name(b.i)), y.PeerUp(w.Now, name(a.i))
			a.take(e)
			b.take(f)
		}
	})
}

func (w *world) send(from *node, to int, body []byte) {
	w.frames++
	w.bytes += len(body)
	if w.pass != nil {
		if msg, err := decode(body); err != nil || !w.pass(from.i, to, msg) {
			return
		}
	}
	w.carry(from.i, to, body)
}

func (w *world) carry(from, to int, body []byte) {
	if w.cut[from][to] {
		w.held = append(w.held, drivetest.Event{From: from, To: to, Body: body})
	} else {
		w.Carry(from, to, body)
	}
}

// part cuts or heals the connection between two members.
func (w *world) part(a, b *node, cut bool) {
	if w.cut[a.i][b.i] == cut {
		return
	}
	w.cut[a.i][b.i], w.cut[b.i][a.i] = cut, cut
	if !cut {
		held := w.held
		w.held = nil
		for _, e := range held {
			w.carry(e.From, e.To, e.Body)
		}
		if a.M != nil && b.M != nil {
			w.connect(a, b)
		}
		return
	}
	w.held = append(w.held, w.Lose(func(from, to int) bool { return w.cut[from][to] })...)
	if a.M != nil && b.M != nil {
		a.M.PeerDown(w.Now, name(b.i))
		b.M.PeerDown(w.Now, name(a.i))
	}
}

// command gives everybody something to decide, each at its own time.
func (w *world) command() {
	c := uint32(len(w.commands) + 1)
	w.commands = append(w.commands, c)
	for _, n := range w.nodes {
		if n.M != nil {
			w.tell(n, c)
		}
	}
}

func (w *world) tell(n *node, c uint32) {
	w.After(protocols.Time(w.Rand.IntN(2*w.delay)), n.i, func() {
		n.known = append(n.known, c)
		if w.nodes[n.i] == n { // else another process has taken its place
			n.tick()
		}
	})
}

func (w *world) honest() []*node {
	return slices.DeleteFunc(slices.Clone(w.nodes), func(n *node) bool { return n.lie != nil })
}

// check holds the one rule that matters: one entry for each slot.
func (w *world) check(n *node, slot uint64, entry []byte) {
	if n.lie != nil {
		return
	}
	if slot != n.state.next && n.events != nil {
		if _, ok := n.events[len(n.events)-1].(Decided); ok {
			w.Fatalf("%s decides slot %d in slot %d", name(n.i), slot, n.state.next)
		}
	}
	if old, ok := w.decided[slot]; ok && !bytes.Equal(old, entry) {
		w.Fatalf("%s decides %x in slot %d, another member %x", name(n.i), entry, slot, old)
	}
	w.decided[slot] = entry
}

// wantAll fails the test unless each honest member that runs has decided all commands,
// and all have the same state.
func (w *world) wantAll() {
	w.Helper()
	var first *node
	for _, n := range w.honest() {
		if n.M == nil {
			continue
		}
		if first == nil {
			first = n
		}
		if len(n.state.done) != len(w.commands) || n.state.sum != first.state.sum {
			w.Errorf("%s: %d of %d commands, %+v", name(n.i), len(n.state.done), len(w.commands), n.M.View())
		}
	}
}

// olderDisk puts the member back to what its disk held earlier.
func (n *node) olderDisk(disk map[string][]byte, base state) {
	n.stop()
	n.Disk, n.base, n.forgetful = maps.Clone(disk), base, true
}
