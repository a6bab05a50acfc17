package member

import (
	"fmt"
	"slices"
	"strings"

	"github.com/frostfed/frostfed/internal/modules/keys"
	"github.com/frostfed/frostfed/internal/modules/signer"
)

// Entries in [Config.Allow] that permit kinds of payouts (spec policy-1).
const (
	AllowRest  = "rest"  // of the treasury's remaining balance
	AllowBatch = "batch" // that wait to share a transaction
)

// CheckAllow returns an error unless each entry is valid for [Config.Allow]. The keys don't have to exist yet.
func CheckAllow(entries []string) error {
	for _, entry := range entries {
		key, feature, _ := strings.Cut(entry, ":")
		isFeature := keys.CheckName(key) == nil && slices.Contains(signer.Features, feature)
		if !isFeature && !slices.Contains([]string{AllowRest, AllowBatch, signer.AllowReserves}, entry) {
			return fmt.Errorf("%q is not %q, %q, %q or a key's name followed by a colon and one of: %s",
				entry, AllowRest, AllowBatch, signer.AllowReserves, strings.Join(signer.Features, ", "))
		}
	}
	return nil
}
