//go:build !exponents

package bitcoin

import (
	"github.com/btcsuite/btcd/btcec/v2"
	"github.com/btcsuite/btcd/txscript/v2"
	"github.com/btcsuite/btcd/wire/v2"
)

// This file contains the package's elliptic curve operations. They only handle public data, so they don't need to be
// constant time. Simulations replace it with curve_exponents.go using the exponents build tag (see
// crypto/internal/secp).

// A point is a public key. It is stored both compressed and in affine coordinates, because decompression costs a third
// as much as deriving a child key.
type point struct {
	compressed [33]byte
	affine     btcec.JacobianPoint // Z is 1
}

func parsePoint(compressed [33]byte) (point, error) {
	parsed, err := btcec.ParsePubKey(compressed[:])
	if err != nil {
		return point{}, err
	}
	p := point{compressed: compressed}
	parsed.AsJacobian(&p.affine)
	return p, nil
}

// onCurve reports whether x is the 32-byte x coordinate of a curve point.
func onCurve(x []byte) bool {
	if len(x) != 32 {
		return false
	}
	var value, y btcec.FieldVal
	overflows := value.SetByteSlice(x)
	return !overflows && btcec.DecompressY(&value, false, &y)
}

func (p point) bytes() [33]byte { return p.compressed }

func (p point) x() [32]byte { return [32]byte(p.compressed[1:]) }

// even returns p or -p, whichever has an even y coordinate.
func (p point) even() point {
	if p.affine.Y.IsOdd() {
		p.affine.Y.Negate(1).Normalize()
		p.compressed[0] = evenYPrefix
	}
	return p
}

// addBase returns p + tweak*G. It returns ErrIndex if the tweak isn't a valid scalar or the sum is the point at
// infinity.
func (p point) addBase(tweak [32]byte) (point, error) {
	var t btcec.ModNScalar
	if overflow := t.SetBytes(&tweak); overflow != 0 {
		return point{}, ErrIndex
	}

	var q, r btcec.JacobianPoint
	btcec.ScalarBaseMultNonConst(&t, &q)
	btcec.AddNonConst(&p.affine, &q, &r)
	if r.Z.IsZero() {
		return point{}, ErrIndex
	}
	r.ToAffine()
	compressed := btcec.NewPublicKey(&r.X, &r.Y).SerializeCompressed()
	return point{compressed: [33]byte(compressed), affine: r}, nil
}

// execute verifies input i with the script engine.
func execute(
	tx *wire.MsgTx, i int, prevout *wire.TxOut, shared *txscript.TxSigHashes,
	f txscript.PrevOutputFetcher, sigCache *txscript.SigCache,
) error {
	return runScripts(tx, i, prevout, shared, f, sigCache, txscript.StandardVerifyFlags)
}
