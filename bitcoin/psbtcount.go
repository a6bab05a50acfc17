package bitcoin

import (
	"bytes"
	"errors"
	"fmt"

	"github.com/btcsuite/btcd/wire/v2"
)

// btcd allocates the inputs, outputs and witnesses of a transaction according to the counts that it reads, before it
// reads the elements. A PSBT of 60 bytes could make it allocate 140 MiB, so the counts are checked first.

var errPSBTCount = errors.New("a transaction in it ends too early")

// checkPSBTCounts returns an error if a transaction in a PSBT of version 0 has fewer elements than it announces, or
// if the maps of its inputs are cut off. Otherwise it returns the number of inputs.
func checkPSBTCounts(data []byte) (int, error) {
	const txKey = "\x00" // the unsigned transaction in the global map, and the previous transaction in an input's map
	r := bytes.NewReader(bytes.TrimPrefix(data, psbtMagic))
	var inputs uint64
	for i := uint64(0); i <= inputs; i++ {
		isGlobal := i == 0
		m, err := readPSBTMap(r, data)
		if err != nil {
			return 0, err
		}

		for _, field := range m {
			if string(field[0]) != txKey {
				continue
			}
			s := txScanner{rest: field[1]}
			n := s.scan(!isGlobal)
			if isGlobal {
				inputs = max(inputs, n)
			}
			if s.isShort {
				return 0, fmt.Errorf("%v: %w", psbtPlace{int(i), int(inputs)}, errPSBTCount)
			}
		}
	}
	return int(inputs), nil
}

// A txScanner walks through an encoded transaction without decoding it.
type txScanner struct {
	rest    []byte
	isShort bool // set once the transaction has ended too early or has a malformed count
}

// scan skips the transaction up to its lock time, and returns the number of inputs.
func (s *txScanner) scan(allowsWitness bool) (inputs uint64) {
	// The sizes of the fixed fields, in bytes.
	const (
		version  = 4
		marker   = 2 // with the flag
		outpoint = 36
		sequence = 4
		amount   = 8
	)

	s.skip(version)
	hasWitness := allowsWitness && bytes.HasPrefix(s.rest, []byte{wire.TxFlagMarker})
	if hasWitness {
		s.skip(marker)
	}

	inputs = s.count()
	s.skipScripts(inputs, outpoint, sequence)
	s.skipScripts(s.count(), amount, 0)
	for i := uint64(0); hasWitness && i < inputs && !s.isShort; i++ {
		s.skipScripts(s.count(), 0, 0)
	}
	return inputs
}

// skipScripts skips n byte strings, each with a fixed number of bytes before and after it.
func (s *txScanner) skipScripts(n, before, after uint64) {
	for ; n > 0 && !s.isShort; n-- {
		s.skip(before)
		s.skip(s.count())
		s.skip(after)
	}
}

func (s *txScanner) count() uint64 {
	r := bytes.NewReader(s.rest)
	n, err := wire.ReadVarInt(r, 0)
	s.rest = s.rest[len(s.rest)-r.Len():]
	s.isShort = s.isShort || err != nil
	return n
}

func (s *txScanner) skip(n uint64) {
	if n > uint64(len(s.rest)) {
		s.rest = nil
		s.isShort = true
		return
	}
	s.rest = s.rest[n:]
}
