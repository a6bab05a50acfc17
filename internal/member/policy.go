package member

import (
	"context"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/modules/approval"
	"github.com/frostfed/frostfed/modules/wallet"
	"github.com/frostfed/frostfed/protocols/module"
)

// A Policy has the operations that decide which spends this member votes for and signs.
type Policy struct{ m *Member }

// Policy returns the policy. In a federation without bitcoin, its methods return ErrNoBitcoin.
func (m *Member) Policy() Policy { return Policy{m} }

// LimitUsage holds this member's limits, and what counts against its daily limit at present.
type LimitUsage struct {
	approval.Limits
	Used bitcoin.Sat
}

// Limits returns the limits in force.
func (pol Policy) Limits(ctx context.Context) (LimitUsage, error) {
	return queryMoney(ctx, pol.m, func(t turn) (LimitUsage, error) {
		return LimitUsage{Limits: t.Bitcoin.Approval.Limits(), Used: t.Bitcoin.Approval.Used()}, nil
	})
}

// SetLimits replaces this member's limits until it stops. They apply to the spends on which it has not voted yet.
func (pol Policy) SetLimits(ctx context.Context, limits Limits) error {
	var isSet bool
	_, err := queryMoney(ctx, pol.m, func(t turn) (bool, error) {
		parsed, err := limits.parse(t.Bitcoin.Chain.Network())
		if err != nil {
			return false, err
		}
		err = t.callReactor(approval.Name, func() error { return t.Bitcoin.Approval.SetLimits(parsed) })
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
func (pol Policy) Pause(ctx context.Context, reason string) error {
	order := func(r *wallet.Reactor) error { return r.Pause(reason) }
	return pol.setPause(ctx, order, func(p wallet.Pause, isPaused bool) bool { return isPaused && p.Reason == reason })
}

// Unpause ends this member's pause, and returns when the log shows that.
func (pol Policy) Unpause(ctx context.Context) error {
	order := func(r *wallet.Reactor) error {
		r.Unpause()
		return nil
	}
	return pol.setPause(ctx, order, func(_ wallet.Pause, isPaused bool) bool { return !isPaused })
}

// setPause gives the wallet's reactor an order, and waits until the state shows it.
func (pol Policy) setPause(
	ctx context.Context, order func(*wallet.Reactor) error, isShown func(p wallet.Pause, isPaused bool) bool,
) error {
	var isOrdered bool
	err := pol.m.await(ctx, func(t turn) (bool, error) {
		if err := t.checkMoney(); err != nil {
			return false, err
		}
		if !t.Replica.Committee().Has(t.self) {
			return false, ErrNotMember
		}
		if !isOrdered {
			if err := t.callReactor(wallet.Name, func() error { return order(t.Bitcoin.WalletReactor) }); err != nil {
				return false, err
			}
			isOrdered = true
		}
		return isShown(t.pauseOf(t.self)), nil
	})
	if err != nil && isOrdered {
		return unknownOutcome(0, pol.m.explain(err))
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
