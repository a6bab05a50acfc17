package federation

import (
	"bytes"
	"cmp"
	"maps"
	"slices"

	"github.com/btcsuite/btcd/chainhash/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/codec"
	"github.com/frostfed/frostfed/internal/legacy/federation/treasury"
	"github.com/frostfed/frostfed/internal/legacy/pool"
	"github.com/frostfed/frostfed/protocols"
)

// Entries of the log name payout lists, transactions and signatures by their hash. Members send
// these to each other on protocols.Treasury, after the tag of the era:
//
//	struct { uint8 kind = 1; Command command; } Command;                     // package treasury
//	struct { uint8 kind = 2; uint8 what; opaque id[32]; uint8 part; } Want;  // 0 of what has one part
//	struct { uint8 kind = 3; uint8 what; opaque content<0..2^32-1>; } Have;  // to the end
//
// A table of owners has several parts if it is larger than treasury.MaxPayload. They are asked for one by one, see ownersPart.
// A member that needs something to judge an entry asks for it, one member after the other.
const (
	treasuryCommand = 1
	treasuryWant    = 2
	treasuryHave    = 3
)

// fetchKind is the kind of object that a member requests from another one.
type fetchKind uint8

const (
	fetchPayout      fetchKind = 1 // by the ID of the list
	fetchTransaction fetchKind = 2 // by the ID of the payload
	fetchSignatures  fetchKind = 3 // by the ID of the transaction
	fetchHandover    fetchKind = 5 // by the hash in the epoch's descriptor: what its log begins with
	fetchOwners      fetchKind = 6 // by the ID of the table: the owners of a pool's coin
)

const (
	// fetchEvery is the time that a member has to answer before the next one is asked.
	fetchEvery protocols.Time = 1_000
	// maxFetches bounds what is asked for at the same time, of each need and kind.
	maxFetches = 64
)

// payload is an object that members refer to by its hash: a payout list, a transaction, or the state that an
// epoch takes over.
type payload struct {
	kind    fetchKind
	raw     []byte
	list    *bitcoin.PayoutList // of a payout
	foreign *treasury.Foreign   // of a transaction
	owners  pool.Table          // of a coin; raw is nil then, it would take as much memory again
	parts   []byte              // names of the parts of owners, see treasury.PartIDs
	bytes   int                 // of owners, when they are encoded
	wanted  bool                // by this member's operator; others are kept while the log names them
	kept    bool                // on disk
}

// ownersPayload returns a table of owners as a payload, and its ID.
func ownersPayload(table pool.Table) (treasury.PayloadID, *payload) {
	parts := treasury.PartIDs(table)
	return treasury.PartsID(parts), &payload{kind: fetchOwners, owners: table, parts: parts, bytes: table.Size()}
}

// size returns the number of bytes that other members receive.
func (p *payload) size() int { return len(p.raw) + p.bytes }

func (p *payload) form(f *codec.Codec) {
	f.Const(recordVersion)
	codec.Int(f, 1, &p.kind)
	f.Bool(&p.wanted)
	f.Rest(&p.raw)
}

// item names an object that a member can request. The kind is part of the name, so that nobody can have it requested as
// an object of another kind.
type item struct {
	kind fetchKind
	id   [32]byte
}

// need is why a member asks for something. Each need has its own places among what is asked for, so that no member can
// use up those of others, or of the log. From 0 on it is the last command of the member with that index.
type need int

const (
	needLog   need = -2 // what was decided, and what follows from it
	needEntry need = -1 // the entry that this member judges
)

// fetch is something that this member needs.
type fetch struct {
	need  need           // the first of several
	size  int            // what names it says that it has at most so many bytes
	turn  int            // how many members were asked
	again protocols.Time // when the next one is
	parts [][]byte       // of a table of owners: those that came, nil for the others; nil while none did
}

// missing returns the first part that has not come.
func (f *fetch) missing() int {
	return max(0, slices.IndexFunc(f.parts, func(p []byte) bool { return p == nil }))
}

// ownersPart is a part of a table of owners, which names all parts. So it can be checked alone.
//
//	struct { uint8 part; opaque names<32..32*11>; opaque content<0..2^19>; } Part;  // content to the end
type ownersPart struct {
	part    int
	names   []byte // 32 bytes for each part of the table
	content []byte
}

func (p *ownersPart) form(f *codec.Codec) {
	codec.Int(f, 1, &p.part)
	f.Large(2, &p.names)
	f.Rest(&p.content)
}

// decodePart reads a part of a table. Whether it has the right content is looked at when somebody needs it.
func decodePart(raw []byte) (p ownersPart, err error) {
	const name = len(treasury.PayloadID{})
	if !codec.Read(raw, p.form) || len(p.names)%name != 0 || len(p.names) > treasury.MaxParts*name || p.part >= len(p.names)/name || len(p.content) > treasury.MaxPayload {
		err = errNotice
	}
	return p, err
}

// right reports whether the part has the content that its name says, and begins as a table does. Else the list of names
// would pass for the only part of the table that it names, see treasury.PartsID.
func (p *ownersPart) right() bool {
	id := treasury.PartID(p.content)
	return bytes.Equal(id[:], p.names[p.part*len(id):][:len(id)]) && bytes.HasPrefix(p.content, pool.Table{}.Encode())
}

func decodePayload(kind fetchKind, raw []byte) (id [32]byte, p *payload, err error) {
	p = &payload{kind: kind, raw: raw}
	switch kind {
	case fetchPayout:
		var list bitcoin.PayoutList
		list, err = bitcoin.DecodePayoutList(raw)
		id, p.list = list.ID(), &list
	case fetchTransaction:
		if p.foreign, err = treasury.DecodeForeign(raw); err == nil {
			id = p.foreign.ID()
		}
	case fetchHandover:
		id = treasury.HandoverID(raw)
	case fetchOwners:
		if len(raw) > treasury.MaxOwners {
			return id, p, errNotice
		}
		table, err := pool.DecodeTable(raw)
		if err != nil {
			return id, p, errNotice
		}
		id, p = ownersPayload(table)
	default:
		err = errNotice
	}
	return id, p, err
}

func (l *log) tell(now protocols.Time, to protocols.NodeID, kind uint8, body []byte) {
	l.core.sendIn(now, l.era, to, protocols.Treasury, slices.Concat([]byte{kind}, body))
}

// want asks for something that the log needs as soon as possible: first the member that is most likely to have it.
func (l *log) want(kind fetchKind, id [32]byte, first int) {
	l.wantFor(needLog, item{kind, id}, first, treasury.MaxOwners)
}

func (l *log) wantFor(n need, what item, first, size int) {
	f := l.fetching[what]
	if f != nil {
		f.size = max(f.size, size)
		if f.need <= n {
			return
		}
	}
	places := maxFetches
	for other, f := range l.fetching {
		if f.need == n && other.kind == what.kind {
			places--
		}
	}
	if places <= 0 {
		return
	}
	if f == nil {
		f = &fetch{size: size, turn: first + l.era.n() - 1}
		l.fetching[what] = f
	}
	f.need = n
}

// drop forgets what was asked for because of a need that has changed, and returns all that was asked for until now.
func (l *log) drop(n need) map[item]*fetch {
	begun := maps.Clone(l.fetching)
	maps.DeleteFunc(l.fetching, func(_ item, f *fetch) bool { return f.need == n })
	return begun
}

// resume goes on with what was begun and is needed still.
func (l *log) resume(begun map[item]*fetch) {
	l.fetchForCommands()
	for what, old := range begun {
		if f := l.fetching[what]; f != nil {
			f.turn, f.again, f.parts = old.turn, old.again, old.parts
		}
	}
}

// fetchMissing asks the next member for what has not come.
func (l *log) fetchMissing(now protocols.Time) {
	for _, what := range slices.SortedFunc(maps.Keys(l.fetching), func(a, b item) int {
		return cmp.Or(cmp.Compare(a.kind, b.kind), bytes.Compare(a.id[:], b.id[:]))
	}) {
		f := l.fetching[what]
		if now < f.again {
			continue
		}
		f.again = now + fetchEvery
		for range l.era.n() {
			f.turn++
			to := l.era.members[f.turn%l.era.n()]
			if p := l.core.peers[to]; p != nil && p.connected {
				l.tell(now, to, treasuryWant, slices.Concat([]byte{byte(what.kind)}, what.id[:], []byte{byte(f.missing())}))
				break
			}
		}
	}
}

func (l *log) fetchDeadline() protocols.Time {
	next := protocols.Never
	for _, f := range l.fetching {
		next = min(next, f.again)
	}
	return next
}

// inOrder returns the values of a map in order of their IDs.
func inOrder[K ~[32]byte, V any](m map[K]V) (out []V) {
	for _, id := range protocols.SortedIDs(m) {
		out = append(out, m[id])
	}
	return out
}

// fromMember takes a message on protocols.Treasury.
func (l *log) fromMember(now protocols.Time, out *Effects, from protocols.NodeID, body []byte) error {
	l.now = now
	var what fetchKind
	var id [32]byte
	var part int
	var content []byte
	want := func(f *codec.Codec) {
		f.Const(treasuryWant)
		codec.Int(f, 1, &what)
		f.Fixed(id[:])
		codec.Int(f, 1, &part)
	}
	have := func(f *codec.Codec) {
		f.Const(treasuryHave)
		codec.Int(f, 1, &what)
		f.Rest(&content)
	}
	switch {
	case len(body) > 0 && body[0] == treasuryCommand:
		return l.takeCommand(now, out, from, body[1:])
	case codec.Read(body, want) && what >= fetchPayout && what <= fetchOwners:
		l.serve(now, from, what, id, part)
		return nil
	case !codec.Read(body, have):
		return errNotice
	case what == fetchSignatures:
		return l.takeSignatures(now, out, content)
	case what == fetchOwners:
		return l.takeOwners(now, out, from, content)
	}
	return l.takePayload(now, out, from, what, content)
}

// serve answers a member that asks, unless much is on its way to it: then it asks others, or again.
// Package acked bounds what it gets in the long run.
func (l *log) serve(now protocols.Time, to protocols.NodeID, kind fetchKind, id [32]byte, part int) {
	if l.core.crowded(to) {
		return
	}
	if kind == fetchSignatures {
		if p := l.payments[id]; p != nil && p.signatures != nil {
			l.give(now, to, kind, codec.Write(signaturesOf((*chainhash.Hash)(&id), &p.signatures)))
		}
	} else if p := l.core.payloads[id]; p != nil && p.kind == kind && kind == fetchOwners {
		if part < len(p.parts)/len(id) { // before the whole table is cut
			l.give(now, to, kind, codec.Write((&ownersPart{part, p.parts, p.owners.Parts(treasury.MaxPayload)[part].Encode()}).form))
		}
	} else if p != nil && p.kind == kind {
		l.give(now, to, kind, p.raw)
	}
}

func (l *log) give(now protocols.Time, to protocols.NodeID, kind fetchKind, content []byte) {
	l.tell(now, to, treasuryHave, slices.Concat([]byte{byte(kind)}, content))
}

// takePayload keeps what this member asked for.
func (l *log) takePayload(now protocols.Time, out *Effects, from protocols.NodeID, kind fetchKind, raw []byte) error {
	id, p, err := decodePayload(kind, raw)
	if err != nil {
		return err
	}
	f := l.fetching[item{kind, id}]
	if f == nil {
		l.core.peers[from].charge(now, protocols.Treasury, workPrice)
		return nil
	}
	if len(raw) > f.size {
		delete(l.fetching, item{kind, id})
		return nil
	}
	return l.arrived(now, out, id, p)
}

// takeOwners takes a part of a table of owners, and asks for the next one. Parts of a table that nobody needs any longer
// count for nothing.
func (l *log) takeOwners(now protocols.Time, out *Effects, from protocols.NodeID, raw []byte) error {
	p, err := decodePart(raw)
	if err != nil {
		return err
	}
	id := treasury.PartsID(p.names)
	f := l.fetching[item{fetchOwners, id}]
	if f == nil || f.parts != nil && f.parts[p.part] != nil {
		return nil
	}
	if !p.right() {
		return errNotice
	}
	size := len(p.content)
	for _, part := range f.parts {
		size += len(part)
	}
	if size > f.size+len(f.parts) { // each part has a version
		delete(l.fetching, item{fetchOwners, id})
		return nil
	}
	if f.parts == nil {
		f.parts = make([][]byte, len(p.names)/len(id))
	}
	f.parts[p.part] = p.content
	if slices.ContainsFunc(f.parts, func(p []byte) bool { return p == nil }) {
		f.turn, f.again = l.era.scope.Index(from)+l.era.n()-1, now // the same member has the others
		return nil
	}
	delete(l.fetching, item{fetchOwners, id})
	table := f.parts[0]
	for _, more := range f.parts[1:] {
		if len(more) > 0 {
			table = append(table, more[1:]...) // without the version
		}
	}
	found, all, err := decodePayload(fetchOwners, table)
	if err != nil || found != id {
		return errNotice // honest members have only tables that are right as a whole
	}
	return l.arrived(now, out, id, all)
}

// arrived takes up a payload that is here now.
func (l *log) arrived(now protocols.Time, out *Effects, id [32]byte, p *payload) error {
	delete(l.fetching, item{p.kind, id})
	if l.core.payloads[id] == nil { // else the operator or the pool node gave it meanwhile
		l.core.payloads[id] = p
	}
	if p.kind == fetchHandover {
		return l.core.inherit(now, out, l.era)
	}
	l.touch()
	l.considerProposals(now, out)
	if p.kind == fetchOwners {
		l.considerRewards(now, out, l.state)
		l.outdated = true // perhaps this member can say now who owns a coin
	}
	l.fetchForCommands() // there is a place for the next thing
	l.pursue(now, out)   // it may be what this member needed to sign
	return nil
}

// forgetPayloads drops what nobody needs: not this member's operator, no open log, and no command that may be folded next.
func (c *Core) forgetPayloads(out *Effects) {
	needed := make(map[item]bool)
	need := func(kind fetchKind, ids ...treasury.PayloadID) {
		for _, id := range ids {
			needed[item{kind, id}] = true
		}
	}
	for _, r := range c.rewards {
		need(fetchOwners, r.owners, r.settled, r.chosen)
	}
	for e := range c.live() {
		if e.state != nil {
			need(fetchHandover, e.state.Handover)
		}
		if e.log != nil {
			e.log.needs(need)
		}
	}
	if c.bonded != nil && c.bonded.machine != nil {
		for _, next := range c.bonded.machine.Decided() {
			need(fetchHandover, next.Handover)
		}
	}
	for _, id := range protocols.SortedIDs(c.payloads) {
		p := c.payloads[id]
		if p.wanted || needed[item{p.kind, id}] {
			continue
		}
		if delete(c.payloads, id); p.kept {
			c.persist(out, payloadKey(id), nil)
		}
	}
}

// needs names the payloads that the log refers to, or may after its next entry.
func (l *log) needs(need func(kind fetchKind, ids ...treasury.PayloadID)) {
	for _, d := range l.state.Debts() {
		for _, claim := range d.Claims {
			need(fetchKind(d.Kind), claim.Payload)
		}
	}
	for _, w := range l.core.wishes {
		if l.withdrew(w) {
			need(fetchKind(w.kind), w.payload)
		}
	}
	for _, r := range l.state.Rewards() {
		need(fetchOwners, tablesOf(r)...)
	}
	for _, a := range l.state.Live() {
		need(fetchOwners, a.Left)
	}
	for _, cmd := range slices.AppendSeq(slices.Clone(l.judging), maps.Values(l.commands)) {
		for _, op := range cmd.Ops {
			what, size := naming(op)
			if p := l.core.payloads[what.id]; p != nil && p.size() <= size { // else its author lied about it
				need(what.kind, what.id)
			}
		}
	}
}

func payloadKey(id treasury.PayloadID) string { return "l/" + chainhash.Hash(id).String() }

func (c *Core) keepPayload(out *Effects, id treasury.PayloadID) {
	c.payloads[id].kept = true
	stored := *c.payloads[id]
	if stored.owners != nil {
		stored.raw = stored.owners.Encode()
	}
	c.save(out, payloadKey(id), stored.form)
}

func (c *Core) loadPayload(value []byte) error {
	var stored payload
	if !codec.Read(value, stored.form) {
		return errRecord
	}
	id, p, err := decodePayload(stored.kind, stored.raw)
	if err != nil {
		return err
	}
	p.wanted, p.kept = stored.wanted, true
	c.payloads[id] = p
	return nil
}
