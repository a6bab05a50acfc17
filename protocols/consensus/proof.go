package consensus

import (
	"github.com/frostfed/frostfed/internal/base/codec"
	"github.com/frostfed/frostfed/protocols"
)

// VerifyProof reports whether a quorum of members precommitted the entry in proof for this slot, in the given committee
// (A4). The returned entry shares its bytes with proof. The caller need not be a member.
func VerifyProof(
	committeeID [32]byte, members []protocols.NodeID, verify protocols.Verify, slot uint64, proof []byte,
) (entry []byte, ok bool) {
	x := decodeProof(proof)
	signed := func(i int, v vote) bool { return v.signedBy(committeeID, members[i], verify) }
	if x == nil || !x.hasQuorum(len(members), kindPrecommit, slot, signed) {
		return nil, false
	}
	return x.data, true
}

// ProofEntry returns the entry in a proof without verifying the certificate, or false if the proof does not decode.
// The entry shares its bytes with proof.
func ProofEntry(proof []byte) (entry []byte, ok bool) {
	x := decodeProof(proof)
	if x == nil {
		return nil, false
	}
	return x.data, true
}

func encodeProof(x *entry) []byte { return codec.Write(x.layout) }

// decodeProof returns nil unless proof is an entry with a certificate.
func decodeProof(proof []byte) *entry {
	x := new(entry)
	if !codec.Read(proof, x.layout) || !x.certified() {
		return nil
	}
	return x
}

// hasQuorum reports whether the certificate of x consists of votes by exactly a quorum of n members. It asks signed
// whether each vote is genuine.
func (x *entry) hasQuorum(n int, kind kind, slot uint64, signed func(member int, v vote) bool) bool {
	if x.signers.Len() != protocols.Threshold(n) {
		return false
	}

	sigs := x.sigs
	for i := range protocols.MaxMembers {
		if !x.signers.Has(i) {
			continue
		}
		v := vote{kind: kind, slot: slot, round: x.round, hash: x.hash, sig: [SignatureSize]byte(sigs)}
		if i >= n || !signed(i, v) {
			return false
		}
		sigs = sigs[SignatureSize:]
	}
	return true
}
