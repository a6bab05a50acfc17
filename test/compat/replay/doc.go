// Package replay checks that the modules still decide what every release decided, by replaying the calls that the
// release's tests made to them. See test/tools/testdata/logs/README.md.
//
// The logs also depend on the stand-ins that take the place of a module's neighbors, here and in the test helpers that
// this package imports. What a stand-in does with an existing operation must not change.
package replay
