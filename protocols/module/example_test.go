package module_test

import (
	"fmt"

	"github.com/frostfed/frostfed/protocols/module"
)

func ExampleCommittee() {
	committee := module.NewCommittee(module.Hash{}, 0, []module.MemberID{"alice", "bob", "carol", "dave"})
	fmt.Printf("%d votes decide, and %d member may be faulty\n", committee.Threshold(), committee.MaxFaulty())
	// Output: 3 votes decide, and 1 member may be faulty
}
