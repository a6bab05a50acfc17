package sharelog

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"hash/crc32"
	"slices"
	"time"

	"github.com/frostfed/frostfed/internal/base/hint"
)

const (
	// settleTime is the age at which a share is counted. Until then, other threads of ckpool may write earlier shares.
	settleTime = 3 * time.Second

	// maxDelay is the longest time that ckpool may take to write a line. A later line means that the log is damaged.
	maxDelay = time.Minute
)

// merge appends the log's new shares to the journal. It keeps the order within each file, and always takes the file
// whose next share is the oldest. So the result does not depend on when the counter polls.
func (c *Counter) merge(ctx context.Context, now time.Time) error {
	queue, err := c.queue()
	for err == nil && len(queue) > 0 && now.Sub(queue[0].share.time) >= settleTime {
		r := queue[0]
		if err = c.count(r); err != nil {
			break
		}
		if err = cmp.Or(ctx.Err(), r.next()); r.line == nil {
			r.close()
			queue = queue[1:]
			continue
		}
		for i := 1; i < len(queue) && byNextShare(queue[i], r) < 0; i++ { // Only a few jobs overlap in time.
			queue[i-1], queue[i] = queue[i], r
		}
	}
	for _, r := range queue {
		r.close()
	}
	if errors.Is(err, errHalfWritten) { // That share may be the oldest, so all files wait for it.
		return nil
	}
	return err
}

func byNextShare(a, b *reader) int {
	return cmp.Or(a.share.time.Compare(b.share.time), cmp.Compare(a.name, b.name))
}

// queue returns a reader for each file with new shares, ordered by the first of them. The readers are closed, because
// a log can have more files than a process may open.
func (c *Counter) queue() ([]*reader, error) {
	readers, err := c.survey()
	if err != nil {
		return nil, err
	}
	var queue []*reader
	for _, r := range readers {
		err := r.next()
		r.close()
		switch {
		case err != nil:
			return nil, err
		case r.line == nil:
		case c.journal.Newest.Sub(r.share.time) > maxDelay:
			return nil, damaged(r.name, "has gained shares that are older than those already counted")
		case time.Until(r.share.time) > maxDelay:
			return nil, hint.New("the share log's file "+r.name+" has a share from the future", "check the clock")
		default:
			queue = append(queue, r)
		}
	}
	slices.SortFunc(queue, byNextShare)
	for i := 1; i < len(queue); i++ {
		if a, b := queue[i-1], queue[i]; bytes.Equal(a.line, b.line) { // A line names its job, so no miner causes this.
			return nil, hint.New("the share log's file "+b.name+" repeats "+a.name, "remove the copy")
		}
	}
	return queue, nil
}

// count appends a reader's present line to the journal.
func (c *Counter) count(r *reader) error {
	s, f := r.share, r.counted
	entry := record{tag: tagOf(s.hash), difficulty: s.difficulty}
	if s.difficulty > 0 { // A rejected share costs no work, so it must not take memory.
		entry.login = c.number(s.login)
	}
	if err := c.journal.add(entry); err != nil {
		return err
	}
	if f.Size == 0 {
		f.First, c.files[r.name] = c.journal.Count-1, f
	}
	if s.hashText != "" && (f.Best == "" || s.hashText < f.Best) {
		f.Best = s.hashText
	}
	f.Size, f.CRC = f.Size+int64(len(r.line)), crc32.Update(f.CRC, crc32.IEEETable, r.line)
	f.End, c.journal.Newest = c.journal.Count, s.time
	return nil
}
