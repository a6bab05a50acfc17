package keystore

import (
	"bytes"
	"testing"
)

func FuzzParseSeed(f *testing.F) {
	f.Add(SeedText(make([]byte, seedSize)))
	f.Fuzz(func(t *testing.T, text []byte) {
		if seed, ok := ParseSeed(text); ok && !bytes.EqualFold(SeedText(seed), text) {
			t.Errorf("ParseSeed(%q) = %x, which has another text", text, seed)
		}
	})
}
