package funds_test

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/frostfed/frostfed"
	"github.com/frostfed/frostfed/api/client"
	pb "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/frostfedtest"
	"github.com/frostfed/frostfed/funds"
	"github.com/frostfed/frostfed/internal/funds/modules/wallet"
	"github.com/frostfed/frostfed/internal/testutil/kit"
	"github.com/frostfed/frostfed/internal/testutil/level"
	"github.com/frostfed/frostfed/internal/testutil/libtest"
	"github.com/frostfed/frostfed/internal/testutil/must"
	"github.com/frostfed/frostfed/internal/testutil/thief"
)

// TestProofsOfReservesFollowTheKeys checks rule signer-24 across a membership change, a theft and a retirement.
func TestProofsOfReservesFollowTheKeys(t *testing.T) {
	level.Need(t, level.CI)
	t.Parallel()
	ctx := t.Context()
	refuse := func(context.Context, frostfed.Request) error { return errors.New("the validator was asked") }
	c := frostfedtest.NewCluster(t, 2,
		frostfedtest.WithBitcoin(), frostfedtest.WithValidator(refuse), libtest.Allow("reserves"))
	w := funds.WalletOf(c.Member("member1"))
	treasuryKeys := func() []*pb.WalletStatus_TreasuryKey {
		return must.Get(c.Server("member1").Client().GetWalletStatus(ctx, new(pb.GetWalletStatusRequest))).TreasuryKeys
	}
	wantProofs := func(when string, firstKey int) {
		t.Helper()
		var got, want []string
		for _, proof := range must.Get(w.ProveReserves(ctx, "audit-47")) {
			if err := proof.Verify(); err != nil || !strings.HasSuffix(proof.Message, " audit-47") {
				t.Errorf("%s: Verify(%+v) = %v, want a valid proof of the challenge", when, proof, err)
			}
			if !strings.HasPrefix(proof.Signature, "smp") {
				t.Errorf("%s: the signature is %s, want the prefix smp", when, proof.Signature)
			}
			got = append(got, proof.Descriptor)
		}
		for _, key := range treasuryKeys()[firstKey:] {
			want = append(want, key.OutputDescriptor)
		}
		if len(got) == 0 || !slices.Equal(got, want) {
			t.Errorf("%s: the proofs cover %q, want %q", when, got, want)
		}
	}

	old := must.Get(w.Address(ctx, "customer"))
	thieves := thief.New(c, c.Names())
	c.Replace("member2")
	kit.Eventually(t, "the new key is usable", func(context.Context) error {
		if len(treasuryKeys()) < 2 {
			return errors.New("there's only one key")
		}
		return nil
	})
	wantProofs("with two keys", 0)

	theft := thieves.Steal(t, c.Send(old, 20_000), 20_000)
	if _, err := w.ProveReserves(ctx, "audit-47"); !errors.Is(err, wallet.ErrUnrecognizedSpend) {
		t.Errorf("after a theft, ProveReserves = %v, want ErrUnrecognizedSpend", err)
	}

	c.Each(func(ctx context.Context, m *frostfed.Member) error { return funds.WalletOf(m).RetireKey(ctx, 1) })
	resume := &pb.Proposal_ResumeSpending_{ResumeSpending: &pb.Proposal_ResumeSpending{Txid: theft.TxID()}}
	for _, name := range c.Names() {
		must.Get(c.Server(name).Client().Approve(ctx, &pb.ApproveRequest{Proposal: &pb.Proposal{Change: resume}}))
	}
	for _, name := range c.Names() {
		kit.Eventually(t, name+" resumes", func(ctx context.Context) error {
			_, err := funds.WalletOf(c.Member(name)).Address(ctx, "customer")
			return err
		})
	}
	wantProofs("after a retirement", 1)
}

// TestSigningOnlyFederationHasNoReserves checks rule signer-24. Such a federation has treasury keys too.
func TestSigningOnlyFederationHasNoReserves(t *testing.T) {
	level.Need(t, level.CI)
	t.Parallel()
	c := frostfedtest.NewCluster(t, 2, libtest.Allow("reserves"))
	message := bitcoin.ReservesPrefix(must.Get(c.Member("member1").Status(t.Context())).Federation) + "audit-47"
	request := &pb.SigningRequest{
		Key: "keys/treasury/1",
		Payload: &pb.SigningRequest_Bip322_{
			Bip322: &pb.SigningRequest_Bip322{Message: []byte(message), Path: []uint32{0, 0}},
		},
	}

	_, err := c.Server("member1").Client().CreateSigningRequest(t.Context(),
		&pb.CreateSigningRequestRequest{SigningRequest: request})

	reason := client.ErrorInfo(err).GetReason()
	if reason != pb.ErrorInfo_REASON_WRONG_KEY || strings.Contains(err.Error(), "CHALLENGE") {
		t.Errorf("CreateSigningRequest = %v, want the key refused despite a valid message", err)
	}
}
