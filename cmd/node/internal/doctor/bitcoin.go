package doctor

import (
	"context"
	"fmt"

	pb "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/bitcoin/chain"
	"github.com/frostfed/frostfed/cmd/node/internal/daemon"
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

	return []Check{
		rateTip(tip, policy, dc.config.Network == "regtest"),
		rateEstimate(policy),
		ratePinning(policy, wallet),
	}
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
	const node = "Bitcoin Core 28 or later, or Knots with mempooltruc=enforce"

	// Members report TRUC support along with their fee rates, so UsesTruc is meaningless until there's a rate.
	isKnown := wallet.GetFeeRateSatPerKvb() != 0
	switch {
	case isKnown && !wallet.UsesTruc:
		return warning(name, "too few members' nodes enforce TRUC, so a payee can delay a payment",
			"more than a third of the operators must run "+node)
	case !policy.EnforcesTRUC:
		return warning(name, "this node doesn't enforce TRUC, which prevents payees from delaying payments",
			"run "+node)
	case !isKnown:
		return skipped(name, "this node enforces TRUC, but the other members' support is unknown")
	}
	return ok(name, "enough members' nodes enforce TRUC")
}
