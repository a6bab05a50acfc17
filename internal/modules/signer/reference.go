package signer

import (
	"fmt"
	"regexp"
	"strings"

	"github.com/frostfed/frostfed/internal/modules/keys"
	"github.com/frostfed/frostfed/protocols/module"
)

var referencePattern = regexp.MustCompile(`^(0|[1-9][0-9]*)(/.+)?$`)

// checkReference returns an error wrapping ErrInvalidReference if reference isn't valid for key (spec signer-14).
func checkReference(key keys.Key, reference string) error {
	switch {
	case key.DoubleSignProtection && reference == "":
		return fmt.Errorf("%w: key %q has double-sign protection and requires a reference, such as an order number",
			ErrInvalidReference, key.Name)
	case !key.DoubleSignProtection && reference != "":
		return fmt.Errorf("%w: key %q has no double-sign protection and does not accept a reference",
			ErrInvalidReference, key.Name)
	case len(reference) > MaxReference || !module.IsPlainText(reference):
		return fmt.Errorf("%w: must be at most %d bytes of printable text", ErrInvalidReference, MaxReference)
	case key.DoubleSignProtection && !referencePattern.MatchString(reference):
		return fmt.Errorf("%w: must be NUMBER or NUMBER/TEXT, in decimal without leading zeros", ErrInvalidReference)
	}
	return nil
}

// sortable prefixes a reference with a byte containing the length of its number. Since numbers have no leading zeros,
// the results sort by number and then by text.
func sortable(reference string) string {
	number, _, _ := strings.Cut(reference, "/")
	return string([]byte{byte(len(number))}) + reference
}
