package rescue

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/frostfed/frostfed/crypto/bip445"
	"github.com/frostfed/frostfed/internal/base/hint"
	"github.com/frostfed/frostfed/internal/testutil/must"
)

// The positions of the signers in smallRescue.
const (
	erin = iota
	alice
	bob
)

// This test checks rule rescue-5. Each signer has its own directory, and files arrive in halves.
func TestSignersWaitForFilesThatArriveInParts(t *testing.T) {
	t.Parallel()
	central, job := smallRescue(t)
	var dirs []Dir
	var signers []*process
	for _, holder := range job.Signers {
		dirs = append(dirs, newDir(t, job))
		signers = append(signers, startSigner(t, dirs[len(dirs)-1], holder.Name))
	}
	carry := func(k kind, author int, percent int, to ...Dir) {
		name := job.fileName(k, author)
		file := must.Get(dirs[author].read(name))
		for _, dir := range to {
			if dir != dirs[author] {
				dir.put(name, file[:len(file)*percent/100])
			}
		}
	}

	// Half of Bob's nonce file is not enough to sign.
	signers[erin].awaitReason("bob", ErrMissing)
	signers[alice].awaitReason("bob", ErrMissing)
	signers[bob].awaitReason("alice", ErrMissing)
	carry(nonceFile, bob, 50, dirs...)
	signers[alice].awaitReason("bob", ErrIncomplete)

	// With complete nonce files everyone signs, but the signature files only partly arrive.
	for author := range signers {
		carry(nonceFile, author, 100, append(dirs, central)...)
	}
	for author, signer := range signers {
		signer.awaitSuccess()
		carry(signatureFile, author, 99, central)
	}
	if _, _, err := central.Finish(job); len(hint.Split(err)) != 3 || !errors.Is(err, ErrIncomplete) {
		t.Fatalf("finish with three incomplete files: got %v, want each of them named", err)
	}

	// The rest arrives.
	for author := range signers {
		carry(signatureFile, author, 100, central)
	}
	if _, _, err := central.Finish(job); err != nil {
		t.Fatalf("finish: %v", err)
	}
	if jobs, err := dirs[bob].Unsigned([]*Job{job}, operator("bob")); len(jobs) != 0 || err != nil {
		t.Errorf("after signing, bob has %d plans to sign and the error %v, want neither", len(jobs), err)
	}
}

// This test checks rule rescue-4.
func TestAnInterruptedSignerNeverUsesANonceAgain(t *testing.T) {
	dir, job := smallRescue(t)
	name := job.fileName(nonceFile, alice)
	seen := make(map[string]bool)

	for range 2 {
		signer := startSigner(t, dir, "alice")
		signer.awaitReason("bob", ErrMissing)
		signer.interrupt()
		if err := <-signer.ended; !errors.Is(err, context.Canceled) {
			t.Fatalf("the interrupted signer returned %v, want %v", err, context.Canceled)
		}
		if entries := must.Get(os.ReadDir(string(dir))); len(entries) != 2 {
			t.Fatalf("the directory contains %v, want only the plan and the public nonces", entries)
		}

		file := must.Get(nonceFile.open(job.id, job.Signers[alice].HostKey, must.Get(dir.read(name))))
		for point := range slices.Chunk(file.body, 33) {
			if seen[string(point)] {
				t.Fatalf("the nonce %x was drawn twice", point)
			}
			seen[string(point)] = true
		}

		if err := <-startSigner(t, dir, "alice").ended; !blames(err, "alice", ErrInterrupted) {
			t.Fatalf("signing the same plan again: got %v, want %v", err, ErrInterrupted)
		}
		check(os.Remove(dir.path(name))) // the operator overrides the refusal
	}
}

// This test checks rule rescue-4.
func TestSecretNoncesSignOnlyOnce(t *testing.T) {
	dir, job := smallRescue(t)
	attempts := beginAll(dir, job)
	must.Get(dir.advance(attempts[alice]))
	dir.put(job.fileName(nonceFile, bob), must.Get(newAttempt(job, operator("bob"))).file)
	if _, err := dir.advance(attempts[alice]); !errors.Is(err, bip445.ErrNonceUsed) {
		t.Errorf("signing again with different nonces from bob: got %v, want %v", err, bip445.ErrNonceUsed)
	}
}

func TestASignerRestoresItsLostNonceFileButNoticesASecondProcess(t *testing.T) {
	dir, job := smallRescue(t)
	a := must.Get(newAttempt(job, operator("alice")))
	name := job.fileName(nonceFile, alice)

	dir.put(name, a.file[:50])
	must.Get(dir.advance(a))
	if !slices.Equal(must.Get(dir.read(name)), a.file) {
		t.Error("alice didn't restore her truncated nonce file")
	}

	dir.put(name, must.Get(newAttempt(job, operator("alice"))).file)
	if _, err := dir.advance(a); !blames(err, "alice", ErrTwoNonces) {
		t.Errorf("with the nonce file of her second process: got %v, want %v", err, ErrTwoNonces)
	}
}

// This test checks rules rescue-5 and rescue-6.
func TestABadFileIsRefusedWithItsReasonAndItsAuthor(t *testing.T) {
	t.Parallel()
	_, other := smallRescue(t)
	reseal := func(k kind, id [32]byte, author string, body []byte) []byte {
		return must.Get(k.seal(id, hostOf(author), body))
	}
	overwrite := func(body []byte, at int) []byte {
		body = slices.Clone(body)
		body[(at+len(body))%len(body)] ^= 0x80
		return body
	}

	cases := []struct {
		name   string
		change func(k kind, j *Job, file, body []byte) []byte
		want   error
	}{
		{"empty", func(kind, *Job, []byte, []byte) []byte { return nil }, ErrIncomplete},
		{"truncated", func(_ kind, _ *Job, file, _ []byte) []byte { return file[:len(file)-1] }, ErrIncomplete},
		{"too long", func(_ kind, _ *Job, file, _ []byte) []byte { return append(file, '\n') }, ErrDamaged},
		{"preallocated", func(_ kind, _ *Job, file, _ []byte) []byte { return make([]byte, len(file)) }, ErrDamaged},
		{"flipped", func(_ kind, _ *Job, file, _ []byte) []byte { return overwrite(file, 60) }, ErrForged},
		{"by erin", func(k kind, j *Job, _, b []byte) []byte { return reseal(k, j.id, "erin", b) }, ErrForged},
		{"stale", func(k kind, _ *Job, _, b []byte) []byte { return reseal(k, other.id, "bob", b) }, ErrStale},
		{"signed short", func(k kind, j *Job, _, b []byte) []byte { return reseal(k, j.id, "bob", b[1:]) }, ErrCheated},
		{"signed with a wrong start", func(k kind, j *Job, _, b []byte) []byte { // a nonce, or the receipt of erin
			return reseal(k, j.id, "bob", overwrite(b, 0))
		}, ErrCheated},
		{"signed with a wrong end", func(k kind, j *Job, _, b []byte) []byte { // a nonce, or a partial signature
			at := -1
			if k == nonceFile {
				at = -33 // the first byte of the last point
			}
			return reseal(k, j.id, "bob", overwrite(b, at))
		}, ErrCheated},
	}

	for _, c := range cases {
		for _, k := range []kind{nonceFile, signatureFile} {
			dir, job := smallRescue(t)
			attempts := beginAll(dir, job)
			if k == signatureFile {
				for _, a := range attempts {
					must.Get(dir.advance(a))
				}
			}

			name := job.fileName(k, bob)
			file := must.Get(dir.read(name))
			body := must.Get(k.open(job.id, job.Signers[bob].HostKey, file)).body
			dir.put(name, c.change(k, job, file, body))

			var err error
			if k == signatureFile {
				_, _, err = dir.Finish(job)
			} else {
				var waiting []*FileError
				waiting, err = dir.advance(attempts[alice])
				if len(waiting) == 1 {
					err = waiting[0]
				}
				if _, missing := dir.read(job.fileName(signatureFile, alice)); !errors.Is(missing, ErrMissing) {
					t.Errorf("bob's nonces are %s, but alice signed", c.name)
				}
			}
			if !blames(err, "bob", c.want) {
				t.Errorf("bob's %s are %s: got %v, want his name with %v", k.word, c.name, err, c.want)
			}
		}
	}
}

// This test checks rule rescue-6. Bob shows alice different nonces than he shows erin, so her partial signatures look
// wrong.
func TestASignerWithTwoNonceFilesCannotFrameAnother(t *testing.T) {
	dir, job := smallRescue(t)
	attempts := beginAll(dir, job)
	name := job.fileName(nonceFile, bob)
	dir.put(name, must.Get(newAttempt(job, operator("bob"))).file)
	must.Get(dir.advance(attempts[alice]))
	dir.put(name, attempts[bob].file)
	must.Get(dir.advance(attempts[erin]))
	must.Get(dir.advance(attempts[bob]))
	if _, _, err := dir.Finish(job); !blames(err, "bob", ErrTwoNonces) {
		t.Errorf("finish: got %v, want bob named with %v", err, ErrTwoNonces)
	}
}

func TestMixedAndIncompleteDirsAreRefused(t *testing.T) {
	dir, job := smallRescue(t)
	if err := <-startSigner(t, dir, "frank").ended; !errors.Is(err, ErrNotSigner) {
		t.Errorf("frank signing a plan that doesn't include him: got %v, want %v", err, ErrNotSigner)
	}
	if err := dir.Create([]*Job{job}); !errors.Is(err, ErrInUse) {
		t.Errorf("planning into a used directory: got %v, want %v", err, ErrInUse)
	}
	again := must.Get(federation().NewJob(trio, job.Plan.Inputs, job.Plan.Outputs))
	dir.put("plan-2", again.Plan.Bytes())
	if _, err := dir.Jobs(federation()); !errors.Is(err, ErrInUse) {
		t.Errorf("two plans for the same inputs: got %v, want %v", err, ErrInUse)
	}
	check(os.Remove(dir.path("plan-1")))
	if _, err := dir.Jobs(federation()); !errors.Is(err, ErrMissing) || !strings.Contains(err.Error(), "plan-1") {
		t.Errorf("only the second plan: got %v, want plan-1 named with %v", err, ErrMissing)
	}
}

func TestANameCannotLeaveTheDir(t *testing.T) {
	if got, want := (Holder{Name: `../a\%2F`}).label(), "..%2Fa%5C%252F"; got != want {
		t.Errorf("the file is named %s, want %s", got, want)
	}
}

func TestSecretsAreNotPrinted(t *testing.T) {
	o := operator("alice")
	got := fmt.Sprintf("%v %#v", o, *o)
	if want := "(secrets of alice) (secrets of alice)"; got != want {
		t.Errorf("printed %s, want %s", got, want)
	}
}
