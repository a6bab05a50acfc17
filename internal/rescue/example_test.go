package rescue_test

import (
	"fmt"
	"log"
	"os"

	"github.com/frostfed/frostfed/internal/recovery"
	"github.com/frostfed/frostfed/internal/rescue"
)

// A rescue starts from the recovery file, which shows the operators who can sign with each Bitcoin key.
func ExampleOpen() {
	text, err := os.ReadFile("../recovery/testdata/recovery.json")
	if err != nil {
		log.Fatal(err)
	}
	file, err := recovery.Parse(text)
	if err != nil {
		log.Fatal(err)
	}
	federation, err := rescue.Open(file)
	if err != nil {
		log.Fatal(err)
	}
	for _, key := range federation.Keys {
		fmt.Printf("%s: %d of %v\n", key.Name, key.Threshold, rescue.Names(key.Holders))
	}
	// Output:
	// treasury/1: 2 of [member2 member1]
	// treasury/2: 2 of [member2 member1]
	// old (retired): 2 of [member2 member1]
}
