//go:build legacy

package federation

import (
	"bytes"
	"crypto/ed25519"
	"slices"
	"testing"

	"github.com/frostfed/frostfed/crypto/memberkey"
	"github.com/frostfed/frostfed/internal/codec"
	"github.com/frostfed/frostfed/protocols"
	"github.com/frostfed/frostfed/protocols/sealed"
)

// withOverlay lets members forward for each other.
func withOverlay(t testing.TB) func(i int, cfg *Config) {
	return func(_ int, cfg *Config) {
		for b := byte(1); ; b++ {
			keys, err := memberkey.Derive(bytes.Repeat([]byte{b}, 32), 0)
			if err != nil {
				t.Fatal(err)
			}
			if i := cfg.Charter.Index(cfg.Self); cfg.Charter.Cards[i].Overlay == keys.OverlayPublic() {
				cfg.Overlay = &Overlay{Secret: keys.OverlaySecret,
					Sign: func(b []byte) [64]byte { return [64]byte(ed25519.Sign(keys.Identity, b)) }}
				return
			}
		}
	}
}

func onLine(i, j int) bool { return i-j == 1 || j-i == 1 }

// A key and a payout among members of whom most have no connection.
func TestKeyAndPayoutOverMembers(t *testing.T) {
	t.Parallel()
	for name, linked := range map[string]func(i, j int) bool{
		"line": onLine,
		"ring": func(i, j int) bool { return onLine(i, j) || i+j == 4 && i*j == 0 },
		"star": func(i, j int) bool { return i == 2 || j == 2 },
	} {
		if name != "line" && !*full {
			continue
		}
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			w := newWorldOn(t, 5, linked, withOverlay(t))
			over := 0
			w.sent = func(env protocols.Envelope) {
				if env.Protocol == protocols.Overlay {
					over++
				}
			}
			w.newKey("main")
			for i, core := range w.cores {
				if keys := core.Keys(); len(keys) != 1 || keys[0].Phase != "complete" || keys[0].Acks != 5 {
					t.Fatalf("member %d: keys %+v", i, keys)
				}
				if s := core.Status(); s.Connected != 5 {
					t.Errorf("member %d reaches %d members", i, s.Connected)
				}
			}
			w.fund("main", 1_000_000)
			w.wantState(w.addList(payouts(t, "week 1", 20, 10_000), all...), StateSigned)
			if over == 0 {
				t.Error("nothing went over others")
			}
		})
	}
}

func TestRouteView(t *testing.T) {
	t.Parallel()
	w := newWorldOn(t, 5, onLine, withOverlay(t))
	id := func(i int) protocols.NodeID { return w.configs[i].Self }
	r := w.cores[0].Route(id(3))
	if r.Direct || !slices.Equal(r.Hops, []protocols.NodeID{id(1), id(2)}) || r.Routes != 1 || !r.Sealed || !r.Measured || r.Tried != nil {
		t.Errorf("over others: %+v", r)
	}
	if r := w.cores[0].Route(id(1)); !r.Direct || !r.Measured || r.Hops != nil {
		t.Errorf("neighbour: %+v", r)
	}
	for _, m := range w.cores[0].Members() {
		if !m.Self && m.LastSeen == 0 {
			t.Errorf("%s was never seen: %+v", m.Name, m.Route)
		}
	}

	// The one in the middle stops: members beyond it are listed with the members that lead to them.
	w.kill(2)
	w.run()
	for range 200 {
		w.step()
	}
	r = w.cores[0].Route(id(3))
	if w.cores[0].Status().Connected != 2 || r.Hops != nil || !slices.Contains(r.Tried, id(1)) {
		t.Errorf("beyond one that stopped: %+v, %d reached", r, w.cores[0].Status().Connected)
	}
	w.start(2)
	w.run()
	if got := w.cores[0].Status().Connected; got != 5 {
		t.Errorf("%d reached after it came back", got)
	}
}

// As soon as there is a connection it is used, and when it goes, the others are again;
// what was on its way arrives all the same.
func TestBackToDirect(t *testing.T) {
	t.Parallel()
	extra := false
	w := newWorldOn(t, 5, func(i, j int) bool { return onLine(i, j) || extra && i+j == 4 && i*j == 0 }, withOverlay(t))
	id := func(i int) protocols.NodeID { return w.configs[i].Self }
	between := func(f func()) (direct, over int) {
		w.sent = func(env protocols.Envelope) {
			switch {
			case env.Protocol == protocols.Overlay:
				over++
			case env.To == id(4) || env.To == id(0):
				direct++
			}
		}
		f()
		return direct, over
	}
	extra = true
	w.settle(0, w.cores[0].PeerUp(w.Now, id(4)))
	w.settle(4, w.cores[4].PeerUp(w.Now, id(0)))
	w.run()
	if r := w.cores[0].Route(id(4)); !r.Direct {
		t.Fatalf("%+v", r)
	}
	if direct, _ := between(func() { w.newKey("one") }); direct == 0 {
		t.Error("the connection is not used")
	}
	w.settle(0, w.cores[0].PeerDown(w.Now, id(4)))
	w.settle(4, w.cores[4].PeerDown(w.Now, id(0)))
	w.Lose(func(from, to int) bool { return from+to == 4 && from*to == 0 })
	extra = false
	if _, over := between(func() { w.newKey("two") }); over == 0 {
		t.Error("the others are not used again")
	}
	for i, core := range w.cores {
		if keys := core.Keys(); len(keys) != 2 || keys[0].Phase != "complete" || keys[1].Phase != "complete" {
			t.Errorf("member %d: %+v", i, keys)
		}
	}
	for i, out := range w.out {
		for _, d := range out {
			if p, ok := d.(PeerChanged); ok && !p.Connected {
				t.Errorf("member %d: %s was out of reach in between", i, p.Peer)
			}
		}
	}
}

// Without the option a member is no forwarder, and does not mind the frames.
func TestWithoutOverlay(t *testing.T) {
	t.Parallel()
	some := withOverlay(t)
	w := newWorldOn(t, 5, onLine, func(i int, cfg *Config) {
		if i != 2 {
			some(i, cfg)
		}
	})
	if got := w.cores[0].Status().Connected; got != 2 {
		t.Errorf("%d reached past a member that does not forward", got)
	}
	if got := w.cores[2].Status().Connected; got != 3 {
		t.Errorf("it has %d", got)
	}
}

// A sealed message that holds no frame is the sender's fault.
func TestBadSealedFrame(t *testing.T) {
	t.Parallel()
	w := newWorldOn(t, 5, onLine, withOverlay(t))
	w.faulty[w.configs[0].Self] = true
	core := w.cores[0]
	fx := core.eras[0].road.sealed.Send(w.Now, w.configs[4].Self, []byte{9, 'x'}, 0)
	var out Effects
	core.fromSealed(&out, core.eras[0], fx)
	w.settle(0, out)
	w.run()
	if len(w.faults) != 1 || w.faults[0].Kind != FaultBadSealed {
		t.Errorf("%+v", w.faults)
	}
}

func TestOverlayView(t *testing.T) {
	t.Parallel()
	w := newWorldOn(t, 5, onLine, withOverlay(t))
	if v := w.cores[0].Overlay(); v.Members != 3 || v.RoutesMin != 1 || v.Stats.Routed == 0 || v.Stats.Delivered == 0 || v.Stats.SentBytes == 0 {
		t.Errorf("at an end: %+v", v)
	}
	if v := w.cores[2].Overlay(); v.Members != 2 || v.Stats.Forwarded == 0 {
		t.Errorf("in the middle: %+v", v)
	}
	mesh := newWorldOn(t, 5, nil, withOverlay(t))
	if v := mesh.cores[0].Overlay(); v.Members != 0 || v.RoutesMin != -1 || v.Stats.Routed != 0 {
		t.Errorf("with connections to all: %+v", v)
	}
	if v := newWorld(t, 5, nil).cores[0].Overlay(); v.RoutesMin != -1 || v.Stats.Sent != 0 {
		t.Errorf("without: %+v", v)
	}
}

// A member names a protocol in each sealed message. One that does not exist gets no account, nor credit.
func TestUnknownProtocolIsSealed(t *testing.T) {
	w := newWorld(t, 4, nil)
	c, from := w.cores[0], w.configs[1].Self
	protocol, body := protocols.Protocol("/none"), []byte{1}
	var out Effects
	c.handle(w.Now, &out, c.acting, sealed.Opened{From: from, Body: codec.Write(func(f *codec.Codec) { formSealed(f, &protocol, &body) })})
	if _, kept := c.peers[from].owes[protocol]; kept || len(out.Faults) != 1 || out.Faults[0].Culprit != from {
		t.Errorf("an account: %v; faults %+v", kept, out.Faults)
	}
}
