package membership

import (
	"encoding/hex"
	"fmt"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/codec"
	"github.com/frostfed/frostfed/internal/hint"
	"github.com/frostfed/frostfed/internal/legacy/epoch"
	"github.com/frostfed/frostfed/protocols"
)

// Terms are the rules of a charter with bonds about epochs. No epoch changes them.
type Terms struct {
	epoch.Terms // what transactions and descriptors need; Depth is when the founding, deposits and exits count

	// The threshold of n members is n*Num/Den + 1, rounded down and at most n.
	Num uint8 `toml:"threshold_num"`
	Den uint8 `toml:"threshold_den"`

	Final     uint16      `toml:"final_confirmations"` // after which a transition is final
	MinEpoch  uint16      `toml:"min_epoch_blocks"`    // blocks from one transition to the next batch, at least Final; so long old shares stay
	Refresh   uint16      `toml:"refresh_blocks"`      // age at which an epoch is renewed without anybody's proposal
	Window    uint16      `toml:"vote_blocks"`         // for which a proposal may be voted on
	Round     uint16      `toml:"round_blocks"`        // that a step of an agreement waits for members
	Keygen    uint16      `toml:"keygen_blocks"`       // after which a key generation counts as failed
	Bump      uint16      `toml:"fee_bump_blocks"`     // after which a transition that waits is signed with twice the fee
	Silent    uint16      `toml:"silent_blocks"`       // without a sign of life after which a member may be removed
	Joins     uint8       `toml:"max_joins"`           // most members that come in one transition
	Departs   uint8       `toml:"max_departures"`      // most members that leave or are removed in one transition
	PotTarget bitcoin.Sat `toml:"pot_target_sat"`      // swept coins fill the pot up to this
}

// termsSize: the two thresholds, eight heights, two limits, the pot, and what
// epoch.Terms holds: three heights, three amounts, three penalties, a key.
const termsSize = 2 + 8*2 + 2 + 8 + 3*2 + 3*8 + 3*2 + 32

// Threshold is the number of members needed to sign for n.
func (t *Terms) Threshold(n int) int { return min(n*int(t.Num)/int(t.Den)+1, n) }

// departures returns how many members may leave or be removed at once. A member that goes keeps its share of the old
// key until that is erased everywhere: together with the f that may be faulty anyway they must not reach the threshold
// t. And f+1 honest ones must stay, for those who go follow them in what only they can judge.
func (t *Terms) departures(n, threshold int) int {
	f := protocols.MaxFaulty(n)
	return max(0, min(int(t.Departs), threshold-f-1, n-2*f-1))
}

// spares reports whether one more of n members may go, if stay of them are left then. Coins still come to addresses of
// the old key after a transition, and members that left may be switched off at once. So those who stay can sign with
// that key, also if one of them is away. Where n and t do not allow that, a member may still leave alone. With the default
// threshold, four to six members then need all others to sign with the old key, and two or three its share as well.
// Removals leave at least t members, and maybe nobody to spare: a liar or a silent member was no help before.
//
// The next members go MinEpoch blocks later at the earliest. Until then nobody else leaves, and all coins that came in time
// (Late) can be moved. So keys of earlier epochs need no rule; a coin that waits longer may need members that left.
func spares(n, threshold, stay int, kind Kind) bool {
	if kind == Leave {
		threshold++
	}
	return stay >= threshold || stay == n-1
}

// CoinbaseMaturity is the least age, in blocks, at which a coinbase output can be spent.
const CoinbaseMaturity = 100

// Late returns for how many blocks after a transition coins may still come to addresses of the
// epoch before. Old shares stay until the next transition may follow, so that even coinbases
// mature in time to be moved.
func (t *Terms) Late() bitcoin.Height {
	return bitcoin.Height(max(int(t.Final), int(t.MinEpoch)-CoinbaseMaturity))
}

// Lasting returns the epochs, all from the founding, without those at the end that a reorganisation may still undo. The first one
// stays. tip is the height of the chain; an epoch above it was not looked at yet, and stays as well.
func (t *Terms) Lasting(epochs []epoch.Confirmed, tip bitcoin.Height) []epoch.Confirmed {
	for n := len(epochs); n > 1 && epochs[n-1].Height <= tip && tip-epochs[n-1].Height+1 < bitcoin.Height(t.Final); n-- {
		epochs = epochs[:n-1]
	}
	return epochs
}

// leastEpoch returns how short epochs may be at least on a network. People who were given an
// address, and pools that mine to one, need time to notice that it is old: two weeks where
// coins have a value. On test networks one coinbase after another must have time to mature.
func leastEpoch(network string) uint16 {
	switch network {
	case "regtest":
		return 0
	case "mainnet":
		return 2016
	}
	return 2 * CoinbaseMaturity
}

// check returns an error if the terms are invalid for so many founders.
func (t *Terms) check(network string, founders int) error {
	switch {
	case t.Den == 0 || t.Num > t.Den || 2*int(t.Num) < int(t.Den):
		return fmt.Errorf("a threshold of more than %d/%d of the members; it must be from 1/2 to 1/1", t.Num, t.Den)
	case t.Threshold(founders) < 1:
		return fmt.Errorf("no founders")
	case t.Final < t.Depth:
		return fmt.Errorf("transitions are final after %d confirmations, and deposits count after %d", t.Final, t.Depth)
	// So at most one transition is not final, and going back means going back by one.
	case t.MinEpoch < t.Final:
		return fmt.Errorf("a next transition after %d blocks, before the last is final after %d", t.MinEpoch, t.Final)
	case t.MinEpoch < leastEpoch(network):
		return fmt.Errorf("epochs of at least %d blocks; on %s at least %d are needed, so that coins that come late to old addresses, block rewards above all, can still be moved",
			t.MinEpoch, network, leastEpoch(network))
	case t.Refresh < t.MinEpoch || t.Refresh >= t.Delay:
		return fmt.Errorf("refresh at age %d; it must be at least %d, and below the delay %d, when all may exit", t.Refresh, t.MinEpoch, t.Delay)
	case t.Window == 0 || t.Round == 0 || t.Keygen == 0 || t.Bump == 0 || t.Silent == 0 || t.Joins == 0 || t.Departs == 0:
		return fmt.Errorf("window, round, keygen, bump, silent, joins and departs must not be 0")
	case t.PotTarget < 0 || t.PotTarget > bitcoin.MaxMoney:
		return fmt.Errorf("a pot of %v", t.PotTarget)
	}
	return t.Terms.Check()
}

func (t *Terms) form(c *codec.Codec) {
	codec.Int(c, 1, &t.Num, &t.Den)
	codec.Int(c, 2, &t.Delay, &t.DepositDelay, &t.Depth, &t.Final, &t.MinEpoch, &t.Refresh, &t.Window, &t.Round, &t.Keygen, &t.Bump, &t.Silent)
	codec.Int(c, 2, &t.Penalties[0], &t.Penalties[1], &t.Penalties[2])
	codec.Int(c, 1, &t.Joins, &t.Departs)
	codec.Int(c, 8, &t.MinBond, &t.EntryFee, &t.PotTarget) // check refuses what became negative
	codec.Int(c, 8, &t.MaxFeeRate)
	c.Fixed(t.Recovery[:])
}

// termsFile is the text form.
type termsFile struct {
	Terms
	Penalties []uint16 `toml:"penalties_basis_points"` // silence, fault, equivocation
	Recovery  string   `toml:"recovery_key,omitempty"`
}

func (t *Terms) file() *termsFile {
	f := &termsFile{Terms: *t, Penalties: t.Penalties[:]}
	if t.Recovery != [32]byte{} {
		f.Recovery = hex.EncodeToString(t.Recovery[:])
	}
	return f
}

func (f *termsFile) terms() (*Terms, error) {
	t := f.Terms
	if len(f.Penalties) != len(t.Penalties) {
		return nil, hint.Add(fmt.Errorf("%w: %d penalties", ErrCharter, len(f.Penalties)), "give one each for silence, fault and equivocation")
	}
	copy(t.Penalties[:], f.Penalties)
	if f.Recovery != "" {
		key, err := hex.DecodeString(f.Recovery)
		if err != nil || len(key) != len(t.Recovery) {
			return nil, fmt.Errorf("%w: recovery_key must have 64 hex digits", ErrCharter)
		}
		t.Recovery = [32]byte(key)
	}
	return &t, nil
}
