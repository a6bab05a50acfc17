package policy

import (
	"bytes"
	"slices"

	"github.com/frostfed/frostfed/bitcoin"
)

// Values of Spend.Kind.
const (
	KindPayout = "payout" // a list of payees, proposed by a member
	KindSweep  = "sweep"  // a transfer to the current key, proposed by a module according to a fixed rule
	KindPayday = "payday" // a payment to a pool's miners, proposed by a module according to a fixed rule
)

// A Spend describes the funds that a proposal would take out of the federation. All amounts are non-negative and add up
// to at most bitcoin.MaxMoney.
type Spend struct {
	Kind string

	// Reference identifies the spend in the ledger, for example by its payout ID. It may be empty.
	Reference string

	// Payees lists the outputs that leave the federation. It excludes change, so a sweep has no payees.
	Payees []bitcoin.Payee

	// Rest is the scriptPubKey that receives the remaining balance, or nil. Its amount isn't known at voting time.
	Rest []byte

	// Fee is the fee as far as it's known at voting time. For a sweep, it's an estimate. It's 0 for a payout, whose fee
	// follows the market, and for a payday, whose fee is deducted from the payees' amounts.
	Fee bitcoin.Sat

	// Batch is set if a payout waits for the next block, to share a transaction with others.
	Batch bool

	// Context is data that the proposer attached for the validators.
	Context []byte

	// FollowsObjection marks a system proposal that may repeat a refused or canceled one. Only operators can approve
	// it.
	FollowsObjection bool
}

// Leaving returns the amount that leaves the federation: the payees' amounts plus the fee. It doesn't include the
// amount paid to Rest.
func (s Spend) Leaving() bitcoin.Sat {
	leaving := s.Fee
	for _, payee := range s.Payees {
		leaving += payee.Amount
	}
	return leaving
}

// clone returns a deep copy, so that a validator can't corrupt the replicated state.
func (s Spend) clone() Spend {
	s.Payees = slices.Clone(s.Payees)
	for i := range s.Payees {
		s.Payees[i].Script = bytes.Clone(s.Payees[i].Script)
	}
	s.Rest = bytes.Clone(s.Rest)
	s.Context = bytes.Clone(s.Context)
	return s
}
