package sealed

import (
	"fmt"
	"testing"

	"github.com/frostfed/frostfed/protocols"
)

// BenchmarkHandshake measures both ends of a handshake, including the packet that confirms it.
func BenchmarkHandshake(b *testing.B) {
	w := newWorld(b, 2)
	for b.Loop() {
		w.Now += RekeyAfter // a new session is due
		w.nodes[alice].send(bob, "one")
		w.settle()
		w.nodes[bob].got = nil
	}
	if s := w.nodes[alice].stats(bob); s.Handshakes < uint64(b.N) {
		b.Fatalf("%d handshakes in %d rounds", s.Handshakes, b.N)
	}
}

var sizes = []int{100, 1000, maxPiece}

func BenchmarkSeal(b *testing.B) {
	for _, size := range sizes {
		b.Run(fmt.Sprintf("size=%d", size), func(b *testing.B) {
			w := newWorld(b, 2)
			w.nodes[alice].send(bob, "one")
			w.settle()
			message := make([]byte, size)
			b.SetBytes(int64(size))
			for b.Loop() {
				if e := w.nodes[alice].Send(w.Now, names[bob], message, 0); len(e.Out) == 0 {
					b.Fatal("nothing was sealed")
				}
			}
		})
	}
}

func BenchmarkOpen(b *testing.B) {
	for _, size := range sizes {
		b.Run(fmt.Sprintf("size=%d", size), func(b *testing.B) {
			w := newWorld(b, 2)
			w.nodes[alice].send(bob, "one")
			w.settle()
			var packets [][]byte
			for range 512 {
				w.nodes[alice].send(bob, string(make([]byte, size)))
				for _, p := range w.nodes[alice].take() {
					packets = append(packets, p.Body)
				}
			}
			opened := 0
			b.SetBytes(int64(size))
			for i := 0; b.Loop(); i++ {
				if i%len(packets) == 0 {
					w.nodes[bob].peers[names[alice]].sessions[0].window = protocols.NewWindow(windowSize)
				}
				opened += len(w.nodes[bob].Step(w.Now, names[alice], packets[i%len(packets)]).Out)
			}
			if opened != b.N {
				b.Fatalf("%d of %d opened", opened, b.N)
			}
		})
	}
}
