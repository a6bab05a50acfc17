package ledger

import (
	"errors"
	"fmt"
	"io"
	"sync"

	"github.com/frostfed/frostfed/internal/funds/modules/wallet"
	"github.com/frostfed/frostfed/protocols/module"
)

// chunkSize is the maximum number of row bytes per read or message. The largest row is less than half this size.
const chunkSize = 32 << 10

// errForged is returned for data that doesn't match the rows leading up to a head.
var errForged = errors.New("the rows do not match the ledger's hash")

// A File is a journal's storage, such as an *os.File. It may be damaged or incomplete, since every read is verified.
type File interface {
	io.ReaderAt
	io.WriterAt
	Sync() error
}

// A Journal is the ledger on disk. It is safe for concurrent use.
type Journal struct {
	// file doesn't need a lock. We only write verified rows, each at a fixed offset, so overlapping writes contain the
	// same bytes.
	file File

	// pageRows and segmentRows are MaxPage and defaultSegmentRows, except in tests.
	pageRows, segmentRows int

	// mu guards the fields below. It's never held during I/O, so readers can't stall the event loop.
	mu sync.Mutex

	// head is the latest head from a trusted state. Only Append changes it.
	head wallet.Head

	// Rows intact+1 through gap.Rows haven't been verified yet. Verification runs from newest to oldest, so gap moves
	// down until it meets intact. Both fields are zero if there's no gap.
	intact uint64
	gap    wallet.Head

	// segments indexes the verified rows, segmentRows per element.
	segments []segment
}

// NewJournal returns a Journal stored in file. It's empty until the first call to Append.
func NewJournal(file File) *Journal {
	return &Journal{file: file, pageRows: MaxPage, segmentRows: defaultSegmentRows}
}

// NewSmallJournal is like NewJournal, but its pages and segments only have a few rows, so that short tests cross them.
func NewSmallJournal(file File) *Journal { return &Journal{file: file, pageRows: 2, segmentRows: 3} }

// Append writes the rows in events and returns once they're on disk. head must come from the trusted state that those
// events produced. Rows that can't be verified against it are ignored.
//
// hasSkipped reports whether events left out some rows, as happens after startup or a snapshot. The caller must then
// advance the [Fetcher].
func (j *Journal) Append(head wallet.Head, events []module.Event) (hasSkipped bool, err error) {
	_, known := j.Span()
	if head.Rows <= known {
		return false, nil
	}

	var data []byte
	for _, event := range events {
		switch e := event.(type) {
		case wallet.LedgerPosted:
			data = append(data, e.Row...)
		case wallet.LedgerReverted:
			data = append(data, e.Row...)
		}
	}

	r := verify(head, data)
	if err := j.write(r); err != nil {
		return false, err
	}

	j.mu.Lock()
	defer j.mu.Unlock()
	j.head = head
	j.segments = append(j.segments, make([]segment, j.segmentOf(head.Rows)+1-len(j.segments))...)
	j.index(r)

	hasSkipped = r.start.Rows > known
	if hasSkipped {
		j.widenGap(known, r.start)
	}
	return hasSkipped, nil
}

// Span returns the range of readable row numbers, (after, last]. The journal is complete if after is 0.
func (j *Journal) Span() (after, last uint64) {
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.gap.Rows, j.head.Rows
}

// missing returns the head of the newest unverified row and the number of rows left to verify.
func (j *Journal) missing() (gap wallet.Head, rows uint64) {
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.gap, j.gap.Rows - j.intact
}

// widenGap marks rows intact+1 through end.Rows as unverified, merging them with any existing gap. Merging doesn't lose
// anything, because scan will find the good rows in between again. The caller must hold mu.
func (j *Journal) widenGap(intact uint64, end wallet.Head) {
	if j.gap.Rows == 0 || intact < j.intact {
		j.intact = intact
	}
	if end.Rows > j.gap.Rows {
		j.gap = end
	}
}

// narrowGap records that r is now in the file. If r includes the newest unverified row, the gap shrinks to the rows
// before r.
func (j *Journal) narrowGap(r run) {
	j.mu.Lock()
	defer j.mu.Unlock()
	if j.gap.Rows <= r.start.Rows || j.gap.Rows > r.end.Rows {
		return
	}

	j.index(r)
	j.gap = r.start
	if j.gap.Rows <= j.intact {
		j.intact = 0
		j.gap = wallet.Head{}
	}
}

// scan searches the file for the missing rows. It returns the head whose last row isn't there, or the zero head. It
// stops after a few megabytes so that it doesn't hold up shutdown.
func (j *Journal) scan() (notFound wallet.Head) {
	const maxChunks = 128
	for range maxChunks {
		gap, _ := j.missing()
		r := j.read(gap)
		if len(r.rows) == 0 {
			return gap
		}
		j.narrowGap(r)
	}
	return wallet.Head{}
}

// fill verifies and stores a peer's rows leading up to end. It returns errForged or a disk error.
func (j *Journal) fill(end wallet.Head, data []byte) error {
	r := verify(end, data)
	if len(r.data) != len(data) {
		return errForged
	}
	if err := j.write(r); err != nil {
		return err
	}
	j.narrowGap(r)
	return nil
}

// A run is a sequence of verified rows leading from start to end.
type run struct {
	start, end wallet.Head
	rows       []Row  // newest first
	data       []byte // the rows as encoded in the file
}

// verify returns the longest suffix of data that forms a run leading up to end.
func verify(end wallet.Head, data []byte) run {
	r := run{start: end, end: end}
	rest := data
	for {
		row := Row{Number: r.start.Rows, head: r.start}
		var ok bool
		row.Row, rest, ok = r.start.Pop(rest) // on success, this moves r.start back by one row
		if !ok {
			r.data = data[len(rest):]
			return r
		}
		r.rows = append(r.rows, row)
	}
}

// read returns up to chunkSize bytes of rows from the file, leading up to end. That head may come from a peer.
func (j *Journal) read(end wallet.Head) run {
	data := make([]byte, min(end.Size, chunkSize))
	// Ignore errors: any bytes we couldn't read will fail verification and count as missing rows.
	_, _ = j.file.ReadAt(data, int64(end.Size)-int64(len(data)))
	return verify(end, data)
}

func (j *Journal) write(r run) error {
	if len(r.data) == 0 {
		return nil
	}
	_, err := j.file.WriteAt(r.data, int64(r.start.Size))
	if err != nil {
		return fmt.Errorf("write the ledger: %w", err)
	}
	if err := j.file.Sync(); err != nil {
		return fmt.Errorf("write the ledger: %w", err)
	}
	return nil
}
