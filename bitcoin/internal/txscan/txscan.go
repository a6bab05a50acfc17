// Package txscan checks the counts in an encoded transaction against its length. btcd allocates memory based on the
// counts it reads, so untrusted data must be scanned before it's decoded.
package txscan

import (
	"bytes"

	"github.com/btcsuite/btcd/wire/v2"
)

// A Scanner walks through encoded data without decoding it.
type Scanner struct {
	Rest    []byte // the data that hasn't been skipped yet
	IsShort bool   // set if the data is truncated or has a malformed count
}

// Tx skips a transaction up to its lock time, and returns the number of inputs.
func (s *Scanner) Tx(encoding wire.MessageEncoding) (inputs uint64) {
	// Sizes of the fixed fields, in bytes.
	const (
		version  = 4
		marker   = 2 // including the flag
		outpoint = 36
		sequence = 4
		amount   = 8
	)

	s.Skip(version)
	hasWitness := encoding == wire.WitnessEncoding && bytes.HasPrefix(s.Rest, []byte{wire.TxFlagMarker})
	if hasWitness {
		s.Skip(marker)
	}

	inputs = s.Count()
	s.skipByteStrings(inputs, outpoint, sequence)
	outputs := s.Count()
	s.skipByteStrings(outputs, amount, 0)
	for i := uint64(0); hasWitness && i < inputs && !s.IsShort; i++ {
		witnessItems := s.Count()
		s.skipByteStrings(witnessItems, 0, 0)
	}
	return inputs
}

// skipByteStrings skips n byte strings, each with a fixed number of bytes before and after it.
func (s *Scanner) skipByteStrings(n, before, after uint64) {
	for ; n > 0 && !s.IsShort; n-- {
		s.Skip(before)
		s.Skip(s.Count())
		s.Skip(after)
	}
}

// Count reads a variable-length integer.
func (s *Scanner) Count() uint64 {
	r := bytes.NewReader(s.Rest)
	n, err := wire.ReadVarInt(r, 0)
	s.Rest = s.Rest[len(s.Rest)-r.Len():]
	s.IsShort = s.IsShort || err != nil
	return n
}

// Skip skips n bytes.
func (s *Scanner) Skip(n uint64) {
	if n > uint64(len(s.Rest)) {
		s.Rest = nil
		s.IsShort = true
		return
	}
	s.Rest = s.Rest[n:]
}
