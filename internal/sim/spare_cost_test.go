package sim

import (
	"testing"

	"github.com/frostfed/frostfed/internal/modules/keys"
)

// idleCost is what a whole federation spends while nothing happens.
type idleCost struct{ entries, frames, bytes int }

// measureIdle lets the world go idle, and returns the entries and traffic over the following span.
func measureIdle(w *World, span Time) idleCost {
	w.Run(10 * Minute)
	entries := w.Entries()
	frames := w.Frames
	bytes := w.Bytes
	w.Run(span)
	return idleCost{entries: w.Entries() - entries, frames: w.Frames - frames, bytes: w.Bytes - bytes}
}

// TestSparesCostNoEntryAndDelayNothing checks rule membership-11, with one spare online and one offline.
func TestSparesCostNoEntryAndDelayNothing(t *testing.T) {
	needMockCrypto(t)
	const latency = 50
	w := New(t, Config{Seed: *start, Founders: 4, Latency: Range{latency, latency}})
	w.Settle()
	makeAndUseKey := func(name string) Time {
		w.Run(Minute)
		w.NewKey(name, keys.Bitcoin, keys.Options{})
		w.Until("the ceremony begins", Hour, func() bool { return w.ledger.ceremony.Key.Name == name })
		since := w.Now()
		w.Settle()
		wantSignature(t, w.Nodes[0], name)
		return w.Now() - since
	}
	without := makeAndUseKey("first")

	w.Spare()
	off := w.Spare()
	w.Settle()
	off.SwitchOff()

	if cost := measureIdle(w, 30*Minute); cost.entries > 0 {
		t.Errorf("the idle log grew by %d entries, want none", cost.entries)
	}
	// Another leader can cost a round trip.
	if with := makeAndUseKey("second"); with > without+2*latency {
		t.Errorf("a key and a signature take %v with spares, and %v without", duration(with), duration(without))
	}
}
