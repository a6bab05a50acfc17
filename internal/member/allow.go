package member

import (
	"fmt"
	"slices"
	"strings"

	"github.com/frostfed/frostfed/internal/modules/keys"
	"github.com/frostfed/frostfed/internal/modules/signer"
)

// AllowRest is the entry in [Config.Allow] that permits payouts of the treasury's remaining balance (spec policy-1).
const AllowRest = "rest"

// CheckAllow returns an error unless each entry is valid for [Config.Allow]. The keys don't have to exist yet.
func CheckAllow(entries []string) error {
	for _, entry := range entries {
		key, feature, _ := strings.Cut(entry, ":")
		isFeature := keys.CheckName(key) == nil && slices.Contains(signer.Features, feature)
		if !isFeature && entry != AllowRest && entry != signer.AllowReserves {
			return fmt.Errorf("%q is not %q, %q or a key's name followed by a colon and one of: %s",
				entry, AllowRest, signer.AllowReserves, strings.Join(signer.Features, ", "))
		}
	}
	return nil
}
