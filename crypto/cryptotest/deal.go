package cryptotest

import (
	"crypto/sha256"
	"encoding/binary"
	"slices"

	"github.com/frostfed/frostfed/crypto/chilldkg"
	"github.com/frostfed/frostfed/crypto/internal/secp"
)

// These tags duplicate the ones package chilldkg uses to derive a dealing's encryption nonce and prove that the dealer
// knows it.
var (
	seedTag     = secp.NewTag("BIP DKG/encpedpop seed")
	nonceTag    = secp.NewTag("BIP DKG/encpedpop secnonce")
	proofAuxTag = secp.NewTag("frostfed/v1/nonce pok aux")
	nonceProof  = secp.NewSchnorr("frostfed/v1/nonce pok")
)

const proofSize = 64

// Deal is like [chilldkg.SessionParams.Deal] and returns the same errors, but participants for which victim returns
// true get shares that don't match the commitments. The rest of the dealing is valid, so only a victim can detect the
// fault.
func Deal(
	hostseckey []byte, params *chilldkg.SessionParams, session chilldkg.SessionID, random []byte,
	victim func(id int) bool,
) ([]byte, error) {
	dealing, err := params.Deal(hostseckey, session, random)
	if err != nil {
		return nil, err
	}
	public, err := chilldkg.HostPubkeyGen(hostseckey)
	if err != nil {
		return nil, err
	}
	self, _ := params.Index(public) // params.Deal already checked that the key belongs to a participant

	message := dealing[:len(dealing)-proofSize]
	shares := message[len(message)-secp.ScalarSize*params.N():]
	context := binary.BigEndian.AppendUint32(nil, uint32(params.T()))
	for i := range params.N() {
		host := params.HostPubkey(i)
		context = append(context, host[:]...)
		if i == self || !victim(i) {
			continue
		}
		c := shares[secp.ScalarSize*i:][:secp.ScalarSize]
		share, err := secp.ParseScalar(c)
		if err != nil {
			return nil, err
		}
		// Each dealer adds a positive number, so errors from several dealers can't cancel out in the sum.
		wrong := share.Add(secp.ScalarFromUint(uint64(self + 1))).Bytes()
		copy(c, wrong[:])
	}

	// The proof of knowledge covers the shares, so regenerate it with the nonce that params.Deal derived.
	seed := seedTag.Hash(hostseckey, random, context)
	nonce, err := secp.ScalarFromHash(new(nonceTag.Hash(seed[:])))
	if err != nil {
		return nil, err
	}
	hash := sha256.Sum256(message)
	signed := slices.Concat(session[:], binary.BigEndian.AppendUint32(nil, uint32(self)), hash[:])
	proof, err := nonceProof.Sign(nonce, signed, proofAuxTag.Hash(seed[:]))
	return append(message, proof[:]...), err
}
