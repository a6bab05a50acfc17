package chainstate

import (
	"cmp"
	"errors"
	"fmt"

	"github.com/frostfed/frostfed/protocols/module"
)

// maxLead is how many blocks a member's node can be ahead of the state before the member stops voting for spends and
// signing them (spec chain-6).
const maxLead = 2

// Wait reasons reported by this module.
const (
	WaitNode       = "bitcoin_node"        // the member's node is unavailable, syncing or has no recent block
	WaitBehind     = "chain_behind"        // the node has blocks that aren't in the state
	WaitNodeBehind = "node_behind"         // the state has blocks that the node doesn't
	WaitFork       = "chain_fork"          // the node replaced blocks that are in the state
	WaitDeepFork   = "deep_reorganization" // the node replaced a final block
	WaitFees       = "fee_reports"         // too few members have reported fees
	WaitImport     = "import"              // members need to look up an output
	WaitFlood      = "dust_flood"          // small payments are being ignored
	WaitRetired    = "retired_key_paid"    // a payer is still using a retired key's address
)

// ErrNotReady is wrapped by errors from [Reactor.Ready].
var ErrNotReady = errors.New("the chain is not up to date")

// Ready returns nil if this member may vote for spends and sign them. Its node must be synced, must have the latest
// final block, must not have replaced any later one, and must be at most two blocks ahead of the state (spec chain-6).
// Otherwise, the error describes the unmet condition.
func (r *Reactor) Ready() error {
	if r.isNodeOnChain() && r.node.Height <= r.state.tip().height+maxLead {
		return nil
	}
	wait, _ := r.nodeWait() // nodeWait covers every way the condition above can fail.
	return fmt.Errorf("%w: waiting until %s", ErrNotReady, wait.Until)
}

// isNodeOnChain reports whether the node is known to follow the state's chain. Below the latest final block, there's no
// hash to compare, so a node that has dropped that block looks the same as one that's behind (spec chain-11).
func (r *Reactor) isNodeOnChain() bool {
	return r.isNodeUsable() && r.fork() == nil && r.node.Height >= r.state.headers[0].height
}

// AtTip reports whether the node is synced and has the same tip as the state.
func (r *Reactor) AtTip() bool { return r.isNodeUsable() && r.node.Hash == r.state.tip().hash }

// LacksBlocks reports whether the node is unusable or is missing a block that's in the state. Being ahead doesn't
// count.
func (r *Reactor) LacksBlocks() bool {
	return !r.isNodeUsable() || r.fork() != nil || r.node.Height < r.state.tip().height
}

// NodeStatus returns the node's response to the last poll.
func (r *Reactor) NodeStatus() (NodeStatus, error) { return r.node.NodeStatus, r.node.err }

// nodeWait explains why the node and the state have different tips. It returns false if they match.
func (r *Reactor) nodeWait() (module.Wait, bool) {
	wait := func(reason, format string, args ...any) (module.Wait, bool) {
		return module.Wait{Reason: reason, Until: fmt.Sprintf(format, args...), IsAlarm: reason == WaitDeepFork}, true
	}
	tip := r.state.tip()
	fork := r.fork()
	switch {
	case r.node.err != nil:
		return wait(WaitNode, "this member's Bitcoin node is available: %v", r.node.err)
	case !r.node.Synced:
		progress := cmp.Or(r.node.Progress, fmt.Sprintf("it is at block %d", r.node.Height))
		return wait(WaitNode, "this member's Bitcoin node is ready: %s", progress)
	case fork != nil && fork.height == r.state.headers[0].height:
		return wait(WaitDeepFork, "this member's Bitcoin node has final block %v at height %d again",
			fork.hash, fork.height)
	case fork != nil:
		return wait(WaitFork, "enough members' Bitcoin nodes agree on block %d, which this member's node replaced",
			fork.height)
	case r.node.Height > tip.height && r.jobErr != nil:
		return wait(WaitNode, "this member's Bitcoin node returns the next block: %v", r.jobErr)
	case r.node.Height > tip.height:
		return wait(WaitBehind, "enough members have read block %d; this member's Bitcoin node is at block %d",
			tip.height+1, r.node.Height)
	case r.node.Hash != tip.hash:
		return wait(WaitNodeBehind, "this member's Bitcoin node has block %d; it is at block %d",
			tip.height, r.node.Height)
	}
	return module.Wait{}, false
}

// Waits explains why the state's tip differs from the node's, why there's no fee rate, which imports are pending, and
// whether small payments are being ignored (spec chain-12).
func (r *Reactor) Waits(local module.Local) []module.Wait {
	var waits []module.Wait
	if wait, ok := r.nodeWait(); ok {
		waits = append(waits, wait)
	}

	committee := local.Committee()
	if !r.state.HasFeeRate() {
		wait := module.Wait{Reason: WaitFees, Until: fmt.Sprintf("%d members report fees", committee.Threshold())}
		for _, member := range committee.Members {
			if _, hasReported := r.state.findReport(member); !hasReported {
				wait.Members = append(wait.Members, member)
			}
		}
		waits = append(waits, wait)
	}

	if len(r.state.imports) > 0 {
		until := fmt.Sprintf("%d members look up output %v at block %d",
			committee.Threshold(), r.state.imports[0].outPoint, r.state.tip().height)
		if r.jobErr != nil && r.AtTip() {
			until += fmt.Sprintf("; this member's lookup failed: %v", r.jobErr)
		}
		waits = append(waits, module.Wait{Reason: WaitImport, Until: until})
	}

	if minimum := r.state.MinValue(); minimum > DustLimit {
		until := fmt.Sprintf("sweeps leave fewer than %d of the %d tracked outputs; payments below %v must be imported",
			floodStart, r.state.outputs.Len(), minimum)
		waits = append(waits, module.Wait{Reason: WaitFlood, Until: until})
	}
	return append(waits, r.state.retiredWaits()...)
}
