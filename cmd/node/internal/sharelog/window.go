package sharelog

import (
	"context"
	"math"

	"github.com/frostfed/frostfed/internal/base/hint"
)

const (
	// maxWindow bounds a window's work. Work is a number of shares that reach [Config.MaxDiff].
	maxWindow = 1e15

	// rounding covers the error with which ckpool computes a difficulty below 1.
	rounding = 1 + 1e-9
)

// A span is a range of a file's work, from the file's start.
type span struct{ from, to int64 }

func (s span) overlap(other span) int64 { return max(0, min(s.to, other.to)-max(s.from, other.from)) }

// A window holds each login's sum over consecutive shares.
type window struct {
	size int64

	spans  map[*logFile]span
	oldest job              // of spans
	sums   map[string]int64 // by login as the log quotes it; never 0
}

func newWindow(cfg Config) window {
	return window{size: int64(math.Round(cfg.Window / cfg.MaxDiff)), sums: make(map[string]int64)}
}

// moveWindow makes the window end after some work of a file. It reads only the files whose spans change.
func (c *Counter) moveWindow(ctx context.Context, last *logFile, end int64) error {
	w := &c.window
	spans, left, oldest := make(map[*logFile]span), w.size, last.job
	for i := len(c.files) - 1; i >= 0 && left > 0; i-- {
		f := c.files[i]
		if f.compare(last.job) > 0 || f.compare(c.bounds.Deleted) <= 0 {
			continue
		}
		if f != last {
			end = f.Work
		}
		part := min(left, end)
		spans[f], left, oldest = span{end - part, end}, left-part, f.job
	}
	if left > 0 && c.bounds.Deleted != (job{}) {
		return damaged(c.bounds.Deleted, "was deleted, and a window reaches back to it")
	}
	if w.oldest.compare(c.bounds.Deleted) <= 0 { // The shares of a deleted file cannot be subtracted.
		*w = newWindow(c.cfg)
	}
	for _, f := range c.files {
		before, after := w.spans[f], spans[f]
		if before == after {
			continue
		}
		var asked float64
		err := c.reread(ctx, f, func(s share, place span) {
			w.add(s.login, after.overlap(place)-before.overlap(place))
			if after.overlap(place) > 0 {
				asked = max(asked, s.asked)
			}
		})
		if err == nil && asked > c.cfg.MaxDiff*rounding { // That miner has not submitted all shares that would count.
			err = hint.Add(publicError("the share log's file "+f.String()+" has a difficulty above --maxdiff"),
				"limit ckpool's maxdiff, startdiff and highdiff, and raise --maxdiff to at least %v", asked)
		}
		if err != nil {
			*w = newWindow(c.cfg)
			return err
		}
	}
	w.spans, w.oldest = spans, oldest
	return nil
}

func (w *window) add(login []byte, work int64) {
	if work == 0 {
		return
	}
	if sum := w.sums[string(login)] + work; sum != 0 {
		w.sums[string(login)] = sum
	} else {
		delete(w.sums, string(login))
	}
}
