package daemon

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"

	"github.com/frostfed/frostfed"
	"github.com/frostfed/frostfed/internal/base/hint"
	"github.com/frostfed/frostfed/internal/member/datadir"
)

// haltFile records why the member halted, and is removed on the next start. The first line is the cause and the second
// is a hint. The file is purely informational, so errors writing or removing it are ignored.
const haltFile = "halted.txt"

const (
	haltHint   = "keep the data directory and fix the cause before restarting; see docs/operations/troubleshooting.md"
	clonedHint = "stop that process permanently, then rejoin; if it isn't yours, your master seed has been stolen; " +
		"see Moving a member in docs/operations/recover.md"
)

func recordHalt(dir string, reason error) {
	next := cmp.Or(hint.Of(reason), haltHint)
	if errors.Is(reason, frostfed.ErrCloned) {
		next = clonedHint
	}
	cause := strings.ReplaceAll(hint.Message(reason), "\n", "; ")
	_ = os.WriteFile(filepath.Join(dir, haltFile), []byte(cause+"\n"+next+"\n"), 0o600)
}

func clearHalt(dir string) { _ = os.Remove(filepath.Join(dir, haltFile)) }

// WhyDown returns an error with a hint if the daemon in dir is down because the member halted, or lost its database or
// disk. It returns nil if the operator only needs to start the daemon.
func WhyDown(dir string) error {
	if datadir.Dir(dir).IsRolledBack() {
		return fmt.Errorf("the node halted: %w", datadir.ErrRolledBack)
	}
	if datadir.Dir(dir).IsRestored() {
		return nil // the operator has already restored the member
	}
	if errors.Is(datadir.Dir(dir).CheckDatabase(), frostfed.ErrDatabaseLost) {
		return hint.Add(frostfed.ErrDatabaseLost,
			"put the database back, or run 'frostfed join --restored'; see Restore in docs/operations/recover.md")
	}
	if text, err := os.ReadFile(filepath.Join(dir, haltFile)); err == nil {
		return explainHalt(string(text))
	}

	// A disk that has failed can't record the halt that it caused.
	if err := datadir.Dir(dir).CheckWritable(); errors.Is(err, syscall.EROFS) || errors.Is(err, syscall.EIO) {
		return hint.New("its disk is read-only or failing",
			"look for disk errors in the kernel's log, and repair or remount the disk before you start the node")
	}
	return nil
}

// explainHalt converts the contents of haltFile to an error. The file may be empty or truncated if the disk was full.
func explainHalt(text string) error {
	cause, next, _ := strings.Cut(strings.TrimSpace(text), "\n")
	err := fmt.Errorf("the node halted: %s", cmp.Or(cause, frostfed.ErrDisk.Error()))
	return hint.Add(err, "%s", cmp.Or(next, haltHint))
}
