package funds

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/frostfed/frostfed"
	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/funds"
	"github.com/frostfed/frostfed/internal/funds/modules/policy"
	"github.com/frostfed/frostfed/internal/member"
	"github.com/frostfed/frostfed/protocols/module"
)

// A Validator is a callback that decides whether this member approves a spend of the federation's funds. Return nil to
// approve, [frostfed.RetryLater] to be asked again, or any other error to refuse. The error text isn't sent to other
// members.
//
// It's called in the same way as a [frostfed.Validator]. That validator only handles signing requests and never sees
// spends.
type Validator func(ctx context.Context, s Spend) error

// A Spend is a proposed payment from the federation's wallet. It has already passed this member's [Limits].
type Spend struct {
	Federation frostfed.FederationID // the federation that would pay
	Network    bitcoin.Network

	Proposal uint64 // proposal number; the same on every member
	Proposer string // name of the proposing member; empty for a sweep or payday
	Kind     SpendKind

	// Reference identifies the spend in the ledger. For a payout, it's the payout ID.
	Reference string

	// Payees lists all outputs except change. If Rest is set, it's the last payee, with the amount [bitcoin.MaxMoney].
	// They're sorted by script, and bech32 addresses are in lowercase, so compare them with [Spend.Match].
	Payees []Payee

	// Rest is the address that receives the wallet's remaining balance, if any. The member refuses such a payout
	// unless [frostfed.Config.Allow] lists "rest".
	Rest string

	// Batch is [PayoutOrder.Batch]. The member refuses such a payout unless [frostfed.Config.Allow] lists "batch".
	Batch bool

	// Fee is the estimated fee for a sweep. It's 0 for payouts, whose fee follows the market, and for paydays, whose
	// fee is deducted from the payees' amounts.
	Fee bitcoin.Sat

	// Context is the data the proposer passed in [PayoutOrder.Context].
	Context []byte
}

// Match returns nil if s is the payout that [Wallet.Pay] would propose for an order from your records. The sequence of
// payees, the case of bech32 addresses and the Context may differ. It returns [ErrOtherFederation] if the order names
// another federation.
func (s Spend) Match(order PayoutOrder) error {
	info := funds.Info{Federation: module.Hash(s.Federation), Network: s.Network}
	want, err := order.list(info)
	if err != nil {
		return err
	}

	isRest := func(p Payee) bool { return p == Payee{Address: s.Rest, Amount: bitcoin.MaxMoney} }
	payees := slices.DeleteFunc(slices.Clone(s.Payees), isRest)
	got, err := PayoutOrder{PayoutID: s.Reference, Payees: payees, Rest: s.Rest}.list(info)
	if err != nil || s.Kind != SpendPayout || got.Hash() != want.Hash() || s.Batch != order.Batch {
		return fmt.Errorf("the spend doesn't match order %q", order.PayoutID)
	}
	return nil
}

// A SpendKind is the purpose of a [Spend]. Validators should refuse kinds they don't recognize.
type SpendKind string

// Spend kinds. The federation proposes sweeps and paydays automatically.
const (
	SpendPayout SpendKind = "payout" // an order from Wallet.Pay
	SpendSweep  SpendKind = "sweep"  // moves UTXOs to the latest key, which former members have no shares of
	SpendPayday SpendKind = "payday" // pays a pool's miners
)

// adapt converts the validator to the callback type used by the policy module.
func (validate Validator) adapt() funds.SpendValidator {
	if validate == nil {
		return nil
	}
	return func(ctx context.Context, v policy.Validate, proposer string, info funds.Info) policy.Verdict {
		err := validate(ctx, newSpend(v, proposer, info))
		switch {
		case err == nil:
			return policy.Verdict{Vote: policy.Approve}
		case errors.Is(err, member.ErrValidatorFailed):
			return policy.Verdict{Vote: policy.RetryLater, Reason: err.Error(), HasFailed: true}
		case errors.As(err, new(member.RetryLaterError)):
			return policy.Verdict{Vote: policy.RetryLater, Reason: err.Error()}
		default:
			return policy.Verdict{Vote: policy.Refuse, Reason: err.Error()}
		}
	}
}

func newSpend(v policy.Validate, proposer string, info funds.Info) Spend {
	address := func(script []byte) string {
		text, _ := bitcoin.EncodeAddress(info.Network, script) // empty if the script has no address
		return text
	}

	s := v.Spend
	spend := Spend{
		Federation: frostfed.FederationID(info.Federation),
		Network:    info.Network,
		Proposal:   uint64(v.Proposal),
		Proposer:   proposer,
		Kind:       SpendKind(s.Kind),
		Reference:  s.Reference,
		Rest:       address(s.Rest),
		Batch:      s.Batch,
		Fee:        s.Fee,
		Context:    s.Context,
	}
	for _, payee := range s.Payees {
		spend.Payees = append(spend.Payees, Payee{Address: address(payee.Script), Amount: payee.Amount})
	}
	if s.Rest != nil { // so that a check of the payees can't miss it
		spend.Payees = append(spend.Payees, Payee{Address: spend.Rest, Amount: bitcoin.MaxMoney})
	}
	return spend
}
