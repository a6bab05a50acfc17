package server

import (
	"bytes"
	"context"

	"github.com/btcsuite/btcd/psbt/v2"

	pb "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/modules/signer"
)

// maxChangeChecks bounds the outputs of a PSBT for which a key is derived. A proposer can claim thousands as change.
const maxChangeChecks = 32

// decodedRequest converts a request together with what this member has computed from its payload.
func (s *service) decodedRequest(ctx context.Context, status signer.Status) (*pb.SigningRequest, error) {
	r, err := s.roster(ctx)
	if err != nil {
		return nil, err
	}
	out := r.signingRequest(status)
	if status.Decoded != nil {
		// The roster has no network without a treasury. An unknown network leaves the addresses empty.
		r.network, _ = bitcoin.ParseNetwork(s.member.Charter.Network)
		out.Decoded, err = r.decodedPayload(status.Payload, status.Decoded)
	}
	return out, err
}

func (r roster) decodedPayload(payload signer.Payload, d *signer.Decoded) (*pb.DecodedPayload, error) {
	out := &pb.DecodedPayload{PublicKey: d.SigningKey}
	if payload.Kind != signer.PSBT {
		return out, nil
	}
	packet, err := payload.Packet()
	if err != nil {
		return nil, err
	}
	root, err := bitcoin.NewRoot([33]byte(d.Key.Public), d.Key.ChainCode)
	if err != nil {
		return nil, err
	}
	tx := packet.UnsignedTx
	out.InputCount, out.LockTime = int32(len(tx.TxIn)), tx.LockTime
	out.FeeSat = int64(bitcoin.CommittedFee(packet, d.Slots))
	for _, slot := range d.Slots {
		out.Inputs = append(out.Inputs, &pb.DecodedPayload_Input{
			Index: int32(slot.Input), Outpoint: tx.TxIn[slot.Input].PreviousOutPoint.String(),
			AmountSat: slot.Spent.Value, Path: slot.Path, Leaf: slot.Leaf, SighashType: uint32(slot.SighashType),
		})
	}
	checks := 0
	for i, o := range tx.TxOut {
		output := &pb.DecodedPayload_Output{Address: r.address(o.PkScript), Script: o.PkScript, AmountSat: o.Value}
		if claims := packet.Outputs[i].TaprootBip32Derivation; len(claims) > 0 && checks < maxChangeChecks {
			output.OwnPath = ownPath(root, claims[0], o.PkScript)
			checks++
		}
		out.Outputs = append(out.Outputs, output)
	}
	return out, nil
}

// ownPath returns the path of the descriptor's address that a derivation claims, if that address has the script.
func ownPath(root bitcoin.Root, claim *psbt.TaprootBip32Derivation, script []byte) []uint32 {
	path := claim.Bip32Path[max(0, len(claim.Bip32Path)-2):]
	if len(path) != 2 || path[0] > 1 {
		return nil
	}
	key, err := root.Derive(path)
	if err == nil {
		key, err = key.Taproot(nil)
	}
	if err != nil || !bytes.Equal(key.Script(), script) {
		return nil
	}
	return path
}
