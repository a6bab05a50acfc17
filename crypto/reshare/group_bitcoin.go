package reshare

import (
	"slices"

	"github.com/frostfed/frostfed/crypto/internal/secp"
	"github.com/frostfed/frostfed/crypto/internal/shamir"
)

var (
	tagCoefficient = secp.NewTag("frostfed/v1/reshare coefficient")
	tagPad         = secp.NewTag("frostfed/v1/reshare pad")
)

// bitcoinGroup is secp256k1 as used by BIP 445.
type bitcoinGroup struct{}

type (
	bitcoinScalar struct{ v secp.Scalar }
	bitcoinPoint  struct{ v secp.Point }
)

func (bitcoinGroup) pointSize() int { return secp.PointSize }

func (bitcoinGroup) parsePoint(b []byte) (point, error) {
	p, err := secp.ParsePointOrInfinity(b)
	return &bitcoinPoint{p}, err
}

func (bitcoinGroup) parseScalar(b []byte) (scalar, error) {
	s, err := secp.ParseScalar(b)
	return &bitcoinScalar{s}, err
}

func (bitcoinGroup) integer(v int) scalar { return &bitcoinScalar{secp.ScalarFromUint(uint64(v))} }

func (bitcoinGroup) coefficient(parts ...[]byte) scalar { return hashToScalar(tagCoefficient, parts) }

func (bitcoinGroup) pad(parts ...[]byte) scalar { return hashToScalar(tagPad, parts) }

func (bitcoinGroup) verifiablePad(parts ...[]byte) scalar { return hashToScalar(tagVEPad, parts) }

func hashToScalar(tag secp.Tag, parts [][]byte) scalar { return &bitcoinScalar{tag.Scalar(parts...)} }

func (bitcoinGroup) lagrange(members []int) []scalar {
	weights := make([]scalar, len(members))
	for i, weight := range shamir.Lagrange(members) {
		weights[i] = &bitcoinScalar{weight}
	}
	return weights
}

func (bitcoinGroup) weightedSum(weights []scalar, points []point) point {
	ks := make([]secp.Scalar, len(weights))
	ps := make([]secp.Point, len(points))
	for i := range weights {
		ks[i] = as[*bitcoinScalar](weights[i]).v
		ps[i] = as[*bitcoinPoint](points[i]).v
	}
	return &bitcoinPoint{secp.MultiMulVartime(ks, ps)}
}

func (bitcoinGroup) difference(p, q point) point {
	return &bitcoinPoint{as[*bitcoinPoint](p).v.Add(as[*bitcoinPoint](q).v.NegIf(true))}
}

func (bitcoinGroup) publicShare(commitments []point, member int) point {
	y := secp.Infinity()
	for _, c := range slices.Backward(commitments) {
		y = secp.MulSmallVartime(uint32(shamir.X(member)), y).Add(as[*bitcoinPoint](c).v)
	}
	return &bitcoinPoint{y}
}

func (s *bitcoinScalar) add(o scalar) scalar {
	s.v = s.v.Add(as[*bitcoinScalar](o).v)
	return s
}

func (s *bitcoinScalar) sub(o scalar) scalar {
	s.v = s.v.Sub(as[*bitcoinScalar](o).v)
	return s
}

func (s *bitcoinScalar) mul(o scalar) scalar {
	s.v = s.v.Mul(as[*bitcoinScalar](o).v)
	return s
}

func (s *bitcoinScalar) matches(p point) bool { return secp.SecretMatches(s.v, as[*bitcoinPoint](p).v) }

func (s *bitcoinScalar) commit() point { return &bitcoinPoint{secp.SecretBaseMul(s.v)} }

func (s *bitcoinScalar) secretBytes() []byte {
	b := s.v.Bytes()
	return b[:]
}

func (s *bitcoinScalar) publish() []byte {
	b := secp.Declassify(s.v.Bytes())
	return b[:]
}

func (s *bitcoinScalar) wipe() { s.v.Wipe() }

func (p *bitcoinPoint) encode() []byte {
	b := p.v.BytesOrInfinity()
	return b[:]
}
