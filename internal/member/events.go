package member

import (
	"context"
	"fmt"

	"github.com/frostfed/frostfed/internal/member/core"
	"github.com/frostfed/frostfed/internal/modules/signer"
	"github.com/frostfed/frostfed/protocols"
	"github.com/frostfed/frostfed/protocols/evidence"
	"github.com/frostfed/frostfed/protocols/module"
	"github.com/frostfed/frostfed/protocols/replica"
)

// handle acts on an event of the core, whose records have been written. Instructions to the member end here, and all
// other events are logged and published.
func (m *Member) handle(event module.Event) {
	isInstruction := m.view.ext.Handle(Turn{view: m.view, Now: m.now(), Effects: &m.batch}, event)
	if isInstruction {
		return
	}

	switch e := event.(type) {
	case core.RosterChanged:
		m.roster.cards = e.Peers
		m.roster.isStale = true
		return
	case signer.Validate:
		m.startValidation(e)
		return
	case signer.ValidationCancelled:
		m.InterruptValidator(Ticket{Module: signer.Name, Number: uint64(e.Ticket)})
		return
	case signer.Finished:
		m.SigningMetrics.countOutcome(m.view, e.Status)
	case *evidence.Evidence:
		m.saveEvidence(e)
	case replica.Applied:
		m.prober.applied = m.now()
	case replica.Confirmed:
		m.prober.confirm(e.Ticket)
		if e.Ticket == m.lastRevocable {
			m.lastRevocable = 0
		}
	case replica.Diverged:
		m.fail(m.blameIssuer(fmt.Errorf("%w: slot %d: %w", ErrHalted, e.Slot, replica.ErrDiverged)))
	case replica.Halted:
		m.fail(fmt.Errorf("%w: slot %d: %w", ErrHalted, e.Slot, e.Err))
	}

	if !m.isReplaying {
		m.announce(event)
	}
}

// saveEvidence stores a proof of cheating beside the loop, because verifying and writing it can be slow.
func (m *Member) saveEvidence(e *evidence.Evidence) {
	m.wg.Go(func() {
		verdict, err := e.Verify(protocols.VerifyIdentity)
		if err == nil {
			err = m.cfg.SaveEvidence(e, verdict)
		}
		if err != nil {
			m.cfg.Log.Error("cannot save a proof of cheating", "err", err)
			m.SetProblem("the operator repairs evidence/, which lacks a proof of cheating, and restarts", err)
			return
		}

		_ = m.do(m.ctx, func(Turn) error { // fails only if the member has stopped
			m.announce(verdict)
			return nil
		})
	})
}

// announce logs an event if it has a notice, and publishes it. Only the loop calls announce, because notices name
// members.
func (m *Member) announce(event module.Event) {
	notice := noticeOf(event, m.view.Name)
	if notice.Text == "" {
		notice = m.view.ext.Describe(event)
	}

	if asked, ok := event.(signer.Asked); ok {
		// A proposer can cause these events at will, so they go to the rate-limited log.
		m.limitedLog.Info("a request to sign waits for the operator", "event", notice.Type,
			"member", m.view.Name(asked.Status.Proposer), "key", asked.Status.Key, "request", asked.Status.ID.String())
	} else if notice.Text != "" {
		m.cfg.Log.Log(context.Background(), notice.Level, notice.Text, "event", notice.Type)
	}

	if _, isReleased := event.(replica.Released); !isReleased && !m.core.IsTrusted() {
		m.feed.skip() // Former members may have forged the entry, with any key or payment (R11).
		return
	}
	m.feed.publish(event, notice)
	if gone, ok := m.view.spareGoneFrom(event); ok {
		m.announce(gone)
	}
}
