package daemon

import (
	"fmt"

	"github.com/frostfed/frostfed/internal/core"
	"github.com/frostfed/frostfed/modules/approval"
	"github.com/frostfed/frostfed/modules/chain"
	"github.com/frostfed/frostfed/modules/keys"
	"github.com/frostfed/frostfed/modules/signer"
	"github.com/frostfed/frostfed/modules/treasury"
	"github.com/frostfed/frostfed/modules/wallet"
	"github.com/frostfed/frostfed/protocols"
	"github.com/frostfed/frostfed/protocols/agree"
	"github.com/frostfed/frostfed/protocols/evidence"
	"github.com/frostfed/frostfed/protocols/membership"
	"github.com/frostfed/frostfed/protocols/module"
	"github.com/frostfed/frostfed/protocols/replica"
)

// handle acts on an event of the core, whose records have been written. Instructions to the daemon end here, and all
// other events are logged and published.
func (d *Daemon) handle(event module.Event) {
	switch e := event.(type) {
	case core.RosterChanged:
		d.roster.cards, d.roster.isStale = e.Peers, true
		return
	case signer.Validate:
		d.validate(e)
		return
	case signer.ValidationCancelled:
		d.tickets.interrupt(e.Ticket)
		return
	case approval.Validate:
		d.validateSpend(e)
		return
	case approval.ValidationCancelled:
		d.tickets.interrupt(e.Ticket)
		return
	case *evidence.Evidence:
		d.saveEvidence(e)
	case replica.Confirmed:
		if e.Ticket == d.probe {
			d.probe = 0
		}
	case replica.Diverged:
		d.fail(fmt.Errorf("%w: slot %d: %w", ErrHalted, e.Slot, replica.ErrDiverged))
	case replica.Halted:
		d.fail(fmt.Errorf("%w: slot %d: %w", ErrHalted, e.Slot, e.Err))
	}
	if !d.isReplaying {
		d.log(event)
		d.feed.publish(event)
	}
}

// saveEvidence stores a proof of cheating beside the loop, because verifying and writing it can be slow.
func (d *Daemon) saveEvidence(e *evidence.Evidence) {
	d.wg.Go(func() {
		verdict, err := e.Verify(protocols.VerifyIdentity)
		if err == nil {
			err = d.cfg.SaveEvidence(e, verdict)
		}
		if err != nil {
			d.cfg.Log.Error("cannot save a proof of cheating", "err", err)
			return
		}
		d.feed.publish(verdict)
	})
}

// log writes a line for the events that matter to an operator. Errors need a person.
func (d *Daemon) log(event module.Event) {
	log := d.cfg.Log
	switch e := event.(type) {
	case replica.Opened:
		log.Debug("a proposal is open", "proposal", e.ID, "module", e.Module, "author", d.name(e.Author))
	case replica.Ended:
		log.Debug("a proposal has ended", "proposal", e.ID, "outcome", e.Outcome, "err", e.Err)
	case replica.Skipped:
		log.Debug("the log has skipped operations", "author", d.name(e.Author), "count", e.Count, "err", e.Err)
	case replica.Switched:
		log.Info("a new committee has taken over", "committee", e.Committee.Number,
			"members", d.names(e.Committee.Members), "threshold", e.Committee.Threshold())
	case replica.Upgraded:
		log.Info("a new version is in force", "module", e.Name, "version", e.Version)
	case replica.Gap:
		log.Info("caught up from a snapshot, so some events are missing", "from", e.From, "to", e.To)
	case replica.Released:
		log.Info("this member has departed and may be switched off")
	case replica.Failed:
		log.Error("cannot submit to the log", "err", e.Err)
	case agree.Older:
		if e.Copied {
			log.Error("a second process has voted with this member's identity, so the member abstains", "slot", e.Slot)
		} else {
			log.Warn("the database is older than a vote that a peer holds, so the member abstains", "slot", e.Slot)
		}
	case agree.Forked:
		log.Error("the log has forked, so more than f members are faulty")
	case membership.Admitted:
		log.Info("an applicant was admitted", "name", e.Card.Name)
	case membership.Dropped:
		log.Warn("an applicant was dropped", "name", e.Card.Name, "cause", e.Cause)
	case membership.Departing:
		log.Warn("a member departs", "name", e.Card.Name, "cause", e.Cause)
	case membership.DepartureWaiting:
		log.Error("a member should depart, but fewer than four would remain; replace or remove it",
			"name", e.Card.Name, "cause", e.Cause)
	case membership.ProofRefused:
		log.Error("a node has submitted a false proof of cheating; consider removing it",
			"name", e.Sender.Name, "err", e.Err)
	case membership.Overdue:
		log.Warn("a node is overdue", "name", e.Card.Name, "reason", e.Reason)
	case keys.CeremonyStarted:
		log.Info("generating a key", "key", e.Key.Name, "ceremony", e.Number, "inherited", e.Inherited)
	case keys.KeyUsable:
		log.Info("a key is usable", "key", e.Key.Name)
	case keys.KeyRetired:
		log.Info("a key was retired", "key", e.Key.Name)
	case signer.Finished:
		log.Debug("a request to sign has ended", "request", e.Status.ID, "state", e.Status.State)
	case *evidence.Evidence:
		log.Error("found a proof of cheating; see the folder of evidence")
	default:
		d.logMoney(event)
	}
}

// logMoney is log for the events of the modules for money.
func (d *Daemon) logMoney(event module.Event) {
	log := d.cfg.Log
	switch e := event.(type) {
	case chain.Extended:
		log.Debug("read a block", "height", e.Height, "hash", e.Hash)
	case chain.Rewound:
		log.Warn("a reorganisation has removed blocks", "from", e.From, "to", e.Height)
	case chain.OutputsIgnored:
		log.Warn("ignored small payments during a flood", "height", e.Height, "count", e.Count, "total", e.Total)
	case wallet.AttemptAdded:
		attempt := e.Payment.Newest()
		log.Info("a payment has a new transaction", "payment", e.Payment.ID, "account", e.Payment.Owner,
			"txid", attempt.TxID, "fee", attempt.Fee())
	case wallet.StateChanged:
		log.Info("a payment has a new state", "payment", e.Payment.ID, "state", e.Payment.State)
	case wallet.PauseChanged:
		log.Warn("a member has changed its pause", "name", d.name(e.Member), "paused", e.Paused, "reason", e.Reason)
	case wallet.UnknownSpendSeen:
		log.Error("an unknown transaction has spent coins, so all members pause", "txid", e.Spend.TxID)
	case wallet.Resumed:
		log.Info("the operators have resumed spending")
	case treasury.PayoutChanged:
		log.Debug("a payout has changed", "reference", e.Payout.Reference, "state", e.Payout.State)
	}
}
