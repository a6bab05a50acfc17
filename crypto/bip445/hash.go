package bip445

import (
	"encoding/binary"
	"slices"

	"github.com/frostfed/frostfed/crypto/internal/secp"
)

// All hash inputs are assembled in this file, since they're the part of the BIP that changes most between drafts.

var (
	tagAux       = secp.NewTag("BIP0445/aux")
	tagNonce     = secp.NewTag("BIP0445/nonce")
	tagNonceCoef = secp.NewTag("BIP0445/noncecoef")
	tagChallenge = secp.NewTag("BIP0340/challenge")
	// tagShareCheck is not part of the BIP; see checkPolynomial.
	tagShareCheck = secp.NewTag("frostfed/v1/bip445 share check")
)

// appendIDs appends the encoding of a signer set: the count followed by the sorted IDs, four bytes each.
func appendIDs(dst []byte, ids []int) []byte {
	sorted := slices.Sorted(slices.Values(ids))
	dst = binary.BigEndian.AppendUint32(dst, uint32(len(sorted)))
	for _, id := range sorted {
		dst = binary.BigEndian.AppendUint32(dst, uint32(id))
	}
	return dst
}

// nonceCoef returns b = H(u32(u)‖ids‖aggnonce‖xonly(Q)‖m). encodedIDs is the result of appendIDs.
func nonceCoef(encodedIDs []byte, aggnonce *[66]byte, xonlyPK *[32]byte, msg []byte) secp.Scalar {
	return secp.ReduceScalar(tagNonceCoef.Hash(encodedIDs, aggnonce[:], xonlyPK[:], msg))
}

// challenge returns e = H(xonly(R)‖xonly(Q)‖m), as in BIP 340.
func challenge(r, xonlyPK *[32]byte, msg []byte) secp.Scalar {
	return secp.ReduceScalar(tagChallenge.Hash(r[:], xonlyPK[:], msg))
}

// maskSecret returns secret XOR H[aux](rand).
func maskSecret(secret, rand *[32]byte) [32]byte {
	out := tagAux.Hash(rand[:])
	for i := range out {
		out[i] ^= secret[i]
	}
	return out
}

// nonceInput returns NonceGen's hash input, minus the final byte that selects one of the two nonces:
//
//	r ‖ u8‖signer_id ‖ u8‖pubshare ‖ u8‖xonly_pk ‖ 00 or 01‖u64‖m ‖ u32‖extra_in
//
// u8, u32 and u64 encode the length of the next field in 1, 4 and 8 bytes.
func nonceInput(r *[32]byte, in *NonceInput) []byte {
	// Reserve room for every field and the final byte. If the buffer had to grow, it would leave behind a copy of the
	// secret r that the caller couldn't clear.
	const maxFixedSize = 32 + (1 + 4) + (1 + PubShareSize) + (1 + 32) + (1 + 8) + 4
	buf := make([]byte, 0, maxFixedSize+len(in.Msg)+len(in.Extra)+1)
	buf = append(buf, r[:]...)

	if in.SignerID == nil {
		buf = append(buf, 0)
	} else {
		buf = append(buf, 4)
		buf = binary.BigEndian.AppendUint32(buf, uint32(*in.SignerID))
	}

	buf = append(buf, byte(len(in.PubShare)))
	buf = append(buf, in.PubShare...)
	buf = append(buf, byte(len(in.XonlyPK)))
	buf = append(buf, in.XonlyPK...)

	if in.Msg == nil {
		buf = append(buf, 0)
	} else {
		buf = append(buf, 1)
		buf = binary.BigEndian.AppendUint64(buf, uint64(len(in.Msg)))
		buf = append(buf, in.Msg...)
	}

	buf = binary.BigEndian.AppendUint32(buf, uint32(len(in.Extra)))
	return append(buf, in.Extra...)
}

// nonceScalar returns k_{c+1}, where c is 0 or 1. nonceInput reserves capacity for c, so append never copies the secret
// input.
func nonceScalar(input []byte, c byte) secp.Scalar {
	return tagNonce.Scalar(append(input, c))
}

// shareCheckSeed hashes all the inputs to checkPolynomial.
func shareCheckSeed(t int, threshPK []byte, pubshares [][]byte) [32]byte {
	buf := make([]byte, 0, 8+ThreshPKSize+len(pubshares)*(1+PubShareSize))
	buf = binary.BigEndian.AppendUint32(buf, uint32(t))
	buf = binary.BigEndian.AppendUint32(buf, uint32(len(pubshares)))
	buf = append(buf, threshPK...)
	for _, p := range pubshares {
		buf = append(buf, byte(len(p))) // 33, or 0 for an absent share
		buf = append(buf, p...)
	}
	return tagShareCheck.Hash(buf)
}

// shareCheckCoefficient returns the kth coefficient of checkPolynomial's random polynomial.
func shareCheckCoefficient(seed *[32]byte, k int) secp.Scalar {
	return secp.ReduceScalar(tagShareCheck.Hash(seed[:], binary.BigEndian.AppendUint32(nil, uint32(k))))
}
