package sharelog

import (
	"context"
	"math"
)

// Work is counted in whole units, so that sums are exact. A difficulty of 1 is finestScale units, or fewer if the
// window would exceed maxWork units. So an int64 holds the work of at least 92 windows.
const (
	finestScale = 1e6
	maxWork     = 1e17
)

// A span is a range of a file's work, in units from the file's start.
type span struct{ from, to int64 }

func (s span) overlap(other span) int64 { return max(0, min(s.to, other.to)-max(s.from, other.from)) }

// A window holds each login's sum over consecutive shares. The oldest share counts only as far as it fits.
type window struct {
	scale float64 // units for a difficulty of 1
	size  int64

	spans  map[*logFile]span
	oldest job              // of spans
	sums   map[string]int64 // by login as the log quotes it; never 0
}

func newWindow(difficulty float64) window {
	scale := finestScale
	for difficulty*scale > maxWork {
		scale /= 10
	}
	return window{scale: scale, size: int64(math.Round(difficulty * scale)), sums: make(map[string]int64)}
}

func (w *window) work(difficulty float64) int64 {
	return int64(min(math.Round(difficulty*w.scale), float64(w.size)))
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
		*w = newWindow(c.cfg.Window)
	}
	for _, f := range c.files {
		before, after := w.spans[f], spans[f]
		if before == after {
			continue
		}
		err := c.reread(ctx, f, func(s share, place span) {
			w.add(s.login, after.overlap(place)-before.overlap(place))
		})
		if err != nil {
			*w = newWindow(c.cfg.Window)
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
