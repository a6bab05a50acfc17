package funds

import (
	"context"
	"net/http"
	"time"

	"github.com/frostfed/frostfed/internal/base/repeat"
	"github.com/frostfed/frostfed/internal/funds/pool/history"
	"github.com/frostfed/frostfed/internal/funds/pool/hub"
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
