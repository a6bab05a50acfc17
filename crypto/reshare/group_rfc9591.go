package reshare

import (
	"github.com/bytemare/ecc"

	"github.com/frostfed/frostfed/crypto/internal/rfcgroup"
	"github.com/frostfed/frostfed/crypto/internal/shamir"
)

// rfcGroup is the group of an RFC 9591 ciphersuite.
type rfcGroup struct{ g rfcgroup.Group }

type rfcScalar struct {
	rfcGroup
	v *ecc.Scalar
}

type rfcPoint struct {
	rfcGroup
	v *ecc.Element
}

func (r rfcGroup) pointSize() int { return r.g.ElementSize }

func (r rfcGroup) parsePoint(b []byte) (point, error) {
	e, err := r.g.ElementOrIdentity(b)
	return &rfcPoint{r, e}, err
}

func (r rfcGroup) parseScalar(b []byte) (scalar, error) {
	s, err := r.g.Scalar(b)
	return &rfcScalar{r, s}, err
}

func (r rfcGroup) integer(v int) scalar { return &rfcScalar{r, r.g.NewScalar().SetUInt64(uint64(v))} }

func (r rfcGroup) coefficient(parts ...[]byte) scalar {
	return &rfcScalar{r, r.g.DeriveScalar("reshare coefficient", parts...)}
}

func (r rfcGroup) pad(parts ...[]byte) scalar {
	return &rfcScalar{r, r.g.DeriveScalar("reshare pad", parts...)}
}

func (r rfcGroup) verifiablePad(parts ...[]byte) scalar {
	return &rfcScalar{r, r.g.DeriveScalar("reshare ve pad", parts...)}
}

func (r rfcGroup) lagrange(members []int) []scalar {
	x := func(member int) *ecc.Scalar { return r.g.NewScalar().SetUInt64(uint64(shamir.X(member))) }
	weights := make([]scalar, len(members))
	for i, member := range members {
		numerator, denominator := r.g.NewScalar().One(), r.g.NewScalar().One()
		for _, other := range members {
			if other != member {
				numerator.Multiply(x(other))
				denominator.Multiply(x(other).Subtract(x(member)))
			}
		}
		weights[i] = &rfcScalar{r, numerator.Multiply(denominator.Invert())}
	}
	return weights
}

func (r rfcGroup) weightedSum(weights []scalar, points []point) point {
	sum := r.g.NewElement()
	for i, p := range points {
		sum.Add(as[*rfcPoint](p).v.Copy().Multiply(as[*rfcScalar](weights[i]).v))
	}
	return &rfcPoint{r, sum}
}

func (r rfcGroup) difference(p, q point) point {
	return &rfcPoint{r, as[*rfcPoint](p).v.Copy().Subtract(as[*rfcPoint](q).v)}
}

func (r rfcGroup) publicShare(commitments []point, member int) point {
	elements := make([]*ecc.Element, len(commitments))
	for m, c := range commitments {
		elements[m] = as[*rfcPoint](c).v
	}
	return &rfcPoint{r, rfcgroup.EvalPublic(elements, uint16(shamir.X(member)))}
}

func (s *rfcScalar) add(o scalar) scalar {
	s.v.Add(as[*rfcScalar](o).v)
	return s
}

func (s *rfcScalar) sub(o scalar) scalar {
	s.v.Subtract(as[*rfcScalar](o).v)
	return s
}

func (s *rfcScalar) mul(o scalar) scalar {
	s.v.Multiply(as[*rfcScalar](o).v)
	return s
}

func (s *rfcScalar) matches(p point) bool { return s.g.Base().Multiply(s.v).Equal(as[*rfcPoint](p).v) }

func (s *rfcScalar) commit() point { return &rfcPoint{s.rfcGroup, s.g.Base().Multiply(s.v)} }

func (s *rfcScalar) secretBytes() []byte { return s.v.Encode() }

func (s *rfcScalar) publish() []byte { return s.v.Encode() }

func (s *rfcScalar) wipe() { s.v.Zero() }

func (p *rfcPoint) encode() []byte { return p.g.Encode(p.v) }
