package exhaust

import (
	"fmt"
	"reflect"
	"slices"
	"testing"
)

// A recorder stands in for a test and records its failures.
type recorder struct {
	testing.TB
	failures []string
}

func (r *recorder) Fatalf(format string, args ...any) {
	r.failures = append(r.failures, fmt.Sprintf(format, args...))
}

type counter struct {
	value  int
	fatalf Fatalf
}

// counterSearch counts up by 1 or 3, or down by 1 if it can, and passes each state's counter to probe.
func counterSearch(probe func(*counter)) Search[*counter] {
	isPositive := func(c *counter) bool { return c.value > 0 }
	return Search[*counter]{
		Start: func(fatalf Fatalf) *counter { return &counter{fatalf: fatalf} },
		Steps: []Step[*counter]{
			{Name: "add 1", Do: func(c *counter) { c.value++ }},
			{Name: "add 3", Do: func(c *counter) { c.value += 3 }},
			{Name: "subtract 1", When: isPositive, Do: func(c *counter) { c.value-- }},
		},
		Probes: []Step[*counter]{{Name: "probe", Do: probe}},
	}
}

func TestRunProbesEachReachableStateOnce(t *testing.T) {
	var probed []int
	counterSearch(func(c *counter) {
		probed = append(probed, c.value)
		c.value = 100 // A probe must not affect later sequences.
	}).Run(t, 2)

	slices.Sort(probed)
	if want := []int{0, 1, 2, 3, 4, 6}; !slices.Equal(probed, want) {
		t.Errorf("probed states = %v, want %v", probed, want)
	}
}

func TestRunReportsTheShortestFailingSequence(t *testing.T) {
	r := &recorder{TB: t}
	counterSearch(func(c *counter) {
		if c.value == 6 {
			c.fatalf("value = %d", c.value)
		}
	}).Run(r, 6)

	if want := []string{"after [add 3; add 3; probe]: value = 6"}; !slices.Equal(r.failures, want) {
		t.Errorf("failures = %q, want %q", r.failures, want)
	}
}

// If two different states had the same fingerprint, the search would silently skip one of them.
func TestFingerprintTellsStatesApart(t *testing.T) {
	type state struct {
		number, other int
		flag          bool
		text          string
		list          []int
		bytes         []byte
		table         map[int]int
		pointer       *state
		value         any
	}
	type (
		left  struct{ n int }
		right struct{ n int }
	)
	type alias struct {
		first *int
		whole *state
	}
	aliased := func(s state) alias { return alias{first: &s.number, whole: &s} }
	states := func() []state {
		return []state{
			{}, {number: 1}, {number: -1}, {other: 1}, {flag: true}, {text: "a"}, {text: "b"},
			{list: []int{0}}, {list: []int{0, 0}}, {list: []int{1, 2}}, {list: []int{2, 1}},
			{bytes: []byte{0}}, {bytes: []byte{1}},
			{table: map[int]int{0: 0}}, {table: map[int]int{1: 2, 3: 4}}, {table: map[int]int{1: 4, 3: 2}},
			{pointer: &state{}}, {pointer: &state{flag: true}},
			{value: 0}, {value: left{1}}, {value: left{2}}, {value: right{1}},
			{value: aliased(state{})}, {value: aliased(state{other: 1})},
		}
	}
	hash := func(s state) uint64 { return fingerprint(reflect.ValueOf(s), make(map[pointer]uint64)) }

	for i, a := range states() {
		for j, b := range states() {
			if got := hash(a) == hash(b); got != (i == j) {
				t.Errorf("%+v and %+v have the same fingerprint = %t, want %t", a, b, got, i == j)
			}
		}
	}
}
