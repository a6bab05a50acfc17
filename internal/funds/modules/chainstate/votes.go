package chainstate

import (
	"errors"
	"slices"

	"github.com/frostfed/frostfed/internal/base/codec"
	"github.com/frostfed/frostfed/protocols/module"
)

// Desired returns this member's fee report, unless the state already has it, and the observations based on this
// member's Bitcoin node.
func (r *Reactor) Desired(local module.Local) (directOps, observations [][]byte) {
	if !local.Committee().Has(local.Self()) {
		return nil, nil
	}

	if report, isDue := r.report(local.Self()); isDue {
		directOps = [][]byte{codec.Write(report.layout)}
	}
	if !r.isNodeUsable() {
		return directOps, nil
	}

	r.trimLookahead()
	for _, o := range slices.Concat(r.rewinds(), r.nextBlocks(), r.currentAnswers()) {
		observations = append(observations, o.encode())
	}
	return directOps, observations
}

// report returns this member's current fee report and whether to submit it to the log.
func (r *Reactor) report(self module.MemberID) (next report, isDue bool) {
	if errors.Is(r.node.err, errNotPolled) {
		return report{}, false
	}

	var last report
	if i, ok := r.state.findReport(self); ok {
		last = r.state.reports[i].report
	}
	next = last // the last report stays valid while the node is down
	next.feeMax = r.cfg.FeeMax
	if r.isNodeUsable() {
		next.relaysTRUC = r.node.RelaysTRUC
		rate := r.node.FeeRate
		if rate != 0 {
			rate = clampRate(rate)
		}
		// The mempool's minimum fee rate drifts constantly, so we only report small changes along with the next block,
		// when the member has to send a command anyway.
		isLarge := max(rate-last.rate, last.rate-rate) > last.rate/8
		if isLarge || r.node.Height > r.state.tip().height {
			next.rate = rate
		}
	}
	return next, next != last
}

// rewinds returns votes to disconnect the blocks that the node has replaced (spec chain-11). The first vote removes all
// of them, and the second removes only the tip. Members can agree on the second even if their nodes fork from the
// state's chain at different heights.
func (r *Reactor) rewinds() []observation {
	fork := r.fork()
	tip := r.state.tip()
	if fork == nil || fork.height == r.state.headers[0].height { // Final blocks are never disconnected.
		return nil
	}

	rewind := observation{kind: kindRewind, tip: tip.hash, filter: r.state.filter, fork: fork.height - 1}
	observations := []observation{rewind}
	if fork.height < tip.height {
		rewind.fork = tip.height - 1
		observations = append(observations, rewind)
	}
	return observations
}

// nextBlocks returns votes for the blocks above the tip (spec chain-2, chain-9): one for a batch of blocks, followed by
// one for just the next block. Whichever is decided first invalidates the other. Members can agree on the single block
// even if their nodes have different tips.
func (r *Reactor) nextBlocks() []observation {
	if r.ahead == nil || len(r.ahead.blocks) == 0 {
		return nil
	}

	next := r.ahead.blocks[0]
	single := observation{kind: kindBlocks, tip: r.ahead.base.hash, filter: r.ahead.version, blocks: next.encoded}
	if len(next.encoded) > maxPayload {
		single.kind = kindPart
		single.block = next.hash
		single.part = len(r.state.partial.partsOf(next.hash))
		rest := next.encoded[min(single.part*maxPayload, len(next.encoded)):]
		single.blocks = rest[:min(len(rest), maxPayload)]
		single.isLast = len(rest) <= maxPayload
		return []observation{single}
	}

	// Votes only add up if they're for exactly the same blocks. The member therefore waits until a batch is full or
	// reaches the node's tip, instead of voting for however many blocks it has filtered so far.
	blocks, _ := r.ahead.batch()
	if len(blocks) == 1 || r.needsBlocks() {
		return []observation{single}
	}

	batch := single
	batch.blocks = nil
	for _, b := range blocks {
		batch.blocks = append(batch.blocks, b.encoded...)
	}
	return []observation{batch, single}
}

// currentAnswers returns the import answers that the state is still waiting for (spec chain-4).
func (r *Reactor) currentAnswers() []observation {
	var current []observation
	for _, answer := range r.answers {
		if _, err := r.state.prepareImportAnswer(answer); err == nil && answer.tip == r.state.tip().hash {
			current = append(current, answer)
		}
	}
	return current
}
