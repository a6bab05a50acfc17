//go:build !toygroup && !exponents

package secp

import "math/bits"

// Large multi-scalar multiplications use Pippenger's method. There is one bucket for each digit position and each
// absolute value of a digit. Each signed digit of a scalar adds its point to the corresponding bucket. The buckets of
// one position are then summed with their values as weights, and all positions share one chain of doublings.
//
// Nearly all additions happen within buckets. They use affine coordinates and need one division each. A single
// inversion serves all divisions (Montgomery's trick), so they cost about half as much as Jacobian additions. Source:
// Bernstein, Doumen, Lange and Oosterwijk, Faster Batch Forgery Identification.
const (
	bucketWidth  = 5                      // bits of a digit
	bucketPlaces = 128/bucketWidth + 1    // digit positions, with room for a carry
	bucketValues = 1 << (bucketWidth - 1) // absolute values of digits other than 0

	minPippenger = 32  // the number of terms from which this method beats Straus's method
	maxPippenger = 256 // longer sums are split into parts, to limit memory
)

// pippenger returns the sum of ks[i]·ps[i]. It allocates 5 kB for each term.
func pippenger(ks []Scalar, ps []Point) (sum Point) {
	digits := make([][2][bucketPlaces]int8, len(ks))
	points, table := make([]Point, len(ks)), make([]affine, len(ks))
	var ends [1 + bucketPlaces*bucketValues]int // bucket b spans ends[b] to ends[b+1]
	for i, k := range ks {
		if points[i] = ps[i]; ps[i].IsInfinity() { // the point at infinity has no affine form
			k, points[i] = Scalar{}, generator
		}
		for j, h := range split(k) {
			for place := range digits[i][j] {
				d := h.next(bucketWidth)
				digits[i][j][place] = int8(d)
				if d != 0 {
					ends[bucket(place, d)+1]++
				}
			}
		}
	}
	for b := range ends[1:] {
		ends[b+1] += ends[b]
	}
	z, free, sorted := commonZ(table, points), ends, make([]affine, ends[len(ends)-1])
	for i, p := range table {
		for j := range digits[i] {
			if j == 1 {
				p.x.mul(&p.x, &beta)
			}
			minus := p
			minus.y.neg(&p.y)
			for place, d := range digits[i][j] {
				if d == 0 {
					continue
				}
				b := bucket(place, int(d))
				if sorted[free[b]] = p; d < 0 {
					sorted[free[b]] = minus
				}
				free[b]++
			}
		}
	}
	addBuckets(sorted, ends[:])
	for place := bucketPlaces - 1; place >= 0; place-- {
		for range bucketWidth {
			sum.double()
		}
		var above Point // the sum of the buckets with this value or a higher value
		for value := bucketValues; value > 0; value-- {
			b := bucket(place, value)
			if ends[b] < ends[b+1] && !sorted[ends[b]].isInfinity() {
				above.addAffine(&sorted[ends[b]])
			}
			sum = sum.Add(above)
		}
	}
	sum.z.mul(&sum.z, &z)
	return sum
}

// bucket returns the index of the bucket of a digit that is not 0.
func bucket(place, digit int) int { return place*bucketValues + max(digit, -digit) - 1 }

// next removes the lowest signed digit d from h and returns it. The old h equals d + 2^width·h, and d is between
// -2^(width-1) and 2^(width-1).
func (h *half) next(width int) (d int) {
	d = int(h.lo & (1<<width - 1))
	carry := uint64(0)
	if d > 1<<(width-1) {
		d, carry = d-1<<width, 1
	}
	lo, carry := bits.Add64(h.lo>>width|h.hi<<(64-width), carry, 0)
	h.lo, h.hi = lo, h.hi>>width+carry
	if h.negative != 0 {
		return -d
	}
	return d
}

// A division is a pending division for the addition of the points at i and i+step. It waits for the shared inversion.
type division struct {
	i       int
	double  bool // the points are equal
	by      fe
	product fe // the product of the divisors of all earlier divisions
}

// addBuckets adds up the points from ends[b] to ends[b+1], for each b. Each sum replaces the first point of its bucket.
// All zeros encode the point at infinity here, because no point of the curve has y = 0.
func addBuckets(points []affine, ends []int) {
	most := 0
	for b := range ends[1:] {
		most = max(most, ends[b+1]-ends[b])
	}
	divisions := make([]division, 0, len(points)/2)
	for step := 1; step < most; step *= 2 {
		divisions = divisions[:0]
		product := feOne
		for b := range ends[1:] {
			for i := ends[b]; i+step < ends[b+1]; i += 2 * step {
				p, q := &points[i], &points[i+step]
				if q.isInfinity() {
					continue
				}
				if p.isInfinity() {
					*p = *q
					continue
				}
				d := division{i: i, product: product}
				if d.by.sub(&q.x, &p.x); d.by.isZero() {
					if d.double = p.y.is(&q.y); !d.double {
						*p = affine{}
						continue
					}
					d.by.add(&p.y, &p.y)
				}
				product.mul(&product, &d.by)
				divisions = append(divisions, d)
			}
		}
		product.invert(&product)
		for n := len(divisions) - 1; n >= 0; n-- {
			d := &divisions[n]
			p, q := &points[d.i], &points[d.i+step]
			var slope, x fe
			if d.double {
				x.square(&p.x)
				slope.add(&x, &x)
				slope.add(&slope, &x)
			} else {
				slope.sub(&q.y, &p.y)
			}
			d.product.mul(&d.product, &product) // 1/d.by
			product.mul(&product, &d.by)
			slope.mul(&slope, &d.product)
			x.square(&slope)
			x.sub(&x, &p.x)
			x.sub(&x, &q.x)
			p.x.sub(&p.x, &x)
			slope.mul(&slope, &p.x)
			p.x = x
			p.y.sub(&slope, &p.y)
		}
	}
}

// isInfinity reports whether p is the encoding of the point at infinity that addBuckets uses.
func (p *affine) isInfinity() bool { return p.y == fe{} }
