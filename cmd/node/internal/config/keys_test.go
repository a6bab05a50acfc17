package config

import (
	"fmt"
	"strings"
	"testing"
)

func unknownKeys(count int) []byte {
	var text []byte
	for i := range count {
		text = fmt.Appendf(text, "k%d = 1\n", i)
	}
	return text
}

func TestFileWithTooManyKeysIsNotDecoded(t *testing.T) {
	_, err := load(t, string(unknownKeys(501)))
	if err == nil || !strings.HasSuffix(err.Error(), "more than 500 keys") {
		t.Errorf("got %.200v, want an error about the number of keys", err)
	}
}

func BenchmarkUnknownKeys(b *testing.B) {
	for _, count := range []int{500, 5000, 50000} {
		text := unknownKeys(count)
		b.Run(fmt.Sprint(count), func(b *testing.B) {
			for b.Loop() {
				if _, _, err := decode(text); err == nil {
					b.Fatal("got no error")
				}
			}
		})
	}
}
