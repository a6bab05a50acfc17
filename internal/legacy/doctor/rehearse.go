package doctor

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"time"

	"connectrpc.com/connect"

	v1 "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/internal/durable"
	"github.com/frostfed/frostfed/internal/keystore"
	"github.com/frostfed/frostfed/internal/legacy/federation"
	"github.com/frostfed/frostfed/internal/legacy/node"
	"github.com/frostfed/frostfed/internal/store"
)

// A rehearsal is what an operator wants to have tried before it is needed: that the
// backup opens and is this member's, that its shares can be computed again, that
// a signature with them would verify, and that the others answer.
//
// It is harmless: keys are opened where they lie and are not copied, the database is
// restored into a temporary folder, nothing is asked of the others but a sign of life,
// and the partial signatures are of use to nobody (federation.Rehearse).

// RehearseOptions say what to rehearse with.
type RehearseOptions struct {
	Options
	Backup     string // folder with the files of a backup; empty: the data folder itself
	Passphrase []byte
}

// Rehearse tries a restore, and whether the others answer. If all of the backup is in
// order it leaves a note of it in the data folder.
func Rehearse(ctx context.Context, o RehearseOptions) Report {
	o.Options = o.withDefaults()
	s := &subject{Options: o.Options}
	s.look(ctx)
	r := &rehearsal{subject: s, backup: o.Backup, phrase: o.Passphrase, from: o.Dir}
	if o.Backup != "" {
		r.from = node.Dir(o.Backup)
	}
	probes := []probe{{"backup", r.restore}, {"members", s.answer}}
	report := Report{Running: s.status != nil, Checks: runAll(ctx, max(s.Timeout, shareTimeout), probes)}
	if slices.ContainsFunc(report.Checks, func(c Check) bool { return c.Verdict == Problem && !aboutMembers(c) }) {
		return report
	}
	if err := r.note(); err != nil {
		report.Checks = append(report.Checks, explained("backup", err, "the rehearsal itself succeeded; check the data folder"))
	}
	return report
}

// shareTimeout is for the passphrase, on purpose a second of work, and for the shares of
// many keys among many members.
const shareTimeout = time.Minute

func aboutMembers(c Check) bool { return c.Name == "member" || c.Name == "members" }

type rehearsal struct {
	*subject
	backup string
	from   node.Dir // where the files to restore are
	phrase []byte
}

// restore does what a restore would, in a temporary folder.
func (r *rehearsal) restore(ctx context.Context) (out []Check) {
	const seed, files, database = "backup seed", "backup files", "backup database"
	keys, err := r.from.OpenKeys(r.phrase)
	if errors.Is(err, keystore.ErrMissing) {
		return append(out, problem(seed, text(err), "name the folder that holds keys/seed.age; without a copy of it this member cannot be restored"))
	}
	if err != nil {
		return append(out, explained(seed, err, "try another copy of keys/seed.age, and the passphrase; without them this member cannot be restored"))
	}
	defer keys.Host.Wipe()
	if r.self != "" && keys.ID() != r.self {
		return append(out, problem(seed, "it opens, but belongs to a different member than the data folder", "find the backup of this member"))
	}

	charter, err := r.from.Charter()
	if err != nil && r.backup != "" && r.charter != nil {
		charter = r.charter
		out = append(out, warning(files, "charter.toml: "+text(err), "put a copy of charter.toml into the backup"))
	} else if err != nil {
		return append(out, explained(files, err, "get charter.toml from another member, and compare the federation ID"))
	} else if r.charter != nil && charter.ID() != r.charter.ID() {
		return append(out, problem(files, fmt.Sprintf("the charter of the backup is of %s, that of the data folder of %s", charter.ID(), r.charter.ID()),
			"find out which federation this member belongs to"))
	}
	cfg, err := node.LoadConfig(string(r.from))
	if err != nil {
		out = append(out, warning(files, "config.toml: "+text(err), "put a copy of config.toml into the backup; after a restore it would have to be written again"))
		cfg = node.DefaultConfig("restored", charter.Network)
	}
	if len(out) == 0 {
		out = append(out, ok(files, "charter.toml and config.toml are there"))
	}

	scratch, err := os.MkdirTemp("", "frostfed-rehearsal-")
	if err != nil {
		return append(out, explained(database, err, "make room in the folder for temporary files"))
	}
	defer os.RemoveAll(scratch)
	own, err := r.copyState(ctx, filepath.Join(scratch, store.File))
	none := errors.Is(err, fs.ErrNotExist)
	switch {
	case none:
		out = append(out, skipped(database, "this member has none yet, so there are no keys"))
	case err != nil:
		return append(out, explained(database, err, "check the disk with the backup"))
	}
	result, err := node.Rehearse(node.Options{Dir: r.from, Config: cfg, Charter: charter, Keys: keys, Version: r.Version}, scratch)
	switch {
	case errors.Is(err, node.ErrStranger):
		return append(out, problem(seed, text(err), "this is the seed of another member, or the charter of another federation"))
	case err != nil:
		return append(out, explained(database, err, "try an older copy of state/state.db, and see Restore in docs/run/recover.md"))
	}
	out = append(out, ok(seed, "it opens, and is that of %s", result.Name))
	if own && !none {
		out = append(out, ok(database, "%d records were restored into a temporary folder", result.Records))
	} else if !none {
		out = append(out, warning(database, "the backup has none; the one in use was taken",
			"back it up: if all members lose it, all coins are lost; see Backup in docs/run/recover.md"))
	}
	for _, k := range result.Keys {
		if k.Err != nil {
			out = append(out, problem("share", text(k.Err), "check that the backup is complete and newer than the key; the others can still sign if t of them are left").about(k.Label))
			continue
		}
		out = append(out, ok("share", "it was computed from the seed, and a partial signature with it verifies").about(k.Label))
	}
	return append(out, r.newer(ctx, result)...)
}

// newer finds keys that are in use and that the restored database does not know.
func (r *rehearsal) newer(ctx context.Context, result node.Rehearsal) (out []Check) {
	if r.status == nil || r.backup == "" {
		return nil
	}
	res, err := r.Client.ListKeys(ctx, connect.NewRequest(&v1.ListKeysRequest{}))
	if err != nil {
		return nil // what the daemon knows is not what is rehearsed
	}
	for _, k := range res.Msg.Keys {
		known := func(r federation.RehearsedKey) bool { return r.ID.String() == k.Id }
		if k.Active && !slices.ContainsFunc(result.Keys, known) {
			out = append(out, warning("share", "it is newer than the database of the backup: it would come back from the other members",
				"make a new copy of state/state.db").about(k.Label))
		}
	}
	return out
}

// copyState puts a database to restore at path: that of the backup; else, and own is
// false if there is a backup, the one in use.
func (r *rehearsal) copyState(ctx context.Context, path string) (own bool, err error) {
	if r.backup != "" {
		err := copyFile(path, filepath.Join(r.from.StatePath(), store.File))
		if !errors.Is(err, fs.ErrNotExist) {
			return true, err
		}
	}
	if r.status == nil && errors.Is(r.stateErr, store.ErrLocked) {
		return false, r.stateErr
	}
	if r.status == nil {
		return r.backup == "", copyFile(path, filepath.Join(r.Dir.StatePath(), store.File))
	}
	stream, err := r.Client.CopyState(ctx, connect.NewRequest(&v1.CopyStateRequest{}))
	if err != nil {
		return false, err
	}
	defer stream.Close()
	f, err := os.OpenFile(path, os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o600)
	if err != nil {
		return false, err
	}
	for err == nil && stream.Receive() {
		_, err = f.Write(stream.Msg().Part)
	}
	return r.backup == "", errors.Join(err, stream.Err(), f.Close())
}

func copyFile(to, from string) error {
	in, err := os.Open(from)
	if err != nil {
		return err
	}
	defer in.Close()
	out, err := os.OpenFile(to, os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	_, err = io.Copy(out, in)
	return errors.Join(err, out.Close())
}

// answer asks the others for a sign of life: through the daemon, or as a stranger.
func (s *subject) answer(ctx context.Context) []Check {
	if s.status == nil {
		return s.dialed(ctx)
	}
	res, err := s.Client.ProbeMembers(ctx, connect.NewRequest(&v1.ProbeMembersRequest{}))
	if err != nil {
		return []Check{explained("members", err, "read the log of the daemon")}
	}
	var out []Check
	answered := 1
	for _, m := range res.Msg.Members {
		subject := memberName(m.Member)
		if !m.Answered {
			out = append(out, warning("member", "does not answer: "+m.Error, "ask its operator whether it runs").about(subject))
			continue
		}
		answered++
		out = append(out, ok("member", "answers within %.1f ms", m.RttMs).about(subject))
	}
	n, t := len(res.Msg.Members)+1, int(s.status.T)
	seen := fmt.Sprintf("%d of %d members answer, this one included; %d must sign", answered, n, t)
	if answered < t {
		return append(out, problem("members", seen, "ask the operators of those that do not"))
	}
	return append(out, ok("members", "%s", seen))
}

// noteFile remembers in the data folder when a restore was rehearsed.
const noteFile = "rehearsal.json"

type note struct {
	At     time.Time `json:"at"`
	Backup bool      `json:"backup"` // from the files of a backup
}

func (r *rehearsal) note() error {
	body, err := json.Marshal(note{r.Now().UTC().Truncate(time.Second), r.backup != ""})
	if err != nil {
		return err
	}
	if err := durable.Replace(filepath.Join(string(r.Dir), noteFile), append(body, '\n'), 0o600); err != nil {
		return fmt.Errorf("note the rehearsal: %w", err)
	}
	return nil
}

const maxNote = 4096

func lastRehearsal(dir node.Dir) (n note, err error) {
	text, err := durable.Read(filepath.Join(string(dir), noteFile), maxNote)
	if err == nil {
		err = json.Unmarshal(text, &n)
	}
	if err != nil {
		return n, fmt.Errorf("read %s: %w", noteFile, err)
	}
	return n, nil
}

// maxRehearsal is how long a rehearsal is good for: media and memories fade.
const maxRehearsal = 180 * 24 * time.Hour

// lastBackup says when a restore was last tried.
func (s *subject) lastBackup(context.Context) []Check {
	const name = "backup"
	last, err := lastRehearsal(s.Dir)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return []Check{warning(name, "no rehearsal of a restore is on record", "'frostfed doctor --rehearse --backup DIR' tries it")}
	case err != nil:
		return []Check{explained(name, err, "'frostfed doctor --rehearse' writes it again")}
	}
	age := s.Now().Sub(last.At)
	seen := "a restore was last rehearsed " + days(age)
	switch {
	case age > maxRehearsal:
		return []Check{warning(name, seen, "try it again: 'frostfed doctor --rehearse --backup DIR'")}
	case !last.Backup:
		return []Check{warning(name, seen+", from the data folder itself and not from a backup",
			"'frostfed doctor --rehearse --backup DIR' tries the files of the backup")}
	}
	return []Check{ok(name, "%s, from a backup", seen)}
}
