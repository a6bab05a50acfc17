package acked

import (
	"testing"

	"github.com/frostfed/frostfed/protocols"
)

func TestStatsTellASecondCopyFromOtherStalls(t *testing.T) {
	tests := map[string]struct {
		disturb                   func(*pair)
		wantStalled, wantForgotUs bool
	}{
		"bob restarts": {disturb: func(p *pair) { p.runBob(3) }},
		"bob can't hear alice": {
			disturb: func(p *pair) {
				p.drop = func(from protocols.NodeID, _ frame) bool { return from == "alice" }
			},
			wantStalled: true,
		},
		"an overtaken frame arrives during a stall": {
			disturb: func(p *pair) {
				p.drop = func(protocols.NodeID, frame) bool { return true }
				p.send(p.alice, "bob", []byte("ping"))
				p.Run(resendMax)
				late := frame{kind: kindAck, incarnations: incarnationsOf(2, 1), ack: 1}
				p.alice.Step(p.Now, "bob", protocols.Echo, late.encode())
			},
			wantStalled: true,
		},
		"a copy of alice runs": {
			disturb: func(p *pair) {
				twin := mustNew(p, "alice", 3, "bob")
				twin.PeerUp(p.Now, "bob")
				p.Nodes[0].M = &node{Machine: twin}
				p.Run(5_000)
				p.Nodes[0].M = &node{Machine: p.alice}
			},
			wantStalled:  true,
			wantForgotUs: true,
		},
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			p := newPair(t)
			talk := func() {
				for range 3 {
					p.send(p.alice, "bob", []byte("ping"))
					p.send(p.bob, "alice", []byte("pong"))
					p.Run(resendMax)
				}
			}
			talk()

			test.disturb(p)
			talk()

			if isStalled := count[Stalled](p.events["alice"]) > 0; isStalled != test.wantStalled {
				t.Errorf("stalled = %t, want %t", isStalled, test.wantStalled)
			}
			if stats, _ := p.alice.Stats("bob"); stats.ForgotUs != test.wantForgotUs {
				t.Errorf("ForgotUs = %t, want %t", stats.ForgotUs, test.wantForgotUs)
			}

			p.drop = nil
			p.runBob(4)
			talk()
			if stats, _ := p.alice.Stats("bob"); stats.ForgotUs {
				t.Error("ForgotUs = true after bob has restarted, want false")
			}
		})
	}
}
