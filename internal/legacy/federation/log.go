package federation

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/btcsuite/btcd/chainhash/v2"

	"github.com/frostfed/frostfed/crypto/memberkey"
	"github.com/frostfed/frostfed/internal/codec"
	"github.com/frostfed/frostfed/internal/legacy/agree"
	"github.com/frostfed/frostfed/internal/legacy/federation/treasury"
	"github.com/frostfed/frostfed/protocols"
)

// The members that share keys keep one log. Package agree decides its entries, package treasury
// folds them, and this file joins the two with the member's own chain: it answers what may be
// decided next, and does what follows from a decision.

const (
	logPrefix   = "t" // records of agreement
	statePrefix = "T" // the State, and signatures of live attempts

	logTag = "frostfed/v1/log"

	// storeEvery is after how many entries the State is stored; keepEntries is how many entries
	// are kept for members that are a little behind.
	storeEvery  = 64
	keepEntries = 256
	// gatherFor is the time, in milliseconds, that a leader waits for more commands before it puts those it has into an
	// entry: members often want the same thing at the same time.
	gatherFor protocols.Time = 100
	// maxAnchorLag is the number of blocks that the anchor of an entry may lie below this member's tip.
	maxAnchorLag = 3
)

// log is the log of a committee, as one member sees it.
type log struct {
	core     *Core
	era      *era
	name     [32]byte
	machine  *agree.Machine
	state    *treasury.State
	stored   uint64          // position of the State on disk
	archived int             // settled debts that were remembered
	heard    int             // words of the State about keys that were taken
	resumed  *treasury.State // that resumeWishes saw last
	broken   error           // why this member takes no part any longer; nil: it does

	commands map[int]*treasury.Command // newest of each member that is not folded yet, by index
	counter  uint64                    // of this member's last command
	outdated bool                      // what this member wants may have changed since

	// The last answers of Propose and Valid, until something changes.
	proposal []byte
	made     bool
	gather   protocols.Time // until then more commands are awaited, or the entry of another leader; 0: nothing is new
	judged   judgement
	draft    draft // the last entry that this member found valid, until one is decided

	early map[protocols.NodeID][][]byte // what came before it could start

	payments map[chainhash.Hash]*payment // live attempts
	fetching map[item]*fetch             // what is not here
	judging  []*treasury.Command         // of the entry that it judged last
	now      protocols.Time              // of the last input
}

// judgement is the answer about one entry.
type judgement struct {
	entry    []byte // nil: none was asked about
	validity agree.Validity
}

// openLog starts the log of an era whose members share keys, from its records.
func (c *Core) openLog(now protocols.Time, out *Effects, e *era, records map[string][]protocols.Record) error {
	if e.making != nil && !e.making.founding {
		return nil // the log of the epoch before has what is to be said
	}
	l := &log{core: c, era: e, name: memberkey.Hash(logTag, e.context[:]), commands: make(map[int]*treasury.Command),
		payments: make(map[chainhash.Hash]*payment), fetching: make(map[item]*fetch), outdated: true}
	if err := l.start(out); err != nil {
		return err
	}
	for _, r := range records[e.prefix(statePrefix)] {
		if err := l.load(r); err != nil {
			return fmt.Errorf("record %q: %w", r.Key, err)
		}
	}
	if l.state.Position() > 0 {
		l.broken = nil // it began without
	}
	machine, fx, err := agree.Restore(agree.Config{Self: c.cfg.Self, Members: e.members, Log: l.name,
		Sign: c.signAsHost(e), Verify: c.verifier(e), Host: l, Restored: c.cfg.Restored}, records[e.prefix(logPrefix)])
	if err != nil {
		return err
	}
	l.machine, e.log = machine, l
	if err := machine.View().Abstains; errors.Is(err, agree.ErrForked) {
		l.broken = err
	}
	for _, d := range machine.Entries() {
		if d.Slot >= l.state.Position() {
			if err := l.fold(d.Entry); err != nil {
				return fmt.Errorf("fold entry %d of the log: %w", d.Slot, err)
			}
		}
	}
	l.counter = l.state.Counter(e.index)
	l.hear(now, out)
	if c.bonded != nil {
		c.bonded.watchOutputs()
	}
	for _, k := range c.keys.sorted() {
		if k.era == e {
			l.watchGiven(k)
		}
	}
	l.follow(now, out, fx)
	return nil
}

func (l *log) rules() treasury.Rules {
	return treasury.Rules{Members: l.era.n(), Threshold: l.era.t, Release: l.core.cfg.Release}
}

// fold replaces the State by the one after an entry.
func (l *log) fold(entry []byte) error {
	if bytes.Equal(entry, l.draft.entry) {
		l.become(l.draft.state)
		return nil
	}
	next, err := l.state.Fold(entry)
	if err == nil {
		l.become(next)
	}
	return err
}

// touch notes that something changed on which answers to the machine depend.
func (l *log) touch() { l.made, l.judged = false, judgement{} }

func (c *Core) touchLogs() {
	for l := range c.logs() {
		l.touch()
	}
}

// follow applies what the members agreed on.
func (l *log) follow(now protocols.Time, out *Effects, fx agree.Effects) {
	absorb(l.core, now, out, l.era, logPrefix, fx)
	for _, event := range fx.Out { // entries are folded before the machine is called again
		before := l.state
		switch event := event.(type) {
		case agree.Decided:
			if err := l.fold(event.Entry); err != nil {
				l.stop(now, out, event.Slot, err)
				return
			}
		case agree.Installed:
			state, err := treasury.Restore(l.rules(), l.name, event.Snapshot)
			if err != nil {
				l.stop(now, out, event.Slot, err)
				return
			}
			l.become(state)
			l.stored = 0
		case agree.Older:
			out.Out = append(out.Out, LogOlder{Position: event.Slot, Copied: event.Copied})
			continue
		case agree.Forked:
			l.stop(now, out, event.Slot, agree.ErrForked)
			return
		}
		l.proposal = nil
		l.touch()
		l.hear(now, out)
		l.core.post(l.era, folded{l, before, l.state})
	}
}

// stop ends this member's part in the log: until its operator acts, it neither votes nor signs payments.
func (l *log) stop(now protocols.Time, out *Effects, position uint64, err error) {
	l.broken = err
	out.Out = append(out.Out, LogBroken{Position: position, Err: err})
	for _, txid := range protocols.SortedIDs(l.payments) {
		l.giveUp(now, out, txid)
	}
}

// decided acts on a new State.
func (l *log) decided(now protocols.Time, out *Effects, before, after *treasury.State) {
	l.keepHandover(out, before)
	l.outdated, l.gather = true, 0
	maps.DeleteFunc(l.commands, func(i int, cmd *treasury.Command) bool { return cmd.Counter <= l.state.Counter(i) })
	begun := l.fetching
	l.fetching = make(map[item]*fetch) // what is still missing is asked for again
	l.judging = nil
	if l.state.Position() >= l.stored+storeEvery || l.stored == 0 { // entries before are needed for other members only
		l.stored = l.state.Position()
		l.persist(out, "state", l.state.Snapshot())
		if l.stored > keepEntries {
			l.follow(now, out, l.machine.Forget(l.stored-keepEntries))
		}
	}
	l.report(out, before, after)
	l.reportPaid(out, before)
	l.archiveSettled(out, before)
	l.considerRewards(now, out, before) // it needs tables that are forgotten then
	l.considerProposals(now, out)
	l.tellProposals(now, out)
	since := before.Clock() // the entries were made at that height or later
	if after.Position() == before.Position()+1 {
		since = after.Clock()
	}
	l.takeAddresses(out, before, after, since)
	l.pursue(now, out)
	l.core.forgetPayloads(out)
	maps.DeleteFunc(begun, func(_ item, f *fetch) bool { return f.parts == nil })
	l.resume(begun)
}

// persist stores the state of the log or a finished signature. Both are deferred: the state follows from decided
// entries, and a lost signature is sent again by other members or made again with new nonces.
func (l *log) persist(out *Effects, key string, value []byte) {
	l.core.persistIn(out, l.era, statePrefix, protocols.Record{Key: key, Value: value, Deferred: true})
}

func (l *log) load(r protocols.Record) (err error) {
	if r.Key == "state" {
		if l.state, err = treasury.Restore(l.rules(), l.name, r.Value); err == nil {
			l.stored = l.state.Position()
		}
		return err
	}
	var txid chainhash.Hash
	var signatures [][64]byte
	if !codec.Read(r.Value, signaturesOf(&txid, &signatures)) || len(signatures) == 0 || r.Key != signaturesKey(txid) {
		return errRecord
	}
	l.payment(txid).signatures = signatures
	return nil
}

// tick sends this member's commands and lets the machine continue.
func (l *log) tick(now protocols.Time, out *Effects) {
	l.now = now
	if l.broken == errNoHandover {
		l.fetchMissing(now)
	}
	if l.broken != nil {
		return
	}
	l.resumeWishes(now, out)
	l.speak(now, out)
	l.fetchMissing(now)
	l.follow(now, out, l.machine.Tick(now))
	l.foresee(now, out)
}

func (l *log) deadline() protocols.Time {
	switch l.broken {
	case nil:
	case errNoHandover:
		return l.fetchDeadline()
	default:
		return protocols.Never
	}
	next := min(l.machine.Deadline(), l.fetchDeadline())
	if l.gather > l.now {
		next = min(next, l.gather)
	}
	if l.outdated {
		next = min(next, l.now)
	}
	return next
}

// speak sends all members what this one wants and the State does not show yet. Nothing else is needed if a command gets
// lost: the difference remains.
func (l *log) speak(now protocols.Time, out *Effects) {
	if !l.outdated {
		return
	}
	l.outdated = false
	missing := l.state.Missing(l.era.index, l.core.height(), l.demands())
	// An entry may have made a wish impossible. It must not take the others with it.
	missing = slices.DeleteFunc(missing, func(op treasury.Op) bool { return l.state.Refuses(op, l.whole()) })
	old := l.commands[l.era.index]
	if len(missing) == 0 {
		delete(l.commands, l.era.index)
		return
	}
	if old != nil && slices.Equal(old.Ops, missing) {
		return
	}
	l.counter = max(l.counter, l.state.Counter(l.era.index)) + 1
	cmd := &treasury.Command{Author: l.era.index, Counter: l.counter, Ops: missing}
	digest := cmd.Digest(l.name)
	sig, err := l.core.signAsHost(l.era)(digest[:])
	if err != nil {
		l.outdated = true // of randomness only; the next input tries again
		return
	}
	cmd.Sig = sig
	l.commands[cmd.Author] = cmd
	l.gathering(now)
	for _, id := range l.era.others {
		l.tell(now, id, treasuryCommand, cmd.Encode())
	}
}

func (l *log) gathering(now protocols.Time) {
	l.touch()
	if l.gather == 0 {
		l.gather = now + gatherFor
	}
}

var errCommandAuthor = errors.New("a command in another member's name")

// takeCommand takes what another member wants. Only the last command that came from each is kept: a
// process that started again does not know the counter that its last one had reached.
func (l *log) takeCommand(now protocols.Time, out *Effects, from protocols.NodeID, raw []byte) error {
	cmd, err := treasury.DecodeCommand(raw)
	if err != nil {
		return err
	}
	if cmd.Author != l.era.scope.Index(from) {
		return errCommandAuthor
	}
	known := l.commands[cmd.Author]
	if cmd.Counter <= l.state.Counter(cmd.Author) || known != nil && cmd.Sig == known.Sig {
		return nil
	}
	l.core.peers[from].charge(now, protocols.Treasury, workPrice)
	if !l.verify(cmd) {
		return errCommandAuthor
	}
	for _, op := range cmd.Ops {
		if o, ok := op.(treasury.Credit); ok && l.core.payloads[o.Owners] == nil {
			l.core.peers[from].charge(now, protocols.Treasury, price(o.Size)/tablePrice)
		}
	}
	l.commands[cmd.Author] = cmd
	l.gathering(now)
	if known != nil {
		l.core.forgetPayloads(out) // else one member could have this one hold any number of them while the log stands still
	}
	l.resume(l.drop(need(cmd.Author)))
	return nil
}

// sortedCommands lists the commands that are not folded yet, in order of their authors.
func (l *log) sortedCommands() []*treasury.Command {
	return slices.SortedFunc(maps.Values(l.commands), func(a, b *treasury.Command) int { return a.Author - b.Author })
}

func (l *log) fetchForCommands() {
	for _, cmd := range l.sortedCommands() {
		l.fetchFor(cmd)
	}
}

// fetchFor asks for what a command names: without it this member can neither propose the command
// nor vote for it. It asks for nothing if that is more than others keep for one member. Tables of owners are asked for one after
// the other, as long as they have the size that the command says.
func (l *log) fetchFor(cmd *treasury.Command) {
	if !l.state.Room(cmd.Author, cmd.Ops, l.whole(), 0) {
		return
	}
	tables := true
	for _, op := range cmd.Ops {
		if o, ok := op.(treasury.Consent); ok && l.core.payloads[o.Payload] == nil {
			l.wantFor(need(cmd.Author), item{fetchKind(o.Kind), o.Payload}, cmd.Author, int(o.Size))
		}
		if o, ok := op.(treasury.Credit); ok && tables && o.Owners != (treasury.PayloadID{}) && l.state.Open(o.Coin) {
			owners, here := l.core.owners(o.Owners)
			if !here {
				l.wantFor(need(cmd.Author), item{fetchOwners, o.Owners}, cmd.Author, int(o.Size))
			}
			tables = here && owners.Size() == int(o.Size)
		}
	}
}

// naming returns what an operation names, and how many bytes that has by its author's word.
func naming(op treasury.Op) (what item, size int) {
	switch o := op.(type) {
	case treasury.Consent:
		return item{fetchKind(o.Kind), o.Payload}, int(o.Size)
	case treasury.Credit:
		return item{fetchOwners, o.Owners}, int(o.Size)
	}
	return item{}, 0
}

func (l *log) verify(cmd *treasury.Command) bool {
	digest := cmd.Digest(l.name)
	return cmd.Author < l.era.n() && l.core.verifier(l.era)(l.era.members[cmd.Author], digest[:], cmd.Sig[:])
}

// Propose implements agree.Host. A leader waits a moment for more commands. The others wait for its entry before they look
// whether there is anything to decide. Meanwhile the last answer stands: else a member that says something new all the time
// would stop the clock of a silent leader.
func (l *log) Propose(now protocols.Time) []byte {
	if l.made {
		return l.proposal
	}
	leads := l.machine.View().Leader == l.core.cfg.Self
	if !leads && l.gather == 0 {
		l.gather = now + gatherFor
	}
	if now < l.gather && !(leads && (len(l.commands) == l.era.n() || l.completes())) {
		return l.proposal
	}
	anchor := l.anchor()
	l.proposal, l.made, l.gather = l.state.Propose(anchor, l.sight(anchor), l.sortedCommands()), true, 0
	return l.proposal
}

// completes reports whether the commands bring the consents that a payment in the State still lacks. Its operators
// do not act at the same time, so nobody waits for more of them.
func (l *log) completes() bool {
	more := make(map[treasury.PayloadID]int)
	for _, cmd := range l.commands {
		for _, op := range cmd.Ops {
			o, ok := op.(treasury.Consent)
			if !ok {
				continue
			}
			more[o.Payload]++
			if d := l.state.Debt(o.Debt); d != nil && !d.Due() && d.Consents(o.Payload)+more[o.Payload] >= l.era.t {
				return true
			}
		}
	}
	return false
}

// anchor is the newest block that this member may name in an entry.
func (l *log) anchor() treasury.Block {
	tip, ok := l.core.ledger.Tip()
	if !ok || !l.core.chainReady {
		return treasury.Block{}
	}
	return treasury.Block{Height: tip.Height, Hash: tip.Hash}
}

// Valid implements agree.Host.
func (l *log) Valid(_ protocols.Time, entry []byte) agree.Validity {
	if !bytes.Equal(l.judged.entry, entry) {
		l.judged = judgement{entry, l.judge(entry)}
	}
	return l.judged.validity
}

func (l *log) judge(raw []byte) agree.Validity {
	e, err := treasury.DecodeEntry(raw)
	if err != nil {
		return agree.Never
	}
	if e.Anchor != (treasury.Block{}) {
		tip, ok := l.core.ledger.Tip()
		if !ok || !l.core.chainReady || !tip.Has(e.Anchor.Hash) || e.Anchor.Height+maxAnchorLag < tip.Height {
			return agree.NotYet // its leader may follow another chain, or a newer one
		}
		if at, ok := l.core.ledger.At(e.Anchor.Height); !ok || at.Hash != e.Anchor.Hash {
			return agree.Never
		}
	}
	l.judging = e.Commands
	v := l.sight(e.Anchor)
	v.fetches, v.leader = true, l.era.scope.Index(l.machine.View().Leader)
	begun := l.drop(needEntry)
	next, err := l.state.Check(raw, v)
	l.resume(begun)
	switch {
	case err == nil:
		if !bytes.Equal(l.draft.entry, raw) {
			l.draft = draft{entry: raw, state: next}
		}
		return agree.Yes
	case errors.Is(err, treasury.ErrWaits):
		return agree.NotYet
	}
	return agree.Never
}

// Snapshot implements agree.Host.
func (l *log) Snapshot() []byte { return l.state.Snapshot() }

// Certifies implements agree.Host.
func (l *log) Certifies(entry, snapshot []byte) bool {
	e, err := treasury.DecodeEntry(entry)
	if err != nil {
		return false
	}
	s, err := treasury.Restore(l.rules(), l.name, snapshot)
	return err == nil && s.Hash() == e.State
}

// report tells the operator what an entry changed.
func (l *log) report(out *Effects, before, after *treasury.State) {
	for _, d := range after.Debts() {
		old := before.Debt(d.ID)
		if d == old || d.Kind == treasury.Payday {
			continue // it has not changed, or nobody asks for it
		}
		if old == nil {
			proposed := RequestProposed{Request: RequestID(d.ID), Kind: Kind(d.Kind), Proposer: l.era.members[d.Claims[0].Author]}
			if p := l.core.payloads[d.Claims[0].Payload]; p != nil && p.foreign != nil {
				proposed.TxID = p.foreign.Tx().TxHash()
			}
			out.Out = append(out.Out, proposed)
		}
		for i, id := range l.era.members {
			if payload, consents := d.Consent(i); consents && !backs(old, i, payload) {
				out.Out = append(out.Out, RequestJudged{Request: RequestID(d.ID), Member: id, Verdict: consent})
			}
		}
	}
}

// greet begins to talk about the log with a member that can be reached, or has lost what was sent
// to it. A nil log has nothing to say.
func (l *log) greet(now protocols.Time, out *Effects, member protocols.NodeID) {
	if l == nil {
		return
	}
	if l.broken == errNoHandover {
		l.ask(member)
		return
	}
	l.follow(now, out, l.machine.PeerUp(now, member))
	if cmd := l.commands[l.era.index]; cmd != nil {
		l.tell(now, member, treasuryCommand, cmd.Encode())
	}
}

// LogView describes the progress of the log, as this member sees it.
type LogView struct {
	Position uint64   // entries that were decided
	State    [32]byte // hash of what they add up to: the same at every member with that position
	Silent   error    // why this member does not vote; nil if it does
	Busy     bool     // members are about to decide the next entry
}

// Log returns how far the log of the acting epoch is; the zero value if there is none.
func (c *Core) Log() LogView {
	if c.acting.log == nil {
		return LogView{}
	}
	return c.acting.log.view()
}

func (l *log) view() LogView {
	if l.broken == errNoHandover {
		return LogView{Silent: l.broken}
	}
	v := l.machine.View()
	return LogView{Position: l.state.Position(), State: l.state.Hash(), Silent: cmp.Or(l.broken, v.Abstains),
		Busy: l.gather != 0 || len(l.commands) > 0 || v.Round > 0}
}

// Vouch is the operator's word that no other process runs with this member's identity, and that
// votes which its database forgot do not matter. See LogOlder.
func (c *Core) Vouch(now protocols.Time) (out Effects) {
	for l := range c.logs() {
		l.follow(now, &out, l.machine.Vouch(now))
	}
	return out
}
