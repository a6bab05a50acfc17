package sim

import (
	"maps"
	"testing"

	"github.com/frostfed/frostfed/protocols"
)

func TestConnectionsShareAnUplink(t *testing.T) {
	const packetsPerSecond = 100
	w := &World{t: t, cfg: Config{Uplink: packetsPerSecond * 8 * (packetSize + packetOverhead)}}
	n := &Node{world: w, tickAt: protocols.Never}
	w.Nodes, w.agenda = []*Node{n}, make(map[Time][]func())
	got := make(map[string]Time)
	send := func(name string, l *link, packets int) {
		n.transmit(l, protocols.Envelope{Body: make([]byte, packets*packetSize)}, func() { got[name] = w.Now() })
	}
	a, b, c := &link{connection: &connection{}}, &link{connection: &connection{}}, &link{connection: &connection{}}
	send("large", a, 100)
	send("behind it", a, 1)
	send("beside it", b, 2)
	send("lost", c, 1)
	c.connection = nil
	w.Run(Minute)
	if want := (map[string]Time{"beside it": 40, "large": 1020, "behind it": 1030}); !maps.Equal(got, want) {
		t.Errorf("the frames left at %v, want %v", got, want)
	}
}
