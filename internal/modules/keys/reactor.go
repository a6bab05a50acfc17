package keys

import (
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"

	"github.com/frostfed/frostfed/internal/base/codec"
	"github.com/frostfed/frostfed/protocols"
	"github.com/frostfed/frostfed/protocols/module"
)

// FaultMalformed is the fault kind for a peer message that can't be decoded.
const FaultMalformed = "malformed_message"

// ReactorConfig gives a reactor access to a node's secrets. HostSecret and Sign are called from jobs, so they must be
// safe for concurrent use.
type ReactorConfig struct {
	// HostSecret returns a copy of the node's secret host key.
	HostSecret func() [32]byte

	// Sign signs with the node's identity key.
	Sign func(preimage []byte) ([64]byte, error)

	// Rand is a cryptographically secure source of randomness. It's only needed for keys with skipped members.
	Rand io.Reader

	// Estimate determines the key generation timeouts. It may be nil.
	Estimate protocols.Estimator

	// IsRestored is replica.Replica.IsRestored. It may be nil.
	IsRestored func() bool

	// Reachable returns the peers that this node can reach. It's only used by [Reactor.Progress], and may be nil.
	Reachable func() map[module.MemberID]bool

	// SkipAfter lets tests replace [SkipAfter] for individual members. It may be nil.
	SkipAfter func(module.MemberID) protocols.Time
}

// A Reactor runs key ceremonies for one node and keeps that node's secret shares in memory. It leaves every proposal to
// the operator or the application (spec keys-7, keys-8).
type Reactor struct {
	module.Passive

	state *Module
	cfg   ReactorConfig

	jobs      jobs
	journal   journal
	lostVotes lostVotes

	// shareSets has an entry for each live record while this node is in the committee.
	shareSets map[module.Hash]*future[*shareSet]

	// proofs contains the challenge signatures that aren't in the log yet.
	proofs map[module.Hash][]byte

	// role is this node's state for the ceremony that Advance last saw, or nil if it wasn't involved.
	role *role

	// lastDropped is the highest ceremony number for which Handle dropped a message from each sender. It's read by
	// openGeneration.
	lastDropped map[module.MemberID]uint64

	// changed is true if the result of Desired, Signing or Share may have changed since the last Advance.
	changed bool
}

var _ interface {
	module.Reactor
	module.Service
	module.Signer
} = (*Reactor)(nil)

// A role is this node's local state for one ceremony.
type role struct {
	ceremony  uint64
	committee module.Committee

	// generation is nil once the key record is in the log, or if key generation failed to start.
	generation *generation

	// parts has an entry for each resharing session.
	parts []*part

	// skipAt is when each member that owes a step will be late, and late lists those that already are (spec keys-12).
	// Only watchSteps modifies them. They aren't persisted, so a restart only delays this member's vote.
	skipAt map[module.MemberID]protocols.Time
	late   []module.MemberID

	// reconnectedAt is when a peer last came up during the ceremony, or 0. It's only used in the status.
	reconnectedAt protocols.Time

	// err is a local failure that prevents this node from participating.
	err error
}

// NewReactor returns a node's reactor for the given module.
func NewReactor(state *Module, cfg ReactorConfig) *Reactor {
	if cfg.SkipAfter == nil {
		cfg.SkipAfter = func(module.MemberID) protocols.Time { return SkipAfter }
	}

	return &Reactor{
		state:       state,
		cfg:         cfg,
		jobs:        jobs{running: make(map[string]func(any))},
		journal:     make(journal),
		shareSets:   make(map[module.Hash]*future[*shareSet]),
		proofs:      make(map[module.Hash][]byte),
		lastDropped: make(map[module.MemberID]uint64),
	}
}

// Start loads the records of a key generation that was interrupted by a restart.
func (r *Reactor) Start(records []protocols.Record) error {
	rest, err := r.lostVotes.load(records)
	if err != nil {
		return err
	}
	return r.journal.load(rest)
}

// currentRole returns this node's role in the running ceremony, or nil. The state may have changed since the last
// Advance.
func (r *Reactor) currentRole() *role {
	if c := r.state.running; c != nil && r.role != nil && r.role.ceremony == c.number {
		return r.role
	}
	return nil
}

// currentGeneration returns the key generation that the state is waiting for, or nil.
func (r *Reactor) currentGeneration() *generation {
	if role := r.currentRole(); role != nil && r.state.running.record == noBlob {
		return role.generation
	}
	return nil
}

// Handle processes a message, a change in a peer's reachability, or a job result. Messages that aren't for the running
// ceremony are dropped. That's safe because a node asks their senders to resend them when it joins a ceremony.
func (r *Reactor) Handle(local module.Local, input module.Input) module.Effects {
	var out module.Effects
	g := r.currentGeneration()
	switch input := input.(type) {
	case module.Message:
		var m message
		if !codec.Read(input.Body, m.layout) {
			out.Blame(input.From, FaultMalformed, "")
			return out
		}
		if g != nil && g.context.Number == m.ceremony {
			g.receive(local.Now(), input.From, m.body, &out)
		} else {
			r.lastDropped[input.From] = max(r.lastDropped[input.From], m.ceremony)
		}
	case module.PeerUp:
		if role := r.currentRole(); role != nil {
			role.reconnectedAt = local.Now()
		}
		if g != nil {
			g.peerUp(input.Peer, &out)
		}
	case module.JobDone:
		isOwnJob := r.jobs.finish(input) // all other jobs belong to the dkg machine
		if !isOwnJob && g != nil {
			g.routeMachine(local.Now(), g.machine.Done(input.ID, input.Result), &out)
		}
		r.changed = true
	}
	return out
}

// Advance syncs the reactor with the state. It computes any missing shares and performs this node's ceremony steps.
func (r *Reactor) Advance(local module.Local) (out module.Effects, changed bool, deadline protocols.Time) {
	isRestored := r.cfg.IsRestored != nil && r.cfg.IsRestored()
	r.lostVotes.update(isRestored, r.state.ceremonies, &out)
	r.advanceShares(local, &out)
	maps.DeleteFunc(r.proofs, func(challenge module.Hash, _ []byte) bool {
		return r.state.unprovenKey(local, challenge) == nil
	})
	deadline = r.advanceCeremony(local, &out)

	// The echo records are needed until the key record is in the log or the ceremony is replaced.
	finished := r.state.ceremonies
	if c := r.state.running; c != nil && c.record == noBlob {
		finished--
	}
	r.journal.prune(finished, &out)

	changed = r.changed
	r.changed = false
	return out, changed, deadline
}

func (r *Reactor) advanceCeremony(local module.Local, out *module.Effects) (deadline protocols.Time) {
	c := r.state.running
	if c == nil || (c.indexOf(local.Self()) < 0 && !local.Committee().Has(local.Self())) {
		r.role = nil
		return protocols.Never
	}

	if r.currentRole() == nil {
		r.openRole(local, out)
	}
	for i, s := range c.sessions {
		if i == len(r.role.parts) {
			r.role.parts = append(r.role.parts, &part{ceremony: c.number, index: i})
		}
		if err := r.advancePart(local, s, r.role.parts[i], out); err != nil {
			r.role.err = err
		}
	}

	r.role.generation = r.currentGeneration()
	if r.role.generation == nil {
		return r.watchSteps(local.Now())
	}
	broadcastDue := r.role.generation.advance(local.Now(), out)
	turnDue := r.scheduleSubmission(local, r.role.generation)
	return min(broadcastDue, turnDue, r.watchSteps(local.Now()))
}

// openRole joins the running ceremony.
func (r *Reactor) openRole(local module.Local, out *module.Effects) {
	c := r.state.running
	r.role = &role{ceremony: c.number, committee: local.Committee(), skipAt: make(map[module.MemberID]protocols.Time)}
	if c.record == noBlob {
		r.role.generation, r.role.err = r.openGeneration(local, out)
	}
	r.changed = true
}

// Desired returns this node's direct operations that aren't in the state yet, with the small ones first. The
// observations are the resharing transcripts that this node has computed, and its vote to skip late members.
func (r *Reactor) Desired(local module.Local) (directOps, observations [][]byte) {
	directOps = r.proofOps(local)
	role := r.currentRole()
	if role == nil {
		return directOps, nil
	}

	c := r.state.running
	var large [][]byte
	if g := r.currentGeneration(); g != nil && g.maySubmit && role.committee.Has(local.Self()) {
		large = append(large, directOp{op: opKeyRecord, ceremony: c.number, body: g.machine.Record()}.encode())
	}
	for i, p := range role.parts {
		s := c.sessions[i]
		if dealing, ok := p.dealing.get(); ok && r.state.owesDealing(role.committee, s, local.Self()) {
			large = append(large, dealing)
		}
		if response, ok := p.currentResponse(s); ok && s.transcript == noBlob && response.unproven == nil {
			observations = append(observations, response.observation)
		}
		if encoded := p.responseOp(local, s, c.indexOf(local.Self())); encoded != nil {
			directOps = append(directOps, encoded)
		}
	}
	return slices.Concat(directOps, large), append(observations, r.skipVotes(role)...)
}

// Describe returns a one-line summary of a proposal.
func (r *Reactor) Describe(body []byte) string {
	proposal, err := ParseProposal(body)
	switch {
	case err != nil:
		return "malformed key proposal"
	case proposal.Action == NewKey:
		return "create " + proposal.keygenRequest(0).Describe()
	case strings.HasPrefix(proposal.Name, TreasuryPrefix):
		return fmt.Sprintf("retire key %q and older keys; thefts from them won't trigger a pause", proposal.Name)
	}
	return fmt.Sprintf("retire key %q; later committees won't be able to use it", proposal.Name)
}
