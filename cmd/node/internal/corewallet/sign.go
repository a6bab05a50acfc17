package corewallet

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/frostfed/frostfed/api/client"
	pb "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/base/repeat"
)

// ErrMaybeSigned indicates that a member may have a transaction's signatures. Even a refusal doesn't rule this out,
// because a faulty member can refuse and still sign.
var ErrMaybeSigned = errors.New("the transaction may have been signed")

// retryPause is the delay between attempts to reach the node.
const retryPause = 200 * time.Millisecond

// Sign asks the federation to sign packet within timeout, and returns the signed PSBT in binary form. It keeps waiting
// if the node restarts. Once it has asked, every error wraps [ErrMaybeSigned] and identifies an input that a retry must
// spend. To enforce that, it keeps such transactions below stateDir.
func (k *Key) Sign(ctx context.Context, packet *bitcoin.PSBT, stateDir string, timeout time.Duration) ([]byte, error) {
	raw, err := packet.Bytes()
	if err != nil {
		return nil, err
	}
	if _, err := packet.Extract(); err == nil {
		return raw, nil // Core calls once per descriptor, unless it's allowed to finalize
	}

	settled, err := recordAttempt(filepath.Join(stateDir, k.HexFingerprint()), packet, raw)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrRecords, err)
	}
	signed, err := k.sign(ctx, raw, time.Now().Add(timeout))
	if err != nil {
		return nil, fmt.Errorf("%w, so a retry must spend one of its inputs, such as %v: %w",
			ErrMaybeSigned, packet.Tx().TxIn[0].PreviousOutPoint, err)
	}

	for _, path := range settled {
		_ = os.Remove(path) // a leftover file only causes a refusal, which names it
	}
	return signed, nil
}

func (k *Key) sign(ctx context.Context, raw []byte, deadline time.Time) ([]byte, error) {
	ctx, cancel := context.WithDeadline(ctx, deadline)
	defer cancel()

	create := &pb.CreateSigningRequestRequest{
		RequestId: rand.Text(), // makes the call idempotent
		SigningRequest: &pb.SigningRequest{
			Key:        "keys/" + k.Name,
			ExpireTime: timestamppb.New(deadline),
			Payload:    &pb.SigningRequest_Psbt_{Psbt: &pb.SigningRequest_Psbt{Psbt: raw}},
		},
	}
	r, err := retry(ctx, func() (*pb.SigningRequest, error) { return k.member.CreateSigningRequest(ctx, create) })
	if err != nil {
		return nil, err
	}

	wait := &pb.WaitSigningRequestRequest{Name: r.Name}
	for r.State == pb.SigningRequest_STATE_OPEN {
		r, err = retry(ctx, func() (*pb.SigningRequest, error) { return k.member.WaitSigningRequest(ctx, wait) })
		if err != nil {
			return nil, err
		}
		if r.State == pb.SigningRequest_STATE_OPEN && !repeat.Pause(ctx, retryPause) {
			return nil, fmt.Errorf("the members didn't sign in time: %w", ctx.Err())
		}
	}

	if r.State != pb.SigningRequest_STATE_SIGNED {
		return nil, errors.New(r.Failure)
	}
	return r.Result, nil
}

// retry repeats an idempotent call until the node gives a definite answer or ctx is done.
func retry[T any](ctx context.Context, call func() (T, error)) (T, error) {
	result, err := call()
	for isTransient(err) && repeat.Pause(ctx, retryPause) {
		next, nextErr := call()
		if isTransient(nextErr) && ctx.Err() != nil {
			break // the previous error is more informative than ctx's
		}
		result, err = next, nextErr
	}
	return result, err
}

func isTransient(err error) bool {
	isStopped := client.ErrorInfo(err).GetReason() == pb.ErrorInfo_REASON_STOPPED
	return isStopped || (client.OutcomeUnknown(err) && !isDenied(err))
}

// isDenied reports whether the token was rejected, in which case the call never reached the member.
func isDenied(err error) bool {
	code := connect.CodeOf(err)
	return code == connect.CodeUnauthenticated || code == connect.CodePermissionDenied
}
