package overlay

import "testing"

// almostMesh returns n members of which only 0 and 1 have no link.
func almostMesh(t *testing.T, n int) *world {
	w := newWorld(t, 1, n)
	for a := 2; a < n; a++ {
		for b := range a {
			w.connect(a, b)
		}
	}
	w.Run(1_000)
	return w
}

func TestMissingLinkCostsFramesInProportionToTheMembers(t *testing.T) {
	const n = 8
	w := almostMesh(t, n)
	if most := n*(n-1) + 4*n; w.frames > most {
		t.Errorf("the first link states took %d frames, want at most %d", w.frames, most)
	}
	w.frames = 0
	w.send(0, 1, "question", 2)
	w.Run(500)
	w.send(1, 0, "answer", 0)
	w.Run(500)
	if want := 2 * 2 * (n - 2); w.frames != want || w.arrived(0, 1, "answer") != 1 {
		t.Errorf("a short flood and its answer took %d frames, want them to arrive with %d", w.frames, want)
	}
	w.frames = 0
	w.send(0, 1, "next question", 0)
	w.Run(500)
	if w.frames != 2 {
		t.Errorf("the frame after a flooded answer took %d frames, want one route", w.frames)
	}
}

// Member 4 is everybody's neighbor. It passes a frame early to all forwarders, but never to the destination.
func TestFaultyNeighborCannotEndAShortFlood(t *testing.T) {
	w := newWorld(t, 1, 5)
	for i := range 4 {
		w.connect(i, 4)
	}
	w.line(4)
	w.nodes[4].dropsInbound = true
	w.nodes[0].mangle = func(_ int, raw []byte) [][]byte {
		w.step(4, 1, raw)
		w.step(4, 2, raw)
		return [][]byte{raw}
	}
	w.send(0, 3, "body", 2)
	w.Run(500)
	if w.arrived(3, 0, "body") != 1 {
		t.Error("the short flood did not arrive over the honest path")
	}
}

// Links 0-2 and 1-3 are up, but their relay drops everything. Short floods die there in both directions.
func TestFullFloodGetsPastLinksThatCarryNothing(t *testing.T) {
	w := newWorld(t, 1, 4)
	w.connect(0, 2)
	w.connect(1, 3)
	for i, n := range w.line(4).nodes {
		n.mangle = func(to int, raw []byte) [][]byte {
			if to == (i+2)%4 {
				return nil
			}
			return [][]byte{raw}
		}
	}
	for want, try := range []int{2, FullFloodAfter} {
		w.send(0, 3, "question", try)
		w.Run(500)
		w.send(3, 0, "answer", 0)
		w.Run(500)
		if q, a := w.arrived(3, 0, "question"), w.arrived(0, 3, "answer"); q != want || a != want {
			t.Errorf("attempt %d: %d questions and %d answers arrived, want %d each", try, q, a, want)
		}
	}
}
