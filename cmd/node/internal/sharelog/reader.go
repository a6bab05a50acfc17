package sharelog

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"os"
	"time"

	"github.com/frostfed/frostfed/internal/base/hint"
)

// errHalfWritten means that ckpool is still writing a file's next line.
var errHalfWritten = errors.New("half-written line")

// A reader reads the uncounted lines of one file during one poll.
type reader struct {
	name, path string
	counted    *logFile
	size       int64 // of the file when the poll began

	// file and lines are nil while the reader is closed.
	file  *os.File
	lines *bufio.Reader

	// line is the first uncounted line, or nil at the end of the file. share is its content.
	line  []byte
	share share
}

// checkCounted checks that the file still begins with the lines that were counted.
func (r *reader) checkCounted() error {
	if r.size < r.counted.Size {
		return damaged(r.name, "was truncated from %d to %d bytes", r.counted.Size, r.size)
	}
	file, err := os.Open(r.path)
	if err != nil {
		return err
	}
	defer file.Close()
	isIntact, err := beginsWith(file, r.counted.Size, r.counted.CRC)
	if err == nil && !isIntact {
		return damaged(r.name, "was rewritten")
	}
	return err
}

// next reads the first uncounted line. The previous line must have been counted.
func (r *reader) next() (err error) {
	offset := r.counted.Size
	if offset == r.size && offset > 0 { // ckpool creates a file only to write a line, so an empty file lacks one.
		r.line = nil
		r.close()
		return nil
	}
	if r.file == nil {
		if r.file, err = os.Open(r.path); err != nil {
			return err
		}
		r.lines = bufio.NewReader(io.NewSectionReader(r.file, offset, r.size-offset))
	}
	switch r.line, err = r.lines.ReadBytes('\n'); {
	case errors.Is(err, io.EOF) && time.Since(r.counted.Modified).Abs() < maxDelay:
		return errHalfWritten
	case errors.Is(err, io.EOF):
		return r.badLine("is truncated")
	case err != nil:
		return err
	}
	var ok bool
	if r.share, ok = parseShare(r.line); !ok {
		return r.badLine("is not a share")
	}
	return nil
}

func (r *reader) badLine(what string) error {
	return hint.Add(fmt.Errorf("the line at byte %d of the share log's file %s %s", r.counted.Size, r.name, what),
		"restore the file; or remove that line, and the file if it is then empty")
}

func (r *reader) close() {
	if r.file != nil {
		_ = r.file.Close() // It was only read.
		r.file, r.lines = nil, nil
	}
}
