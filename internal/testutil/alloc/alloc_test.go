package alloc

import (
	"errors"
	"io"
	"testing"
)

// recorder is a testing.TB that only records whether it has failed.
type recorder struct {
	testing.TB
	failed bool
}

func (r *recorder) Helper()               {}
func (r *recorder) Errorf(string, ...any) { r.failed = true }

var sink []byte

func TestLimit(t *testing.T) {
	for _, c := range []struct {
		input, size int
		want        bool
	}{
		{0, 0, false}, {10, 1000, false}, {10, slack / 2, false}, {1 << 20, 4 << 20, false},
		{10, 1 << 20, true}, {1 << 20, 10 << 20, true},
	} {
		r := &recorder{TB: t}
		Limit(r, c.input, 8, 0, func() { sink = make([]byte, c.size) })
		if r.failed != c.want {
			t.Errorf("allocating %d bytes for an input of %d: failed = %v, want %v", c.size, c.input, r.failed, c.want)
		}
	}
}

// The test uses a one-byte format in which some inputs are re-encoded as different bytes.
func TestCanonical(t *testing.T) {
	decode := func(raw []byte) (byte, error) {
		if len(raw) != 1 {
			return 0, io.ErrUnexpectedEOF
		}
		return raw[0] & 15, nil
	}
	encode := func(m byte) []byte { return []byte{m} }
	for _, c := range []struct {
		raw      string
		kind     error
		ok, want bool
	}{
		{"\x05", io.EOF, true, false}, {"\x15", io.EOF, true, true},
		{"", io.ErrUnexpectedEOF, false, false}, {"", errors.ErrUnsupported, false, true},
	} {
		r := &recorder{TB: t}
		if _, ok := Canonical(r, []byte(c.raw), 1, decode, encode, c.kind); ok != c.ok || r.failed != c.want {
			t.Errorf("Canonical(%x) = %v with failed = %v, want %v and %v", c.raw, ok, r.failed, c.ok, c.want)
		}
	}
}
