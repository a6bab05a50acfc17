package sim

import (
	"bytes"
	"encoding/binary"
	"slices"

	"golang.org/x/crypto/cryptobyte"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/crypto/memberkey"
	"github.com/frostfed/frostfed/internal/legacy/federation/treasury"
	"github.com/frostfed/frostfed/internal/legacy/pool"
	"github.com/frostfed/frostfed/protocols"
)

// What faulty members do to the log. Messages are those of protocols/agree and internal/legacy/federation/exchange.go,
// from their documents.

const (
	logPrevote, logPrecommit, logWish, logConfirm = 1, 2, 3, 8

	treasuryCommand, treasuryHave = 1, 3
)

// logKind is the kind of a message of agreement, 0 of any other. A CONFIRM is a precommit.
func logKind(l letter) byte {
	switch {
	case l.era == nil || l.protocol != protocols.Log || len(l.body) == 0:
		return 0
	case l.body[0] == logConfirm:
		return logPrecommit
	}
	return l.body[0]
}

// logVote is a prevote or a precommit.
type logVote struct {
	kind        byte
	slot, round uint64
	hash        []byte // of the entry: its first bytes, if the sender has prevoted it
	offer       []byte // the votes and the entry that a leader sends with its prevote
}

// readVote reports whether a message is a vote.
func readVote(l letter) (v logVote, ok bool) {
	if v.kind = logKind(l); v.kind != logPrevote && v.kind != logPrecommit {
		return v, false
	}
	rest, hash := l.body[1:], 32
	if l.body[0] == logConfirm {
		hash = 4
	}
	for _, number := range []*uint64{&v.slot, &v.round} {
		size := 0
		if *number, size = binary.Uvarint(rest); size <= 0 {
			return v, false
		}
		rest = rest[size:]
	}
	if len(rest) < hash+64 {
		return v, false
	}
	v.hash, v.offer = rest[:hash], rest[hash+64:]
	return v, true
}

// treasuryKind is the kind of a message of the treasury, 0 of any other.
func treasuryKind(l letter) byte {
	if l.era == nil || l.protocol != protocols.Treasury || len(l.body) == 0 {
		return 0
	}
	return l.body[0]
}

// leadsNext reports whether this member leads the round after the one that a vote is for.
func (p *puppet) leadsNext(l letter, v logVote) bool {
	n := uint64(l.era.n())
	return (v.slot+v.round+1)%n == uint64(l.era.index(p.m.index))
}

// recast is a vote of this member for another entry.
func (p *puppet) recast(l letter, v logVote, hash [32]byte) letter {
	log := l.era.log
	b := cryptobyte.NewBuilder(nil)
	b.AddUint8LengthPrefixed(func(b *cryptobyte.Builder) { b.AddBytes([]byte("frostfed/v1/log vote")) })
	b.AddBytes(log[:])
	b.AddUint8LengthPrefixed(func(b *cryptobyte.Builder) { b.AddBytes([]byte(p.m.cfg.Self)) })
	b.AddUint8(v.kind)
	b.AddUint64(v.slot)
	b.AddUint32(uint32(v.round))
	b.AddBytes(hash[:])
	sig, err := p.m.hostOf(l.era).Sign(b.BytesOrPanic(), [32]byte{byte(p.m.index)})
	if err != nil {
		panic(err)
	}
	l.body = binary.AppendUvarint(binary.AppendUvarint([]byte{v.kind}, v.slot), v.round)
	l.body = append(append(l.body, hash[:]...), sig[:]...)
	return l
}

// forge makes another entry that follows the same State: the same commands without anything else,
// which is as good, a false fact about a payment, or another change of the members. It returns nil
// if there is none.
func (b *logbook) forge(raw []byte, lies bool) []byte {
	e, err := treasury.DecodeEntry(raw)
	if err != nil || b.pages[e.Parent] == nil {
		return nil
	}
	const parent, anchor = 1 + 32, 4 + 32
	state, lie := b.pages[e.Parent].state, slices.Clone(raw[:parent])
	if n := len(e.Change); n > 0 {
		lie = slices.Clone(raw[:len(raw)-32])
		lie[len(lie)-(2+36*len(e.Ended))-1-b.w.rng.IntN(n)] ^= 1
	} else if live := state.Live(); len(live) > 0 && e.Anchor.Height != 0 && lies {
		lie = append(lie, raw[parent:parent+anchor]...)
		lie = binary.BigEndian.AppendUint16(lie, 32+4)
		lie = append(lie, live[b.w.rng.IntN(len(live))].TxID[:]...)
		lie = append(lie, make([]byte, 4+2+3+3+3+2)...) // it can never confirm; nothing else
	} else {
		var commands []byte
		for _, c := range e.Commands {
			commands = append(commands, c.Encode()...)
		}
		lie = append(lie, make([]byte, anchor+2+2)...)
		lie = append(lie, byte(len(commands)>>16), byte(len(commands)>>8), byte(len(commands)))
		lie = append(append(lie, commands...), make([]byte, 3+3+2)...)
	}
	lie = append(lie, make([]byte, 32)...)
	if next, _ := state.Fold(lie); next != nil { // the error says that the hash is wrong
		hash := next.Hash()
		copy(lie[len(lie)-32:], hash[:])
	}
	if bytes.Equal(lie, raw) {
		return nil
	}
	return lie
}

// forker has one half decide something else than the other: as a leader it offers two entries, and
// it votes for both. A usurper does so to all, in the round after one in which some may have
// decided: it holds back its own precommit, and nobody hears those who have decided.
type forker struct {
	plan   *plan
	usurps bool
	slot   uint64
	lie    []byte
	hash   [32]byte
	deaf   []int // members that decide alone
}

func (f *forker) told(i int) bool { return f.usurps || f.plan.other(i) }

func (f *forker) in(p *puppet, l letter) *letter {
	v, ok := readVote(l)
	if !ok {
		return &l
	}
	switch {
	case f.usurps && len(v.offer) > 0 && v.slot > f.slot && p.leadsNext(l, v) && !p.m.w.calm:
		f.slot, f.lie, f.deaf = v.slot, nil, nil
		f.isolate(p, l)
	case f.usurps && v.slot == f.slot && f.lie == nil && v.kind == logPrecommit:
		return nil // else its own core decides, and does not lead the next round
	case f.lie != nil && v.slot == f.slot && bytes.HasPrefix(f.hash[:], v.hash):
		for _, v.kind = range []byte{logPrevote, logPrecommit} {
			vote := p.recast(l, v, f.hash)
			vote.from, vote.to = p.m.index, l.from
			p.say(vote)
		}
		return nil
	}
	return &l
}

// isolate cuts off so many members that the others cannot decide without this one.
func (f *forker) isolate(p *puppet, l letter) {
	w := p.m.w
	for _, i := range l.era.places {
		if i == p.m.index || i == l.from || len(f.deaf) == l.era.n()-protocols.EchoQuorum(l.era.n()) {
			continue
		}
		f.deaf = append(f.deaf, i)
		for _, j := range l.era.places {
			w.net.hole[i][j] = w.net.hole[i][j] || j != p.m.index
		}
	}
	w.after(15_000, w.net.heal)
}

func (f *forker) out(p *puppet, l letter) []letter {
	v, ok := readVote(l)
	if !ok {
		return []letter{l}
	}
	offers := len(v.offer) > 0
	switch {
	case f.usurps && v.slot == f.slot && v.kind == logPrecommit && f.lie == nil && !slices.Contains(f.deaf, l.to):
		return nil
	case offers && (v.slot > f.slot && !f.usurps || f.usurps && v.slot == f.slot && f.lie == nil):
		f.slot, f.lie = v.slot, p.m.w.logs.forge(entryOf(v.offer), !f.usurps && p.m.w.rng.IntN(2) == 0)
		f.hash = memberkey.Hash("frostfed/v1/log entry", f.lie)
	}
	if f.lie == nil || v.slot != f.slot || !f.told(l.to) {
		return []letter{l}
	}
	l = p.recast(l, v, f.hash)
	if offers {
		l.body = slices.Concat(l.body, make([]byte, 4+16), f.lie) // no votes speak for it yet
	}
	return []letter{l}
}

// abstainer holds back votes, towards one half all of them, and wishes for another leader.
type abstainer struct {
	honest
	plan *plan
}

func (a *abstainer) out(p *puppet, l letter) []letter {
	if kind := logKind(l); kind == logWish || (kind == logPrevote || kind == logPrecommit) && (a.plan.other(l.to) || p.m.w.rng.IntN(4) == 0) {
		return nil
	}
	return []letter{l}
}

// reneger consents to everything and signs no payment.
type reneger struct{ honest }

func (reneger) out(p *puppet, l letter) []letter {
	if id, ok := requestOf(l); ok && p.m.w.logs.requests[id] != nil {
		return nil
	}
	return []letter{l}
}

// hoarder names lists in the log that it does not serve, or to one member only.
type hoarder struct {
	honest
	plan *plan
}

func (h *hoarder) out(_ *puppet, l letter) []letter {
	if treasuryKind(l) == treasuryHave && l.to != h.plan.victim {
		return nil
	}
	return []letter{l}
}

// flooder says in commands what nobody needs, in the name of its member.
type flooder struct {
	honest
	counter uint64
	said    int
}

func (f *flooder) out(p *puppet, l letter) []letter {
	w := p.m.w
	if treasuryKind(l) == treasuryCommand {
		if c, err := treasury.DecodeCommand(l.body[1:]); err == nil {
			f.counter = max(f.counter, c.Counter)
		}
	}
	if logKind(l) != logPrecommit || f.said > 200 || w.rng.IntN(4) != 0 {
		return []letter{l}
	}
	f.said++
	f.counter += 1 + uint64(w.rng.IntN(3))
	random := func() (id [32]byte) {
		if keys := p.m.core.Keys(); len(keys) > 0 && w.rng.IntN(2) == 0 {
			return keys[0].ID
		}
		binary.BigEndian.PutUint64(id[:], w.rng.Uint64())
		return id
	}
	c := &treasury.Command{Author: l.era.index(p.m.index), Counter: f.counter}
	for range 1 + w.rng.IntN(8) {
		ops := []treasury.Op{
			treasury.Report{FeeRate: bitcoin.MaxFeeRate, MaxFeeRate: bitcoin.MaxFeeRate, Confirmations: treasury.Final, Release: 255},
			treasury.Consent{Kind: treasury.Payout, Debt: random(), Payload: random(), Size: 100},
			treasury.Reserve{Key: random(), Total: w.rng.Uint32N(64)},
			treasury.Watch{Key: random(), Below: w.rng.Uint32N(64)},
		}
		for _, r := range p.m.core.Requests() {
			ops = append(ops, treasury.Lost{TxID: r.TxID})
		}
		if w.mining != nil && len(w.mining.held) > 0 {
			coin := w.mining.held[w.rng.IntN(len(w.mining.held))].coin
			ops = append(ops, treasury.Credit{Coin: coin, Owners: random(), Size: 100}, treasury.Credit{Coin: coin},
				treasury.Certify{Certificate: pool.Certificate{Signer: random(), Key: random(), Until: pool.NoEnd}})
		}
		c.Ops = append(c.Ops, ops[w.rng.IntN(len(ops))])
	}
	command := letter{from: l.from, protocol: protocols.Treasury, era: l.era, body: p.command(l.era, c)}
	out := []letter{l}
	for _, command.to = range l.era.places {
		out = append(out, command)
	}
	return out
}
