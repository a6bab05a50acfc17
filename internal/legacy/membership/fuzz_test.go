//go:build legacy

package membership

import (
	"errors"
	"slices"
	"testing"

	"github.com/frostfed/frostfed/internal/drive"
	"github.com/frostfed/frostfed/internal/legacy/epoch"
	"github.com/frostfed/frostfed/protocols"
	"github.com/frostfed/frostfed/test/alloc"
)

// FuzzDecodeApplication: what is read has one encoding.
func FuzzDecodeApplication(f *testing.F) {
	hash := [32]byte{1}
	card := card(f, 9, "eve")
	a, err := NewApplication(hash, Application{Card: card, Refund: script(9), Value: epoch.MinBond}, &keysOf(f, 8, 0).Bond, [32]byte{})
	if err != nil {
		f.Fatal(err)
	}
	f.Add(a.Bytes())
	f.Fuzz(func(t *testing.T, raw []byte) {
		decode := func(raw []byte) (*Application, error) { return DecodeApplication(hash, raw) }
		alloc.Canonical(t, raw, 64, decode, (*Application).Bytes, ErrApplication, ErrCard, ErrCardSignature)
	})
}

func FuzzDecodeProposal(f *testing.F) {
	hash, author := [32]byte{1}, [32]byte{2}
	a, err := NewApplication(hash, Application{Card: card(f, 9, "eve"), Refund: script(9), Value: epoch.MinBond}, &keysOf(f, 8, 0).Bond, [32]byte{})
	if err != nil {
		f.Fatal(err)
	}
	for _, p := range []Proposal{
		{Kind: Leave, Expires: 7}, {Kind: Refresh, Expires: 8}, {Kind: Join, Application: a, Expires: 9},
		{Kind: Remove, Bond: [32]byte{3}, Class: epoch.Silence},
		{Kind: Remove, Bond: [32]byte{3}, Class: epoch.Equivocation, Evidence: [32]byte{5}},
	} {
		f.Add(p.encode())
	}
	f.Fuzz(func(t *testing.T, raw []byte) {
		decode := func(raw []byte) (*Proposal, error) { return decodeProposal(hash, author, raw) }
		p, ok := alloc.Canonical(t, raw, 64, decode, (*Proposal).encode)
		if !ok {
			return
		}
		// Two members that want to leave do not share a proposal, nor do two epochs.
		other, err := decodeProposal(hash, [32]byte{4}, raw)
		if err != nil || (other.ID() == p.ID()) == (p.Kind == Leave) {
			t.Errorf("%v by another: %v, %v", p.Kind, other.ID(), err)
		}
	})
}

func FuzzDecodeValue(f *testing.F) {
	for _, v := range seeds(f) {
		f.Add(v)
	}
	f.Fuzz(func(t *testing.T, raw []byte) { alloc.Canonical(t, raw, 64, decodeValue, (*value).encode) })
}

// seeds are the decisions of a life with everything in it.
func seeds(f *testing.F) [][]byte {
	w := newWorld(f, 4, 1)
	w.applicant(10)
	w.leave(w.order[0])
	w.until(1, 60)
	out := [][]byte{
		(&value{kind: valueDrop, blamed: [][32]byte{{1}, {2}}}).encode(), (&value{kind: valueAbandon, height: 7}).encode(),
	}
	for _, word := range w.logs[0] {
		if word.Author == All {
			out = append(out, word.Text)
		}
	}
	return out
}

// FuzzHeard: whatever the log holds, a machine goes on, blames only the sender, and says the same
// about it again after a restart.
func FuzzHeard(f *testing.F) {
	w := newWorld(f, 4, 1)
	w.applicant(10)
	state := w.state()
	cfg, watch := w.order[0].cfg, w.order[0].watch
	chain := w.view(watch)
	w.until(1, 60)
	for _, word := range w.logs[0] {
		f.Add(int8(word.Author), word.Text)
	}
	f.Fuzz(func(t *testing.T, author int8, text []byte) {
		word := Word{max(int(author), All) % 4, text}
		hear := func(m *Machine) effects {
			e := m.Tip(chain)
			e.Append(m.Heard(0, append(slices.Clone(w.logs[0][:6]), word)))
			return e
		}
		m, e, err := New(cfg, state)
		if err != nil {
			t.Fatal(err)
		}
		e.Append(hear(m))
		for _, fault := range e.Faults {
			if word.Author == All || fault.Culprit != m.eras[0].ids[word.Author] {
				t.Errorf("blames %x", fault.Culprit)
			}
		}
		disk := drive.Disk{}
		disk.Commit(e.Persist)
		again, _, err := Restore(cfg, disk.Records())
		if err != nil {
			t.Fatalf("restore: %v", err)
		}
		hear(again)
		if a, b := m.View(), again.View(); a.Stage != b.Stage || len(a.Proposals) != len(b.Proposals) {
			t.Errorf("%v with %d proposals, and after a restart %v with %d", a.Stage, len(a.Proposals), b.Stage, len(b.Proposals))
		}
	})
}

// FuzzRestore: records that this package did not write are refused, and never more.
func FuzzRestore(f *testing.F) {
	w := newWorld(f, 4, 1)
	w.applicant(10)
	w.until(1, 60)
	nd := w.order[0]
	keep := nd.disk.Records()
	for _, r := range keep {
		f.Add(r.Key, r.Value)
	}
	f.Fuzz(func(t *testing.T, key string, value []byte) {
		changed := slices.Clone(keep)
		i := slices.IndexFunc(changed, func(r protocols.Record) bool { return r.Key == key })
		if i < 0 {
			changed = append(changed, protocols.Record{Key: key, Value: value})
		} else {
			changed[i].Value = value
		}
		m, _, err := Restore(nd.cfg, changed)
		if err != nil {
			if !errors.Is(err, ErrRecords) {
				t.Errorf("untyped error %v", err)
			}
			return
		}
		m.Tip(w.view(nd.watch))
	})
}
