package doctor

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"time"

	"github.com/frostfed/frostfed/bitcoin/chain"
	"github.com/frostfed/frostfed/internal/legacy/api"
	"github.com/frostfed/frostfed/internal/repeat"
)

// chain looks at the backend. While the daemon runs, its view counts.
func (s *subject) chain(ctx context.Context) []Check {
	if s.status != nil {
		return []Check{asDaemonSees("chain", s)}
	}
	return []Check{s.source(ctx, "chain")}
}

// source opens the configured backend and looks at it.
func (s *subject) source(ctx context.Context, name string) (out Check) {
	if s.cfg == nil {
		return skipped(name, noConfig)
	}
	scratch, err := os.MkdirTemp("", "frostfed-doctor-")
	if err != nil {
		return explained(name, err, "make room in the folder for temporary files")
	}
	defer os.RemoveAll(scratch)
	source, err := s.cfg.ChainSource(scratch)
	var backend chain.Backend
	var end func() error
	if err == nil {
		backend, end, err = source.OpenUnverified()
	}
	if err != nil {
		return explained(name, err, "correct [chain] in the configuration")
	}
	defer func() {
		if err := end(); err != nil && out.Verdict == OK {
			out = warning(name, "close: "+text(err), "look at the disk")
		}
	}()
	return s.ready(ctx, name, s.cfg.Chain.Light(), backend)
}

// clock compares this machine's with the time of the blocks that its node has.
func (s *subject) clock(ctx context.Context) []Check {
	const name = "clock"
	if s.cfg == nil {
		return []Check{skipped(name, noConfig)}
	}
	if s.cfg.Chain.Light() { // it would have to read the chain first
		return []Check{skipped(name, "there is no node to compare it with")}
	}
	source, err := s.cfg.ChainSource("")
	if err != nil {
		return []Check{skipped(name, "there is no usable chain to compare it with")}
	}
	backend, end, err := source.OpenUnverified()
	if err != nil {
		return []Check{skipped(name, "there is no usable chain to compare it with")}
	}
	defer func() { _ = end() }() // it only drops idle connections
	return []Check{s.compareClock(ctx, backend)}
}

const noConfig = "there is no usable configuration"

// asDaemonSees is what the daemon says of its chain.
func asDaemonSees(name string, s *subject) Check {
	if s.status.ChainReady {
		return ok(name, "the daemon says that it is ready, at block %d", s.status.GetTip().GetHeight())
	}
	for _, u := range s.status.Unready {
		if u.Check == name {
			return problem(name, u.Reason, u.Action)
		}
	}
	return problem(name, s.status.ChainReason, "")
}

// How often, and how long, a light client is asked whether it has found peers: those
// of the configuration answer at once, others are found through DNS.
const (
	lightPeriod   = 200 * time.Millisecond
	lightPatience = 3 * time.Second
	dnsPatience   = 8 * time.Second
)

// ready asks a backend how it is. A light client begins with nothing here, so what
// counts is that peers answer.
func (s *subject) ready(ctx context.Context, name string, light bool, backend chain.Backend) Check {
	err := backend.Ready(ctx)
	if light {
		limit := dnsPatience
		if len(s.cfg.Chain.Peers) > 0 {
			limit = lightPatience
		}
		patience, cancel := context.WithTimeout(ctx, limit)
		defer cancel()
		_ = repeat.Until(patience, lightPeriod, func() (bool, error) {
			if next := backend.Ready(patience); patience.Err() == nil {
				err = next // else it tells of the end of patience only
			}
			return !unreachable(err), nil
		})
		if err != nil && !unreachable(err) {
			return ok(name, "peers of the light client answer; how far its headers are shows when the daemon runs")
		}
	}
	if err != nil {
		return problem(name, text(err), api.ChainAction(err))
	}
	tip, err := backend.Tip(ctx)
	if err != nil {
		return problem(name, text(err), api.ChainAction(err))
	}
	return ok(name, "ready, at block %d", tip.Height)
}

func unreachable(err error) bool {
	var why *chain.NotReadyError
	return errors.As(err, &why) && why.Kind == chain.Unreachable
}

// medianSpan is how many blocks the median time past is taken of (BIP 113).
const medianSpan = 11

// compareClock compares the clock with the time of the newest blocks. Nodes refuse
// blocks that are more than two hours ahead of their clocks, and blocks not later
// than the median of the last eleven.
func (s *subject) compareClock(ctx context.Context, backend chain.Backend) Check {
	const name = "clock"
	tip, err := backend.Tip(ctx)
	if err != nil {
		return skipped(name, "the chain backend does not tell the time of its blocks")
	}
	var times []time.Time
	hash := tip.Hash
	for range medianSpan {
		header, err := backend.Header(ctx, hash)
		if errors.Is(err, chain.ErrNotFound) {
			break
		}
		if err != nil {
			return skipped(name, "the chain backend does not tell the time of its blocks")
		}
		times = append(times, header.Timestamp)
		if tip.Height == int32(len(times)-1) { // that was the genesis block
			break
		}
		hash = header.PrevBlock
	}
	if len(times) == 0 {
		return skipped(name, "the chain backend does not tell the time of its blocks")
	}
	return s.judgeClock(times)
}

func (s *subject) judgeClock(times []time.Time) Check {
	const name, action = "clock", "set the clock, and keep it by NTP ('timedatectl' shows it)"
	newest := times[0]
	slices.SortFunc(times, time.Time.Compare)
	median, now := times[len(times)/2], s.Now()
	seen := fmt.Sprintf("%s; the newest block says %s, the median of %d is %s", now.UTC().Format(time.RFC3339),
		newest.UTC().Format(time.RFC3339), len(times), median.UTC().Format(time.RFC3339))
	switch {
	case now.Before(median) && !(s.cfg.Network == "regtest" && median.Sub(now) < time.Minute): // of hundreds of blocks at once the last are in the future
		return problem(name, "behind the median time of the chain: it says "+seen, action)
	case newest.Sub(now) > maxBlockAhead:
		return problem(name, "far behind the newest block: it says "+seen, action)
	case s.cfg.Network != "regtest" && now.Sub(newest) > maxTipAge:
		return warning(name, fmt.Sprintf("the newest block is %v old, so either this clock is ahead, or the node behind: it says %s", round(now.Sub(newest)), seen), action)
	}
	return ok(name, "it says %s", seen)
}

const (
	maxBlockAhead = 2 * time.Hour // consensus of nodes: MAX_FUTURE_BLOCK_TIME
	maxTipAge     = 2 * time.Hour // as readiness has it
)
