package sim

import (
	"slices"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/funds/modules/chainstate"
)

// Deadlines for funds, in fair blocks; see economy.isFair.
const (
	// readingLimit is the deadline for the state to reach the chain tip.
	readingLimit = 3

	// confirmationLimit is the deadline for a started payment to confirm, whatever its payees do.
	confirmationLimit = 16

	// paymentLimit is the deadline for work that may first need a deep deposit and the change from two earlier
	// payments.
	paymentLimit = chainstate.SafeDepth + 3*confirmationLimit
)

// unfairLimit is the total number of blocks, fair or not, after which a requirement fails. It keeps excuses from
// lasting forever.
const unfairLimit = 500

// A requirement is something the federation must achieve on chain within a number of fair blocks. Unlike a goal, it can
// be undone by a reorg, and must then be met again.
type requirement struct {
	what  string
	limit int
	holds func() bool

	// isExcused, if set, reports whether a rule currently prevents progress. Such blocks only count toward unfairLimit.
	isExcused func() bool

	// ignoresPauses is true if pauses and limits don't excuse a delay. isStanding is true if the requirement never
	// ends.
	ignoresPauses, isStanding bool

	// waited counts fair blocks since the requirement was last seen to be met. blocks includes unfair ones too.
	waited, blocks int

	// owedAt is the last height at which it wasn't met.
	owedAt bitcoin.Height
}

type requirements struct {
	open []*requirement

	// disturbedAt is the last time a Bitcoin node was failing or the chain jumped.
	disturbedAt Time

	// isSuspended is true while no block counts against a deadline. PlayOutages sets it, and payDebts clears it.
	isSuspended bool
}

// require adds a requirement. It ends once it has been met for so long that a reorg can't undo it.
func (e *economy) require(what string, limit int, holds func() bool) *requirement {
	r := &requirement{what: what, limit: limit, holds: holds, owedAt: e.market.Height()}
	e.requirements.open = append(e.requirements.open, r)
	return r
}

// restart resets the deadline of every requirement.
func (rs *requirements) restart() {
	for _, r := range rs.open {
		r.waited = 0
	}
}

// owed returns the unmet requirements.
func (e *economy) owed() []*requirement {
	return filter(e.requirements.open, func(r *requirement) bool { return !r.holds() })
}

// checkRequirements counts the next block against each unmet requirement, and reports whether there are any.
func (e *economy) checkRequirements() bool {
	owed := e.owed()
	height := e.market.Height()
	isFair := len(owed) > 0 && e.isFair()
	isHeld := isFair && (len(e.clients.pausing) > 0 || e.hasPolicyAlert())

	for _, r := range e.requirements.open {
		if !slices.Contains(owed, r) {
			r.waited = 0
			r.blocks = 0
			continue
		}

		r.owedAt = height
		if e.requirements.isSuspended {
			continue
		}

		isExcused := r.isExcused != nil && r.isExcused()
		if isFair && !isExcused && (r.ignoresPauses || !isHeld) {
			r.waited++
		}
		if r.waited > r.limit && e.world.hasOnlyFaultyRoutes() {
			e.world.addDirectLinks()
		}
		if r.waited > r.limit {
			e.world.failf("liveness: after %d fair blocks, still waiting until %s", r.limit, r.what)
		}

		r.blocks++
		if r.blocks > unfairLimit {
			e.world.failf("liveness: after %d blocks, still waiting until %s", unfairLimit, r.what)
		}
	}

	e.requirements.open = slices.DeleteFunc(e.requirements.open, func(r *requirement) bool {
		return !r.isStanding && height > r.owedAt+2*chainstate.FinalDepth
	})
	return len(owed) > 0
}

// isFair reports whether the next block counts against the federation. It does unless:
//
//   - the network or an honest member's Bitcoin node was disturbed since the last block;
//   - the block requires a higher fee rate than honest members estimated, or the estimates exceed fee_max;
//   - payments are waiting out a spike (spec wallet-13);
//   - a reorg has conflicted a payment, and the conflict isn't final yet.
//
// Nothing that the faulty members do in the log, in signing or in the mempool makes a block unfair.
func (e *economy) isFair() bool {
	w := e.world
	disturbedAt := max(w.goals.calmSince, e.requirements.disturbedAt)
	if w.Now()-disturbedAt < blockInterval {
		return false
	}

	clearing := e.market.Fees().Clearing
	if max(clearing, e.audit.highRate) > chainstate.DefaultFeeMax || e.audit.isSpike() {
		return false
	}
	return clearing <= max(e.audit.lowRate, e.market.Fees().Floor) && e.audit.blocksToFinality() == 0
}
