package member

import (
	"iter"
)

// MaxPage is the largest number of elements in a page of addresses, UTXOs, payouts or accounts. It is also the size of
// a page whose limit is 0.
const MaxPage = 1000

// A Page is a part of a list.
type Page[T any] struct {
	Items []T

	// More is true if further elements follow.
	More bool
}

// PageOf returns the first elements of a sequence: at most limit, and at most MaxPage.
func PageOf[S, T any](all iter.Seq[S], limit int, convert func(S) T) Page[T] {
	if limit <= 0 || limit > MaxPage {
		limit = MaxPage
	}

	var page Page[T]
	for element := range all {
		if len(page.Items) == limit {
			page.More = true
			break
		}
		page.Items = append(page.Items, convert(element))
	}
	return page
}
