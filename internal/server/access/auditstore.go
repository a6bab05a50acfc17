package access

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"strings"
	"time"

	bolt "go.etcd.io/bbolt"
	"google.golang.org/protobuf/proto"

	pb "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/internal/base/hint"
)

// maxAuditEntries bounds the audit log. An entry has about 150 bytes, and at most 2 KiB.
const maxAuditEntries = 100_000

// The buckets of the audit log.
var (
	// entryBucket holds the entries by their numbers.
	entryBucket = []byte("entries")
	// callerBucket has a bucket for each caller, whose keys are the numbers of its entries. The sequence of such a
	// bucket is the count of its keys.
	callerBucket = []byte("shares")
)

// An auditStore keeps the audit log in a database of its own.
//
// When the log is full, the caller with the most entries loses its oldest entry. So a caller that floods the log cannot
// erase the calls of others. All sessions count as one caller.
type auditStore struct {
	db    *bolt.DB
	limit uint64
}

func openAuditStore(path string) (*auditStore, error) {
	db, err := bolt.Open(path, 0o600, &bolt.Options{Timeout: time.Second})
	if err != nil {
		return nil, hint.Add(fmt.Errorf("open %s: %w", path, err), "move the file away to begin a new audit log")
	}
	return &auditStore{db: db, limit: maxAuditEntries}, nil
}

func numberKey(number int64) []byte { return binary.BigEndian.AppendUint64(nil, uint64(number)) }

func callerKeyOf(caller string) []byte {
	if strings.HasPrefix(caller, sessionPrefix) {
		return []byte(sessionPrefix)
	}
	return []byte(caller)
}

// put writes an entry durably. It gives a new entry its number, and replaces an entry that has a number.
func (s *auditStore) put(entry *pb.AuditEntry) error {
	isNew := entry.Number == 0
	err := s.db.Update(func(tx *bolt.Tx) error {
		entries, err := tx.CreateBucketIfNotExists(entryBucket)
		if err != nil {
			return err
		}
		if isNew {
			if err := s.add(tx, entry); err != nil {
				return err
			}
		} else if entries.Get(numberKey(entry.Number)) == nil { // it was dropped while its call ran
			return nil
		}
		value, err := proto.Marshal(entry)
		if err != nil {
			return err
		}
		return entries.Put(numberKey(entry.Number), value)
	})
	if err != nil {
		if isNew {
			entry.Number = 0
		}
		return fmt.Errorf("write the audit log: %w", err)
	}
	return nil
}

// add numbers a new entry, and makes room for it.
func (s *auditStore) add(tx *bolt.Tx, entry *pb.AuditEntry) error {
	callers, err := tx.CreateBucketIfNotExists(callerBucket)
	if err != nil {
		return err
	}
	number, err := tx.Bucket(entryBucket).NextSequence()
	if err == nil && number > s.limit {
		err = dropOne(callers, tx.Bucket(entryBucket))
	}
	if err != nil {
		return err
	}
	entry.Number = int64(number)
	own, err := callers.CreateBucketIfNotExists(callerKeyOf(entry.Caller))
	if err != nil {
		return err
	}
	return errors.Join(own.Put(numberKey(entry.Number), nil), own.SetSequence(own.Sequence()+1))
}

// dropOne deletes the oldest entry of the caller with the most entries.
func dropOne(callers, entries *bolt.Bucket) error {
	var largest *bolt.Bucket
	err := callers.ForEachBucket(func(name []byte) error {
		if b := callers.Bucket(name); largest == nil || b.Sequence() > largest.Sequence() {
			largest = b
		}
		return nil
	})
	if err != nil || largest == nil {
		return err
	}
	oldest, _ := largest.Cursor().First()
	return errors.Join(entries.Delete(oldest), largest.Delete(oldest), largest.SetSequence(largest.Sequence()-1))
}

// list returns up to limit entries whose numbers are below a bound, newest first. caller is empty for all callers.
func (s *auditStore) list(caller string, below int64, limit int) (list []*pb.AuditEntry, err error) {
	err = s.db.View(func(tx *bolt.Tx) error {
		entries := tx.Bucket(entryBucket)
		index := entries
		if entries != nil && caller != "" {
			index = tx.Bucket(callerBucket).Bucket(callerKeyOf(caller))
		}
		if index == nil {
			return nil
		}
		cursor := index.Cursor()
		key, _ := cursor.Seek(numberKey(below))
		if key == nil {
			key, _ = cursor.Last()
		} else {
			key, _ = cursor.Prev()
		}
		for ; key != nil && len(list) < limit; key, _ = cursor.Prev() {
			entry := new(pb.AuditEntry)
			if err := proto.Unmarshal(entries.Get(key), entry); err != nil {
				return fmt.Errorf("read the audit log: %w", err)
			}
			if caller == "" || entry.Caller == caller {
				list = append(list, entry)
			}
		}
		return nil
	})
	return list, err
}

// fromNewest is the bound with which list begins at the newest entry.
const fromNewest = math.MaxInt64
