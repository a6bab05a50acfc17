package secp

import "errors"

// ErrSign means the secret key is 0 or the computation was faulty. Each signature is verified before it's returned, so
// that a hardware fault can't leak the key.
var ErrSign = errors.New("schnorr: signing failed")

// SignatureSize is the size of a signature: 32 bytes for x(R) and 32 for s.
const SignatureSize = 64

// Schnorr is the BIP 340 signature scheme under a tag prefix. Different prefixes
// give independent schemes that can safely share a key.
type Schnorr struct{ aux, nonce, challenge Tag }

// NewSchnorr returns the scheme whose tags are prefix+"/aux", "/nonce" and
// "/challenge".
func NewSchnorr(prefix string) Schnorr {
	return Schnorr{
		aux:       NewTag(prefix + "/aux"),
		nonce:     NewTag(prefix + "/nonce"),
		challenge: NewTag(prefix + "/challenge"),
	}
}

// BIP340 is the scheme used by Taproot.
var BIP340 = NewSchnorr("BIP0340")

// Sign signs a message of any length. aux should be fresh randomness; a constant is safe, but gives up protection
// against fault and power analysis attacks. Source: BIP 340, Default Signing.
func (s Schnorr) Sign(seckey Scalar, msg []byte, aux [32]byte) ([64]byte, error) {
	return s.SignAs(SecretBaseMul(seckey), seckey, msg, aux)
}

// SignAs is like Sign, but twice as fast because the caller supplies the public key. It returns ErrSign if pubkey
// doesn't match seckey, since the resulting signature could reveal seckey.
func (s Schnorr) SignAs(pubkey Point, seckey Scalar, msg []byte, aux [32]byte) ([64]byte, error) {
	var sig [64]byte
	if seckey.IsZero() || pubkey.IsInfinity() {
		return sig, ErrSign
	}

	pub := pubkey.Bytes()
	d := seckey.NegIf(pub[0] == oddY)
	defer d.Wipe()

	masked := d.Bytes()
	defer clear(masked[:])
	mask := s.aux.Hash(aux[:])
	for i := range masked {
		masked[i] ^= mask[i]
	}
	k := s.nonce.Scalar(masked[:], pub[1:], msg)
	defer k.Wipe()
	if k.IsZero() {
		return sig, ErrSign
	}

	r := SecretBaseMul(k).Bytes()
	k = k.NegIf(r[0] == oddY)
	e := ReduceScalar(s.challenge.Hash(r[1:], pub[1:], msg))
	copy(sig[:32], r[1:])
	z := Declassify(k.Add(e.Mul(d))).Bytes()
	copy(sig[32:], z[:])

	// Never return a miscomputed signature, because it could reveal the secret key.
	if !s.VerifyPoint(pubkey, msg, sig[:]) {
		return [64]byte{}, ErrSign
	}
	return sig, nil
}

// Verify reports whether sig is a valid 64-byte signature on msg under a 32-byte x-only key. It returns false if the
// key or signature is malformed. Source: BIP 340, Verification.
func (s Schnorr) Verify(pubkeyX, msg, sig []byte) bool {
	p, err := LiftX(pubkeyX)
	return err == nil && s.verify(p, pubkeyX, msg, sig)
}

// VerifyPoint is like Verify, but takes a decoded key, saving a square root. Only the key's x coordinate is used.
func (s Schnorr) VerifyPoint(pubkey Point, msg, sig []byte) bool {
	if pubkey.IsInfinity() {
		return false
	}
	enc := pubkey.Bytes()
	return s.verify(pubkey.NegIf(enc[0] == oddY), enc[1:], msg, sig)
}

// verify checks a signature under the even-y key whose x coordinate is x.
func (s Schnorr) verify(even Point, x, msg, sig []byte) bool {
	z, e, ok := s.parse(x, msg, sig)
	return ok && isNonce(DoubleMulVartime(z, e.Neg(), even), sig)
}

// parse returns a signature's s value and challenge e. ok is false if the signature is malformed.
func (s Schnorr) parse(x, msg, sig []byte) (z, e Scalar, ok bool) {
	if len(sig) != SignatureSize {
		return z, e, false
	}
	z, err := ParseScalar(sig[32:])
	return z, ReduceScalar(s.challenge.Hash(sig[:32], x, msg)), err == nil
}

// isNonce reports whether R has even y and its x coordinate equals the signature's r. There's no need to range-check r:
// an encoded x coordinate is always below p, so it can't equal an out-of-range r.
func isNonce(R Point, sig []byte) bool {
	r := R.BytesOrInfinity()
	return r[0] == evenY && [32]byte(r[1:]) == [32]byte(sig[:32])
}
