package ledger

import (
	"hash/maphash"
	"slices"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/funds/modules/wallet"
)

// Rows stay on disk. To avoid reading all of them for every query, we divide the ledger into segments and keep an
// in-memory Bloom filter of each segment's searchable values. Queries skip segments whose filters don't match.
//
// A filter costs two bytes per row. With two distinct terms per row, the false positive rate is about 3%, rising to
// about 8% if every row also has a unique label.
const (
	defaultSegmentRows = 256
	filterBits         = 4096
	filterHashes       = 5
)

// A segment is the in-memory summary of Journal.segmentRows consecutive rows.
type segment struct {
	// end is the head as of the segment's newest row.
	end wallet.Head

	// filter is a Bloom filter of the rows' terms.
	filter [filterBits / 8]byte

	// lowest and highest bound the heights of the entries that this segment reverses. Both are 0 if it has no
	// reversals.
	lowest, highest bitcoin.Height
}

// segmentOf returns the index of the segment containing the given row number.
func (j *Journal) segmentOf(number uint64) int { return int((number - 1) / uint64(j.segmentRows)) }

// A term is the hash of a searchable value. The hash is randomly seeded so that payers can't pick values that saturate
// the filters.
type term uint64

var seed = maphash.MakeSeed()

func termOf(value []byte) term { return term(maphash.Bytes(seed, value)) }

// add sets the filter bits for t. The bit positions are t's lowest digits in base filterBits.
func (s *segment) add(t term) {
	for range filterHashes {
		s.filter[t%filterBits/8] |= 1 << (t % 8)
		t /= filterBits
	}
}

func (s *segment) mayHave(t term) bool {
	for range filterHashes {
		if s.filter[t%filterBits/8]&(1<<(t%8)) == 0 {
			return false
		}
		t /= filterBits
	}
	return true
}

// mayReverse reports whether the segment might contain a reversal of any of the rows.
func (s *segment) mayReverse(rows []Row) bool {
	return s.highest > 0 &&
		slices.ContainsFunc(rows, func(r Row) bool { return s.lowest <= r.Height && r.Height <= s.highest })
}

// index adds the rows of r to their segments. It's idempotent. The caller must hold mu.
func (j *Journal) index(r run) {
	for _, row := range r.rows {
		s := &j.segments[j.segmentOf(row.Number)]
		if row.Number > s.end.Rows {
			s.end = row.head
		}

		values := [][]byte{
			[]byte(row.Account), []byte(row.Kind), []byte(row.Reference), []byte(row.Label), row.TxID[:], row.Script,
		}
		for _, value := range values {
			s.add(termOf(value))
		}

		if row.IsReversal {
			if s.highest == 0 {
				s.lowest = row.Height
			}
			s.lowest = min(s.lowest, row.Height)
			s.highest = max(s.highest, row.Height)
		}
	}
}

// segment returns a copy of segment i.
func (j *Journal) segment(i int) segment {
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.segments[i]
}
