package server

import (
	"context"
	"time"

	"github.com/frostfed/frostfed/internal/base/repeat"
	"github.com/frostfed/frostfed/internal/server/diagnosis"
)

// WatchCurrent passes the verdict behind the status's stale warning to set, every second until ctx is done. This gives
// public pages the same answer as the dashboard and the CLI, without letting their visitors reach the event loop. A
// member that doesn't respond isn't current. Like any status check, it probes an idle log about every 30 seconds.
func WatchCurrent(ctx context.Context, m Reporter, set func(isCurrent bool)) {
	for {
		sampleCtx, cancel := context.WithTimeout(ctx, healthInterval)
		report, err := m.Report(sampleCtx)
		cancel()
		set(err == nil && diagnosis.StaleWarning(report) == "")

		if !repeat.Pause(ctx, time.Second) {
			return
		}
	}
}
