package sim

import (
	"flag"
	"testing"

	"github.com/frostfed/frostfed/modules/keys"
	"github.com/frostfed/frostfed/modules/signer"
)

var trace = flag.Bool("journal", false, "log each line of a world's journal")

// found returns a world whose federation is founded and has the Bitcoin key "k".
func found(t *testing.T, cfg Config) *World {
	t.Helper()
	cfg.Trace = *trace
	w := New(t, cfg)
	w.Settle()
	w.NewKey("k", keys.Bitcoin)
	w.Settle()
	return w
}

// wantSignature lets an honest member ask for a signature, which the world verifies.
func wantSignature(t *testing.T, w *World, name string) *Signing {
	t.Helper()
	s := w.Sign(w.Author(), name)
	w.Until("the request has ended", Day, func() bool { return s.State != signer.Open })
	if s.State != signer.Signed {
		t.Fatalf("signing with %q ended as %v, want a signature", name, s.State)
	}
	return s
}

func TestSigningAndChangesOnALineOfForwarders(t *testing.T) {
	w := found(t, Config{Founders: 4, Line: true})
	wantSignature(t, w, "k")
	middle := w.Nodes[1]
	joiner := w.Join(nil)
	w.Settle()
	w.Leave(middle)
	w.Settle()
	if !joiner.IsMember() || !middle.IsGone() {
		t.Fatalf("members = %v, want %v in place of %v", w.Members(), joiner, middle)
	}
	wantSignature(t, w, "k")
}
