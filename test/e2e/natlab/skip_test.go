//go:build !linux

package natlab

import "testing"

func TestLaboratory(t *testing.T) {
	t.Skip("needs Linux: network namespaces and nftables")
}
