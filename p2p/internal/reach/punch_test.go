package reach

import (
	"slices"
	"testing"

	"github.com/libp2p/go-libp2p/core/network"
	"github.com/libp2p/go-libp2p/core/peer"
)

// circuitOf is a fake connection that only has a meter.
type circuitOf struct {
	network.Conn
	meter *meter
}

func (c circuitOf) Stat() network.ConnStats { return c.meter.stat }

func TestOnlyAQuietCircuitShowsThatItsRelayIsSlow(t *testing.T) {
	first, renewed := newMeter(nil, 1), newMeter(nil, 2)
	renewed.isRenewal.Store(true)
	steps := []struct {
		what  string
		meter *meter
		bytes int64
		want  bool
	}{
		{"a handshake", first, 4 << 10, false},
		{"a long payout list", first, 60 << 10, true},
		{"a heartbeat", first, 100, false},
		{"a renewal", renewed, 4 << 10, true},
		{"a heartbeat on the renewed circuit", renewed, 100, false},
	}

	var state HolePunchState
	for _, step := range steps {
		step.meter.sent.Add(step.bytes)
		if got := state.wasBusy(circuitOf{meter: step.meter}); got != step.want {
			t.Errorf("wasBusy after %s = %v, want %v", step.what, got, step.want)
		}
	}
}

// The other member may switch relays first. If we blamed the new relay for the old one's delays, we'd move back.
func TestRelayIsOnlyBlamedForItsOwnSlowHeartbeats(t *testing.T) {
	type heartbeat struct {
		relay  peer.ID
		isSlow bool
	}
	fastA := heartbeat{"a", false}
	slowA := heartbeat{"a", true}
	slowB := heartbeat{"b", true}
	slowDirect := heartbeat{"", true}

	tests := map[string]struct {
		heartbeats []heartbeat
		want       []int // indexes of the heartbeats after which the member tries to leave
	}{
		"slow from the start":    {[]heartbeat{slowA, slowA, slowA, slowA}, []int{3}},
		"relay becomes slow":     {[]heartbeat{fastA, slowA, slowA, slowA}, []int{3}},
		"relay stays slow":       {[]heartbeat{fastA, slowA, slowA, slowA, slowA, slowA, slowA}, []int{3, 6}},
		"relay recovers":         {[]heartbeat{fastA, slowA, slowA, fastA, slowA}, nil},
		"switch at first delay":  {[]heartbeat{fastA, slowB, slowB, slowB}, nil},
		"switch at second delay": {[]heartbeat{fastA, slowA, slowB, slowB}, nil},
		"switch at third delay":  {[]heartbeat{fastA, slowA, slowA, slowB}, nil},
		"new relay is slow too":  {[]heartbeat{fastA, slowA, slowB, slowB, slowB, slowB}, []int{5}},
		"direct connection":      {[]heartbeat{slowDirect, slowDirect, slowDirect, slowDirect}, nil},
	}

	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			var state HolePunchState
			var got []int
			for i, beat := range test.heartbeats {
				if state.noteHeartbeat(beat.relay, beat.isSlow) {
					got = append(got, i)
				}
			}
			if !slices.Equal(got, test.want) {
				t.Errorf("left the relay after heartbeats %v, want %v", got, test.want)
			}
		})
	}
}
