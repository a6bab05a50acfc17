package doctor

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/btcsuite/btcd/wire/v2"

	pb "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/bitcoin/chain"
	"github.com/frostfed/frostfed/cmd/node/internal/daemon"
	"github.com/frostfed/frostfed/internal/member"
)

// checkBitcoin queries the configured Bitcoin node.
func (dc *doctorContext) checkBitcoin(ctx context.Context) []Check {
	const name = "bitcoin node"
	signingOnly := dc.charter != nil && !daemon.HoldsBitcoin(dc.charter.Modules)
	hasNoNetwork := dc.config != nil && dc.config.Network == ""
	if signingOnly || hasNoNetwork {
		return nil
	}
	if dc.config == nil {
		return []Check{skipped(name, noConfig)}
	}

	backend, err := daemon.OpenChain(*dc.config)
	if err != nil {
		return failed(name, err, daemon.ChainAdvice(err))
	}
	defer backend.Close()

	if err := backend.Ready(ctx); err != nil {
		return []Check{problem(name, oneLine(err), daemon.ChainAdvice(err))}
	}
	tip, err := backend.Tip(ctx)
	if err != nil {
		return []Check{problem(name, oneLine(err), daemon.ChainAdvice(err))}
	}

	policy, err := backend.RelayPolicy(ctx, feeTarget)
	if err != nil {
		return []Check{problem(name, oneLine(err), daemon.ChainAdvice(err))}
	}
	var wallet *pb.WalletStatus
	if dc.status != nil {
		wallet, _ = dc.Member.GetWalletStatus(ctx, &pb.GetWalletStatusRequest{}) // ratePinning handles nil
	}

	checks := []Check{
		rateTip(tip, policy, dc.config.Network == "regtest"),
		rateEstimate(policy),
		ratePinning(policy, wallet),
	}
	if slices.Contains(dc.config.Policy.Allow, member.AllowBatch) {
		checks = append(checks, checkFilters(ctx, backend))
	}
	return checks
}

// rateTip reports the node's height without calling it synced, because a stuck node can look synced for hours.
func rateTip(tip chain.BlockID, policy chain.RelayPolicy, isRegtest bool) Check {
	const name = "bitcoin node"
	switch {
	case !policy.HasNoPeers:
		return ok(name, "at block %d", tip.Height)
	case isRegtest: // a single node is normal
		return ok(name, "at block %d, with no peers", tip.Height)
	}
	return warning(name, fmt.Sprintf("at block %d, with no peers to get new blocks from", tip.Height),
		"check the Bitcoin node's network connection and its connect and proxy settings")
}

// feeTarget is the confirmation target, in blocks, that members use for fee estimates (spec chain-5).
const feeTarget = 3

func rateEstimate(policy chain.RelayPolicy) Check {
	const name = "fee estimate"
	if policy.FeeRate == 0 {
		return warning(name, "not available; if too many nodes have no estimate, payments will only offer 1 sat/vB",
			"run the node without blocksonly and wait a few hours, though a quiet test network may never have one; "+
				"use 'frostfed payout bump ID --fee-rate RATE' if a payout is stuck")
	}
	return ok(name, "the node estimates %v", policy.FeeRate)
}

// ratePinning checks that enough Bitcoin nodes enforce TRUC (BIP 431). Without it, a payee can block fee bumps for a
// payment (spec chain-7). wallet is nil if the daemon didn't respond.
func ratePinning(policy chain.RelayPolicy, wallet *pb.WalletStatus) Check {
	const name = "pinning"
	const node = "Bitcoin Core 28 or later, or Knots with corepolicy=1"

	// Members report TRUC support along with their fee rates, so UsesTruc is meaningless until there's a rate.
	isKnown := wallet.GetFeeRateSatPerKvb() != 0
	switch {
	case isKnown && !wallet.UsesTruc:
		return warning(name,
			"too few members' nodes enforce TRUC, so a payee can delay a payment, and no order is held for a batch",
			"more than a third of the operators must run "+node)
	case !policy.EnforcesTRUC:
		return warning(name, "this node doesn't enforce TRUC, which prevents payees from delaying payments",
			"run "+node)
	case !isKnown:
		return skipped(name, "this node enforces TRUC, but the other members' support is unknown")
	}
	return ok(name, "enough members' nodes enforce TRUC")
}

// checkFilters tests a payment to a valid address that Knots mistakes for token data, since no RPC reports corepolicy.
// Nodes check a transaction's outputs before they notice that its input doesn't exist.
func checkFilters(ctx context.Context, backend chain.Backend) Check {
	const name = "address filters"
	probe := wire.NewMsgTx(2)
	probe.AddTxIn(wire.NewTxIn(&wire.OutPoint{Hash: [32]byte{1}}, nil, nil))
	probe.AddTxOut(wire.NewTxOut(100_000, append([]byte("\x00\x20\x00\x1estamp:"), make([]byte, 24)...)))

	answer := backend.Test(ctx, probe)
	switch rejected, isRejected := errors.AsType[*chain.RejectedError](answer); {
	case isRejected && rejected.Kind == chain.RejectMissingInputs:
		return ok(name, "the node doesn't use Knots' token filter")
	case isRejected && rejected.Kind == chain.RejectNonstandard:
		return warning(name, "the node refuses a valid address ("+rejected.Reason+"), so one payee can block a batch",
			"for Knots, set corepolicy=1 in bitcoin.conf, remove stricter settings like rejecttokens, and restart it")
	}
	return skipped(name, fmt.Sprint("the node's answer was inconclusive: ", answer))
}
