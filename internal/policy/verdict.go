package policy

import "fmt"

// Rule is the stable name of what decided. Names are part of the API and of
// metrics; they are never changed, only added.
type Rule string

// Allowed is the rule of consent: nothing speaks against it.
const Allowed Rule = "allowed"

// Refusals that are transient: they may turn into consent by themselves, when the
// member's node or data catches up.
const (
	KeyUnknown      Rule = "key_unknown"      // the key or its epoch is not one this member signs for
	TipUnknown      Rule = "tip_unknown"      // this member's node has not reported its best block
	TipStale        Rule = "tip_stale"        // this member's node is not synced
	PayoutUnknown   Rule = "payout_unknown"   // this member has no payout list with that id
	ConsentUnknown  Rule = "consent_unknown"  // after a restore: the log has not shown yet whether this member still consents
	CoinUnknown     Rule = "coin_unknown"     // this member's node does not know the coin
	CoinUnconfirmed Rule = "coin_unconfirmed" // the coin is not deep enough in the chain
	CoinImmature    Rule = "coin_immature"    // the coin comes from a coinbase younger than 100 blocks
	DailyLimit      Rule = "daily_limit"      // more would leave within 144 blocks than the limit
	ExternalTimeout Rule = "external_timeout" // the operator's command did not answer in time
	ExternalFailed  Rule = "external_failed"  // the operator's command did not run properly
	ExternalGarbage Rule = "external_garbage" // the operator's command answered something that is not a verdict
)

// Refusals that stay.
const (
	WrongNetwork    Rule = "wrong_network"      // the proposal is for another Bitcoin network
	ListDiffers     Rule = "list_differs"       // the member wants another list with the same reference to be paid
	PayeeOurs       Rule = "payee_ours"         // the list pays an address of the federation itself
	PayeeLimit      Rule = "payee_limit"        // the list pays one payee more than this member's limit
	CoinSpent       Rule = "coin_spent"         // the coin is spent
	CoinNotOurs     Rule = "coin_not_ours"      // the coin is not locked to a receive or change address of the key
	FundsMissing    Rule = "funds_insufficient" // the coins do not suffice for payouts and fee
	FeeTooLow       Rule = "fee_too_low"        // the fee rate is below this member's minimum
	FeeTooHigh      Rule = "fee_too_high"       // the fee rate is above this member's maximum
	ChangeNotOurs   Rule = "change_not_ours"    // the change goes to somebody else
	ChangeTooFar    Rule = "change_too_far"     // the change index is so far ahead that a scan would miss it
	TxMalformed     Rule = "tx_malformed"       // the transaction does not decode or is not in canonical form
	BadVersion      Rule = "version"            // the transaction version is neither 2 nor 3
	BadLockTime     Rule = "locktime"           // the lock time is not what was agreed
	BadSequence     Rule = "sequence"           // a sequence is a relative lock that is not open yet
	BadSighashType  Rule = "sighash_type"       // an input asks for another sighash type than SIGHASH_DEFAULT or SIGHASH_ALL
	Dust            Rule = "dust"               // an output is too small to be relayed
	TooHeavy        Rule = "too_heavy"          // the transaction is heavier than this member's limit
	NotAllowListed  Rule = "not_allow_listed"   // an output is neither on the allow-list nor ours
	ExternalRefused Rule = "external_refused"   // the operator's command refused
)

// Verdict is a decision. The zero value refuses.
type Verdict struct {
	Allow  bool
	Rule   Rule
	Reason string // for people; may quote addresses and amounts, holds no secret
}

func allow() Verdict { return Verdict{Allow: true, Rule: Allowed} }

func refuse(rule Rule, format string, args ...any) Verdict {
	return Verdict{Rule: rule, Reason: fmt.Sprintf(format, args...)}
}

func (v Verdict) String() string {
	if v.Allow {
		return string(v.Rule)
	}
	return fmt.Sprintf("%s: %s", v.Rule, v.Reason)
}

// Transient reports whether asking again later may give another answer.
func (v Verdict) Transient() bool {
	switch v.Rule {
	case KeyUnknown, TipUnknown, TipStale, PayoutUnknown, ConsentUnknown, CoinUnknown, CoinUnconfirmed,
		CoinImmature, DailyLimit, ExternalTimeout, ExternalFailed, ExternalGarbage:
		return true
	default:
		return false
	}
}

// All returns the first refusal, or consent if there is none. It takes at least
// one verdict, because no policy at all is not consent.
func All(first Verdict, rest ...Verdict) Verdict {
	for _, v := range append([]Verdict{first}, rest...) {
		if !v.Allow {
			return v
		}
	}
	return first
}
