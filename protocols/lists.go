package protocols

import (
	"bytes"
	"maps"
	"slices"
)

// Map returns what f makes of each value.
func Map[S, T any](values []S, f func(S) T) (out []T) {
	for _, v := range values {
		out = append(out, f(v))
	}
	return out
}

// Only returns what was found, if that is one value. none and many are the errors if it is not.
func Only[T any](found []T, none, many error) (one T, err error) {
	switch len(found) {
	case 0:
		return one, none
	case 1:
		return found[0], nil
	}
	return one, many
}

// Count returns how many values fit.
func Count[T any](values []T, fits func(T) bool) (n int) {
	for _, v := range values {
		if fits(v) {
			n++
		}
	}
	return n
}

// TrueFirst compares two values for sorting: true comes before false.
func TrueFirst(a, b bool) int {
	switch {
	case a == b:
		return 0
	case a:
		return -1
	}
	return 1
}

// SortedIDs returns the keys of a map in order.
func SortedIDs[K ~[32]byte, V any](m map[K]V) []K {
	return slices.SortedFunc(maps.Keys(m), func(a, b K) int { return bytes.Compare(a[:], b[:]) })
}

// Find returns the first value that fits, or the zero value if none does.
func Find[T any](values []T, fits func(T) bool) (found T) {
	if i := slices.IndexFunc(values, fits); i >= 0 {
		return values[i]
	}
	return found
}
