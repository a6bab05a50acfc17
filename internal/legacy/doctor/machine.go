package doctor

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"

	ma "github.com/multiformats/go-multiaddr"
	manet "github.com/multiformats/go-multiaddr/net"

	"github.com/frostfed/frostfed/internal/filemode"
	"github.com/frostfed/frostfed/internal/hint"
	"github.com/frostfed/frostfed/internal/legacy/api"
	"github.com/frostfed/frostfed/internal/legacy/node"
	"github.com/frostfed/frostfed/internal/store"
)

// files looks who may read and change what this member relies on.
func (s *subject) files(context.Context) []Check {
	const name = "files"
	var out []Check
	add := func(v Verdict, path, seen, action string) {
		out = append(out, Check{Name: name, Subject: path, Verdict: v, Seen: seen, Action: action})
	}
	dir := string(s.Dir)
	info, err := os.Stat(dir)
	if err != nil {
		return []Check{explained(name, err, "give the data folder with --dir, or make one with 'frostfed init'").about(dir)}
	}
	if uid, _, ok := filemode.Owner(info); ok && uid != 0 && uid != os.Geteuid() {
		seen := fmt.Sprintf("it belongs to user %d, and this is user %d", uid, os.Geteuid())
		return []Check{warning(name, seen, "run this as the user who runs the daemon").about(dir)}
	}
	var programs []string
	if s.cfg != nil {
		programs = s.cfg.Programs()
	}
	database := filepath.Join(s.Dir.StatePath(), store.File)
	for _, err := range hint.Split(hint.Join(s.Dir.CheckWriters(programs...), filemode.CheckPrivate(database))) {
		out = append(out, explained(name, err, "run this as the user who runs the daemon"))
	}
	if mode := info.Mode().Perm(); mode&0o077 != 0 {
		add(Warning, dir, fmt.Sprintf("others can look into the data folder (mode %04o)", mode), "chmod 700 "+dir)
	}
	// The daemon trusts its own groups, but cannot know who else is in them.
	for _, path := range append([]string{s.Dir.ConfigPath(), s.Dir.CharterPath()}, programs...) {
		if info, err := os.Stat(path); err == nil && info.Mode().Perm()&0o022 == 0o020 {
			add(Warning, path, fmt.Sprintf("its group can change it (mode %04o)", info.Mode().Perm()),
				"unless this member is alone in that group, as in a container: chmod g-w "+path)
		}
	}
	if err := api.CheckSocketPath(s.Dir.Socket()); err != nil {
		add(Problem, s.Dir.Socket(), text(err), "move the data folder to a place with a shorter path")
	}
	if s.cfg != nil {
		out = append(out, configured(*s.cfg)...)
	}
	if len(out) == 0 {
		out = append(out, ok(name, "owner and modes of what is in %s are right", dir))
	}
	return out
}

// configured looks at the files that the configuration names.
func configured(cfg node.Config) (out []Check) {
	for _, f := range []struct {
		key, path string
		secret    bool
	}{
		{"chain.cookie_file", cfg.Chain.CookieFile, true},
		{"chain.password_file", cfg.Chain.PasswordFile, true},
		{"chain.cert_file", cfg.Chain.CertFile, false},
	} {
		if f.path == "" {
			continue
		}
		file, err := os.Open(f.path)
		if err != nil {
			out = append(out, problem("files", f.key+": "+text(err), "is the Bitcoin node running, and may this user read its file?").about(f.path))
			continue
		}
		info, err := file.Stat()
		file.Close()
		if err == nil && f.secret && info.Mode().Perm()&0o007 != 0 {
			out = append(out, warning("files", fmt.Sprintf("%s: everybody can read it (mode %04o)", f.key, info.Mode().Perm()), "chmod o= "+f.path).about(f.path))
		}
	}
	if command := cfg.Policy.External; len(command) > 0 {
		if _, err := exec.LookPath(command[0]); err != nil {
			out = append(out, problem("files", "policy.external: "+text(err), "until it can be run every request is refused with external_failed").about(command[0]))
		}
	}
	return out
}

// Limits of disks. A write that fails stops the daemon, so there must be room left
// when somebody looks.
const (
	minFree  = 64 << 20
	fairFree = 1 << 30
	minFiles = 100 // temporary files, the light client's

	// A member answers others after it has written, and a readiness check gives the
	// whole loop two seconds.
	slowSync = 100 * time.Millisecond
	badSync  = time.Second
)

// place is where the database is, or will be.
func (s *subject) place() string {
	if _, err := os.Stat(s.Dir.StatePath()); err == nil {
		return s.Dir.StatePath()
	}
	return string(s.Dir)
}

func (s *subject) disk(context.Context) []Check {
	const name = "disk"
	free, files, err := room(s.place())
	switch {
	case errors.Is(err, errors.ErrUnsupported):
		return []Check{skipped(name, "not supported on this system")}
	case err != nil:
		return []Check{explained(name, err, "check that the file system with the data folder is mounted")}
	}
	const action = "make room: a write that fails stops the daemon, see Disk in docs/run/recover.md"
	seen := fmt.Sprintf("%s free", size(free))
	switch {
	case free < minFree:
		return []Check{problem(name, seen, action)}
	case files >= 0 && files < minFiles:
		return []Check{problem(name, fmt.Sprintf("room for %d more files", files), action)}
	case free < fairFree:
		return []Check{warning(name, seen, action)}
	}
	return []Check{ok(name, "%s", seen)}
}

const (
	syncRounds = 5
	syncBytes  = 32 << 10 // some pages, as a commit writes
)

// diskSpeed measures one small write with its fsync. A commit of the database takes three.
func (s *subject) diskSpeed(context.Context) []Check {
	const name = "disk speed"
	took, err := writes(s.place())
	if err != nil {
		return []Check{explained(name, err, "the daemon stops when this happens to it: make room, mount the file system writable, or replace the disk")}
	}
	slices.Sort(took)
	median, worst := took[len(took)/2], took[len(took)-1]
	seen := fmt.Sprintf("%d KiB are on the disk within %v, at worst %v", syncBytes>>10, round(median), round(worst))
	switch {
	case median > badSync:
		return []Check{problem(name, seen, "use a faster disk, or stop what keeps this one busy: other members will consider this member offline")}
	case median > slowSync:
		return []Check{warning(name, seen, "every answer of this member waits for its disk; frostfed_commit_seconds shows how long")}
	}
	return []Check{ok(name, "%s", seen)}
}

func writes(dir string) (took []time.Duration, err error) {
	f, err := os.CreateTemp(dir, ".doctor-*")
	if err != nil {
		return nil, fmt.Errorf("write to the data folder: %w", err)
	}
	defer os.Remove(f.Name())
	defer f.Close()
	block := make([]byte, syncBytes)
	for range syncRounds {
		begin := time.Now()
		if _, err := f.WriteAt(block, 0); err != nil {
			return nil, fmt.Errorf("write to the data folder: %w", err)
		}
		if err := f.Sync(); err != nil {
			return nil, fmt.Errorf("write to the data folder: %w", err)
		}
		took = append(took, time.Since(begin))
	}
	return took, nil
}

// listen looks whether the addresses can be listened on. While the daemon runs
// it has them.
func (s *subject) listen(context.Context) []Check {
	const name = "listen"
	if s.status != nil {
		return []Check{ok(name, "the daemon listens: %s", strings.Join(s.status.ListenAddrs, " "))}
	}
	if s.cfg == nil {
		return []Check{skipped(name, noConfig)}
	}
	var out []Check
	for _, a := range s.cfg.Listen {
		if err := node.Bind(a); err != nil && !errors.Is(err, node.ErrNoFamily) {
			out = append(out, cannotBind(name, err, "listen").about(a))
		}
	}
	if s.cfg.Metrics != "" {
		l, err := net.Listen("tcp", s.cfg.Metrics)
		if err == nil {
			err = l.Close()
		}
		if err != nil {
			out = append(out, cannotBind(name, err, "metrics").about(s.cfg.Metrics))
		}
	}
	if len(out) == 0 {
		out = append(out, ok(name, "free: %s", strings.Join(s.cfg.Listen, " ")))
	}
	return out
}

func cannotBind(name string, err error, key string) Check {
	action := "check that it is an address of this machine, and set " + key
	switch {
	case inUse(err):
		action = "end the process that has it ('ss -ltnp' shows it), or set " + key + " to another port"
	case errors.Is(err, fs.ErrPermission):
		action = "ports below 1024 need a privilege: set " + key + " to a higher one"
	}
	return problem(name, text(err), action)
}

// current reports whether an address of a card still follows from the configuration.
func current(addr string, cfg node.Config) bool {
	if slices.Contains(cfg.Announce, addr) || slices.Contains(cfg.Listen, addr) {
		return true
	}
	a, err := ma.NewMultiaddr(addr)
	if err != nil {
		return false
	}
	for _, s := range cfg.Listen {
		l, err := ma.NewMultiaddr(s)
		if err != nil {
			continue
		}
		// Any address of the machine, at that port.
		if manet.IsIPUnspecified(l) && port(a) == port(l) {
			return true
		}
	}
	return false
}

func port(a ma.Multiaddr) string {
	for _, p := range []int{ma.P_TCP, ma.P_UDP} {
		if v, err := a.ValueForProtocol(p); err == nil {
			return ma.ProtocolWithCode(p).Name + v
		}
	}
	return ""
}

func size(bytes uint64) string {
	switch {
	case bytes >= 10<<30:
		return fmt.Sprintf("%d GiB", bytes>>30)
	case bytes >= 10<<20:
		return fmt.Sprintf("%d MiB", bytes>>20)
	}
	return fmt.Sprintf("%d KiB", bytes>>10)
}
