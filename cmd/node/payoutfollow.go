package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"slices"
	"strconv"

	"github.com/spf13/cobra"

	pb "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/cmd/node/internal/operator"
)

// recentPayouts is the number of payouts that are listed without --all.
const recentPayouts = 30

func payoutListCmd(a *app) *cobra.Command {
	var all bool
	cmd := &cobra.Command{
		Use:   "list",
		Short: "List proposed and approved payouts",
		Long: `List the payouts that wait for votes, and the 30 newest approved payouts, newest first.

A payout passes through the states proposed, queued, paying and confirmed. After 100
confirmations its state is paid.

JSON: payouts (ListPayoutsResponse of the API); proposals.`,
		Example: "  frostfed payout list\n  frostfed payout list --all",
		RunE: a.withClient(func(ctx context.Context, c memberClient, _ []string) error {
			proposals, err := payoutProposals(ctx, c, "")
			if err != nil {
				return err
			}
			var res *pb.ListPayoutsResponse
			if req := (&pb.ListPayoutsRequest{NewestFirst: true, PageSize: recentPayouts}); all {
				res, err = operator.All(ctx, c.ListPayouts, req)
			} else {
				res, err = c.ListPayouts(ctx, req)
			}
			if err != nil {
				return err
			}
			return a.show(jsonParts{"payouts": res, "proposals": proposals}, func(w io.Writer) {
				printPayouts(w, proposals, res.Payouts)
				if res.NextPageToken != "" {
					fmt.Fprintln(w, "\nThere are older payouts: 'frostfed payout list --all'.")
				}
			})
		}),
	}
	cmd.Flags().BoolVar(&all, "all", false, "list all payouts")
	return cmd
}

// payoutProposals returns the open proposals of payouts: all of them, or only the proposals with the given reference.
func payoutProposals(ctx context.Context, c memberClient, reference string) ([]*pb.Proposal, error) {
	open, err := operator.Open(ctx, c)
	return slices.DeleteFunc(open, func(p *pb.Proposal) bool {
		return p.GetCreatePayout() == nil || reference != "" && p.GetCreatePayout().PayoutId != reference
	}), err
}

func printPayouts(w io.Writer, proposals []*pb.Proposal, payouts []*pb.Payout) {
	var rows [][]string
	for _, p := range slices.Backward(proposals) {
		payees := p.GetCreatePayout().Order.GetPayees()
		if p.Spend != nil {
			payees = p.Spend.Payees
		}
		total := btc(payeeTotal(payees))
		if p.GetCreatePayout().Order.GetRestAddress() != "" {
			total += " and the rest"
		}
		state := fmt.Sprintf("proposal %s, %d yes", idOf(p.Name), len(p.YesVoters))
		rows = append(rows, []string{p.GetCreatePayout().PayoutId, state, count(len(payees)), total, "", ""})
	}
	for _, p := range payouts {
		var block, txid string
		if len(p.Parts) > 0 {
			block, txid = unlessZero(p.Parts[0].Height, count), p.Parts[0].Txid
		}
		if len(p.Parts) > 1 {
			txid += fmt.Sprintf(" and %d more", len(p.Parts)-1)
		}
		rows = append(rows,
			[]string{idOf(p.Name), payoutStateText(p), count(p.RowCount), payoutAmount(p, btc), block, txid})
	}
	table(w, "REFERENCE STATE ROWS BTC BLOCK TXID", rows)
}

func payoutShowCmd(a *app) *cobra.Command {
	s := new(session)
	return withPayoutWait(a, &cobra.Command{
		Use:   "show REFERENCE",
		Short: "Show a payout, its transactions, and why it waits",
		Long: `Show a payout: its state, its transactions, whether this member's Bitcoin node accepted
them, and what the payout is waiting for. If the members have not approved the payout yet,
the command shows the proposals that have this reference.

With --wait, the exit code is 7 if this member's Bitcoin node rejects the transaction.

JSON: reference; payout (Payout of the API, or null); proposals.`,
		Example: "  frostfed payout show week-47\n  frostfed payout show week-47 --wait=confirmed",
	}, s, func(args []string, until payoutWait) error {
		var payout *pb.Payout
		var proposals []*pb.Proposal
		read := func() (err error) {
			payout, proposals, err = findPayout(s.ctx, s.member, args[0])
			return err
		}
		if err := read(); err != nil {
			return err
		}
		err := s.await(func() (string, error) {
			if err := read(); err != nil {
				return "", err
			}
			if payout == nil {
				return votesNeeded(proposals[0]), nil
			}
			return payoutWaitsFor(payout, until)
		})
		if err != nil {
			return err
		}
		reviews := make([]*proposalReview, len(proposals))
		for i, p := range proposals {
			if reviews[i], err = reviewProposal(s.ctx, s.member, idOf(p.Name)); err != nil {
				return err
			}
		}
		return a.show(jsonParts{"reference": args[0], "payout": payout, "proposals": proposals}, func(w io.Writer) {
			if payout != nil {
				printPayout(w, payout)
				printOrder(w, payout.Order)
			}
			for i, r := range reviews {
				if i > 0 {
					fmt.Fprintln(w)
				}
				r.print(w)
			}
		})
	})
}

// findPayout returns the approved payout with the given reference, or else the open proposals with that reference.
func findPayout(ctx context.Context, c memberClient, reference string) (*pb.Payout, []*pb.Proposal, error) {
	proposals, err := payoutProposals(ctx, c, reference) // first, so that an approval in between is not missed
	if err != nil {
		return nil, nil, err
	}
	payout, err := c.GetPayout(ctx, &pb.GetPayoutRequest{Name: "payouts/" + reference})
	isUnknown := hasReason(err, pb.ErrorInfo_REASON_NOT_FOUND)
	switch {
	case len(proposals) > 0 && (isUnknown || payout.GetState() == pb.Payout_STATE_EXPIRED):
		return nil, proposals, nil
	case isUnknown:
		err = hinted(fmt.Errorf("no payout and no open proposal has the reference %q", reference),
			"see 'frostfed payout list'")
	}
	return payout, nil, err
}

// approvedPayout is findPayout for a command that needs an approved payout.
func (s *session) approvedPayout(reference string) (*pb.Payout, error) {
	payout, proposals, err := findPayout(s.submit, s.member, reference)
	if err == nil && payout == nil {
		err = hinted(fmt.Errorf("the payout %q is only proposed", reference), "to stop it, run "+
			"'frostfed proposal reject %s', or as its author 'frostfed proposal withdraw %[1]s'",
			idOf(proposals[0].Name))
	}
	return payout, err
}

func payoutBumpCmd(a *app) *cobra.Command {
	var rate float64
	cmd := &cobra.Command{
		Use:   "bump REFERENCE --fee-rate RATE",
		Short: "Bump the fee of a payout now (RBF)",
		Long: `Vote to replace the unconfirmed transaction of a payout with a transaction that pays a
higher fee rate (RBF). The fee rises by at least 50%, unless a limit on fees forbids that,
and never above the highest fee rate that t members allow. The federation also bumps fees
automatically every two blocks, up to a ceiling that follows its fee estimate, so you need
this command only if that estimate is too low. A payout from a PSBT cannot be bumped.

If a payout has several transactions, run the command once for each; it bumps the oldest
first. With --wait, the command waits for the replacement and prints its txid.

` + howToVote + `

JSON: as for 'frostfed payout add'.`,
		Example: "  frostfed payout bump week-47 --fee-rate 30 --wait",
	}
	cmd.Flags().Float64Var(&rate, "fee-rate", 0, "the new fee `RATE` in sat/vB")
	require(cmd, "fee-rate")
	s := new(session)
	noVoteFlag(cmd, s)
	return withPayoutWait(a, cmd, s, func(args []string, until payoutWait) error {
		perKWU, err := parseFeeRate(rate)
		if err != nil {
			return err
		}
		bump := &pb.Proposal_BumpFee{FeeRateSatPerKvb: 4 * int64(perKWU)}
		payout, err := s.approvedPayout(args[0])
		if err != nil {
			return err
		}
		if bump.Payment, err = s.paymentBelow(payout, bump.FeeRateSatPerKvb); err != nil {
			return err
		}
		if bump.Payment == "" {
			fmt.Fprintf(a.err, "frostfed: note: the payout pays %s or more already\n",
				feeRateText(bump.FeeRateSatPerKvb))
			return s.showPayout(args[0], nil, until)
		}
		p, err := s.decide(&pb.Proposal{Change: &pb.Proposal_BumpFee_{BumpFee: bump}})
		if err != nil {
			return err
		}
		return s.showPayout(args[0], p, until)
	})
}

// paymentBelow returns the oldest unconfirmed payment of a payout that pays less than a fee rate, or "".
func (s *session) paymentBelow(payout *pb.Payout, perKVB int64) (string, error) {
	isPaying := false
	for _, part := range payout.Parts {
		if part.State != pb.Payout_STATE_PAYING {
			continue
		}
		isPaying = true
		payment, err := s.member.GetPayment(s.submit, &pb.GetPaymentRequest{Name: part.Payment})
		if err != nil {
			return "", err
		}
		if newest := payment.Attempts[len(payment.Attempts)-1]; newest.FeeSat*1000 < perKVB*attemptSize(newest) {
			return part.Payment, nil
		}
	}
	if !isPaying {
		return "", hinted(errors.New("the payout has no unconfirmed transaction; it is "+payoutStateText(payout)),
			"see %s", quoteCommand("frostfed", "payout", "show", idOf(payout.Name)))
	}
	return "", nil
}

// attemptSize returns the size of a transaction in vB.
func attemptSize(a *pb.Payment_Attempt) int64 { return bitcoin.Weight(a.Weight).VBytes() }

func attemptFee(a *pb.Payment_Attempt) string {
	return amount(a.FeeSat) + ", " + feeRateText(a.FeeSat*1000/max(1, attemptSize(a)))
}

func feeRateText(perKVB int64) string {
	return strconv.FormatFloat(float64(perKVB)/1000, 'f', -1, 64) + " sat/vB"
}

func payoutCancelCmd(a *app) *cobra.Command {
	return withVote(a, &cobra.Command{
		Use:   "cancel REFERENCE",
		Short: "Cancel an approved payout, as far as that is still possible",
		Long: `Vote to cancel an approved payout. Payees that are not yet in any transaction will not be
paid. If a transaction is already signed, the federation tries to replace it, but the
original may still confirm. To avoid paying twice, do not pay the same people again until
the payout's state is "cancelled".`,
		Example: "  frostfed payout cancel week-47",
	}, "the members have decided", func(s *session, args []string) error {
		payout, err := s.approvedPayout(args[0])
		if err != nil {
			return err
		}
		var p *pb.Proposal
		if !payout.CancelApproved {
			cancel := &pb.Proposal_CancelPayout{Payout: payout.Name}
			if p, err = s.decide(&pb.Proposal{Change: &pb.Proposal_CancelPayout_{CancelPayout: cancel}}); err != nil {
				return err
			}
		}
		s.wait = false // the final state can take 100 blocks
		return s.showPayout(args[0], p, "")
	})
}

// parseFeeRate converts the flag --fee-rate from sat/vB, and rounds it up.
func parseFeeRate(satPerVByte float64) (bitcoin.SatPerKWU, error) {
	rate := math.Ceil(math.Round(satPerVByte*1000) / 4)
	if rate >= float64(bitcoin.LowestFeeRate) && rate <= float64(bitcoin.MaxFeeRate) {
		return bitcoin.SatPerKWU(rate), nil
	}
	return 0, usage(fmt.Errorf("--fee-rate %g is out of range", satPerVByte),
		"give a rate from %v to %v", bitcoin.LowestFeeRate, bitcoin.MaxFeeRate)
}
