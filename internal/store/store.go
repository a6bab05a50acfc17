// Package store keeps the records of the federation's machines in a bbolt
// database, with a write-ahead log in front of it. One Write is atomic: a driver writes the records
// of a batch before anything of that batch becomes visible to others. What was written outlives
// the process at once, and a power failure from the next Sync on.
//
// bbolt has no page checksums, so each record carries its own, and a digest of all
// records notices those that are gone: a flipped bit in a page may hide a promise.
// bbolt keeps two meta pages. If the newest is damaged, the log shows that something is missing, or has it still.
// No secret is ever stored here; see package keystore.
package store

import (
	"bytes"
	"crypto/sha256"
	"crypto/subtle"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"runtime/debug"
	"sync"
	"time"

	bolt "go.etcd.io/bbolt"
	bolterrors "go.etcd.io/bbolt/errors"

	"github.com/frostfed/frostfed/internal/durable"
	"github.com/frostfed/frostfed/internal/filemode"
	"github.com/frostfed/frostfed/protocols"
)

const (
	schemaVersion = 2 // 1: there was no log
	sumSize       = 8
	lockTimeout   = time.Second
)

var (
	bucketMeta    = []byte("meta")
	bucketRecords = []byte("records")
	bucketPeers   = []byte("peers")
	bucketEvents  = []byte("events")
	keySchema     = []byte("schema")
	keyOwner      = []byte("owner")
	keyDigest     = []byte("digest")
	// keyFollowed holds the digest after the last commit that could keep events. After another one, by an older
	// version of this program, something may have happened of which there is no event.
	keyFollowed = []byte("followed")
	// Names of the log that goes on where the database ends, and of the one before it.
	keyLog       = []byte("log")
	keyFormerLog = []byte("log before")
)

// Errors that callers act on.
var (
	ErrLocked  = errors.New("another process uses this data folder")
	ErrCorrupt = errors.New("the database is damaged")
	ErrOwner   = errors.New("the database belongs to another federation or member")
	ErrSchema  = errors.New("the database was written by a newer version of this program")
)

// Store is an open database. Its methods may be called from several goroutines.
type Store struct {
	db *bolt.DB

	mu  sync.Mutex // guards what follows, and is not held while Sync waits for the disk
	tx  *bolt.Tx   // the database, with what only the log has on disk
	log *log
	// written counts what went into the log, and synced is how much of it is on disk.
	written, synced uint64
	// broken is the first failure to write. After a failed fsync nobody knows what
	// the disk holds, and a later one that succeeds proves nothing.
	broken error

	syncing sync.Mutex // held while Sync waits for the disk
}

// Open opens or creates dir/state.db and locks it against other processes.
// owner (federation and member) is stamped at creation and must match later.
func Open(dir string, owner []byte) (*Store, error) { return openWith(dir, owner, os.OpenFile) }

func openWith(dir string, owner []byte, openFile func(string, int, fs.FileMode) (*os.File, error)) (*Store, error) {
	path := filepath.Join(dir, File)
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, fmt.Errorf("open database: %w", err)
	}
	if err := filemode.CheckPrivate(path); err != nil {
		return nil, fmt.Errorf("open database: %w", err)
	}
	var db *bolt.DB
	err := guard(func() (err error) {
		db, err = bolt.Open(path, 0o600, &bolt.Options{Timeout: lockTimeout, OpenFile: openFile})
		return err
	})
	if errors.Is(err, bolterrors.ErrTimeout) {
		return nil, fmt.Errorf("open database %s: %w", path, ErrLocked)
	}
	if err != nil {
		return nil, fmt.Errorf("open database %s: %w", path, err)
	}
	s := &Store{db: db}
	file, err := openFile(filepath.Join(dir, LogFile), os.O_RDWR|os.O_CREATE, 0o600)
	if err == nil {
		s.log = &log{file: file}
		err = errors.Join(s.log.prepare(), durable.SyncDir(dir))
	}
	if err == nil {
		err = s.begin()
	}
	if err == nil {
		err = s.prepare(owner)
	}
	if err != nil {
		s.release()
		return nil, fmt.Errorf("open database %s: %w", path, err)
	}
	return s, nil
}

// prepare makes the database what it was when the last process ended, and begins a new log.
func (s *Store) prepare(owner []byte) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	err := s.update(func(tx *bolt.Tx) error {
		for _, name := range [][]byte{bucketMeta, bucketRecords, bucketPeers, bucketEvents} {
			if _, err := tx.CreateBucketIfNotExists(name); err != nil {
				return err
			}
		}
		meta := tx.Bucket(bucketMeta)
		switch v := meta.Get(keySchema); {
		case v == nil:
			s.log.end = logSize // what it has continued a database that is gone
			name, err := head(s.log.file)
			return errors.Join(err, meta.Put(keyLog, name[:]), meta.Put(keySchema, []byte{schemaVersion}), meta.Put(keyOwner, owner),
				meta.Put(keyDigest, make([]byte, digestSize)))
		case len(v) != 1 || v[0] > schemaVersion:
			return ErrSchema
		case !bytes.Equal(meta.Get(keyOwner), owner):
			return ErrOwner
		}
		if !bytes.Equal(meta.Get(keyFollowed), meta.Get(keyDigest)) {
			if err := tx.DeleteBucket(bucketEvents); err != nil {
				return err
			}
			if _, err := tx.CreateBucket(bucketEvents); err != nil {
				return err
			}
		}
		copy(s.log.name[:], meta.Get(keyLog))
		continues, err := readLog(s.log.file, meta, func(b *batch) error { return b.apply(tx) })
		if continues {
			s.log.end = logSize
		}
		return errors.Join(err, meta.Put(keySchema, []byte{schemaVersion}))
	})
	if err != nil {
		return err
	}
	return s.fold()
}

// begin opens the transaction that takes what is written.
func (s *Store) begin() error {
	return guard(func() (err error) {
		s.tx, err = s.db.Begin(true)
		return err
	})
}

// fold commits what the log has to the database, and begins a new log. The caller holds the lock.
func (s *Store) fold() error {
	var name mark
	err := s.update(func(tx *bolt.Tx) (err error) {
		if name, err = s.log.follow(tx); err == nil {
			err = tx.Commit()
		}
		return err
	})
	if err == nil {
		s.log.name, s.log.last, s.log.end, s.log.synced, s.synced = name, name, 0, 0, s.written
		if err = s.begin(); err != nil {
			s.broken = err
		}
	}
	return err
}

// Write keeps and deletes records, all of them or none. Only the log has them then: they outlive this process, and a
// power failure once Sync has returned. What happened by them is kept with them, for Events to return. After an
// error the caller must stop: its memory is ahead. Every later call fails, too.
func (s *Store) Write(records []protocols.Record, events ...*Event) error {
	if len(records) == 0 && len(events) == 0 {
		return nil
	}
	return s.write(&batch{records: records, events: events})
}

func (s *Store) write(b *batch) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	err := s.update(b.apply)
	if err == nil {
		err = s.append(b)
	}
	if err != nil {
		return fmt.Errorf("write to the database: %w", err)
	}
	return nil
}

func (s *Store) append(b *batch) error {
	fits, err := s.log.append(b)
	if err != nil {
		s.broken = err
		return err
	}
	s.written++
	if !fits {
		s.log.end = logSize // the database moves on without it, so the next log needs another name
		return s.fold()     // with this batch
	}
	return nil
}

// Sync returns once all that was written before is on disk. Several callers share one wait.
func (s *Store) Sync() error {
	s.mu.Lock()
	want := s.written
	s.mu.Unlock()
	s.syncing.Lock()
	defer s.syncing.Unlock()
	s.mu.Lock()
	written, synced, err := s.written, s.synced, s.broken
	name, end := s.log.name, s.log.end
	s.mu.Unlock()
	if err != nil || synced >= want {
		return err
	}
	err = datasync(s.log.file)
	s.mu.Lock()
	defer s.mu.Unlock()
	if err != nil && s.broken == nil {
		s.broken = fmt.Errorf("sync the log of the database: %w", err)
	}
	if s.synced = max(s.synced, written); s.broken == nil && s.log.name == name {
		s.log.synced = max(s.log.synced, end)
	}
	return s.broken
}

// Commit is Write and Sync.
func (s *Store) Commit(records []protocols.Record, events ...*Event) error {
	if err := s.Write(records, events...); err != nil {
		return err
	}
	return s.Sync()
}

// batch is what one write changes, all of it or nothing.
type batch struct {
	records []protocols.Record
	events  []*Event
	peers   []protocols.Record // by ID; one without a value is forgotten
}

// apply brings the database up to date with a write. It gives the same for the same, also after a restart.
func (b *batch) apply(tx *bolt.Tx) error {
	records, peers, meta := tx.Bucket(bucketRecords), tx.Bucket(bucketPeers), tx.Bucket(bucketMeta)
	for _, p := range b.peers {
		var err error
		if len(p.Value) == 0 {
			err = peers.Delete([]byte(p.Key))
		} else {
			err = peers.Put([]byte(p.Key), seal(p.Key, p.Value))
		}
		if err != nil {
			return err
		}
	}
	var d digest
	copy(d[:], meta.Get(keyDigest))
	for _, r := range b.records {
		if old := records.Get([]byte(r.Key)); old != nil {
			d.toggle(r.Key, old)
		}
		var err error
		if r.Value == nil {
			err = records.Delete([]byte(r.Key))
		} else {
			stored := seal(r.Key, r.Value)
			d.toggle(r.Key, stored)
			err = records.Put([]byte(r.Key), stored)
		}
		if err != nil {
			return err
		}
	}
	return errors.Join(meta.Put(keyDigest, d[:]), meta.Put(keyFollowed, d[:]), appendEvents(tx, b.events))
}

// update changes the database in memory. The caller holds the lock.
func (s *Store) update(f func(*bolt.Tx) error) error {
	if s.broken == nil {
		s.broken = guard(func() error { return f(s.tx) })
	}
	return s.broken
}

// view reads the database with all that was written.
func (s *Store) view(f func(*bolt.Tx) error) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.broken != nil {
		return s.broken
	}
	return guard(func() error { return f(s.tx) })
}

// guard turns what bbolt does on damaged pages, panics and faults of its memory
// map, into an error.
func guard(f func() error) (err error) {
	defer debug.SetPanicOnFault(debug.SetPanicOnFault(true))
	defer func() {
		if r := recover(); r != nil {
			err = fmt.Errorf("%w: %v", ErrCorrupt, r)
		}
	}()
	return f()
}

// Load returns all records in order of their keys.
func (s *Store) Load() (out []protocols.Record, err error) {
	err = s.view(func(tx *bolt.Tx) error {
		out, err = load(tx)
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("load: %w", err)
	}
	return out, nil
}

func load(tx *bolt.Tx) (out []protocols.Record, err error) {
	var d digest
	err = tx.Bucket(bucketRecords).ForEach(func(k, v []byte) error {
		value, err := open(string(k), v)
		if err != nil {
			return err
		}
		d.toggle(string(k), v)
		out = append(out, protocols.Record{Key: string(k), Value: value})
		return nil
	})
	if err == nil && !bytes.Equal(d[:], tx.Bucket(bucketMeta).Get(keyDigest)) {
		err = fmt.Errorf("%w: records are missing", ErrCorrupt)
	}
	return out, err
}

// Has reports whether there are records whose keys begin with prefix.
func (s *Store) Has(prefix string) (has bool, err error) {
	err = s.view(func(tx *bolt.Tx) error {
		key, _ := tx.Bucket(bucketRecords).Cursor().Seek([]byte(prefix))
		has = key != nil && bytes.HasPrefix(key, []byte(prefix))
		return nil
	})
	return has, err
}

// SavePeer remembers where a peer was last reached. It is a hint, kept apart from the records. It outlives this process,
// as what Write was given. Nothing to remember means to forget the peer.
func (s *Store) SavePeer(id protocols.NodeID, addrs []byte) error {
	return s.write(&batch{peers: []protocols.Record{{Key: string(id), Value: addrs}}})
}

// LoadPeers returns what SavePeer stored. Damaged entries are left out.
func (s *Store) LoadPeers() (out map[protocols.NodeID][]byte, err error) {
	err = s.view(func(tx *bolt.Tx) error {
		out, err = loadPeers(tx)
		return err
	})
	return out, err
}

func loadPeers(tx *bolt.Tx) (map[protocols.NodeID][]byte, error) {
	out := make(map[protocols.NodeID][]byte)
	err := tx.Bucket(bucketPeers).ForEach(func(k, v []byte) error {
		if value, err := open(string(k), v); err == nil {
			out[protocols.NodeID(k)] = value
		}
		return nil
	})
	return out, err
}

// Close brings the database up to date, so that it is complete without the log, and releases it. The store
// must not be used afterwards.
func (s *Store) Close() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	var err error
	if s.broken == nil { // else the log has what was acknowledged
		if err = s.fold(); err == nil {
			_, err = s.log.file.WriteAt(make([]byte, markSize), 0)
		}
		if err == nil {
			err = s.fold() // so that both meta pages have all
		}
	}
	return errors.Join(err, s.release())
}

// release closes the files as they are.
func (s *Store) release() error {
	if s.tx != nil {
		_ = guard(s.tx.Rollback) // it may have ended
	}
	var err error
	if s.log != nil {
		err = s.log.file.Close()
	}
	return errors.Join(err, s.db.Close())
}

func sum(key string, value []byte) []byte {
	h := sha256.New()
	h.Write([]byte{byte(len(key) >> 8), byte(len(key))})
	h.Write([]byte(key))
	h.Write(value)
	return h.Sum(nil)[:sumSize]
}

const digestSize = sha256.Size

// digest is a hash of a set of records: the sum of theirs in GF(2), so that it
// follows from the records that a commit changes. It is no defence against an attacker who can
// choose records.
type digest [digestSize]byte

func (d *digest) toggle(key string, stored []byte) {
	h := sha256.New()
	h.Write([]byte{byte(len(key) >> 8), byte(len(key))})
	h.Write([]byte(key))
	h.Write(stored)
	subtle.XORBytes(d[:], d[:], h.Sum(nil))
}

func seal(key string, value []byte) []byte {
	return append(sum(key, value), value...)
}

func open(key string, stored []byte) ([]byte, error) {
	if len(stored) < sumSize || !bytes.Equal(sum(key, stored[sumSize:]), stored[:sumSize]) {
		return nil, fmt.Errorf("%w: record %q", ErrCorrupt, key)
	}
	return bytes.Clone(stored[sumSize:]), nil
}
