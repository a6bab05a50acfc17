package protocols_test

import (
	"fmt"

	"github.com/frostfed/frostfed/protocols"
)

func ExampleThreshold() {
	for _, n := range []int{3, 4, 7, 10} {
		fmt.Printf("n=%d t=%d f=%d\n", n, protocols.Threshold(n), protocols.MaxFaulty(n))
	}
	// Output:
	// n=3 t=2 f=0
	// n=4 t=3 f=1
	// n=7 t=5 f=2
	// n=10 t=7 f=3
}

// A Window accepts reordered messages and rejects replays.
func ExampleWindow() {
	window := protocols.NewWindow(64)
	for _, seq := range []uint64{2, 1, 2} {
		fmt.Println(seq, window.Fresh(seq))
		window.Mark(seq)
	}
	// Output:
	// 2 true
	// 1 true
	// 2 false
}
