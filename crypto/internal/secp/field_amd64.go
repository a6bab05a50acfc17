//go:build !purego && !toygroup && !exponents

package secp

import "golang.org/x/sys/cpu"

// hasADX reports whether the processor has the instructions that field_amd64.s uses, as most processors since 2017 do.
// They make a multiplication about a sixth faster.
var hasADX = cpu.X86.HasADX && cpu.X86.HasBMI2

// mul sets r to a*b. Arguments may overlap.
func (r *fe) mul(a, b *fe) {
	if hasADX {
		mulADX(r, a, b)
	} else {
		r.mulPortable(a, b)
	}
}

// square sets r to a*a.
func (r *fe) square(a *fe) { r.squares(a, 1) }

// squares sets r to a^(2^n), n > 0.
func (r *fe) squares(a *fe, n int) {
	if hasADX {
		squaresADX(r, a, n)
	} else {
		r.squaresPortable(a, n)
	}
}

// squareEach raises each element to the power 2^n. es must not be empty, and n must be positive.
func squareEach(es []fe, n int) {
	if hasADX {
		squareEachADX(&es[0], len(es), n)
	} else {
		squareEachPortable(es, n)
	}
}

//go:noescape
func mulADX(r, a, b *fe)

//go:noescape
func squaresADX(r, a *fe, n int)

//go:noescape
func squareEachADX(r *fe, count, n int)
