package chainstate

import (
	"encoding/binary"
	"iter"
	"strings"

	"github.com/btcsuite/btcd/chainhash/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/modules/blobmap"
)

// An index keeps the UTXOs sorted in several ways. Anyone can create thousands of small UTXOs, so processing a block or
// reporting status must not have to visit all of them (spec chain-8).
type index struct {
	// Each map contains every UTXO, under the corresponding key from indexKeys. The maps are never persisted.
	byOutPoint, byValue, byMaturity, byAddress *blobmap.Map[*Output]

	// balances is the total value of each owner's UTXOs.
	balances map[string]bitcoin.Sat

	// counts is the number of UTXOs with each value.
	counts map[ownerAndKey]map[bitcoin.Sat]int
}

// An ownerAndKey pairs a module name with a treasury key.
type ownerAndKey struct {
	owner string
	key   bitcoin.PublicKey
}

func newIndex() index {
	// The maps are never persisted, so their values don't need an encoding.
	noEncoding := func(*Output) []byte { return nil }
	return index{
		byOutPoint: blobmap.New(noEncoding, nil),
		byValue:    blobmap.New(noEncoding, nil),
		byMaturity: blobmap.New(noEncoding, nil),
		byAddress:  blobmap.New(noEncoding, nil),
		balances:   make(map[string]bitcoin.Sat),
		counts:     make(map[ownerAndKey]map[bitcoin.Sat]int),
	}
}

// ownerPrefix returns the prefix of owner's keys in an index. It hashes the name, which could otherwise take up the
// entire maximum key length.
func ownerPrefix(owner string) string { return string(chainhash.HashB([]byte(owner))) }

func numberKey(n uint64) string { return string(binary.BigEndian.AppendUint64(nil, n)) }

func addressKey(o Output) string { return string(chainhash.HashB(o.Script)) }

// indexKeys returns an output's keys in the four index maps. The value's bits are inverted so that larger outputs sort
// first.
func indexKeys(o Output) (byOutPoint, byValue, byMaturity, byAddress string) {
	owner := ownerPrefix(o.Owner)
	outPoint := outputKey(o.OutPoint)
	// The output's own block is its first confirmation, so it has d confirmations at height o.Height+d-1.
	matureAt := o.Height + SafeDepth - 1
	if o.Coinbase {
		matureAt = o.Height + FinalDepth - 1
	}

	byOutPoint = owner + outPoint
	byValue = owner + string(o.Key[:]) + numberKey(^uint64(o.Value)) + outPoint
	byMaturity = owner + numberKey(uint64(matureAt)) + outPoint
	byAddress = owner + addressKey(o) + numberKey(^uint64(o.Value)) + outPoint
	return byOutPoint, byValue, byMaturity, byAddress
}

func (x *index) add(o Output) {
	byOutPoint, byValue, byMaturity, byAddress := indexKeys(o)
	x.byOutPoint.Set(byOutPoint, &o)
	x.byValue.Set(byValue, &o)
	x.byMaturity.Set(byMaturity, &o)
	x.byAddress.Set(byAddress, &o)

	x.balances[o.Owner] += o.Value
	group := ownerAndKey{o.Owner, o.Key}
	if x.counts[group] == nil {
		x.counts[group] = make(map[bitcoin.Sat]int)
	}
	x.counts[group][o.Value]++
}

func (x *index) remove(o Output) {
	byOutPoint, byValue, byMaturity, byAddress := indexKeys(o)
	x.byOutPoint.Delete(byOutPoint)
	x.byValue.Delete(byValue)
	x.byMaturity.Delete(byMaturity)
	x.byAddress.Delete(byAddress)

	x.balances[o.Owner] -= o.Value
	counts := x.counts[ownerAndKey{o.Owner, o.Key}]
	counts[o.Value]--
	if counts[o.Value] == 0 {
		delete(counts, o.Value)
	}
}

// outputsFrom yields the outputs whose keys have the given prefix, starting at prefix+first.
func outputsFrom(ordered *blobmap.Map[*Output], prefix, first string) iter.Seq[Output] {
	return func(yield func(Output) bool) {
		for key, output := range ordered.From(prefix + first) {
			if !strings.HasPrefix(key, prefix) || !yield(*output) {
				return
			}
		}
	}
}

// Unspent yields a module's UTXOs, sorted by outpoint. There can be many thousands, so don't read them all on every
// block.
func (m *Module) Unspent(owner string) iter.Seq[Output] {
	return outputsFrom(m.unspent.byOutPoint, ownerPrefix(owner), "")
}

// Largest yields a module's UTXOs under one treasury key, sorted by descending value and then by outpoint.
func (m *Module) Largest(owner string, key bitcoin.PublicKey) iter.Seq[Output] {
	return outputsFrom(m.unspent.byValue, ownerPrefix(owner)+string(key[:]), "")
}

// Total returns the number and total value of the UTXOs from Largest with a value of least or more. It only reads one
// counter per distinct value, rather than the UTXOs themselves.
func (m *Module) Total(owner string, key bitcoin.PublicKey, least bitcoin.Sat) (count int, sum bitcoin.Sat) {
	for value, n := range m.unspent.counts[ownerAndKey{owner, key}] {
		if value >= least {
			count += n
			sum += bitcoin.Sat(n) * value
		}
	}
	return count, sum
}

// ByAddress yields a module's UTXOs grouped by address. Each group is non-empty and sorted by descending value, then by
// outpoint. UTXOs that the caller doesn't read cost nothing.
func (m *Module) ByAddress(owner string) iter.Seq[iter.Seq[Output]] {
	return func(yield func(iter.Seq[Output]) bool) {
		ordered := m.unspent.byAddress
		prefix := ownerPrefix(owner)
		from := ""
		for {
			largest, ok := firstOutput(outputsFrom(ordered, prefix, from))
			if !ok {
				return
			}
			if !yield(outputsFrom(ordered, prefix+addressKey(largest), "")) {
				return
			}

			// Skip to the next address. UTXOs can't have a value of 0, so this key sorts after all of this address's
			// UTXOs.
			from = addressKey(largest) + numberKey(^uint64(0))
		}
	}
}

func firstOutput(outputs iter.Seq[Output]) (Output, bool) {
	for output := range outputs {
		return output, true
	}
	return Output{}, false
}

// Recent yields a module's UTXOs that are less than SafeDepth deep, or less than FinalDepth for coinbase outputs.
func (m *Module) Recent(owner string) iter.Seq[Output] {
	return outputsFrom(m.unspent.byMaturity, ownerPrefix(owner), numberKey(uint64(m.tip().height)+1))
}

// Balance returns the total value of a module's UTXOs in constant time.
func (m *Module) Balance(owner string) bitcoin.Sat { return m.unspent.balances[owner] }
