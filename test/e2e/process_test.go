package e2e

import (
	"os"
	"testing"

	"github.com/frostfed/frostfed/internal/testutil/daemons"
)

// The tests in package e2e_test use these helpers too.
var (
	FreeMultiaddr = freeMultiaddr
)

// NewProcess returns a member or watchtower that doesn't have a directory yet, for the tests in package e2e_test.
func NewProcess(t *testing.T, name string) *daemons.Member {
	t.Helper()
	dir, err := os.MkdirTemp(scratch, "")
	if err != nil {
		t.Fatal(err)
	}
	return (&federation{Federation: &daemons.Federation{T: t}, dir: dir}).process(name)
}
