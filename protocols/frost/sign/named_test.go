package sign

import (
	"testing"

	"github.com/frostfed/frostfed/protocols"
)

// hop is the time that every message takes in these tests.
const hop protocols.Time = 10

// approveWithCoordinator lets all running members approve now, with equal delays on all links.
func (w *world) approveWithCoordinator(id requestID, items []Item, coordinator int) {
	w.Delay = func(int, int) protocols.Time { return hop }
	w.asked[id] = items
	for i, nd := range w.nodes {
		if w.Up(i) {
			w.Do(i, nd.M.Approve(w.Now, id, w.keys[i].ID, items, name(coordinator)))
		}
	}
}

// The named coordinator has the signatures after READY, SIGN and PSIG. A dead member doesn't cause a delay, even though
// the others don't know it's dead.
func TestNamedCoordinatorSignsInThreeHops(t *testing.T) {
	for coordinator := range 4 {
		w := newWorld(t, 1, 3, 4, nil)
		id := reqID(1)
		w.Stop((coordinator + 1) % 4)
		w.approveWithCoordinator(id, w.items(2), coordinator)
		w.Run(3*hop + 1)
		w.mustSign(id, coordinator)
	}
}

func TestNamedCoordinatorLeadsEveryBatch(t *testing.T) {
	w := newWorld(t, 1, 2, 3, nil)
	id := reqID(1)
	w.approveWithCoordinator(id, w.items(maxBatch+1), 2)
	w.Until(1_000, func() bool { return w.nodes[2].signed[id] != nil })
	w.mustSign(id, 2)
	for i, want := range []int{0, 0, 2} {
		if got := w.nodes[i].sessions[id]; got != want {
			t.Errorf("member %d coordinated %d sessions, want %d", i, got, want)
		}
	}
}

func TestNamedCoordinatorThatIsDownIsSkipped(t *testing.T) {
	w := newWorld(t, 1, 3, 4, nil)
	id := reqID(1)
	w.Stop(0)
	for i := 1; i < 4; i++ {
		w.Do(i, w.nodes[i].M.PeerDown(w.Now, name(0)))
	}

	w.approveWithCoordinator(id, w.items(1), 0)
	w.Run(4*hop + 1)
	w.mustSign(id)
}
