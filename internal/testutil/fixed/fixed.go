// Package fixed gives property tests a fixed random seed, so that their results are reproducible. Tests import it for
// that side effect. With -rapid.seed=0 they generate new cases.
package fixed

import (
	"flag"

	_ "pgregory.net/rapid" // defines the flag
)

func init() {
	if err := flag.Set("rapid.seed", "1"); err != nil {
		panic(err)
	}
}
