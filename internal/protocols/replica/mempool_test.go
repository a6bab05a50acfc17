package replica

import (
	"slices"
	"strings"
	"testing"

	"github.com/frostfed/frostfed/internal/base/xslices"
	"github.com/frostfed/frostfed/protocols"
)

// TestLeaderTakesLongestWaitingAuthors checks rule replica-8: the longest waiting authors go first, each within its
// budget.
func TestLeaderTakesLongestWaitingAuthors(t *testing.T) {
	small := func(author int, seq uint64) *Command { return &Command{Author: author, Seq: seq} }
	large := func(author int, seq uint64) *Command {
		return &Command{Author: author, Seq: seq, Ops: []Op{{Body: strings.Repeat("x", 200<<10)}}}
	}
	tests := []struct {
		name    string
		applied []*Command // at time 0
		added   []*Command // one per millisecond
		want    []int      // authors
	}{
		{name: "longest waiting first", added: []*Command{small(2, 1), small(0, 1), small(1, 1)}, want: []int{2, 0, 1}},
		{name: "revision keeps its place", added: []*Command{small(2, 1), small(0, 1), small(2, 1)}, want: []int{2, 0}},
		{name: "author is ahead", added: []*Command{small(2, 2), small(0, 1)}, want: []int{0}},
		{name: "entry is full", added: []*Command{large(1, 1), large(0, 1), small(2, 1)}, want: []int{1, 2}},
		{
			name:    "author is over budget",
			applied: []*Command{large(1, 1), large(1, 2), large(1, 3), large(1, 4), large(1, 5)},
			added:   []*Command{large(1, 6), small(0, 1)},
			want:    []int{0},
		},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			pool := newMempool(make([]uint64, 4))
			var now protocols.Time
			for _, cmd := range tt.applied {
				pool.markApplied(now, cmd)
			}
			for _, cmd := range tt.added {
				now++
				pool.add(now, cmd, true)
				q := &pool[cmd.Author]
				q.held = holding{cmd: cmd, holders: 4} // Everybody holds it.
			}
			got := xslices.Map(pool.batch(now), func(cmd Command) int { return cmd.Author })
			if !slices.Equal(got, tt.want) {
				t.Errorf("authors in batch = %v, want %v", got, tt.want)
			}
		})
	}
}

// TestRateOfSmallCommands checks rule replica-8: after its burst, an author's rate falls with the square of the
// committee's size, and guests cause one command a second.
func TestRateOfSmallCommands(t *testing.T) {
	tests := []struct {
		members int
		kind    OpKind
		want    int // per second
	}{
		{4, OpDirect, 64},
		{16, OpDirect, 4},
		{128, OpDirect, 1},
		{4, OpRelay, 1},
	}
	for _, tt := range tests {
		pool := newMempool(make([]uint64, tt.members))
		pool[0].budget.Spend(0, authorBurst)

		got := 0
		for now := range second + 1 {
			cmd := &Command{Seq: uint64(got + 1), Ops: []Op{{Kind: tt.kind}}}
			pool.add(now, cmd, true)
			if len(pool.batch(now)) > 0 {
				pool.markApplied(now, cmd)
				got++
			}
		}

		if got != tt.want {
			t.Errorf("%+v: %d commands in a second", tt, got)
		}
	}
}
