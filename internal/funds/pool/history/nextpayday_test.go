package history

import (
	"testing"
	"time"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/funds/pool/poolstate"
)

// Package poolstate's tests check schedules against real paydays. These cover what the member adds to them.

func TestNextPaydayAtEachBoundary(t *testing.T) {
	now := time.Unix(1_800_000_000, 0)
	const fresh, old = 0, 5 * time.Hour
	tests := []struct {
		name      string
		log, node bitcoin.Height
		age       time.Duration
		network   bitcoin.Network
		want      Timing
		summary   string
	}{
		{"early", 52, 52, fresh, bitcoin.Mainnet, Scheduled, "block 100 or later (about 8 hours)"},
		{"no node", 99, 0, fresh, bitcoin.Mainnet, Scheduled, "block 100 or later (about 10 minutes)"},
		{"node slightly ahead", 96, 98, fresh, bitcoin.Mainnet, Scheduled, "block 100 or later (about 20 minutes)"},
		{"only the node has the block", 99, 100, fresh, bitcoin.Mainnet, Due, "due now"},
		{"log behind", 50, 53, fresh, bitcoin.Mainnet, UnknownTiming, "unknown"},
		{"both stuck", 50, 50, old, bitcoin.Mainnet, UnknownTiming, "unknown"},
		{"idle regtest", 52, 52, old, bitcoin.Regtest, Scheduled, "block 100 or later"},
		{"halted, nearly overdue", 50, 387, old, bitcoin.Mainnet, UnknownTiming, "unknown"},
		{"halted, overdue", 50, 388, old, bitcoin.Mainnet, Overdue, "overdue"},
		{"overdue without a node", 388, 0, fresh, bitcoin.Mainnet, Overdue, "overdue"},
	}
	for _, test := range tests {
		view := View{network: test.network}
		view.Schedule = poolstate.Schedule{Next: 100, OverdueAt: 388}
		view.Height = test.log
		view.NodeHeight = test.node
		view.Time = now.Add(-test.age).Unix()

		if got := view.NextPayday(now); got.State != test.want || got.Summary != test.summary {
			t.Errorf("%s: got %+v, want %s and %q", test.name, got, test.want, test.summary)
		}
	}
}

func TestNextPaydayNeverHidesAHold(t *testing.T) {
	var view View
	s := &view.Schedule
	var isBehind, isLate bool
	flags := []*bool{
		&isBehind, &isLate, &view.HasLeft, &view.IsPaused, &s.IsProposed, &s.IsPaying, &s.IsTheftSuspected,
		&s.IsBlocked, &s.NeedsApproval, &s.IsLimited, &s.IsTooSmall, &s.HasUndecided, &s.IsReserved,
		&view.IsNodeDown,
	}
	for bits := range 1 << len(flags) {
		view = View{Overview: poolstate.Overview{Height: 50, Schedule: poolstate.Schedule{Next: 100}}}
		for i, flag := range flags {
			*flag = bits>>i&1 == 1
		}
		if isBehind {
			view.NodeHeight = 60
		}
		if isLate {
			s.OverdueAt = 50
		}

		want := Scheduled
		switch {
		case view.HasLeft:
			want = UnknownTiming
		case isLate:
			want = Overdue
		case isBehind:
			want = UnknownTiming
		case s.IsTheftSuspected, view.IsPaused, s.IsBlocked:
			want = Held
		case view.IsNodeDown:
			want = UnknownTiming
		case s.NeedsApproval && s.IsProposed:
			want = Held
		case s.IsProposed:
			want = Due
		}

		got := view.NextPayday(time.Time{})
		if got.State != want || (got.Height != 0) != (want == Scheduled) {
			t.Fatalf("with %+v and %+v, got %+v, want %s", view.Local, *s, got, want)
		}
		if hasCause := bits&^2 != 0; hasCause != (got.Explanation != "") { // Being late isn't a cause.
			t.Fatalf("with %+v and %+v, got the explanation %q", view.Local, *s, got.Explanation)
		}
	}
}
