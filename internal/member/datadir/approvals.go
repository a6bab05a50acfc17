package datadir

import (
	"errors"
	"io"
	"math"
	"os"

	"github.com/frostfed/frostfed/internal/base/durable"
)

// ReservedBytes is the minimum free disk space a member needs to open or approve signing requests. That space is
// reserved for the log, because a failed database write stops the member.
const ReservedBytes = 256 << 20

// LowBytes is the free disk space below which the operator is warned. The difference from ReservedBytes holds a week of
// approvals at three signatures a second.
const LowBytes = 1 << 30

// Space describes how much room a member has for signing requests (spec signer-19).
type Space struct {
	// IsLow and IsNearlyFull are true if the data directory or the database directory is known to have less than
	// LowBytes or ReservedBytes free, respectively.
	IsLow, IsNearlyFull bool

	// ApprovalBytes is the size of the approval log. Room is how much it can grow before the disk is nearly full, and
	// is practically unlimited if that's unknown.
	ApprovalBytes, Room uint64
}

// Space measures the disk.
func (d Dir) Space() Space {
	free := freeOrUnlimited(string(d))
	least := min(free, freeOrUnlimited(d.path(stateDir)))
	space := Space{IsLow: least < LowBytes, IsNearlyFull: least < ReservedBytes, Room: free - min(free, ReservedBytes)}
	if info, err := os.Stat(d.path(approvalsFile)); err == nil { // SaveApprovals creates it, or reports the error.
		space.ApprovalBytes = uint64(info.Size())
	}
	return space
}

func freeOrUnlimited(dir string) uint64 {
	free, _, err := FreeSpace(dir)
	if err != nil {
		return math.MaxUint64
	}
	return free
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
