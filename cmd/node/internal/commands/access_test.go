package commands

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"
	"strings"
	"testing"

	"github.com/frostfed/frostfed"
	"github.com/frostfed/frostfed/api/client"
	pb "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/cmd/node/internal/cli"
	"github.com/frostfed/frostfed/frostfedtest"
	"github.com/frostfed/frostfed/internal/testutil/kit"
	"github.com/frostfed/frostfed/internal/testutil/level"
	"github.com/frostfed/frostfed/internal/testutil/must"
	"github.com/frostfed/frostfed/server"
	"github.com/frostfed/frostfed/server/dashboard"
)

func TestTokensAndSessions(t *testing.T) {
	level.Need(t, level.CI)
	stop := make(chan struct{})
	serve := frostfedtest.WithServer(func(_ string, cfg *server.Config) {
		cfg.Listen = "0.0.0.0:0"
		cfg.Stop = func() { close(stop) }
		cfg.DashboardFiles = dashboard.Handler()
		cfg.Reload = func(context.Context, bool) (applied, needRestart []string, err error) {
			return []string{"a"}, []string{"b"}, nil
		}
	})
	refuse := frostfedtest.WithConfig(func(name string, cfg *frostfed.Config) {
		if name == "member1" {
			cfg.Validator = func(context.Context, frostfed.Request) error { return errors.New("not in the books") }
		}
	})
	c := newCluster(t, 2, frostfedtest.WithBitcoin(), serve, refuse)
	dir := c.Config("member1").Dir
	url, _ := c.Server("member1").URLs()
	cert := filepath.Join(dir, "api.crt")

	// newToken creates a token and returns its file and a client that uses it.
	newToken := func(name, access string) (string, *client.Client) {
		secret := execute(t, dir, "", "admin", "token", "create", name, "--access", access).want(t, cli.ExitOK).stdout
		file := filepath.Join(t.TempDir(), name)
		remote, err := client.New(client.Target{Address: url, Token: strings.TrimSpace(secret), CertFile: cert})
		must.Do(t, err)
		must.Do(t, os.WriteFile(file, []byte(secret), 0o600))
		return file, remote
	}

	t.Run("propose access never casts the member's vote", func(t *testing.T) {
		_, shop := newToken("shop", "propose")
		_, other := newToken("shop2", "propose")
		checkProposeAccess(t, c, shop, other)

		const want = "caller=shop peer=127.0.0.1 method=CreateProposal change=create_payout payout_id=week-1"
		if log, err := os.ReadFile(filepath.Join(dir, "audit", "shop.log")); !strings.Contains(string(log), want) {
			t.Errorf("the audit log = %s, %v; want %q", log, err, want)
		}
	})

	t.Run("the hints lead to a remote call", func(t *testing.T) {
		list := []string{"admin", "token", "list", "--api", url}
		execute(t, "", "", list...).want(t, cli.ExitError, "pass it with --api-cert")
		list = append(list, "--api-cert", cert)
		execute(t, "", "", list...).want(t, cli.ExitError, "'frostfed admin token create NAME .* --token-file")

		file, _ := newToken("root", "admin")
		list = append(list, "--token-file", file)
		execute(t, "", "", list...).want(t, cli.ExitOK, `^root +valid +admin `)

		execute(t, dir, "", "admin", "token", "revoke", "root").
			want(t, cli.ExitOK, "(?s)^Revoked root.*override a rejection.*Found no proposals or signing requests")
		execute(t, "", "", list...).want(t, cli.ExitError, "the token was revoked")

		must.Do(t, os.Chmod(file, 0o644))
		execute(t, "", "", list...).want(t, cli.ExitError, "read token from --token-file: .*other users")
	})

	t.Run("mistakes are usage errors", func(t *testing.T) {
		mistakes := map[string]string{
			"admin token create a":                            "use --access read",
			"admin token create a --access read --expires 0d": "such as 30d",
			"admin reload --api http://192.0.2.1:9472":        "use https://",
			"dashboard --print --url http://example.org":      "must be an https URL",
		}
		for line, pattern := range mistakes {
			execute(t, dir, "", strings.Fields(line)...).want(t, cli.ExitUsage, pattern)
		}
	})

	t.Run("dashboard keeps the secret out of arguments", func(t *testing.T) {
		execute(t, dir, "", "dashboard", "--print").want(t, cli.ExitOK, `^http://\w{10}\.localhost:\d+/#t=\w{26}$`)
		execute(t, dir, "", "dashboard", "--print", "--url", "https://a.example").
			want(t, cli.ExitOK, `^https://a.example/#t=`)
		checkBrowse(t, dir)
	})

	execute(t, dir, "", "admin", "reload").want(t, cli.ExitOK, `^applied +a$`, `^needs a restart +b$`)

	stopped := make(chan outcome)
	go func() { stopped <- execute(t, dir, "", "admin", "stop") }()
	select {
	case <-stop:
		c.Stop("member1")
		(<-stopped).want(t, cli.ExitOK, "^stopped$")
	case early := <-stopped:
		t.Errorf("admin stop returned before the member stopped: %+v", early)
	}
}

// checkProposeAccess tries to pay and sign with two of member1's tokens. Both members of the cluster must agree.
func checkProposeAccess(t *testing.T, c *frostfedtest.Cluster, shop, other *client.Client) {
	ctx := t.Context()
	refused := func(_ any, err error) {
		t.Helper()
		if got := client.ErrorInfo(err).GetReason(); got != pb.ErrorInfo_REASON_INSUFFICIENT_ACCESS {
			t.Errorf("got %v, want REASON_INSUFFICIENT_ACCESS", err)
		}
	}

	c.Fund(1_000_000)
	_, err := shop.CreateReceivingAddress(ctx, new(pb.CreateReceivingAddressRequest))
	must.Do(t, err)
	payee := &pb.Payee{Address: "bcrt1qw508d6qejxtdg4y5r3zarvary0c5xw7kygt080", AmountSat: 5000}
	order := &pb.PayoutOrder{Payees: []*pb.Payee{payee}}

	proposals := map[string]*pb.Proposal{
		"pay": {Change: &pb.Proposal_CreatePayout_{
			CreatePayout: &pb.Proposal_CreatePayout{PayoutId: "week-1", Order: order},
		}},
		"key": {Change: &pb.Proposal_CreateKey_{
			CreateKey: &pb.Proposal_CreateKey{KeyId: "k", Suite: pb.Suite_SUITE_BITCOIN},
		}},
	}
	for id, proposal := range proposals {
		refused(shop.Approve(ctx, &pb.ApproveRequest{Proposal: proposal}))
		p, err := shop.CreateProposal(ctx, &pb.CreateProposalRequest{Proposal: proposal, RequestId: id})
		must.Do(t, err)

		for _, repeated := range []string{id, p.RequestId} {
			again, err := shop.CreateProposal(ctx, &pb.CreateProposalRequest{Proposal: proposal, RequestId: repeated})
			if again.GetName() != p.Name {
				t.Errorf("retry with request_id %q = %v, %v; want %s", repeated, again, err, p.Name)
			}
		}

		vote := &pb.ApproveRequest{Name: p.Name}
		refused(shop.Approve(ctx, vote))
		c.Mine(1) // by now member1 has sent any vote of its own

		withdraw := &pb.WithdrawProposalRequest{Name: p.Name}
		refused(other.WithdrawProposal(ctx, withdraw))
		p, err = shop.WithdrawProposal(ctx, withdraw)
		must.Do(t, err)
		if slices.ContainsFunc(p.YesVoters, func(m *pb.MemberRef) bool { return m.DisplayName == "member1" }) {
			t.Errorf("%s has votes %v, want none from member1", p.Name, p.YesVoters)
		}
	}

	c.EnsureKey("orders")
	payload := &pb.SigningRequest_Bip340_{Bip340: &pb.SigningRequest_Bip340{Message: make([]byte, 32)}}
	signing, err := shop.CreateSigningRequest(ctx, &pb.CreateSigningRequestRequest{
		SigningRequest: &pb.SigningRequest{Key: "keys/orders", Payload: payload},
	})
	must.Do(t, err)

	refused(other.CancelSigningRequest(ctx, &pb.CancelSigningRequestRequest{Name: signing.Name}))
	signing, err = shop.WaitSigningRequest(ctx, &pb.WaitSigningRequestRequest{Name: signing.Name})
	if signing.GetState() != pb.SigningRequest_STATE_REFUSED {
		t.Errorf("signing request = %v, %v; want a refusal from the member's own validator", signing, err)
	}
}

// checkBrowse checks the argument that is passed to the browser.
func checkBrowse(t *testing.T, dir string) {
	browser := filepath.Join(t.TempDir(), "xdg-open")
	if runtime.GOOS == "darwin" {
		browser = filepath.Join(t.TempDir(), "open")
	}
	must.Do(t, os.WriteFile(browser, []byte("#!/bin/sh\necho \"$@\" > \"$0.args\"\n"), 0o700))
	t.Setenv("PATH", filepath.Dir(browser))
	t.Setenv("DISPLAY", ":0")

	code := runInProcess(t.Context(), []string{"dashboard", "--dir", dir}, os.Getenv, nil, t.Output(), t.Output())
	if code != 0 {
		t.Fatalf("frostfed dashboard: exit code %d, want 0", code)
	}

	file := filepath.Join(dir, "dashboard.html")
	kit.Eventually(t, "the browser starts", func(context.Context) error {
		if args, _ := os.ReadFile(browser + ".args"); string(args) != file+"\n" {
			return fmt.Errorf("browser arguments = %q, want only %s", args, file)
		}
		return nil
	})

	info, err := os.Stat(file)
	must.Do(t, err)
	if mode := info.Mode().Perm(); mode != 0o600 {
		t.Errorf("%s has mode %v, want a private file", file, mode)
	}
	content := must.Get(os.ReadFile(file))
	if !regexp.MustCompile(`/#t=\w{26}"`).Match(content) {
		t.Errorf("%s contains %q, want the address", file, content)
	}
}
