package store

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	bolt "go.etcd.io/bbolt"
	bolterrors "go.etcd.io/bbolt/errors"

	"github.com/frostfed/frostfed/protocols"
)

// File is the name of the database within its folder.
const File = "state.db"

// Contents is all there is in a database.
type Contents struct {
	Owner   []byte                      // as given to Open
	Records []protocols.Record          // in order of their keys
	Peers   map[protocols.NodeID][]byte // as given to SavePeer
}

// Read reads a database that nobody has open, and changes nothing: a daemon that
// starts meanwhile waits. Each record is checked. Errors are those of Open; one
// that matches fs.ErrNotExist means that there is none.
func Read(dir string) (Contents, error) {
	path := filepath.Join(dir, File)
	var out Contents
	info, err := os.Lstat(path)
	if err != nil {
		return out, fmt.Errorf("read database: %w", err)
	}
	if !info.Mode().IsRegular() || info.Size() == 0 { // bolt would begin a new one
		return out, fmt.Errorf("read database %s: %w: the file is empty", path, ErrCorrupt)
	}
	err = readOnly(path, func(db *bolt.DB) error {
		return db.View(func(tx *bolt.Tx) error {
			meta := tx.Bucket(bucketMeta)
			if meta == nil || tx.Bucket(bucketRecords) == nil || tx.Bucket(bucketPeers) == nil {
				return fmt.Errorf("%w: it is not a database of a member", ErrCorrupt)
			}
			if v := meta.Get(keySchema); len(v) != 1 || v[0] > schemaVersion {
				return ErrSchema
			}
			out.Owner = append([]byte{}, meta.Get(keyOwner)...)
			if out.Records, err = load(tx); err != nil {
				return err
			}
			if out.Peers, err = loadPeers(tx); err != nil {
				return err
			}
			return out.follow(filepath.Join(dir, LogFile), meta)
		})
	})
	if err != nil {
		return Contents{}, fmt.Errorf("read database %s: %w", path, err)
	}
	return out, nil
}

// follow adds what the log has, since the last process ended without Close.
func (c *Contents) follow(path string, meta *bolt.Bucket) error {
	file, err := os.Open(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	defer file.Close()
	records := make(map[string]protocols.Record, len(c.Records))
	for _, r := range c.Records {
		records[r.Key] = r
	}
	_, err = readLog(file, meta, func(b *batch) error {
		for _, r := range b.records {
			if records[r.Key] = r; r.Value == nil {
				delete(records, r.Key)
			}
		}
		for _, p := range b.peers {
			if c.Peers[protocols.NodeID(p.Key)] = p.Value; len(p.Value) == 0 {
				delete(c.Peers, protocols.NodeID(p.Key))
			}
		}
		return nil
	})
	c.Records = slices.SortedFunc(maps.Values(records), func(a, b protocols.Record) int { return strings.Compare(a.Key, b.Key) })
	return err
}

func readOnly(path string, f func(*bolt.DB) error) error {
	return guard(func() error {
		db, err := bolt.Open(path, 0o600, &bolt.Options{Timeout: lockTimeout, ReadOnly: true})
		switch {
		case errors.Is(err, bolterrors.ErrTimeout):
			return ErrLocked
		case errors.Is(err, bolterrors.ErrInvalid), errors.Is(err, bolterrors.ErrChecksum), errors.Is(err, bolterrors.ErrVersionMismatch),
			errors.Is(err, io.ErrUnexpectedEOF), errors.Is(err, io.EOF):
			return fmt.Errorf("%w: %w", ErrCorrupt, err)
		case err != nil:
			return err
		}
		defer db.Close()
		return f(db)
	})
}

// Copy writes the database as it is now, while it is in use: the copy is a database that Open takes. w may be slow: bbolt
// lets a database that is being read neither grow nor reuse pages, so w gets what was copied to a file before.
func (s *Store) Copy(w io.Writer) error {
	file, err := os.CreateTemp(filepath.Dir(s.db.Path()), File+".copy-")
	if err != nil {
		return fmt.Errorf("copy database: %w", err)
	}
	defer file.Close()
	err = os.Remove(file.Name()) // now, so that a killed process leaves nothing behind
	if err == nil {
		s.mu.Lock()
		err = s.fold()
		s.mu.Unlock()
	}
	if err == nil {
		err = guard(func() error {
			return s.db.View(func(tx *bolt.Tx) error {
				_, err := tx.WriteTo(file)
				return err
			})
		})
	}
	if err == nil {
		_, err = file.Seek(0, io.SeekStart)
	}
	if err == nil {
		_, err = io.Copy(w, file)
	}
	if err != nil {
		return fmt.Errorf("copy database: %w", err)
	}
	return nil
}
