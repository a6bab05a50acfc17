package wiretap

import (
	"crypto/sha256"
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/frostfed/frostfed/protocols"
)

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

func TestNonceReuseIsDetectedAndRepetitionIsNot(t *testing.T) {
	const signer, coordinator, other = protocols.NodeID("s"), protocols.NodeID("c"), protocols.NodeID("o")
	type sent struct {
		from, to protocols.NodeID
		message  []byte
	}
	in := func(m []byte) sent { return sent{from: coordinator, to: signer, message: m} }
	out := func(m []byte) sent { return sent{from: signer, to: coordinator, message: m} }
	for name, r := range map[string]struct {
		sent []sent
		want string // part of the error; empty: none
	}{
		"one session": {[]sent{out(ready(1, 1)), in(sign(1, 1, 1)), out(psig(sign(1, 1, 1), 5))}, ""},
		"repeated": {[]sent{
			out(ready(1, 1)), out(ready(1, 1)),
			in(sign(1, 1, 1)), out(psig(sign(1, 1, 1), 5)), out(psig(sign(1, 1, 1), 5)),
		}, ""},
		"two pairs": {[]sent{
			in(sign(1, 1, 1)), out(psig(sign(1, 1, 1), 5)), in(sign(1, 2, 2)), out(psig(sign(1, 2, 2), 6)),
		}, ""},
		"one pair, two requests": {[]sent{
			in(sign(1, 1, 1)), out(psig(sign(1, 1, 1), 5)), in(sign(2, 1, 1)), out(psig(sign(2, 1, 1), 6)),
		}, "twice"},
		"one pair, two sessions": {[]sent{
			in(sign(1, 1, 1)), out(psig(sign(1, 1, 1), 5)), in(sign(1, 2, 1)), out(psig(sign(1, 2, 1), 5)),
		}, "twice"},
		"two answers to one session": {[]sent{
			in(sign(1, 1, 1)), out(psig(sign(1, 1, 1), 5)), out(psig(sign(1, 1, 1), 6)),
		}, "twice"},
		"one nonce, two requests":     {[]sent{out(ready(1, 1)), out(ready(2, 1))}, "one public nonce"},
		"one nonce, two coordinators": {[]sent{out(ready(1, 1)), {signer, other, ready(1, 1)}}, "one public nonce"},
		"an answer without a SIGN":    {[]sent{out(psig(sign(1, 1, 1), 5))}, "never observed"},
	} {
		nonces := NewNonces()
		var err error
		for _, s := range r.sent {
			err = errors.Join(err, nonces.Observe(s.from, 0, s.to, s.message))
		}
		if (err == nil) != (r.want == "") || (err != nil && !strings.Contains(err.Error(), r.want)) {
			t.Errorf("%s: error = %v, want %q (none if empty)", name, err, r.want)
		}
	}
}
