//go:build memcheck

package memcheck

import "unsafe"

// The numbers of Valgrind's client requests, from valgrind.h and memcheck.h.
const (
	countErrors      = 0x1201
	makeMemUndefined = 0x4d430001
	makeMemDefined   = 0x4d430002
)

// request sends a client request about size bytes at address to Valgrind and returns the answer. Outside of Valgrind
// it does nothing and returns 0.
func request(number, address, size uintptr) uintptr

// Errors returns how many errors Valgrind has found so far, repetitions included.
func Errors() int { return int(request(countErrors, 0, 0)) }

// MarkSecret makes Valgrind report each branch and each address that depends on *v, which must not contain pointers.
func MarkSecret[T any](v *T) {
	request(makeMemUndefined, uintptr(unsafe.Pointer(v)), unsafe.Sizeof(*v))
}

// MarkPublic undoes MarkSecret for *v.
func MarkPublic[T any](v *T) { request(makeMemDefined, uintptr(unsafe.Pointer(v)), unsafe.Sizeof(*v)) }

// ResetAround marks the memory within radius bytes of v as accessible and public.
func ResetAround[T any](v *T, radius uintptr) {
	request(makeMemDefined, uintptr(unsafe.Pointer(v))-radius, 2*radius)
}
