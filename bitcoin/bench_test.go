package bitcoin

import "testing"

func BenchmarkDerive(b *testing.B) {
	key := testKey(b)
	for i := 0; b.Loop(); i++ {
		if _, err := key.Derive(Path{Receive, uint32(i)}); err != nil {
			b.Fatal(err)
		}
	}
}
