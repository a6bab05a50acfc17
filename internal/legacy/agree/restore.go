package agree

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/frostfed/frostfed/internal/codec"
	"github.com/frostfed/frostfed/protocols"
)

// Each record begins with version u8=1, followed by the fields shown here. Votes are PREVOTE
// or PRECOMMIT without entry; entry is as in wire.go.
//
//	e/<slot, 16 hex digits>  a decided entry with its precommits: entry
//	v                        own votes in the open slot: slot u64 | wish u32 | votes
//	h                        the entry that was precommitted: slot u64 | entry
//	n/<member, 2 hex digits> the newest vote that another member cast
//	d                        doubt: below u64 | vouched u64 | flags u8: 1 restored, 2 copied, 4 forked
//
// v and h are of no use once their slot is decided, and stay until others replace them.
//
// The newest votes of others are written together with this member's own records, so that
// an incoming vote causes no write. A crash can lose some of them, but none on which this
// member has voted.
const (
	keyEntry  = "e/"
	keyVotes  = "v"
	keyHigh   = "h"
	keyNewest = "n/"
	keyDoubt  = "d"

	recordVersion = 1
)

// ErrRecord is returned by Restore for records that do not fit together.
var ErrRecord = errors.New("corrupt record")

func entryKey(slot uint64) string { return fmt.Sprintf("%s%016x", keyEntry, slot) }
func newestKey(i int) string      { return fmt.Sprintf("%s%02x", keyNewest, i) }

func encode(form func(*codec.Codec)) []byte {
	return codec.Write(func(c *codec.Codec) {
		c.Const(recordVersion)
		form(c)
	})
}

// write stores a record that must be on disk before anything is sent.
func write(e *Effects, key string, form func(*codec.Codec)) {
	e.Persist = append(e.Persist, protocols.Record{Key: key, Value: encode(form)})
}

// saveEntry stores a decided entry. The record is deferred: a quorum has its votes for the entry on disk, so no other
// entry can be decided in that slot, and peers send the entry again to a member that lost it.
func saveEntry(slot uint64, x *entry, e *Effects) {
	e.Persist = append(e.Persist, protocols.Record{Key: entryKey(slot), Value: encode(x.form), Deferred: true})
}

func deleteEntry(slot uint64, e *Effects) {
	e.Persist = append(e.Persist, protocols.Record{Key: entryKey(slot), Deferred: true})
}

func (m *Machine) saveVotes(e *Effects) {
	write(e, keyVotes, func(c *codec.Codec) {
		codec.Int(c, 8, &m.slot)
		codec.Int(c, 4, &m.own().wish)
		for _, v := range m.own().votes {
			if v.kind != 0 {
				v.form(c)
			}
		}
	})
}

func (m *Machine) saveHigh(e *Effects) {
	write(e, keyHigh, func(c *codec.Codec) {
		codec.Int(c, 8, &m.slot)
		m.high.form(c)
	})
}

func (m *Machine) saveDoubt(e *Effects) { write(e, keyDoubt, m.doubt.form) }

func (d *doubt) form(c *codec.Codec) {
	codec.Int(c, 8, &d.below, &d.vouched)
	var flags uint8
	for i, set := range []bool{d.restored, d.copied, d.forked} {
		if set {
			flags |= 1 << i
		}
	}
	if codec.Int(c, 1, &flags); c.Reading() {
		d.restored, d.copied, d.forked = d.restored || flags&1 != 0, flags&2 != 0, flags&4 != 0
	}
}

// saveNewest ends each step: if it writes anything, the newest votes of others go with it. They are
// deferred, because they commit this member to nothing.
func (m *Machine) saveNewest(e *Effects) {
	if len(e.Persist) == 0 {
		return
	}
	for i := range m.peers {
		if p := &m.peers[i]; p.newest.kind != 0 && !p.stored {
			p.stored = true
			record := protocols.Record{Key: newestKey(i), Value: encode(p.newest.form), Deferred: true}
			e.Persist = append(e.Persist, record)
		}
	}
}

// Restore rebuilds the machine from its records, in any order. It repeats no events: Entries
// returns the decided entries, and View why the member abstains. It returns ErrRecord if
// records do not fit together, and the errors of New.
func Restore(cfg Config, records []protocols.Record) (*Machine, Effects, error) {
	m, err := New(cfg)
	if err != nil {
		return nil, Effects{}, err
	}
	records = slices.Clone(records)
	// Entries come before votes and lock, since they tell which slot is open.
	slices.SortFunc(records, func(a, b protocols.Record) int { return strings.Compare(a.Key, b.Key) })
	for _, r := range records {
		if !codec.Read(r.Value, func(c *codec.Codec) {
			c.Const(recordVersion)
			m.load(r.Key, c)
		}) {
			return nil, Effects{}, fmt.Errorf("agree: restore %q: %w", r.Key, ErrRecord)
		}
	}
	own := m.own()
	if lock := own.last(kindPrecommit); lock.kind != 0 && (m.high == nil || m.high.round < lock.round) {
		return nil, Effects{}, fmt.Errorf("agree: restore: %w: precommit without its certificate", ErrRecord)
	}
	m.round = max(own.votes[0].round, own.votes[1].round)
	var e Effects
	if cfg.Restored {
		m.saveDoubt(&e)
	}
	return m, e, nil
}

// load takes one record.
func (m *Machine) load(key string, c *codec.Codec) {
	var slot uint64
	switch {
	case strings.HasPrefix(key, keyEntry):
		slot, err := strconv.ParseUint(key[len(keyEntry):], 16, 64)
		c.Check(err == nil && key == entryKey(slot) && (len(m.kept) == 0 || slot == m.slot))
		var x entry
		x.form(c)
		c.Check(x.certified())
		m.kept, m.slot = append(m.kept, x), slot+1
		return
	case strings.HasPrefix(key, keyNewest):
		i, err := strconv.ParseUint(key[len(keyNewest):], 16, 8)
		if err != nil || key != newestKey(int(i)) || int(i) >= len(m.peers) {
			c.Check(false)
			return
		}
		m.peers[i].stored = true
		m.peers[i].newest.form(c)
		return
	case key == keyDoubt:
		m.doubt.form(c)
		return
	}
	codec.Int(c, 8, &slot)
	switch own := m.own(); {
	case key != keyVotes && key != keyHigh || slot > m.slot:
		c.Check(false)
	case slot < m.slot:
		c.Rest(new([]byte)) // decided
	case key == keyHigh:
		m.high = new(entry)
		m.high.form(c)
		c.Check(m.high.certified())
	default:
		codec.Int(c, 4, &own.wish)
		for c.More(false) {
			var v vote
			if v.form(c); v.slot != slot || v.kind != kindPrevote && v.kind != kindPrecommit {
				c.Check(false)
				return
			}
			*own.last(v.kind) = cast{v, true}
		}
	}
}
