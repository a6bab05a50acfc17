package module

import "github.com/frostfed/frostfed/protocols"

// An Automatic is a Module whose proposals operators can't open or vote on (spec replica-13). They're opened by its
// reactor, which is a [Proposer], and only [Reactor.Review] can approve them. They aren't listed and don't emit events.
type Automatic interface {
	// Automatic is a marker method. It's never called.
	Automatic()
}

// A Proposer is the Reactor of an [Automatic] module.
type Proposer interface {
	// Proposing returns the proposals this member should currently have open. The driver opens any that are missing and
	// pass Module.Check, even if they previously ended, and withdraws the member's other proposals in this module.
	Proposing(local Local) []OwnProposal
}

// An OwnProposal is a proposal that a [Proposer] wants to have open.
type OwnProposal struct {
	// Key identifies the proposal across restarts. A given key always has the same body and deadline.
	Key Hash

	Body     []byte
	Deadline protocols.UnixMilli // 0 for no deadline
}
