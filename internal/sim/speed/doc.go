// Package speed measures complete members, with acknowledged links and real cryptography, in virtual time. Only the
// network takes time, so latencies are exact and are expressed in round trips. The package only contains tests and
// benchmarks; see docs/performance.md for results.
package speed
