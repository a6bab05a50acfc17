package member

import (
	"context"

	"github.com/btcsuite/btcd/chainhash/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/member/core"
	"github.com/frostfed/frostfed/protocols"
	"github.com/frostfed/frostfed/protocols/module"
	"github.com/frostfed/frostfed/protocols/replica"
)

// An Extension is the part of a member that holds bitcoin. Package funds has the only one. The loop calls all methods
// but Attach and Close.
type Extension interface {
	// Attach is called first, before the core exists.
	Attach(*Member) core.Extension
	Close() error

	// Save runs before the records of a batch are written, and so before its messages leave.
	Save([]module.Event) error

	// Handle returns true for an instruction, which is then not published.
	Handle(module.Event) bool

	// Spend returns the policy's view of a change. id is 0 unless the change is an open proposal.
	Spend(c Change, id module.ProposalID, author module.MemberID) Spend

	// The other methods only change what people see.
	Describe(module.Event) Notice
	Preview(moduleName string) *Preview
	Facts() Facts
	Waits(Turn) []Wait
	Debts(Turn, []Wait) []Debt
	Usage(Turn) []Usage
}

// A Spend is the policy's view of a change.
type Spend struct {
	IsSpend, IsHeld, NeedsOperator bool
	Wait                           module.Wait
	Fee                            bitcoin.Sat
	Limit                          error // the limit that the change exceeds by itself
}

// Facts are the fields about money that the status and the previews still have.
type Facts struct {
	Network    bitcoin.Network
	Height     bitcoin.Height
	Block      chainhash.Hash
	HasBonds   bool
	FinePoints uint16
}

type noExtension struct{}

func (noExtension) Attach(*Member) core.Extension                          { return nil }
func (noExtension) Close() error                                           { return nil }
func (noExtension) Save([]module.Event) error                              { return nil }
func (noExtension) Handle(module.Event) bool                               { return false }
func (noExtension) Spend(Change, module.ProposalID, module.MemberID) Spend { return Spend{} }
func (noExtension) Describe(module.Event) Notice                           { return Notice{} }
func (noExtension) Preview(string) *Preview                                { return nil }
func (noExtension) Facts() Facts                                           { return Facts{} }
func (noExtension) Waits(Turn) []Wait                                      { return nil }
func (noExtension) Debts(Turn, []Wait) []Debt                              { return nil }
func (noExtension) Usage(Turn) []Usage                                     { return nil }

// The rest of this file is all that an extension needs of the loop. The real change renames instead of wrapping.

type Turn = turn
type Loop struct{ *Member }

const PanicReason = panicReason

var UnknownOutcome, WithWaits = unknownOutcome, withWaits

func (t turn) Now() protocols.Time            { return t.now }
func (t turn) Self() module.MemberID          { return t.self }
func (t turn) Events() []module.Event         { return t.events }
func (t turn) Effects() *core.Effects         { return t.effects }
func (t turn) Local(name string) module.Local { return t.local(name) }
func (t turn) NameWait(w module.Wait) Wait    { return t.nameWait(w) }

func (l Loop) Core() *core.Core               { return l.core }
func (l Loop) Context() context.Context       { return l.ctx }
func (l Loop) BondKey() [33]byte              { return l.cfg.Core.Keys.Bond.Public() }
func (l Loop) Name(id module.MemberID) string { return l.view.name(id) }
func (l Loop) Explain(err error) error        { return l.explain(err) }
func (l Loop) Interrupt(ticket any)           { l.validations.interrupt(ticket) }

func (l Loop) AwaitSeat(ctx context.Context) error { return l.awaitMember(ctx, view.isSeated) }

func (l Loop) Await(ctx context.Context, step func(Turn) (bool, error)) error {
	return l.await(ctx, step)
}

func (l Loop) Decide(ctx context.Context, name string, body []byte) error {
	return l.decide(ctx, name, body)
}

func (l Loop) Validate(
	ticket, request any, ask func(context.Context) string, name string, f func(module.Local) (module.Effects, error),
) {
	l.validations.run(ticket, request, ask, name, f)
}

// SubmitUntil submits a statement, unless isDone ends the call first.
func (l Loop) SubmitUntil(
	ctx context.Context, name string, statement []byte, isDone func(t Turn, isSent bool) (bool, error),
) error {
	a := &act{start: func(t turn) (replica.Ticket, error) { return t.Replica.Submit(t.now, name, statement) }}
	return l.perform(ctx, a, func(t turn) (bool, error) {
		if done, err := isDone(t, a.ticket != 0); done {
			return true, err
		}
		return a.step(t)
	})
}
