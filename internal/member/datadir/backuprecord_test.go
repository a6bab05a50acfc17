package datadir

import (
	"os"
	"testing"
	"time"

	"github.com/frostfed/frostfed/internal/member/datadir/backup"
	"github.com/frostfed/frostfed/internal/member/datadir/keystore"
	"github.com/frostfed/frostfed/internal/member/peering"
	"github.com/frostfed/frostfed/internal/recovery"
	"github.com/frostfed/frostfed/internal/testutil/must"
)

func TestBackupRecordRoundTrip(t *testing.T) {
	d := Dir(t.TempDir())
	first := time.Date(2027, 1, 2, 3, 4, 5, 0, time.UTC)
	tests := []struct {
		recovery *recovery.File
		want     BackupRecord
	}{
		{nil, BackupRecord{Time: first}},
		{&recovery.File{Serial: 7}, BackupRecord{Time: first.Add(time.Hour), RecoverySerial: 7}},
	}
	for _, test := range tests {
		must.Do(t, d.RecordBackup(&backup.Backup{Recovery: test.recovery}, test.want.Time))
		if got, ok := d.LastBackup(); !ok || got != test.want {
			t.Errorf("LastBackup() = %v, %t; want %v", got, ok, test.want)
		}
	}
}

func TestDamagedBackupRecordCountsAsNoBackup(t *testing.T) {
	d := Dir(t.TempDir())
	for _, text := range []string{"", "2027-01-02T03:04:05Z\n", "yesterday\nrecovery serial 7\n"} {
		must.Do(t, os.WriteFile(d.path(backupRecordFile), []byte(text), 0o600))
		if got, ok := d.LastBackup(); ok {
			t.Errorf("LastBackup() = %v for the file %q, want no record", got, text)
		}
	}
}

func TestInitDiscardsThePreviousSeedsBackupRecord(t *testing.T) {
	d := Dir(t.TempDir())
	must.Do(t, d.RecordBackup(new(backup.Backup), time.Now()))

	var network peering.Network
	network.Listen = []string{"/ip4/127.0.0.1/tcp/4001"}
	_, err := d.Init("alice", "", network, []byte("correct horse battery staple"), keystore.WorkFast)
	must.Do(t, err)
	if got, ok := d.LastBackup(); ok {
		t.Errorf("LastBackup() = %v after Init, want no record", got)
	}
}
