//go:build !linux

package wan

import "testing"

func TestMeasure(t *testing.T) {
	t.Skip("needs Linux: network namespaces and nftables")
}
