package hooks

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/frostfed/frostfed/internal/member"
)

// maxStderr is how many bytes of a failed program's standard error are kept.
const maxStderr = 1024

// A tailBuffer keeps the last maxStderr bytes, where a stack trace usually names its error.
type tailBuffer []byte

func (b *tailBuffer) Write(p []byte) (int, error) {
	all := append(*b, p...)
	tail := all[max(0, len(all)-maxStderr):]
	*b = append(all[:0], tail...)
	return len(p), nil
}

// saveFailure replaces the file that describes the last failure. Standard error may hold secrets and the proposer's
// bytes, so the file is private and its lines are escaped. It is not synced, because a proposer who can make the
// program fail could then keep the disk busy.
func (p *Program) saveFailure(request string, cause error, stderr []byte) error {
	text := fmt.Appendf(nil, "request %s: %v\n", request, cause)
	for line := range bytes.Lines(stderr) {
		text = fmt.Appendf(text, "%+q\n", bytes.TrimSuffix(line, []byte("\n")))
	}

	p.saveMu.Lock()
	defer p.saveMu.Unlock()
	path := filepath.Join(p.cfg.Dir, member.FailureFile)
	if err := os.Remove(path); err != nil && !errors.Is(err, fs.ErrNotExist) { // an old file would keep its mode
		return err
	}
	return os.WriteFile(path, text, 0o600)
}
