package chainstate

import (
	"bytes"
	"testing"

	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/internal/base/codec"
	"github.com/frostfed/frostfed/internal/testutil/recording"
	"github.com/frostfed/frostfed/protocols/module"
)

// busyCluster returns a cluster with a spent and an unspent output, and with a pending import.
func busyCluster(tb testing.TB) *cluster {
	recording.Discard(tb) // FuzzModule removes the observers.
	c := newCluster(tb)
	payment := payTx(c.to(0, 10_000), c.to(1, 20_000))
	c.show(c.chain.mine(payment).mine(spendTx([]wire.OutPoint{outPoint(payment, 0)})))
	c.beginImport(pendingImport{watch: Watch{Script: foreignScript(1), Owner: owner}, outPoint: wire.OutPoint{}})
	c.endEntry()
	return c
}

// FuzzModule applies an arbitrary direct operation, proposal or observation. An error must change nothing, Check must
// agree with Decide, and whatever was accepted must survive a snapshot and be undone by a rewind.
func FuzzModule(f *testing.F) {
	c := busyCluster(f)
	block := filteredBlock{watches: []Watch{{Script: foreignScript(1), Owner: owner}}, txs: []filteredTx{
		{position: 1, creates: []filteredOutput{{value: 1000}}},
		{position: 2, id: [32]byte{2}, spends: []wire.OutPoint{{}}},
	}}
	seeds := []observation{
		{kind: kindBlocks, blocks: codec.Write(block.layout)},
		{kind: kindPart, blocks: codec.Write(block.layout), isLast: true},
		{kind: kindPart, blocks: []byte{1}},
		{kind: kindRewind, fork: 1},
		{kind: kindImport, number: 1, utxo: &UTXO{Value: 1000, Height: 1}},
	}
	for _, seed := range seeds {
		seed.filter = c.filter
		body := seed.encode()
		f.Add(uint8(module.Observation), append(body[:1], body[33:]...))
	}
	f.Add(uint8(module.Proposal), ImportProposal([]Import{c.importOf(wire.OutPoint{}, 9)}))
	f.Add(uint8(0), codec.Write((&report{rate: 500, feeMax: 9000}).layout))

	f.Fuzz(func(t *testing.T, kind uint8, body []byte) {
		c := busyCluster(t)
		c.observers = nil // a threshold of faulty members can decide transactions that aren't in any chain
		c.skipsRestore = true
		p := module.Motion{Kind: module.Kind(kind), Body: body, ID: 1}
		if tip := c.tip().hash; p.Kind == module.Observation && len(body) > 0 {
			p.Body = bytes.Join([][]byte{body[:1], tip[:], body[1:]}, nil)
		}

		before := c.Snapshot()
		events := len(c.env.events)
		var err error
		if kind == 0 {
			err = c.Apply(c.env, "alice", body)
		} else {
			checked := c.Check(c.env, p)
			err = c.Decide(c.env, p)
			if (err == nil) != (checked == nil) {
				t.Fatalf("Check = %v, but Decide = %v", checked, err)
			}
		}
		c.endEntry()

		if err != nil && (!bytes.Equal(c.Snapshot(), before) || len(c.env.events) != events) {
			t.Fatalf("an operation that failed with %v changed the state", err)
		}
		if !bytes.Equal(c.restored().Snapshot(), c.Snapshot()) {
			t.Fatal("the state didn't survive a snapshot")
		}

		if c.tip().height > 0 {
			c.rewind(c.env, 0)
		}
		for _, r := range c.outputs.All() {
			if r.Height > 0 || r.IsSpent() {
				t.Fatalf("the output %+v survived the rewind of all blocks", r.Output)
			}
		}
	})
}

func FuzzRestore(f *testing.F) {
	c := busyCluster(f)
	f.Add(c.Snapshot())
	f.Fuzz(func(t *testing.T, snapshot []byte) {
		m := c.newModule()
		before := m.Snapshot()
		if m.Restore(snapshot) != nil {
			snapshot = before
		} else if m.Load(c.env) != nil {
			return
		}
		if !bytes.Equal(m.Snapshot(), snapshot) {
			t.Fatalf("Snapshot = %x, want %x", m.Snapshot(), snapshot)
		}
	})
}

func FuzzDecodeParams(f *testing.F) {
	f.Add(Params{Birthday: 900_000, BirthdayHash: [32]byte{1}, GapLimit: 20}.Encode())
	f.Fuzz(func(t *testing.T, raw []byte) {
		if p, err := DecodeParams(raw); err == nil && (!bytes.Equal(p.Encode(), raw) || p.GapLimit > MaxGapLimit) {
			t.Fatalf("%x decodes to %+v", raw, p)
		}
	})
}
