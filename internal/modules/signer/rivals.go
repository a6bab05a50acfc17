package signer

import (
	"encoding/hex"
	"slices"
	"strings"

	"github.com/frostfed/frostfed/internal/base/xslices"
	"github.com/frostfed/frostfed/protocols/module"
)

// Operators who mean to sign the same file may submit different bytes, and then each waits for the others' approval.
// Such payloads are called rivals if their requests have the same key, reference and non-empty context. To reveal the
// mismatch, a member names the rivals that its operator has approved in the verdict that it sends to the proposer
// (G21).

// A reason has at most MaxReason bytes, so it names few rivals, and each by the start of its digest.
const (
	maxNamedRivals  = 8
	rivalDigestSize = 8 // in bytes
)

// rivalReason returns the reason for which a request waits, while the operator has approved other payloads with the
// same context (G21). It names their digests, unless they are too many.
func rivalReason(approved map[module.Hash]int) string {
	if len(approved) > maxNamedRivals {
		return ReasonRival
	}

	var names []string
	for digest := range approved {
		names = append(names, rivalName(digest))
	}
	slices.Sort(names)
	return ReasonRival + ": " + strings.Join(names, " ")
}

func rivalName(digest module.Hash) string { return hex.EncodeToString(digest[:rivalDigestSize]) }

// NamesRival reports whether the reason of a verdict tells of an approved payload with the same context, apart from the
// payloads whose digests the caller knows.
func NamesRival(reason string, known []module.Hash) bool {
	list, hasNames := strings.CutPrefix(reason, ReasonRival+": ")
	if !hasNames {
		return reason == ReasonRival
	}

	knownNames := xslices.Map(known, rivalName)
	isUnknown := func(name string) bool { return !slices.Contains(knownNames, name) }
	return slices.ContainsFunc(strings.Fields(list), isUnknown)
}
