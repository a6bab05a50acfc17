package vote

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"

	"github.com/libp2p/go-libp2p/core/peer"

	pb "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/cmd/node/internal/cli"
	"github.com/frostfed/frostfed/protocols/membership"
)

// A Review is a proposal together with everything this node found out about it.
type Review struct {
	*pb.Proposal
	details [][2]string // rows specific to the kind of change; set by examine

	// problem explains why the operator can't review the proposal or shouldn't approve it.
	problem string

	// warnings describe other proposals and payouts that the operator could mistake for this one.
	warnings []string
}

// NewReview examines the proposal with the given number.
func NewReview(ctx context.Context, c cli.MemberClient, number string) (*Review, error) {
	name, err := proposalName(number)
	if err != nil {
		return nil, err
	}
	p, err := c.GetProposal(ctx, &pb.GetProposalRequest{Name: name})
	if err != nil {
		return nil, err
	}

	r := &Review{Proposal: p}
	err = r.examine(ctx, c)
	if p.State != pb.Proposal_STATE_OPEN {
		r.problem = ""
	} else if err == nil {
		r.warnings, err = findLookAlikes(ctx, c, p)
	}
	return r, err
}

func (r *Review) add(name, value string) {
	r.details = append(r.details, [2]string{name, value})
}

// examine fills in the details and the problem. It returns an error only if a query fails.
func (r *Review) examine(ctx context.Context, c cli.MemberClient) error {
	switch change := r.Change.(type) {
	case nil:
		r.problem = "this node can't decode the proposal"
	case *pb.Proposal_AdmitMember_:
		return r.examineAdmission(ctx, c, change.AdmitMember)
	case *pb.Proposal_RemoveMember_:
		return r.addMember(ctx, c, "removes", change.RemoveMember.Member)
	case *pb.Proposal_Sweep_:
		r.add("fee at current rates", cli.UnlessZero(change.Sweep.FeeSat, cli.Amount))
	case *pb.Proposal_Cancel_:
		// The target is either a payment or a payout, so one of the two queries is expected to fail.
		if payment, err := c.GetPayment(ctx, &pb.GetPaymentRequest{Name: change.Cancel.Target}); err == nil {
			r.add("payment", payment.Purpose)
			r.add("Bitcoin node", payment.NodeConfirmation.GetDescription())
		}
		payout, err := c.GetPayout(ctx, &pb.GetPayoutRequest{Name: change.Cancel.Target})
		if err == nil {
			r.add("payout", cli.Amount(payout.AmountSat)+", "+cli.EnumText(payout.State, "STATE_"))
			r.add("Bitcoin node", payout.NodeConfirmation.GetDescription())
		}
	case *pb.Proposal_BumpFee_:
		return r.examineBump(ctx, c, change.BumpFee)
	case *pb.Proposal_ImportOutputs_:
		for _, o := range change.ImportOutputs.Outputs {
			r.add("output", fmt.Sprintf("%s at /%d/%d of key %x", o.Outpoint, o.Branch, o.Index, o.TreasuryKey))
		}
	}
	return nil
}

func (r *Review) examineAdmission(
	ctx context.Context, c cli.MemberClient, admit *pb.Proposal_AdmitMember,
) error {
	card, err := membership.ParseCard(admit.Card)
	if err != nil {
		r.problem = "the card is invalid: " + err.Error()
		return nil
	}

	r.details = cardFields(card)
	r.add("note", "the new member will get a share of every key; confirm the fingerprint with its operator")
	if admit.Replaces != "" {
		return r.addMember(ctx, c, "replaces", admit.Replaces)
	}
	return nil
}

func (r *Review) examineBump(ctx context.Context, c cli.MemberClient, bump *pb.Proposal_BumpFee) error {
	payment, err := c.GetPayment(ctx, &pb.GetPaymentRequest{Name: bump.Payment})
	if cli.HasReason(err, pb.ErrorInfo_REASON_NOT_FOUND) {
		r.problem = "the payment has ended"
		return nil
	}
	if err != nil {
		return err
	}

	latest := payment.Attempts[len(payment.Attempts)-1]
	r.add("transaction", latest.Txid+" in account "+payment.Account)
	r.add("Bitcoin node", payment.NodeConfirmation.GetDescription())
	r.add("current fee", cli.AttemptFee(latest))
	r.add("new fee", "about "+cli.Amount(bumpedFee(latest, bump.FeeRateSatPerKvb))+", or more if fee rates have risen")

	paying, err := cli.AllPages(ctx, c.ListPayouts, &pb.ListPayoutsRequest{Filter: "state = STATE_PAYING"})
	for _, payout := range paying.GetPayouts() {
		if slices.ContainsFunc(payout.Parts, func(part *pb.Payout_Part) bool { return part.Payment == bump.Payment }) {
			r.add("pays", fmt.Sprintf("%q, %s", cli.IDOf(payout.Name), cli.Amount(payout.AmountSat)))
		}
	}
	return err
}

// bumpedFee estimates the fee after a bump. A bump raises the fee by at least 50%, even if the requested rate is only
// slightly higher than the old rate.
func bumpedFee(latest *pb.Payment_Attempt, perKVB int64) int64 {
	fee := latest.FeeSat
	size := cli.AttemptSize(latest)
	if fee >= size { // at 1 sat/vB and above, a replacement must add at least 1 sat/vB
		fee += size
	}
	return max(perKVB*size/1000, fee, latest.FeeSat+latest.FeeSat/2)
}

// addMember adds a row with a member's display name and peer ID.
func (r *Review) addMember(ctx context.Context, c cli.MemberClient, label, name string) error {
	m, err := c.GetMember(ctx, &pb.GetMemberRequest{Name: name})
	if cli.HasReason(err, pb.ErrorInfo_REASON_NOT_FOUND) {
		r.add(label, "an unknown node, "+cli.IDOf(name))
		return nil
	}
	r.add(label, m.GetDisplayName()+", "+cli.IDOf(name))
	return err
}

func cardFields(card *membership.Card) [][2]string {
	return [][2]string{
		{"new member", card.Name},
		{"fingerprint", card.Fingerprint()},
		{"peer ID", peer.ID(card.NodeID()).String()},
		{"addresses", strings.Join(card.Addrs, " ")},
		{"card", card.String()},
	}
}

// Findings returns the JSON for everything that [Review.Print] shows in addition to the proposal itself.
func (r *Review) Findings() cli.JSONParts {
	return cli.JSONParts{"details": cli.Facts(r.details), "problem": r.problem, "warnings": r.warnings}
}

// Print writes everything an operator should read before voting.
func (r *Review) Print(w io.Writer) {
	var claim string
	if text := r.GetCreatePayout().GetOrder().GetContext(); len(text) > 0 {
		claim = strconv.Quote(string(text))
	}

	rows := [][2]string{
		{"context", claim}, // first, so that a long context can't push the other rows off the screen
		{"proposal", cli.IDOf(r.Name) + ": " + ProposalTitle(r.Proposal)},
		{"from", ProposalAuthor(r.Proposal)},
		{"created", cli.When(r.CreateTime)},
	}
	if r.State == pb.Proposal_STATE_OPEN {
		rows = append(rows, [2]string{"expires", cli.When(r.ExpireTime)})
	}
	rows = append(rows, tallyFields(r.Proposal)...)
	rows = append(rows, r.details...)
	rows = append(rows, [2]string{"PROBLEM", r.problem})
	cli.Fields(w, rows)

	PrintOrder(w, r.GetCreatePayout().GetOrder())
	PrintPreview(w, r.Preview)
	PrintConflicts(w, r.Conflicts) // after the payees, so that a long list doesn't hide them
	if missing := r.PayoutEstimate.GetMissingSat(); missing > 0 {
		fmt.Fprintf(w, "\nWARNING: %s\n", MissingFundsText(missing))
	}
	for _, warning := range r.warnings {
		fmt.Fprintf(w, "\nWARNING: %s.\n", cli.Clean(warning))
	}
}

// summary identifies the proposal and its author. It goes on the last line, where a long proposal can't scroll it out
// of view.
func (r *Review) summary() string {
	title := ProposalTitle(r.Proposal)
	author := ProposalAuthor(r.Proposal)
	return fmt.Sprintf("proposal %s (%s) from %s", cli.IDOf(r.Name), title, author)
}

// PrintOrder writes a payout order's payees as a table. It does nothing if order is nil.
func PrintOrder(w io.Writer, order *pb.PayoutOrder) {
	var rows [][]string
	for _, payee := range order.GetPayees() {
		rows = append(rows, []string{payee.Address, cli.BTC(payee.AmountSat)})
	}
	if len(rows) > 1 {
		rows = append(rows, []string{"total", cli.BTC(PayeeTotal(order.Payees))})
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

// PayeeTotal returns the sum of the payees' amounts, in satoshis.
func PayeeTotal(payees []*pb.Payee) int64 {
	var sat int64
	for _, payee := range payees {
		sat += payee.AmountSat
	}
	return sat
}

// ProposalAuthor returns the name of the member or module that created a proposal.
func ProposalAuthor(p *pb.Proposal) string {
	return cmp.Or(p.Author.GetDisplayName(), "the "+p.Module+" module")
}

// ProposalTitle describes a proposal in one line. Amounts are in BTC, like all other command output.
func ProposalTitle(p *pb.Proposal) string {
	switch change := p.Change.(type) {
	case *pb.Proposal_CreatePayout_:
		return fmt.Sprintf("pay %q: %s", change.CreatePayout.PayoutId, OrderSummary(change.CreatePayout.Order))
	case *pb.Proposal_Cancel_:
		if number, ok := strings.CutPrefix(change.Cancel.Target, "payments/"); ok {
			return "cancel payment " + number
		}
		return fmt.Sprintf("cancel payout %q", cli.IDOf(change.Cancel.Target))
	case *pb.Proposal_Payday_:
		return fmt.Sprintf("payday: %s to %d miners", cli.Amount(change.Payday.AmountSat), change.Payday.PayeeCount)
	}
	return cmp.Or(p.Description, "a proposal for the "+p.Module+" module")
}

// OrderSummary describes a payout order in one line.
func OrderSummary(order *pb.PayoutOrder) string {
	if len(order.GetPayees()) == 0 && order.GetRestAddress() != "" {
		return "ALL REMAINING FUNDS to " + order.RestAddress
	}

	noun := "addresses"
	if len(order.GetPayees()) == 1 {
		noun = "address"
	}
	text := fmt.Sprintf("%s to %d %s", cli.Amount(PayeeTotal(order.GetPayees())), len(order.GetPayees()), noun)
	if order.GetRestAddress() != "" {
		text += ", and ALL REMAINING FUNDS to " + order.RestAddress
	}
	return text
}
