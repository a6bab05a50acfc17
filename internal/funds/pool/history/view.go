package history

import (
	"cmp"
	"hash/maphash"
	"maps"
	"slices"
	"time"

	"github.com/btcsuite/btcd/chainhash/v2"
	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/funds/modules/wallet"
	"github.com/frostfed/frostfed/internal/funds/pool/hub"
	"github.com/frostfed/frostfed/pool"
	"github.com/frostfed/frostfed/protocols/module"
)

// The number of recent items that a [View] lists.
const (
	maxPayments = 20 // per miner
	maxPaydays  = 10
	maxRewards  = 50
)

// oldAfter is the age at which a view's last block is called old. It allows two hours for the block's timestamp to be
// off, and two more for the next block to be found. The miners' page uses the same limit.
const oldAfter = 4 * time.Hour

// A View is an immutable snapshot of the pool's balances and history. Both are from the same moment, so an amount is
// never in both.
type View struct {
	hub.Overview

	// IsAvailable is false while this member is syncing its ledger. The view then only contains the overview.
	IsAvailable bool

	// Start is the height from which the history is complete, or 0 if nothing is missing.
	Start bitcoin.Height

	spends, rewards []entry // oldest first
}

func newView(o hub.Overview, spends, rewards []entry, dropped bitcoin.Height) *View {
	v := &View{Overview: o, IsAvailable: true, spends: slices.Clone(spends), rewards: slices.Clone(rewards)}
	if dropped > 0 {
		v.Start = dropped + 1
	}
	for _, e := range spends {
		if e.tx == nil {
			v.Start = max(v.Start, e.Height+1)
		}
	}
	return v
}

// IsOld reports whether there are probably blocks that the view doesn't cover. It's false if the view has no time.
func (v *View) IsOld(now time.Time) bool {
	return v.Time != 0 && now.Sub(time.Unix(v.Time, 0)) > oldAfter
}

// A Payment is a confirmed output that paid a miner.
type Payment struct {
	Amount     bitcoin.Sat    `json:"amountSat,string"`
	TxID       chainhash.Hash `json:"txid"`
	Height     bitcoin.Height `json:"height"`
	Time       int64          `json:"time"` // the block's timestamp, in Unix seconds
	IsFallback bool           `json:"fallback"`
}

// Payments returns the latest payments to a miner, newest first.
func (v *View) Payments(id pool.AccountID) []Payment {
	payments := make([]Payment, 0, maxPayments)
	wanted := output{script: maphash.Bytes(seed, id.Script())}
	for _, e := range slices.Backward(v.spends) {
		isFallback := e.Kind == hub.KindFallbackPayout
		paysMiners := isFallback || e.Kind == hub.KindBatch
		if e.tx == nil || !paysMiners {
			continue
		}

		if i, found := slices.BinarySearchFunc(e.tx.outputs, wanted, byScript); found {
			payments = append(payments, Payment{
				Amount:     e.tx.outputs[i].value,
				TxID:       e.TxID,
				Height:     e.Height,
				Time:       e.Time,
				IsFallback: isFallback,
			})
		}
		if len(payments) == maxPayments {
			break
		}
	}
	return payments
}

// RecentPaydays returns the latest paydays, newest first.
func (v *View) RecentPaydays() []hub.RecentPayday {
	paydays := v.confirmedPaydays()

	// The ledger only has the confirmed part of a payday that's still being paid.
	for _, p := range v.Paydays {
		confirmed := paydays[p.Proposal]
		p.Height = confirmed.Height
		p.TxIDs = append(confirmed.TxIDs, p.TxIDs...)
		paydays[p.Proposal] = p
	}

	newestFirst := func(a, b hub.RecentPayday) int { return cmp.Compare(b.Proposal, a.Proposal) }
	return slices.SortedFunc(maps.Values(paydays), newestFirst)[:min(len(paydays), maxPaydays)]
}

// confirmedPaydays adds up each payday's confirmed transactions. It leaves out paydays that began before Start.
func (v *View) confirmedPaydays() map[module.ProposalID]hub.RecentPayday {
	paydays := make(map[module.ProposalID]hub.RecentPayday)
	fanOuts := make(map[chainhash.Hash]module.ProposalID)
	for _, e := range v.spends {
		if e.Height < v.Start {
			continue // From Start on, every entry has its transaction.
		}

		parent, spendsFanOut := fanOuts[e.tx.inputs[0].Hash]
		p := paydays[parent]
		switch {
		case e.Kind == hub.KindFanOut:
			p = hub.RecentPayday{Proposal: e.Proposal, State: hub.StatePaid, Height: e.Height}
			fanOuts[e.TxID] = e.Proposal
		case spendsFanOut && e.Kind == hub.KindBatch:
			p.Payees += len(e.tx.outputs)
		case spendsFanOut && e.Kind == hub.KindFallbackPayout && e.Out > pool.AnchorValue:
			// A fallback payout paid a batch output. Had it spent the carry, only its anchor would have left the pool.
			p.Payees += len(e.tx.outputs) - 1
		default:
			continue
		}
		p.Amount -= e.Net()
		p.TxIDs = append(p.TxIDs, e.TxID)
		paydays[p.Proposal] = p
	}
	return paydays
}

// A RewardState describes a reward whose balance table is final.
type RewardState string

// Reward states.
const (
	Credited RewardState = "credited" // its payday didn't go through, so it's waiting for another
	Paying   RewardState = "paying"
	Paid     RewardState = "paid" // except for any balances that were carried over
)

// A Reward is a coinbase output whose balance table is final.
type Reward struct {
	OutPoint wire.OutPoint
	Value    bitcoin.Sat
	Height   bitcoin.Height
	State    RewardState
}

// FinalRewards returns the latest rewards whose balance tables are final, newest first.
func (v *View) FinalRewards() []Reward {
	spentBy := make(map[wire.OutPoint]entry)
	for _, e := range v.spends {
		if e.tx != nil {
			for _, input := range e.tx.inputs {
				spentBy[input] = e
			}
		}
	}

	var rewards []Reward
	for _, e := range slices.Backward(v.rewards) {
		op, err := wire.NewOutPointFromString(e.ID)
		if err != nil || len(rewards) == maxRewards {
			break // A reward's ID is always its outpoint.
		}
		if state, ok := v.rewardState(*op, spentBy); ok {
			rewards = append(rewards, Reward{OutPoint: *op, Value: e.In, Height: e.Height, State: state})
		}
	}
	return rewards
}

// rewardState follows a reward's funds from op. It returns false if they can still be corrected, or were spent by a
// transaction that isn't in the history.
func (v *View) rewardState(op wire.OutPoint, spentBy map[wire.OutPoint]entry) (RewardState, bool) {
	spend, isSpent := spentBy[op]
	switch {
	case v.Balances.IsPaydayInput(op):
		return Paying, true
	case !isSpent:
		return Credited, v.UTXOs[op] == pool.Carry
	case spend.Kind == hub.KindRenewal || spend.Kind == wallet.KindCancellation:
		return v.rewardState(wire.OutPoint{Hash: spend.TxID}, spentBy)
	}

	for i := range spend.tx.outputs {
		if v.UTXOs[wire.OutPoint{Hash: spend.TxID, Index: uint32(i)}] == pool.Batch {
			return Paying, true
		}
	}
	return Paid, true
}
