package funds

import (
	"slices"

	"github.com/frostfed/frostfed/internal/base/xslices"
	"github.com/frostfed/frostfed/internal/funds/modules/chainstate"
	"github.com/frostfed/frostfed/internal/funds/modules/treasury"
	"github.com/frostfed/frostfed/internal/funds/modules/wallet"
	"github.com/frostfed/frostfed/internal/funds/pool/poolstate"
	"github.com/frostfed/frostfed/internal/member"
	"github.com/frostfed/frostfed/protocols/module"
)

func (h *hooks) Waits(lc member.LoopContext) []member.Wait {
	waits := h.fetcher.Waits(lc.Local(wallet.Name))
	waits = append(waits, newLoopContext(lc).refundWaits(h.refund)...)
	return xslices.Map(waits, lc.NameWait)
}

func (h *hooks) PendingSteps(lc member.LoopContext, waits []member.Wait) []member.PendingStep {
	var steps []member.PendingStep
	for _, w := range waits {
		step := member.PendingStep{Reason: w.Reason}
		members := w.Members
		switch w.Reason {
		case chainstate.WaitBehind, chainstate.WaitImport:
			members = lc.Core.Replica.MissingVoters(chainstate.Name)
			step.Height, _ = h.b.Chain.Tip()
		case chainstate.WaitNodeBehind, chainstate.WaitFork:
			members = []module.MemberID{lc.Self}
		case chainstate.WaitFees:
			// The wait reason already lists the members.
		default:
			continue
		}

		for _, id := range members {
			step.Member = id
			steps = append(steps, step)
		}
	}
	fallbacks := lc.PendingSigningSteps(poolstate.WaitFallbackPayouts, poolstate.Name)
	return slices.Concat(steps, h.pendingPaymentSteps(lc), fallbacks)
}

// pendingPaymentSteps returns the pending steps of the wallet's signing tasks. Pauses are reported separately, so it
// omits the delays they cause: paused members' steps, or all steps if too few unpaused members remain to sign. Tasks
// that are exempt from pauses keep all their steps.
func (h *hooks) pendingPaymentSteps(lc member.LoopContext) []member.PendingStep {
	tooFew := tooFewUnpaused(lc)
	steps := lc.PendingSigningSteps(wallet.WaitSignature, wallet.Name)
	return slices.DeleteFunc(steps, func(step member.PendingStep) bool {
		_, isPaused := lc.Core.Pauses.Of(step.Member)
		return (tooFew || isPaused) && !h.b.IsExempt(h.b.WalletReactor, module.SigningTask{ID: step.Task})
	})
}

// tooFewUnpaused reports whether so many members are paused that the rest can't sign.
func tooFewUnpaused(lc member.LoopContext) bool {
	isPaused := func(id module.MemberID) bool {
		_, ok := lc.Core.Pauses.Of(id)
		return ok
	}
	c := lc.Core.Replica.Committee()
	return len(c.Members)-xslices.Count(c.Members, isPaused) < c.Threshold()
}

var outages = map[chainstate.Outage]member.Outage{
	chainstate.NoOutage:     member.NoOutage,
	chainstate.NodeBehind:   member.NodeBehind,
	chainstate.NodeUnusable: member.NodeUnusable,
}

func (h *hooks) Outage(lc member.LoopContext, id module.MemberID) member.Outage {
	return outages[h.b.Outages.Of(lc.Local(chainstate.Name), id)]
}

func (h *hooks) Usage(lc member.LoopContext) []member.Usage {
	if !lc.Core.IsTrusted() {
		return nil
	}

	b := h.b
	unconfirmed := make(map[string]int) // keyed by owning module
	most := 0
	for _, p := range b.Wallet.AllUnconfirmed() {
		unconfirmed[p.Owner]++
		most = max(most, unconfirmed[p.Owner])
	}
	inBlock, unpaid := b.Treasury.QuotaUsed(lc.Self)

	var usage []member.Usage
	add := func(bound string, used, limit int) {
		usage = append(usage, member.Usage{Bound: bound, Used: int64(used), Limit: int64(limit)})
	}
	add("unconfirmed_payments", most, wallet.MaxUnconfirmed)
	add("unpaid_addresses", int(unpaid), int(b.Treasury.Quota().Unpaid))
	add("addresses_per_block", int(inBlock), int(b.Treasury.Quota().PerBlock(lc.Core.Replica.Committee())))
	if daily := b.Policy.Limits().Daily; daily > 0 {
		usage = append(usage, member.Usage{Bound: "daily_sat", Used: int64(b.Policy.Used()), Limit: int64(daily)})
	}
	return usage
}

func (*hooks) DescribeDirectOp(c member.Change) string {
	if c.Module == treasury.Name {
		return "reserve a deposit address"
	}
	return ""
}

func (*hooks) PayoutID(c member.Change) string {
	if c.Module != treasury.Name {
		return ""
	}
	proposal, _ := treasury.ParseProposal(c.Body) // A malformed proposal has no payout ID.
	return proposal.PayoutID
}
