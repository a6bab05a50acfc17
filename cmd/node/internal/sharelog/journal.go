package sharelog

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"math"
	"os"
	"time"

	"github.com/btcsuite/btcd/chainhash/v2"
)

const (
	recordSize = 20   // bytes
	pageSize   = 4096 // records that are read or written at once
)

// A record is what the counter keeps of a share. Its difficulty is 0, and its login unused, if the share was rejected.
type record struct {
	tag        uint64
	difficulty float64
	login      uint32
}

// tagOf returns the end of a hash that the proof of work leaves random.
func tagOf(h chainhash.Hash) uint64 { return binary.LittleEndian.Uint64(h[:]) }

// A journal is a file of records, in the order in which the shares count.
type journal struct {
	Count  int64
	CRC    uint32    // of all records
	Newest time.Time // of the last share

	file    *os.File
	pending []byte // the last records, until flush has written them
}

func (j *journal) open(path string) (err error) {
	if j.file, err = os.OpenFile(path, os.O_RDWR|os.O_CREATE, 0o600); err != nil {
		return err
	}
	isIntact, err := beginsWith(j.file, j.Count*recordSize, j.CRC)
	if err == nil && !isIntact {
		return errors.New("the counter's journal is damaged")
	}
	return err
}

// beginsWith reports whether r begins with size bytes that have a checksum.
func beginsWith(r io.Reader, size int64, crc uint32) (bool, error) {
	sum := crc32.NewIEEE()
	n, err := io.Copy(sum, io.LimitReader(r, size))
	return n == size && sum.Sum32() == crc, err
}

// add appends a record. After an error the journal is unchanged.
func (j *journal) add(r record) error {
	if len(j.pending) >= pageSize*recordSize {
		if err := j.flush(); err != nil {
			return err
		}
	}
	j.pending = binary.LittleEndian.AppendUint64(j.pending, r.tag)
	j.pending = binary.LittleEndian.AppendUint64(j.pending, math.Float64bits(r.difficulty))
	j.pending = binary.LittleEndian.AppendUint32(j.pending, r.login)
	j.CRC = crc32.Update(j.CRC, crc32.IEEETable, j.pending[len(j.pending)-recordSize:])
	j.Count++
	return nil
}

func (j *journal) flush() error {
	_, err := j.file.WriteAt(j.pending, j.Count*recordSize-int64(len(j.pending)))
	if err == nil {
		j.pending = j.pending[:0]
	}
	return err
}

// A cursor reads neighbouring records of a flushed journal, in either direction.
type cursor struct {
	journal    *journal
	first, end int64 // the records in page
	page       [pageSize * recordSize]byte

	// err is set once a read has failed. The records are then meaningless.
	err error
}

func (c *cursor) at(i int64) record {
	if i < c.first || i >= c.end {
		c.first = i - i%pageSize
		c.end = min(c.first+pageSize, c.journal.Count)
		if _, err := c.journal.file.ReadAt(c.page[:(c.end-c.first)*recordSize], c.first*recordSize); err != nil {
			c.err = fmt.Errorf("read the counter's journal: %w", err)
		}
	}
	b, order := c.page[(i-c.first)*recordSize:], binary.LittleEndian
	return record{order.Uint64(b), math.Float64frombits(order.Uint64(b[8:])), order.Uint32(b[16:])}
}
