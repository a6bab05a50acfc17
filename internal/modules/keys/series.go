package keys

import (
	"fmt"
	"slices"
	"strings"
)

// Series returns a key name without its numeric suffixes, so both "pay" and "pay/2" belong to the series "pay". Keys
// with double-sign protection share references within a series (spec signer-14). Every suffix is removed, because
// otherwise "pay/2026/2" would look like the successor to "pay/2026" but could still sign the same orders again.
func Series(name string) string {
	for {
		i := strings.LastIndexByte(name, '/')
		if i < 0 || i == len(name)-1 || strings.TrimLeft(name[i+1:], "0123456789") != "" {
			return name
		}
		name = name[:i]
	}
}

// checkSeries returns an error if a new key's double-sign protection setting differs from that of any earlier key in
// its series (spec keys-10).
func (m *Module) checkSeries(p Proposal) error {
	earlier := slices.Concat(m.queue, m.everRetired)
	for _, key := range m.keys {
		earlier = append(earlier, key.keygenRequest())
	}

	for _, o := range earlier {
		if o.DoubleSignProtection != p.DoubleSignProtection && Series(o.Name) == Series(p.Name) {
			return fmt.Errorf("%w: it is in the same series as %q but has a different double-sign protection "+
				"setting; change the setting or the name", ErrName, o.Name)
		}
	}
	return nil
}
