package rfc9591

import (
	"crypto/subtle"
	"errors"
	"fmt"

	"github.com/bytemare/ecc"
	"github.com/bytemare/frost"

	"github.com/frostfed/frostfed/crypto/internal/rfcgroup"
)

// Suite is a ciphersuite of RFC 9591. Its number is part of encodings and never
// changes.
type Suite byte

// The supported ciphersuites. FROST(Ed448, SHAKE256) of RFC 9591 is missing, because the signing library lacks it.
const (
	Ed25519      Suite = 1 // FROST(Ed25519, SHA-512): signatures of RFC 8032
	Ristretto255 Suite = 2 // FROST(ristretto255, SHA-512)
	P256         Suite = 3 // FROST(P-256, SHA-256)
	Secp256k1    Suite = 4 // FROST(secp256k1, SHA-256): not BIP 340
)

// ErrSuite reports a ciphersuite that does not exist.
var ErrSuite = errors.New("unknown ciphersuite")

// suites has the library's name of each ciphersuite.
var suites = [...]frost.Ciphersuite{
	Ed25519:      frost.Ed25519,
	Ristretto255: frost.Ristretto255,
	P256:         frost.P256,
	Secp256k1:    frost.Secp256k1,
}

// Suites lists the ciphersuites.
func Suites() []Suite { return []Suite{Ed25519, Ristretto255, P256, Secp256k1} }

// ParseSuite is the inverse of String. It returns ErrSuite.
func ParseSuite(name string) (Suite, error) {
	for _, s := range Suites() {
		if s.String() == name {
			return s, nil
		}
	}
	return 0, fmt.Errorf("%w %q", ErrSuite, name)
}

// Valid reports whether the suite exists.
func (s Suite) Valid() bool { return s > 0 && int(s) < len(suites) }

// String returns the suite's name, which [ParseSuite] accepts.
func (s Suite) String() string {
	if !s.Valid() {
		return fmt.Sprintf("suite %d", byte(s))
	}
	return s.group().Name
}

// PublicKeySize is the length of an encoded public key in bytes: 32 or 33.
func (s Suite) PublicKeySize() int { return s.group().ElementSize }

// SignatureSize is the length of a signature in bytes: an element and a scalar.
func (s Suite) SignatureSize() int { return s.group().ElementSize + scalarSize }

const scalarSize = rfcgroup.ScalarSize

func (s Suite) group() rfcgroup.Group { return rfcgroup.Groups[s] }

func (s Suite) element(b []byte) (*ecc.Element, error) { return s.group().Element(b) }

func (s Suite) elementOrIdentity(b []byte) (*ecc.Element, error) {
	return s.group().ElementOrIdentity(b)
}

func (s Suite) encodeSum(e *ecc.Element) []byte { return s.group().Encode(e) }

func (s Suite) scalar(b []byte) (*ecc.Scalar, error) { return s.group().Scalar(b) }

func (s Suite) hash(purpose string, parts ...[]byte) *ecc.Scalar {
	return s.group().DeriveScalar(purpose, parts...)
}

func allZero(b []byte) bool { return subtle.ConstantTimeCompare(b, make([]byte, len(b))) == 1 }

// evalSecret returns the polynomial's value at the coordinate of participant id.
func evalSecret(coeffs []*ecc.Scalar, id int) *ecc.Scalar {
	x := coeffs[0].Group().NewScalar().SetUInt64(uint64(identifier(id)))
	y := coeffs[len(coeffs)-1].Copy()
	for k := len(coeffs) - 2; k >= 0; k-- {
		y.Multiply(x).Add(coeffs[k])
	}
	return y
}

// evalPublic returns the value of a committed polynomial at the coordinate of participant id. It runs in variable time.
func evalPublic(coms []*ecc.Element, id int) *ecc.Element {
	return rfcgroup.EvalPublic(coms, identifier(id))
}

// identifier maps a participant to the identifier RFC 9591 gives it, which is
// the coordinate of its share: 1..n.
func identifier(id int) uint16 { return uint16(id) + 1 }
