package sim

import (
	"bytes"
	"encoding/hex"
	"slices"
	"strings"

	"github.com/btcsuite/btcd/chainhash/v2"
	"github.com/btcsuite/btcd/wire/v2"
	"golang.org/x/crypto/cryptobyte"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/crypto/memberkey"
	"github.com/frostfed/frostfed/internal/legacy/epoch"
	"github.com/frostfed/frostfed/internal/legacy/federation"
	"github.com/frostfed/frostfed/protocols"
)

// epochCheck holds what must be true where members change: I1, I2, I3, I4, I6, I7 and I8
// as everywhere, and
//
//	E1  for one thread all transitions that members send have one descriptor, unless they abandoned one
//	E2  an epoch has one descriptor, with the threshold of the terms, and on one tip one
//	    epoch acts
//	E3  when an epoch is closed its host key is destroyed and its records are gone
//	E4  a list is paid at most once, whatever the epochs
//	E5  no honest member is expelled, but as silent if it was away for long; an expelled member
//	    gets back what the penalty leaves
//	E6  after the faults everybody belongs who should, and nobody whom a proof convicts;
//	    a member that left has its bond back, all lists are paid, all old shares are erased, and no
//	    coin was left behind with them that enough members could still sign for
type epochCheck struct {
	*checker
	e        *epochs
	threads  map[wire.OutPoint]*wire.MsgTx // transition, by the thread that it ends
	numbers  map[uint32][32]byte           // descriptor, by epoch
	states   map[uint32]*epoch.State       // by epoch
	acting   map[chainhash.Hash]uint32     // current epoch, by tip
	put      map[int]bool                  // members that were expelled
	begun    bool                          // epoch 0 acted somewhere
	heard    []contactTime                 // by member
	tops     []bitcoin.Height              // highest block that each member's process has read
	news     []bool                        // by member: it stored something about blocks or epochs since somebody looked
	moves    map[chainhash.Hash]*sentTransition
	pledged  []map[federation.RequestID]bool // by member: transitions that it promised to sign
	founding map[federation.RequestID]bool   // transitions that founders signed
}

// contactTime is when a member was last in contact with so many honest ones that too few
// are left to hold it silent, and for how long it ever was not.
type contactTime struct {
	height, blocks int
}

func newEpochCheck(e *epochs) *epochCheck {
	c := &epochCheck{checker: e.w.check, e: e, threads: make(map[wire.OutPoint]*wire.MsgTx), numbers: make(map[uint32][32]byte), states: make(map[uint32]*epoch.State),
		acting: make(map[chainhash.Hash]uint32), moves: make(map[chainhash.Hash]*sentTransition), put: make(map[int]bool), founding: make(map[federation.RequestID]bool), heard: make([]contactTime, len(e.w.members)),
		tops: make([]bitcoin.Height, len(e.w.members)), news: make([]bool, len(e.w.members))}
	for range e.w.members {
		c.pledged = append(c.pledged, make(map[federation.RequestID]bool))
	}
	return c
}

// transition is E1. The founding has no thread before it. Another transition may take the
// place of one that can never confirm.
func (c *epochCheck) transition(m *member, tx *wire.MsgTx) {
	if id := tx.TxHash(); c.moves[id] == nil {
		c.moves[id] = &sentTransition{tx: tx, since: c.w.chain.height()}
	}
	if !c.begun || c.dead(tx) {
		return
	}
	spent := tx.TxIn[0].PreviousOutPoint
	if other := c.threads[spent]; other != nil && !bytes.Equal(tx.TxOut[0].PkScript, other.TxOut[0].PkScript) && !c.dead(other) && !c.abandoned(other.TxHash()) {
		c.w.fail("E1", "member %d sends a second transition for thread %v", m.index, spent)
	}
	c.threads[spent] = tx
}

// sentTransition is a transition that members sent.
type sentTransition struct {
	tx        *wire.MsgTx
	since     int  // height when the first one did
	abandoned bool // the members may have decided that it will not confirm
}

// abandoned reports whether the members may make another transition in place of one, see package membership. They stay with that if
// a reorganisation brings back what it spends: then the chain decides.
func (c *epochCheck) abandoned(id chainhash.Hash) bool {
	return c.moves[id] != nil && c.moves[id].abandoned
}

// dead reports whether something that a transition spends, apart from the thread, is not there or
// spent by another one.
func (c *epochCheck) dead(tx *wire.MsgTx) bool {
	return slices.ContainsFunc(tx.TxIn[1:], func(in *wire.TxIn) bool {
		o := c.w.chain.output(in.PreviousOutPoint, c.w.chain.height())
		return o.Height == 0 || o.SpentAt != 0 && o.SpentBy != tx.TxHash()
	})
}

// chain is E4, and notes who can be heard.
func (c *epochCheck) chain() {
	c.payments(func(*wire.MsgTx, bool) {})
	c.listen()
	for _, t := range c.moves {
		t.abandoned = t.abandoned || c.w.chain.height() >= t.since+int(c.w.charter.Terms.Final) && c.dead(t.tx)
	}
}

func (c *epochCheck) listen() {
	w := c.w
	in := c.e.people.members()
	if len(in) == 0 {
		return
	}
	v, _ := in[0].membership()
	for i := range w.members {
		near := 0
		for _, m := range in {
			if m.index != i && w.net.conn[i][m.index] != 0 && !w.net.hole[i][m.index] {
				near++
			}
		}
		h := &c.heard[i]
		if near >= len(v.State.Members)-v.State.Threshold || h.height == 0 {
			h.height = w.chain.height()
		}
		h.blocks = max(h.blocks, w.chain.height()-h.height)
	}
}

// settled looks at a member after each of its turns.
func (c *epochCheck) settled(m *member) {
	w := c.w
	if m.faulty || !c.news[m.index] {
		return
	}
	v, ok := m.membership()
	if !ok || !v.Alive || v.State == nil || v.Role == federation.RoleApplicant {
		c.news[m.index] = false
		return
	}
	c.begun = true
	hash := v.State.Hash()
	if other, known := c.numbers[v.Epoch]; !known {
		c.begin(v.State)
	} else if other != hash && !c.abandoned(v.State.TxID) && !c.abandoned(c.states[v.Epoch].TxID) {
		w.fail("E2", "epoch %d is %s at member %d", v.Epoch, hex.EncodeToString(hash[:4]), m.index)
	}
	c.numbers[v.Epoch] = hash
	blocks := m.core.Blocks()
	if c.e.finding[m.index] > 0 || len(blocks) == 0 || c.rereads(m) {
		return // it does not know enough yet
	}
	tip := blocks[len(blocks)-1].Hash
	if other, known := c.acting[tip]; known && other != v.Epoch {
		w.fail("E2", "at block %d epoch %d acts at member %d, elsewhere %d", blocks[len(blocks)-1].Height, v.Epoch, m.index, other)
	}
	c.acting[tip] = v.Epoch
	c.news[m.index] = false
	c.erased(m)
}

// started notes how far a new process knows the chain.
func (c *epochCheck) started(m *member) {
	c.tops[m.index] = 0
	for _, b := range m.core.Blocks() {
		c.tops[m.index] = b.Height
	}
}

// read notes that a process has read a block.
func (c *epochCheck) read(m *member, height bitcoin.Height) {
	c.tops[m.index] = max(c.tops[m.index], height)
}

// rereads reports whether a member reads blocks again (federation.Rescan): then it goes by those that it had read. A process
// that begins meanwhile takes no epoch for the current one until it has read them all.
func (c *epochCheck) rereads(m *member) bool {
	blocks := m.core.Blocks()
	return len(blocks) > 0 && blocks[len(blocks)-1].Height < c.tops[m.index]
}

// begin is E5: it looks at the members expelled from an epoch that begins.
func (c *epochCheck) begin(state *epoch.State) {
	w := c.w
	c.states[state.Number] = state
	c.stats.Transitions = len(c.numbers) // the first epoch has none
	if want := w.charter.Terms.Threshold(len(state.Members)); state.Threshold != want {
		w.fail("E2", "epoch %d wants %d of %d, by the terms it is %d", state.Number, state.Threshold, len(state.Members), want)
	}
	for _, change := range state.Changes {
		for _, m := range w.members {
			if change.Kind != epoch.Removed || change.Bond != m.card.Bond {
				continue
			}
			h := c.heard[m.index]
			w.trace.add(w.now, "expelled: %d, class %d; it was away for %d blocks", m.index, change.Class, h.blocks)
			c.put[m.index] = true
			// Some blocks less, as members see them at different times.
			terms := bonds()
			if away := h.blocks >= int(min(terms.Silent, terms.Keygen/2))-2; !c.e.people.bad(m) && (change.Class != epoch.Silence || !away) {
				w.fail("E5", "honest member %d is expelled, class %d; it was away for %d blocks", m.index, change.Class, h.blocks)
			}
			if back, _ := w.chain.pays(refund(m)); back != int64(epoch.MinBond-terms.Penalty(change.Class, epoch.MinBond)) {
				w.fail("E5", "member %d, expelled with class %d, gets back %d", m.index, change.Class, back)
			}
		}
	}
	bad := 0
	for i := range state.Members {
		if c.e.people.bad(w.members[w.indexOf(protocols.NodeID(state.Members[i].Peer))]) {
			bad++
		}
	}
	if bad > protocols.MaxFaulty(len(state.Members)) {
		c.excuse("an epoch has more faulty members than it bears", "%d of %d", bad, len(state.Members))
	}
}

// excuse ends a world of which no more can be asked, and counts it.
func (c *epochCheck) excuse(reason, format string, args ...any) {
	c.w.trace.add(c.w.now, "excused, "+reason+": "+format, args...)
	c.stats.Excuses = map[string]int{reason: 1}
	c.e.people.ended = true
}

// stranded reports whether an epoch's key can no longer sign and the members are not to blame. It counts these cases.
//
//   - A reorganisation undid the epoch, and another one began. Members give out addresses only when it is so deep that
//     this would also take away deposits (Terms.Depth); these worlds have deeper reorganisations.
//   - Too few honest members are left. An epoch bears f faulty members, but another one may turn faulty when the next acts.
func (c *epochCheck) stranded(state *epoch.State) bool {
	if c.numbers[state.Number] != state.Hash() {
		c.stats.Excuses = map[string]int{"a coin for an epoch that a reorganisation undid": 1}
		return true
	}
	honest := 0
	for i := range state.Members {
		m := c.w.members[c.w.indexOf(protocols.NodeID(state.Members[i].Peer))]
		if lost := m.cfg.Start != nil && m.cfg.Start.Number > state.Number || m.shareless > state.Number; !lost && !c.e.people.bad(m) { // else it began anew, with an empty disk
			honest++
		}
	}
	if honest >= state.Threshold {
		return false
	}
	c.stats.Excuses = map[string]int{"a late coin, and fewer than t honest members share its key": 1}
	return true
}

// convicted reports whether honest members hold a proof against somebody that counts in
// their epoch.
func (c *epochCheck) convicted(m *member, in []*member) bool {
	for _, o := range in {
		v, _ := o.membership()
		for _, proof := range o.core.Evidence() {
			if proof.Culprit == m.cfg.Self && proof.Height > v.Since {
				return true
			}
		}
	}
	return false
}

// erased is E3: records of closed eras are gone from the disk.
func (c *epochCheck) erased(m *member) {
	open, held := make(map[string]bool), make(map[string]string) // prefixes of eras; of the latter with a record
	for key := range m.disk.records {
		switch {
		case strings.HasPrefix(key, "f/E/"):
			seq := strings.TrimLeft(key[len("f/E/"):], "0") // the first era's records have no number
			for _, part := range []string{"e", "d", "s", "m", "t", "T"} {
				open[part+seq] = true
			}
		case key[0] != 'f' && key[0] != 'n':
			held[key[:strings.IndexByte(key, '/')]] = key
		}
	}
	for prefix, key := range held {
		if !open[prefix] {
			c.w.fail("E3", "member %d keeps record %q of an era that is closed", m.index, key)
		}
	}
}

func (c *epochCheck) committed(m *member, records []protocols.Record) {
	c.checker.committed(m, records)
	for _, r := range records {
		c.news[m.index] = c.news[m.index] || r.Key[0] == 'n' || strings.HasPrefix(r.Key, "f/b/") || strings.HasPrefix(r.Key, "f/E/")
		if strings.HasPrefix(r.Key, "f/E/") && len(r.Value) > 0 {
			c.w.readEra(r.Value)
		}
	}
}

// transitionRequest is the request under which members sign a transition, from the
// documents of package federation.
func (w *world) transitionRequest(txid chainhash.Hash) federation.RequestID {
	id := w.charter.ID()
	return memberkey.Hash("frostfed/v1/transition", id[:], txid[:])
}

// promised reports whether a member has promised, durably, to sign the transition that a
// request is about: for I3. Founders have agreed when all have signed.
func (c *epochCheck) promised(m *member, id federation.RequestID) bool {
	if agreed := len(m.disk.records["f/g/founders"]) > 0; agreed && (len(m.disk.records["n/e/0"]) == 0 || c.founding[id]) {
		c.founding[id] = true
		return true
	}
	if c.pledged[m.index][id] { // repeated after the epoch was closed
		return true
	}
	for key, record := range m.disk.records {
		rest, ok := strings.CutPrefix(key, "n/p/")
		if !ok || len(record) < 5 {
			continue
		}
		number, _, _ := strings.Cut(rest, "/")
		state := readState(m.disk.records["n/e/"+number])
		proposal, err := epoch.DecodeProposal(record[5:]) // after version and height
		if state == nil || err != nil {
			c.w.fail("records", "a promise of member %d that cannot be read: %v", m.index, err)
			return false
		}
		t, err := epoch.Build(state, *proposal)
		for rate := proposal.FeeRate; err == nil; t, err = t.At(rate) {
			c.pledged[m.index][c.w.transitionRequest(t.Spend.TxID())] = true
			rate *= 2
		}
	}
	return c.pledged[m.index][id]
}

// readState reads what internal/legacy/membership writes down of an epoch.
func readState(record []byte) *epoch.State {
	state := new(epoch.State)
	s := cryptobyte.String(record)
	var pot uint64
	if !s.Skip(1) || !s.CopyBytes(state.TxID[:]) || !s.ReadUint64(&pot) {
		return nil
	}
	d, err := epoch.Decode(s)
	if err != nil {
		return nil
	}
	state.Pot = bitcoin.Sat(pot)
	if state.Epoch, err = epoch.New(*d); err != nil {
		return nil
	}
	return state
}
