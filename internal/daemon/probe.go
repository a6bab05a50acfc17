package daemon

import (
	"context"

	"github.com/frostfed/frostfed/protocols/membership"
	"github.com/frostfed/frostfed/protocols/replica"
)

// Probe returns when the log has taken a statement that this member submitted after the call began. That shows that t
// members vote, which connections alone do not: a peer can be connected and abstain.
//
// Calls share statements, and only one is under way, so a log that stands still does not make the queue of acts grow.
func (d *Daemon) Probe(ctx context.Context) error {
	var earlier, awaited replica.Ticket
	isFirstTurn := true
	return d.await(ctx, func(t turn) (done bool, err error) {
		if isFirstTurn {
			earlier, isFirstTurn = d.probe, false
		}
		if c, ok := confirmationOf(t, awaited); ok && c.Err == nil {
			return true, nil
		}
		if !t.Replica.Committee().Has(d.self) {
			return true, ErrNotMember
		}
		if d.probe == 0 {
			d.probe, err = t.Replica.Submit(t.now, membership.Name, membership.ProbeStatement())
		}
		if d.probe != earlier {
			awaited = d.probe
		}
		return false, err
	})
}
