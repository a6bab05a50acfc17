package chain

import "strings"

// A RejectKind classifies a node's reason for rejecting a transaction by what the sender can do about it.
type RejectKind uint8

// Rejection kinds. [RejectedError.Permanent] reports which ones need an operator's attention.
const (
	RejectOther         RejectKind = iota // unrecognized reason
	RejectMissingInputs                   // an input doesn't exist or was spent in a block
	RejectConflict                        // conflicts with a mempool transaction that it can't replace
	RejectImmature                        // spends an immature output, usually from a coinbase
	RejectNotFinal                        // lock time or relative lock not reached
	RejectNonstandard                     // valid, but against relay policy
	RejectFee                             // fee too low to relay, or absurdly high
	RejectInvalid                         // can never be in a block
	RejectChainLimit                      // exceeds a limit on chains of unconfirmed transactions
)

var rejectNames = [...]string{
	RejectOther:         "other",
	RejectMissingInputs: "missing inputs",
	RejectConflict:      "conflict",
	RejectImmature:      "immature coinbase",
	RejectNotFinal:      "not final",
	RejectNonstandard:   "nonstandard",
	RejectFee:           "fee",
	RejectInvalid:       "invalid",
	RejectChainLimit:    "mempool chain limit",
}

func (k RejectKind) String() string {
	if int(k) < len(rejectNames) {
		return rejectNames[k]
	}
	return "unknown"
}

// A RejectedError reports that a node rejected a transaction.
type RejectedError struct {
	Kind   RejectKind
	Reason string // the node's message, truncated to maxReason bytes
}

func (e *RejectedError) Error() string {
	return "transaction rejected (" + e.Kind.String() + "): " + e.Reason
}

// Permanent reports whether the node is likely to keep rejecting the transaction, even after more blocks or with a
// higher fee. That's the case if it's invalid or nonstandard. Unrecognized reasons count too, because nodes keep adding
// filters. Other nodes may still accept the transaction, so never assume that it can't confirm.
func (e *RejectedError) Permanent() bool {
	return e.Kind == RejectInvalid || e.Kind == RejectNonstandard || e.Kind == RejectOther
}

// IsAboutVersion reports whether the node rejected the transaction because it doesn't relay its version.
func (e *RejectedError) IsAboutVersion() bool {
	isCore := e.Reason == "version"
	isBtcd := strings.Contains(e.Reason, "is not standard: transaction version")
	return isCore || isBtcd
}

// maxReason limits the length of a node's message, which ends up in logs.
const maxReason = 400

// rejections maps phrases in the error messages of btcd 0.26, Bitcoin Core 28 to 31 and Bitcoin Knots 29 to kinds. We
// have to match messages because the error codes are too coarse. The first match wins, so specific phrases come before
// general ones. For example, btcd's message for a non-standard transaction ends with the specific cause.
var rejections = []struct {
	phrase string // lowercase
	kind   RejectKind
}{
	// Conflicts with the mempool, including replacements that pay too little.
	{"already spent in mempool", RejectConflict},
	{"txn-mempool-conflict", RejectConflict},
	{"replacement transaction", RejectConflict},
	{"rejecting replacement", RejectConflict},
	{"insufficient fee", RejectConflict}, // the short form that testmempoolaccept returns
	{"replacement-adds-unconfirmed", RejectConflict},
	{"bip125-replacement-disallowed", RejectConflict},
	{"replacement-failed", RejectConflict},
	{"too many potential replacements", RejectConflict},

	{"before required maturity", RejectImmature},
	{"premature-spend-of-coinbase", RejectImmature},
	{"bad-txns-input-immature", RejectImmature}, // Knots can require a minimum age for any input

	// These limits, including most TRUC rules, only apply until the transaction's ancestors confirm.
	{"too-long-mempool-chain", RejectChainLimit},
	{"too-large-cluster", RejectChainLimit},
	{"too many ancestors", RejectChainLimit},
	{"descendant count limit", RejectChainLimit},
	{"version=3 child tx", RejectChainLimit},
	{"cannot spend from version=3", RejectChainLimit},
	{"cannot spend from non-version=3", RejectChainLimit},
	{"truc-ancestors-", RejectChainLimit},
	{"truc-descendant", RejectChainLimit},
	{"truc-child-", RejectChainLimit},
	{"-nontruc", RejectChainLimit},

	{"missing-inputs", RejectMissingInputs},
	{"missingorspent", RejectMissingInputs},
	{"missing inputs", RejectMissingInputs},
	{"orphan transaction", RejectMissingInputs},
	{"does not exist or has already been spent", RejectMissingInputs},

	{"sequence locks", RejectNotFinal},
	{"transaction is not finalized", RejectNotFinal},
	{"non-final", RejectNotFinal},
	{"non-bip68-final", RejectNotFinal},
	{"unfinalized transaction", RejectNotFinal},

	{"min relay fee", RejectFee},
	{"mempool min fee", RejectFee},
	{"mempool full", RejectFee}, // it paid the minimum but was evicted immediately
	{"max-fee-exceeded", RejectFee},
	{"fee exceeds maximum", RejectFee},
	{"absurdly-high-fee", RejectFee},
	{"insufficient priority", RejectFee},
	{"due to low fees", RejectFee},
	{"which is under the required amount", RejectFee},

	// This phrase indicates a script that's only rejected by relay policy. It must come before the consensus phrases,
	// which also match "non-mandatory-script-verify-flag" from older Core releases.
	{"non-mandatory-script", RejectNonstandard},

	{"script-verify-flag", RejectInvalid},
	{"script-verify-", RejectInvalid},
	{"failed to validate input", RejectInvalid},
	{"failed to parse input", RejectInvalid},
	{"bad-txns-in-belowout", RejectInvalid},
	{"is less than the amount spent", RejectInvalid},
	{"bad-txns-nonstandard-inputs", RejectNonstandard},
	{"bad-txns-too-many-sigops", RejectNonstandard},
	{"bad-txns-", RejectInvalid},
	{"individual coinbase", RejectInvalid},
	{"transaction has no ", RejectInvalid},
	{"duplicate inputs", RejectInvalid},
	{"transaction output has negative value", RejectInvalid},
	{"is higher than max allowed value", RejectInvalid},
	{"coinbase", RejectInvalid},

	{"is not standard", RejectNonstandard},
	{"non-standard", RejectNonstandard},
	{"dust", RejectNonstandard},
	{"scriptpubkey", RejectNonstandard},
	{"scriptsig-", RejectNonstandard},
	{"bad-witness-nonstandard", RejectNonstandard},
	{"multi-op-return", RejectNonstandard},
	{"bare-multisig", RejectNonstandard},
	{"datacarrier", RejectNonstandard},
	{"tx-size", RejectNonstandard},
	{"is too small", RejectNonstandard},
	{"tokens-", RejectNonstandard}, // Knots mistakes some valid addresses for token data
	{"parasite-", RejectNonstandard},
	{"truc-", RejectNonstandard}, // Core says "TRUC-violation", and Knots names the rule
	{"version", RejectNonstandard},
	{"sigop", RejectNonstandard},
}

// alreadyKnown lists the lowercase phrases that nodes use to report that they already have a transaction.
var alreadyKnown = []string{
	"already have transaction", "already exists in blockchain", "txn-already-in-mempool",
	"txn-already-known", "already in block chain", "already in utxo set", "txn-same-nonwitness-data-in-mempool",
}

// Rejection converts a node's error message to a *[RejectedError]. It returns nil if the message means that the node
// already has the transaction, because Submit is idempotent.
func Rejection(reason string) error {
	reason = reason[:min(len(reason), maxReason)]
	lower := strings.ToLower(reason)

	for _, known := range alreadyKnown {
		if strings.Contains(lower, known) {
			return nil
		}
	}
	for _, r := range rejections {
		if strings.Contains(lower, r.phrase) {
			return &RejectedError{Kind: r.kind, Reason: reason}
		}
	}
	return &RejectedError{Kind: RejectOther, Reason: reason}
}
