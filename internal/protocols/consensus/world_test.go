package consensus

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"hash/fnv"
	"maps"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/frostfed/frostfed/internal/base/xslices"
	"github.com/frostfed/frostfed/internal/sim/drivetest"
	"github.com/frostfed/frostfed/internal/testutil/must"
	"github.com/frostfed/frostfed/protocols"
)

var logID = [32]byte{1, 2, 3}

func name(i int) protocols.NodeID { return protocols.NodeID(fmt.Sprintf("member %d", i)) }

// signed returns a vote by member i.
func signed(i int, kind kind, slot uint64, round uint32, h hash) vote {
	v := vote{kind: kind, slot: slot, round: round, hash: h}
	v.sig = [SignatureSize]byte(drivetest.Sign(name(i), v.preimage(logID, name(i))))
	return v
}

// withCertificate returns a copy of x with the votes of the signers, who are in ascending order.
func withCertificate(x *entry, kind kind, slot uint64, round uint32, signers ...int) *entry {
	certified := &entry{round: round, data: x.data, hash: x.hash}
	for _, i := range signers {
		v := signed(i, kind, slot, round, x.hash)
		certified.signers.Add(i)
		certified.sigs = append(certified.sigs, v.sig[:]...)
	}
	return certified
}

// forged returns a copy of x with a certificate whose signatures are all zero.
func forged(x *entry, quorum int) *entry {
	certified := &entry{data: x.data, hash: x.hash, sigs: make([]byte, quorum*SignatureSize)}
	for i := range quorum {
		certified.signers.Add(i)
	}
	return certified
}

func voteMessage(i int, kind kind, slot uint64, round uint32, x *entry) *message {
	return &message{vote: signed(i, kind, slot, round, x.hash)}
}

func proposal(i int, slot uint64, round uint32, x *entry) *message {
	return &message{vote: signed(i, kindPrevote, slot, round, x.hash), entry: x}
}

func roundChange(slot uint64, round uint32, x *entry) *message {
	return &message{vote: vote{kind: kindRoundChange, slot: slot, round: round}, entry: x}
}

func statusMessage(slot uint64, last hash, shown vote) *message {
	return &message{vote: vote{kind: kindStatus, slot: slot}, last: last, shown: shown}
}

func decision(slot uint64, x *entry) *message {
	return &message{vote: vote{kind: kindDecision, slot: slot}, entry: x}
}

func wantMessage(x *entry, parts ...hash) *message {
	return &message{vote: vote{kind: kindWant, hash: x.hash}, wanted: parts}
}

func partMessage(data []byte) *message { return &message{vote: vote{kind: kindPart}, part: data} }

// A state is a toy application. Its entries are: checksum of all earlier entries u64 | salt u32 | commands u32 each.
// A command may be repeated, which makes it large.
type state struct {
	slot     uint64
	checksum uint64
	applied  []uint32 // sorted
}

func (s *state) entry(salt uint32, commands ...uint32) *entry {
	data := binary.BigEndian.AppendUint32(binary.BigEndian.AppendUint64(nil, s.checksum), salt)
	for _, c := range commands {
		data = binary.BigEndian.AppendUint32(data, c)
	}
	return newEntry(data)
}

func commandsOf(entry []byte) []uint32 {
	var commands []uint32
	for c := range slices.Chunk(entry[12:], 4) {
		commands = append(commands, binary.BigEndian.Uint32(c))
	}
	return slices.Compact(commands)
}

func (s *state) valid(entry []byte) bool {
	return len(entry) > 12 && len(entry)%4 == 0 && binary.BigEndian.Uint64(entry) == s.checksum &&
		!slices.ContainsFunc(commandsOf(entry), s.has)
}

func (s *state) has(command uint32) bool {
	_, ok := slices.BinarySearch(s.applied, command)
	return ok
}

func (s *state) apply(entry []byte) {
	h := fnv.New64a()
	h.Write(entry)
	s.slot++
	s.checksum = h.Sum64()
	s.applied = append(s.applied, commandsOf(entry)...)
	slices.Sort(s.applied)
}

// A crashPoint specifies where a member crashes during the next batch that writes something.
type crashPoint int

const (
	noCrash crashPoint = iota
	beforeWrite
	afterWrite
	whileSending
)

// A node is a member: its machine, and a minimal caller that stores the log and fetches missing proofs.
type node struct {
	*drivetest.Node[*Machine]
	w *world
	i int

	state    state
	log      [][]byte            // the proofs of all decided slots; also on disk
	known    []uint32            // the commands that have reached this member
	parts    map[hash][]byte     // some of them, so that the others must be fetched
	restored bool                // Config.Restored at this start
	estimate protocols.Estimator // Config.Estimate at the next start
	fresh    uint32              // commands from this number on were created after this process started

	crash        crashPoint
	byzantine    func(to int, body []byte) // sends in place of a Byzantine member; nil if the member is honest
	hasLostState bool                      // the member's disk was rolled back, or it's running twice

	synced   drivetest.Disk // the machine's records that are certain to survive a power failure
	reloaded durableState   // what checkDurable last loaded from synced

	sent   map[vote]hash    // by kind, slot and round: what the member has voted for
	missed map[int][][]byte // by receiver: the quiet messages that the network has lost
	events []Event
	checks int // number of signature checks
}

func (n *node) Propose(protocols.Time) []byte {
	pending := slices.DeleteFunc(slices.Clone(n.known), n.state.has)
	if len(pending) == 0 {
		return nil
	}
	if n.w.hasParts {
		return n.state.largeEntry(uint32(n.i), pending...).data
	}
	return n.state.entry(uint32(n.i), pending...).data
}

// largeCommand returns a command as a part that compact entries refer to by hash.
func largeCommand(c uint32) []byte {
	return bytes.Repeat(binary.BigEndian.AppendUint32(nil, c), MinHashedPart/4)
}

func (s *state) largeEntry(salt uint32, commands ...uint32) *entry {
	return newEntry(slices.Concat(s.entry(salt).data, slices.Concat(xslices.Map(commands, largeCommand)...)))
}

func (n *node) Split(entry []byte) [][]byte {
	header := min(len(entry), 12)
	return slices.AppendSeq([][]byte{entry[:header]}, slices.Chunk(entry[header:], MinHashedPart))
}

func (n *node) Find(h [32]byte) []byte { return n.parts[h] }

func (n *node) Valid(_ protocols.Time, entry []byte) Validity {
	switch {
	case n.state.slot != n.M.slot:
		n.w.Fatalf("%s validates in slot %d, want slot %d", n.ID, n.M.slot, n.state.slot)
	case !n.state.valid(entry):
		return Never
	case slices.ContainsFunc(commandsOf(entry), func(c uint32) bool { return !slices.Contains(n.known, c) }):
		return NotYet
	}
	return Yes
}

func (n *node) config() Config {
	return Config{
		Self:     n.ID,
		Members:  n.w.members(),
		Log:      logID,
		Entries:  n,
		Estimate: n.estimate,
		Restored: n.restored,
		Sign:     func(p []byte) ([64]byte, error) { return [64]byte(drivetest.Sign(n.ID, p)), nil },
		Verify: func(id protocols.NodeID, p, sig []byte) bool {
			n.checks++
			return drivetest.Verify(id, p, sig)
		},
	}
}

// start runs the member from its disk, and connects it.
func (n *node) start() { n.startAs(false) }

func (n *node) startAs(restored bool) {
	w := n.w
	n.crash = noCrash
	n.known = nil
	n.restored = restored
	n.fresh = uint32(len(w.commands) + 1)
	n.parts = make(map[hash][]byte)

	involved := func(from, to int) bool { return from == n.i || to == n.i }
	w.Lose(involved)
	w.held = slices.DeleteFunc(w.held, func(e drivetest.Event) bool { return involved(e.From, e.To) })

	w.Start(n.i)
	clear(n.missed)
	for _, other := range w.nodes {
		delete(other.missed, n.i)
		if other != n && other.M != nil && !w.cut[n.i][other.i] {
			w.connect(n, other)
		}
	}
	for _, c := range w.commands {
		w.deliver(n, c)
	}
}

const logPrefix = "log/"

func logRecord(slot uint64, proof []byte) protocols.Record {
	return protocols.Record{Key: logPrefix + strconv.FormatUint(slot, 10), Value: proof, Deferred: true}
}

// machineRecords returns the records that are not the caller's.
func machineRecords(records []protocols.Record) []protocols.Record {
	return slices.DeleteFunc(records, func(r protocols.Record) bool { return strings.HasPrefix(r.Key, logPrefix) })
}

func (n *node) startProcess(records []protocols.Record) (*Machine, Effects) {
	n.state = state{}
	n.log = nil
	var last []byte
	for n.Disk[logRecord(n.state.slot, nil).Key] != nil {
		last = n.Disk[logRecord(n.state.slot, nil).Key]
		n.apply(last)
	}

	records = machineRecords(records)
	n.synced = make(drivetest.Disk)
	n.reloaded = durableState{}
	must.Do(n.w, n.synced.Commit(records))

	m, out, err := New(n.config(), n.state.slot, last, records)
	if err != nil {
		n.w.Fatalf("starting %s: %v", n.ID, err)
	}
	return m, out
}

// apply applies the next entry and checks the most important rule: only one entry per slot.
func (n *node) apply(proof []byte) {
	w := n.w
	slot := n.state.slot
	entry, ok := VerifyProof(logID, w.members(), drivetest.Verify, slot, proof)
	if !ok {
		w.Fatalf("%s has no valid proof for slot %d", n.ID, slot)
	}
	if other, ok := w.decided[slot]; ok && !bytes.Equal(other, entry) {
		w.Fatalf("%s decides %x in slot %d, and another member %x", n.ID, entry, slot, other)
	}

	w.decided[slot] = entry
	n.log = append(n.log, proof)
	n.state.apply(entry)
}

// stop ends the process without the peers noticing, so they still consider the member reachable.
func (n *node) stop() { n.w.Stop(n.i) }

// kill ends the process and closes its connections.
func (n *node) kill() {
	n.stop()
	for _, other := range n.w.nodes {
		if other.M != nil {
			other.M.PeerDown(n.w.Now, n.ID)
		}
	}
}

// rollBack stops the member and restores an earlier copy of its disk.
func (n *node) rollBack(disk map[string][]byte) {
	n.stop()
	n.Disk = maps.Clone(disk)
	n.hasLostState = true
}

func (n *node) do(out Effects) { n.w.Do(n.i, out) }
func (n *node) tick()          { n.do(n.M.Tick(n.w.Now)) }

// decidedRound returns the round in which a slot was decided.
func (n *node) decidedRound(slot uint64) uint32 { return decodeProof(n.log[slot]).round }

// survives implements drivetest.World.Crash.
func (n *node) survives(out Effects) int {
	const allSteps = -1
	if len(out.Persist) == 0 {
		return allSteps
	}

	switch n.crash {
	case beforeWrite:
		return 0
	case afterWrite:
		return 1
	case whileSending:
		if len(out.Send) > 0 {
			return 1 + len(out.Send)/2
		}
	case noCrash:
	}
	return allSteps
}

// send puts a message on the network, and fails the test if it is an honest member's second vote.
func (n *node) send(to int, envelope protocols.Envelope) {
	w := n.w
	msg, err := decode(envelope.Body)
	if err != nil {
		w.Fatalf("%s sends: %v", n.ID, err)
	}

	if msg.kind == kindPrevote || msg.kind == kindPrecommit {
		step := vote{kind: msg.kind, slot: msg.slot, round: msg.round}
		// A member that has lost records counts as faulty, unless its operator has declared the restore (consensus-10).
		isHonest := n.byzantine == nil && (!n.hasLostState || n.restored)
		if h, ok := n.sent[step]; ok && h != msg.hash && isHonest {
			w.Fatalf("%s votes twice in slot %d, round %d", n.ID, msg.slot, msg.round)
		}
		n.sent[step] = msg.hash
	}

	switch {
	case n.byzantine != nil:
		n.byzantine(to, envelope.Body)
	case envelope.Quiet && w.lossOneIn > 0 && w.Rand.IntN(w.lossOneIn) == 0:
		n.missed[to] = append(n.missed[to], envelope.Body)
	default:
		n.retransmit(to)
		w.send(n, to, envelope.Body)
	}
}

// retransmit sends lost quiet messages again, as package acked does when a later message arrives.
func (n *node) retransmit(to int) {
	for _, body := range n.missed[to] {
		n.w.send(n, to, body)
	}
	delete(n.missed, to)
}

func (n *node) handle(event Event) {
	n.events = append(n.events, event)
	switch event := event.(type) {
	case Decided:
		if event.Slot != n.state.slot {
			n.w.Fatalf("%s decides slot %d, want slot %d", n.ID, event.Slot, n.state.slot)
		}
		n.apply(event.Proof)
		n.checkRecovered()
	case Ahead:
		n.fetchFrom(n.w.nodes[n.w.Index(event.Peer)])
	}
}

// fetchFrom copies the proofs that this member is missing from an honest peer, after one round trip.
func (n *node) fetchFrom(peer *node) {
	w := n.w
	w.After(w.Delay(n.i, peer.i)+w.Delay(peer.i, n.i), n.i, func() {
		if w.nodes[n.i] != n || peer.byzantine != nil || len(peer.log) <= len(n.log) {
			return
		}

		var out Effects
		for _, proof := range peer.log[len(n.log):] {
			out.Persist = append(out.Persist, logRecord(n.state.slot, proof))
			n.apply(proof)
		}
		out.Append(n.M.Learn(w.Now, n.state.slot-1, n.log[len(n.log)-1]))
		n.do(out)
		n.checkRecovered()
	})
}

// checkRecovered calls Recovered once a command that's newer than the process has been applied.
func (n *node) checkRecovered() {
	if n.M != nil && n.M.View().Restored && slices.Max(n.state.applied) >= n.fresh {
		n.w.After(0, n.i, func() { n.do(n.M.Recovered(n.w.Now)) })
	}
}

// A world is a committee on a network that preserves message order, and loses messages when either end restarts. The
// seed determines the whole run.
type world struct {
	*drivetest.World[*Machine, Event]
	nodes    []*node
	commands []uint32
	decided  map[uint64][]byte

	hasParts  bool                                  // commands are large
	maxDelay  int                                   // maximum message delay, in milliseconds
	lossOneIn int                                   // one in this many quiet messages is lost; 0 for none
	cut       [][]bool                              // the links that are down
	held      []drivetest.Event                     // messages waiting for their link
	filter    func(from, to int, msg *message) bool // if set, returns false for messages to drop
	onFault   func(by *node, f protocols.Fault)

	messages, bytes int // sent so far
}

func newWorld(tb testing.TB, seed uint64, n int) *world {
	w := &world{World: drivetest.New[*Machine, Event](tb, seed), maxDelay: 5, decided: map[uint64][]byte{}}
	for i := range n {
		w.nodes = append(w.nodes, newNode(w, i, w.Join(name(i))))
		w.cut = append(w.cut, make([]bool, n))
	}

	w.onFault = func(by *node, f protocols.Fault) { tb.Errorf("%s reports %+v, want no fault", by.ID, f) }
	w.Delay = func(int, int) protocols.Time { return protocols.Time(1 + w.Rand.IntN(w.maxDelay)) }
	w.Restore = func(i int, records []protocols.Record) (*Machine, Effects) { return w.nodes[i].startProcess(records) }
	w.Crash = func(i int, out Effects) int { return w.nodes[i].survives(out) }
	w.Send = func(i, to int, envelope protocols.Envelope) { w.nodes[i].send(to, envelope) }
	w.Out = func(i int, event Event) { w.nodes[i].handle(event) }
	w.Fault = func(i int, f protocols.Fault) { w.onFault(w.nodes[i], f) }
	w.Alter = func(i int, out *Effects) {
		w.nodes[i].checkDurable(*out)
		for _, event := range out.Out {
			if d, ok := event.(Decided); ok {
				out.Persist = append(out.Persist, logRecord(d.Slot, d.Proof))
			}
		}
	}
	return w
}

func newNode(w *world, i int, process *drivetest.Node[*Machine]) *node {
	return &node{Node: process, w: w, i: i, sent: map[vote]hash{}, missed: map[int][][]byte{}}
}

func (w *world) members() []protocols.NodeID {
	return xslices.Map(w.nodes, func(n *node) protocols.NodeID { return n.ID })
}

// start starts all members and lets them exchange status messages.
func (w *world) start() *world {
	for _, n := range w.nodes {
		n.start()
	}
	w.Run(1000)
	return w
}

func (w *world) connect(a, b *node) {
	x, y := a.M, b.M
	w.After(5, a.i, func() {
		if a.M == x && b.M == y && !w.cut[a.i][b.i] {
			a.retransmit(b.i)
			b.retransmit(a.i)
			outA, outB := x.PeerUp(w.Now, b.ID), y.PeerUp(w.Now, a.ID)
			a.do(outA)
			b.do(outB)
		}
	})
}

func (w *world) send(from *node, to int, body []byte) {
	w.messages++
	w.bytes += len(body)
	if w.filter != nil {
		if msg, err := decode(body); err != nil || !w.filter(from.i, to, msg) {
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

// cutLink takes the link between two members down, and tells both.
func (w *world) cutLink(a, b *node) {
	w.cut[a.i][b.i], w.cut[b.i][a.i] = true, true
	w.held = append(w.held, w.Lose(func(from, to int) bool { return w.cut[from][to] })...)
	if a.M != nil && b.M != nil {
		a.M.PeerDown(w.Now, b.ID)
		b.M.PeerDown(w.Now, a.ID)
	}
}

func (w *world) healLink(a, b *node) {
	if !w.cut[a.i][b.i] {
		return
	}
	w.cut[a.i][b.i], w.cut[b.i][a.i] = false, false
	held := w.held
	w.held = nil
	for _, e := range held {
		w.carry(e.From, e.To, e.Body)
	}
	if a.M != nil && b.M != nil {
		w.connect(a, b)
	}
}

// submit makes a new command and sends it to all running members.
func (w *world) submit() { w.submitTo(w.nodes...) }

func (w *world) submitTo(nodes ...*node) {
	c := uint32(len(w.commands) + 1)
	w.commands = append(w.commands, c)
	for _, n := range nodes {
		if n.M != nil {
			w.deliver(n, c)
		}
	}
}

// deliver gives a command to a member after one message delay.
func (w *world) deliver(n *node, command uint32) {
	w.After(w.Delay(n.i, n.i), n.i, func() {
		n.known = append(n.known, command)
		if w.hasParts && w.Rand.IntN(3) > 0 {
			n.parts[HashPart(largeCommand(command))] = largeCommand(command)
		}
		if w.nodes[n.i] == n { // Otherwise a second process has taken its place.
			n.tick()
		}
	})
}

// decide submits commands one at a time, allowing the given number of milliseconds for each.
func (w *world) decide(commands int, each protocols.Time) {
	w.Helper()
	for range commands {
		w.submit()
		w.Run(each)
	}
}

// honest returns the honest members that are running.
func (w *world) honest() []*node {
	return slices.DeleteFunc(slices.Clone(w.nodes), func(n *node) bool { return n.byzantine != nil || n.M == nil })
}

// wantAllApplied fails the test unless every running honest member has applied all commands.
func (w *world) wantAllApplied() {
	w.Helper()
	for _, n := range w.honest() {
		if len(n.state.applied) != len(w.commands) {
			w.Errorf("%s applied %d of %d commands: %+v", n.ID, len(n.state.applied), len(w.commands), n.M.View())
		}
	}
}

// eventsOf returns the events of one type.
func eventsOf[E Event](events []Event) []E {
	var found []E
	for _, event := range events {
		if e, ok := event.(E); ok {
			found = append(found, e)
		}
	}
	return found
}
