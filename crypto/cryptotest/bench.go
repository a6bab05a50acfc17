package cryptotest

import "github.com/frostfed/frostfed/crypto/internal/secp"

// BaseMul returns a function that computes kG in constant time. k must be a nonzero 32-byte scalar.
func BaseMul(k []byte) (func(), error) {
	s, err := secp.ParseScalarNonZero(k)
	return func() { secp.SecretBaseMul(s) }, err
}

// Mul returns a function that computes the Diffie-Hellman key of k and point. k must be a nonzero 32-byte scalar, and
// point a 33-byte compressed point.
func Mul(k, point []byte) (func(), error) {
	s, err := secp.ParseScalarNonZero(k)
	if err != nil {
		return nil, err
	}
	p, err := secp.ParsePoint(point)
	return func() { secp.ECDH(s, p) }, err
}

// VerifyBatch returns a function that verifies a batch of count signatures, each under a different key, and reports
// whether they are valid.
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
