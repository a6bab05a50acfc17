//go:build !toygroup && !exponents

package secp

// A pointTable holds precomputed multiples of a public point, so that multiplying the point needs no doublings. For
// each digit position of width bits, it has the multiples by 1 to 2^(width-1). The digits are those of the two halves
// that split returns.
type pointTable struct {
	width  int
	points []affine
}

// baseTable is the table of the generator G. It occupies 139 kB.
var baseTable = newTable(generator, 8)

// newTable returns the table of p, which must not be the point at infinity.
func newTable(p Point, width int) *pointTable {
	perDigit := 1 << (width - 1)
	multiples := make([]Point, (128/width+1)*perDigit)
	for i := 0; i < len(multiples); i += perDigit {
		multiples[i] = p
		for j := 1; j < perDigit; j++ {
			multiples[i+j] = multiples[i+j-1].Add(p)
		}
		p = multiples[i+perDigit-1]
		p.double()
	}
	t := &pointTable{width, make([]affine, len(multiples))}
	z := commonZ(t.points, multiples)
	z.invert(&z)
	for i := range t.points {
		t.points[i].scale(&z)
	}
	return t
}

// MulVartime returns kP for public k.
func (t *pointTable) MulVartime(k Scalar) (sum Point) {
	perDigit := 1 << (t.width - 1)
	halves := split(k)
	for i := len(halves) - 1; i >= 0; i-- {
		for first := 0; first < len(t.points); first += perDigit {
			if d := halves[i].next(t.width); d != 0 {
				sum.addMultiple(t.points[first+max(d, -d)-1], d < 0, false)
			}
		}
		if i == 1 { // the sum so far belongs to k2, so multiply it by λ
			sum.x.mul(&sum.x, &beta)
		}
	}
	return sum
}
