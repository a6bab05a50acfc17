// Package fixed gives property tests a fixed random seed, so that their results are reproducible. Tests import it for
// that side effect. With -rapid.seed=0 they generate new cases.
package fixed

import (
	"flag"
	"strconv"

	_ "pgregory.net/rapid" // has the flag
)

func init() {
	if err := flag.Set("rapid.seed", "1"); err != nil {
		panic(err)
	}
}

// Seed sets the random seed for the following property checks, unless the test runs with -rapid.seed=0.
func Seed(n int) {
	if seed := flag.Lookup("rapid.seed"); seed.Value.String() != "0" {
		_ = seed.Value.Set(strconv.Itoa(n)) // a number
	}
}
