package bitcoin

import (
	"bytes"
	"encoding/base64"
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/btcsuite/btcd/psbt/v2"
	"github.com/btcsuite/btcd/txscript/v2"
	"github.com/btcsuite/btcd/wire/v2"
)

// MaxPSBT is the maximum size of a binary PSBT in bytes. A standard transaction has at most 1,738 key-path inputs, and
// wallets add about 200 bytes to each input, or the whole previous transaction.
const MaxPSBT = 4 << 20

// Errors for an invalid or unsupported PSBT.
var (
	ErrPSBT        = errors.New("bad PSBT")
	ErrSighashType = errors.New("sighash type is neither SIGHASH_DEFAULT nor SIGHASH_ALL")
)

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
		return nil, fmt.Errorf("%w: %d bytes, nodes relay at most %d", ErrTx, packet.UnsignedTx.SerializeSizeStripped(), MaxTxSize)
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
	if tx := in.NonWitnessUtxo; in.WitnessUtxo == nil && tx != nil && int(op.Index) < len(tx.TxOut) && tx.TxHash() == op.Hash {
		return tx.TxOut[op.Index]
	}
	return in.WitnessUtxo
}

// Spend maps the PSBT to our own coins, as NewSpend does, and refuses one that
// says otherwise: its author would believe another fee than the one paid. Errors
// are those of NewSpend, ErrPSBT and ErrSighashType.
func (p *PSBT) Spend(key Key, coin func(wire.OutPoint) (Coin, bool), own func(script []byte) (Path, bool)) (*Spend, error) {
	s, err := NewSpend(key, p.packet.UnsignedTx, coin, own)
	if err != nil {
		return nil, err
	}
	prevouts := s.Prevouts()
	for i, in := range p.packet.Inputs {
		switch {
		// Under Taproot both sign the same: all inputs and all outputs.
		case in.SighashType != txscript.SigHashDefault && in.SighashType != txscript.SigHashAll:
			return nil, fmt.Errorf("%w: input %d asks for %#x", ErrSighashType, i, uint32(in.SighashType))
		case in.TaprootKeySpendSig != nil || in.FinalScriptWitness != nil || in.FinalScriptSig != nil || len(in.PartialSigs) > 0:
			return nil, fmt.Errorf("%w: input %d is signed already", ErrPSBT, i)
		case in.TaprootMerkleRoot != nil || len(in.TaprootLeafScript) > 0 || len(in.TaprootScriptSpendSig) > 0:
			return nil, fmt.Errorf("%w: input %d claims a script path, our coins have none", ErrPSBT, i)
		case in.WitnessUtxo != nil && !equalOutputs(in.WitnessUtxo, prevouts[i]):
			return nil, fmt.Errorf("%w: input %d claims another amount or script than our coin has", ErrPSBT, i)
		}
	}
	return s, nil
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
			return nil, fmt.Errorf("%w: input %d does not say what it spends", ErrPSBT, i)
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

// PSBT writes s for other software, in binary: unsigned if signatures is nil,
// else finished, and then the signatures are verified first as Finish does. It
// carries WITNESS_UTXO and, while unsigned, TAP_INTERNAL_KEY and
// TAP_BIP32_DERIVATION of inputs and of outputs to ourselves.
func (s *Spend) PSBT(signatures [][64]byte) ([]byte, error) {
	if signatures != nil {
		if _, err := s.Finish(signatures); err != nil {
			return nil, err
		}
	}
	packet, err := psbt.NewFromUnsignedTx(s.Tx)
	if err != nil {
		return nil, fmt.Errorf("write PSBT: %w", err)
	}
	for i, prevout := range s.Prevouts() {
		in := &packet.Inputs[i]
		in.WitnessUtxo = prevout
		if signatures != nil {
			in.FinalScriptWitness = append([]byte{1, 64}, signatures[i][:]...)
		} else if foreign {
			in.TaprootInternalKey = s.Inputs[i].Derived.InternalKey[:]
			in.TaprootBip32Derivation = s.derivation(&s.Inputs[i].Derived)
		}
	}
	for i, own := range s.Own {
		if own != nil && signatures == nil && foreign {
			packet.Outputs[i].TaprootInternalKey = own.InternalKey[:]
			packet.Outputs[i].TaprootBip32Derivation = s.derivation(own)
		}
	}
	var b bytes.Buffer
	if err := packet.Serialize(&b); err != nil {
		return nil, fmt.Errorf("write PSBT: %w", err)
	}
	return b.Bytes(), nil
}

func (s *Spend) derivation(d *Derived) []*psbt.TaprootBip32Derivation {
	fingerprint := s.key.Fingerprint()
	return []*psbt.TaprootBip32Derivation{{
		XOnlyPubKey:          d.InternalKey[:],
		MasterKeyFingerprint: binary.LittleEndian.Uint32(fingerprint[:]),
		Bip32Path:            []uint32{uint32(d.Path.Branch), d.Path.Index},
	}}
}

// LeafSignature returns the signature of an x-only key by which the first input spends
// a script path, from TAP_SCRIPT_SIG or, once finalized, from the witness, whose first
// element it must be. It is not verified.
func (p *PSBT) LeafSignature(key, leaf [32]byte) ([]byte, bool) {
	in := &p.packet.Inputs[0]
	for _, sig := range in.TaprootScriptSpendSig {
		if bytes.Equal(sig.XOnlyPubKey, key[:]) && bytes.Equal(sig.LeafHash, leaf[:]) && sig.SigHash == txscript.SigHashDefault {
			return sig.Signature, true
		}
	}
	// Signature, script, control block: count, then a length before each.
	if w := in.FinalScriptWitness; len(w) > 66 && w[0] == 3 && w[1] == 64 {
		return w[2:66], true
	}
	return nil, false
}
