package recoveryfile

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/frostfed/frostfed/internal/base/durable"
	"github.com/frostfed/frostfed/internal/recovery"
)

// ErrOlder means that the copy is an older version of the recovery file.
var ErrOlder = errors.New("the copy is an older version of the recovery file")

// Read returns the contents of the recovery file in a data directory.
func Read(dir string) ([]byte, error) {
	return durable.Read(filepath.Join(dir, Name), recovery.MaxSize)
}

// Load reads and verifies the recovery file in dir.
func Load(dir string) (*recovery.File, error) {
	text, err := Read(dir)
	if err != nil {
		return nil, err
	}
	return recovery.Parse(text)
}

// CheckCopy returns nil if the copy at path matches the recovery file in the data directory dir. Otherwise, it returns
// one of this package's errors or a file system error. It's read-only.
func CheckCopy(dir, path string) error {
	if path == "" {
		return ErrUnset
	}
	if err := checkCopyPath(dir, path); err != nil {
		return err
	}

	text, err := Read(dir)
	if err != nil {
		return err
	}
	stored, err := durable.Read(path, recovery.MaxSize)
	if err != nil {
		return fmt.Errorf("read copy: %w", err)
	}

	if bytes.Equal(stored, text) {
		return nil
	}
	if err := checkSupersedes(text, stored); err != nil {
		return err
	}
	return ErrOlder
}

// IsBehind reports whether the recovery file in a data directory claims to be newer than the member's log.
func IsBehind(dir string) bool {
	_, err := os.Lstat(filepath.Join(dir, BehindName))
	return err == nil
}

// MarkUnconfirmed writes [UnconfirmedName] into a data directory.
func MarkUnconfirmed(dir string) error {
	const text = "The recovery file was restored, and the node's log hasn't confirmed it yet.\n"
	return durable.Replace(filepath.Join(dir, UnconfirmedName), []byte(text), 0o600)
}

// IsUnconfirmed reports whether the recovery file in a data directory may not have come from the member's log.
func IsUnconfirmed(dir string) bool {
	_, err := os.Lstat(filepath.Join(dir, UnconfirmedName))
	return err == nil || IsBehind(dir)
}
