//go:build !linux

package kit

import "testing"

// HungDrive skips the test, because it needs Linux.
func HungDrive(t *testing.T) string {
	t.Skip("needs Linux")
	return ""
}
