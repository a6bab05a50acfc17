package archive_test

import (
	"context"
	"errors"
	"flag"
	"math/rand/v2"
	"os"
	"path/filepath"
	"reflect"
	"testing"

	"github.com/btcsuite/btcd/chainhash/v2"
	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/bitcoin/chain"
	"github.com/frostfed/frostfed/internal/legacy/archive"
	"github.com/frostfed/frostfed/internal/legacy/archive/archivetest"
	"github.com/frostfed/frostfed/internal/legacy/epoch"
	"github.com/frostfed/frostfed/internal/legacy/membership"
)

// blind is a backend that can do no more than a light client.
type blind struct{ chain.Backend }

func (b blind) Capabilities(context.Context) (chain.Capabilities, error) {
	return chain.Capabilities{}, nil
}
func (b blind) Output(context.Context, wire.OutPoint) (chain.Output, error) {
	return chain.Output{}, chain.ErrUnsupported
}

var alice, bob, carol, dave, erin *archivetest.Person

// history is a federation of four after a join, a leave, an exit and a renewal.
func history(t *testing.T) *archivetest.Federation {
	t.Helper()
	alice, bob, carol, dave, erin = archivetest.Somebody(t, "alice"), archivetest.Somebody(t, "bob"),
		archivetest.Somebody(t, "carol"), archivetest.Somebody(t, "dave"), archivetest.Somebody(t, "erin")
	f := archivetest.New(t, alice, bob, carol, dave)
	f.Next([]*archivetest.Person{erin}, nil)
	f.Next(nil, []epoch.Change{{Bond: bob.Bond(), Kind: epoch.Left}})
	f.Mine(int(f.State.Terms.Delay))
	exit := f.Exit(carol)
	f.Next(nil, []epoch.Change{{Bond: carol.Bond(), Kind: epoch.Exited}}, exit)
	return f
}

// through writes an archive to a folder and reads it back.
func through(t *testing.T, a *archive.Archive) *archive.Archive {
	t.Helper()
	dir := archive.Dir(filepath.Join(t.TempDir(), "epochs"))
	if err := dir.Put(a); err != nil {
		t.Fatal(err)
	}
	again, err := dir.Read()
	if err != nil {
		t.Fatal(err)
	}
	return again
}

func TestVerify(t *testing.T) {
	f := history(t)
	id := f.Archive.Charter.ID()
	a := through(t, &f.Archive)
	for name, backend := range map[string]chain.Backend{"node": f.Chain, "light client": blind{f.Chain}} {
		h, err := archive.Verify(t.Context(), id, a, backend)
		if err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		last := h.Last()
		if last.TxID != f.State.TxID || last.Number != 3 || len(last.Members) != 3 || !h.Newest {
			t.Errorf("%s: epoch %d with %d members, newest %v", name, last.Number, len(last.Members), h.Newest)
		}
		since := map[[32]byte]bitcoin.Height{alice.Bond(): h.Epochs[0].Height, dave.Bond(): h.Epochs[0].Height, erin.Bond(): h.Epochs[1].Height}
		for i, m := range last.Members {
			if !h.Locked[i] || last.Since[i] != since[m.Bond] || since[m.Bond] == 0 {
				t.Errorf("%s: member %d locked %v since %d", name, i, h.Locked[i], last.Since[i])
			}
		}
	}
	if _, err := archive.Verify(t.Context(), membership.FederationID{1}, a, f.Chain); !errors.Is(err, archive.ErrFederation) {
		t.Errorf("another federation: %v", err)
	}

	// Later: one more epoch that the archive does not have, then a bond that is gone.
	f.Next(nil, nil)
	if h, err := archive.Verify(t.Context(), id, a, f.Chain); err != nil || h.Newest || h.Locked[0] {
		t.Errorf("an old archive: %v, %+v", err, h)
	}
	a = through(t, &f.Archive)
	f.Mine(int(f.State.Terms.Delay))
	f.Exit(dave)
	h, err := archive.Verify(t.Context(), id, a, f.Chain)
	if err != nil || !h.Newest {
		t.Fatal(err, h)
	}
	for i, m := range h.Last().Members {
		if h.Locked[i] == (m.Bond == dave.Bond()) {
			t.Errorf("member %d locked %v", i, h.Locked[i])
		}
	}
}

var full = flag.Bool("full", false, "more changes of each file")

// TestChangedBytes changes a bit here and there in each file, and its end.
func TestChangedBytes(t *testing.T) {
	changes := 10
	if *full {
		changes = 60
	}
	f := history(t)
	dir := archive.Dir(filepath.Join(t.TempDir(), "epochs"))
	if err := dir.Put(&f.Archive); err != nil {
		t.Fatal(err)
	}
	verify := func() error {
		a, err := dir.Read()
		if err == nil {
			_, err = archive.Verify(t.Context(), f.Archive.Charter.ID(), a, f.Chain)
		}
		return err
	}
	if err := verify(); err != nil {
		t.Fatal(err)
	}
	rng := rand.New(rand.NewPCG(1, 2))
	for _, name := range []string{"charter", "founding", "0.proof", "1.proof", "2.proof", "3.proof"} {
		path := filepath.Join(string(dir), name)
		body, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		for range changes {
			at, bit := rng.IntN(len(body)), byte(1)<<rng.IntN(8)
			body[at] ^= bit
			if err := os.WriteFile(path, body, 0o600); err != nil {
				t.Fatal(err)
			}
			if verify() == nil {
				t.Errorf("%s: byte %d of %d may change", name, at, len(body))
			}
			body[at] ^= bit
		}
		for _, cut := range [][]byte{body[:len(body)-1], append(body, 0), nil} {
			if err := os.WriteFile(path, cut, 0o600); err != nil {
				t.Fatal(err)
			}
			if verify() == nil {
				t.Errorf("%s: %d bytes instead of %d", name, len(cut), len(body))
			}
		}
		if err := os.WriteFile(path, body, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	// A whole epoch that is missing ends the chain there, and that shows.
	if err := os.Remove(filepath.Join(string(dir), "2.proof")); err != nil {
		t.Fatal(err)
	}
	a, err := dir.Read()
	if err != nil {
		t.Fatal(err)
	}
	if h, err := archive.Verify(t.Context(), f.Archive.Charter.ID(), a, f.Chain); err != nil || h.Newest || len(h.Epochs) != 2 {
		t.Errorf("with epoch 2 missing: %v", err)
	}
}

// TestFounders changes what the founders' signatures are about, with their signatures.
func TestFounders(t *testing.T) {
	f := history(t)
	d := *f.Archive.Proofs[0].Descriptor
	resigned := func(change func(*epoch.Descriptor)) error {
		d := d
		d.Members = append([]epoch.Member{}, d.Members...)
		change(&d)
		msg := epoch.FoundingMessage(d.Hash())
		var sigs [][64]byte
		for _, m := range d.Members {
			for _, p := range []*archivetest.Person{alice, bob, carol, dave} {
				if p.Card.Host == m.Host {
					sig, err := p.Host.Sign(msg[:], [32]byte{})
					if err != nil {
						t.Fatal(err)
					}
					sigs = append(sigs, sig)
				}
			}
		}
		return archive.CheckFounding(f.Archive.Charter, &d, sigs)
	}
	if err := resigned(func(*epoch.Descriptor) {}); err != nil {
		t.Fatal(err)
	}
	for name, change := range map[string]func(*epoch.Descriptor){
		"network":   func(d *epoch.Descriptor) { d.Network = bitcoin.Signet },
		"terms":     func(d *epoch.Descriptor) { d.Terms.Delay++ },
		"threshold": func(d *epoch.Descriptor) { d.Threshold-- },
		"bond":      func(d *epoch.Descriptor) { d.Members[1].Bond = erin.Bond() },
		"peer":      func(d *epoch.Descriptor) { d.Members[1].Peer = string(erin.Card.NodeID()) },
		"number":    func(d *epoch.Descriptor) { d.Number = 1 },
	} {
		if err := resigned(change); err == nil {
			t.Errorf("%s: accepted", name)
		}
	}
}

// broken does not answer for the block at a height.
type broken struct {
	chain.Backend
	at int32
}

func (b broken) BlockHashAt(ctx context.Context, height int32) (chainhash.Hash, error) {
	if height == b.at {
		return chainhash.Hash{}, chain.ErrUnavailable
	}
	return b.Backend.BlockHashAt(ctx, height)
}

// TestBackendTrouble wants trouble with the node told from a proof that is wrong.
func TestBackendTrouble(t *testing.T) {
	f := history(t)
	at := int32(f.Archive.Proofs[1].Inclusion.Height)
	if _, err := archive.Verify(t.Context(), f.Archive.Charter.ID(), &f.Archive, broken{f.Chain, at}); !errors.Is(err, chain.ErrUnavailable) {
		t.Errorf("got %v", err)
	}
}

func TestFind(t *testing.T) {
	f := history(t)
	proofs := f.Archive.Proofs
	last := proofs[len(proofs)-1]
	var epochs []*epoch.Descriptor
	for _, p := range proofs {
		epochs = append(epochs, p.Descriptor)
	}
	for name, backend := range map[string]chain.Backend{"node": f.Chain, "light client": blind{f.Chain}} {
		proved, err := archive.Proved(t.Context(), backend, last, alice.Bond())
		if err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		found, err := archive.Find(t.Context(), backend, epochs, archive.Bond, alice.Bond(), 0)
		if err != nil || len(found) != 1 || !reflect.DeepEqual(found[0], proved) {
			t.Fatalf("%s: %v, found %+v, proved %+v", name, err, found, proved)
		}
		want := f.State.BondOutPoint(f.State.Member(alice.Bond()))
		if proved.OutPoint != want || proved.Value != epoch.MinBond || proved.Opens() != last.Inclusion.Height+40 || proved.Open() {
			t.Errorf("%s: %+v", name, proved)
		}
		for gone, p := range map[string]*archivetest.Person{"left": bob, "exited": carol} {
			if _, err := archive.Find(t.Context(), backend, epochs, archive.Bond, p.Bond(), 0); !errors.Is(err, archive.ErrNothing) {
				t.Errorf("%s: %s: %v", name, gone, err)
			}
			if _, err := archive.Proved(t.Context(), backend, proofs[1], p.Bond()); !errors.Is(err, archive.ErrNothing) {
				t.Errorf("%s: %s: %v", name, gone, err)
			}
		}
	}

	// What the member that left got back, which it takes from the next block on.
	back, err := archive.Find(t.Context(), f.Chain, epochs, archive.Refund, bob.Bond(), 0)
	if err != nil || len(back) != 1 || back[0].Value != epoch.MinBond || back[0].Opens() != back[0].Height+1 {
		t.Fatalf("refund: %v, %+v", err, back)
	}
	refund, err := back[0].Exit(nil, bitcoin.PerVByte(2))
	if err != nil {
		t.Fatal(err)
	}
	moved, err := refund.Sign(&bob.Keys.Bond, [32]byte{})
	if err != nil {
		t.Fatal(err)
	}
	f.Submit(moved)

	// An applicant that nobody admits, with an epoch in between.
	frank := archivetest.Somebody(t, "frank")
	at := f.Deposit(f.State.Epoch, frank.Bond())
	f.Next(nil, nil)
	found, err := archive.Find(t.Context(), f.Chain, epochs, archive.Deposit, frank.Bond(), last.Inclusion.Height)
	if err != nil || len(found) != 1 || found[0].OutPoint != at || found[0].Value != epoch.MinBond+50_000 || found[0].Open() {
		t.Fatalf("deposit: %v, %+v", err, found)
	}
	f.Mine(24 - int(f.Tip()-found[0].Height) - 1)
	found, err = archive.Find(t.Context(), f.Chain, epochs, archive.Deposit, frank.Bond(), last.Inclusion.Height)
	if err != nil || !found[0].Open() {
		t.Fatalf("deposit that is old enough: %v", err)
	}
	x, err := found[0].Exit(f.State.Members[0].Refund, bitcoin.PerVByte(2))
	if err != nil {
		t.Fatal(err)
	}
	tx, err := x.Sign(&frank.Keys.Bond, [32]byte{})
	if err != nil {
		t.Fatal(err)
	}
	f.Submit(tx)
}

// TestPending wants descriptors of epochs that may begin kept until they did.
func TestPending(t *testing.T) {
	f := history(t)
	dir := archive.Dir(t.TempDir())
	a := f.Archive
	a.Proofs, a.Pending = a.Proofs[:2], []*epoch.Descriptor{a.Proofs[2].Descriptor, a.Proofs[3].Descriptor}
	if err := dir.Put(&a); err != nil {
		t.Fatal(err)
	}
	got, err := dir.Read()
	if err != nil || len(got.Proofs) != 2 || len(got.Pending) != 2 || got.Pending[0].Number != 3 {
		t.Fatalf("%v: %+v", err, got)
	}
	if err := dir.PutProof(f.Archive.Proofs[2]); err != nil {
		t.Fatal(err)
	}
	if got, err = dir.Read(); err != nil || len(got.Proofs) != 3 || len(got.Pending) != 1 || got.Pending[0].Number != 3 {
		t.Fatalf("%v: %+v", err, got)
	}
	// One that is listed and gone is that of an epoch which the member proved at this moment.
	if err := os.Symlink("gone", filepath.Join(string(dir), "3-.descriptor")); err != nil {
		t.Fatal(err)
	}
	if got, err = dir.Read(); err != nil || len(got.Pending) != 1 {
		t.Errorf("%v: %+v", err, got)
	}
	// Another federation's charter is not written over.
	other := archivetest.New(t, alice, bob, carol)
	if err := dir.Create(other.Archive.Charter); !errors.Is(err, archive.ErrArchive) {
		t.Errorf("two federations in one folder: %v", err)
	}
}

// A copy of a proof is cut off: the error names the file and says so. A member writes a damaged charter again, which it has elsewhere.
func TestDamagedFiles(t *testing.T) {
	f := history(t)
	dir := archive.Dir(t.TempDir())
	if err := dir.Put(&f.Archive); err != nil {
		t.Fatal(err)
	}
	cut := func(name string) string {
		path := filepath.Join(string(dir), name)
		info, err := os.Stat(path)
		if err == nil {
			err = os.Truncate(path, info.Size()-10)
		}
		if err != nil {
			t.Fatal(err)
		}
		return path
	}
	path := cut("2.proof")
	want := "bad archive of epochs: " + path + ": bad proof of an epoch: it ends too early"
	_, err := dir.Read()
	_, _, err2 := archive.ReadDescriptor(path)
	for _, err := range []error{err, err2} {
		if err == nil || err.Error() != want {
			t.Errorf("%v, want %s", err, want)
		}
	}
	cut("charter")
	if err := dir.Create(f.Archive.Charter); err != nil {
		t.Error(err)
	}
	if err := dir.Create(archivetest.New(t, alice, bob, carol).Archive.Charter); !errors.Is(err, archive.ErrArchive) {
		t.Errorf("the charter is not whole again: %v", err)
	}
}
