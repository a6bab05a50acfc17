// Package cryptotest supports tests and demos. It creates dealings with invalid shares, to show how honest members
// detect them. Honest members never call it.
//
// This package is a building block of package frostfed, and its API may change.
package cryptotest
