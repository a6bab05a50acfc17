package e2e

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	v1 "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/test/kit"
)

// TestLine is five members of whom each may have connections with its neighbours on a
// line only: alice - bob - carol - dave - erin. They make a key and pay, over each other.
func TestLine(t *testing.T) {
	f := newFederation(t)
	play(t, []step{
		{"found", f.found},
		{"line up", func() { lineUp(t, f.members) }},
		{"start", func() {
			for _, m := range f.members {
				m.start()
			}
			f.connected()
		}},
		{"routes", f.routes},
		{"generate a key", f.generateKey},
		{"fund", f.fund},
		{"pay", func() { f.pay(f.erin, 1) }},
		{"carol is killed", func() { f.carol.kill(); f.torn() }},
		{"carol returns", func() { f.carol.start(); f.connected() }},
		{"pay again", func() { f.pay(f.alice, 2) }},
		{"stop", f.stop},
	})
}

// TestMembershipOverLine is a federation with bonds on a line: alice - bob - carol -
// dave. It is founded, erin joins, who reaches nobody but carol, and dave leaves. Each
// time the members pay from the key that they made over each other.
func TestMembershipOverLine(t *testing.T) {
	c := newClub(t)
	c.line = true
	play(t, []step{
		{"found", c.found},
		{"lock bonds", c.lockBonds},
		{"erin joins", func() { c.join(c.members[2], 0, 4) }},
		{"she pays", func() { c.payout(c.members[4], 1, 1) }},
		{"dave leaves", func() {
			dave := c.members[3]
			dave.ok(new(v1.LeaveResponse), "leave", "--yes")
			c.mineUntil("epoch 2 acts", inEpoch(2))
			dave.kill()
		}},
		{"alice pays", func() { c.payout(c.members[0], 2, 2) }},
		{"routes", func() { (&federation{T: t, members: slices.Delete(slices.Clone(c.members), 3, 4)}).routes() }},
	})
}

// lineUp names the neighbours in each configuration.
func lineUp(t *testing.T, members []*member) {
	for i, m := range members {
		var names []string
		for _, j := range []int{i - 1, i + 1} {
			if j >= 0 && j < len(members) {
				names = append(names, members[j].name)
			}
		}
		m.neighbours(names...)
	}
}

// neighbours names the only members with whom it may have connections.
func (m *member) neighbours(names ...string) {
	m.t.Helper()
	path := filepath.Join(m.dir, "config.toml")
	text, err := os.ReadFile(path)
	if err != nil {
		m.t.Fatal(err)
	}
	changed := strings.Replace(string(text), "neighbours = []", "neighbours = ['"+strings.Join(names, "', '")+"']", 1)
	if changed == string(text) {
		m.t.Fatal("the configuration has no neighbours")
	}
	if err := os.WriteFile(path, []byte(changed), 0o600); err != nil {
		m.t.Fatal(err)
	}
}

// routes looks at how each member says it reaches the others.
func (f *federation) routes() {
	for i, m := range f.members {
		kit.Eventually(f.T, m.name+" knows its routes", func(ctx context.Context) error {
			var res v1.ListMembersResponse
			if err := m.try(ctx, &res, "peers"); err != nil {
				return err
			}
			for _, s := range res.Members {
				j := slices.IndexFunc(f.members, func(o *member) bool { return o.name == nameOf(s.Member) })
				if j == i || j < 0 { // one who left is forgotten only later
					continue
				}
				want, hops := "members", []string{}
				for k := i; k != j; {
					if k < j {
						k++
					} else {
						k--
					}
					if k != j {
						hops = append(hops, f.members[k].name)
					}
				}
				if len(hops) == 0 {
					want = "direct"
				}
				var got []string
				for _, h := range s.Hops {
					got = append(got, nameOf(h))
				}
				if s.Route != want || !slices.Equal(got, hops) || s.Connected != (want == "direct") || s.RttMs <= 0 && want == "direct" {
					return fmt.Errorf("%s reaches %s: %v, want %s over %v", m.name, s.Member.Name, s, want, hops)
				}
			}
			return nil
		})
	}
}

// nameOf leaves out the part of its ID that is shown with one who joined later.
func nameOf(m *v1.Member) string {
	name, _, _ := strings.Cut(m.Name, "@")
	return name
}

// torn looks at what alice says when the line is torn in the middle.
func (f *federation) torn() {
	kit.Eventually(f.T, "alice names over whom", func(ctx context.Context) error {
		var res v1.ListMembersResponse
		if err := f.alice.try(ctx, &res, "peers"); err != nil {
			return err
		}
		for _, s := range res.Members {
			switch s.Member.Name {
			case "dave", "erin":
				if s.Up || !slices.ContainsFunc(s.Tried, func(m *v1.Member) bool { return m.Name == "bob" }) {
					return fmt.Errorf("%v", s)
				}
			case "bob":
				if s.Route != "direct" {
					return fmt.Errorf("%v", s)
				}
			}
		}
		return nil
	})
}
