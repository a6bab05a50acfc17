// Package library tests scenarios that use the frostfed package as an application would, with members that run in the
// test's own process.
package library
