package level

import (
	"fmt"
	"iter"
	"os"
	"strconv"
)

const seedVariable = "FROSTFED_TEST_SEED"

// FixedSeedsEnv is the environment entry that makes a child process use the same seeds in every run.
const FixedSeedsEnv = seedVariable + "="

// Seeds returns count consecutive seeds for a random test. They start at the number in the FROSTFED_TEST_SEED
// environment variable, or at 0 if it's empty. It panics on any other value, because a typo must not pass by running
// other seeds.
func Seeds(count int) iter.Seq[uint64] {
	var first uint64
	if value := os.Getenv(seedVariable); value != "" {
		var err error
		if first, err = strconv.ParseUint(value, 10, 63); err != nil {
			panic(fmt.Sprintf("%s is %q; set it to a seed, such as 7", seedVariable, value))
		}
	}

	return func(yield func(uint64) bool) {
		for i := range uint64(count) {
			if !yield(first + i) {
				return
			}
		}
	}
}
