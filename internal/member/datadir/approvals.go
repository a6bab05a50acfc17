package datadir

import (
	"errors"
	"io"
	"os"

	"github.com/frostfed/frostfed/internal/base/durable"
)

// ReservedBytes is the minimum free disk space a member needs to open or approve signing requests. That space is
// reserved for the log, because a failed database write stops the member.
const ReservedBytes = 256 << 20

// IsNearlyFull reports whether the data directory or the database directory is known to have less than ReservedBytes
// free.
func (d Dir) IsNearlyFull() bool {
	for _, dir := range []string{string(d), d.path(stateDir)} {
		if free, _, err := FreeSpace(dir); err == nil && free < ReservedBytes {
			return true
		}
	}
	return false
}

// ExceedsDiskQuota keeps a single proposer from filling the disk with approved requests (spec signer-19). It reports
// whether added, the number of bytes that proposer's requests have appended to the approval log, exceeds the free space
// left above ReservedBytes. added is capped at the log's current size, since the operator may have moved lines
// elsewhere.
func (d Dir) ExceedsDiskQuota(added uint64) bool {
	info, err := os.Stat(d.path(approvalsFile))
	if err != nil {
		return false
	}
	free, _, err := FreeSpace(string(d))
	if err != nil {
		return false
	}

	logged := min(added, uint64(info.Size()))
	return ReservedBytes+logged > free
}

// SaveApprovals appends complete lines to the approval log (spec signer-19) and returns once they're on disk. It
// reopens the file on each call, so the operator can rename it at any time. It isn't safe for concurrent use.
func (d Dir) SaveApprovals(lines []byte) (err error) {
	f, err := os.OpenFile(d.path(approvalsFile), os.O_RDWR|os.O_APPEND|os.O_CREATE, 0o600)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, f.Close()) }()

	info, err := f.Stat()
	if err != nil {
		return err
	}
	last := []byte{'\n'}
	if info.Size() == 0 {
		err = durable.SyncDir(string(d))
	} else {
		_, err = f.ReadAt(last, info.Size()-1)
	}
	if err != nil {
		return err
	}
	if last[0] != '\n' { // A crash or failed write left a partial line. Don't let it corrupt the next one.
		lines = append([]byte{'\n'}, lines...)
	}

	if _, err := f.Write(lines); err != nil {
		return err
	}
	return f.Sync()
}

// NewestApprovals returns the last 64 KiB of the approval log. The first and last lines may be incomplete.
func (d Dir) NewestApprovals() ([]byte, error) {
	const size = 64 << 10
	f, err := os.Open(d.path(approvalsFile))
	if errors.Is(err, os.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	defer f.Close()

	info, err := f.Stat()
	if err != nil {
		return nil, err
	}
	return io.ReadAll(io.NewSectionReader(f, max(0, info.Size()-size), size))
}
