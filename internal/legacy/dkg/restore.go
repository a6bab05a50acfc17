package dkg

import (
	"encoding/hex"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/frostfed/frostfed/internal/codec"
	"github.com/frostfed/frostfed/protocols"
)

// There is one record for each attempt: which ceremony, and who was excluded before it.
//
//	key    <ceremony ID, hex>/<number of excluded members, three digits>
//	value  version u8=3 | ceremony ID 32 | t u8 | least u8 | suite u8 | label u8+bytes | excluded members, a byte each
//
// All else follows from what was broadcast, which package echo keeps.
const recordVersion = 3

// ErrRecords reports records that this package did not write.
var ErrRecords = errors.New("corrupt dkg records")

func record(c Ceremony, out []int) protocols.Record {
	gone := protocols.EncodeSet(out)
	return protocols.Record{Key: fmt.Sprintf("%s/%03d", hex.EncodeToString(c.ID[:]), len(out)),
		Value: codec.Write(func(k *codec.Codec) { formAttempt(k, &c, &gone) })}
}

func formAttempt(k *codec.Codec, c *Ceremony, out *[]byte) {
	k.Const(recordVersion)
	k.Fixed(c.ID[:])
	codec.Int(k, 1, &c.T, &c.Least)
	codec.Int(k, 1, &c.Suite)
	codec.Bytes(k, 1, &c.Label) // at most MaxLabel
	k.Rest(out)
}

// Restore rebuilds a machine from its records. Reliable broadcast must then deliver again what it had delivered, before the
// first Tick. It returns an error wrapping ErrConfig, or
// ErrRecords for records that this package did not write for these members.
func Restore(cfg Config, records []protocols.Record) (*Machine, error) {
	m, err := New(cfg)
	if err != nil {
		return nil, err
	}
	inOrder := slices.SortedFunc(slices.Values(records), func(a, b protocols.Record) int { return strings.Compare(a.Key, b.Key) })
	for _, r := range inOrder {
		if !m.load(r) {
			return nil, fmt.Errorf("%w: %q", ErrRecords, r.Key)
		}
	}
	return m, nil
}

// load takes the record of the next attempt and reports whether it makes sense.
func (m *Machine) load(stored protocols.Record) bool {
	var c Ceremony
	var gone []byte
	if !codec.Read(stored.Value, func(k *codec.Codec) { formAttempt(k, &c, &gone) }) {
		return false
	}
	out, ok := protocols.DecodeSet(gone, m.n())
	r := m.runs[c.ID]
	if r == nil {
		r = &run{ceremony: c}
		ok = ok && len(out) == 0
	}
	return ok && c == r.ceremony && stored.Key == record(c, out).Key && m.attempt(r, out, new(effects)) == nil
}
