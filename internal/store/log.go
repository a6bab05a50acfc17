package store

import (
	"bytes"
	"crypto/rand"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"

	bolt "go.etcd.io/bbolt"
	"golang.org/x/crypto/cryptobyte"

	"github.com/frostfed/frostfed/internal/hint"
	"github.com/frostfed/frostfed/protocols"
)

// bbolt waits for the disk twice in each transaction. So what is written goes into one transaction that stays open, and
// into a write-ahead log beside the database. When the log is full that transaction is committed, and the log begins again.
//
//	mark 16 | frames
//	frame: length u32 | sum 16 | synced u32 | entries
//	entry: kind u8 | key, 24-bit length first | value, likewise
//
// The database holds the mark of the log that continues it, so no other log is taken for that one. Each sum includes
// the mark and the sum before it. So the log ends where a write was interrupted, or where an older log, which
// is overwritten in place, goes on. Each frame says how much of the log was on disk before it. So if an earlier one is
// damaged, the disk has changed it, unlike an interrupted write, and the database is refused.
//
// Libraries for such logs sync each write, or refuse a log whose last write was interrupted.

// LogFile is the name of the write-ahead log within the folder of the database. A member that was stopped does not need it.
const LogFile = "state.wal"

const (
	// logSize is the size of the file, which never changes: else each sync would have to write the size, too.
	logSize = 1 << 20
	// markSize is that of marks and sums, in bytes.
	markSize   = 16
	frameStart = 4 + markSize // of what the sum is of
	syncedSize = 4
	entryStart = 1 + 3 + 3
)

// Kinds of entries.
const (
	entryPut uint8 = iota
	entryDelete
	entryEvent
	entryPeer // without a value: forget it
)

var errOtherLog = hint.Add(fmt.Errorf("%w: %s continues another state of %s", ErrCorrupt, LogFile, File),
	"if you put back a copy of %s, delete %s and start with --restored; else the disk is failing", File, LogFile)

// mark names a log, or a place in it.
type mark [markSize]byte

// next returns the sum of a frame that follows m in the log of a name.
func (m mark) next(name mark, body []byte) mark {
	h := sha256.New()
	h.Write(name[:])
	h.Write(m[:])
	h.Write(body)
	return mark(h.Sum(nil)[:markSize])
}

// log is an open log. The store's lock guards it.
type log struct {
	file *os.File
	name mark  // zero: it has none yet
	last mark  // sum of the last frame, or the name
	end  int64 // of the last frame; 0: nothing was written, not even the name
	// synced is the end of what is on disk for sure.
	synced int64
}

// head returns the name of the log that a file holds.
func head(file io.ReaderAt) (name mark, err error) {
	if _, err = file.ReadAt(name[:], 0); errors.Is(err, io.EOF) {
		return mark{}, nil
	}
	return name, err
}

// prepare gives the file its size.
func (l *log) prepare() error {
	info, err := l.file.Stat()
	if err != nil || info.Size() == logSize {
		return err
	}
	if info.Size() > logSize {
		return fmt.Errorf("%w: %s is too large", ErrCorrupt, LogFile)
	}
	// It may be a copy without its end, which is mostly zeros.
	if _, err := l.file.WriteAt(make([]byte, logSize-info.Size()), info.Size()); err != nil {
		return err
	}
	return l.file.Sync()
}

// append writes a frame. It reports false, and does nothing, if there is no room.
func (l *log) append(b *batch) (bool, error) {
	size := frameStart + syncedSize
	for _, r := range slices.Concat(b.records, b.peers) {
		size += entryStart + len(r.Key) + len(r.Value)
	}
	for _, e := range b.events {
		size += entryStart + len(e.Body)
	}
	if max(l.end, markSize)+int64(size) > logSize {
		return false, nil
	}
	frame := encodeFrame(binary.BigEndian.AppendUint32(make([]byte, frameStart, size), uint32(l.synced)), b)
	l.last = l.last.next(l.name, frame[frameStart:])
	binary.BigEndian.PutUint32(frame, uint32(size-frameStart))
	copy(frame[4:], l.last[:])
	if l.end == 0 {
		frame = append(l.name[:], frame...)
	}
	n, err := l.file.WriteAt(frame, l.end)
	l.end += int64(n)
	return true, err
}

func encodeFrame(out []byte, b *batch) []byte {
	frame := cryptobyte.NewBuilder(out)
	add := func(kind uint8, key string, value []byte) {
		frame.AddUint8(kind)
		frame.AddUint24LengthPrefixed(func(b *cryptobyte.Builder) { b.AddBytes([]byte(key)) })
		frame.AddUint24LengthPrefixed(func(b *cryptobyte.Builder) { b.AddBytes(value) })
	}
	for _, r := range b.records {
		if r.Value == nil {
			add(entryDelete, r.Key, nil)
		} else {
			add(entryPut, r.Key, r.Value)
		}
	}
	for _, e := range b.events {
		add(entryEvent, "", e.Body)
	}
	for _, p := range b.peers {
		add(entryPeer, p.Key, p.Value)
	}
	return frame.BytesOrPanic() // a frame that fits has no longer parts
}

// readLog hands over what a log has and the database has not, frame by frame, and reports whether it continues the
// database. meta is the database's.
func readLog(file io.ReaderAt, meta *bolt.Bucket, take func(*batch) error) (continues bool, err error) {
	at, err := head(file)
	if err != nil || at == (mark{}) || bytes.Equal(at[:], meta.Get(keyFormerLog)) {
		return false, err // it is empty, or the database has all of it
	}
	if !bytes.Equal(at[:], meta.Get(keyLog)) {
		return false, errOtherLog
	}
	name := at
	raw, err := io.ReadAll(io.NewSectionReader(file, 0, logSize))
	if err != nil {
		return false, err
	}
	torn := 0 // end of the first frame that is damaged
	for from := markSize; ; {
		body, sum, ok := frameAt(raw, from)
		if !ok {
			return true, nil
		}
		from += frameStart + len(body)
		switch sound := at.next(name, body) == sum; {
		case !sound && torn != 0:
			return true, nil
		case !sound:
			torn = from
		case torn != 0:
			if int(binary.BigEndian.Uint32(body)) >= torn {
				return false, fmt.Errorf("%w: %s has changed since it was written", ErrCorrupt, LogFile)
			}
		default:
			b, ok := decodeFrame(body[syncedSize:])
			if !ok {
				return false, fmt.Errorf("%w: a frame of %s cannot be read", ErrCorrupt, LogFile)
			}
			if err := take(b); err != nil {
				return false, err
			}
		}
		at = sum
	}
}

// frameAt returns what a frame says that it has, and its sum.
func frameAt(raw []byte, from int) (body []byte, sum mark, ok bool) {
	if len(raw)-from < frameStart {
		return nil, sum, false
	}
	size, sum, rest := binary.BigEndian.Uint32(raw[from:]), mark(raw[from+4:from+frameStart]), raw[from+frameStart:]
	if size < syncedSize || uint64(size) > uint64(len(rest)) {
		return nil, sum, false
	}
	return rest[:size], sum, true
}

func decodeFrame(entries cryptobyte.String) (_ *batch, ok bool) {
	b := new(batch)
	for !entries.Empty() {
		var kind uint8
		var key, value cryptobyte.String
		if !entries.ReadUint8(&kind) || !entries.ReadUint24LengthPrefixed(&key) || !entries.ReadUint24LengthPrefixed(&value) {
			return nil, false
		}
		switch kind {
		case entryPut:
			b.records = append(b.records, protocols.Record{Key: string(key), Value: value})
		case entryDelete:
			b.records = append(b.records, protocols.Record{Key: string(key)})
		case entryEvent:
			b.events = append(b.events, &Event{Body: value})
		case entryPeer:
			b.peers = append(b.peers, protocols.Record{Key: string(key), Value: value})
		default:
			return nil, false
		}
	}
	return b, true
}

// follow names the log that continues the database once tx is committed: another one, if this one was used.
func (l *log) follow(tx *bolt.Tx) (name mark, err error) {
	if l.end == 0 && l.name != (mark{}) {
		return l.name, nil
	}
	rand.Read(name[:])
	meta := tx.Bucket(bucketMeta)
	return name, errors.Join(meta.Put(keyFormerLog, bytes.Clone(meta.Get(keyLog))), meta.Put(keyLog, name[:]))
}
