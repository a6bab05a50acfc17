package consensus

import (
	"github.com/frostfed/frostfed/internal/base/codec"
	"github.com/frostfed/frostfed/protocols"
)

// VerifyProof reports whether a quorum of the given committee precommitted the entry in proof for this slot
// (spec consensus-4). The returned entry aliases proof. The caller doesn't have to be a member.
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

// ProofEntry returns the entry in a proof without verifying its certificate, or false if the proof is malformed. The
// entry aliases proof.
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

// hasQuorum reports whether x's certificate consists of votes from exactly a quorum of n members. It calls signed to
// verify each vote.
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
