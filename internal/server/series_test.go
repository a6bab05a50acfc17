package server_test

import (
	"context"
	"crypto/rand"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"connectrpc.com/connect"

	pb "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/crypto/rfc9591"
	"github.com/frostfed/frostfed/internal/member"
	"github.com/frostfed/frostfed/internal/member/core"
	"github.com/frostfed/frostfed/internal/member/datadir"
	"github.com/frostfed/frostfed/internal/modules/keys"
	"github.com/frostfed/frostfed/internal/modules/signer"
	"github.com/frostfed/frostfed/internal/server"
	"github.com/frostfed/frostfed/internal/testutil/membertest"
	"github.com/frostfed/frostfed/internal/testutil/must"
	"github.com/frostfed/frostfed/internal/testutil/rpctest"
	"github.com/frostfed/frostfed/p2p"
)

// startSeries returns a member with the key "ed", which has double-sign protection and keeps one binding. The public
// configuration doesn't allow such a small window, so the members run in memory.
func startSeries(t *testing.T) (last *member.Member) {
	t.Helper()
	nodes, charter, err := membertest.New(nil)
	must.Succeed(t, "make the nodes", err)
	date := func() int64 { return time.Now().UnixMilli() }
	spec := member.KeySpec{Suite: rfc9591.Ed25519, Options: keys.Options{DoubleSignProtection: true}}

	var wg sync.WaitGroup
	for _, n := range nodes[:4] {
		m, stop, err := member.StartLoop(member.LoopConfig{
			Core: core.Config{
				Charter:      charter,
				Keys:         n.Secrets,
				Rand:         rand.Reader,
				Date:         date,
				HasValidator: true,
				Tuning:       core.Tuning{KeepBindings: 1},
			},
			Store:         n,
			Log:           slog.New(slog.DiscardHandler),
			SaveApprovals: func([]byte) error { return nil },
			Space:         func() datadir.Space { return datadir.Space{Room: datadir.LowBytes} },
			Validator: func(context.Context, signer.Validate, string) signer.Verdict {
				return signer.Verdict{Vote: signer.Approve}
			},
		}, n)
		must.Succeed(t, "start a member", err)
		t.Cleanup(stop)

		for _, peer := range nodes[:4] {
			if peer != n {
				n.Incoming <- p2p.PeerUp{ID: peer.Card.NodeID()}
				n.Incoming <- p2p.PeerClock{ID: peer.Card.NodeID(), Date: date(), At: time.Now()}
			}
		}

		wg.Go(func() {
			if _, err := m.Keys().Ensure(rpctest.Context(t), "ed", spec); err != nil {
				t.Errorf("create the key: %v", err)
			}
		})
		last = m
	}

	wg.Wait()
	return last
}

// TestBadReferenceSaysWhetherItMayBeSigned checks rules signer-14 and signer-22.
func TestBadReferenceSaysWhetherItMayBeSigned(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := server.NewForLoop(startSeries(t)).Client()
		request := &pb.CreateSigningRequestRequest{SigningRequest: &pb.SigningRequest{
			Key: "keys/ed", Payload: &pb.SigningRequest_Rfc9591_{Rfc9591: &pb.SigningRequest_Rfc9591{Message: hash}},
		}}
		for _, reference := range []string{"", "07", "x", strings.Repeat("7", signer.MaxReference+1)} {
			request.SigningRequest.Reference = reference
			rpctest.Refuse(t, c.CreateSigningRequest, request,
				connect.CodeInvalidArgument, pb.ErrorInfo_REASON_INVALID_REFERENCE)
		}
		const signed, tooOld = pb.SigningRequest_STATE_SIGNED, pb.SigningRequest_STATE_REFERENCE_TOO_OLD
		for _, step := range []struct {
			reference, watermark string
			state                pb.SigningRequest_State
		}{{"7", "", signed}, {"10", "7", signed}, {"7", "7", tooOld}, {"6", "7", tooOld}} {
			request.SigningRequest.Reference = step.reference
			name := rpctest.Call(t, c.CreateSigningRequest, request).Name
			r := rpctest.Call(t, c.WaitSigningRequest, &pb.WaitSigningRequestRequest{Name: name})
			if r.State != step.state || strings.Contains(r.Failure, "may have been signed") != (r.State == tooOld) {
				t.Errorf("request = {%v}, want %v, with a warning if the reference is too old", r, step.state)
			}
			if got := rpctest.Call(t, c.GetKey, &pb.GetKeyRequest{Name: r.Key}).LowWatermark; got != step.watermark {
				t.Errorf("low watermark after %s = %q, want %q", step.reference, got, step.watermark)
			}
		}
	})
}
