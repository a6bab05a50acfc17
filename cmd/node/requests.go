package main

import (
	"fmt"
	"io"
	"strings"
	"unicode/utf8"

	"github.com/spf13/cobra"

	v1 "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/protocols"
)

func (a *app) requestsCmd() *cobra.Command {
	return &cobra.Command{
		Use:   "requests",
		Short: "List payouts, transactions and messages to be signed",
		Long: `List payouts, transactions and messages to be signed, and those that were. LEAVING is the
amount that leaves the federation.

JSON: ListRequestsResponse of the API.`,
		Example: "  frostfed requests\n  frostfed requests --json | jq -r '.requests[] | select(.state == \"REQUEST_STATE_REFUSED\") | .id'",
		RunE: asking(a, client.ListRequests, &v1.ListRequestsRequest{}, func(w io.Writer, res *v1.ListRequestsResponse) {
			table(w, "REQUEST KIND STATE KEY PROPOSER CONSENTS LEAVING TXID", protocols.Map(res.Requests, func(r *v1.Request) []string {
				return []string{short(r.Id), requestKind(r.Kind), requestState(r.State), r.KeyLabel, proposer(r), consents(r), unlessZero(r.Leaving, amount), r.Txid}
			}))
		}),
	}
}

// proposer is the member that proposed a transaction or message. Payouts have none: each operator
// adds the list.
func proposer(r *v1.Request) string {
	if r.Kind == v1.RequestKind_REQUEST_KIND_PAYOUT {
		return ""
	}
	return memberName(r.Proposer)
}

// consents counts the members that consent to a request; empty for one that was paid long ago.
func consents(r *v1.Request) string {
	if len(r.Verdicts) == 0 {
		return ""
	}
	return count(protocols.Count(r.Verdicts, func(v *v1.MemberVerdict) bool { return v.Verdict.GetAllow() }))
}

func (a *app) withdrawCmd() *cobra.Command {
	return &cobra.Command{
		Use:   "withdraw ID",
		Short: "Take back this member's consent to a payout or transaction",
		Long: `Take back this member's consent to a payout or transaction, named by the first digits of the
request's ID, until it is signed. If this member proposed the transaction, no other member
signs it either. A payout is still paid if enough other members consent to it.

JSON: an empty object.`,
		Example: "  frostfed withdraw 5e884898",
		RunE: func(cmd *cobra.Command, args []string) error {
			return do(cmd, a, client.WithdrawRequest, &v1.WithdrawRequestRequest{Id: args[0]}, "this member no longer consents to the request")
		},
	}
}

func (a *app) requestCmd() *cobra.Command {
	var wait waitFlags
	cmd := &cobra.Command{
		Use:   "request ID",
		Short: "Show one request: whom it pays, verdicts, signatures",
		Long: `Show one request, named by the first digits of its ID: whom it pays how much, which members
consent and why others do not, its signatures, and the signed transaction.

JSON: Request of the API.`,
		Example: "  frostfed request 5e884898\n  frostfed request 5e884898 --wait=confirmed",
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := wait.check(); err != nil {
				return err
			}
			if wait.until != "" {
				_, err := a.wait(cmd.Context(), wait, &v1.WaitRequestRequest{Id: args[0]})
				return err
			}
			res, err := call(cmd.Context(), a, client.GetRequest, &v1.GetRequestRequest{Id: args[0]})
			if err != nil {
				return err
			}
			return a.showRequest(res.Request)
		},
	}
	wait.add(cmd)
	return cmd
}

func (a *app) showRequest(r *v1.Request) error {
	return a.show(r, func(w io.Writer) { printRequest(w, r) })
}

// maxPayees is how many payees of a request people see.
const maxPayees = 100

func printRequest(w io.Writer, r *v1.Request) {
	rows := [][2]string{
		{"request", r.Id}, {"kind", requestKind(r.Kind)}, {"state", requestState(r.State)}, {"waits for", r.Waits}, {"proposer", proposer(r)},
		{"key", r.KeyLabel}, {"txid", r.Txid}, {"payout list", r.ListId}, {"message", readable(r.Message)}, {"message hash", r.MessageHash},
		{"leaving", unlessZero(r.Leaving, amount)},
	}
	if r.Born != 0 {
		rows = append(rows, [2]string{"proposed", strings.TrimSpace(when(r.Proposed) + " at block " + count(r.Born))})
	}
	if r.FeeRate != 0 {
		rows = append(rows, [2]string{"fee rate", fmt.Sprintf("%g sat/vB", r.FeeRate)})
	}
	if r.Height != 0 {
		rows = append(rows, [2]string{"block", fmt.Sprintf("%d, %d confirmations", r.Height, r.Confirmations)}, [2]string{"confirmed", when(r.Confirmed)})
	}
	for i, in := range r.Inputs {
		rows = append(rows, [2]string{fmt.Sprintf("input %d", i), in})
	}
	for i, s := range r.Signatures {
		rows = append(rows, [2]string{fmt.Sprintf("signature %d", i), s})
	}
	rows = append(rows, [2]string{"transaction", r.Transaction})
	fields(w, rows)
	tableBelow(w, "MEMBER VERDICT REASON", protocols.Map(r.Verdicts, func(v *v1.MemberVerdict) []string {
		return []string{memberName(v.Member), v.Verdict.GetRule(), v.Verdict.GetReason()}
	}))
	tableBelow(w, "PAYS AMOUNT LABEL", protocols.Map(r.Payees[:min(len(r.Payees), maxPayees)], func(p *v1.Payee) []string {
		return []string{p.Address, amount(p.Amount), p.Label}
	}))
	if more := len(r.Payees) - maxPayees; more > 0 {
		fmt.Fprintf(w, "and %d more; --json shows all\n", more)
	}
}

// readable shows a message as text if it is, else as hex.
func readable(message []byte) string {
	if utf8.Valid(message) {
		return strings.TrimSpace(string(message))
	}
	return fmt.Sprintf("%x", message)
}
