package server

import (
	"context"

	"github.com/btcsuite/btcd/wire/v2"

	pb "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/modules/signer"
)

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
	if fee, ok := bitcoin.CommittedFee(packet, d.Slots); ok {
		out.FeeSat = int64(fee)
	}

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

	ownPaths := root.OwnPaths(packet)
	for i, o := range tx.TxOut {
		address, _ := bitcoin.EncodeAddress(network, o.PkScript) // empty if the script has no address
		output := &pb.DecodedPayload_Output{Address: address, Script: o.PkScript, AmountSat: o.Value}
		output.OwnPath = ownPaths[i]
		out.Outputs = append(out.Outputs, output)
	}
	return out, nil
}
