// Package bench compares frostfed's cryptography with the Zcash Foundation's Rust library, called the peer here.
// `make performance` runs it through cmd/compare, for docs/performance.md.
package bench

import (
	"fmt"
	"regexp"
	"sync"
	"time"
)

// Size is a threshold and a number of participants.
type Size struct{ T, N int }

// String returns t/n.
func (s Size) String() string { return fmt.Sprintf("%d/%d", s.T, s.N) }

// Sizes lists the federation sizes to measure.
var Sizes = []Size{{3, 5}, {67, 100}}

// Ours is the name of this project's implementation in Case.Impl.
const Ours = "frostfed"

// Case is one implementation of one operation. Cases with the same Op and Size are compared with each other, and Ours
// comes first.
type Case struct {
	Op string
	Size
	Impl string
	// Setup prepares the inputs on its first call. Later calls return the same Round.
	Setup func() (Round, error)
	// Measure, if non-nil, replaces Setup. It runs the given number of operations in another process and returns their
	// CPU time.
	Measure func(count int) (time.Duration, error)
}

// Name returns the case's name for errors and tests.
func (c Case) Name() string {
	return fmt.Sprintf("op=%s/t=%d/n=%d/impl=%s", c.Op, c.T, c.N, c.Impl)
}

// Round prepares n operations, which is not measured, and returns a function that runs the next operation. Operations
// need this preparation because each secret nonce signs only once.
type Round func(n int) (func() error, error)

// repeat returns the Round for an operation that doesn't consume its inputs.
func repeat(op func() error) Round {
	return func(int) (func() error, error) { return op, nil }
}

// stock returns the Round for an operation that consumes one item per call.
func stock[T any](produce func() (T, error), consume func(T) error) Round {
	return func(n int) (func() error, error) {
		items := make([]T, n)
		for i := range items {
			var err error
			if items[i], err = produce(); err != nil {
				return nil, err
			}
		}
		return func() error {
			item := items[0]
			items = items[1:]
			return consume(item)
		}, nil
	}
}

// Cases returns the cases whose whole Op matches ops, once for each of sizes. Each case's Setup creates its inputs.
func Cases(ops *regexp.Regexp, sizes []Size) []Case {
	var all []Case
	for _, size := range sizes {
		all = append(all, signCases(size)...)
		all = append(all, ed25519Case(size))
		all = append(all, dkgCase(size))
	}
	var selected []Case
	for _, c := range all {
		if m := ops.FindString(c.Op); m != "" && m == c.Op {
			c.Setup = sync.OnceValues(c.Setup)
			selected = append(selected, c)
		}
	}
	return selected
}
