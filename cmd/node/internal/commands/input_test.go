package commands

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	pb "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/cmd/node/internal/cli"
	"github.com/frostfed/frostfed/cmd/node/internal/config"
	"github.com/frostfed/frostfed/frostfedtest"
	"github.com/frostfed/frostfed/funds"
	"github.com/frostfed/frostfed/internal/testutil/level"
	"github.com/frostfed/frostfed/internal/testutil/libtest"
	"github.com/frostfed/frostfed/internal/testutil/must"
	"github.com/frostfed/frostfed/internal/testutil/payoutcases"
)

// err returns the command's error output as an error, or nil if it succeeded.
func (o outcome) err() error {
	if o.code == cli.ExitOK {
		return nil
	}
	return errors.New(o.stderr)
}

// wantProblem checks that err mentions problem and doesn't reveal a secret, or that it's nil if problem is empty.
func wantProblem(t *testing.T, what string, err error, problem string) {
	t.Helper()
	switch {
	case problem == "" && err != nil:
		t.Errorf("%s: %v, want success", what, err)
	case problem != "" && (err == nil || !strings.Contains(err.Error(), problem)):
		t.Errorf("%s: %v, want an error with %q", what, err, problem)
	case err != nil && strings.Contains(err.Error(), payoutcases.Secret):
		t.Errorf("%s: the error reveals the secret: %v", what, err)
	}
}

// TestEveryEntryPointChecksAPayoutAlike submits each payout in every way. An ID is only accepted for one list, so this
// also shows that they all read a valid payout in the same way.
func TestEveryEntryPointChecksAPayoutAlike(t *testing.T) {
	level.Need(t, level.CI)
	t.Parallel()
	approveAll := frostfedtest.WithFunds(func(_ string, cfg *funds.Config) {
		cfg.Validator = func(context.Context, funds.Spend) error { return nil }
	})
	c := newCluster(t, 2, approveAll, libtest.Allow("rest"))
	alice := terminalsOf(t, c)[0]
	api := c.Server("member1").Client()
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()

	cases := payoutcases.All()
	spaced := cases[0] // CSV files and the dashboard trim the ID, so the shared table doesn't have this case.
	spaced.Name = "ID with a space"
	spaced.ID = "rent "
	spaced.Problem = "end with a space"
	var accepted int

	for _, p := range append(cases, spaced) {
		order := funds.PayoutOrder{PayoutID: p.ID, Rest: p.Address}
		message := &pb.PayoutOrder{RestAddress: p.Address}
		if !p.IsRest() {
			order = funds.PayoutOrder{PayoutID: p.ID, Payees: []funds.Payee{{Address: p.Address, Amount: p.Sat}}}
			message = &pb.PayoutOrder{Payees: []*pb.Payee{{Address: p.Address, AmountSat: int64(p.Sat)}}}
		}
		hasInteger := p.IsRest() || p.Sat != 0
		if hasInteger {
			_, err := funds.WalletOf(c.Member("member1")).Pay(ctx, order)
			wantProblem(t, p.Name+" in the library", err, p.Problem)

			check, err := api.CheckPayout(ctx, &pb.CheckPayoutRequest{PayoutId: p.ID, Order: message})
			wantProblem(t, p.Name+" in CheckPayout", err, p.Problem)
			if err == nil && check.Payout == nil {
				t.Errorf("%s: CheckPayout = %v, want the library's payout", p.Name, check)
			}

			create := &pb.Proposal_CreatePayout{PayoutId: p.ID, Order: message}
			change := &pb.Proposal_CreatePayout_{CreatePayout: create}
			_, err = api.Approve(ctx, &pb.ApproveRequest{Proposal: &pb.Proposal{Change: change}})
			wantProblem(t, p.Name+" in Approve", err, p.Problem)
		}

		type input struct {
			name, stdin string
			args        []string
		}
		flags := []string{"--id", p.ID, "--to", p.Address, "--amount", p.Number + p.Unit}
		inputs := []input{{name: "flags", args: flags}}
		if p != spaced {
			csv := fmt.Sprintf("id,%s\naddress,%s\n%s,%s\n", p.ID, cmp.Or(p.Unit, "sat"), p.Address, p.Number)
			inputs = append(inputs, input{name: "CSV", stdin: csv, args: []string{"-"}})
		}
		if p.Sat != 0 {
			list := fmt.Sprintf(`{"id": %q, "payouts": [{"address": %q, "sats": %d}]}`, p.ID, p.Address, p.Sat)
			inputs = append(inputs, input{name: "JSON", stdin: list, args: []string{"-"}})
		}
		for _, in := range inputs {
			for _, mode := range []string{"--dry-run --network regtest", "--dry-run", ""} {
				args := append(strings.Fields("payout create "+mode), in.args...)
				err := execute(t, alice.dir, in.stdin, args...).err()
				wantProblem(t, fmt.Sprintf("%s in %s with %q", p.Name, in.name, mode), err, p.Problem)
			}
		}

		if p.Problem == "" {
			accepted++
		}
	}

	proposals := must.Get(api.ListProposals(ctx, new(pb.ListProposalsRequest))).Proposals
	if len(proposals) != accepted {
		t.Errorf("the log has %d proposals, want only the %d valid ones", len(proposals), accepted)
	}
}

func TestEveryEntryPointChecksNamesAlike(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 2, frostfedtest.WithBitcoin())
	alice := terminalsOf(t, c)[0]
	member := c.Member("member1")
	api := c.Server("member1").Client()
	ctx := t.Context()

	// Each function returns a command line, and the errors from the equivalent library and API calls.
	keyName := func(text string) (args []string, libraryErr, apiErr error) {
		_, libraryErr = member.EnsureKey(ctx, text)
		create := &pb.Proposal_CreateKey_{CreateKey: &pb.Proposal_CreateKey{KeyId: text, Suite: pb.Suite_SUITE_BITCOIN}}
		_, apiErr = api.Approve(ctx, &pb.ApproveRequest{Proposal: &pb.Proposal{Change: create}})
		return []string{"key", "create", text}, libraryErr, apiErr
	}
	label := func(text string) (args []string, libraryErr, apiErr error) {
		_, libraryErr = funds.WalletOf(member).Address(ctx, text)
		request := &pb.CreateReceivingAddressRequest{ReceivingAddress: &pb.ReceivingAddress{Label: text}}
		_, apiErr = api.CreateReceivingAddress(ctx, request)
		return []string{"wallet", "address", "--label", text}, libraryErr, apiErr
	}
	tests := []struct {
		submit        func(string) ([]string, error, error)
		text, problem string
	}{
		{keyName, "Bridge", "may only contain"},
		{keyName, "treasury/9", "reserved"},
		{keyName, strings.Repeat("x", 200), "characters long"},
		{label, strings.Repeat("é", 64), ""},
		{label, strings.Repeat("é", 64) + "x", "128 bytes"},
		{label, "two\nlines", "control characters"},
	}

	for _, test := range tests {
		args, libraryErr, apiErr := test.submit(test.text)
		wantProblem(t, test.text+" in the library", libraryErr, test.problem)
		wantProblem(t, test.text+" in the API", apiErr, test.problem)
		wantProblem(t, test.text+" in the CLI", execute(t, alice.dir, "", args...).err(), test.problem)
	}

	// The API can't carry these at all, so nothing is sent.
	for _, line := range []string{"key create", "wallet address --label", "admin token create --access read"} {
		args := append(strings.Fields(line), "caf\xe9")
		execute(t, alice.dir, "", args...).want(t, cli.ExitUsage, "not valid UTF-8")
	}
}

func TestPrivateKeyInPlaceOfAnAddressIsNotPrinted(t *testing.T) {
	t.Parallel()
	const problem = "looks like a private key"
	dir := t.TempDir()
	text := fmt.Sprintf("network = 'regtest'\npolicy.allow_list = [%q]", payoutcases.Secret)
	must.Do(t, os.WriteFile(filepath.Join(dir, config.Name), []byte(text), 0o600))
	lines := []string{
		"admin config",
		"init --name alice --network regtest --refund-address " + payoutcases.Secret,
		"pool watchtower files --mirror files --network regtest --federation " + strings.Repeat("1", 64) +
			" --known-address " + payoutcases.Secret,
	}

	for _, line := range lines {
		wantProblem(t, line, terminal{t, dir}.exec("", line).err(), problem)
	}
}
