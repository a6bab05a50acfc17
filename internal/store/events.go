package store

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"

	bolt "go.etcd.io/bbolt"
)

const (
	// maxEvents bounds the bytes of the events that are kept, so that no peer can fill the disk. It holds about 80,000
	// events.
	maxEvents = 16 << 20
	// eventCost is the number of bytes counted for an event in addition to its body.
	eventCost = 32
	// eventPage bounds the bytes that one call of Events returns. A larger event is still returned.
	eventPage = 64 << 10
)

// ErrCursor means that the events after a cursor are not available: they were deleted to make room for newer events, or
// the cursor belongs to another database.
var ErrCursor = errors.New("the events after this cursor are no longer there")

// A Cursor identifies an event by 8 bytes of its position and 8 bytes of its checksum. The checksum detects a cursor
// from another database, or from a newer copy of this database. The zero value identifies no event.
type Cursor [8 + checksumSize]byte

// Before reports whether c names an earlier event of the same database than d.
func (c Cursor) Before(d Cursor) bool { return bytes.Compare(c[:8], d[:8]) < 0 }

// Event is something that happened, as clients read it later.
type Event struct {
	Cursor Cursor // set by Write
	Body   []byte
}

// placeEvent gives an event the next position, sets its cursor, and returns its entry. The position of an event is
// the size of all events up to and including it, so the distance between two positions says what may be deleted.
// The caller holds s.mu.
func (s *Store) placeEvent(e *Event) entry {
	s.lastEvent += uint64(len(e.Body)) + eventCost
	key := binary.BigEndian.AppendUint64(nil, s.lastEvent)
	placed := newEntry(bucketEvents, string(key), append([]byte{}, e.Body...))
	e.Cursor = cursorOf(key, placed.stored)
	return placed
}

func cursorOf(key, stored []byte) (c Cursor) {
	copy(c[:8], key)
	copy(c[8:], stored)
	return c
}

// lastEvent returns the position of the newest event, or 0 if there is none.
func lastEvent(tx *bolt.Tx) uint64 {
	key, _ := tx.Bucket([]byte(bucketEvents)).Cursor().Last()
	if key == nil {
		return 0
	}
	return binary.BigEndian.Uint64(key)
}

// expiredEvents returns the deletions that keep the events within maxEvents.
func expiredEvents(tx *bolt.Tx) (deletions []entry) {
	last, c := lastEvent(tx), tx.Bucket([]byte(bucketEvents)).Cursor()
	for key, _ := c.First(); key != nil && last-binary.BigEndian.Uint64(key) >= maxEvents; key, _ = c.Next() {
		deletions = append(deletions, newEntry(bucketEvents, string(key), nil))
	}
	return deletions
}

// Back returns the cursor that is count events before the given cursor, or the cursor of the oldest event if there are
// fewer events. The error matches ErrCursor if the given cursor is not an event of this database.
func (s *Store) Back(from Cursor, count int) (Cursor, error) {
	at := from
	err := s.view(func(tx *bolt.Tx) error {
		c := tx.Bucket([]byte(bucketEvents)).Cursor()
		key, stored := c.Seek(from[:8])
		if !bytes.Equal(key, from[:8]) || !bytes.HasPrefix(stored, from[8:]) {
			return ErrCursor
		}
		for ; key != nil; key, stored = c.Prev() {
			at = cursorOf(key, stored)
			if count == 0 {
				break
			}
			count--
		}
		return nil
	})
	if err != nil {
		return from, fmt.Errorf("read events: %w", err)
	}
	return at, nil
}

// Events returns the next events after a cursor, oldest first. The result is empty if the cursor is the newest event.
// The error matches ErrCursor if the cursor is not an event of this database.
func (s *Store) Events(after Cursor) ([]Event, error) {
	var out []Event
	err := s.view(func(tx *bolt.Tx) error {
		c := tx.Bucket([]byte(bucketEvents)).Cursor()
		key, stored := c.Seek(after[:8])
		if !bytes.Equal(key, after[:8]) || !bytes.HasPrefix(stored, after[8:]) {
			return ErrCursor
		}
		for size := 0; size < eventPage; {
			if key, stored = c.Next(); key == nil {
				break
			}
			body, err := verify(bucketEvents, string(key), stored)
			if err != nil {
				return err
			}
			out = append(out, Event{Cursor: cursorOf(key, stored), Body: bytes.Clone(body)})
			size += len(body)
		}
		return nil
	})
	if err != nil {
		return nil, fmt.Errorf("read events: %w", err)
	}
	return out, nil
}
