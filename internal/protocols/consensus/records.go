package consensus

import (
	"errors"
	"fmt"
	"strconv"
	"strings"

	"github.com/frostfed/frostfed/internal/base/codec"
	"github.com/frostfed/frostfed/internal/base/xslices"
	"github.com/frostfed/frostfed/protocols"
)

// Record keys (spec consensus-9). Each value starts with recordVersion, followed by these fields, in the notation of
// [message]:
//
//	ballot           our own messages in a slot: slot u64 | requested round u32 | up to two votes
//	prepared         the entry we're locked on, with its prevotes: slot u64 | entry
//	guard            abstain below u64 | forced below u64 | restored u8 | copied u8 | forked u8
//	latest/<member>  a peer's latest vote: vote
//	double/<member>  a peer's first double vote: vote | vote
//
// The first two records are ignored once their slot is decided, but stay on disk until they're overwritten. The last
// two are deferred, because they don't commit this member to anything.
const (
	keyBallot   = "ballot"
	keyPrepared = "prepared"
	keyGuard    = "guard"
	keyLatest   = "latest"
	keyDouble   = "double"

	recordVersion = 1
)

// ErrRecord means that a record passed to [New] is corrupt, or is inconsistent with the other records or the open slot.
var ErrRecord = errors.New("corrupt record")

func peerKey(name string, member int) string { return name + "/" + strconv.Itoa(member) }

func record(key string, layout func(*codec.Codec)) protocols.Record {
	return protocols.Record{Key: key, Value: codec.Append([]byte{recordVersion}, layout)}
}

func deferredRecord(key string, layout func(*codec.Codec)) protocols.Record {
	r := record(key, layout)
	r.Deferred = true
	return r
}

func (m *Machine) saveBallot(out *Effects) {
	own := m.own()
	out.Persist = append(out.Persist, record(keyBallot, func(c *codec.Codec) {
		codec.Int(c, 8, &m.slot)
		codec.Int(c, 4, &own.roundChange)
		for _, v := range []vote{own.prevote, own.precommit} {
			if v.exists() {
				v.layout(c)
			}
		}
	}))
}

func (m *Machine) savePrepared(out *Effects) {
	out.Persist = append(out.Persist, record(keyPrepared, func(c *codec.Codec) {
		codec.Int(c, 8, &m.slot)
		m.prepared.layout(c)
	}))
}

func (m *Machine) saveGuard(out *Effects) {
	out.Persist = append(out.Persist, record(keyGuard, m.guard.layout))
}

func (g *guard) layout(c *codec.Codec) {
	codec.Int(c, 8, &g.abstainBelow, &g.forcedBelow)
	c.Bool(&g.restored)
	c.Bool(&g.copied)
	c.Bool(&g.forked)
}

func (m *Machine) saveDoubleVote(member int, out *Effects) {
	out.Persist = append(out.Persist, deferredRecord(peerKey(keyDouble, member), m.peers[member].doubleVote.layout))
}

// saveLatestVotes piggybacks the peers' latest votes on effects that are already writing something, so that receiving a
// vote doesn't cause a write on its own. A crash can lose some of these votes, but not any that we've acted on.
func (m *Machine) saveLatestVotes(out *Effects) {
	isDecided := func(e Event) bool {
		_, ok := e.(Decided)
		return ok
	}
	if len(out.Persist) == 0 && xslices.Count(out.Out, isDecided) == 0 {
		return
	}

	for i := range m.peers {
		if p := &m.peers[i]; p.latest.exists() && !p.latestStored {
			p.latestStored = true
			out.Persist = append(out.Persist, deferredRecord(peerKey(keyLatest, i), p.latest.layout))
		}
	}
}

// restore loads records into a new machine. Stored votes count as if they had just been cast.
func (m *Machine) restore(records []protocols.Record) error {
	for _, r := range records {
		ok := codec.Read(r.Value, func(c *codec.Codec) {
			c.Const(recordVersion)
			m.load(r.Key, c)
		})
		if !ok {
			return fmt.Errorf("%w %q in slot %d", ErrRecord, r.Key, m.slot)
		}
	}

	// A leader proposes its prepared entry without checking its lock. If that entry were missing or older than the
	// lock, we could end up prevoting against our own lock.
	own := m.own()
	if own.precommit.exists() && (m.prepared == nil || m.prepared.round < own.precommit.round) {
		return fmt.Errorf("%w: precommit without its certificate", ErrRecord)
	}
	m.round = max(own.prevote.round, own.precommit.round)
	return nil
}

// load reads one record.
func (m *Machine) load(key string, c *codec.Codec) {
	switch key {
	case keyGuard:
		m.guard.layout(c)
	case keyBallot:
		if m.loadSlot(c) {
			m.loadBallot(c)
		}
	case keyPrepared:
		if m.loadSlot(c) {
			codec.New(c, &m.prepared).layout(c)
			c.Check(m.prepared.certified())
		}
	default:
		m.loadPeer(key, c)
	}
}

// loadSlot reads a record's slot and reports whether it's the open slot. A record for a decided slot is skipped. A
// record for a later slot is an error, because voting in the open slot would overwrite it.
func (m *Machine) loadSlot(c *codec.Codec) bool {
	var slot uint64
	codec.Int(c, 8, &slot)
	c.Check(slot <= m.slot)
	if slot != m.slot {
		c.Rest(new([]byte))
	}
	return slot == m.slot
}

func (m *Machine) loadBallot(c *codec.Codec) {
	own := m.own()
	codec.Int(c, 4, &own.roundChange)
	var votes []vote
	codec.Items(c, &votes, func(v *vote) { v.layout(c) })
	for _, v := range votes {
		c.Check(v.slot == m.slot)
		*own.vote(v.kind) = v
	}
}

func (m *Machine) loadPeer(key string, c *codec.Codec) {
	_, number, _ := strings.Cut(key, "/")
	i, err := strconv.Atoi(number)
	isPeer := i >= 0 && i < len(m.peers) && i != m.self
	if err != nil || !isPeer {
		c.Check(false)
		return
	}

	switch {
	case key == peerKey(keyLatest, i):
		m.peers[i].latest.layout(c)
		m.peers[i].latestStored = true
	case key == peerKey(keyDouble, i):
		codec.New(c, &m.peers[i].doubleVote).layout(c)
	default:
		c.Check(false)
	}
}
