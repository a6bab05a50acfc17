package bitcoin

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"slices"

	"github.com/btcsuite/btcd/psbt/v2"
	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin/internal/txscan"
)

// btcd's decoder rejects some harmless fields, misreads others, and doesn't report where it failed. We strip those
// fields before passing it the PSBT, and add them back to the result.

// A psbtPlace identifies a map within a PSBT. The global map has index 0, followed by the inputs and then the outputs.
type psbtPlace struct{ index, inputs int }

func (p psbtPlace) isInput() bool { return p.index > 0 && p.index <= p.inputs }

func (p psbtPlace) String() string {
	switch {
	case p.index == 0:
		return "global map"
	case p.isInput():
		return fmt.Sprint("input ", p.index-1)
	}
	return fmt.Sprint("output ", p.index-1-p.inputs)
}

// A psbtField is a PSBT key-value pair and the map it belongs to.
type psbtField struct {
	place      psbtPlace
	key, value []byte
}

// readPacket decodes a version 0 PSBT.
func readPacket(data []byte) (*psbt.Packet, error) {
	inputs, err := checkPSBTCounts(data)
	if err != nil {
		return nil, err
	}
	data, withheld, err := withholdFields(data, inputs)
	if err != nil {
		return nil, err
	}

	r := bytes.NewReader(data)
	packet, err := psbt.NewFromRawBytes(r, false) // binary, not base64
	if err != nil {
		return nil, fmt.Errorf("%s: %w", locateField(data, inputs, r.Len()), err)
	}
	if r.Len() != 0 {
		return nil, fmt.Errorf("%d trailing bytes", r.Len())
	}

	for _, f := range withheld {
		if err := f.putInto(packet); err != nil {
			return nil, err
		}
	}
	return packet, checkVersion0Fields(packet)
}

// withholdFields splits data into the PSBT to pass to btcd and the fields btcd must not see. It rejects duplicate keys,
// because another decoder might pick the other value.
func withholdFields(data []byte, inputs int) (rest []byte, withheld []psbtField, err error) {
	out := bytes.NewBuffer(slices.Clone(psbtMagic))
	r := bytes.NewReader(data[len(psbtMagic):])
	for place := (psbtPlace{0, inputs}); r.Len() > 0; place.index++ {
		m, err := readPSBTMap(r, data)
		if err != nil {
			return nil, nil, fmt.Errorf("%v: %w", place, err)
		}

		kept := m[:0]
		seen := make(map[string]bool)
		for _, pair := range m {
			f := psbtField{place: place, key: pair.key, value: pair.value}
			switch {
			case seen[string(f.key)]:
				return nil, nil, fmt.Errorf("%v: duplicate field %#x", place, f.key[0])
			case f.isWithheld():
				withheld = append(withheld, f)
			case place.index == 0 && isUnsignedTx(pair):
				kept = slices.Insert(kept, 0, pair) // BIP 174 allows any order, but btcd does not
			default:
				kept = append(kept, pair)
			}
			seen[string(f.key)] = true
		}
		kept.write(out)
	}
	return out.Bytes(), withheld, nil
}

func isUnsignedTx(pair psbtPair) bool { return bytes.Equal(pair.key, []byte{globalUnsignedTx}) }

func (f psbtField) isSpentOutput() bool {
	return f.place.isInput() && bytes.Equal(f.key, []byte{byte(psbt.WitnessUtxoType)})
}

// isWithheld reports whether btcd's decoder could reject or misread the field.
func (f psbtField) isWithheld() bool {
	const (
		xpubSize      = 78
		firstWideType = 0xfd // types are compact sizes, which are multibyte from this prefix up
	)

	if f.place.index == 0 && f.key[0] == byte(psbt.XPubType) {
		// Some wallets write xpubs whose depth doesn't match their path. Signatures don't depend on xpubs.
		if len(f.key) != 1+xpubSize {
			return true
		}
		_, err := psbt.ReadXPub(slices.Clone(f.key[1:]), f.value) // it appends to its argument
		return err != nil
	}

	// btcd truncates types to one byte, so a validator could see an unknown field as an amount or sighash type. It also
	// assumes that a spent output's script is 1 to 252 bytes long.
	return f.key[0] >= firstWideType || f.isSpentOutput()
}

// putInto adds a withheld field to the decoded PSBT.
func (f psbtField) putInto(packet *psbt.Packet) error {
	unknowns := &packet.Unknowns
	i := f.place.index - 1 // the position among the inputs and then the outputs
	switch {
	case f.isSpentOutput():
		s := txscan.Scanner{Rest: f.value}
		s.Skip(8) // the amount
		size := s.Count()
		if s.IsShort || size != uint64(len(s.Rest)) {
			return fmt.Errorf("%v: field %#x is not an output", f.place, f.key[0])
		}
		packet.Inputs[i].WitnessUtxo = wire.NewTxOut(int64(binary.LittleEndian.Uint64(f.value)), bytes.Clone(s.Rest))
		return nil
	case f.place.isInput():
		unknowns = &packet.Inputs[i].Unknowns
	case i >= 0:
		unknowns = &packet.Outputs[i-f.place.inputs].Unknowns
	}
	*unknowns = append(*unknowns, &psbt.Unknown{Key: bytes.Clone(f.key), Value: bytes.Clone(f.value)})
	return nil
}

// locateField describes the field where a decoder stopped, given the number of bytes it left unread.
func locateField(data []byte, inputs, unread int) string {
	r := bytes.NewReader(data[len(psbtMagic):])
	for place := (psbtPlace{0, inputs}); ; place.index++ {
		left := r.Len()
		m, err := readPSBTMap(r, data)
		if err != nil {
			return place.String()
		}
		for _, pair := range m {
			left -= varBytesSize(pair.key) + varBytesSize(pair.value)
			if left <= unread {
				return fmt.Sprintf("%v: field %#x", place, pair.key[0])
			}
		}
	}
}

// varBytesSize returns the size of b with its length prefix.
func varBytesSize(b []byte) int { return wire.VarIntSerializeSize(uint64(len(b))) + len(b) }
