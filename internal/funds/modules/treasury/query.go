package treasury

import (
	"iter"
	"slices"

	"github.com/frostfed/frostfed/protocols/module"
)

// A Class is the set of properties that payouts are indexed by. A payout's class changes once, when it ends.
type Class struct {
	Final  State // 0 until the state is final
	Author module.MemberID
}

func (p *payout) class() Class {
	class := Class{Author: p.author}
	if !p.hasEnded() {
		return class
	}

	var paid int
	for _, part := range p.parts {
		if part.State == Paid {
			paid += part.To - part.From
		}
	}

	switch {
	case paid == 0:
		class.Final = Canceled
	case paid == p.rows():
		class.Final = Paid
	default:
		class.Final = PartlyPaid
	}
	return class
}

// A Query selects payouts. The zero value selects all payouts, oldest first.
type Query struct {
	// After is the Number of the last payout the caller has read, or 0. Results continue with newer payouts, or older
	// ones if NewestFirst is set.
	After       uint64
	NewestFirst bool

	// Selects reports whether to include the payouts in a class. If it's nil, all classes are included.
	Selects func(Class) bool
}

// Select returns the payouts matching q. It uses an index and never visits payouts in other classes, so the time per
// result doesn't depend on the length of the history.
func (m *Module) Select(q Query) iter.Seq[Payout] {
	return func(yield func(Payout) bool) {
		var lists [][]uint64 // order doesn't affect the result
		for class, numbers := range m.payouts.byClass {
			if q.Selects == nil || q.Selects(class) {
				lists = append(lists, numbers)
			}
		}
		for number := q.next(lists, q.After); number != 0; number = q.next(lists, number) {
			if !yield(m.status(m.payouts.get(number))) {
				return
			}
		}
	}
}

// next searches the sorted lists for the number that follows last in query order. It returns 0 if there is none.
func (q Query) next(lists [][]uint64, last uint64) uint64 {
	var next uint64
	for _, list := range lists {
		i, isListed := slices.BinarySearch(list, last)
		if q.NewestFirst {
			if last == 0 {
				i = len(list)
			}
			if i > 0 {
				next = max(next, list[i-1])
			}
			continue
		}
		if isListed {
			i++
		}
		if i < len(list) && (next == 0 || list[i] < next) {
			next = list[i]
		}
	}
	return next
}
