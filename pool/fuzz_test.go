package pool

import (
	"bytes"
	"testing"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/base/codec"
	"github.com/frostfed/frostfed/internal/testutil/must"
)

// FuzzFiles feeds arbitrary bytes to every decoder. Anything a decoder accepts must re-encode to the same bytes.
func FuzzFiles(f *testing.F) {
	fed := newFederation()
	store := dir{}
	fed.rotate(newKey("second"))
	u := utxoOf(1, tableOf(2, each(15_000)))
	fed.state(10, fed.add(f, u, Carry, 9))
	if err := poll(must.Get(NewWatchtower(fed.id, store)), fed.files); err != nil {
		f.Fatal(err)
	}

	for _, data := range store {
		f.Add(data)
	}
	f.Add(u.Balances.Encode())
	f.Add(fed.chain.Charter)

	f.Fuzz(func(t *testing.T, data []byte) {
		same := func(what string, layout func(*codec.Codec)) {
			if again := codec.Write(layout); !bytes.Equal(again, data) {
				t.Errorf("%s is read from %x and written as %x", what, data, again)
			}
		}

		if table, err := DecodeBalanceTable(data); err == nil {
			same("a table", table.layout)
		}
		if s, err := DecodeStatement(data); err == nil {
			same("a statement", s.layout)
		}
		if keys, err := DecodeKeyChain(data); err == nil {
			same("a key chain", keys.layout)
			_, _ = keys.Verify(fed.id) // must not panic
		}
		if x, err := decodeIndex(data, u.Value); err == nil {
			same("an index", x.layout)
		}
		if s, err := (index{{sum: u.Value}}).decodeShard(data, 0); err == nil {
			same("a shard", s.layout)
		}
		if p, err := decodePart(data); err == nil {
			same("a part of a fallback payout", p.layout)
			ref := partRef{id: p.id(), spends: p.txs[0].TxIn[0].PreviousOutPoint, prevout: u.txOut(), maxLevel: 2}
			must.Get(ref.decode(data))
			_ = ref.verify(p.txs[0]) // must not panic
			var raw bytes.Buffer
			if err := p.txs[0].Serialize(&raw); err != nil || !bytes.HasPrefix(data[3:], raw.Bytes()) {
				t.Errorf("the part %x doesn't contain Bitcoin's serialization %x (%v)", data, raw.Bytes(), err)
			}
		}

		// These may fail, but must not panic.
		_, _, _ = readCharter(data)
		_, _ = NewWatchtower(fed.id, dir{watchtowerStateName: data})
	})
}

// FuzzCredit credits a reward to two arbitrary names. Each satoshi must get an owner, in a table that can be stored.
func FuzzCredit(f *testing.F) {
	f.Add(address(miner(0))+".rig", "typo", uint64(3), uint64(1), uint32(1000), uint32(0))
	f.Fuzz(func(t *testing.T, a, b string, weightA, weightB uint64, toPool, direct uint32) {
		r := rewardOf(bitcoin.Sat(toPool), Account{ID: miner(0), Amount: bitcoin.Sat(direct)})
		split, err := r.Credit(Shares{Weights: map[string]uint64{a: weightA, b: weightB}})
		if err != nil {
			return
		}
		table := split.Balances
		if stored, err := DecodeBalanceTable(table.Encode()); err != nil || stored.Sum() != bitcoin.Sat(toPool) {
			t.Errorf("the table %v of %d sat is read back with %d sat (%v)", table, toPool, stored.Sum(), err)
		}
	})
}
