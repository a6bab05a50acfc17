package funds

import (
	"context"
	"net/http"
	"time"

	"github.com/frostfed/frostfed/internal/base/repeat"
	"github.com/frostfed/frostfed/internal/funds/pool/poolstate"
)

// Files returns the handler for the pool's public files. It doesn't use the event loop.
func (pl Pool) Files() http.Handler {
	if pl.f.publisher == nil {
		return http.NotFoundHandler()
	}
	return pl.f.publisher
}

// repairFiles reports damaged public files and has them written again, until the member stops.
func (f *Funds) repairFiles(ctx context.Context) {
	// A large pool's files take a while to read, so the pause grows with the time that the last scan took.
	const minPause, pauseFactor = 5 * time.Second, 50
	var took time.Duration
	var damage error
	for repeat.Pause(ctx, max(minPause, pauseFactor*took)) {
		start := time.Now()
		wasIntact := damage == nil
		damage = f.publisher.scan()
		took = time.Since(start)
		if wasIntact && damage != nil {
			f.publisher.log.Warn("rewriting the pool's public files; check the disk", "err", damage)
		}

		_ = f.await(ctx, func(lc loopContext) (bool, error) { // fails only if the member has stopped
			return true, lc.callReactor(poolstate.Name, func() error {
				lc.Bitcoin.PoolReactor.SetDamage(damage)
				return nil
			})
		})
	}
}
