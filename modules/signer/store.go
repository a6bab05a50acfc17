package signer

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"github.com/frostfed/frostfed/internal/base/codec"
	"github.com/frostfed/frostfed/protocols"
	"github.com/frostfed/frostfed/protocols/module"
)

const (
	recordVersion = 1

	// entryOverhead is roughly the memory that an entry takes beyond the bytes of its record.
	entryOverhead = 512
)

// A store keeps track of this member's own requests, each of which has one record.
type store struct {
	// byIdempotencyKey has no element for the empty key.
	byIdempotencyKey map[string]*entry

	// finished holds the requests that have ended, in the order of keptFrom. Those without keptFrom are in undated.
	finished, undated []*entry

	// bytes is the sum of ownRequest.stored.
	bytes int
}

// save persists a request that was just opened or has just ended. The write is never deferred, so a crash cannot undo a
// state that the application or another member has already seen.
func (s *store) save(fx *module.Effects, e *entry) {
	value := codec.Write(e.formRecord)
	fx.Persist = append(fx.Persist, protocols.Record{Key: e.ID.String(), Value: value})
	s.index(e, len(value))
}

func (s *store) index(e *entry, recordSize int) {
	s.bytes += recordSize + entryOverhead - e.own.stored
	e.own.stored = recordSize + entryOverhead
	if e.own.idempotencyKey != "" {
		s.byIdempotencyKey[e.own.idempotencyKey] = e
	}
	if e.own.keptFrom != 0 {
		s.finished = append(s.finished, e)
	} else if e.own.state != Open {
		s.undated = append(s.undated, e)
	}
}

// prune forgets the finished requests whose retention is over (G10), and returns when it must be called again.
func (r *Reactor) prune(local module.Local, fx *module.Effects) protocols.Time {
	s, date := &r.store, local.ConfirmedDate()
	if date == 0 {
		return protocols.Never
	}
	for _, e := range s.undated {
		e.own.keptFrom = date
		s.save(fx, e)
	}
	s.undated = nil
	for len(s.finished) > 0 {
		e := s.finished[0]
		if until := e.own.keptFrom + Retention; date < until {
			return clockAt(local, until)
		}
		s.finished[0], s.finished = nil, s.finished[1:]
		s.bytes -= e.own.stored
		delete(s.byIdempotencyKey, e.own.idempotencyKey)
		r.remove(fx, e)
		fx.Persist = append(fx.Persist, protocols.Record{Key: e.ID.String(), Deferred: true})
	}
	return protocols.Never
}

// Start implements [module.Service]. It loads this member's own requests.
func (r *Reactor) Start(records []protocols.Record) error {
	entries := make([]*entry, len(records))
	sizes := make(map[*entry]int, len(records))
	for i, record := range records {
		e := &entry{own: newOwnRequest()}
		if err := codec.Parse(record.Value, e.formRecord); err != nil {
			return fmt.Errorf("signer: record %q: %w", record.Key, err)
		}
		if record.Key != e.ID.String() {
			return fmt.Errorf("signer: record %q holds request %v", record.Key, e.ID)
		}
		e.position = e.serial
		if e.own.state == Open {
			e.review = new(review)
		}
		entries[i], sizes[e] = e, len(record.Value)
	}
	slices.SortFunc(entries, func(a, b *entry) int { return cmp.Compare(a.position, b.position) })
	for _, e := range entries {
		if e.position <= r.position {
			return fmt.Errorf("signer: request %v has the serial number of another request", e.ID)
		}
		r.add(e)
		r.store.index(e, sizes[e])
	}
	slices.SortStableFunc(r.store.finished, func(a, b *entry) int {
		return cmp.Compare(a.own.keptFrom, b.own.keptFrom)
	})
	return nil
}

// formRecord is the record of one of this member's own requests.
func (e *entry) formRecord(c *codec.Codec) {
	own := e.own
	c.Const(recordVersion)
	c.Fixed(e.ID[:])
	codec.Bytes(c, 1, &e.Proposer)
	e.form(c)
	codec.Bytes(c, 1, &own.idempotencyKey)
	codec.Int(c, 8, &own.created, &own.finished, &own.keptFrom)
	codec.Int(c, 1, &own.state)
	c.Check(own.state >= Open && own.state <= Failed && (own.state != Open || own.keptFrom == 0))
	codec.Bytes(c, 1, &own.reason)
	voters := slices.Sorted(maps.Keys(own.verdicts))
	codec.List(c, 1, &voters, func(id *module.MemberID) {
		codec.Bytes(c, 1, id)
		verdict := own.verdicts[*id]
		verdict.form(c)
		own.verdicts[*id] = verdict
	})
	formSignatures(c, &own.signatures)
	codec.Bytes(c, 4, &own.result)
}
