package replica

import (
	"slices"
	"testing"

	"github.com/frostfed/frostfed/internal/base/xslices"
	"github.com/frostfed/frostfed/protocols"
	"github.com/frostfed/frostfed/protocols/module"
)

// A splitCluster has four members, some of which run other rules. Their states differ from the first entry on.
type splitCluster struct {
	*cluster
	hasOtherRules [4]bool
}

func newSplitCluster(t *testing.T, others ...int) *splitCluster {
	c := &splitCluster{cluster: newCluster(t, 4, 1)}
	for _, i := range others {
		c.hasOtherRules[i] = true
	}
	c.configure = func(i int, cfg *Config) {
		if c.hasOtherRules[i] {
			cfg.Modules[2].Module = &faultyModule{Module: cfg.Modules[2].Module}
		}
	}
	c.Fault = func(int, protocols.Fault) {} // Each side blames the other's leaders.
	c.Out = func(i int, event module.Event) {
		if !c.hasOtherRules[i] {
			c.record(i, event)
		}
	}
	return c
}

// run starts some members, and gives them a block and a proposal to decide.
func (c *splitCluster) run(members ...int) {
	for _, i := range members {
		c.start(i)
		c.showBlocks(i, "main", 1)
	}
	c.Run(second)
	c.submit(members[0], payoutName, newList(c.cluster, "rent", 1, 100))
	c.Run(minute)
}

// goBack restarts a member with the usual rules.
func (c *splitCluster) goBack(i int) {
	c.stop(i)
	c.hasOtherRules[i] = false
	c.start(i)
}

func TestStatusListsMembersWithAnotherState(t *testing.T) {
	const alice, bob, carol, dave = 0, 1, 2, 3
	tests := []struct {
		name   string
		others []int // members that start with other rules
		script func(c *splitCluster)
		want   map[int][]int // by member: whom it lists
	}{
		{
			name:   "two against two",
			others: []int{carol, dave},
			script: func(c *splitCluster) { c.run(alice, bob, carol, dave) },
			want:   map[int][]int{alice: {carol, dave}, bob: {carol, dave}, carol: {alice, bob}, dave: {alice, bob}},
		},
		{
			name:   "one is outvoted",
			others: []int{dave},
			script: func(c *splitCluster) { c.run(alice, bob, carol, dave) },
			want:   map[int][]int{alice: nil, bob: nil, carol: nil},
		},
		{
			name:   "one differs while another is down",
			others: []int{dave},
			script: func(c *splitCluster) { c.run(alice, bob, dave) },
			want:   map[int][]int{alice: {dave}, dave: {alice, bob}},
		},
		{
			name: "one is behind and the others are ahead",
			script: func(c *splitCluster) {
				c.run(alice, bob, carol)
				c.stop(carol)
				c.drop = func(_, _ int, m message) bool { return m.kind == msgEntries }
				c.run(dave)
				c.submit(alice, payoutName, newList(c.cluster, "wages", 1, 100))
				c.Run(minute)
				if c.status(dave).Slot >= c.status(alice).Slot {
					c.Fatalf("dave has caught up")
				}
			},
			want: map[int][]int{alice: nil, bob: nil, dave: nil},
		},
		{
			name:   "a member stops",
			others: []int{carol, dave},
			script: func(c *splitCluster) {
				c.run(alice, bob, carol, dave)
				c.stop(carol)
			},
			want: map[int][]int{alice: {dave}},
		},
		{
			name:   "a member has just gone back",
			others: []int{carol, dave},
			script: func(c *splitCluster) {
				c.run(alice, bob, carol, dave)
				c.goBack(carol)
			},
			want: map[int][]int{alice: {dave}, carol: nil},
		},
		{
			name:   "a member restarts with the same rules",
			others: []int{carol, dave},
			script: func(c *splitCluster) {
				c.run(alice, bob, carol, dave)
				c.stop(carol)
				c.start(carol)
				c.Run(3 * minute)
			},
			want: map[int][]int{alice: {carol, dave}, carol: {alice, bob}},
		},
		{
			name:   "the log resumes",
			others: []int{carol, dave},
			script: func(c *splitCluster) {
				c.run(alice, bob, carol, dave)
				c.goBack(carol)
				c.faulty[dave] = true
				c.waitPaid("rent")
			},
			want: map[int][]int{alice: nil, bob: nil, carol: nil},
		},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			c := newSplitCluster(t, test.others...)

			test.script(c)

			for i, others := range test.want {
				if got, want := c.status(i).Disagreeing, xslices.Map(others, idOf); !slices.Equal(got, want) {
					t.Errorf("member %d lists %q, want %q", i, got, want)
				}
			}
		})
	}
}
