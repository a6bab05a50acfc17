package server

import (
	"bytes"
	"context"

	"github.com/btcsuite/btcd/psbt/v2"
	"github.com/btcsuite/btcd/wire/v2"

	pb "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/modules/signer"
)

// maxChangeChecks limits how many PSBT outputs we derive a key for, since a proposer can label thousands as change.
const maxChangeChecks = 32

// maxOwnAddresses is the number of addresses per branch that count as the key's own. It matches the range that a rescue
// scans by default (spec rescue-1).
const maxOwnAddresses = 2000

// decodedRequest converts a signing request, including what this member decoded from its payload.
func (s *service) decodedRequest(ctx context.Context, status signer.Status) (*pb.SigningRequest, error) {
	conv, err := s.readConverter(ctx)
	if err != nil {
		return nil, err
	}
	out := conv.signingRequest(status)
	if status.Decoded != nil {
		// The error is safe to ignore. Without a network in the charter, PSBTs aren't decoded, so we won't need to
		// encode any addresses (spec signer-12).
		network, _ := bitcoin.ParseNetwork(s.member.Charter.Network)
		out.Decoded, err = decodedPayload(network, status.Payload, status.Decoded)
	}
	return out, err
}

func decodedPayload(network bitcoin.Network, payload signer.Payload, d *signer.Decoded) (*pb.DecodedPayload, error) {
	out := &pb.DecodedPayload{PublicKey: d.SigningKey, Digest: d.Digest[:]}
	if payload.Kind != signer.PSBT {
		return out, nil
	}

	packet, err := payload.Packet()
	if err != nil {
		return nil, err
	}
	root, err := bitcoin.NewRoot(bitcoin.PublicKey(d.Key.Public), d.Key.ChainCode)
	if err != nil {
		return nil, err
	}

	tx := packet.UnsignedTx
	out.Txid = tx.TxID()
	out.TxVersion = uint32(tx.Version)
	out.LockTime = tx.LockTime
	out.FeeSat = int64(bitcoin.CommittedFee(packet, d.Slots))

	input := func(i int, spent wire.TxOut) *pb.DecodedPayload_Input {
		return &pb.DecodedPayload_Input{
			Index:     int32(i),
			Outpoint:  tx.TxIn[i].PreviousOutPoint.String(),
			Sequence:  tx.TxIn[i].Sequence,
			AmountSat: spent.Value,
			Script:    spent.PkScript,
		}
	}
	for _, slot := range d.Slots {
		in := input(slot.Input, slot.Spent)
		in.Path = slot.Path
		in.Leaf = slot.Leaf
		in.SighashType = uint32(slot.SighashType)
		out.Inputs = append(out.Inputs, in)
	}
	for _, other := range bitcoin.OtherInputs(packet, d.Slots) {
		out.OtherInputs = append(out.OtherInputs, input(other.Input, other.Spent))
	}

	checks := 0
	for i, o := range tx.TxOut {
		address, _ := bitcoin.EncodeAddress(network, o.PkScript) // empty if the script has no address
		output := &pb.DecodedPayload_Output{Address: address, Script: o.PkScript, AmountSat: o.Value}
		if claims := packet.Outputs[i].TaprootBip32Derivation; len(claims) > 0 && checks < maxChangeChecks {
			output.OwnPath = ownPath(root, claims[0], o.PkScript)
			checks++
		}
		out.Outputs = append(out.Outputs, output)
	}
	return out, nil
}

// ownPath verifies a PSBT's claim that an output is change. The proposer could label any output as change, so we
// rederive the address and compare it with the script. ownPath returns the branch and index, or nil if the claim is
// false or outside the range that a rescue scans by default.
func ownPath(root bitcoin.Root, claim *psbt.TaprootBip32Derivation, script []byte) []uint32 {
	path := claim.Bip32Path[max(0, len(claim.Bip32Path)-2):] // branch and index
	if len(path) != 2 {
		return nil
	}
	branch, index := path[0], path[1]
	if branch > uint32(bitcoin.Change) || index >= maxOwnAddresses {
		return nil
	}

	key, err := root.Derive(path)
	if err != nil {
		return nil
	}
	key, err = key.Taproot(nil)
	if err != nil || !bytes.Equal(key.Script(), script) {
		return nil
	}
	return path
}
