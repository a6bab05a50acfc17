package archive_test

import (
	"context"
	"encoding/binary"
	"errors"
	"os"
	"path/filepath"
	"reflect"
	"testing"

	"github.com/frostfed/frostfed/internal/legacy/archive"
	"github.com/frostfed/frostfed/internal/legacy/archive/archivetest"
	"github.com/frostfed/frostfed/internal/legacy/epoch"
	"github.com/frostfed/frostfed/internal/legacy/membership"
	"github.com/frostfed/frostfed/test/alloc"
)

// Anybody may ask, so an answer must not cost what 128 cards do to verify: 384 signatures.
func TestAnswersAreCheap(t *testing.T) {
	f := history(t)
	dir := archive.Dir(t.TempDir())
	if err := dir.Put(&f.Archive); err != nil {
		t.Fatal(err)
	}
	summary := []byte{1, 1, 0, 0, 0, 0, 0, 0, 0, 0}
	if n := testing.AllocsPerRun(10, func() { dir.Answer(summary) }); n > 60 {
		t.Errorf("%v allocations for a summary", n)
	}
}

func TestFetch(t *testing.T) {
	f := history(t)
	dir := archive.Dir(t.TempDir())
	if err := dir.Put(&f.Archive); err != nil {
		t.Fatal(err)
	}
	id := f.Archive.Charter.ID()
	pages := 0
	ask := func(_ context.Context, question []byte) ([]byte, error) { pages++; return dir.Answer(question), nil }
	fetch := func(ask archive.Ask) (*archive.Archive, *archive.History, error) {
		charter, err := archive.FetchCharter(t.Context(), ask, id)
		if err != nil {
			return nil, nil, err
		}
		return archive.Fetch(t.Context(), ask, charter, f.Chain)
	}
	got, h, err := fetch(ask)
	if err != nil {
		t.Fatal(err)
	}
	if want, err := archive.Verify(t.Context(), id, got, f.Chain); err != nil || !reflect.DeepEqual(h, want) || !reflect.DeepEqual(got.Founders, f.Archive.Founders) || len(got.Proofs) != 4 {
		t.Fatalf("%v, %d proofs", err, len(got.Proofs))
	}
	if _, err := archive.FetchCharter(t.Context(), ask, membership.FederationID{1}); !errors.Is(err, archive.ErrFederation) {
		t.Errorf("another federation: %v", err)
	}

	// A proof that takes pages. It is none, but comes as a whole, and nothing after it.
	before := pages
	body, err := os.ReadFile(filepath.Join(string(dir), "2.proof"))
	if err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(string(dir), "2.proof"), make([]byte, 200<<10), 0o600); err != nil {
		t.Fatal(err)
	}
	if _, _, err := fetch(ask); !errors.Is(err, archive.ErrArchive) || pages-before != 2+2+2+4 {
		t.Errorf("%v after %d pages", err, pages-before)
	}
	// Nor after one that is well-formed, and false.
	before = pages
	body[len(body)-1] ^= 1
	if err := os.WriteFile(filepath.Join(string(dir), "2.proof"), body, 0o600); err != nil {
		t.Fatal(err)
	}
	if _, _, err := fetch(ask); err == nil || pages-before != 2+2+2+1 {
		t.Errorf("%v after %d pages", err, pages-before)
	}

	// What liars say.
	answer := func(item byte, body ...byte) archive.Ask {
		return func(_ context.Context, question []byte) ([]byte, error) {
			if question[1] == item {
				return body, nil
			}
			return dir.Answer(question), nil
		}
	}
	page := func(total uint32, body ...byte) []byte {
		return append(binary.BigEndian.AppendUint32([]byte{1}, total), body...)
	}
	many := append(append([]byte{}, id[:]...), 255, 255, 255, 255)
	trouble := errors.New("trouble")
	for name, test := range map[string]struct {
		ask  archive.Ask
		want error
	}{
		"no answer":            {func(context.Context, []byte) ([]byte, error) { return nil, trouble }, trouble},
		"empty":                {answer(1), archive.ErrAnswer},
		"epochs without end":   {answer(1, page(36, many...)...), archive.ErrAnswer},
		"a long charter":       {answer(2, page(1<<31, 0)...), archive.ErrAnswer},
		"pages without end":    {answer(2, page(100)...), archive.ErrAnswer},
		"more than it said":    {answer(2, page(1, 0, 0)...), archive.ErrAnswer},
		"another charter":      {answer(2, page(1, 0)...), archive.ErrArchive},
		"no founding":          {answer(3, page(0)...), archive.ErrArchive},
		"half a signature":     {answer(3, page(32, make([]byte, 32)...)...), archive.ErrArchive},
		"nonsense for a proof": {answer(4, page(1, 0)...), archive.ErrArchive},
	} {
		if _, _, err := fetch(test.ask); !errors.Is(err, test.want) {
			t.Errorf("%s: %v, want %v", name, err, test.want)
		}
	}
}

func FuzzAnswer(f *testing.F) {
	dir := archive.Dir(f.TempDir())
	if err := os.WriteFile(filepath.Join(string(dir), "founding"), make([]byte, 130<<10), 0o600); err != nil {
		f.Fatal(err)
	}
	f.Add([]byte{1, 1, 0, 0, 0, 0, 0, 0, 0, 0})
	f.Add([]byte{1, 3, 0, 0, 0, 0, 0, 1, 0, 0})
	f.Add([]byte{1, 4, 255, 255, 255, 255, 255, 255, 255, 255})
	f.Fuzz(func(t *testing.T, question []byte) {
		var answer []byte
		alloc.Limit(t, len(question), 64, 256<<10, func() { answer = dir.Answer(question) })
		if len(answer) > archive.MaxPage {
			t.Fatalf("an answer of %d bytes", len(answer))
		}
	})
}

// FuzzFetch answers with whatever comes.
func FuzzFetch(f *testing.F) {
	f.Add([]byte{1, 0, 0, 0, 36})
	f.Add(append([]byte{1, 0, 0, 0, 36}, make([]byte, 36)...))
	founded := archivetest.New(f, archivetest.Somebody(f, "alice"))
	charter := founded.Archive.Charter
	id := charter.ID()
	f.Add(append(append([]byte{1, 0, 0, 0, 36}, id[:]...), 0, 0, 0, 1))
	f.Fuzz(func(t *testing.T, answer []byte) {
		questions := 0
		ask := func(context.Context, []byte) ([]byte, error) {
			if questions++; questions > 1000 {
				t.Fatal("it asks without end")
			}
			return answer, nil
		}
		_, err := archive.FetchCharter(t.Context(), ask, id)
		_, _, epochs := archive.Fetch(t.Context(), ask, charter, founded.Chain)
		if err == nil || epochs == nil {
			t.Fatal("one answer for everything")
		}
	})
}

func TestDeparture(t *testing.T) {
	f := history(t)
	f.Next(nil, []epoch.Change{{Bond: dave.Bond(), Kind: epoch.Removed, Class: epoch.Silence}})
	for _, c := range []struct {
		of   *archivetest.Person
		want *archive.Departure
	}{
		{alice, nil},
		{erin, nil},
		{archivetest.Somebody(t, "frank"), nil},
		{bob, &archive.Departure{Change: epoch.Change{Bond: bob.Bond(), Kind: epoch.Left}, Epoch: 2, Refund: epoch.MinBond}},
		{carol, &archive.Departure{Change: epoch.Change{Bond: carol.Bond(), Kind: epoch.Exited}, Epoch: 3}},
		{dave, &archive.Departure{Change: epoch.Change{Bond: dave.Bond(), Kind: epoch.Removed, Class: epoch.Silence}, Epoch: 4, Refund: epoch.MinBond * 95 / 100}},
	} {
		got := f.Archive.Departure(string(c.of.Card.NodeID()))
		if got != nil {
			if got.Height != f.Archive.Proofs[got.Epoch].Inclusion.Height || len(got.To) != 34 {
				t.Errorf("%s: %+v", c.of.Card.Name, got)
			}
			got.Height, got.To = 0, nil
		}
		if !reflect.DeepEqual(got, c.want) {
			t.Errorf("%s: %+v, want %+v", c.of.Card.Name, got, c.want)
		}
	}
}
