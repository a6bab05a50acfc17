package membership_test

import (
	"fmt"

	"github.com/frostfed/frostfed/protocols/membership"
)

// An application can check a member's name before it creates the member's card.
func ExampleCheckName() {
	for _, name := range []string{"alice", "alice smith"} {
		fmt.Printf("%q is valid: %t\n", name, membership.CheckName(name) == nil)
	}
	// Output:
	// "alice" is valid: true
	// "alice smith" is valid: false
}
