package commands

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"path"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"google.golang.org/protobuf/proto"

	pb "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/cmd/node/internal/cli"
	"github.com/frostfed/frostfed/frostfedtest"
	"github.com/frostfed/frostfed/internal/testutil/level"
	"github.com/frostfed/frostfed/internal/testutil/must"
)

func TestACopyOfAPayoutUnderAnotherPayoutIDGetsAWarning(t *testing.T) {
	level.Need(t, level.CI)
	t.Parallel()
	c := newCluster(t, 2, frostfedtest.WithBitcoin())
	all := terminalsOf(t, c)
	alice, bob := all[0], all[1]
	create := func(id string, sat int) string {
		return fmt.Sprintf("payout create --to %s --amount %dsat --id %q", firstPayee, sat, id)
	}
	approve := func(line string) {
		bob.approve(alice.proposalOf(alice.run(line, cli.ExitOK)))
		alice.until("proposal list", "No open proposals")
	}

	// The treasury is empty, so approved payouts stay queued, however many newer ones there are.
	approve(create("wages", 5000))
	approve(create("week-10", 5000))
	together(all, "payout cancel week-10 --wait")
	for i := range cli.RecentPayouts {
		approve(create(fmt.Sprint("other ", i), 7000+i))
	}
	similar := alice.proposalOf(alice.run(create("Week  1O", 5001), cli.ExitOK, "The canceled payout"))

	// Anyone who submits a copy gets a warning instead of the suggestion to approve.
	original := alice.run(create("week 11", 6000), cli.ExitOK, "proposal approve")
	if strings.Contains(original.stderr, "BOTH") {
		t.Errorf("got a warning for a payout that isn't a copy:\n%s", original.stderr)
	}
	copied := alice.run(create("week 10", 5000), cli.ExitOK, "^Next, check the warning")
	number := alice.proposalOf(copied)
	shown := bob.until("proposal show "+number, "^state +open")

	want := []string{
		`WARNING: The approved payout "wages" has the same amount`,
		`WARNING: The canceled payout "week-10" has a similar payout ID`,
		`WARNING: In proposal ` + similar + `, the payout "Week ␣1O" has a similar payout ID`,
	}
	for _, text := range []string{copied.stderr, shown.stdout} {
		if got := regexp.MustCompile(`WARNING: .* has [\w ]+`).FindAllString(text, -1); !slices.Equal(got, want) {
			t.Errorf("the warnings are %q, want %q", got, want)
		}
	}
}

func TestAdmissionWarnsOfADifferentNodeWithASimilarName(t *testing.T) {
	level.Need(t, level.CI)
	t.Parallel()
	all := terminalsOf(t, newCluster(t, 2))
	alice, bob := all[0], all[1]
	admitCarol := "member admit --yes " + newNode(t, "carol", 9471).cardFile()
	admitTwin := "member admit --yes " + newNode(t, "caro1", 9472).cardFile()

	first := alice.run(admitCarol, cli.ExitOK)
	if strings.Contains(first.stderr, "DIFFERENT") {
		t.Errorf("got a warning for the only admission:\n%s", first.stderr)
	}
	number := alice.proposalOf(first)
	alice.run(admitTwin, cli.ExitOK, `^WARNING: Proposal `+number+` admits a DIFFERENT node as "carol"`)
	bob.until("proposal show "+number, `^WARNING: Proposal \d+ admits a DIFFERENT node as "caro1"`)

	// The proposer's prompt shows the same review as the other operators'.
	prompt := []string{`^WARNING: The name "memberI" looks like "member1"`, "^if approved +The new member will get"}
	impostor := alice.run("member admit --yes "+newNode(t, "memberI", 9473).cardFile(), cli.ExitOK, prompt...)
	bob.until("proposal show "+alice.proposalOf(impostor), "^state +open").want(t, cli.ExitOK, prompt...)
}

func TestARefusalIsUncertainWhileAnyProposalHasThePayoutID(t *testing.T) {
	check := &pb.CheckPayoutResponse{
		Refusal:      "above the limit",
		RefusalInfo:  &pb.ErrorInfo{Reason: pb.ErrorInfo_REASON_OUTCOME_UNKNOWN},
		OpenProposal: "proposals/7",
	}
	member := responses{"GetStatus": &pb.Status{Network: "regtest"}, "CheckPayout": check}
	for _, line := range []string{"payout create - --id a", "payout create - --id a --dry-run"} {
		member.execute(t, "address,sats\n"+rescueAddress+",5000\n", line).want(t, cli.ExitUnknown, "proposal show 7")
	}
}

// Another proposal may pay the same ID, so a refusal is only definite once the member has ruled that out.
func TestARefusalIsUncertainIfTheSecondCheckFails(t *testing.T) {
	refused := &pb.Proposal{Name: "proposals/7", State: pb.Proposal_STATE_REFUSED}
	member := responses{"GetStatus": &pb.Status{Network: "regtest"}, "Approve": refused, "GetProposal": refused}
	list := "address,sats\n" + rescueAddress + ",5000\n"
	tests := []struct {
		name          string
		workingChecks int32
		want          int
	}{
		{name: "both checks work", workingChecks: 2, want: cli.ExitRefused},
		{name: "the second check fails", workingChecks: 1, want: cli.ExitUnknown},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			var checks atomic.Int32
			server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
				method := path.Base(req.URL.Path)
				if method == "CheckPayout" {
					if count := checks.Add(1); count > test.workingChecks {
						w.WriteHeader(http.StatusInternalServerError)
						return
					}
				}
				w.Header().Set("Content-Type", "application/proto")
				_, _ = w.Write(must.Get(proto.Marshal(member[method]))) // the command reports a broken connection
			}))
			defer server.Close()

			execute(t, "", list, "payout", "create", "-", "--id", "a", "--api", server.URL).
				want(t, test.want, "proposal 7 was refused")
		})
	}
}

func TestTheHintOfAnInvalidPayoutNamesTheCommand(t *testing.T) {
	const reason = pb.ErrorInfo_REASON_INVALID_ARGUMENT
	member := responses{
		"GetStatus":   &pb.Status{Network: "regtest"},
		"CheckPayout": &pb.CheckPayoutResponse{Refusal: "dust", RefusalInfo: &pb.ErrorInfo{Reason: reason}},
	}

	member.execute(t, "address,sats\n"+rescueAddress+",5000\n", "payout create - --id a").
		want(t, cli.ExitError, "run 'frostfed payout create --help'")
}

func TestANameThatTwoNodesHaveHadNeedsThePeerID(t *testing.T) {
	nodes := []*pb.Member{
		{Name: "members/old", DisplayName: "dave", Role: pb.Role_ROLE_DEPARTED},
		{Name: "members/new", DisplayName: "dave", Role: pb.Role_ROLE_PENDING},
	}
	member := responses{"ListMembers": &pb.ListMembersResponse{Members: nodes}}

	member.execute(t, "", "member remove dave").want(t, cli.ExitError, "multiple nodes are named")
	member.execute(t, "", "member remove new").want(t, cli.ExitError, "Vote to remove dave", "not confirmed")
}

func TestAnApprovedCancellationIsNotTakenForASuccess(t *testing.T) {
	payment := &pb.Payment{Name: "payments/12", Purpose: "payday 3", Cancellation: pb.Cancellation_CANCELLATION_PENDING}
	member := responses{
		"Approve":       new(pb.Proposal),
		"GetPayment":    payment,
		"ListProposals": new(pb.ListProposalsResponse),
		"ListPayouts":   new(pb.ListPayoutsResponse),
		"ListPayments":  &pb.ListPaymentsResponse{Payments: []*pb.Payment{payment}},
	}

	member.execute(t, "", "payout list").want(t, cli.ExitOK, "payday 3")
	member.execute(t, "", "payout cancel --payment 12").want(t, cli.ExitOK, "may still be paid")

	payment.Cancellation = pb.Cancellation_CANCELLATION_FAILED
	member.execute(t, "", "payout cancel --payment 12 --wait").want(t, cli.ExitError, "too late")
}

func TestARefusedCancellationSaysWhatToDo(t *testing.T) {
	const pending = pb.Cancellation_CANCELLATION_PENDING
	wait := &pb.Wait{Reason: pb.Wait_REASON_CANCELLATION_REFUSED, EndingEvent: "3 operators bump payment 12"}
	payment := &pb.Payment{
		Name:         "payments/12",
		Cancellation: pending,
		Wait:         wait,
		Attempts:     []*pb.Payment_Attempt{{Txid: "newest", FeeSat: 100, Weight: 400}},
		NodeAnswer:   &pb.NodeAnswer{Txid: "newest", Refusal: "insufficient fee"},
	}
	member := responses{
		"Approve":       new(pb.Proposal),
		"ListProposals": new(pb.ListProposalsResponse),
		"GetPayment":    payment,
		"GetPayout": &pb.Payout{
			Name:         "payouts/a",
			State:        pb.Payout_STATE_PAYING,
			Cancellation: pending,
			Waits:        []*pb.Wait{wait},
			Parts:        []*pb.Payout_Part{{State: pb.Payout_STATE_PAYING, Payment: payment.Name}},
		},
	}

	bumps := []string{"bump a --fee-rate 9 --wait", "bump --payment 12 --fee-rate 9 --wait"}
	for _, args := range append([]string{"cancel a", "cancel --payment 12 --wait", "show a --wait"}, bumps...) {
		member.execute(t, "", "payout "+args).want(t, cli.ExitUnknown, wait.EndingEvent, "payout bump --payment")
	}

	// A higher fee doesn't help with a permanent rejection.
	wait.Reason = pb.Wait_REASON_TRANSACTION_REJECTED
	for _, args := range []string{"cancel a", "cancel --payment 12"} {
		member.execute(t, "", "payout "+args).want(t, cli.ExitUnknown, wait.EndingEvent, "FrostfedTransactionRejected")
	}

	payment.Wait = nil
	payment.NodeAnswer.Refusal = ""
	for _, args := range bumps {
		member.execute(t, "", "payout "+args).want(t, cli.ExitOK, "newest")
	}
}

func TestAPartialCancellationIsNotTakenForAPayment(t *testing.T) {
	payout := &pb.Payout{
		Name:         "payouts/a",
		State:        pb.Payout_STATE_PAYING,
		Cancellation: pb.Cancellation_CANCELLATION_PARTIAL,
	}
	member := responses{"Approve": new(pb.Proposal), "GetPayout": payout}

	member.execute(t, "", "payout show a").want(t, cli.ExitOK, "in time for ONLY SOME ROWS")
	member.execute(t, "", "payout cancel a").want(t, cli.ExitUnknown, "in time for only some rows")

	payout.Cancellation = pb.Cancellation_CANCELLATION_FAILED
	member.execute(t, "", "payout cancel a").want(t, cli.ExitError, "too late")
}
