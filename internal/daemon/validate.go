package daemon

import (
	"context"
	"runtime/debug"

	"github.com/frostfed/frostfed/modules/signer"
	"github.com/frostfed/frostfed/protocols/module"
)

// A Validator is the application's check of a request to sign. proposer is the name of the member that sent the
// request. Each call has a goroutine of its own, and ctx ends when the verdict is no longer needed.
type Validator func(ctx context.Context, v signer.Validate, proposer string) signer.Verdict

// validations holds a function that interrupts the validator for each ticket that has no verdict yet.
type validations map[signer.Ticket]context.CancelFunc

// validate asks the validator, and gives its verdict to the core.
//
// Nothing waits for the goroutine, so a validator that hangs blocks neither the loop nor Close. The signer bounds the
// number of unanswered tickets, and therefore the number of goroutines.
func (d *Daemon) validate(v signer.Validate) {
	ctx, cancel := context.WithCancel(d.ctx)
	d.tickets[v.Ticket] = cancel
	proposer := d.name(v.Request.Proposer)
	go func() {
		defer cancel()
		// A panic is no judgement of the request, so the validator is asked again. The panic's value stays in the
		// local log, because a reason is sent to the proposer.
		verdict := signer.Verdict{Vote: signer.Later, Reason: "this member's validator has panicked"}
		defer func() {
			if value := recover(); value != nil {
				d.cfg.Log.Error("the validator has panicked",
					"request", v.Request.ID, "panic", value, "stack", string(debug.Stack()))
			}
			d.deliverVerdict(v.Ticket, verdict)
		}()
		verdict = d.cfg.Validator(ctx, v, proposer)
	}()
}

func (d *Daemon) deliverVerdict(ticket signer.Ticket, verdict signer.Verdict) {
	_ = d.do(d.ctx, func(t turn) error { // fails only if the daemon has stopped
		delete(d.tickets, ticket)
		return t.callSigner(func(local module.Local) (module.Effects, error) {
			return t.Signer.Verdict(local, ticket, verdict), nil
		})
	})
}
