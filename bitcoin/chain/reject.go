package chain

import "strings"

// A RejectKind classifies a node's reason for rejecting a transaction by what the sender can do about it.
type RejectKind uint8

// The kinds of rejection. After RejectInvalid or RejectNonstandard, a retry is useless. After RejectImmature or
// RejectNotFinal, the same transaction may be accepted later. The other kinds require a different transaction.
const (
	RejectOther         RejectKind = iota // the node's reason is not known to us
	RejectMissingInputs                   // an input does not exist or is spent in the chain
	RejectConflict                        // it conflicts with a mempool transaction that it cannot replace
	RejectImmature                        // it spends a coinbase output that is not yet mature
	RejectNotFinal                        // lock time or relative lock not reached
	RejectNonstandard                     // valid, but against relay policy
	RejectFee                             // fee too low to relay, or absurdly high
	RejectInvalid                         // can never be in a block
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

// maxReason limits the length of a node's message, which ends up in logs.
const maxReason = 400

// rejections maps phrases in the error messages of btcd 0.26 and Bitcoin Core 28 to 31 to kinds. Messages must be
// matched, because the error codes of both nodes are too coarse. The first match is used, so specific phrases come
// before general phrases. For example, btcd's message for a non-standard transaction ends with the specific cause.
var rejections = []struct {
	phrase string // lower case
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
	{"too many potential replacements", RejectConflict},

	{"before required maturity", RejectImmature},
	{"premature-spend-of-coinbase", RejectImmature},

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
	{"mempool full", RejectFee}, // it paid the minimum, but was evicted at once
	{"max-fee-exceeded", RejectFee},
	{"fee exceeds maximum", RejectFee},
	{"absurdly-high-fee", RejectFee},
	{"insufficient priority", RejectFee},
	{"due to low fees", RejectFee},
	{"which is under the required amount", RejectFee},

	// This phrase marks a script that only relay policy rejects. It must precede the consensus phrases, because the
	// message of older Core releases, "non-mandatory-script-verify-flag", matches those too.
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
	{"too-long-mempool-chain", RejectNonstandard},
	{"too-large-cluster", RejectNonstandard},
	{"truc-", RejectNonstandard}, // Core says "TRUC-violation", and Knots names the rule
	{"version", RejectNonstandard},
	{"sigop", RejectNonstandard},
}

// alreadyKnown holds the phrases, in lower case, with which nodes report that they have a transaction already.
var alreadyKnown = []string{
	"already have transaction", "already exists in blockchain", "txn-already-in-mempool",
	"txn-already-known", "already in block chain", "already in utxo set",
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
