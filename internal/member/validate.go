package member

import (
	"context"
	"runtime/debug"
	"sync/atomic"

	"github.com/frostfed/frostfed/modules/signer"
	"github.com/frostfed/frostfed/protocols/module"
)

// A Validator is the application's check of a request to sign. proposer is the name of the member that sent the
// request. Each call has a goroutine of its own, and ctx ends when the verdict is no longer needed.
type Validator func(ctx context.Context, v signer.Validate, proposer string) signer.Verdict

// validations runs the validators beside the loop. Only the loop calls its methods.
type validations struct {
	m *Member

	// cancels holds a function that interrupts the validator for each request that has no verdict yet. Each key is a
	// signer.Ticket or an approval.Ticket.
	cancels map[any]context.CancelFunc

	// hasFailed is written after each call of a validator that has panicked or was not interrupted.
	hasFailed *atomic.Bool
}

func (vs validations) interrupt(ticket any) {
	if cancel := vs.cancels[ticket]; cancel != nil {
		cancel()
	}
}

// A panic is not a verdict on the request, so the validator is asked again. The panic's value stays in the local log,
// because a reason may be sent to the proposer.
const panicReason = "this member's validator has panicked"

// FailedReason is the reason with which a validator postpones its verdict because the program behind it has failed.
const FailedReason = "the validator has failed"

// beginSigning asks the validator about a request to sign, and gives its verdict to the core.
func (vs validations) beginSigning(v signer.Validate) {
	proposer, verdict := vs.m.view.name(v.Request.Proposer), signer.Verdict{Vote: signer.Later, Reason: panicReason}
	ask := func(ctx context.Context) string {
		record := lineOf(v, proposer) // first, because the validator may change the payload
		verdict = vs.m.validate(ctx, v, proposer)
		if verdict.Vote == signer.Approve && !vs.m.recordApproval(record) {
			verdict = signer.Verdict{Vote: signer.Later, Reason: unrecordedReason}
		}
		return verdict.Reason
	}
	vs.run(v.Ticket, v.Request.ID, ask, signer.Name, func(local module.Local) (module.Effects, error) {
		return vs.m.core.Signer.Verdict(local, v.Ticket, verdict), nil
	})
}

// run calls ask beside the loop, and then has the loop call deliver for the reactor of a module.
//
// Nothing waits for the goroutine, so a validator that hangs blocks neither the loop nor Close. The reactors bound the
// number of unanswered tickets, and therefore the number of goroutines.
func (vs validations) run(
	ticket, request any, ask func(context.Context) (reason string),
	moduleName string, deliver func(module.Local) (module.Effects, error),
) {
	ctx, cancel := context.WithCancel(vs.m.ctx)
	vs.cancels[ticket] = cancel
	go func() {
		defer cancel()
		defer func() {
			if value := recover(); value != nil {
				vs.hasFailed.Store(true)
				vs.m.cfg.Log.Error("the validator has panicked",
					"request", request, "panic", value, "stack", string(debug.Stack()))
			}
			_ = vs.m.do(vs.m.ctx, func(t turn) error { // fails only if the member has stopped
				delete(vs.cancels, ticket)
				effects, err := t.Call(t.now, moduleName, deliver)
				t.effects.Append(effects)
				return err
			})
		}()
		if reason := ask(ctx); ctx.Err() == nil {
			vs.hasFailed.Store(reason == FailedReason)
		}
	}()
}
