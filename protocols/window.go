package protocols

// wordBits is the number of sequence numbers that one word of a Window covers.
const wordBits = 64

// A Window is a sliding anti-replay window. It remembers which of the most recent sequence numbers were seen, and
// treats all earlier numbers as too old. It thereby distinguishes duplicates from reordered messages. As in RFC 6479,
// it is a ring of words in which the oldest words are cleared as the window moves.
type Window struct {
	next  uint64   // one more than the greatest number seen
	ring  uint64   // the number of words in the full ring
	words []uint64 // Mark grows it up to that number, because most senders use few sequence numbers
}

// NewWindow returns a window that covers size numbers. size must be a multiple of 64.
func NewWindow(size int) Window {
	// One extra word is needed, because the word that contains next may be only partly used.
	return Window{ring: uint64(size/wordBits + 1)}
}

func (w *Window) size() uint64 { return (w.ring - 1) * wordBits }

// Next returns one more than the greatest number seen, or 0 if no number was seen.
func (w *Window) Next() uint64 { return w.next }

// Fresh reports whether n may be accepted, because it is neither seen nor too old. n must be below 2^64-1.
func (w *Window) Fresh(n uint64) bool {
	switch {
	case n >= w.next:
		return true
	case w.next-n > w.size():
		return false
	}
	return w.words[n/wordBits%w.ring]&(1<<(n%wordBits)) == 0
}

// Mark records that n was seen. Call it only after the message with n has been authenticated, so that a forgery cannot
// move the window.
func (w *Window) Mark(n uint64) {
	if missing := int(min(n/wordBits+1, w.ring)) - len(w.words); missing > 0 {
		w.words = append(w.words, make([]uint64, missing)...)
	}

	if n >= w.next {
		// The words that the window moves onto still hold bits from the previous lap of the ring, so they are cleared.
		// After a long jump, clearing one whole lap is enough.
		first, last := uint64(0), n/wordBits
		if w.next > 0 {
			first = (w.next-1)/wordBits + 1
		}
		first = max(first, last+1-min(last+1, w.ring))
		for i := first; i <= last; i++ {
			w.words[i%w.ring] = 0
		}
		w.next = n + 1
	}
	w.words[n/wordBits%w.ring] |= 1 << (n % wordBits)
}
