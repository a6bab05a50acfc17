package poolstate_test

import (
	"fmt"
	"log"

	"github.com/frostfed/frostfed/internal/funds/pool/poolstate"
	"github.com/frostfed/frostfed/protocols/membership"
)

// A federation pays a pool's miners if its charter lists this module.
func ExampleDefaultParams() {
	params := poolstate.DefaultParams()
	params.PaydayEvery = 2 * 144
	if err := params.Validate(); err != nil {
		log.Fatal(err)
	}
	spec := membership.ModuleSpec{Name: poolstate.Name, Version: 1, Params: params.Encode()}
	fmt.Printf("the %s pays every %d blocks\n", spec.Name, params.PaydayEvery)
	// Output: the pool pays every 288 blocks
}
