package chain

import (
	"errors"
	"slices"
	"strings"
	"testing"
)

// TestRejection checks how nodes' error messages are classified. The btcd messages were observed, and the Bitcoin Core
// ones come from its validation code.
func TestRejection(t *testing.T) {
	for _, test := range []struct {
		reason string
		kind   RejectKind
	}{
		{"TX rejected: output already spent in mempool: output=00:0, tx=11", RejectConflict},
		{"11: replacement transaction has an insufficient absolute fee: needs 5, has 4", RejectConflict},
		{"txn-mempool-conflict", RejectConflict},
		{"insufficient fee, rejecting replacement 11; new feerate 0.01 <= old feerate 0.02", RejectConflict},
		{"insufficient fee", RejectConflict},
		{"tried to spend coinbase transaction output 00:0 from height 1 at height 2 " +
			"before required maturity of 100 blocks", RejectImmature},
		{"bad-txns-premature-spend-of-coinbase, tried to spend coinbase at depth 5", RejectImmature},
		{"orphan transaction 11 references outputs of unknown or fully-spent transaction 00", RejectMissingInputs},
		{"bad-txns-inputs-missingorspent", RejectMissingInputs},
		{"missing-inputs", RejectMissingInputs},
		{"transaction's sequence locks on inputs not met", RejectNotFinal},
		{"transaction 11 is not standard: transaction is not finalized", RejectNotFinal},
		{"non-BIP68-final", RejectNotFinal},
		{"non-final", RejectNotFinal},
		{"transaction 11 has been rejected by the rate limiter due to low fees", RejectFee},
		{"transaction 11 has 5 fees which is under the required amount of 6", RejectFee},
		{"min relay fee not met, 0 < 111", RejectFee},
		{"mempool full", RejectFee},
		{"Fee exceeds maximum configured by user (e.g. -maxtxfee, maxfeerate)", RejectFee},
		{"transaction 11 is not standard: transaction output 0: payment is dust: 100", RejectNonstandard},
		{"transaction 11 is not standard: transaction version 3 is not in the valid range of 1-2", RejectNonstandard},
		{"transaction 11 is not standard: weight of transaction is larger than max allowed: 5 > 4", RejectNonstandard},
		{"dust", RejectNonstandard},
		{"scriptpubkey", RejectNonstandard},
		{"version", RejectNonstandard},
		{"tx-size-small", RejectNonstandard},
		{"bad-witness-nonstandard", RejectNonstandard},
		{"bad-txns-nonstandard-inputs", RejectNonstandard},
		{"non-mandatory-script-verify-flag (Witness program hash mismatch)", RejectNonstandard},
		{"failed to validate input 11:0 which references output 00:0 - signature not valid", RejectInvalid},
		{"mandatory-script-verify-flag-failed (Invalid Schnorr signature)", RejectInvalid},
		{"mempool-script-verify-flag-failed (Invalid Schnorr signature)", RejectInvalid},
		{"bad-txns-in-belowout, value in (0.1) < value out (0.2)", RejectInvalid},
		{"total value of all transaction inputs for transaction 11 is 1 which is less than the amount spent of 2",
			RejectInvalid},
		{"replacement-failed", RejectConflict},
		{"too-long-mempool-chain, too many unconfirmed ancestors [limit: 25]", RejectChainLimit},
		{"too-large-cluster", RejectChainLimit},
		{"TRUC-violation, tx 11 (wtxid=22) would have too many ancestors", RejectChainLimit},
		{"TRUC-violation, tx 11 (wtxid=22) would exceed descendant count limit", RejectChainLimit},
		{"TRUC-violation, version=3 child tx 11 (wtxid=22) is too big: 1014 > 1000 virtual bytes", RejectChainLimit},
		{"TRUC-violation, non-version=3 tx 11 (wtxid=22) cannot spend from version=3 tx 33", RejectChainLimit},
		{"TRUC-violation, version=3 tx 11 (wtxid=22) cannot spend from non-version=3 tx 33", RejectChainLimit},
		{"TRUC-violation, version=3 tx 11 (wtxid=22) is too big: 10001 > 10000 virtual bytes", RejectNonstandard},

		// Bitcoin Knots
		{"truc-ancestors-toomany", RejectChainLimit},
		{"truc-descendants-toomany", RejectChainLimit},
		{"truc-child-toobig", RejectChainLimit},
		{"truc-spends-nontruc", RejectChainLimit},
		{"truc-vsize-toobig", RejectNonstandard},
		{"bad-txns-input-immature-depth", RejectImmature},
		{"tokens-olga", RejectNonstandard},
		{"parasite-cat21", RejectNonstandard},

		{"something new", RejectOther},
	} {
		var rejected *RejectedError
		err := Rejection(test.reason)
		if !errors.As(err, &rejected) || rejected.Kind != test.kind || rejected.Reason != test.reason {
			t.Errorf("%q: %v, want %v", test.reason, err, test.kind)
		}
		if errors.Is(err, ErrUnavailable) {
			t.Errorf("%q was classified as an unavailable node", test.reason)
		}
	}
	for _, known := range []string{
		"TX rejected: already have transaction in mempool 11", "transaction already exists in blockchain",
		"txn-already-in-mempool", "txn-already-known", "Transaction outputs already in utxo set",
		"txn-same-nonwitness-data-in-mempool",
	} {
		if err := Rejection(known); err != nil {
			t.Errorf("%q: %v, want nil", known, err)
		}
	}
	if err := Rejection(strings.Repeat("x", 1<<20)); len(err.Error()) > 2*maxReason {
		t.Errorf("a long reason produced a %d-byte error, want it truncated", len(err.Error()))
	}
}

func TestRoutineRejectionsAreNotPermanent(t *testing.T) {
	routine := []RejectKind{
		RejectFee, RejectConflict, RejectMissingInputs, RejectImmature, RejectNotFinal, RejectChainLimit,
	}
	for kind := RejectOther; kind <= RejectChainLimit; kind++ {
		err := &RejectedError{Kind: kind}
		if got, want := err.Permanent(), !slices.Contains(routine, kind); got != want {
			t.Errorf("%v: Permanent = %t, want %t", kind, got, want)
		}
	}
}

func TestOnlyTheTransactionsVersionCountsAsAVersionRejection(t *testing.T) {
	reasons := map[string]bool{
		"version": true,
		"transaction 11 is not standard: transaction version 3 is not in the valid range of 1-2": true,

		"TRUC-violation, version=3 tx 11 (wtxid=22) is too big: 10001 > 10000 virtual bytes": false,
		"non-mandatory-script-verify-flag (Witness version reserved for soft-fork upgrades)": false,
		"transaction 11 is not standard: transaction output 0: payment is dust: 100":         false,
		"unsupported JSON-RPC version": false,
	}
	for reason, want := range reasons {
		if got := (&RejectedError{Reason: reason}).IsAboutVersion(); got != want {
			t.Errorf("%q: IsAboutVersion = %t, want %t", reason, got, want)
		}
	}
}

func TestNames(t *testing.T) {
	for k := RejectOther; k <= RejectChainLimit; k++ {
		if k.String() == "unknown" {
			t.Errorf("reject kind %d has no name", k)
		}
	}
	for k := Unreachable; k <= OldTip; k++ {
		if k.String() == "unknown" {
			t.Errorf("ready kind %d has no name", k)
		}
	}
	if (RejectChainLimit+1).String() != "unknown" || ReadyKind(0).String() != "unknown" {
		t.Error("an invalid kind has a name, want unknown")
	}
}
