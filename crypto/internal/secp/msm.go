//go:build !toygroup && !exponents

package secp

// Multiplication by public numbers, in variable time.
//
// The sum of several multiples is Straus's method: all terms share one chain of
// doublings. Scalars are recoded to signed odd digits of nafWidth bits, so that a
// term costs about 2·128/6 additions and a table of 8 odd multiples.
const (
	nafWidth  = 5
	nafDigits = 129 // 128 bits and a carry
	oddTable  = 1 << (nafWidth - 2)
)

// A term holds the signed digits of both halves of a scalar.
type term [2][nafDigits]int8

// straus returns the sum of ks[i]·ps[i]. The caller provides the scratch space, so that small sums need not allocate:
// for each point, one element of terms and oddTable elements of both multiples and table.
func straus(ks []Scalar, ps []Point, terms []term, multiples []Point, table []affine) Point {
	top := 0
	for i, k := range ks {
		p := ps[i]
		if p.IsInfinity() { // the point at infinity has no affine form
			k, p = Scalar{}, generator
		}
		odd := multiples[i*oddTable:][:oddTable]
		odd[0] = p
		p.double()
		for j := 1; j < oddTable; j++ {
			odd[j] = odd[j-1].Add(p)
		}
		for j, h := range split(k) {
			top = max(top, h.recode(&terms[i][j]))
		}
	}
	z := commonZ(table, multiples)
	var acc Point
	for bit := top - 1; bit >= 0; bit-- {
		acc.double()
		for i := range terms {
			for j := range terms[i] {
				d := int(terms[i][j][bit])
				if d != 0 {
					acc.addMultiple(table[i*oddTable+max(d, -d)/2], d < 0, j == 1)
				}
			}
		}
	}
	acc.z.mul(&acc.z, &z)
	return acc
}

// addMultiple adds q to p. It first negates q if negative is set, and multiplies q by λ if lambda is set.
func (p *Point) addMultiple(q affine, negative, lambda bool) {
	if negative {
		q.y.neg(&q.y)
	}
	if lambda {
		q.x.mul(&q.x, &beta)
	}
	p.addAffine(&q)
}

// recode writes h as Σ digits[i]·2^i, where digits are zero or odd with
// absolute value below 2^(nafWidth-1), and at least nafWidth-1 zeros follow a
// nonzero one. It returns the number of digits in use.
func (h half) recode(digits *[nafDigits]int8) int {
	sign := 1
	if h.negative != 0 {
		sign = -1
	}
	used := 0
	lo, hi := h.lo, h.hi
	var carry uint64 // the carry from the previous digit into bit 0 of lo
	for pos := 0; pos < 128; {
		if lo&1 == carry {
			lo, hi, pos = lo>>1|hi<<63, hi>>1, pos+1
			continue
		}
		n := min(nafWidth, 128-pos)
		word := lo&(1<<n-1) + carry
		carry = word >> (nafWidth - 1) & 1
		digits[pos] = int8(sign * (int(word) - int(carry)<<nafWidth))
		used = pos + 1
		lo, hi, pos = lo>>n|hi<<(64-n), hi>>n, pos+n
	}
	if carry == 1 {
		digits[128] = int8(sign)
		used = nafDigits
	}
	return used
}
