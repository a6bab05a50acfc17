package daemon

import (
	"context"

	"github.com/btcsuite/btcd/chainhash/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/modules/approval"
	"github.com/frostfed/frostfed/modules/wallet"
	"github.com/frostfed/frostfed/protocols/module"
)

// Limits holds this member's limits, and what counts against its daily limit at present.
type Limits struct {
	approval.Limits
	Used bitcoin.Sat
}

// Limits returns the limits in force.
func (d *Daemon) Limits(ctx context.Context) (Limits, error) {
	return queryMoney(ctx, d, func(t turn) (Limits, error) {
		return Limits{Limits: t.Bitcoin.Approval.Limits(), Used: t.Bitcoin.Approval.Used()}, nil
	})
}

// SetLimits replaces this member's limits until it stops. They apply to the spends on which it has not voted yet.
func (d *Daemon) SetLimits(ctx context.Context, limits approval.Limits) error {
	var isSet bool
	_, err := queryMoney(ctx, d, func(t turn) (bool, error) {
		err := t.callReactor(approval.Name, func() error { return t.Bitcoin.Approval.SetLimits(limits) })
		isSet = err == nil
		return isSet, err
	})
	if isSet {
		return nil // the limits need no write, so it does not matter that ctx has ended since
	}
	return err
}

// Pause stops this member at once from voting for spends and from signing them. It returns when the log holds the
// pause, which then survives a restart. After an unknown outcome the pause holds at least until this process ends.
func (d *Daemon) Pause(ctx context.Context, reason string) error {
	order := func(r *wallet.Reactor) error { return r.Pause(reason) }
	return d.setPause(ctx, order, func(p wallet.Pause, isPaused bool) bool { return isPaused && p.Reason == reason })
}

// Unpause ends this member's pause, and returns when the log shows that.
func (d *Daemon) Unpause(ctx context.Context) error {
	order := func(r *wallet.Reactor) error {
		r.Unpause()
		return nil
	}
	return d.setPause(ctx, order, func(_ wallet.Pause, isPaused bool) bool { return !isPaused })
}

// setPause gives the wallet's reactor an order, and waits until the state shows it.
func (d *Daemon) setPause(
	ctx context.Context, order func(*wallet.Reactor) error, isShown func(p wallet.Pause, isPaused bool) bool,
) error {
	var isOrdered bool
	err := d.await(ctx, func(t turn) (bool, error) {
		if err := t.checkMoney(); err != nil {
			return false, err
		}
		if !t.Replica.Committee().Has(d.self) {
			return false, ErrNotMember
		}
		if !isOrdered {
			if err := t.callReactor(wallet.Name, func() error { return order(t.Bitcoin.WalletReactor) }); err != nil {
				return false, err
			}
			isOrdered = true
		}
		return isShown(t.pauseOf(d.self)), nil
	})
	if err != nil && isOrdered {
		return unknownOutcome(0, d.explain(err))
	}
	return err
}

// pauseOf returns the pause of a member, and false if the state shows none.
func (t turn) pauseOf(id module.MemberID) (wallet.Pause, bool) {
	if t.Bitcoin != nil {
		for _, pause := range t.Bitcoin.Wallet.Pauses() {
			if pause.Member == id {
				return pause, true
			}
		}
	}
	return wallet.Pause{}, false
}

// Resume approves ending the pause that unknown spends have caused, and waits for the decision. txid names the newest
// unknown spend that the operator has examined. Resume does nothing if the state lists no unknown spend, and fails
// with wallet.ErrStale if another has followed.
func (d *Daemon) Resume(ctx context.Context, txid chainhash.Hash) error {
	return d.approveMoney(ctx, wallet.Name, func(t turn) ([]byte, error) {
		if len(t.Bitcoin.Wallet.UnknownSpends()) == 0 {
			return nil, nil
		}
		return wallet.ResumeRequest(txid), nil
	})
}

// Abandon approves declaring an orphaned payment dead, and waits for the decision. Its owner then pays afresh, so both
// payments can confirm if the lost input ever returns. Abandon does nothing for a payment that has ended.
func (d *Daemon) Abandon(ctx context.Context, id wallet.PaymentID) error {
	return d.approveMoney(ctx, wallet.Name, func(t turn) ([]byte, error) {
		if _, isOpen := t.Bitcoin.Wallet.Payment(id); !isOpen && id > 0 && id <= t.Bitcoin.Wallet.LastPayment() {
			return nil, nil
		}
		return wallet.AbandonRequest(id), nil
	})
}
