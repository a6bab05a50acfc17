package filemode

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"testing"
)

func TestOwnGroupsAreTrustedAndOtherUsersAreNot(t *testing.T) {
	const otherID = 54321
	own := os.Getegid()
	for _, c := range []struct {
		mode             fs.FileMode
		gid              int
		private, writers error
		exposed          bool
	}{
		{0o600, own, nil, nil, false},
		{0o660, own, nil, nil, false}, // after Kubernetes applied fsGroup
		{0o440, own, nil, nil, false},
		{0o444, own, nil, nil, true}, // a Docker secret
		{0o644, own, ErrReaders, nil, true},
		{0o602, own, ErrReaders, ErrWriters, false},
		{0o600, otherID, nil, nil, false},
		{0o640, otherID, ErrReaders, nil, true},
		{0o660, otherID, ErrReaders, ErrWriters, true},
	} {
		if c.gid == otherID && os.Geteuid() != 0 {
			t.Logf("mode %04o with a foreign group is not tried: only root can give files away", c.mode)
			continue
		}
		file, link := filepath.Join(t.TempDir(), "file"), filepath.Join(t.TempDir(), "link")
		err := errors.Join(os.WriteFile(file, nil, 0o600), os.Chown(file, -1, c.gid), os.Chmod(file, c.mode),
			os.Symlink(file, link))
		if err != nil {
			t.Fatal(err)
		}
		for _, path := range []string{file, link} {
			private, writers, exposed := CheckPrivate(path), CheckWriters(path), Exposed(path)
			if !errors.Is(private, c.private) || !errors.Is(writers, c.writers) || exposed != c.exposed {
				t.Errorf("%s with mode %04o and group %d: CheckPrivate, CheckWriters, Exposed = %v, %v, %v; "+
					"want %v, %v, %v", path, c.mode, c.gid, private, writers, exposed, c.private, c.writers, c.exposed)
			}
		}
	}
}

func TestProgramThatOthersCanReplaceIsRefused(t *testing.T) {
	const otherID = 54321
	for _, c := range []struct {
		mode fs.FileMode // of the program's folder
		uid  int         // of the program's folder; -1 is this user
		want error
	}{
		{0o755, -1, nil},
		{0o777 | fs.ModeSticky, -1, nil},
		{0o777, -1, ErrWriters},
		{0o755, otherID, ErrWriters},
	} {
		if c.uid == otherID && os.Geteuid() != 0 {
			t.Log("a folder of another user is not tried: only root can give files away")
			continue
		}
		folder := t.TempDir()
		program, link := filepath.Join(folder, "program"), filepath.Join(t.TempDir(), "link")
		err := errors.Join(os.WriteFile(program, nil, 0o700), os.Symlink(program, link), os.Chown(folder, c.uid, -1),
			os.Chmod(folder, c.mode))
		if err != nil {
			t.Fatal(err)
		}
		for _, path := range []string{program, link} {
			if err := CheckProgram(path); !errors.Is(err, c.want) {
				t.Errorf("CheckProgram(%s) with a folder of mode %v and user %d = %v, want %v",
					path, c.mode, c.uid, err, c.want)
			}
		}
	}
}
