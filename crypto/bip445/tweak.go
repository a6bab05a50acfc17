package bip445

import "github.com/frostfed/frostfed/crypto/internal/secp"

// A TweakCtx is a threshold key with tweaks applied. It holds the tweaked key Q and the accumulators gacc and tacc,
// with which signers can sign for Q with their untweaked shares. It is an immutable value that can be cached for each
// derived address.
//
// Tweaks must be derived as a specification such as BIP 32 or BIP 341 prescribes. The security proof does not cover
// tweaks that a peer chooses.
type TweakCtx struct {
	base [ThreshPKSize]byte // the threshold key without tweaks
	q    secp.Point
	enc  [33]byte // q, compressed
	gacc bool     // true if gacc is -1, false if it is 1
	tacc secp.Scalar
}

// NewTweakCtx returns a context without tweaks for a compressed threshold key of 33 bytes.
func NewTweakCtx(threshPK []byte) (TweakCtx, error) {
	q, err := secp.ParsePoint(threshPK)
	if err != nil {
		return TweakCtx{}, precondition("threshold public key is not a valid point")
	}
	return newTweakCtx(q, [ThreshPKSize]byte(threshPK)), nil
}

func newTweakCtx(q secp.Point, enc [33]byte) TweakCtx { return TweakCtx{base: enc, q: q, enc: enc} }

// Apply adds a tweak of 32 bytes: Q becomes gQ + tweak*G, where g is -1 if the
// tweak is x-only and Q has odd y. It fails for tweaks not below the order and
// for a result at infinity. Source: BIP 445, ApplyTweak.
func (c TweakCtx) Apply(tweak []byte, xonly bool) (TweakCtx, error) {
	if len(tweak) != 32 {
		return TweakCtx{}, precondition("tweak is not 32 bytes")
	}
	t, err := secp.ParseScalar(tweak)
	if err != nil {
		return TweakCtx{}, precondition("tweak out of range")
	}

	negate := xonly && c.Parity() == 1
	q := c.q.NegIf(negate).Add(secp.BaseMulVartime(t))
	if q.IsInfinity() {
		return TweakCtx{}, precondition("tweaked key is infinity")
	}

	c.q = q.Normalized() // stores the encoding, which each verification of a signature would otherwise compute
	c.enc = c.q.Bytes()
	c.gacc = c.gacc != negate
	c.tacc = t.Add(c.tacc.NegIf(negate))
	return c, nil
}

// ApplyAll applies tweaks in order; xonly has one mode per tweak.
func (c TweakCtx) ApplyAll(tweaks [][]byte, xonly []bool) (TweakCtx, error) {
	if len(tweaks) != len(xonly) {
		return TweakCtx{}, precondition("numbers of tweaks and modes differ")
	}
	for i, t := range tweaks {
		var err error
		if c, err = c.Apply(t, xonly[i]); err != nil {
			return TweakCtx{}, err
		}
	}
	return c, nil
}

// PlainPK returns Q compressed: 33 bytes, with the parity of y.
func (c TweakCtx) PlainPK() [33]byte { return c.enc }

// XonlyPK returns the key that signatures verify under: x(Q), 32 bytes.
func (c TweakCtx) XonlyPK() [32]byte { return [32]byte(c.enc[1:]) }

// Parity returns 1 if y(Q) is odd and 0 otherwise. This is the parity bit of a Taproot control block.
func (c TweakCtx) Parity() byte { return c.enc[0] & 1 }

// Verify reports whether sig (64 bytes) is a BIP 340 signature of msg under Q.
func (c TweakCtx) Verify(msg, sig []byte) bool {
	return secp.BIP340.VerifyPoint(c.q, msg, sig)
}
