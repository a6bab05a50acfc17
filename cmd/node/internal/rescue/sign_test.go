package rescue

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/cmd/node/internal/cli"
	"github.com/frostfed/frostfed/internal/rescue"
	"github.com/frostfed/frostfed/internal/testutil/must"
)

const (
	agreedAddress = "bcrt1qw508d6qejxtdg4y5r3zarvary0c5xw7kygt080"
	otherAddress  = "bcrt1qrp33g0q5c5txsp9arysrx4k6zdkfs4nce4xj0gdcccefvpysxf3qzf4jry"
)

func testFederation() *rescue.Federation {
	file := must.Get(parseRecoveryFile("../../../../internal/recovery/testdata/recovery.json"))
	return must.Get(rescue.Open(file))
}

func paymentJob(address string) *rescue.Job {
	output := rescue.Output{Script: must.Get(bitcoin.ParseAddress(bitcoin.Regtest, address)), Amount: 1000}
	plan := &rescue.Plan{Inputs: make([]rescue.Input, 1), Outputs: []rescue.Output{output}}
	return &rescue.Job{Plan: plan, Addresses: []string{address}}
}

func messageJob(key *rescue.Key, message string) *rescue.Job {
	return &rescue.Job{Plan: &rescue.Plan{Message: []byte(message)}, Keys: []*rescue.Key{key}}
}

// This test checks rules rescue-3 and rescue-7.
func TestSignerRefusesAnUnexpectedPlanInAnyPosition(t *testing.T) {
	federation := testFederation()
	notary := must.Get(federation.KeyNamed("notary"))
	flags := messageFlags{key: "notary", file: filepath.Join(t.TempDir(), "message")}
	must.Do(t, os.WriteFile(flags.file, []byte("agreed"), 0o600))

	withTo := func(jobs []*rescue.Job) error { return checkDestination(federation, jobs, agreedAddress) }
	withMessage := func(jobs []*rescue.Job) error { return flags.check(federation, jobs) }
	withoutMessage := func(jobs []*rescue.Job) error { return new(messageFlags).check(federation, jobs) }

	payment := paymentJob(agreedAddress)
	message := messageJob(notary, "agreed")
	refund := paymentJob(otherAddress)
	refund.Owner = "frank"

	tests := []struct {
		name      string
		check     func([]*rescue.Job) error
		good, bad *rescue.Job
		reason    string
	}{
		{"another address", withTo, payment, paymentJob(otherAddress), "not the --to address"},
		{"another address among refunds", withTo, refund, paymentJob(otherAddress), "not the --to address"},
		{"a message among payments", withoutMessage, payment, message, "does not match"},
		{"a payment among messages", withMessage, message, payment, "does not match"},
		{"another message", withMessage, message, messageJob(notary, "other"), "does not match"},
		{"another key", withMessage, message, messageJob(federation.Keys[0], "agreed"), "does not match"},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			good := []*rescue.Job{test.good, test.good}
			if err := test.check(good); err != nil {
				t.Fatalf("without the bad plan: %v", err)
			}

			for position := range 3 {
				err := test.check(slices.Insert(slices.Clone(good), position, test.bad))
				if err == nil || !strings.Contains(err.Error(), test.reason) {
					t.Errorf("bad plan %d: got %v, want %q", position, err, test.reason)
				}
			}
		})
	}
}

func TestUnconfirmedRefundDoesNotHoldUpOtherPlans(t *testing.T) {
	payment := paymentJob(agreedAddress)
	refund := paymentJob(otherAddress)
	refund.Plan.Inputs[0].Owner = [32]byte{1}
	refund.Plan.Inputs[0].Delay = 100

	jobs, blocked := new(rescuer).signable([]*rescue.Job{refund, payment}, new(rescue.Operator))
	if !slices.Equal(jobs, []*rescue.Job{payment}) {
		t.Errorf("got %d plans to sign, want only the payment", len(jobs))
	}
	failure, ok := errors.AsType[*cli.Failure](explainRescue(blocked))
	if !ok || !strings.Contains(failure.Hint, "--own") {
		t.Errorf("got %#v, want a hint to pass --own", failure)
	}
}

func TestSignerIsWarnedAboutPoolFundsInAnyPosition(t *testing.T) {
	for plan := range 3 {
		for input := range 3 {
			var jobs []*rescue.Job
			for range 3 {
				jobs = append(jobs, &rescue.Job{Plan: &rescue.Plan{Inputs: make([]rescue.Input, 3)}})
			}
			jobs[plan].Plan.Inputs[input] = rescue.Input{Amount: 1e8, Path: bitcoin.Path{Branch: bitcoin.Pool}}

			var out strings.Builder
			warnAboutMiners(&out, jobs)
			if !strings.Contains(out.String(), "WARNING: 1.00000000 BTC") {
				t.Errorf("input %d of plan %d: printed %q, want a warning about 1 BTC", input, plan, out.String())
			}
		}
	}
}

// A member that was skipped when a key was created doesn't have that key in its own recovery file.
func TestMissingKeyNeedsAnotherMembersFile(t *testing.T) {
	federation := testFederation()
	_, planErr := federation.KeyNamed("newer")
	_, signErr := federation.Check(&rescue.Plan{Federation: federation.File.Federation, Key: [33]byte{2}})

	for step, err := range map[string]error{"plan": planErr, "sign": signErr} {
		failure, ok := errors.AsType[*cli.Failure](explainRescue(err))
		if !ok || !strings.Contains(failure.Hint, "offline") || !strings.Contains(failure.Hint, "another member's") {
			t.Errorf("%s: got %#v, want a hint to use another member's file", step, failure)
		}
	}
}
