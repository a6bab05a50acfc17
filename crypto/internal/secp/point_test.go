//go:build !toygroup && !exponents

package secp

import (
	"slices"
	"testing"
)

// TestNormalize has O at the ends and inside, and a point that needs nothing.
func TestNormalize(t *testing.T) {
	p := generator.Add(benchPoint)
	points := []Point{{}, p, generator, {}, p.Add(p), {}}
	want := slices.Clone(points)
	Normalize(points)
	for i := range points {
		if !points[i].Equal(want[i]) || !points[i].IsInfinity() && points[i].enc != want[i].Bytes() {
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
		if !MulVartime(benchScalar, p).Equal(secretMul(benchScalar, p)) {
			t.Errorf("the multiples of %s differ", point)
		}
	}
}
