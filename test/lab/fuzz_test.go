package lab

import (
	"bytes"
	"testing"
)

// Without authentication, a forwarder controls the bytes that the application reads.
func FuzzDecodeNote(f *testing.F) {
	f.Add(note{number: 1, copy: 2, author: "alice", text: "hello"}.encode())
	f.Add([]byte{noteMessage})
	f.Fuzz(func(t *testing.T, raw []byte) {
		n, ok := decodeNote(raw)
		if !ok {
			return
		}
		again, ok := decodeNote(n.encode())
		if !ok || again != n {
			t.Fatalf("%+v round-tripped to %+v", n, again)
		}
		if len(raw) != len(n.encode()) || !bytes.HasSuffix(raw, []byte(n.text)) {
			t.Fatalf("%d bytes were read as %+v", len(raw), n)
		}
	})
}
