package sharelog

import (
	"errors"
	"math"
	"slices"
)

// Work is counted in whole units, so that sums are exact. A difficulty of 1 is finestScale units, or fewer if the
// window would exceed maxWork units. Three times maxWork fits an int64.
const (
	finestScale = 1e6
	maxWork     = 1e18
)

// A window holds the sums of the journal's records from tail up to head. That is the shortest such run whose work
// reaches size, or all records before head. A copy can be moved without changing the original.
type window struct {
	scale float64 // units for a difficulty of 1
	size  int64

	tail, head int64
	total      int64
	sums       []int64 // by login
	oldest     uint32  // the login of the record at tail
}

func newWindow(difficulty float64) window {
	scale := finestScale
	for difficulty*scale > maxWork {
		scale /= 10
	}
	return window{scale: scale, size: int64(math.Round(difficulty * scale))}
}

func (w *window) work(r record) int64 { return int64(min(math.Round(r.difficulty*w.scale), maxWork)) }

// count adds a record to the sums if sign is 1, and takes it out if sign is -1.
func (w *window) count(r record, sign int64) {
	for int(r.login) >= len(w.sums) {
		w.sums = append(w.sums, 0)
	}
	work := sign * w.work(r)
	w.sums[r.login] += work
	w.total += work
}

// moveTo makes the window end before the record head. Its time grows with the distance. An error changes nothing.
func (w *window) moveTo(j *journal, head int64) error {
	before := *w
	w.sums = slices.Clone(w.sums)
	front, back := cursor{journal: j}, cursor{journal: j}
	for ; w.head < head; w.head++ {
		w.count(front.at(w.head), 1)
		for ; w.tail < w.head && w.total-w.work(back.at(w.tail)) >= w.size; w.tail++ {
			w.count(back.at(w.tail), -1)
		}
	}
	for ; w.head > head; w.head-- {
		w.count(front.at(w.head-1), -1)
		for ; w.tail > 0 && w.total < w.size; w.tail-- {
			w.count(back.at(w.tail-1), 1)
		}
	}
	if w.tail < w.head {
		w.oldest = back.at(w.tail).login
	}
	err := errors.Join(front.err, back.err)
	if err != nil {
		*w = before
	}
	return err
}

// weights yields each login that has work in the window. The oldest share counts only as far as it fits.
func (w *window) weights(yield func(login int, work int64) bool) {
	for login, work := range w.sums {
		if login == int(w.oldest) {
			work -= max(0, w.total-w.size)
		}
		if work > 0 && !yield(login, work) {
			return
		}
	}
}
