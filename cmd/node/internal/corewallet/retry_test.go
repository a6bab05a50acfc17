package corewallet

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/btcsuite/btcd/psbt/v2"
	"github.com/btcsuite/btcd/wire/v2"

	pb "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/api/v1/frostfedv1connect"
	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/testutil/must"
)

// A fakeMember ends every request at once, in the given state.
type fakeMember struct {
	frostfedv1connect.MemberServiceClient
	state   pb.SigningRequest_State
	isAsked bool
}

func (m *fakeMember) CreateSigningRequest(
	context.Context, *pb.CreateSigningRequestRequest,
) (*pb.SigningRequest, error) {
	m.isAsked = true
	return &pb.SigningRequest{State: m.state}, nil
}

// spend returns a PSBT with an input and an output for each letter. They all have the same change and data outputs.
func spend(inputs, payees string) *bitcoin.PSBT {
	tx := wire.NewMsgTx(2)
	for _, letter := range []byte(inputs) {
		tx.AddTxIn(wire.NewTxIn(&wire.OutPoint{Hash: [32]byte{letter}}, nil, nil))
	}
	tx.AddTxOut(wire.NewTxOut(500, []byte("change")))
	tx.AddTxOut(wire.NewTxOut(0, []byte("data")))
	for _, letter := range []byte(payees) {
		tx.AddTxOut(wire.NewTxOut(1000, []byte{letter}))
	}

	packet := must.Get(psbt.NewFromUnsignedTx(tx))
	key := append(make([]byte, 31), 1) // a valid x-only key
	packet.Outputs[0].TaprootBip32Derivation = []*psbt.TaprootBip32Derivation{
		{XOnlyPubKey: key, Bip32Path: []uint32{1, 0}},
	}
	return must.Get(bitcoin.DecodePSBT(must.Get(bitcoin.EncodePSBT(packet))))
}

func TestRetryMustConflictWithEveryUnknownAttempt(t *testing.T) {
	// The members sign an attempt unless it wants ErrMaybeSigned.
	type attempt struct {
		inputs, payees string
		want           error
	}
	unknown := attempt{"xy", "P", ErrMaybeSigned}
	tests := map[string][]attempt{
		"other inputs":             {unknown, {"z", "P", ErrMayPayTwice}},
		"among other payees":       {unknown, {"z", "QP", ErrMayPayTwice}},
		"one of a batch":           {{"x", "PQ", ErrMaybeSigned}, {"z", "Q", ErrMayPayTwice}},
		"another payee":            {unknown, {"z", "Q", nil}},
		"the same transaction":     {unknown, {"xy", "P", nil}, {"z", "P", nil}},
		"any shared input":         {unknown, {"zy", "P", nil}, {"w", "P", nil}},
		"a refusal isn't recorded": {unknown, {"z", "P", ErrMayPayTwice}, {"x", "P", nil}},
		"two successes":            {{"x", "P", nil}, {"y", "P", nil}},
		"only the later of two":    {unknown, {"yz", "P", ErrMaybeSigned}, {"z", "P", ErrMayPayTwice}},
		"both of two":              {unknown, {"yz", "P", ErrMaybeSigned}, {"y", "P", nil}, {"w", "P", nil}},
		"an input paid another":    {unknown, {"x", "Q", nil}, {"z", "P", ErrMayPayTwice}},
		"a retry of half a batch":  {{"x", "PQ", ErrMaybeSigned}, {"x", "P", nil}, {"z", "Q", ErrMayPayTwice}},
	}

	for name, attempts := range tests {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			for i, a := range attempts {
				member := &fakeMember{state: pb.SigningRequest_STATE_SIGNED}
				if errors.Is(a.want, ErrMaybeSigned) {
					member.state = pb.SigningRequest_STATE_EXPIRED
				}
				key := &Key{member: member}

				_, err := key.Sign(t.Context(), spend(a.inputs, a.payees), dir, time.Minute)
				if !errors.Is(err, a.want) {
					t.Fatalf("attempt %d: got %v, want %v", i, err, a.want)
				}
				if member.isAsked == errors.Is(err, ErrMayPayTwice) {
					t.Errorf("attempt %d: asked the member = %t with the error %v", i, member.isAsked, err)
				}
			}
		})
	}
}

func TestNothingIsSignedWithoutARecord(t *testing.T) {
	file := filepath.Join(t.TempDir(), "file")
	must.Do(t, os.WriteFile(file, nil, 0o600))
	member := &fakeMember{state: pb.SigningRequest_STATE_SIGNED}
	key := &Key{member: member}

	_, err := key.Sign(t.Context(), spend("x", "P"), file, time.Minute)
	if !errors.Is(err, ErrRecords) || member.isAsked {
		t.Errorf("got %v, and asked the member = %t; want ErrRecords and no request", err, member.isAsked)
	}
}
