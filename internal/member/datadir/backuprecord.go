package datadir

import (
	"fmt"
	"time"

	"github.com/frostfed/frostfed/internal/base/durable"
	"github.com/frostfed/frostfed/internal/member/datadir/backup"
)

const (
	backupRecordFile   = "backup.txt"
	backupRecordFormat = "%s\nrecovery serial %d\n"
)

// A BackupRecord describes the last backup that was made from a data directory. It doesn't prove that the backup file
// still exists.
type BackupRecord struct {
	Time time.Time

	// RecoverySerial is the serial number of the recovery file inside the backup, or 0 if there was none yet.
	RecoverySerial uint64
}

// RecordBackup replaces the directory's backup record. Call it only after the backup has been written and verified, so
// that a failed or interrupted backup leaves the previous record in place.
func (d Dir) RecordBackup(b *backup.Backup, now time.Time) error {
	var serial uint64
	if b.Recovery != nil {
		serial = b.Recovery.Serial
	}
	text := fmt.Sprintf(backupRecordFormat, now.UTC().Format(time.RFC3339), serial)

	// The file is world-readable because root may back up a node that runs as another user.
	return durable.Replace(d.path(backupRecordFile), []byte(text), 0o644)
}

// LastBackup returns the backup record, or false if it's missing or unreadable. Backups are usually made by another
// process, so don't cache the result.
func (d Dir) LastBackup() (BackupRecord, bool) {
	text, err := durable.Read(d.path(backupRecordFile), maxFileSize)
	if err != nil {
		return BackupRecord{}, false
	}

	var record BackupRecord
	var date string
	if _, err := fmt.Sscanf(string(text), backupRecordFormat, &date, &record.RecoverySerial); err != nil {
		return BackupRecord{}, false
	}
	if record.Time, err = time.Parse(time.RFC3339, date); err != nil {
		return BackupRecord{}, false
	}
	return record, true
}
