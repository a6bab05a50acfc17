package poolstate_test

import (
	"bytes"
	"testing"

	"github.com/frostfed/frostfed/internal/funds/pool/poolstate"
	"github.com/frostfed/frostfed/internal/sim/moduletest"
	"github.com/frostfed/frostfed/internal/testutil/level"
	"github.com/frostfed/frostfed/pool"
	"github.com/frostfed/frostfed/protocols/module"
)

// newBusyWorld returns a world with an open proposal, a provisional reward and an undecided reward, and operations that
// are well formed in it.
func newBusyWorld(t testing.TB) (*world, []moduletest.Op) {
	w := newWorld(t, setup{})
	provisional := w.reward(btc, weights{"alice": 3, "tiny": 1})
	undecided, _ := w.mineReward(btc)
	w.pause(0, 1)
	w.skip(100)
	return w, []moduletest.Op{
		{Kind: moduletest.DirectOp, Body: poolstate.ReportOp(undecided, module.Hash{1})},
		{Kind: moduletest.DirectOp, Body: poolstate.CertificateOp(1)},
		{Kind: moduletest.Decision, Body: w.SystemProposals(poolstate.Name)[0].Body},
		{Kind: moduletest.Observation, Body: poolstate.Credits(provisional, 1, weights{"bob": 1e8}.table())[0]},
		{Kind: moduletest.Observation, Body: poolstate.RenewalObservation(provisional)},
		{Kind: moduletest.Observation,
			Body: poolstate.Credits(undecided, 0, weights{"bob": 1e8 - 1, "tiny": 1}.table())[0]},
	}
}

func (w *world) wantTablesToAddUp() {
	w.t.Helper()
	for _, u := range w.pool().UTXOs() {
		table := w.pool().BalanceTable(u.OutPoint)
		if err := table.Validate(); err != nil || (u.State != pool.Undecided && table.Sum() != u.Value) {
			w.t.Fatalf("the table of %+v adds up to %d, and its validation gives %v", u, table.Sum(), err)
		}
	}
}

// FuzzOperations applies arbitrary operations. The cluster checks that nothing panics, and that errors leave the state
// unchanged.
func FuzzOperations(f *testing.F) {
	_, ops := newBusyWorld(f)
	f.Add(moduletest.EncodeOps(ops...))
	f.Fuzz(func(t *testing.T, data []byte) {
		w, _ := newBusyWorld(t)
		w.Fuzz(poolstate.Name, data)
		w.wantTablesToAddUp()
	})
}

func TestMutatedOperationsAreHarmless(t *testing.T) {
	level.Need(t, level.CI)
	w, ops := newBusyWorld(t)
	w.Fuzz(poolstate.Name, moduletest.EncodeOps(ops...))
	tables := count[poolstate.BalanceTableDecided](w)
	renewals := count[poolstate.RenewalBegun](w)
	if tables != 3 || renewals != 1 {
		t.Fatalf("%d tables and %d renewals after the well-formed operations, want 3 and 1", tables, renewals)
	}
	w.Mutate(poolstate.Name, 1, 200)
	w.unpause()
	w.mine(3)
	w.wantTablesToAddUp()
}

// FuzzDecode feeds arbitrary bytes to every decoder. Anything a decoder accepts must re-encode to the same bytes.
func FuzzDecode(f *testing.F) {
	w, ops := newBusyWorld(f)
	for _, seed := range append(w.pool().Encodings(), w.pool().Snapshot(), poolstate.DefaultParams().Encode()) {
		f.Add(seed)
	}
	for _, op := range ops {
		f.Add(op.Body)
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		w.Members[0].App.reactor.Describe(data)
		poolstate.ParseProposal(data)
		if !poolstate.IsCanonical(data) {
			t.Errorf("%x decodes to a value that encodes differently", data)
		}
		if w.pool().Restore(data) == nil && !bytes.Equal(w.pool().Snapshot(), data) {
			t.Errorf("the snapshot %x is restored as %x", data, w.pool().Snapshot())
		}
		if params, err := poolstate.DecodeParams(data); err == nil && !bytes.Equal(params.Encode(), data) {
			t.Errorf("the parameters %x are encoded as %x", data, params.Encode())
		}
	})
}
