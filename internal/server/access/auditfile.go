package access

import (
	"errors"
	"os"
	"sync"
)

// maxAuditBytes is the size at which the audit log is rotated. A line has about 200 bytes, and at most a few KiB.
const maxAuditBytes = 64 << 20

// An auditFile is a text file of bounded size. Once it has limit bytes, it replaces the file path+".1".
//
// The file is opened anew for each line. So the operator can move or repair it without a restart.
type auditFile struct {
	path  string
	limit int64

	mu sync.Mutex
}

// append adds a line without a sync. The line survives a crash of the process, but a power failure can lose it.
func (a *auditFile) append(line string) error {
	a.mu.Lock()
	defer a.mu.Unlock()
	if info, err := os.Stat(a.path); err == nil && info.Size() >= a.limit {
		if err := os.Rename(a.path, a.path+".1"); err != nil {
			return err
		}
	}
	f, err := os.OpenFile(a.path, os.O_RDWR|os.O_APPEND|os.O_CREATE, 0o600)
	if err != nil {
		return err
	}
	if endsInsideLine(f) {
		line = "\n" + line
	}
	_, err = f.WriteString(line + "\n")
	return errors.Join(err, f.Close())
}

// endsInsideLine reports whether the last line is incomplete, as after a write to a full disk.
func endsInsideLine(f *os.File) bool {
	info, err := f.Stat()
	if err != nil || info.Size() == 0 {
		return false
	}
	var last [1]byte
	_, err = f.ReadAt(last[:], info.Size()-1)
	return err != nil || last[0] != '\n'
}
