package module

// An Automatic is a Module whose proposals operators can neither open nor vote on (R13). Its reactor, a [Proposer],
// opens them, and only [Reactor.Review] approves them. They appear in no list and cause no event.
type Automatic interface {
	// Automatic only marks the module. It is never called.
	Automatic()
}

// A Proposer is the Reactor of an [Automatic] module.
type Proposer interface {
	// Proposing returns the proposals that this member should have open now. The driver opens those that are missing
	// and pass Module.Check, even if they have ended before, and withdraws all others.
	Proposing(local Local) []OwnProposal
}

// An OwnProposal is a proposal that a [Proposer] wants to have open.
type OwnProposal struct {
	// Key identifies the proposal across restarts. The body and the deadline of a key never change.
	Key Hash

	Body     []byte
	Deadline int64 // in Unix milliseconds, or 0
}
