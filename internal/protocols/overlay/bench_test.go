package overlay

import (
	"fmt"
	"testing"

	"github.com/frostfed/frostfed/protocols"
)

// BenchmarkRoutes computes four disjoint routes in a graph in which each member is connected to half of the members.
func BenchmarkRoutes(b *testing.B) {
	for _, n := range []int{16, 128} {
		b.Run(fmt.Sprintf("n=%d", n), func(b *testing.B) {
			g := make(graph, n)
			for i := range n {
				for j := range n {
					if i != j && (i+j)%2 == 1 {
						g[i] = append(g[i], link{uint16(j), uint8(1 + (i*j)%4)})
					}
				}
			}
			for b.Loop() {
				if len(g.disjoint(0, 2, fewRoutes)) != fewRoutes {
					b.Fatal("too few routes")
				}
			}
		})
	}
}

// BenchmarkOriginate signs a frame of 1 KiB and sends it to a neighbor.
func BenchmarkOriginate(b *testing.B) {
	w := newWorld(b, 1, 3).line(3)
	m := w.nodes[0].Machine
	body := make([]byte, 1<<10)
	for b.Loop() {
		w.Now += 1000 // budgets are full again
		if e := m.Originate(w.Now, id(2), body, 0); len(e.Send) != 1 {
			b.Fatal(len(e.Send))
		}
	}
}

// BenchmarkForward verifies, records, charges and forwards a frame of 1 KiB.
func BenchmarkForward(b *testing.B) {
	w := newWorld(b, 1, 3).line(3)
	m := w.nodes[1].Machine
	frames := make([][]byte, 1024)
	for i := range frames {
		frames[i] = w.frame(0,
			frame{dst: 2, route: []uint16{0, 1, 2}, seq: uint64(1000 + i), body: make([]byte, 1<<10)})
	}
	for i := 0; b.Loop(); i++ {
		if i%len(frames) == 0 {
			m.sources[0].window = protocols.NewWindow(windowSize) // forget the frames, so that they are not replays
		}
		w.Now += 1000
		if e := m.Step(w.Now, id(0), frames[i%len(frames)]); len(e.Send) != 1 {
			b.Fatal(e.Faults)
		}
	}
}
