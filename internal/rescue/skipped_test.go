package rescue

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/frostfed/frostfed/crypto/memberkey"
	"github.com/frostfed/frostfed/crypto/reshare"
	"github.com/frostfed/frostfed/internal/member/datadir/backup"
	"github.com/frostfed/frostfed/internal/recovery"
	"github.com/frostfed/frostfed/internal/testutil/level"
	"github.com/frostfed/frostfed/internal/testutil/must"
)

// A skippedKey is an application key that was created without some of its holders.
type skippedKey struct {
	name             string
	skipped, present []string
	public           []byte
	record           []byte
}

// createWithout has the other holders generate a key and reshare it to all of them (spec keys-13).
func createWithout(name string, holders []string, skipped ...string) skippedKey {
	k := skippedKey{name: name, skipped: skipped}
	var absent []int
	for j, holder := range holders {
		if slices.Contains(skipped, holder) {
			absent = append(absent, j)
		} else {
			k.present = append(k.present, holder)
		}
	}

	generated := generate(name, k.present)
	key, _ := generatedKey(generated, nil)
	session := must.Get(reshare.NewSession(reshare.Params{
		Federation:   federation().File.Federation,
		Ceremony:     3,
		Keys:         []reshare.Key{key},
		OldThreshold: threshold,
		NewThreshold: threshold,
		Receivers:    hostKeysOf(holders),
		Absent:       absent,
	}))

	var dealings []*reshare.Dealing
	for i, dealer := range k.present[:threshold] {
		_, share := generatedKey(generated, hostSecretOf(dealer))
		dealing := must.Get(session.Deal(i, hostSecretOf(dealer), [][]byte{share}, [32]byte{}))
		dealings = append(dealings, must.Get(session.CheckDealing(i, dealing)))
	}
	transcript := must.Get(session.Combine(dealings))

	k.public = key.Public
	k.record = acknowledged(transcript.Bytes(), holders, k.present)
	return k
}

// acknowledged returns a record in which the signers have acknowledged a transcript without checking it.
func acknowledged(transcript []byte, holders, signers []string) []byte {
	record := slices.Clone(transcript)
	hash := sha256.Sum256(transcript)
	for _, name := range signers {
		message := memberkey.Hash("frostfed/v1/reshare ack", be32(slices.Index(holders, name)), hash[:])
		ack := must.Get(hostOf(name).Sign(message[:], [32]byte{}))
		record = append(record, ack[:]...)
	}
	return record
}

// skippedKeys returns keys that the second committee created without its first member, a middle one and its last.
var skippedKeys = sync.OnceValue(func() []skippedKey {
	return []skippedKey{
		createWithout("without-erin", secondCommittee, "erin"),
		createWithout("without-alice", secondCommittee, "alice"),
		createWithout("without-bob", secondCommittee, "bob"),
	}
})

// fileWith returns a later version of the test federation's file, with k's key and record at the given position.
func fileWith(k skippedKey, position int) *recovery.File {
	file := *federation().File
	file.Serial++
	file.Keys = slices.Clone(file.Keys)
	for i := range file.Keys {
		if file.Keys[i].Record >= position {
			file.Keys[i].Record++
		}
	}

	key := recovery.Key{Name: k.name, Public: k.public, Record: position, Branches: []recovery.Branch{{Count: 8}}}
	record := recovery.Record{Kind: recovery.Resharing, Data: k.record}
	file.Keys = slices.Insert(file.Keys, position, key)
	file.Records = slices.Insert(slices.Clone(file.Records), position, record)
	return &file
}

// lastPosition appends a key to the test federation's four.
const lastPosition = 4

func reparse(file *recovery.File) (*recovery.File, error) {
	return recovery.Parse(must.Get(file.Encode()))
}

// quorum returns t of a key's holders, starting with the skipped one.
func (k skippedKey) quorum() []string { return slices.Concat(k.skipped, k.present)[:threshold] }

func TestSkippedMemberSignsInARescue(t *testing.T) {
	level.Need(t, level.CI)
	message := seedOf("message")
	for _, k := range skippedKeys() {
		for _, isRetired := range []bool{false, true} {
			t.Run(fmt.Sprintf("%s/retired=%t", k.name, isRetired), func(t *testing.T) {
				file := fileWith(k, lastPosition)
				file.Keys[lastPosition].Retired = isRetired
				f := must.Get(Open(must.Get(reparse(file))))
				key := must.Get(f.KeyNamed(k.name))
				signers := k.quorum()

				if _, err := f.NewMessagePlan(signers[:threshold-1], key, message); !errors.Is(err, ErrSigners) {
					t.Errorf("a plan with one signer too few: got %v, want %v", err, ErrSigners)
				}

				dir := newDir(t, must.Get(f.NewMessagePlan(signers, key, message)))
				j := must.Get(dir.Jobs(f))[0]
				var attempts []*attempt
				for signer, holder := range j.Signers {
					a := must.Get(newAttempt(j, must.Get(f.Operator(seedOf(holder.Name)))))
					dir.put(j.fileName(nonceFile, signer), a.file)
					attempts = append(attempts, a)
				}
				for _, a := range attempts {
					must.Get(dir.advance(a))
				}
				_, path, err := dir.Finish(j)
				must.Do(t, err)

				if !memberkey.Verify(k.public, message, must.Get(os.ReadFile(path))) {
					t.Error("the signature is invalid")
				}
			})
		}
	}
}

func TestSkippedMemberNeedsAnotherMembersFile(t *testing.T) {
	level.Need(t, level.CI)
	k := skippedKeys()[0]
	own := federation()
	another := must.Get(Open(must.Get(reparse(fileWith(k, lastPosition)))))
	job := must.Get(another.NewMessagePlan(k.quorum(), must.Get(another.KeyNamed(k.name)), seedOf("message")))

	if _, err := own.KeyNamed(k.name); !errors.Is(err, ErrNoKey) {
		t.Errorf("planning with its own file: got %v, want %v", err, ErrNoKey)
	}
	if _, err := own.Check(job.Plan); !errors.Is(err, ErrRecovery) {
		t.Errorf("signing with its own file: got %v, want %v", err, ErrRecovery)
	}

	// This is what 'backup check --recovery' does with a backup that predates the key.
	must.Succeed(t, "compare the two files", another.File.Covers(own.File))
	b := backup.Backup{MasterSeed: seedOf(k.skipped[0]), Recovery: another.File}
	keys, err := b.Check()
	if err != nil || !slices.ContainsFunc(keys, func(key recovery.Key) bool { return key.Name == k.name }) {
		t.Errorf("checking its backup = %v, %v, want a share of %s", keys, err, k.name)
	}
}

// runScript runs recover_keys.py with the given members' seeds.
func runScript(t *testing.T, file *recovery.File, members []string) (stdout, stderr string, err error) {
	t.Helper()
	if _, err := exec.LookPath("python3"); err != nil {
		t.Skip("needs python3")
	}

	dir := t.TempDir()
	args := []string{"../../docs/operations/recover_keys.py", filepath.Join(dir, "recovery.json")}
	must.Do(t, os.WriteFile(args[1], must.Get(file.Encode()), 0o600))
	for _, name := range members {
		path := filepath.Join(dir, name)
		must.Do(t, os.WriteFile(path, fmt.Appendf(nil, "frostfed seed 1\n%x\n", seedOf(name)), 0o600))
		args = append(args, path)
	}

	var report bytes.Buffer
	script := exec.CommandContext(t.Context(), "python3", args...)
	script.Stderr = &report
	out, err := script.Output()
	return string(out), report.String(), err
}

// The script only reports a key as recovered after checking the secret against the public key.
func TestScriptNeedsExactlyAThresholdOfSeeds(t *testing.T) {
	level.Need(t, level.CI)
	six := slices.Concat(secondCommittee, []string{"carol", "dave"})
	for _, k := range append(slices.Clone(skippedKeys()), createWithout("without-two", six, "alice", "dave")) {
		t.Run(k.name, func(t *testing.T) {
			file := fileWith(k, lastPosition)

			_, report, err := runScript(t, file, k.quorum())
			if want := k.name + ": recovered"; err != nil || !strings.Contains(report, want) {
				t.Errorf("with t seeds: %v\n%s\nwant %q", err, report, want)
			}

			_, report, _ = runScript(t, file, k.quorum()[:threshold-1])
			if want := k.name + ": NOT recovered (need 3 matching seeds, have 2)"; !strings.Contains(report, want) {
				t.Errorf("with one seed too few:\n%s\nwant %q", report, want)
			}
		})
	}
}
