package signer

import (
	"bytes"
	"fmt"
	"regexp"
	"slices"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/modules/keys"
	"github.com/frostfed/frostfed/protocols/module"
)

// AllowReserves is the entry in [Config.Allow] that permits proofs of reserves.
const AllowReserves = "reserves"

// challengePattern has no spaces, so that a proposer can't add a statement of its own.
var challengePattern = regexp.MustCompile(`^[0-9A-Za-z._-]{1,64}$`)

// checkKey returns an error if key is a treasury key, unless p is a proof of reserves that this member may sign now. A
// BIP 322 message is safe to sign, because the transaction that's signed can never be mined (spec signer-24).
func (r *Reactor) checkKey(federation module.Hash, key *keys.Key, p Payload) error {
	if key.Kind == keys.Application {
		return nil
	}

	prefix := bitcoin.ReservesPrefix(federation)
	challenge, hasPrefix := bytes.CutPrefix(p.Data, []byte(prefix))
	isFirstAddress := slices.Equal(p.Path, []uint32{0, 0}) && len(p.MerkleRoot) == 0
	switch {
	case p.Kind != BIP322 || !hasPrefix || !isFirstAddress:
		return fmt.Errorf("%w: the message %q, for address 0", ErrTreasuryKey, prefix+"CHALLENGE")
	case key.Retired:
		return fmt.Errorf("%w, and this one is retired", ErrTreasuryKey)
	case !challengePattern.Match(challenge):
		return fmt.Errorf("%w: the challenge must be 1 to 64 letters, digits, dots, dashes or underscores", ErrInvalid)
	case !slices.Contains(r.cfg.Allow, AllowReserves):
		return fmt.Errorf("%w: the operator must add %q to policy.allow (Config.Allow in Go) and restart",
			ErrInvalid, AllowReserves)
	}
	return r.cfg.CheckTreasury()
}
