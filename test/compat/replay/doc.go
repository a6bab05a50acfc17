// Package replay checks that the modules still decide what every release decided, by replaying the calls that the
// release's tests made to them. See test/tools/testdata/logs/README.md.
//
// The stand-ins in this package are copies of those that the tests used, so that the originals are free to change.
package replay
