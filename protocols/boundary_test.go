package protocols_test

import (
	"fmt"
	"testing"

	"github.com/frostfed/frostfed/internal/testutil/recording"
	"github.com/frostfed/frostfed/protocols"
)

func TestSetIsStrictlyAscendingAndInRange(t *testing.T) {
	cases := map[string]bool{
		"": true, "\x00": true, "\x7f": true, "\x00\x01\x02\x7f": true,
		"\x80": false, "\x00\x80": false, "\x01\x01": false, "\x01\x00": false, "\x00\x02\x01": false,
	}
	record := recording.Function(t, "set")
	for raw, want := range cases {
		indices, ok := protocols.DecodeSet([]byte(raw), protocols.MaxMembers)
		record([]byte(raw), fmt.Sprint(protocols.EncodeSet(indices), ok))
		if ok != want {
			t.Errorf("DecodeSet(%x) succeeds: %t, want %t", raw, ok, want)
		}
	}
}

func TestOnlyAnEd25519PeerIDHasAnIdentity(t *testing.T) {
	id := protocols.IDOf(make([]byte, 32))
	cases := map[protocols.NodeID]bool{id: true, "": false, id[:37]: false, id + "a": false, id[6:]: false}
	for i := range 6 {
		cases[id[:i]+"\x02"+id[i+1:]] = false
	}
	record := recording.Function(t, "identity")
	for id, want := range cases {
		key, ok := id.Identity()
		record([]byte(id), fmt.Sprint(key, ok))
		if ok != want {
			t.Errorf("%x has an identity: %t, want %t", id, ok, want)
		}
	}
}
