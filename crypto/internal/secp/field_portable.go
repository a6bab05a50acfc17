//go:build (!amd64 || purego) && !toygroup && !exponents

package secp

// mul sets r to a*b. Arguments may overlap.
func (r *fe) mul(a, b *fe) { r.mulPortable(a, b) }

// square sets r to a*a.
func (r *fe) square(a *fe) { r.squarePortable(a) }

// squares sets r to a^(2^n), n > 0.
func (r *fe) squares(a *fe, n int) { r.squaresPortable(a, n) }

// squareEach raises each element to the power 2^n. es must not be empty, and n must be positive.
func squareEach(es []fe, n int) { squareEachPortable(es, n) }
