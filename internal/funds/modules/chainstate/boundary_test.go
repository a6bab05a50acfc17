package chainstate

import (
	"bytes"
	"errors"
	"math"
	"slices"
	"testing"

	"github.com/btcsuite/btcd/chainhash/v2"
	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/base/codec"
	"github.com/frostfed/frostfed/internal/testutil/level"
	"github.com/frostfed/frostfed/internal/testutil/must"
	"github.com/frostfed/frostfed/protocols/module"
)

// current returns o as a motion for the current tip and filter.
func (c *cluster) current(o observation) module.Motion {
	o.tip = c.tip().hash
	o.filter = c.filter
	return asObservation(o.encode())
}

// observe decides o in an entry of its own, without asking the reactors.
func (c *cluster) observe(o observation) error {
	defer c.endEntry()
	return c.Decide(c.env, c.current(o))
}

// pay connects a block with one transaction, which pays each value to the first key.
func (c *cluster) pay(values ...bitcoin.Sat) {
	c.t.Helper()
	tx := filteredTx{id: chainhash.Hash{byte(c.revision), 1}, position: 1}
	for i, value := range values {
		tx.creates = append(tx.creates, filteredOutput{index: uint32(i), value: value})
	}
	block := filteredBlock{watches: []Watch{{Owner: owner, Key: c.TreasuryKeys()[0]}}, txs: []filteredTx{tx}}
	must.Do(c.t, c.observe(observation{kind: kindBlocks, blocks: codec.Write(block.layout)}))
}

func emptyBlocks(count int) observation {
	return observation{kind: kindBlocks, blocks: bytes.Repeat(codec.Write(new(filteredBlock).layout), count)}
}

func TestParamsAreBounded(t *testing.T) {
	c := newCluster(t)
	encode := func(birthday bitcoin.Height, gapLimit uint32) []byte {
		return Params{Birthday: birthday, BirthdayHash: genesis[0].hash, GapLimit: gapLimit}.Encode()
	}
	for isValid, tests := range map[bool][][]byte{
		true:  {make([]byte, 40), encode(0, 1), encode(1, 999), encode(499_999_999, 100_000)},
		false: {nil, make([]byte, 36), make([]byte, 41), encode(500_000_000, 1), encode(1, 100_001)},
	} {
		for _, raw := range tests {
			if err := c.use("DecodeParams", Watch{Script: raw}); (err == nil) != isValid {
				t.Errorf("DecodeParams(%x) = %v, want valid: %t", raw, err, isValid)
			}
		}
	}
}

// TestObservationsAreBounded changes one field of a valid observation at a time.
func TestObservationsAreBounded(t *testing.T) {
	c := newCluster(t)
	paying := func(value bitcoin.Sat, watch uint32) []byte {
		tx := filteredTx{creates: []filteredOutput{{value: value, watch: watch}}}
		block := filteredBlock{watches: []Watch{{}}, txs: []filteredTx{tx}}
		return c.current(observation{kind: kindBlocks, blocks: codec.Write(block.layout)}).Body
	}
	part := c.current(observation{kind: kindPart, blocks: make([]byte, maxPayload)}).Body
	must.Do(t, c.decideImport(c.importOf(wire.OutPoint{}, 0)))
	found := func(value bitcoin.Sat) []byte {
		return c.current(observation{kind: kindImport, number: 1, utxo: &UTXO{Value: value}}).Body
	}
	for isValid, tests := range map[bool][][]byte{
		true: {
			paying(1, 0), paying(bitcoin.MaxMoney, 0), found(1), found(bitcoin.MaxMoney),
			part, part[:len(part)-maxPayload+1],
		},
		false: {
			paying(1, 1), paying(0, 0), paying(bitcoin.MaxMoney+1, 0), found(0), found(bitcoin.MaxMoney + 1),
			append(part, 0), part[:len(part)-maxPayload],
			slices.Concat([]byte{0}, part[1:41]), slices.Concat([]byte{5}, part[1:41]),
		},
	} {
		for i, body := range tests {
			if err := c.Check(c.env, asObservation(body)); (err == nil) != isValid {
				t.Errorf("observation %d: Check = %v, want valid: %t", i, err, isValid)
			}
		}
	}
}

// TestBlockHasAtMost32Parts checks rule chain-9.
func TestBlockHasAtMost32Parts(t *testing.T) {
	c := newCluster(t)
	block := emptyBlocks(1).blocks
	for _, count := range []int{32, 33, 1} {
		hash := chainhash.Hash{byte(count)}
		for i := range count - 1 {
			must.Do(t, c.observe(observation{kind: kindPart, block: hash, part: i, blocks: block[i : i+1]}))
		}

		last := observation{kind: kindPart, block: hash, part: count - 1, isLast: true, blocks: block[count-1:]}
		if err := c.observe(last); (err == nil) != (count <= 32) {
			t.Errorf("the last of %d parts: error %v", count, err)
		}
	}
}

// TestSmallerPaymentToARetiredKeyIsReportedAfterADay checks rule chain-10.
func TestSmallerPaymentToARetiredKeyIsReportedAfterADay(t *testing.T) {
	c := newCluster(t)
	c.keys.live[0].Retired = true
	c.endEntry()
	for _, test := range []struct {
		height, wantHeight bitcoin.Height
		value              bitcoin.Sat
	}{
		{1, 1, 5000}, {2, 1, 4999}, {3, 3, 5000}, {146, 3, 4999}, {147, 147, 4999}, {291, 291, 400},
		{435, 291, 329}, {434, 291, 399}, {400, 400, 401}, {399, 400, 400}, // The last three follow reorgs.
		{1600, 400, 1},
	} {
		if test.height <= c.tip().height {
			must.Do(t, c.observe(observation{kind: kindRewind, fork: test.height - 1}))
		}
		for c.tip().height+1 < test.height {
			must.Do(t, c.observe(emptyBlocks(min(maxBatch, int(test.height-c.tip().height-1)))))
		}

		c.pay(test.value, test.value)
		if got := c.retiredPayment; got.height != test.wantHeight || got.outPoint.Index != 0 {
			t.Errorf("after %+v, the state reports %+v", test, got)
		}
	}
}

// TestMinimumDoublesAtExactCounts checks rule chain-8. Spent outputs count too.
func TestMinimumDoublesAtExactCounts(t *testing.T) {
	level.Need(t, level.CI)
	c := newCluster(t)
	c.skipsRestore = true
	for i := range uint32(49_998) {
		c.putOutput(outputKey(wire.OutPoint{Index: i}), record{Output: Output{Value: 1, SpentAt: 1}})
	}
	c.Store(c.env)

	for i, room := range []int{2, 10_000, 10_000} {
		minimum := DustLimit << i
		c.pay(append([]bitcoin.Sat{minimum - 1}, slices.Repeat([]bitcoin.Sat{minimum}, room+2)...)...)
		if got, want := c.outputs.Len(), 50_000+10_000*i; got != want || c.MinValue() != 2*minimum {
			t.Errorf("%d outputs give a minimum of %v, want %d and %v", got, c.MinValue(), want, 2*minimum)
		}
	}
}

// TestImportsAreLimitedAndLeaveInOrder checks rules chain-4 and chain-11. Imported outputs have no position in their
// block, so observers see them first, in outpoint order, unless their transaction has another tracked output.
func TestImportsAreLimitedAndLeaveInOrder(t *testing.T) {
	c := newCluster(t)
	c.pay(1000)
	c.pay(1000)
	var imports []Import
	for i := range MaxImports + 1 {
		imports = append(imports, c.importOf(wire.OutPoint{Hash: chainhash.Hash{byte(i)}}, math.MaxInt32))
	}
	imports[0].OutPoint = wire.OutPoint{Hash: c.ledger.connected[1].Txs[0].ID, Index: 1}
	must.Do(t, c.decideImport(imports[:99]...))
	for _, test := range []struct {
		imports []Import
		want    error
	}{
		{imports[99:], ErrLimit}, {imports[98:100], ErrLimit}, {imports[98:99], module.ErrDecided},
		{imports[99:100], nil}, {imports[100:], ErrLimit},
	} {
		if err := c.decideImport(test.imports...); !errors.Is(err, test.want) {
			t.Errorf("%d imports: error %v, want %v", len(test.imports), err, test.want)
		}
	}

	for number := uint64(40); number > 0; number-- {
		must.Do(t, c.observe(observation{kind: kindImport, number: number, utxo: &UTXO{Value: 1, Height: 2}}))
	}
	must.Do(t, c.observe(observation{kind: kindRewind, fork: 0}))
	imported := c.ledger.disconnected[0].Txs[:39]
	if !slices.IsSortedFunc(imported, func(a, b Tx) int { return bytes.Compare(a.ID[:], b.ID[:]) }) {
		t.Errorf("the imported outputs left in the order %v", imported)
	}
}
