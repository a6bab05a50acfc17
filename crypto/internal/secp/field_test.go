//go:build !toygroup && !exponents

package secp

import (
	"slices"
	"testing"

	"github.com/btcsuite/btcd/btcec/v2"
	"pgregory.net/rapid"
)

// The field of btcec, of ten words with 26 bits, is the reference: it has no carries in common
// with ours.

func reference(a *fe) (f btcec.FieldVal) {
	var b [32]byte
	a.putBytes(b[:])
	f.SetBytes(&b)
	return f
}

// compareField checks all functions on two elements, not necessarily below p.
func compareField(t interface{ Fatalf(string, ...any) }, a, b fe) {
	x, y := reference(&a), reference(&b)
	check := func(name string, got fe, want *btcec.FieldVal) {
		var enc [32]byte
		if got.putBytes(enc[:]); enc != *want.Normalize().Bytes() {
			t.Fatalf("%s of %x and %x is %x, want %v", name, a, b, got, want)
		}
	}
	var r fe
	var want btcec.FieldVal
	r.mul(&a, &b)
	check("product", r, want.Mul2(&x, &y))
	r.square(&a)
	check("square", r, want.SquareVal(&x))
	r.add(&a, &b)
	check("sum", r, want.Add2(&x, &y))
	minus := new(btcec.FieldVal).NegateVal(&y, 1)
	r.sub(&a, &b)
	check("difference", r, want.Add2(&x, minus))
	r.neg(&b)
	check("negative", r, minus)
	r.half(&a)
	r.add(&r, &r)
	check("half twice", r, &x)
	if !r.is(&a) || a.is(&b) != x.Equals(&y) || a.isZero() != x.IsZero() || a.isOdd() != x.IsOdd() {
		t.Fatalf("comparisons of %x and %x", a, b)
	}
	r = a // in place, with an argument twice
	r.mul(&r, &r)
	check("product with itself", r, want.SquareVal(&x))
}

// compareRoots checks what takes microseconds.
func compareRoots(t interface{ Fatalf(string, ...any) }, a fe) {
	x := reference(&a)
	var r, product fe
	if r.invert(&a); !a.isZero() {
		product.mul(&r, &a)
	}
	if !a.isZero() && !product.is(&feOne) || a.isZero() && !r.isZero() {
		t.Fatalf("1/%x = %x, want the inverse", a, r)
	}
	var root btcec.FieldVal
	want := root.SquareRootVal(&x)
	roots := fes{1, [lanes]fe{a}}
	if roots.sqrt()[0] != want {
		t.Fatalf("%x has a square root: %v", a, !want)
	}
	if product.square(&roots.e[0]); want && !product.is(&a) {
		t.Fatalf("square root of %x is %x", a, roots.e[0])
	}
}

// Words at which carries begin and end.
var edgeWords = []uint64{0, 1, fold - 1, fold, 1 << 63, 1<<64 - 1 - fold, 1<<64 - fold, 1<<64 - fold + 1, 1<<64 - 1}

func TestFieldEdges(t *testing.T) {
	// -2^64 and -2^32: their products with -1 and -2^32 end in the last carry there can be, that
	// of the last multiple of fold into the second word.
	edges := []fe{
		{1<<64 - fold, 1<<64 - 2, 1<<64 - 1, 1<<64 - 1}, {1<<64 - fold - 1<<32, 1<<64 - 1, 1<<64 - 1, 1<<64 - 1},
	}
	for _, low := range edgeWords {
		for _, high := range []uint64{0, 1, 1<<64 - 1} {
			edges = append(edges, fe{low, high, high, high}, fe{low, 0, 0, high}, fe{low, high, 0, 1 << 63})
		}
	}
	for _, a := range edges {
		compareRoots(t, a)
		for _, b := range edges {
			compareField(t, a, b)
		}
	}
}

func TestField(t *testing.T) {
	word := rapid.OneOf(rapid.Uint64(), rapid.SampledFrom(edgeWords))
	draw := func(t *rapid.T, name string) (a fe) {
		for i := range a {
			a[i] = word.Draw(t, name)
		}
		return a
	}
	rapid.Check(t, func(t *rapid.T) {
		a, b := draw(t, "a"), draw(t, "b")
		compareField(t, a, b)
		compareRoots(t, a)
	})
}

// TestFormulasExhaustively adds all pairs of a group of 13 points, in every form. The group lies
// on y² = x³+2, and no formula contains the 2 (see toy_point.go).
func TestFormulasExhaustively(t *testing.T) {
	const order = 13
	var g btcec.JacobianPoint
	g.X.SetByteSlice(unhex(t, "3ad3e1ec92dc070a346a975330b12e1d929c645be56584aa88e489aa3d68746b"))
	g.Y.SetByteSlice(unhex(t, "ab34e4942373ed8cf787bb15bc0b9fc1f15065bc091001aa6c607f91c8520383"))
	g.Z.SetInt(1)
	coordinate := func(f btcec.FieldVal) (a fe) {
		a.setBytes(f.Normalize().Bytes()[:])
		return a
	}
	var points [order]Point // with Z = 1, but for O
	var sum btcec.JacobianPoint
	for i := range points {
		if i > 0 {
			points[i] = Point{x: coordinate(sum.X), y: coordinate(sum.Y), z: feOne}
		}
		var next btcec.JacobianPoint
		btcec.AddNonConst(&sum, &g, &next)
		next.ToAffine()
		sum = next
	}
	if !sum.X.IsZero() || !sum.Y.IsZero() {
		t.Fatal("the group has another order")
	}
	// forms of one point: with several Z.
	forms := func(p Point) (all []Point) {
		for _, z := range []fe{feOne, {2}, beta, {1<<64 - fold - 1, 1<<64 - 1, 1<<64 - 1, 1<<64 - 1}} {
			a := affine{p.x, p.y}
			a.scale(&z)
			z.mul(&z, &p.z)
			all = append(all, Point{x: a.x, y: a.y, z: z})
		}
		return all
	}
	for i, p := range points {
		for j, q := range points {
			want := points[(i+j)%order]
			for _, p := range forms(p) {
				for _, q := range forms(q) {
					if !p.Add(q).Equal(want) || !q.Neg().Add(p.Neg()).Neg().Equal(want) || p.Equal(q) != (i == j) {
						t.Fatalf("%dG + %dG is not %dG", i, j, (i+j)%order)
					}
				}
				sum, double := p, p
				if sum.addAffine(&affine{q.x, q.y}); j > 0 && !sum.Equal(want) {
					t.Fatalf("%dG + %dG with Z = 1 is not %dG", i, j, (i+j)%order)
				}
				if double.double(); i == j && !double.Equal(want) {
					t.Fatalf("2*%dG is not %dG", i, (i+j)%order)
				}
			}
		}
	}
}

// TestNormalize has O at the ends and inside, and a point that needs nothing.
func TestNormalize(t *testing.T) {
	p := generator.Add(benchPoint)
	points := []Point{{}, p, generator, {}, p.Add(p), {}}
	want := slices.Clone(points)
	Normalize(points)
	for i := range points {
		if !points[i].Equal(want[i]) || !points[i].IsInfinity() && points[i].z != feOne {
			t.Errorf("point %d is another, or in another form", i)
		}
	}
}

// TestSmallCoordinates has points that anybody can send and that have a coordinate below fold,
// which is thus also a number of four words when p is added.
func TestSmallCoordinates(t *testing.T) {
	for _, point := range []string{
		"020000000000000000000000000000000000000000000000000000000000000001",
		"030000000000000000000000000000000000000000000000000000000000000010",
		"031fe1e5ef3fceb5c135ab7741333ce5a6e80d68167653f6b2b24bcbcfaaaff507", // y = 1
		"02c8b492e17665b9e65e4a124661e1103f1aebfcc849dcd94f7688dcf149f6f4f2", // y = 6
		"03a95c7e1d4c5db1863b7c6fb26ac231479ff552c18707b69a9ac6bf9c3676f31b", // y = 11
	} {
		b := unhex(t, point)
		decode(t, b)
		p, err := ParsePoint(b)
		if err != nil {
			t.Fatal(err)
		}
		q, k := p, benchScalar
		small := &q.x
		if small[3] != 0 {
			small = &q.y
		}
		if *small = small.reduced(); *small != (fe{small[0]}) || small[0] >= fold {
			t.Fatalf("%s has no small coordinate", point)
		}
		*small = fe{small[0] - fold, 1<<64 - 1, 1<<64 - 1, 1<<64 - 1}
		if q.Bytes() != p.Bytes() || q.Y() != p.Y() || !q.Equal(p) ||
			!q.Sub(p).IsInfinity() || !q.Neg().Add(p).IsInfinity() {
			t.Errorf("%s is another point when p is added", point)
		}
		want := secretMul(k, p)
		if !secretMul(k, q).Equal(want) || !MulVartime(k, q).Equal(want) {
			t.Errorf("%s has other multiples when p is added", point)
		}
	}
}
