package doctor

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/frostfed/frostfed/cmd/node/internal/config"
	"github.com/frostfed/frostfed/cmd/node/internal/daemon"
	"github.com/frostfed/frostfed/internal/base/filemode"
	"github.com/frostfed/frostfed/internal/base/hint"
	"github.com/frostfed/frostfed/internal/member/datadir"
	"github.com/frostfed/frostfed/internal/member/store"
	"github.com/frostfed/frostfed/internal/server/access"
)

// Unix permission bits.
const (
	groupAndOtherBits = 0o077
	groupWrite        = 0o020
	otherRead         = 0o004
	otherWrite        = 0o002
)

// checkFiles checks the ownership and permissions of the files this member relies on.
func (dc *doctorContext) checkFiles(context.Context) []Check {
	const name = "files"
	info, err := os.Stat(dc.Dir)
	if err != nil {
		return failed(name, err, "specify the data directory with --dir")
	}
	if !filemode.Supported {
		return []Check{warning(name, "permissions are not checked on this system", "keep other users out of "+dc.Dir)}
	}
	if uid, _, ok := filemode.Owner(info); ok && uid != 0 && uid != os.Geteuid() {
		seen := fmt.Sprintf("owned by user %d, but running as user %d", uid, os.Geteuid())
		return []Check{warning(name, seen, asOwner).about(dc.Dir)}
	}

	var checks []Check
	if mode := info.Mode().Perm(); mode&groupAndOtherBits != 0 {
		seen := fmt.Sprintf("other users can access the data directory (mode %04o)", mode)
		action := "unless they need to reach a socket, run: chmod 700 " + hint.Quote(dc.Dir)
		checks = append(checks, warning(name, seen, action).about(dc.Dir))
	}

	for _, file := range []string{".", config.Name, "charter.toml", "invitation.txt", "state", access.TokenFile} {
		path := filepath.Join(dc.Dir, file)
		checks = append(checks, failed(name, filemode.CheckWriters(path), "chmod go-w "+hint.Quote(path))...)
		// CheckWriters allows write access for the daemon's own groups. We can't tell who else is in those groups, so
		// warn about it here.
		if info, err := os.Stat(path); err == nil && info.Mode().Perm()&(groupWrite|otherWrite) == groupWrite {
			seen := fmt.Sprintf("writable by its group (mode %04o)", info.Mode().Perm())
			action := "unless no other user is in that group, as in a container, run: chmod g-w " + hint.Quote(path)
			checks = append(checks, warning(name, seen, action).about(path))
		}
	}

	for _, secret := range []string{filepath.Join(dc.stateDir(), store.File), filepath.Join(dc.Dir, access.KeyFile)} {
		if _, err := os.Stat(secret); err == nil {
			checks = append(checks, failed(name, filemode.CheckPrivate(secret), "chmod 600 "+hint.Quote(secret))...)
		}
	}
	if dc.config != nil {
		checks = append(checks, checkNamedFiles(*dc.config)...)
	}

	if len(checks) == 0 {
		return []Check{ok(name, "ownership and permissions in %s are safe", dc.Dir)}
	}
	return checks
}

// checkNamedFiles checks the secret files and executables referenced by the configuration.
func checkNamedFiles(f config.File) []Check {
	const name = "files"
	var checks []Check

	secrets := []string{
		f.Chain.CookieFile, f.Chain.PasswordFile, f.API.KeyFile, f.Proxy.PasswordFile, f.Certificate.KeyFile,
	}
	for _, path := range secrets {
		if info, err := os.Stat(path); err == nil && info.Mode().Perm()&otherRead != 0 {
			seen := fmt.Sprintf("this secret is world-readable (mode %04o)", info.Mode().Perm())
			checks = append(checks, warning(name, seen, "chmod o= "+hint.Quote(path)).about(path))
		}
	}

	if len(f.Policy.Validator) > 0 {
		err := daemon.CheckStartable(f.Policy.Validator[0])
		checks = append(checks, failed("validator", err, "fix policy.validator; nothing is approved until you do")...)
	}
	for _, path := range daemon.Programs(f) {
		checks = append(checks, failed(name, filemode.CheckProgram(path), "chmod go-w "+hint.Quote(path))...)
	}
	return checks
}

const (
	// A failed write stops the daemon, so complain well before the disk is full.
	minFreeBytes = 64 << 20
	lowFreeBytes = datadir.LowBytes
	minFreeFiles = 100

	// Members persist each vote before sending it, so a slow disk delays every log entry.
	slowSync = 100 * time.Millisecond
	badSync  = time.Second

	syncRounds = 5
	syncBytes  = 32 << 10 // roughly the size of one commit
)

// databaseDir returns the database directory, or its parent if it doesn't exist yet.
func (dc *doctorContext) databaseDir() string {
	if _, err := os.Stat(dc.stateDir()); err == nil {
		return dc.stateDir()
	}
	return dc.Dir
}

func (dc *doctorContext) checkSpace(context.Context) []Check {
	bytes, files, err := datadir.FreeSpace(dc.databaseDir())
	if errors.Is(err, errors.ErrUnsupported) {
		return []Check{skipped("disk", "this system does not report free space")}
	}
	if err != nil {
		return failed("disk", err, "check that the data directory's file system is mounted")
	}
	return []Check{rateSpace(bytes, files)}
}

// rateSpace rates the number of free bytes and inodes. A negative inode count is ignored.
func rateSpace(bytes uint64, files int64) Check {
	const name, action = "disk", "free up disk space; a failed write will stop the daemon"
	seen := fmt.Sprintf("%d MiB free", bytes>>20)
	switch {
	case bytes < minFreeBytes:
		return problem(name, seen, action)
	case files >= 0 && files < minFreeFiles:
		return problem(name, fmt.Sprintf("only %d inodes free", files), action)
	case bytes < lowFreeBytes:
		return warning(name, seen, action)
	}
	return ok(name, "%d GiB free", bytes>>30)
}

func (dc *doctorContext) checkSpeed(context.Context) []Check {
	const name, action = "disk speed", "use a faster disk, or stop other programs that are keeping it busy"
	took, err := timeWrites(dc.databaseDir())
	if err != nil {
		return failed(name, fmt.Errorf("write to the data directory: %w", err),
			"free up disk space, remount the file system read-write, or replace the disk")
	}

	slices.Sort(took)
	median := took[len(took)/2]
	worst := took[len(took)-1]
	seen := fmt.Sprintf("writing %d KiB with fsync takes %v, at worst %v", syncBytes>>10, round(median), round(worst))
	switch {
	case median > badSync:
		return []Check{problem(name, seen, action)}
	case median > slowSync:
		return []Check{warning(name, seen, action)}
	}
	return []Check{ok(name, "%s", seen)}
}

func timeWrites(dir string) ([]time.Duration, error) {
	f, err := os.CreateTemp(dir, ".doctor-*")
	if err != nil {
		return nil, err
	}
	defer os.Remove(f.Name())
	defer f.Close()

	var took []time.Duration
	block := make([]byte, syncBytes)
	for range syncRounds {
		start := time.Now()
		if _, err := f.WriteAt(block, 0); err != nil {
			return nil, err
		}
		if err := f.Sync(); err != nil {
			return nil, err
		}
		took = append(took, time.Since(start))
	}
	return took, nil
}

const noConfig = "no valid configuration"

// checkPorts checks that the daemon, which isn't running, would be able to listen on its addresses.
func (dc *doctorContext) checkPorts(context.Context) []Check {
	const name = "listen"
	if dc.config == nil {
		return []Check{skipped(name, noConfig)}
	}
	if dc.config.Proxy.Address != "" {
		return []Check{skipped(name, "members that use a proxy don't accept incoming connections")}
	}
	if err := dc.config.CheckPorts(false /* isRunning */); err != nil {
		return failed(name, err, "use one of this machine's addresses in "+config.Name)
	}
	return []Check{ok(name, "addresses are available: %s", strings.Join(dc.config.Listen, " "))}
}
