package policy

import (
	"errors"
	"testing"

	"github.com/frostfed/frostfed/internal/codec"
	"github.com/frostfed/frostfed/test/alloc"
)

func FuzzDecodeWindow(f *testing.F) {
	encode := func(w Window) []byte { return codec.Write(w.Form) }
	decode := func(data []byte) (w Window, err error) {
		if !codec.Read(data, w.Form) {
			err = errors.New("no window")
		}
		return w, err
	}
	f.Add(encode(Window{}.Add(10, 60_000, Purpose{1})))
	f.Fuzz(func(t *testing.T, data []byte) { alloc.Canonical(t, data, 32, decode, encode) })
}

func FuzzExternalVerdict(f *testing.F) {
	f.Add(0, false, []byte(`{"allow":true,"reason":"x"}`))
	f.Fuzz(func(t *testing.T, exit int, timedOut bool, stdout []byte) {
		v := ExternalVerdict(exit, timedOut, stdout)
		if v.Allow && (exit != 0 || timedOut) || !v.Allow && v.Reason == "" {
			t.Fatalf("%+v", v)
		}
	})
}
