package e2e

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path"
	"path/filepath"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	pb "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/internal/base/repeat"
	"github.com/frostfed/frostfed/internal/testutil/daemons"
	"github.com/frostfed/frostfed/internal/testutil/kit"
	"github.com/frostfed/frostfed/internal/testutil/level"
	"github.com/frostfed/frostfed/internal/testutil/must"
)

// Unlike SIGKILL, a power cut loses data that was written but not synced. It hits all members simultaneously, so they
// can't learn what they've forgotten from each other.
func TestPowerCutsUnderLoadLoseNothingThatWasAcknowledged(t *testing.T) {
	level.Need(t, level.Long)
	inNamespaces(t, testPowerCuts)
}

func testPowerCuts(t *testing.T) {
	const cuts = 8
	f := newFederation(t)
	var disks []disk
	for _, name := range []string{"alice", "bob", "carol", "dave"} {
		disks = append(disks, newDisk(t, filepath.Join(f.dir, name)))
		f.add(name)
	}
	f.launch(2 * cuts)
	createKey := []string{"key", "create", "invoices", "--suite", "ed25519"}
	for _, m := range f.Members[1:] {
		m.Run(createKey...)
	}
	f.Members[0].Run(append(createKey, "--wait")...)

	var signed []*pb.SigningRequest
	var approved atomic.Int64
	var committee int64
	for i := range cuts {
		stopSigning := f.keepSigning(&signed)
		stop := f.keepPaying(&approved)
		if i == cuts/2 {
			committee = f.beginRotation()
		}
		repeat.Pause(t.Context(), rand.N(300*time.Millisecond)) // so that the cut can hit any step
		f.cutPower(disks)
		stop()
		stopSigning()
		t.Logf("cut %d came after %d payouts and %d signatures", i+1, approved.Load(), len(signed))
		f.wantRecorded(signed, i)

		f.Start()
		f.AwaitHealth()
		f.Await("it has the payouts that were acknowledged", func(ctx context.Context, m *daemons.Member) error {
			for n := range approved.Load() {
				if _, err := m.API.GetPayout(ctx, &pb.GetPayoutRequest{Name: "payouts/" + nthPayout(n)}); err != nil {
					return err
				}
			}
			return nil
		})
		f.wantSameSignatures(signed)
		f.Mine(1)
	}
	if len(signed) == 0 {
		t.Error("nothing was signed")
	}

	f.Await("the rotation has ended", func(ctx context.Context, m *daemons.Member) error {
		status, err := m.API.GetStatus(ctx, new(pb.GetStatusRequest))
		if err == nil && status.Committee.Number <= committee {
			err = fmt.Errorf("waiting for %v", status.Waits)
		}
		return err
	})
	kit.Eventually(t, "the payout that the last cut has interrupted is approved", func(ctx context.Context) error {
		return f.approveAtAll(ctx, nthPayout(approved.Load()))
	})
	var payoutIDs []string
	for n := range approved.Load() + 1 {
		payoutIDs = append(payoutIDs, nthPayout(n))
		f.Await(nthPayout(n)+" is confirmed", func(ctx context.Context, m *daemons.Member) error {
			payout, err := m.API.GetPayout(ctx, &pb.GetPayoutRequest{Name: "payouts/" + nthPayout(n)})
			if err == nil && payout.State != pb.Payout_STATE_CONFIRMED && payout.State != pb.Payout_STATE_PAID {
				f.Mine(1)
				err = fmt.Errorf("state is %v", payout)
			}
			return err
		})
	}
	f.WantPaidOnce(payoutIDs...)
	f.wantAgreement()
}

func nthPayout(n int64) string { return fmt.Sprint("payout-", n) }

func (f *federation) approveAtAll(ctx context.Context, payoutID string) error {
	errs := make([]error, len(f.Members))
	var callers sync.WaitGroup
	for i, m := range f.Members {
		callers.Go(func() { errs[i] = m.Approve(ctx, payoutID) })
	}
	callers.Wait()
	return errors.Join(errs...)
}

// keepPaying approves payouts one after another in the background, and counts them. It returns after two payouts.
func (f *federation) keepPaying(approved *atomic.Int64) (stop func()) {
	f.T.Helper()
	ctx, cancel := context.WithCancel(f.T.Context())
	goal := approved.Load() + 2
	var payer sync.WaitGroup
	payer.Go(func() {
		for repeat.Pause(ctx, 10*time.Millisecond) {
			if f.approveAtAll(ctx, nthPayout(approved.Load())) == nil {
				approved.Add(1)
			}
		}
	})
	f.Await("payouts are being approved", func(ctx context.Context, m *daemons.Member) error {
		if approved.Load() >= goal {
			return nil
		}
		status, err := m.API.GetStatus(ctx, new(pb.GetStatusRequest))
		return errors.Join(err, fmt.Errorf("waiting for %v", status.GetWaits()))
	})
	return func() {
		cancel()
		payer.Wait()
	}
}

// requestNth opens the nth signing request at the first member, or retries it.
func (f *federation) requestNth(ctx context.Context, n int) (*pb.SigningRequest, error) {
	id := fmt.Sprint("invoice-", n)
	payload := &pb.SigningRequest_Rfc9591_{Rfc9591: &pb.SigningRequest_Rfc9591{Message: []byte(id)}}
	return f.Members[0].API.CreateSigningRequest(ctx, &pb.CreateSigningRequestRequest{
		SigningRequest: &pb.SigningRequest{Key: "keys/invoices", Payload: payload},
		RequestId:      id,
	})
}

// keepSigning has requests signed one after another in the background. Don't read signed until stop has returned.
func (f *federation) keepSigning(signed *[]*pb.SigningRequest) (stop func()) {
	ctx, cancel := context.WithCancel(f.T.Context())
	var signer sync.WaitGroup
	signer.Go(func() {
		for repeat.Pause(ctx, 10*time.Millisecond) {
			r, err := f.requestNth(ctx, len(*signed))
			if err != nil {
				continue
			}
			if r.State == pb.SigningRequest_STATE_SIGNED {
				*signed = append(*signed, r)
				continue
			}

			approval := &pb.AnswerSigningRequestRequest{Name: r.Name, Answer: pb.Verdict_ANSWER_APPROVE}
			for _, m := range f.Members[:3] { // exactly the threshold, so that every approval is needed
				_, _ = m.API.AnswerSigningRequest(ctx, approval) // If it hasn't arrived yet, the next round retries.
			}
		}
	})
	return func() {
		cancel()
		signer.Wait()
	}
}

// wantRecorded checks that the approvals behind each signature survived (spec signer-19), and then rotates the logs.
func (f *federation) wantRecorded(signed []*pb.SigningRequest, round int) {
	f.T.Helper()
	for _, m := range f.Members[:3] {
		current := filepath.Join(m.Dir, "approvals.jsonl")
		var lines []byte
		for _, file := range must.Get(filepath.Glob(current + "*")) {
			lines = append(lines, must.Get(os.ReadFile(file))...)
		}
		for _, r := range signed {
			if !bytes.Contains(lines, []byte(path.Base(r.Name))) {
				f.T.Errorf("%s has lost its approval of %s", m.Name, r.Name)
			}
		}

		if err := os.Rename(current, fmt.Sprint(current, "-", round)); !errors.Is(err, os.ErrNotExist) {
			must.Do(f.T, err)
		}
	}
}

// wantSameSignatures checks that retries return the signatures that were already reported (spec signer-9).
func (f *federation) wantSameSignatures(signed []*pb.SigningRequest) {
	f.T.Helper()
	for n, want := range signed {
		got, err := f.requestNth(f.T.Context(), n)
		if err != nil || got.Name != want.Name || !bytes.Equal(got.Result, want.Result) {
			f.T.Fatalf("retry = %v, %v; want %v", got, err, want)
		}
	}
}

// beginRotation returns the old committee's number once three members have approved a share rotation.
func (f *federation) beginRotation() int64 {
	f.T.Helper()
	committee := must.Get(f.Members[0].API.GetStatus(f.T.Context(), new(pb.GetStatusRequest))).Committee.Number
	change := &pb.Proposal_RotateShares_{RotateShares: &pb.Proposal_RotateShares{Committee: committee}}
	for i, m := range f.Members[:3] {
		kit.Eventually(f.T, m.Name+" approves the rotation", func(ctx context.Context) error {
			_, err := m.API.Approve(ctx, &pb.ApproveRequest{Proposal: &pb.Proposal{Change: change}, Wait: i == 2})
			return err
		})
	}
	return committee
}

// cutPower kills all members, leaving only the data that had already reached their disks.
func (f *federation) cutPower(disks []disk) {
	f.T.Helper()
	for i, m := range f.Members {
		// Send the signal first, because a machine without power can't react to disk errors.
		if err := m.Process.Cmd.Process.Kill(); err != nil {
			f.T.Fatalf("%s exited before the cut: %v", m.Name, err)
		}
		disks[i].cut()
	}
	isLost := false // on any disk, because the kernel may happen to flush one of them in time
	for i, m := range f.Members {
		m.Kill()
		isLost = disks[i].restore() || isLost
	}
	if !isLost {
		f.T.Fatal("the cut did not lose any unsynced write, so it tests no more than SIGKILL")
	}
}

// wantAgreement checks that the members reach the same state and ledger, and that none has evidence against another,
// which would happen if a member forgot a vote and cast a different one.
func (f *federation) wantAgreement() {
	f.T.Helper()
	view := func(ctx context.Context, m *daemons.Member) (string, error) {
		status, err := m.API.GetStatus(ctx, new(pb.GetStatusRequest))
		ledger, ledgerErr := m.Try("wallet", "history", "--csv")
		return status.GetLog().GetStateHash() + "\n" + ledger, errors.Join(err, ledgerErr)
	}
	f.Await("it has the first member's state and ledger", func(ctx context.Context, m *daemons.Member) error {
		want, wantErr := view(ctx, f.Members[0])
		got, err := view(ctx, m)
		if err = errors.Join(err, wantErr); err == nil && got != want {
			err = fmt.Errorf("it has\n%s\nwant\n%s", got, want)
		}
		return err
	})
	for _, m := range f.Members {
		list, err := m.API.ListEvidence(f.T.Context(), new(pb.ListEvidenceRequest))
		if err != nil || len(list.Evidence) > 0 {
			f.T.Errorf("%s has evidence %v (error: %v), want none among honest members", m.Name, list, err)
		}
	}
}
