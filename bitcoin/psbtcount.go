package bitcoin

import (
	"bytes"
	"errors"
	"fmt"

	"github.com/btcsuite/btcd/psbt/v2"
	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin/internal/txscan"
)

// btcd preallocates a transaction's inputs, outputs and witnesses from the counts it reads, before reading the
// elements. A 60-byte PSBT could make it allocate 140 MiB, so we check the counts first.

var errPSBTCount = errors.New("truncated transaction")

// checkPSBTCounts returns the number of inputs in a version 0 PSBT. It returns an error if a transaction in the PSBT
// has fewer elements than it claims, or if the input maps are truncated.
func checkPSBTCounts(data []byte) (int, error) {
	r := bytes.NewReader(bytes.TrimPrefix(data, psbtMagic))

	// The global map holds the unsigned transaction, which determines how many input maps follow.
	global, err := readPSBTMap(r, data)
	if err != nil {
		return 0, err
	}
	inputs := 0
	for _, tx := range global.values(globalUnsignedTx) {
		s := txscan.Scanner{Rest: tx}
		count := s.Tx(wire.BaseEncoding)
		if s.IsShort {
			return 0, fmt.Errorf("%v: %w", psbtPlace{index: 0}, errPSBTCount)
		}
		inputs = max(inputs, int(count))
	}

	// Each input map may contain that input's previous transaction.
	for i := range inputs {
		input, err := readPSBTMap(r, data)
		if err != nil {
			return 0, err
		}
		for _, tx := range input.values(byte(psbt.NonWitnessUtxoType)) {
			s := txscan.Scanner{Rest: tx}
			s.Tx(wire.WitnessEncoding)
			if s.IsShort {
				return 0, fmt.Errorf("%v: %w", psbtPlace{index: 1 + i, inputs: inputs}, errPSBTCount)
			}
		}
	}
	return inputs, nil
}

// values returns the values of the fields whose key is the single byte kind. A malformed map may have several.
func (m psbtMap) values(kind byte) [][]byte {
	var values [][]byte
	for _, pair := range m {
		if bytes.Equal(pair.key, []byte{kind}) {
			values = append(values, pair.value)
		}
	}
	return values
}
