package bitcoin

import (
	"bytes"
	"encoding/base64"
	"errors"
	"fmt"

	"github.com/btcsuite/btcd/psbt/v2"
	"github.com/btcsuite/btcd/wire/v2"
)

// MaxPSBT is the maximum size of a binary PSBT in bytes. A standard transaction has at most 1,738 key-path inputs, and
// wallets add about 200 bytes to each input, or the whole previous transaction.
const MaxPSBT = 4 << 20

// ErrPSBT means that a PSBT is invalid or unsupported.
var ErrPSBT = errors.New("bad PSBT")

// A PSBT is a decoded partially signed Bitcoin transaction of version 0 (BIP 174) or version 2 (BIP 370), with the
// Taproot fields of BIP 371. Its content is untrusted: decoding checks only that it is well-formed.
type PSBT struct{ packet *psbt.Packet }

// DecodePSBT reads a PSBT, binary or base64 (surrounding white space allowed).
// Errors are ErrPSBT and ErrTx.
func DecodePSBT(data []byte) (*PSBT, error) {
	data, err := binaryPSBT(data)
	if err != nil {
		return nil, err
	}
	if hasTooManyFields(data) {
		return nil, fmt.Errorf("%w: %w", ErrPSBT, errPSBTFields)
	}
	if data, err = psbtVersion0(data); err == nil {
		err = checkPSBTCounts(data)
	}
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrPSBT, err)
	}
	r := bytes.NewReader(data)
	packet, err := psbt.NewFromRawBytes(r, false)
	if err == nil {
		err = notVersion0(packet)
	}
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrPSBT, err)
	}
	if r.Len() != 0 {
		return nil, fmt.Errorf("%w: %d bytes after its end", ErrPSBT, r.Len())
	}
	if packet.UnsignedTx.SerializeSizeStripped() > MaxTxSize {
		return nil, fmt.Errorf("%w: %d bytes, nodes relay at most %d",
			ErrTx, packet.UnsignedTx.SerializeSizeStripped(), MaxTxSize)
	}
	return &PSBT{packet}, checkUnsigned(packet.UnsignedTx)
}

// binaryPSBT decodes base64, if data is not binary already.
func binaryPSBT(data []byte) ([]byte, error) {
	if len(data) > base64.StdEncoding.EncodedLen(MaxPSBT) {
		return nil, fmt.Errorf("%w: larger than %d bytes", ErrPSBT, MaxPSBT)
	}
	if !bytes.HasPrefix(data, psbtMagic) {
		text := bytes.TrimSpace(data)
		binary := make([]byte, base64.StdEncoding.DecodedLen(len(text)))
		n, err := base64.StdEncoding.Strict().Decode(binary, text)
		if err != nil {
			return nil, fmt.Errorf("%w: neither binary nor base64", ErrPSBT)
		}
		data = binary[:n]
	}
	if len(data) > MaxPSBT {
		return nil, fmt.Errorf("%w: larger than %d bytes", ErrPSBT, MaxPSBT)
	}
	return data, nil
}

// Bytes returns the PSBT in the binary format of version 0.
func (p *PSBT) Bytes() ([]byte, error) {
	var b bytes.Buffer
	err := p.packet.Serialize(&b)
	return b.Bytes(), err
}

// Tx returns the unsigned transaction, which the caller must not modify.
func (p *PSBT) Tx() *wire.MsgTx { return p.packet.UnsignedTx }

// Spent returns the output that an input spends according to the PSBT, or nil if the PSBT does not contain that output.
func (p *PSBT) Spent(input int) *wire.TxOut {
	in, op := p.packet.Inputs[input], p.Tx().TxIn[input].PreviousOutPoint
	tx := in.NonWitnessUtxo
	if in.WitnessUtxo == nil && tx != nil && int(op.Index) < len(tx.TxOut) && tx.TxHash() == op.Hash {
		return tx.TxOut[op.Index]
	}
	return in.WitnessUtxo
}

func equalOutputs(a, b *wire.TxOut) bool {
	return a.Value == b.Value && bytes.Equal(a.PkScript, b.PkScript)
}

// Extract returns the signed transaction of a fully signed PSBT, after the script engine has verified every input. All
// inputs must be Taproot key-path spends with SIGHASH_DEFAULT. The spent outputs are taken from the PSBT itself, which
// is safe because each signature commits to all of them. Errors wrap [ErrPSBT] or [ErrTx], or are a *[SignatureError].
func (p *PSBT) Extract() (*wire.MsgTx, error) {
	var signatures [][64]byte
	var prevouts []*wire.TxOut
	for i, in := range p.packet.Inputs {
		if in.WitnessUtxo == nil {
			return nil, fmt.Errorf("%w: input %d lacks the output that it spends", ErrPSBT, i)
		}
		prevouts = append(prevouts, in.WitnessUtxo)
		sig := in.TaprootKeySpendSig
		if w := in.FinalScriptWitness; len(w) == 66 && w[0] == 1 && w[1] == 64 {
			sig = w[2:] // one element of 64 bytes
		} else if w != nil {
			return nil, fmt.Errorf("%w: input %d has a witness that is not one 64-byte signature", ErrPSBT, i)
		}
		if len(sig) != 64 {
			return nil, fmt.Errorf("%w: input %d has no 64-byte signature", ErrPSBT, i)
		}
		signatures = append(signatures, [64]byte(sig))
	}
	return finish(p.packet.UnsignedTx, prevouts, signatures)
}
