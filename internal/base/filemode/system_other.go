//go:build !linux && !darwin

package filemode

import "io/fs"

// Owner returns the user and the group that a file belongs to. ok is false on systems without owners.
func Owner(fs.FileInfo) (uid, gid int, ok bool) { return 0, 0, false }

func onReadOnlyMount(string) bool { return false }
