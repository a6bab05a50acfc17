// Package cheat deals key shares that do not fit, so that tests and demonstrations can show that the others cope. No part
// of a signer imports it.
package cheat

import (
	"crypto/sha256"
	"encoding/binary"
	"slices"

	"github.com/frostfed/frostfed/crypto/chilldkg"
	"github.com/frostfed/frostfed/crypto/internal/secp"
)

// As in package chilldkg, which derives the encryption nonce of a dealing and proves that the dealer knows it.
var (
	seedTag     = secp.NewTag("BIP DKG/encpedpop seed")
	nonceTag    = secp.NewTag("BIP DKG/encpedpop secnonce")
	proofAuxTag = secp.NewTag("frostfed/v1/nonce pok aux")
	nonceProof  = secp.NewSchnorr("frostfed/v1/nonce pok")
)

const proofSize = 64

// Deal is SessionParams.Deal by a faulty participant: the shares of the victims, given by ID, do not fit the
// commitments, and all else is right. Nobody but a victim can see it before the victim complains. Errors are those of
// SessionParams.Deal.
func Deal(hostseckey []byte, params *chilldkg.SessionParams, session chilldkg.SessionID, random []byte, victim func(id int) bool) ([]byte, error) {
	dealing, err := params.Deal(hostseckey, session, random)
	if err != nil {
		return nil, err
	}
	public, err := chilldkg.HostPubkeyGen(hostseckey)
	if err != nil {
		return nil, err
	}
	self, _ := params.Index(public) // Deal found it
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
		wrong := share.Add(secp.ScalarFromUint(uint64(self + 1))).Bytes() // two dealers' errors must not cancel
		copy(c, wrong[:])
	}
	seed := seedTag.Hash(hostseckey, random, context)
	nonce, err := secp.ScalarFromHash(nonceTag.Hash(seed[:]))
	if err != nil {
		return nil, err
	}
	hash := sha256.Sum256(message)
	proof, err := nonceProof.Sign(nonce, slices.Concat(session[:], binary.BigEndian.AppendUint32(nil, uint32(self)), hash[:]), proofAuxTag.Hash(seed[:]))
	return append(message, proof[:]...), err
}
