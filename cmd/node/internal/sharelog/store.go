package sharelog

import (
	"encoding/binary"
	"encoding/json"
	"errors"
	"io/fs"
	"os"
	"path/filepath"

	"go.etcd.io/bbolt"

	"github.com/frostfed/frostfed/internal/base/durable"
)

// The files in Config.Folder. Without the journal the counter reads the log anew, and keeps its answers.
const (
	databaseName = "counter.db"
	journalName  = "journal"
)

// The buckets of the database. The first three describe the journal. Nothing in the others is ever changed.
var (
	journalBucket = []byte("journal") // its own name → the journal's exported fields, in JSON
	filesBucket   = []byte("files")   // name → logFile, in JSON
	loginsBucket  = []byte("logins")  // index → name
	answersBucket = []byte("answers") // block hash → the answer as it is served
	rewardsBucket = []byte("rewards") // height and block hash → a bucket of script → satoshis
)

func bigEndian(n uint64) []byte { return binary.BigEndian.AppendUint64(nil, n) }

// load restores what save has written.
func (c *Counter) load() error {
	path := filepath.Join(c.cfg.Folder, journalName)
	_, err := os.Stat(path)
	isNew := errors.Is(err, fs.ErrNotExist)
	if err := c.db.Update(func(tx *bbolt.Tx) error { return createBuckets(tx, isNew) }); err != nil {
		return err
	}
	if err := c.db.View(c.loadProgress); err != nil {
		return err
	}
	if err := c.journal.open(path); err != nil {
		return err
	}
	return errors.Join(durable.SyncDir(c.cfg.Folder), c.window.moveTo(&c.journal, c.journal.Count))
}

func createBuckets(tx *bbolt.Tx, isNewJournal bool) error {
	var errs []error
	if isNewJournal && tx.Bucket(journalBucket) != nil {
		errs = append(errs, tx.DeleteBucket(journalBucket), tx.DeleteBucket(filesBucket), tx.DeleteBucket(loginsBucket))
	}
	for _, name := range [][]byte{journalBucket, filesBucket, loginsBucket, answersBucket, rewardsBucket} {
		_, err := tx.CreateBucketIfNotExists(name)
		errs = append(errs, err)
	}
	return errors.Join(errs...)
}

func (c *Counter) loadProgress(tx *bbolt.Tx) error {
	return errors.Join(
		tx.Bucket(journalBucket).ForEach(func(_, value []byte) error { return json.Unmarshal(value, &c.journal) }),
		tx.Bucket(filesBucket).ForEach(func(name, value []byte) error {
			c.files[string(name)] = new(logFile)
			return json.Unmarshal(value, c.files[string(name)])
		}),
		tx.Bucket(loginsBucket).ForEach(func(_, name []byte) error {
			c.number(string(name))
			c.savedLogins++
			return nil
		}),
	)
}

// save writes the journal before the database. After a crash in between, the same lines are read again, and overwrite
// their records.
func (c *Counter) save() error {
	if len(c.changed) == 0 {
		return nil
	}
	if err := errors.Join(c.journal.flush(), c.journal.file.Sync()); err != nil {
		return err
	}
	err := c.db.Update(func(tx *bbolt.Tx) error {
		errs := []error{putJSON(tx.Bucket(journalBucket), journalBucket, &c.journal)}
		for name := range c.changed {
			if f, ok := c.files[name]; ok {
				errs = append(errs, putJSON(tx.Bucket(filesBucket), []byte(name), f))
			} else {
				errs = append(errs, tx.Bucket(filesBucket).Delete([]byte(name)))
			}
		}
		for i := c.savedLogins; i < len(c.logins); i++ {
			errs = append(errs, tx.Bucket(loginsBucket).Put(bigEndian(uint64(i)), []byte(c.logins[i].name)))
		}
		return errors.Join(errs...)
	})
	if err == nil {
		clear(c.changed)
		c.savedLogins = len(c.logins)
	}
	return err
}

func putJSON(b *bbolt.Bucket, key []byte, value any) error {
	data, err := json.Marshal(value)
	if err != nil {
		return err
	}
	return b.Put(key, data)
}
