package bitcoin

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"slices"

	"github.com/btcsuite/btcd/psbt/v2"
	"github.com/btcsuite/btcd/wire/v2"
)

// btcd's decoder refuses some harmless fields, misreads others, and does not say where it has failed. So it gets a PSBT
// without those fields, and they are put into its result afterwards.

// A psbtPlace identifies a map of a PSBT. The global map has index 0, and the inputs and then the outputs follow it.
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

// A psbtField is one key-value pair of a PSBT, with the map that it belongs to.
type psbtField struct {
	place      psbtPlace
	key, value []byte
}

// readPacket decodes a PSBT of version 0.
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
	const isBase64 = false
	packet, err := psbt.NewFromRawBytes(r, isBase64)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", locateField(data, inputs, r.Len()), err)
	}
	if r.Len() != 0 {
		return nil, fmt.Errorf("%d bytes after its end", r.Len())
	}

	for _, f := range withheld {
		if err := f.putInto(packet); err != nil {
			return nil, err
		}
	}
	return packet, checkVersion0Fields(packet)
}

// withholdFields separates the PSBT that btcd gets from the fields that it must not see. It refuses repeated keys,
// because another decoder could choose the other value.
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
				return nil, nil, fmt.Errorf("%v: field %#x is repeated", place, f.key[0])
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

// isWithheld reports whether btcd's decoder could refuse or misread the field.
func (f psbtField) isWithheld() bool {
	const (
		xpubSize      = 78
		firstWideType = 0xfd // a type is a compact size, which takes several bytes from this prefix on
	)

	if f.place.index == 0 && f.key[0] == byte(psbt.XPubType) {
		// Wallets write xpubs whose depth does not fit their path. No signature depends on an xpub.
		if len(f.key) != 1+xpubSize {
			return true
		}
		_, err := psbt.ReadXPub(slices.Clone(f.key[1:]), f.value) // it appends to its argument
		return err != nil
	}

	// btcd cuts a type to one byte, so an unknown field could reach a validator as an amount or a sighash type. It also
	// assumes that a spent output's script has 1 to 252 bytes.
	return f.key[0] >= firstWideType || f.isSpentOutput()
}

// putInto adds a withheld field to the decoded PSBT.
func (f psbtField) putInto(packet *psbt.Packet) error {
	unknowns := &packet.Unknowns
	i := f.place.index - 1 // the position among the inputs and then the outputs
	switch {
	case f.isSpentOutput():
		s := txScanner{rest: f.value}
		s.skip(8) // the amount
		size := s.count()
		if s.isShort || size != uint64(len(s.rest)) {
			return fmt.Errorf("%v: field %#x is not an output", f.place, f.key[0])
		}
		packet.Inputs[i].WitnessUtxo = wire.NewTxOut(int64(binary.LittleEndian.Uint64(f.value)), bytes.Clone(s.rest))
		return nil
	case f.place.isInput():
		unknowns = &packet.Inputs[i].Unknowns
	case i >= 0:
		unknowns = &packet.Outputs[i-f.place.inputs].Unknowns
	}
	*unknowns = append(*unknowns, &psbt.Unknown{Key: bytes.Clone(f.key), Value: bytes.Clone(f.value)})
	return nil
}

// locateField names the field in which a decoder has stopped, given the number of bytes that it has left unread.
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
