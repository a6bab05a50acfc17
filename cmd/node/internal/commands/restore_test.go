package commands

import (
	"crypto/rand"
	"crypto/sha256"
	"encoding/binary"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/frostfed/frostfed/cmd/node/internal/cli"
	"github.com/frostfed/frostfed/crypto/memberkey"
	"github.com/frostfed/frostfed/crypto/reshare"
	"github.com/frostfed/frostfed/frostfedtest"
	"github.com/frostfed/frostfed/internal/member/datadir/backup"
	"github.com/frostfed/frostfed/internal/member/datadir/recoveryfile"
	"github.com/frostfed/frostfed/internal/recovery"
	"github.com/frostfed/frostfed/internal/testutil/level"
	"github.com/frostfed/frostfed/internal/testutil/must"
)

func recoveryIn(dir string) *recovery.File {
	return must.Get(recovery.Parse(must.Get(recoveryfile.Read(dir))))
}

// saveRecovery writes a recovery file to a new path, with a valid checksum.
func saveRecovery(t *testing.T, file *recovery.File) string {
	path := filepath.Join(t.TempDir(), "recovery.json")
	must.Do(t, os.WriteFile(path, must.Get(file.Encode()), 0o600))
	return path
}

func randomHost() *memberkey.HostKey {
	seed := sha256.Sum256([]byte(rand.Text()))
	return &must.Get(memberkey.Derive(seed[:], 0)).Host
}

// withForgedKey returns a copy of file with a retired key whose holders are made up. If victim isn't nil, the key also
// lists that host key as absent, and gives it a share that doesn't decrypt.
func withForgedKey(file *recovery.File, name string, victim *[33]byte) *recovery.File {
	holders := []*memberkey.HostKey{randomHost(), randomHost(), randomHost()}
	receivers := [][33]byte{holders[0].Public(), holders[1].Public(), holders[2].Public()}
	var absent []int
	if victim != nil {
		absent = []int{len(receivers)}
		receivers = append(receivers, *victim)
	}

	secret := holders[0].Secret() // serves as the dealer's host key and as the whole key
	public := receivers[0][:]
	session := must.Get(reshare.NewSession(reshare.Params{
		Federation:   file.Federation,
		Ceremony:     1,
		Keys:         []reshare.Key{{Public: public, PublicShares: [][]byte{public}}},
		OldThreshold: 1,
		NewThreshold: 3,
		Receivers:    receivers,
		Absent:       absent,
	}))
	dealing := must.Get(session.CheckDealing(0, must.Get(session.Deal(0, secret[:], [][]byte{secret[:]}, [32]byte{}))))
	record := slices.Clone(must.Get(session.Combine([]*reshare.Dealing{dealing})).Bytes())

	// The transcript ends with the encrypted copies of the victim's share (spec resharing-12).
	const copies, copySize = 30, 33 + 32
	for i := range copies * len(absent) {
		record[len(record)-i*copySize-1] ^= 1
	}
	hash := sha256.Sum256(record)
	for i, holder := range holders {
		message := memberkey.Hash("frostfed/v1/reshare ack", binary.BigEndian.AppendUint32(nil, uint32(i)), hash[:])
		ack := must.Get(holder.Sign(message[:], [32]byte{}))
		record = append(record, ack[:]...)
	}

	forged := *file
	key := recovery.Key{Name: name, Retired: true, Suite: reshare.Bitcoin, Public: public, Record: len(file.Records)}
	forged.Keys = append(slices.Clone(file.Keys), key)
	forged.Records = append(slices.Clone(file.Records), recovery.Record{Kind: recovery.Resharing, Data: record})
	return &forged
}

func hostKeyOf(file *recovery.File, member string) *[33]byte {
	i := slices.IndexFunc(file.Members, func(m recovery.Member) bool { return m.Name == member })
	return &file.Members[i].HostKey
}

func TestBackupOfAFormerMember(t *testing.T) {
	level.Need(t, level.CI)
	t.Parallel()
	c := newCluster(t, 3)
	cfg := c.Config("member3")
	s := newSafe(t, cfg)
	before := recoveryIn(cfg.Dir)
	c.Remove("member3")
	c.EnsureKey("late") // which also waits until the handover is complete
	after := recoveryIn(c.Config("member1").Dir)
	genuine := saveRecovery(t, after)
	unreadable := saveRecovery(t, withForgedKey(after, "old", hostKeyOf(before, "member3")))

	s.run(t.TempDir(), "check", "--recovery", genuine).want(t, cli.ExitError, "not in the recovery file's committee")
	s.run(t.TempDir(), "check", "--recovery", unreadable).
		want(t, cli.ExitError, `key "old" is damaged or forged.*has no share for member3`)
	s.run(t.TempDir(), "restore", "--recovery", unreadable, "--work-factor", "10").
		want(t, cli.ExitError, `key "old" is damaged or forged`, "restore without --recovery")

	// A forger can make up a committee without this member, so such a file doesn't replace the backup's.
	dir := t.TempDir()
	s.run(dir, "restore", "--recovery", genuine, "--work-factor", "10").
		want(t, cli.ExitOK, "warning: this member has no current key shares in .* file is forged")
	if got := recoveryIn(dir); got.Checksum() != before.Checksum() {
		t.Errorf("the restored file has committee %d, want the backup's file", got.Committee)
	}
}

func TestRestoreDoesNotReplaceAGoodRecoveryFileWithABadOne(t *testing.T) {
	level.Need(t, level.CI)
	t.Parallel()
	c := newCluster(t, 2)
	c.EnsureKey("k")
	c.Stop("member1")
	cfg := c.Config("member1")
	genuine := recoveryIn(cfg.Dir)
	self := hostKeyOf(genuine, "member1")
	good := newSafe(t, cfg)

	// The second backup's own recovery file has a share that doesn't decrypt.
	flawed := withForgedKey(genuine, "flawed", self)
	must.Do(t, os.WriteFile(filepath.Join(cfg.Dir, recoveryfile.Name), must.Get(flawed.Encode()), 0o600))
	partial := newSafe(t, cfg)

	later := func(file *recovery.File) *recovery.File {
		next := *file
		next.Serial++
		return &next
	}
	renamed := *genuine
	renamed.Name = "other"

	// A file with a full list of retired keys may omit any application key.
	crowded := later(genuine)
	crowded.Keys = slices.DeleteFunc(slices.Clone(crowded.Keys), func(key recovery.Key) bool { return key.Name == "k" })
	for range recovery.MaxRetiredApplicationKeys {
		crowded = withForgedKey(crowded, rand.Text(), nil)
	}

	const (
		differs    = "same serial number but different contents"
		unreadable = `key "flawed" is damaged or forged`
		unchecked  = "warning: not checked: its names, bonds"
	)
	tests := []struct {
		name        string
		from        safe
		given, want *recovery.File // want is nil if the restore must fail
		output      string
	}{
		{name: "no file", from: good, want: genuine, output: "may be out of date"},
		{name: "same file", from: good, given: genuine, want: genuine, output: "may be out of date"},
		{name: "later file", from: good, given: later(genuine), want: later(genuine), output: unchecked},
		{name: "edited file", from: good, given: &renamed, output: differs},
		{name: "unreadable share, same serial", from: good, given: flawed, output: differs},
		{name: "unreadable share, later serial", from: good, given: later(flawed), output: unreadable},
		{name: "live key pushed out", from: good, given: crowded, want: genuine, output: `omits key "k"`},
		{name: "unreadable share in the backup", from: partial, want: flawed, output: unreadable},
		{name: "same unreadable share", from: partial, given: later(flawed), want: later(flawed), output: unreadable},
		{
			name:   "another unreadable share",
			from:   partial,
			given:  later(withForgedKey(flawed, "another", self)),
			output: `key "another" is damaged or forged`,
		},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			dir := t.TempDir()
			args := []string{"--work-factor", "10", "--json"}
			if test.given != nil {
				args = append(args, "--recovery", saveRecovery(t, test.given))
			}
			if test.want == nil {
				args = slices.Delete(args, 2, 3) // errors are easier to match as text
			}

			o := test.from.run(dir, "restore", args...)

			if test.want == nil {
				o.want(t, cli.ExitError, test.output)
				must.Do(t, os.Remove(dir)) // fails unless it's still empty
				return
			}
			o.want(t, cli.ExitOK, test.output)
			if got, want := recoveryIn(dir).Checksum(), test.want.Checksum(); got != want {
				t.Errorf("the restored file has checksum %s, want %s", got, want)
			}
		})
	}

	good.run(t.TempDir(), "check", "--recovery", saveRecovery(t, crowded)).want(t, cli.ExitOK, `why it omits key "k"`)
}

func TestRestoredRecoveryFileNeedsConfirmation(t *testing.T) {
	level.Need(t, level.CI)
	t.Parallel()
	c := newCluster(t, 2)
	cfg := c.Config("member1")
	s := newSafe(t, cfg)
	dir := t.TempDir()
	s.run(dir, "restore", "--work-factor", "10").want(t, cli.ExitOK)

	// Once the node has started, it has a database and no restore marker, even if it can't reach another member.
	c.Stop("member1")
	must.Do(t, os.CopyFS(filepath.Join(dir, "state"), os.DirFS(filepath.Join(cfg.Dir, "state"))))
	s.run(dir, "check").want(t, cli.ExitOK, "NOT CHECKED", "no confirmed copy")
	another := safe{t: t, backup: filepath.Join(t.TempDir(), "another"), phrase: s.phrase}
	another.run(dir, "create", "--work-factor", "10").want(t, cli.ExitOK, "warning: .*hasn't confirmed")

	w := recoveryfile.NewWriter(dir, "", slog.New(slog.DiscardHandler))
	defer w.Close()
	must.Do(t, w.Save(recoveryIn(cfg.Dir)))
	s.run(dir, "check").want(t, cli.ExitOK, "covers everything", "only as recent as")
}

func TestRescueWarnsAboutAnEditedFileWithTheSameSerial(t *testing.T) {
	level.Need(t, level.CI)
	t.Parallel()
	cfg := newCluster(t, 2, frostfedtest.WithBitcoin()).Config("member1")
	s := newSafe(t, cfg)
	file := must.Get(backup.Open(s.backup, cfg.Passphrase)).Recovery
	own := saveRecovery(t, file)
	file.Name = "other"
	edited := saveRecovery(t, file)

	const warning = "warning: .*same serial number as .* but different contents"
	execute(t, "", "", "rescue", "descriptors", "--recovery", edited, "--own", own).want(t, cli.ExitOK, warning)
	execute(t, "", "", "rescue", "sign", t.TempDir(), "--recovery", edited, "--backup", s.backup,
		"--passphrase-file", s.phrase).want(t, cli.ExitNotReady, warning) // there are no plans
}
