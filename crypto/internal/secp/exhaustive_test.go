//go:build !toygroup && !exponents

package secp

import "testing"

// smallOrder is the order of a group in which every special case of the multiplications occurs
// all the time: sums meet O, equal points and opposite ones. It lies on y² = x³+4, and no formula
// contains the 4. Its prime order is more than the largest multiple in a table, so that no table
// contains O, as in the real group.
const (
	smallOrder  = 199
	smallLambda = 92 // (βx, y) is this multiple of (x, y)
)

// smallGroup returns all its points, by logarithm. Its generator is a point with x = 3, multiplied by
// the cofactor.
func smallGroup(t *testing.T) (points [smallOrder]Point) {
	g := Point{z: feOne}
	if !g.x.setBytes(unhex(t, "fa7cc9a70737f2dba749dd392b4fb0693b017a7da808c2f1fb12940c9ea66c18")) ||
		!g.y.setBytes(unhex(t, "78ac123a5ed8aef38732bc911f3a286848df246c808dae72cfe525727f0501ed")) {
		t.Fatal("no generator")
	}
	for i := 1; i < smallOrder; i++ {
		points[i] = points[i-1].Add(g)
	}
	if !points[smallOrder-1].Add(g).IsInfinity() || points[smallOrder-1].IsInfinity() {
		t.Fatal("the group has another order")
	}
	q := g
	if q.x.mul(&q.x, &beta); !q.Equal(points[smallLambda]) {
		t.Fatal("beta is another multiple")
	}
	return points
}

// smallLog is what a scalar is in this group: its halves, as the multiplications use them.
func smallLog(k Scalar) int {
	log := 0
	for i, h := range split(k) {
		v := int((h.hi%smallOrder*(1<<32%smallOrder)*(1<<32%smallOrder) + h.lo%smallOrder) % smallOrder)
		if h.negative != 0 {
			v = smallOrder - v
		}
		log += v * []int{1, smallLambda}[i]
	}
	return log % smallOrder
}

// TestMultiplicationsExhaustively multiplies by every distinct k1 + k2·λ with every method. Below level long it
// tries only a sample.
func TestMultiplicationsExhaustively(t *testing.T) {
	points := smallGroup(t)
	lambda := minusLambda.Neg()
	step := cases(40, 1)
	one := words(1<<64-1, 1<<64-1)
	tables := []*pointTable{newTable(points[1], 5), newTable(points[1], 8)}
	for i := 0; i < smallOrder; i += step {
		for j := range smallOrder {
			k := ScalarFromUint(uint64(i)).Add(lambda.Mul(ScalarFromUint(uint64(j))))
			p := 1 + (i+j)%(smallOrder-1)
			for _, k := range []Scalar{k, k.Neg(), k.Add(one), k.Mul(benchScalar)} {
				log := smallLog(k)
				want := points[log*p%smallOrder]
				if !MulVartime(k, points[p]).Equal(want) {
					t.Fatalf("%x times %dG differs from the reference", k.Bytes(), p)
				}
				for _, table := range tables {
					if !table.MulVartime(k).Equal(points[log]) {
						t.Fatalf("%x times G, from a table of width %d", k.Bytes(), table.width)
					}
				}
			}
		}
	}
}

// TestSumsExhaustively adds multiples of any two points.
func TestSumsExhaustively(t *testing.T) {
	points := smallGroup(t)
	rng := random()
	for p := range points {
		for q := 0; q < smallOrder; q += cases(19, 1) {
			ks := []Scalar{extremeScalar(rng), ScalarFromUint(uint64(rng.IntN(smallOrder))).NegIf(rng.IntN(2) == 0)}
			want := points[(smallLog(ks[0])*p+smallLog(ks[1])*q)%smallOrder]
			if !MultiMulVartime(ks, []Point{points[p], points[q]}).Equal(want) {
				t.Fatalf("scalars %x, points %dG and %dG", encoded(ks), p, q)
			}
			if !points[p].Add(points[q]).Equal(points[(p+q)%smallOrder]) {
				t.Fatalf("%dG + %dG differs from the reference", p, q)
			}
		}
	}
}
