//go:build !toygroup && !exponents

package secp

import (
	"crypto/sha256"

	voi "gitlab.com/yawning/secp256k1-voi"
)

// This file has every multiplication of a point by a secret. secp256k1-voi does all of the work, in constant time.
// A product stays a point of that library until it has been compared, hashed, or converted to affine coordinates for
// publication. Projective coordinates never leave the library, because they reveal bits of the scalar (Naccache,
// Smart and Stern, Projective Coordinates Leak, 2004).

// SecretBaseMul returns kG for a secret k. The result must be a value that the protocol publishes, such as a public
// key, a public nonce or a commitment, because Point is not constant time. To check a secret against a public point,
// use SecretMatches.
func SecretBaseMul(k Scalar) Point {
	var product voi.Point
	return publish(product.ScalarBaseMult(&k.v))
}

// secretMul returns kP for a secret k. As with SecretBaseMul, the result must be a value that the protocol publishes.
// It is not exported so that no other package can hold a Diffie-Hellman secret as a Point.
func secretMul(k Scalar, p Point) Point {
	var product voi.Point
	return publish(product.ScalarMult(&k.v, p.library()))
}

// SecretMatches reports whether kG is the public point p. It reveals nothing else about k or kG.
func SecretMatches(k Scalar, p Point) bool {
	var product voi.Point
	defer product.Identity()
	return Declassify(product.ScalarBaseMult(&k.v).Equal(p.library())) == 1
}

// ECDH returns the Diffie-Hellman key of a secret k and a public point P, which an adversary may have chosen. The
// key is the SHA-256 hash of the compressed encoding of kP, as in libsecp256k1. The caller clears it. ECDH panics if
// k is 0 or P is O.
func ECDH(k Scalar, p Point) [32]byte {
	var product voi.Point
	defer product.Identity()
	enc := product.ScalarMult(&k.v, p.library()).CompressedBytes()
	defer clear(enc)
	if len(enc) != PointSize {
		panic("secp: Diffie-Hellman point at infinity")
	}
	return sha256.Sum256(enc)
}

// publish converts a product that the protocol makes public.
func publish(v *voi.Point) Point {
	b := v.UncompressedBytes()
	if len(b) == voi.IdentityPointSize {
		return Point{}
	}

	xy := Declassify([64]byte(b[1:]))
	affine, err := voi.NewPointFromCoords((*[32]byte)(xy[:32]), (*[32]byte)(xy[32:]))
	if err != nil {
		panic("secp: a product is not on the curve")
	}
	prefix := evenY | xy[63]&1 // the last bit of y is its parity
	enc := [PointSize]byte(append([]byte{prefix}, xy[:32]...))
	return Point{v: *affine, finite: true, enc: enc}
}
