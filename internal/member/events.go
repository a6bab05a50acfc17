package member

import (
	"context"
	"fmt"

	"github.com/frostfed/frostfed/internal/member/core"
	"github.com/frostfed/frostfed/modules/approval"
	"github.com/frostfed/frostfed/modules/signer"
	"github.com/frostfed/frostfed/protocols"
	"github.com/frostfed/frostfed/protocols/evidence"
	"github.com/frostfed/frostfed/protocols/module"
	"github.com/frostfed/frostfed/protocols/replica"
)

// handle acts on an event of the core, whose records have been written. Instructions to the member end here, and all
// other events are logged and published.
func (d *Member) handle(event module.Event) {
	switch e := event.(type) {
	case core.RosterChanged:
		d.roster.cards, d.roster.isStale = e.Peers, true
		return
	case signer.Validate:
		d.validations.beginSigning(e)
		return
	case signer.ValidationCancelled:
		d.validations.interrupt(e.Ticket)
		return
	case approval.Validate:
		d.validations.beginSpend(e)
		return
	case approval.ValidationCancelled:
		d.validations.interrupt(e.Ticket)
		return
	case *evidence.Evidence:
		d.saveEvidence(e)
	case replica.Confirmed:
		d.prober.confirm(e.Ticket)
	case replica.Diverged:
		d.fail(fmt.Errorf("%w: slot %d: %w", ErrHalted, e.Slot, replica.ErrDiverged))
	case replica.Halted:
		d.fail(fmt.Errorf("%w: slot %d: %w", ErrHalted, e.Slot, e.Err))
	}
	if !d.isReplaying {
		d.announce(event)
	}
}

// saveEvidence stores a proof of cheating beside the loop, because verifying and writing it can be slow.
func (d *Member) saveEvidence(e *evidence.Evidence) {
	d.wg.Go(func() {
		verdict, err := e.Verify(protocols.VerifyIdentity)
		if err == nil {
			err = d.cfg.SaveEvidence(e, verdict)
		}
		if err != nil {
			d.cfg.Log.Error("cannot save a proof of cheating", "err", err)
			return
		}
		_ = d.do(d.ctx, func(turn) error { // fails only if the member has stopped
			d.announce(verdict)
			return nil
		})
	})
}

// announce logs an event if it has a notice, and publishes it. Only the loop calls announce, because notices name
// members.
func (d *Member) announce(event module.Event) {
	notice := noticeOf(event, d.view.name)
	if notice.Text != "" {
		d.cfg.Log.Log(context.Background(), notice.Level, notice.Text, "event", notice.logName())
	}
	if _, isReleased := event.(replica.Released); !isReleased && !d.core.IsTrusted() {
		d.feed.skip() // Former members may have forged the entry, with any key or payment (R11).
		return
	}
	d.feed.publish(event, notice)
}
