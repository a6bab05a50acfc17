package sim

import (
	"cmp"
	"errors"
	"slices"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/funds/modules/wallet"
	"github.com/frostfed/frostfed/internal/modules/keys"
	"github.com/frostfed/frostfed/internal/protocols/replica"
	"github.com/frostfed/frostfed/protocols/membership"
	"github.com/frostfed/frostfed/protocols/module"
)

// A rollout installs the newest version of one of the product's modules, a few nodes at a time. It takes a step
// whenever the module starts a ceremony or a payment, so the version tends to take effect while one is open.
type rollout struct {
	stream
	world *World

	name          string
	first, newest uint32
	steps         int     // steps left; the last one covers all remaining nodes
	old           []*Node // nodes whose release only supports the versions up to first
	wasBusy       bool    // whether a version took effect during one of the module's ceremonies or payments
}

// planRollouts moves some of a charter's modules back to an older version; see [Config.Upgrades].
func (w *World) planRollouts(modules []membership.ModuleSpec) {
	for i, spec := range modules {
		r := &rollout{stream: w.nextStream("rollout of " + spec.Name), world: w, name: spec.Name, newest: spec.Version}
		if r.newest == 1 || r.chance(4) {
			continue
		}

		r.first = 1 + r.random.Uint32N(r.newest-1)
		r.steps = 1 + r.intN(4)
		r.old = slices.Clone(w.Nodes)
		modules[i].Version = r.first
		w.rollouts = append(w.rollouts, r)
	}
}

// record processes an event from the latest entry.
func (r *rollout) record(event module.Event) {
	w := r.world
	switch event := event.(type) {
	case keys.CeremonyStarted:
		if r.name == keys.Name {
			r.step()
		}
	case wallet.AttemptAdded:
		if r.name == event.Payment.Owner && r.steps > 0 {
			w.Jam(2, bitcoin.PerVByte(10)) // keeps the payment open
			r.step()
		}
	case replica.Upgraded:
		isOpen := func(p *payment) bool { return p.owner == r.name && p.isUnconfirmed() }
		isPaying := w.economy != nil && slices.ContainsFunc(w.economy.audit.payments, isOpen)
		if r.name == event.Name && (isPaying || (r.name == keys.Name && w.ledger.isInCeremony)) {
			r.wasBusy = true
		}
	}
}

func (r *rollout) step() {
	w := r.world
	if r.steps == 0 {
		return
	}

	for _, n := range filter(r.old, func(*Node) bool { return r.chance(r.steps) }) {
		lag := 4 * w.cfg.Latency.Max
		if r.chance(8) {
			lag = 2 * Minute // The operators may upgrade without this node.
		}
		w.After(r.draw(Range{0, lag}), func() { r.install(n, 0) })
	}
	r.steps--
	if r.steps == 0 {
		w.expectUpgrade(r.name, r.newest, 5*Second)
	}
}

// install gives a node the new release, and restarts it after downtime if it's running. In a third of the worlds, one
// release has the newest version of every module.
func (r *rollout) install(n *Node, downtime Time) {
	w := r.world
	if !slices.Contains(r.old, n) {
		return
	}

	for _, other := range filter(w.rollouts, func(other *rollout) bool { return other == r || w.cfg.Seed%3 == 0 }) {
		w.logf("%v gets version %d of %s", n, other.newest, other.name)
		other.old = filter(other.old, func(m *Node) bool { return m != n })
	}
	if n.process != nil {
		n.Stop()
		w.After(downtime, n.Start)
	}
}

// finishRollouts installs the newest release on all remaining nodes. [World.Settle] waits for the upgrades.
func (w *World) finishRollouts() {
	for _, r := range w.rollouts {
		r.steps = min(r.steps, 1)
		r.step()
	}
}

// versionLimits returns the newest version that the node's release supports, for each module where it's out of date.
func (n *Node) versionLimits() map[string]uint32 {
	limits := map[string]uint32{boardName: n.release}
	for _, r := range filter(n.world.rollouts, func(r *rollout) bool { return slices.Contains(r.old, n) }) {
		limits[r.name] = r.first
	}
	return limits
}

// lacks reports whether the running process's release is too old for a version.
func (n *Node) lacks(name string, version uint32) bool {
	return n.process != nil && cmp.Or(n.process.versionLimits[name], version) < version
}

// checkHalt checks that a node only halts at a version that its release doesn't support (spec upgrades-3). If that's
// a version of the product, its operator installs it.
func (n *Node) checkHalt(halted replica.Halted) {
	var lacking *replica.VersionError
	if !errors.As(halted.Err, &lacking) || !n.lacks(lacking.Name, lacking.Version) {
		n.world.failf("S1: %v halted in slot %d: %v", n, halted.Slot, halted.Err)
		return
	}

	n.world.logf("%v has missed version %d of %s", n, lacking.Version, lacking.Name)
	for _, r := range filter(n.world.rollouts, func(r *rollout) bool { return r.name == lacking.Name }) {
		n.after(0, func() { r.install(n, r.outage()) })
	}
}

// expectUpgrade sets the deadline for a module to reach a version that the operators are installing. If a member is
// faulty, absent or still on an old release after patience, they vote to upgrade without it (spec upgrades-2).
func (w *World) expectUpgrade(name string, version uint32, patience Time) {
	isDone := func() bool { return w.ledger.versions[name] == version }
	mayBlock := func(n *Node) bool { return !n.isCorrect() || n.process == nil || n.lacks(name, version) }

	var proposal *Proposal
	var stepIn func()
	stepIn = func() {
		if isDone() || !w.hasAuthor() {
			return
		}
		isPending := proposal != nil && !proposal.IsDone() && !proposal.isLost()
		if !isPending && slices.ContainsFunc(w.Members(), mayBlock) {
			next := replica.ModuleVersion{Name: name, Version: w.ledger.versions[name] + 1}
			proposal = w.Propose(w.Author(), replica.Name, replica.UpgradeProposal(next))
		}
		w.After(Minute, stepIn)
	}

	w.After(patience, stepIn)
	limit := Time(version-w.ledger.versions[name]) * 2 * (logLimit + w.cfg.Operators.Max)
	w.expect("the upgrade of "+name+" takes effect", limit, isDone)
}
