//go:build !toygroup && !exponents

package secp

// Point is a public point of secp256k1. The zero value is the point at infinity. Its methods run in variable time, so
// a secret point must never be stored in it: see ECDH and SecretMatches.
//
// It uses Jacobian coordinates, so that additions need no division: x = X/Z² and y = Y/Z³, with Z = 0 for O.
type Point struct {
	_       [0]func() // a point has many representations, so this field prevents the use of ==
	x, y, z fe
}

// affine is a point other than O with Z = 1.
type affine struct{ x, y fe }

var generator = func() Point {
	p := Point{z: feOne}
	p.x = fe{0x59f2815b16f81798, 0x029bfcdb2dce28d9, 0x55a06295ce870b07, 0x79be667ef9dcbbac}
	p.y = fe{0x9c47d08ffb10d4b8, 0xfd17b448a6855419, 0x5da4fbfc0e1108a8, 0x483ada7726a3c465}
	return p
}()

// curve returns x³+7, which is y² for a point on the curve.
func curve(x *fe) (yy fe) {
	yy.square(x)
	yy.mul(&yy, x)
	yy.add(&yy, &fe{7})
	return yy
}

// ParsePoint decodes a compressed point: exactly 33 bytes, first byte 02 or 03,
// x below the field prime and on the curve. It never returns O.
func ParsePoint(b []byte) (Point, error) {
	var p [1]Point
	if len(b) != PointSize || b[0] == 0 || ParsePointsOrInfinity(p[:], b) >= 0 {
		return Point{}, ErrPoint
	}
	return p[0], nil
}

// ParsePointsOrInfinity decodes many points, faster than separate calls of ParsePointOrInfinity. It fills dst from
// consecutive encodings of PointSize bytes each, and returns the index of the first invalid encoding, or -1. It panics
// if b is too short.
func ParsePointsOrInfinity(dst []Point, b []byte) (invalid int) {
	for first := 0; first < len(dst); first += lanes {
		some := dst[first:min(first+lanes, len(dst))]
		roots := fes{n: len(some)}
		var valid, infinite [lanes]bool
		for i := range some {
			enc := (*[PointSize]byte)(b[(first+i)*PointSize:])
			some[i] = Point{z: feOne}
			valid[i] = some[i].x.setBytes(enc[1:]) && (enc[0] == evenY || enc[0] == oddY)
			infinite[i] = *enc == [PointSize]byte{}
			roots.e[i] = curve(&some[i].x)
		}
		square := roots.sqrt()
		for i := range some {
			p := &some[i]
			switch {
			case infinite[i]:
				*p = Point{}
			case !valid[i] || !square[i]:
				return first + i
			default:
				p.y = roots.e[i]
				if p.y.isOdd() != (b[(first+i)*PointSize] == oddY) {
					p.y.neg(&p.y)
				}
			}
		}
	}
	return -1
}

// ParsePointWithY is like ParsePoint, but checks the given 32-byte y coordinate instead of computing a square root,
// which is the main cost of decoding. With the correct y it accepts exactly the points that ParsePoint accepts.
func ParsePointWithY(b, y []byte) (Point, error) {
	p := Point{z: feOne}
	if len(b) != PointSize || len(y) != 32 || b[0] != evenY && b[0] != oddY || b[0]&1 != y[31]&1 ||
		!p.x.setBytes(b[1:]) || !p.y.setBytes(y) {
		return Point{}, ErrPoint
	}
	var yy fe
	yy.square(&p.y)
	if want := curve(&p.x); !yy.is(&want) {
		return Point{}, ErrPoint
	}
	return p, nil
}

// double doubles p.
func (p *Point) double() {
	// With L = 3/2·X² and T = X·Y²: X' = L²-2T, Y' = L(T-X')-Y⁴, Z' = YZ.
	var l, s, t fe
	p.z.mul(&p.y, &p.z)
	s.square(&p.y)
	t.mul(&p.x, &s)
	l.square(&p.x)
	p.y.add(&l, &l)
	l.add(&l, &p.y)
	l.half(&l)
	p.x.square(&l)
	p.x.sub(&p.x, &t)
	p.x.sub(&p.x, &t)
	t.sub(&t, &p.x)
	p.y.mul(&l, &t)
	s.square(&s)
	p.y.sub(&p.y, &s)
}

// Add returns p + q, for all inputs.
func (p Point) Add(q Point) Point {
	if q.z == feOne {
		p.addAffine(&affine{q.x, q.y})
		return p
	}
	if p.IsInfinity() {
		return q
	}
	if q.IsInfinity() {
		return p
	}
	// Scale both points to the common denominator p.z·q.z.
	var pz, qz, x, y fe
	pz.square(&p.z)
	qz.square(&q.z)
	x.mul(&q.x, &pz)
	pz.mul(&pz, &p.z)
	y.mul(&q.y, &pz)
	p.x.mul(&p.x, &qz)
	qz.mul(&qz, &q.z)
	p.y.mul(&p.y, &qz)
	p.z.mul(&p.z, &q.z)
	p.addSameZ(&x, &y)
	return p
}

// addAffine adds q to p, for all inputs.
func (p *Point) addAffine(q *affine) {
	if p.IsInfinity() {
		*p = Point{x: q.x, y: q.y, z: feOne}
		return
	}
	var zz, x, y fe
	zz.square(&p.z)
	x.mul(&q.x, &zz)
	zz.mul(&zz, &p.z)
	y.mul(&q.y, &zz)
	p.addSameZ(&x, &y)
}

// addSameZ adds to p, which is not O, the point with these coordinates and the Z of p.
func (p *Point) addSameZ(x, y *fe) {
	var h, i, hh, v fe
	h.sub(x, &p.x)
	i.sub(y, &p.y)
	if h.isZero() {
		if i.isZero() {
			p.double()
		} else {
			*p = Point{}
		}
		return
	}
	// X' = i²-h³-2X·h², Y' = i(X·h²-X')-Y·h³, Z' = Zh.
	p.z.mul(&p.z, &h)
	hh.square(&h)
	v.mul(&p.x, &hh)
	h.mul(&hh, &h)
	p.x.square(&i)
	p.x.sub(&p.x, &h)
	p.x.sub(&p.x, &v)
	p.x.sub(&p.x, &v)
	v.sub(&v, &p.x)
	h.mul(&h, &p.y)
	p.y.mul(&i, &v)
	p.y.sub(&p.y, &h)
}

// NegIf returns -p if cond, else p.
func (p Point) NegIf(cond bool) Point {
	if cond {
		p.y.neg(&p.y)
	}
	return p
}

// IsInfinity reports p == O.
func (p Point) IsInfinity() bool { return p.z.isZero() }

// Equal reports p == q.
func (p Point) Equal(q Point) bool {
	if p.IsInfinity() || q.IsInfinity() {
		return p.IsInfinity() && q.IsInfinity()
	}
	var pz, qz, a, b fe
	pz.square(&p.z)
	qz.square(&q.z)
	a.mul(&p.x, &qz)
	b.mul(&q.x, &pz)
	if !a.is(&b) {
		return false
	}
	pz.mul(&pz, &p.z)
	qz.mul(&qz, &q.z)
	a.mul(&p.y, &qz)
	b.mul(&q.y, &pz)
	return a.is(&b)
}

// Normalize converts points to Z = 1, so that encoding them needs no division. It uses one inversion for all points.
func Normalize(ps []Point) {
	var few [8]fe
	before := few[:0] // for each point, the product of the Z of all points before it
	z := feOne
	for i := range ps {
		before = append(before, z)
		if !ps[i].IsInfinity() {
			z.mul(&z, &ps[i].z)
		}
	}
	z.invert(&z)
	for i := len(ps) - 1; i >= 0; i-- {
		p := &ps[i]
		if p.IsInfinity() {
			continue
		}
		before[i].mul(&before[i], &z)
		z.mul(&z, &p.z)
		a := affine{p.x, p.y}
		a.scale(&before[i])
		*p = Point{x: a.x, y: a.y, z: feOne}
	}
}

// affine returns p with Z = 1. p is not O.
func (p *Point) affine() affine {
	if p.z == feOne {
		return affine{p.x, p.y}
	}
	var z fe
	z.invert(&p.z)
	a := affine{p.x, p.y}
	a.scale(&z)
	return a
}

// scale multiplies x by z² and y by z³.
func (a *affine) scale(z *fe) {
	var zz fe
	zz.square(z)
	a.x.mul(&a.x, &zz)
	zz.mul(&zz, z)
	a.y.mul(&a.y, &zz)
}

// commonZ scales points to a common Z without a division, and returns that Z. No point may be O. The results can be
// treated as affine points of the isomorphic curve y² = x³+7Z⁶, because the addition formulas do not use the constant
// term. To map a sum back to secp256k1, multiply its Z by the returned Z.
func commonZ(dst []affine, src []Point) fe {
	z := feOne
	for i := range src {
		dst[i].x = z // the product of the Z of all earlier points
		z.mul(&z, &src[i].z)
	}
	after := feOne
	for i := len(src) - 1; i >= 0; i-- {
		var others fe
		others.mul(&dst[i].x, &after)
		after.mul(&after, &src[i].z)
		dst[i] = affine{src[i].x, src[i].y}
		dst[i].scale(&others)
	}
	return z
}

// Bytes returns the compressed encoding. It panics for O, which has none: a
// caller that can meet O checks IsInfinity or uses BytesOrInfinity.
func (p Point) Bytes() [33]byte {
	if p.IsInfinity() {
		panic("secp: encoding of the point at infinity")
	}
	a := p.affine()
	b := [33]byte{evenY | byte(a.y.reduced()[0]&1)}
	a.x.putBytes(b[1:])
	return b
}

// Y returns the y coordinate, 32 bytes big-endian, for use with
// ParsePointWithY. It panics for O.
func (p Point) Y() (b [32]byte) {
	if p.IsInfinity() {
		panic("secp: coordinate of the point at infinity")
	}
	a := p.affine()
	a.y.putBytes(b[:])
	return b
}
