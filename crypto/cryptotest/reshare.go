package cryptotest

import (
	"crypto/sha256"
	"encoding/binary"
	"slices"

	"github.com/frostfed/frostfed/crypto/internal/secp"
	"github.com/frostfed/frostfed/crypto/reshare"
)

// These tags duplicate the ones package reshare uses to derive a dealing's encryption nonce and prove that the dealer
// knows it.
var (
	tagSeed      = secp.NewTag("frostfed/v1/reshare seed")
	tagNonce     = secp.NewTag("frostfed/v1/reshare nonce")
	reshareProof = secp.NewSchnorr("frostfed/v1/reshare nonce pok")
)

// Spoil returns a copy of the dealer's own honest dealing, with a bad share of the last key for the receiver victim.
// The copy passes all public checks, so only the victim can detect it. Spoil works for every suite.
func Spoil(session *reshare.Session, dealer int, hostSecret, dealing []byte, victim int) ([]byte, error) {
	end := len(dealing) - session.EncryptionSize()
	body := slices.Clone(dealing[:end-secp.SignatureSize])
	ciphertexts := body[len(body)-secp.ScalarSize*len(session.Receivers()):]
	clear(ciphertexts[secp.ScalarSize*victim:][:secp.ScalarSize]) // zero is a valid scalar in every suite

	// The proof of knowledge covers the shares, so regenerate it with the nonce that Deal derived.
	id := session.ID()
	hash := sha256.Sum256(body)
	seed := tagSeed.Hash(hostSecret, id[:])
	message := slices.Concat(id[:], binary.BigEndian.AppendUint32(nil, uint32(dealer)), hash[:])
	proof, err := reshareProof.Sign(secp.ReduceScalar(tagNonce.Hash(seed[:])), message, [32]byte{})
	return slices.Concat(body, proof[:], dealing[end:]), err
}
