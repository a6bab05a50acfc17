package natlab

import (
	"fmt"
	"os"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/frostfed/frostfed/internal/testutil/must"
	"github.com/frostfed/frostfed/internal/testutil/natlab"
)

const (
	independent = natlab.EndpointIndependent
	dependent   = natlab.AddressAndPortDependent
)

// claim is the expected behavior of a kind of access.
type claim struct {
	access natlab.Access
	is     natlab.Behavior
}

var claims = []claim{
	{natlab.Public, natlab.Behavior{Mapping: independent, Filtering: independent, KeepsPort: true}},
	{natlab.Firewall, natlab.Behavior{Mapping: independent, Filtering: dependent, KeepsPort: true}},
	{natlab.Preserving, natlab.Behavior{Mapping: independent, Filtering: dependent, KeepsPort: true}},
	{natlab.Remapping, natlab.Behavior{Mapping: independent, Filtering: dependent}},
	{natlab.FullCone, natlab.Behavior{Mapping: independent, Filtering: independent}},
	{natlab.Symmetric, natlab.Behavior{Mapping: dependent, Filtering: dependent}},
}

// dualStack returns a site that has the same access over IPv4 and IPv6.
func dualStack(name string, access natlab.Access) natlab.Site {
	return natlab.Site{Name: name, V4: access, V6: access}
}

var families = []struct {
	name string
	v6   bool
}{{"IPv4", false}, {"IPv6", true}}

// TestAccess checks that each kind of access behaves as expected.
func TestAccess(t *testing.T) {
	t.Parallel()
	sites := []natlab.Site{dualStack("one", natlab.Public), dualStack("two", natlab.Public)}
	for _, c := range claims {
		sites = append(sites, dualStack("at-"+string(c.access), c.access))
	}
	l := newLab(t, "access", time.Millisecond, sites...)
	probes := []struct {
		name string
		run  func(site, first, second string, v6 bool) (natlab.Behavior, error)
	}{
		{"UDP", l.ProbeUDP},
		{"TCP", l.ProbeTCP},
	}

	var all sync.WaitGroup
	for _, c := range claims {
		for _, family := range families {
			for _, probe := range probes {
				all.Go(func() {
					got, err := probe.run("at-"+string(c.access), "one", "two", family.v6)
					if err != nil {
						t.Errorf("%s, %s over %s: %v", c.access, probe.name, family.name, err)
					} else if got != c.is {
						t.Errorf("%s, %s over %s: %+v, want %+v", c.access, probe.name, family.name, got, c.is)
					}
				})
			}
		}
	}
	all.Wait()

	for _, c := range claims {
		t.Logf("%-10s  mapping %-26s  filtering %-26s  keeps port %v",
			c.access, c.is.Mapping, c.is.Filtering, c.is.KeepsPort)
	}
}

// punchable reports whether hole punching can connect two hosts. It can't if one NAT uses a different port for each
// destination and the other only accepts packets from addresses that its host has dialed.
func punchable(a, b natlab.Behavior) bool {
	met := func(a, b natlab.Behavior) bool {
		return a.Mapping == independent || b.Filtering == independent
	}
	return met(a, b) && met(b, a)
}

// TestPunch uses plain sockets to check which pairs can connect over TCP. That's the best that libp2p can achieve.
func TestPunch(t *testing.T) {
	t.Parallel()
	sites := []natlab.Site{dualStack("witness", natlab.Public)}
	for _, c := range claims {
		for _, side := range []string{"a-", "b-"} {
			sites = append(sites, dualStack(side+string(c.access), c.access))
		}
	}
	l := newLab(t, "punch", 5*time.Millisecond, sites...)

	for _, family := range families {
		// All pairs share one listener on each host. A pair that closed its own would reset the others' connections.
		for _, site := range sites[1:] {
			listener, err := l.Host(site.Name).Listen(family.v6, natlab.Port)
			if err != nil {
				t.Fatal(err)
			}
			defer listener.Close()
		}

		met := make([][]bool, len(claims)) // below the diagonal
		var all sync.WaitGroup
		for i, a := range claims {
			met[i] = make([]bool, i+1)
			for j, b := range claims[:i+1] {
				all.Go(func() {
					var err error
					met[i][j], err = l.Punch("a-"+string(a.access), "b-"+string(b.access), "witness", family.v6)
					if want := punchable(a.is, b.is); err != nil || met[i][j] != want {
						t.Errorf("%s with %s over %s: connected: %v, want %v: %v",
							a.access, b.access, family.name, met[i][j], want, err)
					}
				})
			}
		}
		all.Wait()

		t.Log(family.name)
		logPunches(t, met)
	}
}

// logPunches prints a triangular table of the pairs of claims that connected.
func logPunches(t *testing.T, met [][]bool) {
	t.Helper()
	var row strings.Builder
	for i, a := range claims {
		row.Reset()
		for _, hasMet := range met[i] {
			cell := "-"
			if hasMet {
				cell = "meet"
			}
			fmt.Fprintf(&row, "%-12s", cell)
		}
		t.Logf("%-12s%s", a.access, row.String())
	}

	row.Reset()
	for _, b := range claims {
		fmt.Fprintf(&row, "%-12s", b.access)
	}
	t.Logf("%-12s%s", "", row.String())
}

// TestDelay checks that the backbone delays packets in both directions.
func TestDelay(t *testing.T) {
	t.Parallel()
	const oneWay = 20 * time.Millisecond
	l := newLab(t, "delay", oneWay, dualStack("a", natlab.Symmetric), dualStack("b", natlab.Public))
	for _, family := range families {
		listener, err := l.Host("b").Listen(family.v6, 1001)
		if err != nil {
			t.Fatal(err)
		}
		defer listener.Close()

		begin := time.Now()
		c, err := l.Host("a").Dial(family.v6, natlab.Port, listener.Addr().String(), 5*time.Second)
		if err != nil {
			t.Fatal(err)
		}
		c.Close()

		took := time.Since(begin)
		if took < 2*oneWay {
			t.Errorf("a connection over %s took %v, less than the %v round trip", family.name, took, oneWay)
		}
		t.Logf("a connection over %s took %v", family.name, took.Round(time.Millisecond/10))
	}
}

// TestCuts checks that a cut drops packets only in the given direction, and only until it is healed.
func TestCuts(t *testing.T) {
	t.Parallel()
	l := newLab(t, "cuts", time.Millisecond,
		dualStack("a", natlab.Public), dualStack("b", natlab.Preserving), dualStack("c", natlab.Public))
	reach := func(from, to string) bool {
		t.Helper()
		for _, family := range families {
			listener, err := l.Host(to).Listen(family.v6, 0)
			if err != nil {
				t.Fatal(err)
			}
			defer listener.Close()
			c, err := l.Host(from).Dial(family.v6, 0, listener.Addr().String(), time.Second)
			if err != nil {
				return false
			}
			c.Close()
		}
		return true
	}

	expect := func(when string, ba, bc, ac bool) {
		t.Helper()
		got := [3]bool{reach("b", "a"), reach("b", "c"), reach("a", "c")}
		want := [3]bool{ba, bc, ac}
		if got != want {
			t.Errorf("%s: b reaches a, b reaches c, a reaches c: %v, want %v", when, got, want)
		}
	}

	expect("at first", true, true, true)

	must.Do(t, l.Cut("a", "b"))
	expect("what a sends to b is lost", false, true, true)

	must.Do(t, l.Isolate("c"))
	expect("c is isolated", false, false, false)

	must.Do(t, l.Heal())
	expect("healed", true, true, true)

	was := l.Outside("b", false)
	must.Do(t, l.Renumber("b"))
	expect("b has another address", true, true, true)
	if l.Outside("b", false) == was {
		t.Error("b has the same address")
	}
}

// TestSandbox checks that the sandbox has no network other than the lab's.
func TestSandbox(t *testing.T) {
	l := newLab(t, "sandbox", time.Millisecond, dualStack("a", natlab.Public))
	names, err := os.ReadDir("/run/netns")
	if err != nil {
		t.Fatal(err)
	}
	for _, n := range names {
		if !strings.HasPrefix(n.Name(), "sandbox-") {
			t.Errorf("network namespace %s is left over", n.Name())
		}
	}
	if _, err := l.Host("a").Dial(false, 0, "1.1.1.1:53", time.Second); err == nil {
		t.Error("the lab can reach the internet")
	}
	if os.Getpid() != 1 {
		t.Errorf("process %d is not the first in its namespace", os.Getpid())
	}
}
