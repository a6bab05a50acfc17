package protocols

import "testing"

// TestEstimateFollowsRoundTrips checks rule timing-1.
func TestEstimateFollowsRoundTrips(t *testing.T) {
	var e Estimate
	if got := e.Bound(); got != InitialBound {
		t.Errorf("bound before any measurement = %d ms, want %d ms", got, InitialBound)
	}
	steps := []struct {
		rtt         Time
		times       int
		least, most Time
	}{
		{rtt: 200, times: 1, least: 600, most: 600},
		{rtt: 200, times: 20, least: 400, most: 400},
		{rtt: 1000, times: 1, least: 1000, most: 1200},
		{rtt: 1000, times: 60, least: 1980, most: 2000},
		{rtt: 1, times: 100, least: MinBound, most: MinBound},
		{rtt: 3_600_000, times: 1, least: MaxBound, most: MaxBound},
	}

	for _, step := range steps {
		for range step.times {
			e.Observe(0, step.rtt)
		}
		if got := e.Bound(); got < step.least || got > step.most {
			t.Errorf("bound after %d round trips of %d ms = %d ms, want %d to %d ms",
				step.times, step.rtt, got, step.least, step.most)
		}
	}
}

// TestStaleEstimateYieldsOnlyToAFasterRoundTrip checks rule timing-1.
func TestStaleEstimateYieldsOnlyToAFasterRoundTrip(t *testing.T) {
	tests := []struct{ age, rtt, want Time }{
		{staleAfter - 1, 200, 900},
		{staleAfter, 200, 200},
		{staleAfter, 1800, 1100},
	}

	for _, c := range tests {
		var e Estimate
		e.Observe(5, 1000)
		e.Observe(5+c.age, c.rtt)
		if e.RTT != c.want {
			t.Errorf("RTT after 1000 ms and, %d ms later, %d ms = %d ms, want %d ms", c.age, c.rtt, e.RTT, c.want)
		}
	}
}

var seven = []NodeID{"self", "a", "b", "c", "d", "x", "y"}

func estimatorOf(rtts map[NodeID]Time) Estimator {
	return func(id NodeID) Estimate {
		rtt, ok := rtts[id]
		return Estimate{Measured: ok, RTT: rtt}
	}
}

// TestFaultyMembersCannotSetThePace checks rule timing-2: whatever x and y do, the pace stays that of an honest member.
func TestFaultyMembersCannotSetThePace(t *testing.T) {
	tests := []struct{ faulty, want Time }{
		{0, 2 * 110},
		{125, 2 * 125},
		{3_600_000, 2 * 130},
	}

	for _, c := range tests {
		estimate := estimatorOf(map[NodeID]Time{"a": 100, "b": 110, "c": 120, "d": 130, "x": c.faulty, "y": c.faulty})
		if got := estimate.Pace("self", seven).Bound; got != c.want {
			t.Errorf("bound with two members that answer after %d ms = %d ms, want %d ms", c.faulty, got, c.want)
		}
	}
}

// TestMajoritySetsThePaceWithoutAQuorum checks rule timing-2.
func TestMajoritySetsThePaceWithoutAQuorum(t *testing.T) {
	estimate := estimatorOf(map[NodeID]Time{"a": 900, "b": 1000, "c": 1100})
	if got := estimate.PaceOf(4, "self", seven).Bound; got != 2200 {
		t.Errorf("bound of 4 of 7 members = %d ms, want 2200 ms", got)
	}
}

// TestOnlyMembersOutsideTheQuorumLag checks rule timing-3.
func TestOnlyMembersOutsideTheQuorumLag(t *testing.T) {
	rtts := map[NodeID]Time{"a": 100, "b": 100, "c": 100, "d": 100, "x": 250, "y": 251}
	estimate := Estimator(func(id NodeID) Estimate {
		e := estimatorOf(rtts)(id)
		e.Owes = id == "d"
		e.OwesSince = 7000
		return e
	})
	for id, want := range map[NodeID]Time{"a": Never, "d": 7200, "x": Never, "y": 0} {
		if got := estimate.Pace("self", seven).LagsFrom(id); got != want {
			t.Errorf("%s lags from %d, want %d", id, got, want)
		}
	}

	rtts = map[NodeID]Time{"a": 100, "d": 100, "y": 4000}
	for _, estimate := range []Estimator{estimate, nil} {
		if p := estimate.Pace("self", seven); p.Bound != InitialBound || p.LagsFrom("y") != Never {
			t.Errorf("without a measured quorum: bound %d ms, y lags from %d; want %d ms and never",
				p.Bound, p.LagsFrom("y"), InitialBound)
		}
	}
}
