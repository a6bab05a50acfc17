package member

import (
	"bytes"
	"context"
	"errors"
	"runtime"
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"github.com/frostfed/frostfed/internal/modules/keys"
	"github.com/frostfed/frostfed/internal/modules/signer"
	"github.com/frostfed/frostfed/internal/testutil/level"
	"github.com/frostfed/frostfed/internal/testutil/must"
)

// A footprint is what a federation's members use in total, apart from their approval logs.
type footprint map[string]int

func (f *federation) footprint() footprint {
	total := make(footprint)
	for _, n := range f.nodes[:4] {
		n.Set(func() {
			for key, value := range n.Disk {
				total["records"]++
				total["disk bytes"] += len(key) + len(value)
			}
		})
	}

	var stats runtime.MemStats
	runtime.GC()
	runtime.GC() // A sync.Pool keeps its buffers for one more cycle.
	runtime.ReadMemStats(&stats)
	total["heap bytes"] = int(stats.HeapAlloc)
	total["goroutines"] = runtime.NumGoroutine()
	return total
}

// TestSigningForDaysLevelsOff checks rules signer-10 and signer-19: with restarts and daily rotation, a proposer is
// never cut off, and only the approval log keeps growing. It measures the heap, so it doesn't run in parallel.
func TestSigningForDaysLevelsOff(t *testing.T) {
	level.Need(t, level.Long)
	const (
		warmUpDays    = 8 // Ended proposals are kept for a week.
		periodDays    = 4 // long enough to span several checkpoints
		roundsPerHour = 6
		linesPerDay   = 24 * roundsPerHour * 3 // three of each round's requests are approved
		maxLineBytes  = 450
	)
	configure := func(cfg *LoopConfig) {
		cfg.Core.Tuning.KeepBindings = 100
		cfg.Core.Tuning.KeepEntries = 100
		cfg.Validator = func(_ context.Context, v signer.Validate, _ string) signer.Verdict {
			if len(v.Request.Context) > 0 || cfg.Name == "node0" { // so that every signature needs the other three
				return signer.Verdict{Vote: signer.Refuse}
			}
			return signer.Verdict{Vote: signer.Approve}
		}
	}

	synctest.Test(t, func(t *testing.T) {
		f := newFederation(t, nil, configure)
		f.ensureKey("key")
		f.each(f.nodes[:4], func(ctx context.Context, n *testNode) error {
			_, err := n.Keys().Ensure(ctx, "protected", KeySpec{Options: keys.Options{DoubleSignProtection: true}})
			return err
		})
		approvers := f.nodes[1:4]
		for _, n := range approvers {
			n.Set(func() { n.capacity = 4 * linesPerDay * maxLineBytes }) // cuts off the proposer on the third day
		}
		proposer := f.nodes[3]

		var round int
		signRound := func() {
			round++
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			message := []byte(strconv.Itoa(round))
			transient := signer.RequestParams{Key: "key", Payload: signer.Payload{Kind: signer.BIP322, Data: message}}
			stored, protected, refused := transient, transient, transient
			stored.IdempotencyKey = string(message)
			protected.Key = "protected"
			protected.Reference = string(message)
			refused.Context = []byte("refuse this")

			for _, p := range []signer.RequestParams{transient, stored, protected} {
				_, err := proposer.Signing().Sign(ctx, p)
				must.Do(t, err)
			}
			if _, err := proposer.Signing().Sign(ctx, refused); !errors.Is(err, ErrRefused) {
				t.Fatalf("round %d: Sign = %v, want a refusal", round, err)
			}
		}

		// signFor returns the peak of each measure over the given number of days.
		signFor := func(days int, restartsDaily bool) footprint {
			peak := make(footprint)
			for range days {
				for hour := range 24 {
					next := time.After(time.Hour)
					if restartsDaily && hour == 12 {
						f.restartLast()
					}
					for range roundsPerHour {
						signRound()
					}
					<-next
					for name, used := range f.footprint() {
						peak[name] = max(peak[name], used)
					}
				}

				for _, n := range approvers {
					if status := n.approvalLog.status(); status.Until != "" {
						t.Errorf("round %d: %s is waiting until %s", round, n.Card.Name, status.Until)
					}
					if lines := bytes.Count(n.rotateApprovals(), []byte("\n")); lines != linesPerDay {
						t.Errorf("round %d: %s logged %d approvals, want %d", round, n.Card.Name, lines, linesPerDay)
					}
				}
			}
			return peak
		}

		// Only restart during the warm-up, because a restart would hide a leak in the proposer's memory.
		signFor(warmUpDays, true)
		earlier := signFor(periodDays, false)
		later := signFor(periodDays, false)

		// A series' winning payloads only level off at 32 MiB, so the sizes get a little more slack than the counts.
		allowedPercent := footprint{"records": 3, "goroutines": 0, "disk bytes": 10, "heap bytes": 15}
		for name, percent := range allowedPercent {
			t.Logf("%s: %d, then %d", name, earlier[name], later[name])
			if later[name] > earlier[name]*(100+percent)/100 {
				t.Errorf("%s grew by more than %d%%", name, percent)
			}
		}
	})
}
