package node

import (
	"bytes"
	"errors"
	"reflect"
	"strings"
	"testing"

	"github.com/frostfed/frostfed/p2p"
)

func TestJoinState(t *testing.T) {
	dir := initDir(t, "alice")
	if _, err := dir.Join(); !errors.Is(err, ErrNoJoin) {
		t.Errorf("none: %v", err)
	}
	for _, want := range []*JoinState{{Epoch: 3, TxID: "ab", PotSat: 5, Height: 7, ValueSat: 100_000, Refund: []byte{0, 1}}, {Application: []byte("signed")}} {
		if err := dir.saveJoin(want); err != nil {
			t.Fatal(err)
		}
		if got, err := dir.Join(); err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("%+v, %v; want %+v", got, err, want)
		}
	}
}

// The answers go on to the operator through the API, which cannot encode what is no text.
func TestProgressIsText(t *testing.T) {
	raw := Progress{Standing: Refused, Text: "no?"}.encode()
	raw[len(raw)-1] = 0xff
	if p, err := decodeProgress(raw); !errors.Is(err, p2p.ErrAnswer) {
		t.Errorf("%+v, %v", p, err)
	}
	if _, err := decodeProgress(Progress{Standing: Refused, Text: "x" + strings.Repeat("ä", 200)}.encode()); err != nil {
		t.Errorf("a text that is cut: %v", err)
	}
}

func FuzzProgress(f *testing.F) {
	f.Add(Progress{Standing: Proposed, Approvals: 2, Needed: 4, Epoch: 7}.encode())
	f.Add(Progress{Standing: Refused, Text: strings.Repeat("no", 200)}.encode())
	f.Add([]byte{1, 9, 0, 0, 0, 0, 0, 0, 0})
	f.Fuzz(func(t *testing.T, raw []byte) {
		p, err := decodeProgress(raw)
		if err != nil {
			if !errors.Is(err, p2p.ErrAnswer) {
				t.Fatalf("untyped error %v", err)
			}
			return
		}
		if !bytes.Equal(p.encode(), raw) || p.Standing.String() == "unknown" {
			t.Fatalf("%x decodes to %+v", raw, p)
		}
	})
}
