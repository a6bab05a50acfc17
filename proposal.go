package frostfed

import "context"

// Propose opens a proposal to one of [Config.Modules], and waits for the decision. It casts no vote: at every member,
// including this member, the module's reactor or the operator answers. Each call is a proposal of its own.
//
// It returns nil if the proposal has taken effect, an error that wraps [ErrRefused] if the members have voted no, and
// the module's error if the module has refused the proposal.
func (m *Member) Propose(ctx context.Context, moduleName string, proposal []byte) error {
	return m.inner.Propose(ctx, moduleName, proposal)
}

// Submit sends a statement from this member to one of [Config.Modules]. It returns the result of the module's Apply
// once the statement is committed to the log.
func (m *Member) Submit(ctx context.Context, moduleName string, statement []byte) error {
	return m.inner.Submit(ctx, moduleName, statement)
}

// View calls read while the member's event loop is paused, so that read can look at the state of [Config.Modules].
// Another member may be a moment ahead or behind. read must be quick, and must not call the member: after a minute the
// member stops. read runs in the caller's goroutine, so a panic in it reaches the caller and leaves the member running.
//
// After [Join] or [Rejoin], View waits until the member has verified the history, which former members could forge.
func (m *Member) View(ctx context.Context, read func()) error {
	return m.ViewUntil(ctx, func() bool { read(); return true })
}

// ViewUntil is like [Member.View], but calls read again whenever the state may have changed, until read returns true.
// Use it to wait until this member has applied a change that another member has made.
func (m *Member) ViewUntil(ctx context.Context, read func() (done bool)) error {
	return m.inner.ViewUntil(ctx, read)
}

// Update is like [Member.View], but change may also give new input to the reactors of [Config.Modules]. The member then
// polls the reactors again for their statements and votes. change must not modify the state of a module.
// Update does not wait for a verified history, so use View to read the state. A panic in change stops the member.
func (m *Member) Update(ctx context.Context, change func()) error { return m.inner.Update(ctx, change) }
