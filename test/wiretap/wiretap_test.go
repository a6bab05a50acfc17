package wiretap

import (
	"crypto/sha256"
	"slices"
	"strings"
	"testing"

	"golang.org/x/crypto/cryptobyte"

	"github.com/frostfed/frostfed/protocols"
)

// frame puts messages of the signing channel into a data frame.
func frame(messages ...[]byte) []byte {
	b := cryptobyte.NewBuilder([]byte{3})
	b.AddBytes(make([]byte, 8+1+1+1))
	for _, m := range messages {
		b.AddUint8(0)
		b.AddUint16LengthPrefixed(func(b *cryptobyte.Builder) {
			b.AddBytes(make([]byte, epochTagSize))
			b.AddBytes(m)
		})
	}
	return b.BytesOrPanic()
}

func header(kind, request byte) []byte { return append([]byte{kind, request}, make([]byte, 31+4)...) }

// ready has one pair of nonces, and nonce is its last byte.
func ready(request, nonce byte) []byte {
	return slices.Concat(header(Ready, request), make([]byte, 32), []byte{1, 0, 66}, make([]byte, 65), []byte{nonce})
}

// sign asks for that pair; session makes it different.
func sign(request, session, nonce byte) []byte {
	ref := sha256.Sum256(append(make([]byte, 65), nonce))
	return slices.Concat(header(Sign, request), ref[:], []byte{2, 0, 1},
		[]byte{1, 0, 66}, make([]byte, 65), []byte{session})
}

// psig answers a SIGN.
func psig(question []byte, value byte) []byte {
	ref := sha256.Sum256(question)
	return slices.Concat([]byte{PSig}, question[1:1+36], ref[:], make([]byte, 64),
		[]byte{1, 0, 32}, make([]byte, 31), []byte{value})
}

// TestTap shows each misuse that the Tap must find, and what it must let pass.
func TestTap(t *testing.T) {
	const signer, coordinator, other = protocols.NodeID("s"), protocols.NodeID("c"), protocols.NodeID("o")
	type said struct {
		from, to protocols.NodeID
		message  []byte
	}
	in := func(m []byte) said { return said{coordinator, signer, m} }
	out := func(m []byte) said { return said{signer, coordinator, m} }
	for name, r := range map[string]struct {
		said []said
		want string // in the complaint; empty: none
	}{
		"one session": {[]said{out(ready(1, 1)), in(sign(1, 1, 1)), out(psig(sign(1, 1, 1), 5))}, ""},
		"repeated": {[]said{
			out(ready(1, 1)), out(ready(1, 1)),
			in(sign(1, 1, 1)), out(psig(sign(1, 1, 1), 5)), out(psig(sign(1, 1, 1), 5)),
		}, ""},
		"two pairs": {[]said{
			in(sign(1, 1, 1)), out(psig(sign(1, 1, 1), 5)), in(sign(1, 2, 2)), out(psig(sign(1, 2, 2), 6)),
		}, ""},
		"one pair, two requests": {[]said{
			in(sign(1, 1, 1)), out(psig(sign(1, 1, 1), 5)), in(sign(2, 1, 1)), out(psig(sign(2, 1, 1), 6)),
		}, "twice"},
		"one pair, two sessions": {[]said{
			in(sign(1, 1, 1)), out(psig(sign(1, 1, 1), 5)), in(sign(1, 2, 1)), out(psig(sign(1, 2, 1), 5)),
		}, "twice"},
		"two answers to one session": {[]said{
			in(sign(1, 1, 1)), out(psig(sign(1, 1, 1), 5)), out(psig(sign(1, 1, 1), 6)),
		}, "twice"},
		"one nonce, two requests":     {[]said{out(ready(1, 1)), out(ready(2, 1))}, "one public nonce"},
		"one nonce, two coordinators": {[]said{out(ready(1, 1)), {signer, other, ready(1, 1)}}, "one public nonce"},
		"an answer to nobody":         {[]said{out(psig(sign(1, 1, 1), 5))}, "nobody"},
	} {
		tap := New()
		var told int
		tap.Signs = func(protocols.NodeID, [32]byte) { told++ }
		for _, s := range r.said {
			tap.Frame(s.from, s.to, protocols.Sign, frame(s.message))
		}
		err := tap.Err()
		if (err == nil) != (r.want == "") || err != nil && !strings.Contains(err.Error(), r.want) {
			t.Errorf("%s: error of the tap = %v, want %q (none if empty)", name, err, r.want)
		}
		if answered := strings.Contains(name, "nonce"); !answered && told == 0 {
			t.Errorf("%s: nobody was told of a signature", name)
		}
	}
	tap := New()
	tap.Frame(signer, coordinator, protocols.Echo, frame(ready(1, 1), ready(2, 1)))
	if tap.Err() != nil {
		t.Error("it reads other channels")
	}
}
