package funds

import (
	"context"
	"fmt"
	"net/http"
	"time"

	"github.com/frostfed/frostfed/internal/base/repeat"
	"github.com/frostfed/frostfed/internal/funds/pool/history"
	"github.com/frostfed/frostfed/internal/funds/pool/hub"
	"github.com/frostfed/frostfed/internal/member"
)

// historyRetry is how often the payment history checks whether this member has finished syncing its ledger.
const historyRetry = time.Second

// View returns the pool's current balances and this member's payment history.
func (pl Pool) View(ctx context.Context) (*history.View, error) {
	overview, err := queryPool(ctx, pl.f, func(_ loopContext, m *hub.Module) (hub.Overview, error) {
		return m.Overview(), nil
	})
	if err != nil {
		return nil, err
	}
	return pl.f.history.Update(overview), nil
}

// MinersView is like [Pool.View], but fails with [member.ErrNotMember] if this member has left the federation. Its view
// would show every miner who has been paid since then as unpaid.
func (pl Pool) MinersView(ctx context.Context) (*history.View, error) {
	hasLeft, err := queryPool(ctx, pl.f, func(lc loopContext, _ *hub.Module) (bool, error) { return lc.HasLeft(), nil })
	if err != nil {
		return nil, err
	}
	if hasLeft {
		return nil, fmt.Errorf("%w anymore, so only a current member knows what a miner is owed or has been paid",
			member.ErrNotMember)
	}
	return pl.View(ctx)
}

// ServeHistory adds the public payment history to mux. It does nothing if the federation doesn't run a pool.
func (pl Pool) ServeHistory(mux *http.ServeMux) {
	if pl.f.hasPool {
		mux.Handle(history.Pattern, pl.f.history)
	}
}

// followPool updates the payment history after every change to the pool, until the member stops.
func (f *Funds) followPool(ctx context.Context) {
	view := new(history.View)
	for {
		var overview hub.Overview
		err := f.await(ctx, func(lc loopContext) (bool, error) {
			f.history.SetHasLeft(lc.HasLeft())

			isCurrent := view.IsAvailable && view.Revision == lc.Bitcoin.Hub.Revision()
			if isCurrent || !lc.IsTrusted() {
				return false, nil
			}
			overview = lc.Bitcoin.Hub.Overview()
			return true, nil
		})
		if err != nil {
			return
		}

		view = f.history.Update(overview)
		if !view.IsAvailable && !repeat.Pause(ctx, historyRetry) {
			return
		}
	}
}
