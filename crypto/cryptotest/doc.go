// Package cryptotest supports tests, demos and benchmarks. It creates dealings with invalid shares, to show how honest
// members detect them, and exposes the curve operations that test/bench measures. Honest members never call it.
//
// This package is a building block of package frostfed, and its API may change.
package cryptotest
