// Package exhaust runs every short sequence of steps against a component. It finds the bugs that need two or three
// coincidences, which example tests don't think of and random runs of a whole federation rarely produce.
//
// A test defines a world: the component, and a model of it that's written from the specification. Each step changes
// both and compares them.
package exhaust

import (
	"fmt"
	"hash/maphash"
	"reflect"
	"slices"
	"strings"
	"testing"
)

// Fatalf fails the test, and prints the sequence that led to the failure.
type Fatalf func(format string, args ...any)

// A Step is one operation on a world.
type Step[W any] struct {
	Name string
	When func(W) bool // whether the step is possible; nil means always
	Do   func(W)
}

// A Search describes a set of sequences. W must be a pointer, and the world must be deterministic. Start may reuse or
// tear down the previous world.
type Search[W any] struct {
	Start  func(Fatalf) W
	Steps  []Step[W]
	Probes []Step[W] // tried after every sequence, each on its own copy of the world

	// State returns the parts of a world that steps can change. If it's nil, the whole world is compared.
	State func(W) any
}

// Run tries every sequence of up to depth steps, shortest first. If two sequences leave the world in the same state, it
// only extends the first. It can't see what a closure has captured, so the world's fields must reflect that too.
func (s Search[W]) Run(t testing.TB, depth int) {
	if s.State == nil {
		s.State = func(w W) any { return w }
	}

	seen := make(map[uint64]bool)
	queue := [][]*Step[W]{nil}
	for ; len(queue) > 0; queue = queue[1:] {
		path := queue[0]
		w := s.replay(t, path)
		state := fingerprint(reflect.ValueOf(s.State(w)), make(map[pointer]uint64))
		if seen[state] {
			continue
		}
		seen[state] = true

		if len(path) < depth {
			queue = append(queue, extend(path, s.Steps, w)...)
		}
		for _, probed := range extend(path, s.Probes, w) {
			s.replay(t, probed)
		}
	}
	t.Logf("%d states within %d steps", len(seen), depth)
}

// extend returns a copy of path for each step that's possible in w.
func extend[W any](path []*Step[W], steps []Step[W], w W) [][]*Step[W] {
	var paths [][]*Step[W]
	for i, step := range steps {
		if step.When == nil || step.When(w) {
			paths = append(paths, append(slices.Clip(path), &steps[i]))
		}
	}
	return paths
}

func (s Search[W]) replay(t testing.TB, path []*Step[W]) W {
	w := s.Start(func(format string, args ...any) {
		var names []string
		for _, step := range path {
			names = append(names, step.Name)
		}
		t.Fatalf("after [%s]: %s", strings.Join(names, "; "), fmt.Sprintf(format, args...))
	})
	for _, step := range path {
		step.Do(w)
	}
	return w
}

var seed = maphash.MakeSeed()

func mix(a, b uint64) uint64 { return maphash.Comparable(seed, [2]uint64{a, b}) }

// A pointer includes its type, because a struct has the same address as its first field.
type pointer struct {
	to      reflect.Type
	address uintptr
}

// fingerprint hashes everything that's reachable from v, including unexported fields. known holds the hashes of the
// pointers that it has already followed.
func fingerprint(v reflect.Value, known map[pointer]uint64) uint64 {
	sum := uint64(1)
	switch kind := v.Kind(); {
	case kind == reflect.Func || v.IsZero():
		return 0
	case v.CanInt():
		return uint64(v.Int())
	case v.CanUint():
		return v.Uint()
	case kind == reflect.String:
		return maphash.String(seed, v.String())
	case kind == reflect.Interface:
		return mix(maphash.Comparable(seed, v.Elem().Type()), fingerprint(v.Elem(), known))
	case kind == reflect.Pointer:
		p := pointer{v.Type(), v.Pointer()}
		if _, ok := known[p]; !ok {
			known[p] = sum // ends a cycle
			known[p] = mix(sum, fingerprint(v.Elem(), known))
		}
		return known[p]
	case kind == reflect.Struct:
		for i := range v.NumField() {
			sum = mix(sum, fingerprint(v.Field(i), known))
		}
	case kind == reflect.Map:
		for key, value := range v.Seq2() {
			sum += mix(fingerprint(key, known), fingerprint(value, known))
		}
	case kind == reflect.Slice || kind == reflect.Array:
		if v.Type().Elem().Kind() == reflect.Uint8 && (kind == reflect.Slice || v.CanAddr()) {
			return maphash.Bytes(seed, v.Bytes())
		}
		for i := range v.Len() {
			sum = mix(sum, fingerprint(v.Index(i), known))
		}
	case kind != reflect.Bool:
		panic("exhaust: can't compare a " + v.Type().String())
	}
	return sum
}
