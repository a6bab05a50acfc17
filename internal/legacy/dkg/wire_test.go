//go:build legacy

package dkg

import (
	"bytes"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/frostfed/frostfed/internal/codec"
	"github.com/frostfed/frostfed/protocols"
	_ "github.com/frostfed/frostfed/test/fixed"
)

func TestTopics(t *testing.T) {
	id := SessionID{0xab, 31: 0xcd}
	topic := Topic(id, PartM1)
	for _, want := range []string{PartM1, PartSignature, PartComplaint} {
		if got, part, ok := ParseTopic(Topic(id, want)); !ok || part != want || got != id {
			t.Fatalf("%s: %v %v %v", want, got, part, ok)
		}
	}
	if len(topic) > 128 {
		t.Fatalf("topic of %d bytes", len(topic))
	}
	for _, bad := range []string{
		"", "dkg/", "dkg//m1", topic[1:], topic + "/", topic + "x", strings.ToUpper(topic),
		"dkg/" + strings.ToUpper(id.String()) + "/m1", "dkg/" + id.String() + "/m2",
		"dkg/" + id.String()[1:] + "/m1", Topic(id, PartComplaint) + "/m1", "dkg/" + id.String(), "dkg/" + id.String() + "00/m1", "dkg/" + strings.Repeat("zz", 32) + "/m1",
	} {
		if _, _, ok := ParseTopic(bad); ok {
			t.Errorf("accepted %q", bad)
		}
	}
}

func TestRecordCodecs(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		c := Ceremony{
			T:     rapid.IntRange(1, protocols.MaxMembers).Draw(t, "t"),
			Label: string(rapid.SliceOfN(rapid.Byte(), 0, MaxLabel).Draw(t, "label")),
			Least: rapid.IntRange(0, protocols.MaxMembers).Draw(t, "least"),
			Suite: Suite(rapid.IntRange(0, 4).Draw(t, "suite")),
		}
		out := rapid.SampledFrom([][]int{nil, {0}, {1, 5, 127}}).Draw(t, "out")
		copy(c.ID[:], rapid.SliceOfN(rapid.Byte(), 32, 32).Draw(t, "id"))
		var got Ceremony
		var gone []byte
		r := record(c, out)
		if !codec.Read(r.Value, func(k *codec.Codec) { formAttempt(k, &got, &gone) }) || got != c || !bytes.Equal(gone, protocols.EncodeSet(out)) {
			t.Fatalf("%+v became %+v", c, got)
		}
	})
}
