package history

import (
	"cmp"
	"maps"
	"slices"

	"github.com/btcsuite/btcd/chainhash/v2"
	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/funds/modules/wallet"
	"github.com/frostfed/frostfed/internal/funds/pool/poolstate"
	"github.com/frostfed/frostfed/pool"
	"github.com/frostfed/frostfed/protocols/module"
)

// A RewardState describes a reward that can't be corrected.
type RewardState string

// Reward states.
const (
	Credited   RewardState = "credited" // its payday didn't go through, so it's waiting for another
	Paying     RewardState = "paying"
	PartlyPaid RewardState = "partly_paid" // a spending limit held back some of the balances in its payday
	Paid       RewardState = "paid"        // except for any small balances that were carried over
	Orphaned   RewardState = "orphaned"    // a reorg removed its block

	// SpentElsewhere means that a transaction that the members don't recognize spent it, as in a theft or a rescue.
	SpentElsewhere RewardState = "spent_elsewhere"
)

// A Reward is a coinbase output that can't be corrected.
type Reward struct {
	OutPoint wire.OutPoint
	Value    bitcoin.Sat
	Height   bitcoin.Height
	State    RewardState

	// Block is the block that contained the coinbase, and Table identifies the balance table. Each is zero if unknown.
	Block chainhash.Hash
	Table module.Hash
}

// PastRewards returns the rewards that can't be corrected, newest first. It leaves out those whose spends are missing.
func (v *View) PastRewards() []Reward {
	spentBy := make(map[wire.OutPoint]entry)
	for _, e := range v.spends {
		if e.tx != nil {
			for _, input := range e.tx.inputs {
				spentBy[input] = e
			}
		}
	}

	var rewards []Reward
	var spends []entry // the spend of each reward, if it has one
	for _, e := range slices.Backward(v.rewards) {
		state, spend, ok := v.follow(e.outPoint, spentBy)
		if e.isOrphaned {
			state = Orphaned
		} else if !ok {
			continue
		}

		reward := Reward{OutPoint: e.outPoint, Value: e.In, Height: e.Height, State: state, Block: e.header().block}
		if v.hasTable(e) {
			reward.Table = e.header().table
		}
		rewards = append(rewards, reward)
		spends = append(spends, spend)
	}

	v.markPartlyPaid(rewards, spends)
	return rewards
}

// follow returns the state of a reward's funds, starting from op, and the transaction that divided them, if any. It
// returns false if they can still be corrected, or were spent by a transaction that isn't in the history.
func (v *View) follow(op wire.OutPoint, spentBy map[wire.OutPoint]entry) (RewardState, entry, bool) {
	spend, isSpent := spentBy[op]
	switch {
	case v.Balances.IsPaydayInput(op):
		return Paying, entry{}, true
	case !isSpent:
		return Credited, entry{}, v.UTXOs[op] == pool.Carry
	case spend.Kind == wallet.KindUnrecognizedSpend:
		return SpentElsewhere, spend, true
	case spend.Kind == poolstate.KindRenewal || spend.Kind == wallet.KindCancellation:
		return v.follow(wire.OutPoint{Hash: spend.TxID}, spentBy)
	}

	for i := range spend.tx.outputs {
		if v.UTXOs[wire.OutPoint{Hash: spend.TxID, Index: uint32(i)}] == pool.Batch {
			return Paying, spend, true
		}
	}
	return Paid, spend, true
}

// markPartlyPaid changes the state of the paid rewards that account for the amount held back by limits. The carry mixes
// the rewards of many paydays, so we treat the oldest as being paid first. spends has the spend of each reward.
func (v *View) markPartlyPaid(rewards []Reward, spends []entry) {
	valueAt := make(map[bitcoin.Height]bitcoin.Sat) // of the rewards that each block's paydays spent
	for i, spend := range spends {
		if spend.Entry != nil && spend.Kind == poolstate.KindPreparation {
			valueAt[spend.Height] += rewards[i].Value
		}
	}

	isHeldAt := make(map[bitcoin.Height]bool)
	remaining := v.Schedule.HeldBack
	newestFirst := func(a, b bitcoin.Height) int { return cmp.Compare(b, a) }
	for _, height := range slices.SortedFunc(maps.Keys(valueAt), newestFirst) {
		isHeldAt[height] = remaining > 0
		remaining -= valueAt[height]
	}

	for i, spend := range spends {
		if rewards[i].State == Paid && spend.Kind == poolstate.KindPreparation && isHeldAt[spend.Height] {
			rewards[i].State = PartlyPaid
		}
	}
}

// Redistribution returns the work that a reward's balance table leaves out, according to this member's pool node. It
// returns false unless the member computed that very table.
func (v *View) Redistribution(reward wire.OutPoint, table module.Hash) (pool.Redistribution, bool) {
	if table == (module.Hash{}) {
		return pool.Redistribution{}, false
	}
	if split := v.Splits[reward]; split.Table == table && split.Redistributed != nil {
		return *split.Redistributed, true
	}

	i := slices.IndexFunc(v.rewards, func(e entry) bool { return e.outPoint == reward })
	if i < 0 {
		return pool.Redistribution{}, false
	}
	header := v.rewards[i].header()
	return header.redistributed, header.computed == table
}
