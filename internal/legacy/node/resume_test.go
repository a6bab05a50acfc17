package node

import (
	"errors"
	"log/slog"
	"testing"

	"github.com/frostfed/frostfed/internal/legacy/archive"
	"github.com/frostfed/frostfed/internal/legacy/archive/archivetest"
	"github.com/frostfed/frostfed/internal/legacy/daemon"
	"github.com/frostfed/frostfed/internal/legacy/epoch"
	"github.com/frostfed/frostfed/internal/legacy/federation"
	"github.com/frostfed/frostfed/internal/store"
	"github.com/frostfed/frostfed/protocols"
)

func TestResume(t *testing.T) {
	var people []*archivetest.Person
	for _, name := range []string{"alice", "bob", "carol", "dave"} {
		people = append(people, archivetest.Somebody(t, name))
	}
	f := archivetest.New(t, people...)
	first := f.Archive
	f.Next(nil, []epoch.Change{{Bond: people[3].Bond(), Kind: epoch.Removed, Class: epoch.Silence}})
	f.Mine(int(f.Archive.Charter.Terms.Final))
	for name, c := range map[string]struct {
		files  archive.Archive
		self   protocols.NodeID
		record string // in the database
		want   bool
	}{
		"database gone":                {f.Archive, people[1].Card.NodeID(), "", true},
		"database there":               {f.Archive, people[1].Card.NodeID(), "n/e/0", false},
		"database before the founding": {f.Archive, people[1].Card.NodeID(), "f/E/000000", true},
		"expelled founder":             {f.Archive, people[3].Card.NodeID(), "f/E/000000", true},
		"in the first epoch":           {first, people[1].Card.NodeID(), "", false},
		"who is no member":             {f.Archive, archivetest.Somebody(t, "erin").Card.NodeID(), "", false},
		"nothing is kept of it":        {archive.Archive{Charter: f.Archive.Charter}, people[1].Card.NodeID(), "", false},
	} {
		t.Run(name, func(t *testing.T) {
			dir := archive.Dir(t.TempDir())
			if err := dir.Create(c.files.Charter); err != nil {
				t.Fatal(err)
			}
			if err := dir.Put(&c.files); err != nil {
				t.Fatal(err)
			}
			db, err := store.Open(t.TempDir(), []byte("owner"))
			if err != nil {
				t.Fatal(err)
			}
			defer db.Close()
			if c.record != "" {
				if err := db.Write([]protocols.Record{{Key: c.record, Value: []byte{1}}}); err != nil {
					t.Fatal(err)
				}
			}
			cfg := daemon.Config{Core: federation.Config{Charter: f.Archive.Charter, Self: c.self}, Chain: f.Chain, Log: slog.New(slog.DiscardHandler)}
			if err := resume(t.Context(), dir, db, &cfg); err != nil {
				t.Fatal(err)
			}
			if got := cfg.Core.Start; (got != nil) != c.want || c.want && got.TxID != f.State.TxID {
				t.Errorf("begins with %+v", got)
			}
			if has, err := db.Has(""); err != nil || has != (c.record != "" && !c.want) {
				t.Errorf("the database has records: %v, %v", has, err)
			}
		})
	}
}

// A member that joined later is not in the charter: the proofs say that it belongs, also where the
// folder came back without its application.
func TestJoinedWithoutApplication(t *testing.T) {
	var people []*archivetest.Person
	for _, name := range []string{"alice", "bob", "carol", "dave"} {
		people = append(people, archivetest.Somebody(t, name))
	}
	f := archivetest.New(t, people...)
	erin := archivetest.Somebody(t, "erin")
	o := Options{Dir: Dir(t.TempDir()), Charter: f.Archive.Charter, Keys: &Keys{Keys: erin.Keys}}
	epochs := archive.Dir(o.Dir.Epochs())
	if err := epochs.Create(o.Charter); err != nil {
		t.Fatal(err)
	}
	if err := epochs.Put(&f.Archive); err != nil {
		t.Fatal(err)
	}
	if _, _, err := o.member(); !errors.Is(err, ErrStranger) {
		t.Errorf("before it joined: %v", err)
	}
	f.Next([]*archivetest.Person{erin}, nil)
	if err := epochs.Put(&f.Archive); err != nil {
		t.Fatal(err)
	}
	if self, join, err := o.member(); err != nil || join != nil || self != erin.Card.NodeID() {
		t.Errorf("got %x, %v, %v", self, join, err)
	}
}

// A reorganisation may undo the newest epoch: a member without a database begins with the one before. If that is the first, a founder
// begins as one, and the others repeat what it said.
func TestResumeBeforeYoungEpoch(t *testing.T) {
	var people []*archivetest.Person
	for _, name := range []string{"alice", "bob", "carol", "dave"} {
		people = append(people, archivetest.Somebody(t, name))
	}
	f := archivetest.New(t, people...)
	erin := archivetest.Somebody(t, "erin")
	first := f.State
	f.Next([]*archivetest.Person{erin}, nil)
	if got := begin(t, f, people[0]); got != nil {
		t.Errorf("a founder begins with epoch %d", got.Number)
	}
	if got := begin(t, f, erin); got == nil || got.TxID != first.TxID {
		t.Errorf("who joined begins with %+v", got)
	}
	f.Mine(int(f.Archive.Charter.Terms.Final))
	second := f.State
	f.Next(nil, nil)
	for _, p := range []*archivetest.Person{people[0], erin} {
		if got := begin(t, f, p); got == nil || got.TxID != second.TxID {
			t.Errorf("%s begins with %+v", p.Card.Name, got)
		}
	}
}

// begin returns the epoch with which a member without a database begins.
func begin(t *testing.T, f *archivetest.Federation, p *archivetest.Person) *epoch.State {
	t.Helper()
	dir := archive.Dir(t.TempDir())
	if err := dir.Create(f.Archive.Charter); err != nil {
		t.Fatal(err)
	}
	if err := dir.Put(&f.Archive); err != nil {
		t.Fatal(err)
	}
	db, err := store.Open(t.TempDir(), []byte("owner"))
	if err != nil {
		t.Fatal(err)
	}
	defer db.Close()
	cfg := daemon.Config{Core: federation.Config{Charter: f.Archive.Charter, Self: p.Card.NodeID()}, Chain: f.Chain, Log: slog.New(slog.DiscardHandler)}
	if err := resume(t.Context(), dir, db, &cfg); err != nil {
		t.Fatal(err)
	}
	return cfg.Core.Start
}

// While the others keep the log of the epoch before, a member without a database begins with that: so it gets its share of the current
// key again. One that was no member then begins with the newest epoch.
func TestResumeWhereTheKeyWasMade(t *testing.T) {
	var people []*archivetest.Person
	for _, name := range []string{"alice", "bob", "carol", "dave"} {
		people = append(people, archivetest.Somebody(t, name))
	}
	terms := archivetest.Terms()
	terms.MinEpoch = 2 * terms.Final
	f := archivetest.NewWith(t, terms, people...)
	before, erin := f.State, archivetest.Somebody(t, "erin")
	f.Next([]*archivetest.Person{erin}, nil)
	f.Mine(int(terms.Final))
	if got := begin(t, f, people[0]); got == nil || got.TxID != before.TxID {
		t.Errorf("a member begins with %+v", got)
	}
	if got := begin(t, f, erin); got == nil || got.TxID != f.State.TxID {
		t.Errorf("who joined begins with %+v", got)
	}
	f.Mine(int(terms.MinEpoch))
	if got := begin(t, f, people[0]); got == nil || got.TxID != f.State.TxID {
		t.Errorf("later a member begins with %+v", got)
	}
}
