package main

import (
	"encoding/hex"
	"errors"
	"fmt"
	"strconv"

	"github.com/spf13/cobra"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/legacy/membership"
	"github.com/frostfed/frostfed/internal/legacy/node"
)

// termFlags are the rules of a federation with bonds.
type termFlags struct {
	bond  int64
	given []rule // in other flags
}

// rule is a flag that changes one of the default terms.
type rule struct {
	flag string
	set  func(*membership.Terms)
}

func (t *termFlags) add(cmd *cobra.Command) {
	f := cmd.Flags()
	f.Int64Var(&t.bond, "bond", 0, "satoshi that each member locks at least; makes it a federation with bonds")
	number := func(flag string, bits int, usage string, set func(terms *membership.Terms, n uint64)) {
		f.Func(flag, usage, func(text string) error {
			n, err := strconv.ParseUint(text, 0, bits) // as other flags: 1_000_000 is a number
			t.given = append(t.given, rule{flag, func(terms *membership.Terms) { set(terms, n) }})
			return err
		})
	}
	number("entry-fee", 63, "`satoshi` that an applicant pays to the pot, from which fees are paid (bonds)", func(t *membership.Terms, n uint64) { t.EntryFee = bitcoin.Sat(n) })
	number("pot-target", 63, "`satoshi` to which swept coins fill the pot (bonds)", func(t *membership.Terms, n uint64) { t.PotTarget = bitcoin.Sat(n) })
	number("exit-delay", 16, "`blocks` after which a member may take its bond alone (bonds; default about 30 days on mainnet)", func(t *membership.Terms, n uint64) { t.Delay = uint16(n) })
	number("deposit-delay", 16, "`blocks` after which an applicant may take its deposit back (bonds)", func(t *membership.Terms, n uint64) { t.DepositDelay = uint16(n) })
	number("deposit-depth", 16, "`confirmations` after which deposits, the founding and exits count (bonds)", func(t *membership.Terms, n uint64) { t.Depth = uint16(n) })
	number("final-depth", 16, "`confirmations` after which a transition is final (bonds)", func(t *membership.Terms, n uint64) { t.Final = uint16(n) })
	number("min-epoch", 16, "`blocks` from one transition to the next at least; so long coins that come to old addresses are moved (bonds)", func(t *membership.Terms, n uint64) { t.MinEpoch = uint16(n) })
	number("refresh", 16, "age in `blocks` at which an epoch is renewed by itself (bonds)", func(t *membership.Terms, n uint64) { t.Refresh = uint16(n) })
	number("vote-window", 16, "`blocks` for which a proposal may be voted on (bonds)", func(t *membership.Terms, n uint64) { t.Window = uint16(n) })
	number("keygen-limit", 16, "`blocks` after which a key generation counts as failed (bonds)", func(t *membership.Terms, n uint64) { t.Keygen = uint16(n) })
	number("silent", 16, "`blocks` without a sign of life after which a member may be removed (bonds)", func(t *membership.Terms, n uint64) { t.Silent = uint16(n) })
	number("max-joins", 8, "most `members` that come in one transition (bonds)", func(t *membership.Terms, n uint64) { t.Joins = uint8(n) })
	number("max-departures", 8, "most `members` that go in one transition (bonds)", func(t *membership.Terms, n uint64) { t.Departs = uint8(n) })
	number("max-fee-rate", 32, "most `sat/vB` that a transition may pay (bonds)", func(t *membership.Terms, n uint64) { t.MaxFeeRate = bitcoin.PerVByte(int64(n)) })
	f.Func("penalties", "three `numbers`: hundredths of a percent of the bond for silence, fault, equivocation (bonds)", func(text string) error {
		var p [3]uint16
		if n, err := fmt.Sscanf(text+"\n", "%d,%d,%d\n", &p[0], &p[1], &p[2]); err != nil || n != len(p) {
			return usage(errors.New("--penalties needs three numbers"), "e.g. --penalties 500,2000,10000")
		}
		t.given = append(t.given, rule{"penalties", func(terms *membership.Terms) { terms.Penalties = p }})
		return nil
	})
	f.Func("recovery-key", "x-only `key` that may take the pot after three exit delays (bonds; default none)", func(text string) error {
		key, err := xOnlyKey("recovery-key", text)
		t.given = append(t.given, rule{"recovery-key", func(terms *membership.Terms) { terms.Recovery = key }})
		return err
	})
}

// xOnlyKey reads the public key that a flag gives.
func xOnlyKey(flag, text string) (key [32]byte, _ error) {
	raw, err := hex.DecodeString(text)
	if err != nil || len(raw) != len(key) {
		return key, usage(fmt.Errorf("--%s %q is not an x-only public key", flag, text), "it has 64 hex digits; 'frostfed charter show --json' prints those of members")
	}
	return [32]byte(raw), nil
}

// charter makes a charter, with bonds if the flag says so.
func (t *termFlags) charter(cmd *cobra.Command, name, network string, threshold int, cards []*membership.Card) (*membership.Charter, error) {
	terms, err := t.terms(cmd, network, threshold)
	if err != nil {
		return nil, err
	}
	if terms == nil {
		return membership.NewCharter(name, network, threshold, cards)
	}
	return membership.NewBonded(name, network, cards, *terms)
}

// terms returns nil for a federation without bonds.
func (t *termFlags) terms(cmd *cobra.Command, network string, threshold int) (*membership.Terms, error) {
	if !cmd.Flags().Changed("bond") {
		if len(t.given) > 0 {
			return nil, usage(fmt.Errorf("--%s is about bonds", t.given[0].flag), "give --bond too")
		}
		return nil, nil
	}
	if threshold != 0 {
		return nil, usage(errors.New("the members of a federation with bonds change, and its threshold with them"), "leave --threshold out: it is more than two thirds")
	}
	net, err := bitcoin.ParseNetwork(network)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", membership.ErrCharter, err)
	}
	terms := node.DefaultTerms(net)
	terms.MinBond = bitcoin.Sat(t.bond)
	for _, r := range t.given {
		r.set(&terms)
	}
	return &terms, nil
}

// termsResult is the JSON of terms.
type termsResult struct {
	Bond         int64    `json:"minBondSat"`
	EntryFee     int64    `json:"entryFeeSat"`
	Price        int64    `json:"priceSat"` // of joining: the smallest deposit
	PotTarget    int64    `json:"potTargetSat"`
	Delay        uint16   `json:"exitDelayBlocks"`
	DepositDelay uint16   `json:"depositDelayBlocks"`
	Depth        uint16   `json:"depositConfirmations"`
	Final        uint16   `json:"finalConfirmations"`
	MinEpoch     uint16   `json:"minEpochBlocks"`
	Refresh      uint16   `json:"refreshBlocks"`
	Window       uint16   `json:"voteBlocks"`
	Silent       uint16   `json:"silentBlocks"`
	Joins        uint8    `json:"maxJoins"`
	Departs      uint8    `json:"maxDepartures"`
	Penalties    []uint16 `json:"penaltiesBasisPoints"` // silence, fault, equivocation
	Recovery     string   `json:"recoveryKey,omitempty"`
}

func describeTerms(t *membership.Terms) *termsResult {
	r := &termsResult{Bond: int64(t.MinBond), EntryFee: int64(t.EntryFee), Price: int64(t.MinBond + t.EntryFee), PotTarget: int64(t.PotTarget),
		Delay: t.Delay, DepositDelay: t.DepositDelay, Depth: t.Depth, Final: t.Final, MinEpoch: t.MinEpoch, Refresh: t.Refresh,
		Window: t.Window, Silent: t.Silent, Joins: t.Joins, Departs: t.Departs, Penalties: t.Penalties[:]}
	if t.Recovery != [32]byte{} {
		r.Recovery = hex.EncodeToString(t.Recovery[:])
	}
	return r
}

func termRows(t *termsResult) [][2]string {
	percent := func(p uint16) string { return fmt.Sprintf("%g %%", float64(p)/100) }
	return [][2]string{
		{"bond", fmt.Sprintf("at least %s each, and an entry fee of %s to join", amount(t.Bond), amount(t.EntryFee))},
		{"exit", fmt.Sprintf("alone, when the bond is %d blocks old; a deposit when it is %d", t.Delay, t.DepositDelay)},
		{"epochs", fmt.Sprintf("of at least %d blocks, renewed after %d; deposits count after %d confirmations, a transition is final after %d", t.MinEpoch, t.Refresh, t.Depth, t.Final)},
		{"penalties", fmt.Sprintf("%s for silence of %d blocks, %s for a fault, %s for equivocation", percent(t.Penalties[0]), t.Silent, percent(t.Penalties[1]), percent(t.Penalties[2]))},
		{"recovery", t.Recovery},
	}
}
