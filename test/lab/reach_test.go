package main

import (
	"math/rand/v2"
	"testing"

	"github.com/frostfed/frostfed/internal/testutil/level"
)

// Signed flooding reaches exactly the members that are connected through honest members. The stricter methods never
// reach more members.
func TestWaysAreOrdered(t *testing.T) {
	rng := rand.New(rand.NewPCG(5, 6))
	for range 60 {
		n := 5 + rng.IntN(8)
		b := rng.IntN(4)
		g := randomGraph(n, 2+rng.Float64()*4, rng)
		faulty := setOf(n, rng.Perm(n)[:b])

		var by [ways][][]bool
		for way := range ways {
			by[way] = reaches(g, faulty, b, way)
		}

		kappa := g.connectivity()
		for p := range n {
			for q := range n {
				if p == q || faulty[p] || faulty[q] {
					continue
				}
				connected := g.component(p, faulty)[q]
				if by[wayFlood][p][q] != connected {
					t.Fatalf("the flood from %d reached %d = %v, want %v", p, q, !connected, connected)
				}
				for way := range ways {
					if by[way][p][q] && !connected {
						t.Fatalf("method %d reached %d from %d without an honest path", way, q, p)
					}
				}
				if kappa > b && !(by[wayFlood][p][q] && by[wayPaths][p][q]) {
					t.Fatalf("connectivity %d, %d faulty: %d did not reach %d", kappa, b, p, q)
				}
				if kappa > 2*b && !by[wayDolev][p][q] {
					t.Fatalf("connectivity %d, %d faulty: Dolev did not deliver from %d to %d", kappa, b, p, q)
				}
				// A message that certified propagation delivers also arrives over b+1 disjoint paths.
				if by[wayCPA][p][q] && !by[wayDolev][p][q] {
					t.Fatalf("CPA delivered from %d to %d, but Dolev's method did not", p, q)
				}
			}
		}
	}
}

// The stronger methods deliver more often, and the same seed gives the same row.
func TestReach(t *testing.T) {
	o := GraphOptions{Seed: 1, Members: 16, Degrees: []float64{4}, Faulty: []int{1}, Runs: 20}
	r := Reach(o, nil)
	row := r.Rows[0]

	if row.Flood < row.Paths {
		t.Errorf("reach = %+v, want Flood >= Paths", row)
	}
	if row.Paths < row.Path {
		t.Errorf("reach = %+v, want Paths >= Path", row)
	}
	if row.Flood < row.Dolev {
		t.Errorf("reach = %+v, want Flood >= Dolev", row)
	}
	if row.Forged < 0.5 {
		t.Errorf("reach = %+v, want Forged >= 0.5", row)
	}

	if again := Reach(o, nil); again.Rows[0] != row {
		t.Error("the same seed gave a different row")
	}
}

// Flooding in internal/protocols/overlay reaches exactly the members that are connected through honest members. If the
// sender's view has b+1 disjoint routes, the frame arrives despite any false link states.
func TestFalseLinks(t *testing.T) {
	level.Need(t, level.CI)
	o := GraphOptions{Seed: 2, Members: 9, Degrees: []float64{2.5, 5}, Faulty: []int{1, 2}, Runs: 2}
	if level.AtLeast(level.Long) {
		o = GraphOptions{Seed: 1, Members: 16, Degrees: []float64{4, 6, 8}, Faulty: []int{1, 2, 3}, Runs: 10}
	}

	var wide, cut, weaker int
	for _, row := range FalseLinks(o, nil).Rows {
		if row.Flood != row.Connected {
			t.Errorf("%+v: the flood reached %v of pairs, want %v", row, row.Flood, row.Connected)
		}
		if row.Wide > 0 && row.WideDelivered != 1 {
			t.Errorf("%+v: some pairs with b+1 routes were not reached", row)
		}
		if row.Path > row.Paths || row.Paths > row.Flood {
			t.Errorf("%+v: a later attempt reached fewer pairs", row)
		}

		wide += row.Wide
		if row.Connected < 1 {
			cut++
		}
		if row.Claims == claimNames[claimsToAll] && row.OneSided < row.Path {
			weaker++
		}
	}

	if wide == 0 || cut == 0 || weaker == 0 {
		t.Errorf("%d pairs with b+1 routes, %d rows with a cut, %d where one-sided links harm; want some of each",
			wide, cut, weaker)
	}
}

// More hops cost more.
func TestCost(t *testing.T) {
	level.Need(t, level.Long)
	all := Cost(1, []int{4, 7}, nil).Rows
	for i, row := range Cost(1, []int{4}, nil).Rows {
		if row != all[i] {
			t.Errorf("the same seed gave %+v and %+v", row, all[i])
		}
	}

	by := map[string]CostRow{}
	for _, row := range all {
		if row.Members == 7 {
			by[row.Topology] = row
		}
	}

	// SEND, ECHO and READY each cross one link of 20 ms.
	if by["direct"].Latency != 60 {
		t.Errorf("latency over direct links = %d ms, want 60", by["direct"].Latency)
	}
	if direct, mesh := by["direct"].Bytes, by["mesh"].Bytes; direct >= mesh {
		t.Errorf("direct links used %v bytes, want fewer than a mesh's %v", direct, mesh)
	}
	if mesh, line := by["mesh"].Latency, by["line"].Latency; mesh >= line {
		t.Errorf("a mesh took %v ms, want less than a line's %v", mesh, line)
	}
}
