package alloc

import (
	"bytes"
	"errors"
	"slices"
	"testing"
)

// Canonical decodes untrusted input, and returns the value and whether decoding succeeded. It fails the test if the
// value doesn't re-encode to the same bytes, if decoding allocates more than Limit allows, or if kinds is non-empty and
// the error doesn't match any of them.
func Canonical[M any](
	t testing.TB, raw []byte, perByte int, decode func([]byte) (M, error), encode func(M) []byte, kinds ...error,
) (m M, ok bool) {
	t.Helper()
	var err error
	Limit(t, len(raw), perByte, 0, func() { m, err = decode(raw) })
	if err != nil {
		if kinds != nil && !slices.ContainsFunc(kinds, func(kind error) bool { return errors.Is(err, kind) }) {
			t.Errorf("decoding failed with %v, want one of the errors %v", err, kinds)
		}
		return m, false
	}
	if again := encode(m); !bytes.Equal(again, raw) {
		t.Errorf("%x decodes, but encodes to %x", raw, again)
	}
	return m, true
}
