package sharelog

import (
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"time"

	"github.com/frostfed/frostfed/internal/base/hint"
)

// A logFile describes the lines of one file that are in the journal.
type logFile struct {
	Size     int64
	CRC      uint32
	Modified time.Time // the file's time when CRC was last found to hold

	// The file's records lie from First up to End in the journal, among those of other files. Best is the lowest hash,
	// in hexadecimal. Few files have a hash as low as a block's, so a search skips nearly all.
	First, End int64
	Best       string
}

// damaged returns the error for a file whose shares are in doubt.
func damaged(name, format string, args ...any) error {
	return hint.Add(fmt.Errorf("the share log's file %s %s", name, fmt.Sprintf(format, args...)),
		"restore the file; to count the log as it is now, stop the counter and delete its file %q", journalName)
}

// survey compares the log with what has been counted, and returns a closed reader for each file with more to read.
func (c *Counter) survey() (readers []*reader, _ error) {
	exists := make(map[string]bool, len(c.files))
	err := c.walk(func(name string, info fs.FileInfo) error {
		exists[name] = true
		f := c.files[name]
		if f == nil {
			f = new(logFile)
		}
		if f.Size > 0 && info.Size() == f.Size && info.ModTime().Equal(f.Modified) {
			return nil
		}
		r := &reader{name: name, path: filepath.Join(c.cfg.Logs, name), counted: f, size: info.Size()}
		if err := r.checkCounted(); err != nil {
			return err
		}
		f.Modified, c.changed[name] = info.ModTime(), true
		readers = append(readers, r)
		return nil
	})
	if err != nil {
		return nil, err
	}
	var missing string // the first by name, so that each poll gives the same reason
	for name, f := range c.files {
		switch {
		case exists[name]:
		case f.End <= c.window.tail: // Old files may be deleted.
			delete(c.files, name)
			c.changed[name] = true
		case missing == "" || name < missing:
			missing = name
		}
	}
	if missing != "" {
		return nil, damaged(missing, "was deleted while its shares are in the window")
	}
	return readers, nil
}

// walk visits each HEIGHT/JOB.sharelog. filepath.Glob would silently skip a folder that cannot be read.
func (c *Counter) walk(visit func(name string, info fs.FileInfo) error) error {
	logs := os.DirFS(c.cfg.Logs)
	folders, err := fs.ReadDir(logs, ".")
	if err != nil {
		return fmt.Errorf("list the share log: %w", err)
	}
	for _, folder := range folders {
		if _, err := strconv.ParseUint(folder.Name(), 16, 32); err != nil {
			continue // ckpool keeps its other logs here too.
		}
		entries, err := fs.ReadDir(logs, folder.Name())
		if err != nil {
			return fmt.Errorf("list the share log: %w", err)
		}
		for _, entry := range entries {
			name := folder.Name() + "/" + entry.Name()
			if filepath.Ext(name) != ".sharelog" {
				continue
			}
			info, err := fs.Stat(logs, name)
			if err != nil {
				return fmt.Errorf("list the share log: %w", err)
			}
			if err := visit(name, info); err != nil {
				return err
			}
		}
	}
	return nil
}
