//go:build linux || darwin

package doctor

import (
	"errors"
	"fmt"
	"syscall"
)

// room is how many bytes, and files if that is known, may still be written.
func room(dir string) (bytes uint64, files int64, err error) {
	var st syscall.Statfs_t
	if err := syscall.Statfs(dir, &st); err != nil {
		return 0, 0, fmt.Errorf("ask for free space of %s: %w", dir, err)
	}
	files = -1
	if st.Files > 0 {
		files = int64(st.Ffree)
	}
	return uint64(st.Bavail) * uint64(st.Bsize), files, nil //nolint:unconvert // the types differ by system
}

func inUse(err error) bool { return errors.Is(err, syscall.EADDRINUSE) }
