// Package curvebench gives the module bench what it measures of crypto/internal/secp and
// no other package exports as it is. No part of a signer imports it.
package curvebench

import "github.com/frostfed/frostfed/crypto/internal/secp"

// BaseMul returns a function that computes kG. k is 32 bytes; an error says that it is no scalar.
func BaseMul(k []byte) (func(), error) {
	s, err := secp.ParseScalarNonZero(k)
	return func() { secp.SecretBaseMul(s) }, err
}

// Mul returns a function that computes the Diffie-Hellman key of kP. k is 32 bytes and point 33; an error says that
// one of them does not decode.
func Mul(k, point []byte) (func(), error) {
	s, err := secp.ParseScalarNonZero(k)
	if err != nil {
		return nil, err
	}
	p, err := secp.ParsePoint(point)
	return func() { secp.ECDH(s, p) }, err
}

// VerifyBatch returns a function that verifies so many signatures together, each of another key, and
// reports whether they are valid.
func VerifyBatch(count int) (func() bool, error) {
	items := make([]secp.BatchItem, count)
	for i := range items {
		secret := secp.ScalarFromUint(uint64(i) + 1).InverseVartime()
		message := []byte{byte(i)}
		signature, err := secp.BIP340.Sign(secret, message, [32]byte{})
		if err != nil {
			return nil, err
		}
		items[i] = secp.BatchItem{Pubkey: secp.SecretBaseMul(secret), Msg: message, Sig: signature[:]}
	}
	return func() bool { return secp.BIP340.VerifyBatch(items) }, nil
}
