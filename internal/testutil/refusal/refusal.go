// Package refusal checks why calls fail. Many checks wrap the same error, so a test that only looks for that error
// keeps passing after the check it was written for is removed.
package refusal

import (
	"strings"
	"testing"
)

// A Table lists bad inputs, the error that each one caused, and words that the error must contain.
type Table = []struct {
	Input  string
	Err    error
	Reason string
}

// Of returns the error from a call with several results.
func Of(results ...any) error {
	err, _ := results[len(results)-1].(error)
	return err
}

// Check fails the test for each input that was accepted, or was refused for a different reason.
func Check(t testing.TB, table Table) {
	t.Helper()
	for _, row := range table {
		if row.Err == nil || !strings.Contains(row.Err.Error(), row.Reason) {
			t.Errorf("%s: error %v, want the reason %q", row.Input, row.Err, row.Reason)
		}
	}
}
