package recovery_test

import (
	"fmt"
	"log"
	"os"

	"github.com/frostfed/frostfed/internal/recovery"
)

// Parse verifies a recovery file. The result shows how many members are needed to sign with each key.
func ExampleParse() {
	text, err := os.ReadFile("testdata/recovery.json")
	if err != nil {
		log.Fatal(err)
	}
	file, err := recovery.Parse(text)
	if err != nil {
		log.Fatal(err)
	}
	for _, key := range file.Keys {
		fmt.Printf("%s: %d of %d\n", key.Name, key.Sharing.Threshold, len(key.Sharing.HostKeys))
	}
	// Output:
	// treasury/1: 2 of 2
	// treasury/2: 2 of 2
	// notary: 2 of 2
	// old: 2 of 2
}
