package vote

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"strings"

	pb "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/cmd/node/internal/cli"
	"github.com/frostfed/frostfed/internal/base/xslices"
	"github.com/frostfed/frostfed/internal/funds/service"
)

// A Review displays a proposal as the node describes it. Details and warnings belong in the node's description, where
// the dashboard shows them too.
type Review struct{ *pb.Proposal }

// NewReview gets the proposal with the given number.
func NewReview(ctx context.Context, c cli.MemberClient, number string) (*Review, error) {
	name, err := proposalName(number)
	if err != nil {
		return nil, err
	}
	p, err := c.GetProposal(ctx, &pb.GetProposalRequest{Name: name})
	if err != nil {
		return nil, err
	}
	return &Review{p}, nil
}

func (r *Review) details() [][2]string {
	return xslices.Map(r.Review.GetDetails(), func(d *pb.Review_Detail) [2]string {
		return [2]string{cli.Clean(d.Label), d.Text}
	})
}

// consequences returns the rows that every voter sees, including the proposal's author.
func (r *Review) consequences() [][2]string {
	return append(r.details(),
		[2]string{"if approved", r.Review.GetEffect()}, [2]string{"PROBLEM", r.Review.GetProblem()})
}

// Findings returns the JSON for the proposal's details, problem and warnings.
func (r *Review) Findings() cli.JSONParts {
	return cli.JSONParts{
		"details":  cli.Facts(r.details()),
		"problem":  r.Review.GetProblem(),
		"warnings": r.Preview.GetWarnings(),
	}
}

// Print writes everything an operator should read before voting.
func (r *Review) Print(w io.Writer) {
	rows := [][2]string{
		{"context", r.Review.GetContext()}, // first, so that a long context can't push the other rows off the screen
		{"proposal", cli.IDOf(r.Name) + ": " + r.Review.GetTitle()},
		{"from", ProposalAuthor(r.Proposal)},
		{"created", cli.When(r.CreateTime)},
	}
	if r.State == pb.Proposal_STATE_OPEN {
		rows = append(rows, [2]string{"expires", cli.When(r.ExpireTime)})
	}
	rows = append(rows, tallyFields(r.Proposal)...)
	rows = append(rows, r.consequences()...)
	cli.Fields(w, rows)

	header := strings.ToUpper(cli.Clean(strings.Join(r.Review.GetColumns(), " ")))
	cli.TableBelow(w, header, xslices.Map(r.Review.GetRows(), (*pb.Review_Row).GetCells))
	if order := r.GetCreatePayout().GetOrder(); r.State == pb.Proposal_STATE_OPEN && len(order.GetPayees()) > 1 {
		command := []string{"frostfed", "payout", "create", "FILE", "--dry-run", "--id", r.GetCreatePayout().PayoutId}
		if order.Batch {
			command = append(command, "--batch")
		}
		fmt.Fprintf(w, "\nTo compare these rows with your own file, run %s.\n"+
			"It shows the differences, or names this as the open proposal if there are none.\n",
			cli.Clean(cli.QuoteCommand(command...)))
	}

	// These follow the table, so that a long list doesn't hide them.
	PrintConflicts(w, r.Conflicts)
	PrintPreview(w, r.Preview)
}

// summary identifies the proposal and its author. It goes on the last line, where a long proposal can't scroll it out
// of view.
func (r *Review) summary() string {
	return fmt.Sprintf("proposal %s (%s) from %s", cli.IDOf(r.Name), r.Review.GetTitle(), ProposalAuthor(r.Proposal))
}

// PrintOrder writes a payout order's payees as a table. It does nothing if order is nil.
func PrintOrder(w io.Writer, order *pb.PayoutOrder) {
	var rows [][]string
	for _, payee := range order.GetPayees() {
		rows = append(rows, []string{payee.Address, cli.BTC(payee.AmountSat)})
	}
	if len(rows) > 1 {
		rows = append(rows, []string{"total", service.OrderTotal(order).BTC()})
	}
	if order.GetRestAddress() != "" {
		rows = append(rows, []string{order.RestAddress, "ALL REMAINING FUNDS"})
	}
	cli.TableBelow(w, "ADDRESS BTC", rows)
}

// PrintConflicts warns about other payout orders with the same ID and shows the rows that differ.
func PrintConflicts(w io.Writer, conflicts []*pb.OrderConflict) {
	cell := func(sat int64, isRest bool) string {
		if isRest {
			return "the rest"
		}
		return cli.UnlessZero(sat, cli.BTC)
	}

	for _, conflict := range conflicts {
		other := "Proposal " + cli.IDOf(conflict.Other)
		if strings.HasPrefix(conflict.Other, "payouts/") {
			other = "An approved payout"
		}
		fmt.Fprintf(w, "\nWARNING: %s from %s has the same payout ID, and each ID is paid only once.\n",
			other, cli.Clean(conflict.OtherAuthor.GetDisplayName()))
		fmt.Fprintf(w, "Difference: %s\n", cli.Clean(conflict.Description))
		if conflict.RowCount > 0 && !strings.HasPrefix(conflict.Other, "payouts/") {
			fmt.Fprintln(w, "Approving this list takes back any approval that you gave to that one.")
		}

		var rows [][]string
		for _, row := range conflict.Rows {
			rows = append(rows,
				[]string{row.Address, cell(row.AmountSat, row.Rest), cell(row.OtherAmountSat, row.OtherRest)})
		}
		cli.TableBelow(w, "ADDRESS THIS(BTC) OTHER(BTC)", rows)
		if more := int(conflict.RowCount) - len(rows); more > 0 {
			fmt.Fprintf(w, "and %d more rows\n", more)
		}
	}
}

// ProposalAuthor returns the name of the member or module that created a proposal.
func ProposalAuthor(p *pb.Proposal) string {
	return cmp.Or(p.Author.GetDisplayName(), "the "+p.Module+" module")
}
