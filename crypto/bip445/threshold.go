package bip445

import (
	"github.com/frostfed/frostfed/crypto/internal/secp"
	"github.com/frostfed/frostfed/crypto/internal/shamir"
)

// ThresholdInfo is the public result of key generation.
type ThresholdInfo struct {
	T         int                // threshold, from 1 to n
	ThreshPK  [ThreshPKSize]byte // compressed, with parity
	PubShares [][]byte           // indexed by ID, 33 bytes each; nil if unknown
}

// Validate checks that at least T public shares are present, and that they lie on the same degree T-1 polynomial as the
// threshold key. Source: BIP 445, ValidateThresholdInfo.
func (ti ThresholdInfo) Validate() error {
	_, err := NewGroup(ti)
	return err
}

// A Group is a validated ThresholdInfo with its points decoded. Sessions take the key and public shares from it, so
// they don't need to be checked again.
type Group struct {
	t        int
	threshPK [ThreshPKSize]byte
	key      secp.Point
	shares   []pubShare // indexed by ID
}

type pubShare struct {
	point secp.Point
	enc   [PubShareSize]byte // zero if absent
}

func (p *pubShare) present() bool { return p.enc[0] != 0 }

func checkParameters(t, n int) error {
	if t < 1 || t > n || n > MaxParticipants {
		return precondition("need 1 <= t <= n <= %d, got t=%d, n=%d", MaxParticipants, t, n)
	}
	return nil
}

// NewGroup validates the result of key generation and keeps a copy of it.
func NewGroup(ti ThresholdInfo) (*Group, error) {
	if err := checkParameters(ti.T, len(ti.PubShares)); err != nil {
		return nil, err
	}
	key, err := secp.ParsePoint(ti.ThreshPK[:])
	if err != nil {
		return nil, precondition("threshold public key is not a valid point")
	}
	shares, err := parseShares(ti.PubShares, true)
	if err != nil {
		return nil, err
	}

	g := &Group{t: ti.T, threshPK: ti.ThreshPK, key: key, shares: shares}
	if err := g.checkPolynomial(shareCheckSeed(ti.T, ti.ThreshPK[:], ti.PubShares)); err != nil {
		return nil, err
	}
	return g, nil
}

// parseShares decodes public shares. If allowAbsent is set, a nil entry represents an unknown share.
func parseShares(encoded [][]byte, allowAbsent bool) ([]pubShare, error) {
	shares := make([]pubShare, len(encoded))
	for i, b := range encoded {
		if b == nil && allowAbsent {
			continue
		}
		p, err := secp.ParsePoint(b)
		if err != nil {
			return nil, precondition("public share at index %d is not a valid point", i)
		}
		shares[i] = pubShare{p, [PubShareSize]byte(b)}
	}
	return shares, nil
}

// checkPolynomial checks that the key (at coordinate 0) and the m known shares lie on a single polynomial of degree
// t-1. It takes one multiplication per point rather than t per share. Let v be the dual weights of the m+1 coordinates
// x_j, and g a random polynomial of degree m-t. The equation
//
//	Σ v_j·g(x_j)·Y_j = O
//
// always holds if the points Y_j lie on such a polynomial, and otherwise holds with probability 2^-256. g is derived
// from a hash of all the inputs, which makes the result deterministic and stops an attacker from choosing shares to
// suit a known g. This is equivalent to the BIP's check, which interpolates the key and the remaining shares from the
// first t shares.
func (g *Group) checkPolynomial(seed [32]byte) error {
	xs := []int{0}
	points := []secp.Point{g.key}
	for id := range g.shares {
		if g.shares[id].present() {
			xs = append(xs, shamir.X(id))
			points = append(points, g.shares[id].point)
		}
	}
	m := len(xs) - 1
	if m < g.t {
		return precondition("only %d of %d needed public shares are present", m, g.t)
	}

	coefficients := make([]secp.Scalar, m-g.t+1)
	for k := range coefficients {
		coefficients[k] = shareCheckCoefficient(&seed, k)
	}

	weights := shamir.DualWeights(xs)
	for j, x := range xs {
		var value secp.Scalar // g(x), by Horner's rule
		for k := len(coefficients) - 1; k >= 0; k-- {
			value = value.Mul(secp.ScalarFromUint(uint64(x))).Add(coefficients[k])
		}
		weights[j] = weights[j].Mul(value)
	}
	if !secp.MultiMulVartime(weights, points).IsInfinity() {
		return precondition("public shares and threshold public key do not lie on a single polynomial of degree t-1")
	}
	return nil
}

// ThreshPK returns the plain threshold key as a 33-byte compressed point.
func (g *Group) ThreshPK() [ThreshPKSize]byte { return g.threshPK }

// TweakCtx returns a tweak context for the group's key, with no tweaks applied.
func (g *Group) TweakCtx() TweakCtx { return newTweakCtx(g.key, g.threshPK) }
