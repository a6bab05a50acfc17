package commands

import (
	"context"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/frostfed/frostfed"
	"github.com/frostfed/frostfed/api/client"
	pb "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/cmd/node/internal/cli"
	"github.com/frostfed/frostfed/frostfedtest"
	"github.com/frostfed/frostfed/funds"
	"github.com/frostfed/frostfed/internal/testutil/level"
	"github.com/frostfed/frostfed/internal/testutil/must"
)

func TestRevokeListsWhatATokenLeftOpenWithCommandsThatWork(t *testing.T) {
	level.Need(t, level.CI)
	t.Parallel()
	c := newCluster(t, 2, frostfedtest.WithConfig(func(_ string, cfg *frostfed.Config) { cfg.Validator = nil }))
	c.EnsureKey("k")
	ctx := t.Context()
	dir := c.Config("member1").Dir
	socket := filepath.Join(dir, client.SocketName)
	newToken := func(name, access string) string {
		return execute(t, dir, "", "admin", "token", "create", name, "--access", access).want(t, cli.ExitOK).stdout
	}
	shop := must.Get(client.New(client.Target{Address: socket, Token: strings.TrimSpace(newToken("shop", "approve"))}))
	alice := c.Server("member1").Client()
	bob := c.Server("member2").Client()

	propose := func(caller cli.MemberClient, key string) string {
		create := &pb.Proposal_CreateKey{KeyId: key, Suite: pb.Suite_SUITE_BITCOIN}
		proposal := &pb.Proposal{Change: &pb.Proposal_CreateKey_{CreateKey: create}}
		return must.Get(caller.CreateProposal(ctx, &pb.CreateProposalRequest{Proposal: proposal})).Name
	}
	request := func(caller cli.MemberClient, text string) string {
		message := []byte(strings.Repeat(text, 32))
		payload := &pb.SigningRequest_Bip340_{Bip340: &pb.SigningRequest_Bip340{Message: message}}
		create := &pb.CreateSigningRequestRequest{SigningRequest: &pb.SigningRequest{Key: "keys/k", Payload: payload}}
		return must.Get(caller.CreateSigningRequest(ctx, create)).Name
	}
	plain := propose(shop, "plain")
	approvedByBob := propose(shop, "bobs")
	approvedByAlice := propose(shop, "alices")
	propose(alice, "own")
	plainRequest := request(shop, "a")
	approvedRequest := request(shop, "b")
	request(alice, "c")

	awaitOutput(t, c.Config("member2").Dir, "bobs", "proposal", "list")
	must.Get(bob.Approve(ctx, &pb.ApproveRequest{Name: approvedByBob, Kind: "create_key"}))
	must.Get(alice.Approve(ctx, &pb.ApproveRequest{Name: approvedByAlice, Kind: "create_key"}))
	yes := &pb.AnswerSigningRequestRequest{Name: approvedRequest, Answer: pb.Verdict_ANSWER_APPROVE}
	must.Get(alice.AnswerSigningRequest(ctx, yes))
	c.Settle()

	// Revoke without a data directory, so that the commands only work if they repeat the flags.
	tokenFile := filepath.Join(t.TempDir(), "root.token")
	must.Do(t, os.WriteFile(tokenFile, []byte(newToken("root", "admin")), 0o600))
	revokeAndFollow := func() (commands []string) {
		o := execute(t, "", "", "admin", "token", "revoke", "shop", "--api", socket, "--token-file", tokenFile)
		o.want(t, cli.ExitOK)
		for _, line := range regexp.MustCompile(`(?m)^  frostfed (.*)$`).FindAllStringSubmatch(o.stdout, -1) {
			args := strings.Fields(line[1])
			execute(t, "", "", args...).want(t, cli.ExitOK)
			commands = append(commands, strings.Join(args[:3], " "))
		}
		return commands
	}

	want := []string{
		"proposal withdraw " + cli.IDOf(plain),
		"sign cancel " + cli.IDOf(plainRequest),
		"proposal reject " + cli.IDOf(approvedByBob),
		"proposal show " + cli.IDOf(approvedByAlice),
		"sign show " + cli.IDOf(approvedRequest),
	}
	if got := revokeAndFollow(); !slices.Equal(got, want) {
		t.Errorf("the suggested commands are %q, want %q", got, want)
	}
	if got := revokeAndFollow(); !slices.Equal(got, want[3:]) {
		t.Errorf("after running them, the suggested commands are %q, want %q", got, want[3:])
	}
}

// A thief's token can open the cancellation that the operators then join to stop the theft.
func TestRevokeNeverSuggestsEndingACancellation(t *testing.T) {
	level.Need(t, level.CI)
	t.Parallel()
	c := newCluster(t, 2, frostfedtest.WithBitcoin())
	c.Each(func(ctx context.Context, m *frostfed.Member) error {
		theft := funds.PayoutOrder{PayoutID: "theft", Payees: []funds.Payee{{Address: regtestRefund, Amount: 50_000}}}
		_, err := funds.WalletOf(m).Pay(ctx, theft)
		return err
	})
	dir := c.Config("member1").Dir
	token := execute(t, dir, "", "admin", "token", "create", "shop", "--access", "propose").want(t, cli.ExitOK).stdout
	target := client.Target{Address: filepath.Join(dir, client.SocketName), Token: strings.TrimSpace(token)}
	cancel := &pb.Proposal{Change: &pb.Proposal_Cancel_{Cancel: &pb.Proposal_Cancel{Target: "payouts/theft"}}}
	p := must.Get(must.Get(client.New(target)).CreateProposal(t.Context(), &pb.CreateProposalRequest{Proposal: cancel}))

	o := execute(t, dir, "", "admin", "token", "revoke", "shop").want(t, cli.ExitOK, "proposal show "+cli.IDOf(p.Name))

	if strings.Contains(o.stdout, "proposal withdraw") || strings.Contains(o.stdout, "proposal reject") {
		t.Errorf("got\n%s\nwant no advice to end the cancellation", o.stdout)
	}
}
