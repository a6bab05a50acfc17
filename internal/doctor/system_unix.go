//go:build linux || darwin

package doctor

import (
	"fmt"
	"syscall"
)

// room returns how many bytes can still be written, and how many files can be made, or -1 if that is not known.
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
