package agree

import (
	"encoding/hex"
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/frostfed/frostfed/internal/codec"
	"github.com/frostfed/frostfed/protocols"
	_ "github.com/frostfed/frostfed/test/fixed"
	"github.com/frostfed/frostfed/test/wireform"
)

// samples are one message of each form, with what it is on the wire.
func samples() []struct {
	msg  *message
	want string
} {
	var sig [SignatureSize]byte
	for i := range sig {
		sig[i] = 0x77
	}
	sigs := strings.Repeat("77", SignatureSize)
	fresh := newEntry([]byte("entry"))
	proved := newEntry([]byte("entry"))
	proved.round, proved.sigs = 2, append(sig[:], sig[:]...)
	proved.members.Add(0)
	proved.members.Add(9)
	h := hex.EncodeToString(fresh.hash[:])
	const noMembers, members = "00000000000000000000000000000000", "01020000000000000000000000000000"
	v := func(kind byte) vote { return vote{kind, 258, 3, fresh.hash, sig} }
	at := func(kind byte) vote { return vote{kind: kind, slot: 258} }
	confirm := vote{kindConfirm, 258, 3, hash(slices.Concat(fresh.hash[:nameSize], make([]byte, 32-nameSize))), sig}
	return []struct {
		msg  *message
		want string
	}{
		{&message{vote: v(kindPrevote)}, "01" + "8202" + "03" + h + sigs},
		{&message{vote: v(kindPrevote), entry: fresh}, "01" + "8202" + "03" + h + sigs + "00000000" + noMembers + "656e747279"},
		{&message{vote: v(kindPrevote), entry: proved}, "01" + "8202" + "03" + h + sigs + "00000002" + members + sigs + sigs + "656e747279"},
		{&message{vote: v(kindPrecommit)}, "02" + "8202" + "03" + h + sigs},
		{&message{vote: confirm}, "08" + "8202" + "03" + h[:8] + sigs},
		{&message{vote: vote{kind: kindWish, slot: 258, round: 3}}, "03" + "0000000000000102" + "00000003"},
		{&message{vote: vote{kind: kindWish, slot: 258, round: 3}, entry: proved}, "03" + "0000000000000102" + "00000003" + "00000002" + members + sigs + sigs + "656e747279"},
		{&message{vote: at(kindGreeting), last: fresh.hash}, "04" + "0000000000000102" + h},
		{&message{vote: at(kindGreeting), last: fresh.hash, newest: v(kindPrecommit)}, "04" + "0000000000000102" + h + "02" + "0000000000000102" + "00000003" + h + sigs},
		{&message{vote: at(kindAsk), part: 7}, "05" + "0000000000000102" + "00000007"},
		{&message{vote: at(kindDecision), entry: proved}, "06" + "0000000000000102" + "00000002" + members + sigs + sigs + "656e747279"},
		{&message{vote: at(kindPart), part: 7, data: []byte("data")}, "07" + "0000000000000102" + "00000007" + "64617461"},
	}
}

func TestVectors(t *testing.T) {
	const entryHash = "a60f2b7846b929c77c705d4aae3e9c90a5d6fcde4fdb1f7fd17a3a28618f2888"
	if h := hashEntry([]byte("entry")); hex.EncodeToString(h[:]) != entryHash {
		t.Errorf("hash of an entry: %x", h)
	}
	v := vote{kind: kindPrevote, slot: 258, round: 3, hash: hash{9}}
	want := "14" + hex.EncodeToString([]byte("frostfed/v1/log vote")) + hex.EncodeToString(logName[:]) + "03" + "626f62" + "01" + "0000000000000102" + "00000003" + hex.EncodeToString(v.hash[:])
	if got := hex.EncodeToString(v.preimage(logName, "bob")); got != want {
		t.Errorf("preimage %s\nwant     %s", got, want)
	}
	for _, s := range samples() {
		b := s.msg.encode()
		if got := hex.EncodeToString(b); got != s.want {
			t.Errorf("%+v is\n%s, want\n%s", s.msg, got, s.want)
		}
		if _, err := decode(b); err != nil {
			t.Errorf("%s: %v", s.want, err)
		}
	}
}

func TestMalformed(t *testing.T) {
	fresh := newEntry([]byte("entry"))
	late := *fresh
	late.round = 1
	for name, m := range map[string]*message{
		"unknown kind":                 {vote: vote{kind: 9}},
		"prevote for another entry":    {vote: vote{kind: kindPrevote}, entry: fresh},
		"entry without data":           {vote: vote{kind: kindPrevote, hash: hashEntry(nil)}, entry: newEntry(nil)},
		"round without votes":          {vote: vote{kind: kindPrevote, hash: fresh.hash}, entry: &late},
		"wish without certificate":     {vote: vote{kind: kindWish}, entry: fresh},
		"decision without certificate": {vote: vote{kind: kindDecision}, entry: fresh},
		"greeting with something else": {vote: vote{kind: kindGreeting}, newest: vote{kind: kindWish}},
		"more than a part":             {vote: vote{kind: kindPart}, data: make([]byte, partSize+1)},
	} {
		if _, err := decode(m.encode()); !errors.Is(err, errMessage) {
			t.Errorf("%s: %v", name, err)
		}
	}
	for _, kind := range []byte{kindPrecommit, kindConfirm, kindAsk} {
		raw := (&message{vote: vote{kind: kind, hash: fresh.hash}}).encode()
		for name, more := range map[string][]byte{"an entry": codec.Write(fresh.form), "a byte": {0}} {
			if _, err := decode(slices.Concat(raw, more)); !errors.Is(err, errMessage) {
				t.Errorf("kind %d with %s after the end: %v", kind, name, err)
			}
		}
	}
	if _, err := decode(nil); !errors.Is(err, errMessage) {
		t.Errorf("nothing: %v", err)
	}
}

// The largest message fits what package acked carries.
func TestLargestMessage(t *testing.T) {
	x := newEntry(make([]byte, MaxEntry))
	for i := range protocols.MaxMembers {
		x.members.Add(i)
	}
	x.sigs = make([]byte, protocols.MaxMembers*SignatureSize)
	b := (&message{vote: vote{kind: kindPrevote, hash: x.hash}, entry: x}).encode()
	if len(b) > 1<<20 {
		t.Errorf("%d bytes", len(b))
	}
	if _, err := decode(b); err != nil {
		t.Error(err)
	}
	x = newEntry(make([]byte, MaxEntry+1))
	if _, err := decode((&message{vote: vote{kind: kindPrevote, hash: x.hash}, entry: x}).encode()); !errors.Is(err, errMessage) {
		t.Errorf("one byte too many: %v", err)
	}
}

func TestWireForm(t *testing.T) {
	var forms [][]byte
	for _, m := range samples() {
		forms = append(forms, m.msg.encode())
	}
	wireform.Hold(t, forms, protocols.Log)
}
