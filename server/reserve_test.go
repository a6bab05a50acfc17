package server_test

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/frostfed/frostfed"
	"github.com/frostfed/frostfed/api/client"
	pb "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/frostfedtest"
	"github.com/frostfed/frostfed/internal/testutil/level"
	"github.com/frostfed/frostfed/internal/testutil/must"
	"github.com/frostfed/frostfed/server"
)

// TestOnlyFullAdminAccessUsesTheReserve checks rules replica-6 and signer-6 for each kind of caller and call.
func TestOnlyFullAdminAccessUsesTheReserve(t *testing.T) {
	level.Need(t, level.CI)
	t.Parallel()
	dir := must.Get(os.MkdirTemp("", ""))       // t.TempDir's path is too long for a socket
	t.Cleanup(func() { _ = os.RemoveAll(dir) }) // a leftover directory isn't a server failure
	c := frostfedtest.NewCluster(t, 2, frostfedtest.WithDir(dir), frostfedtest.WithBitcoin(),
		frostfedtest.WithConfig(func(_ string, cfg *frostfed.Config) { cfg.Validator = nil }),
		frostfedtest.WithServer(func(_ string, cfg *server.Config) { cfg.Socket = true }))
	c.EnsureKey("k")
	c.Fund(100_000_000)

	ctx := t.Context()
	socket := filepath.Join(c.Config("member1").Dir, client.SocketName)
	operator := must.Get(client.New(client.Target{Address: socket}))
	withToken := func(name string, access pb.AccessLevel, keys ...string) *client.Client {
		token := must.Get(operator.CreateToken(ctx, &pb.CreateTokenRequest{
			Name:        name,
			AccessLevel: access,
			SigningKeys: keys,
			Ttl:         durationpb.New(time.Hour),
		}))
		return must.Get(client.New(client.Target{Address: socket, Token: token.Secret}))
	}
	payout := func(id string) *pb.Proposal {
		payee := &pb.Payee{Address: "bcrt1qw508d6qejxtdg4y5r3zarvary0c5xw7kygt080", AmountSat: 5000}
		create := &pb.Proposal_CreatePayout{PayoutId: id, Order: &pb.PayoutOrder{Payees: []*pb.Payee{payee}}}
		return &pb.Proposal{Change: &pb.Proposal_CreatePayout_{CreatePayout: create}}
	}
	sign := func(ctx context.Context, caller *client.Client, size int) error {
		payload := &pb.SigningRequest_Bip322_{Bip322: &pb.SigningRequest_Bip322{Message: make([]byte, size)}}
		request := &pb.SigningRequest{Key: "keys/k", Payload: payload}
		_, err := caller.CreateSigningRequest(ctx, &pb.CreateSigningRequestRequest{SigningRequest: request})
		return err
	}

	// Use up everything but the reserve.
	shop := withToken("shop", pb.AccessLevel_ACCESS_LEVEL_PROPOSE)
	var callers sync.WaitGroup
	for i := range 32 {
		callers.Go(func() {
			for j := range 16 {
				request := &pb.CreateProposalRequest{Proposal: payout(fmt.Sprint(i, "-", j))}
				if _, err := shop.CreateProposal(ctx, request); err != nil {
					t.Errorf("a proposal below the limit: %v", err)
				}
			}
		})
	}
	callers.Wait()
	must.Do(t, sign(ctx, shop, 480<<10))
	must.Do(t, sign(ctx, shop, 480<<10))

	calls := map[string]func(caller *client.Client, id string) error{
		"create": func(caller *client.Client, id string) error {
			_, err := caller.CreateProposal(ctx, &pb.CreateProposalRequest{Proposal: payout(id)})
			return err
		},
		"approve": func(caller *client.Client, id string) error {
			_, err := caller.Approve(ctx, &pb.ApproveRequest{Proposal: payout(id)})
			return err
		},
	}
	tests := []struct {
		name         string
		caller       *client.Client
		calls        string
		isRestricted bool
	}{
		{name: "propose", caller: shop, calls: "create", isRestricted: true},
		{
			name:         "approve",
			caller:       withToken("approver", pb.AccessLevel_ACCESS_LEVEL_APPROVE),
			calls:        "create approve",
			isRestricted: true,
		},
		{name: "keyed", caller: withToken("keyed", pb.AccessLevel_ACCESS_LEVEL_ADMIN, "keys/k"), isRestricted: true},
		{name: "admin", caller: withToken("root", pb.AccessLevel_ACCESS_LEVEL_ADMIN), calls: "create approve"},
		{name: "socket", caller: operator, calls: "create approve"},
	}
	for _, test := range tests {
		for call := range strings.FieldsSeq(test.calls) {
			err := calls[call](test.caller, test.name+"-"+call)
			isBusy := client.ErrorInfo(err).GetReason() == pb.ErrorInfo_REASON_BUSY
			if isBusy != test.isRestricted || (err != nil && !isBusy) {
				t.Errorf("%s, %s: got %v, want busy = %t", test.name, call, err, test.isRestricted)
			}
		}

		timeout := time.Minute
		if test.isRestricted {
			timeout = 300 * time.Millisecond // it waits for room
		}
		limited, cancel := context.WithTimeout(ctx, timeout)
		err := sign(limited, test.caller, 1)
		cancel()
		if (err != nil) != test.isRestricted {
			t.Errorf("%s, sign: got %v, want a timeout = %t", test.name, err, test.isRestricted)
		}
	}
}
