//go:build !memcheck

package secp

// Declassify returns v. It marks the place where a value that was computed from secrets becomes public: the protocol
// publishes the value, or the value is the result of a validity check. Only then may code branch on it or pass it to
// a Vartime function. v must not contain pointers.
//
// Under the build tag memcheck it tells Valgrind to stop tracking v; see package memcheck.
func Declassify[T any](v T) T { return v }
