package daemon

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/frostfed/frostfed"
	"github.com/frostfed/frostfed/internal/base/hint"
	"github.com/frostfed/frostfed/internal/member/datadir"
)

// haltFile holds the reason for which the member has stopped by itself, until its next start. It only informs the
// operator, so errors in writing and removing it are ignored.
const haltFile = "halted.txt"

func noteHalt(dir string, reason error) {
	text := reason.Error()
	if errors.Is(reason, frostfed.ErrCloned) {
		text = frostfed.ErrCloned.Error() // so that WhyDown recognises it
	}
	_ = os.WriteFile(filepath.Join(dir, haltFile), []byte(text), 0o600)
}

func clearHalt(dir string) { _ = os.Remove(filepath.Join(dir, haltFile)) }

// WhyDown explains why the daemon of a folder is stopped, if the member has halted or has lost its database. The error
// has a hint. It is nil if the operator only needs to start the daemon.
func WhyDown(dir string) error {
	if datadir.Dir(dir).IsRolledBack() {
		return fmt.Errorf("the member has halted, because %w", datadir.ErrRolledBack)
	}
	if datadir.Dir(dir).IsRestored() {
		return nil // the operator has already restored the member
	}
	if errors.Is(datadir.Dir(dir).CheckDatabase(), frostfed.ErrDatabaseLost) {
		return hint.Add(frostfed.ErrDatabaseLost,
			"put it back, or run 'frostfed join --restored': see Restore in docs/run/recover.md")
	}
	if text, err := os.ReadFile(filepath.Join(dir, haltFile)); err == nil {
		return explainHalt(string(text))
	}
	return nil
}

func explainHalt(reason string) error {
	// A full disk leaves the file empty.
	err := fmt.Errorf("the member has halted, because %s", cmp.Or(reason, frostfed.ErrDisk.Error()))
	if reason == frostfed.ErrCloned.Error() {
		return hint.Add(err, "stop that process for good, and rejoin; if it is not yours, your secret seed is stolen: "+
			"see Moving a member in docs/run/recover.md")
	}
	return hint.Add(err, "keep the data folder, and remove the cause before you start it: see docs/run/recover.md")
}
