package store

import (
	"bytes"
	"errors"
	"slices"
	"testing"

	"github.com/frostfed/frostfed/protocols"
)

// happen commits events, one by one, and returns them.
func happen(t *testing.T, s *Store, bodies ...string) []Event {
	t.Helper()
	var out []Event
	for _, body := range bodies {
		e := &Event{Body: []byte(body)}
		must(t, s.Write([]protocols.Record{{Key: "last", Value: e.Body[:1]}}, e))
		out = append(out, *e)
	}
	return out
}

func wantEvents(t *testing.T, s *Store, after Cursor, want ...Event) {
	t.Helper()
	got, err := s.Events(after)
	same := func(a, b Event) bool { return a.Cursor == b.Cursor && bytes.Equal(a.Body, b.Body) }
	if err != nil || !slices.EqualFunc(got, want, same) {
		t.Errorf("got %d events, %v; want %d", len(got), err, len(want))
	}
}

func TestEvents(t *testing.T) {
	dir := t.TempDir()
	s := mustOpen(t, dir)
	all := happen(t, s, "a", "b", "c")
	wantEvents(t, s, all[0].Cursor, all[1:]...)
	wantEvents(t, s, all[2].Cursor)
	if !all[0].Cursor.Before(all[1].Cursor) || all[1].Cursor.Before(all[1].Cursor) {
		t.Error("cursors are in another order than events")
	}
	if _, err := s.Events(Cursor{}); !errors.Is(err, ErrCursor) {
		t.Errorf("no cursor: %v", err)
	}
	for count, want := range []Cursor{all[2].Cursor, all[1].Cursor, all[0].Cursor, all[0].Cursor} {
		if got, err := s.Back(all[2].Cursor, count); err != nil || got != want {
			t.Errorf("%d events before the newest stands %x, %v; want %x", count, got, err, want)
		}
	}
	if _, err := s.Back(Cursor{}, 1); !errors.Is(err, ErrCursor) {
		t.Errorf("before no cursor: %v", err)
	}
	must(t, s.Close())

	s = mustOpen(t, dir)
	all = append(all, happen(t, s, "d")...)
	wantEvents(t, s, all[1].Cursor, all[2:]...)

	// In another database something else stands at the same place.
	other := mustOpen(t, t.TempDir())
	foreign := happen(t, other, "a", "b", "x")
	wantEvents(t, s, foreign[1].Cursor, all[2:]...) // the same history until then
	if _, err := s.Events(foreign[2].Cursor); !errors.Is(err, ErrCursor) {
		t.Errorf("a cursor of another history: %v", err)
	}
}

// What is kept has a bound, and a reader that comes too late is told.
func TestOldEventsAreDeleted(t *testing.T) {
	s := mustOpen(t, t.TempDir())
	large := string(bytes.Repeat([]byte("x"), maxEvents/2))
	all := happen(t, s, "first", large, large, "last")
	if _, err := s.Events(all[0].Cursor); !errors.Is(err, ErrCursor) {
		t.Errorf("got %v", err)
	}
	wantEvents(t, s, all[1].Cursor, all[2]) // a page is one event, if that is large
	wantEvents(t, s, all[2].Cursor, all[3])
}

// A reader must not get a cursor that a crash could invalidate.
func TestEventsAreOnDiskBeforeTheyAreRead(t *testing.T) {
	dir := t.TempDir()
	s := mustOpen(t, dir)
	first, second := happen(t, s, "a")[0], &Event{Body: []byte("b")}
	must(t, s.Write(nil, second))
	wantEvents(t, s, first.Cursor, *second)
	wantEvents(t, mustOpen(t, folderWith(t, image(t, dir))), first.Cursor, *second)
}
