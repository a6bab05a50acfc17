package datadir

import (
	"strings"
	"time"

	"github.com/frostfed/frostfed/internal/base/durable"
)

const backupDateFile = "backup.txt"

// SaveBackupDate records when a backup of the folder has passed its check. The file is readable by all, because root
// may make the backup of another user's member.
func (d Dir) SaveBackupDate(date time.Time) error {
	return durable.Replace(d.path(backupDateFile), []byte(date.UTC().Format(time.RFC3339)+"\n"), 0o644)
}

// BackupDate returns the recorded date, or false if none can be read.
func (d Dir) BackupDate() (time.Time, bool) {
	text, readErr := durable.Read(d.path(backupDateFile), maxFileSize)
	date, err := time.Parse(time.RFC3339, strings.TrimSpace(string(text)))
	return date, readErr == nil && err == nil
}
