package main

import (
	"context"
	"fmt"
	"io"
	"os"
	"strings"

	"github.com/spf13/cobra"

	v1 "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/bitcoin"
)

const listFormat = `A payout list is CSV with the header address,sats or address,btc (or mbtc, bits), and
optionally a column label. A row reference,TEXT before the header names the payment: one
reference is paid once. Or JSON: {"reference": "week 47", "payouts": [{"address": "bc1...",
"sats": 1000}]}. Electrum's pay-to-many lists and the object of Bitcoin Core's sendmany are
read too, unless their unit is in doubt: see docs/run/paying.md.`

func (a *app) payoutsCmd() *cobra.Command {
	return group("payouts", "Check, add, remove and list payout lists", a.payoutsCheckCmd(), a.payoutsAddCmd(), a.payoutsRemoveCmd(), a.payoutsListCmd())
}

// checkResult is the JSON of payouts check.
type checkResult struct {
	ID        string `json:"id"`
	Network   string `json:"network"`
	Reference string `json:"reference"`
	Payees    int    `json:"payees"`
	Total     int64  `json:"total"` // satoshi, without fees
}

func (a *app) payoutsCheckCmd() *cobra.Command {
	var network string
	cmd := &cobra.Command{
		Use:   "check FILE",
		Short: "Check a payout list without a daemon",
		Long: `Check a payout list and print its ID and total. Nothing is added, and no daemon is
needed.

` + listFormat + `

JSON: id, network, reference, payees, total.`,
		Example: "  frostfed payouts check payouts.csv --network regtest",
		RunE: func(_ *cobra.Command, args []string) error {
			list, err := a.readList(args[0], network)
			if err != nil {
				return err
			}
			result := checkResult{list.ID().String(), list.Network.String(), list.Reference, len(list.Payees), int64(list.Total())}
			return a.show(result, func(w io.Writer) {
				fields(w, [][2]string{{"list", result.ID}, {"network", result.Network}, {"reference", list.Reference},
					{"payees", count(len(list.Payees))}, {"total", amount(result.Total)}})
			})
		},
	}
	networkFlag(cmd, &network, "", " (default that of the data folder)")
	return cmd
}

// readList reads and checks a list for a network; empty: that of the data folder.
func (a *app) readList(file, network string) (bitcoin.PayoutList, error) {
	if network == "" {
		var err error
		if network, err = a.configuredNetwork(); err != nil {
			return bitcoin.PayoutList{}, err
		}
	}
	chain, err := bitcoin.ParseNetwork(network)
	if err != nil {
		return bitcoin.PayoutList{}, usage(err, "give --network, e.g. --network regtest")
	}
	text, err := a.readText(file, bitcoin.MaxListFile)
	if err != nil {
		return bitcoin.PayoutList{}, err
	}
	return bitcoin.ParseList(chain, file, text)
}

// payoutFile reads a list for the daemon, which parses it.
func (a *app) payoutFile(name string) (*v1.PayoutFile, error) {
	text, err := a.readText(name, bitcoin.MaxListFile)
	return &v1.PayoutFile{Name: name, Content: text}, err
}

func paymentFlags(cmd *cobra.Command, o *v1.PaymentOptions) {
	f := cmd.Flags()
	f.StringVar(&o.Key, "key", "", "label or ID of the key to try first; others pay if it has too little, or another member named one before")
	f.Float64Var(&o.FeeRate, "fee-rate", 0, "sat/vB, at most twice what the members estimate (default their estimate)")
	f.BoolVar(&o.Force, "force", false, "consent even if this member's policy refuses the list; the other members still apply theirs")
}

func (a *app) payoutsAddCmd() *cobra.Command {
	var options v1.PaymentOptions
	cmd := &cobra.Command{
		Use:   "add FILE",
		Short: "Add a payout list: this member's consent to pay it",
		Long: `Add a payout list, which is this member's consent to pay it. As soon as enough members
have added the same list it is paid, without another command. Adding a list twice changes
nothing. To correct a list, add the new one with the same reference: it replaces the old one.
'frostfed payouts remove' takes the consent back until the payment is signed.

` + listFormat + `

If this member's policy refuses the list, the exit code is 4. The list is kept, and judged
again with each block. The command does not wait for the policy's external command:
'frostfed payouts list' shows its answer, and 'frostfed pay --wait' waits for it.

JSON: AddPayoutListResponse of the API.`,
		Example: "  frostfed payouts add payouts.csv\n  frostfed payouts add payouts.csv --key pool --fee-rate 12.5",
		RunE: func(cmd *cobra.Command, args []string) error {
			file, err := a.payoutFile(args[0])
			if err != nil {
				return err
			}
			return ask(cmd, a, client.AddPayoutList, &v1.AddPayoutListRequest{File: file, Options: &options}, func(w io.Writer, res *v1.AddPayoutListResponse) { printList(w, res.List) })
		},
	}
	paymentFlags(cmd, &options)
	return cmd
}

func printList(w io.Writer, l *v1.PayoutList) {
	fields(w, [][2]string{{"list", l.Id}, {"reference", l.Reference}, {"payees", count(l.Payees)}, {"total", amount(l.Total)}, {"request", l.RequestId},
		{"state", requestState(l.State)}, {"txid", l.Txid}, {"block", unlessZero(l.Height, count)}})
	if l.State != v1.RequestState_REQUEST_STATE_CONFIRMED {
		fmt.Fprintf(w, "next: 'frostfed payouts list' shows which members consent; frostfed request %s --wait=confirmed\n", short(l.RequestId))
	}
}

func (a *app) payoutsRemoveCmd() *cobra.Command {
	return &cobra.Command{
		Use:   "remove FILE|REFERENCE|LIST-ID",
		Short: "Take back this member's consent to pay a list",
		Long: `Take back this member's consent to pay a list, named by its file, its reference, or the
first digits of its ID. Once the payment is signed this is no longer possible. The list is
still paid if enough other members consent to it.

JSON: an empty object.`,
		Example: "  frostfed payouts remove payouts.csv\n  frostfed payouts remove 'week 47'\n  frostfed payouts remove 3fa4c1d2",
		RunE: func(cmd *cobra.Command, args []string) error {
			id, err := a.listID(cmd.Context(), args[0])
			if err != nil {
				return err
			}
			return do(cmd, a, client.RemovePayoutList, &v1.RemovePayoutListRequest{ListId: id}, "this member no longer consents to pay the list")
		},
	}
}

func (a *app) payoutsListCmd() *cobra.Command {
	return &cobra.Command{
		Use:   "list",
		Short: "List payout lists, who consents to them, and their payments",
		Long: `List payout lists, also those that only other members have added: how many members consent,
and the transaction and block that paid each. Below the table are the members that refuse a
list or want another one with the same reference, with the row that differs.

JSON: ListPayoutListsResponse of the API.`,
		Example: "  frostfed payouts list\n  frostfed payouts list --json | jq -r '.lists[] | [.reference, .state, .txid, .height] | @tsv'",
		RunE:    asking(a, client.ListPayoutLists, &v1.ListPayoutListsRequest{}, func(w io.Writer, res *v1.ListPayoutListsResponse) { printLists(w, res.Lists) }),
	}
}

func printLists(w io.Writer, lists []*v1.PayoutList) {
	var rows, notes [][]string
	for _, l := range lists {
		consents := ""
		if l.Needed > 0 {
			consents = fmt.Sprintf("%d, needs %d", l.Consents, l.Needed)
		}
		rows = append(rows, []string{short(l.Id), l.Reference, count(l.Payees), amount(l.Total), requestState(l.State), consents, yesNo(l.Own), unlessZero(l.Height, count), l.Txid})
		if (l.State == v1.RequestState_REQUEST_STATE_APPROVED || l.State == v1.RequestState_REQUEST_STATE_SIGNED) && l.Waits != "" {
			notes = append(notes, []string{short(l.Id), "", "waits: " + l.Waits})
		}
		for _, m := range l.Against {
			notes = append(notes, []string{short(l.Id), memberName(m.Member), m.Verdict.GetRule() + ": " + m.Verdict.GetReason()})
		}
	}
	table(w, "LIST REFERENCE PAYEES TOTAL STATE CONSENTS OWN BLOCK TXID", rows)
	tableBelow(w, "LIST MEMBER REASON", notes)
}

// listID returns the ID, or its beginning, of the list with this file, reference or ID.
func (a *app) listID(ctx context.Context, name string) (string, error) {
	if _, err := os.Stat(name); err == nil || name == "-" {
		list, err := a.readList(name, "")
		return list.ID().String(), err
	}
	res, err := call(ctx, a, client.ListPayoutLists, &v1.ListPayoutListsRequest{})
	if err != nil {
		return "", err
	}
	if id := referenced(res.Lists, name); id != "" {
		return id, nil
	}
	id, _, err := listName(name)
	if err != nil {
		return "", hinted(fmt.Errorf("%s is neither a file nor the reference or ID of a payout list", name), "'frostfed payouts list' shows the lists")
	}
	return id, nil
}

// referenced returns the ID of the list with a reference: the one that this member consents to, if there are several. It is
// empty if there is none.
func referenced(lists []*v1.PayoutList, reference string) (id string) {
	for _, l := range lists {
		if reference != "" && l.Reference == reference && (id == "" || l.Own) {
			id = l.Id
		}
	}
	return id
}

// listName tells the name of a file from the beginning of a list's ID.
func listName(arg string) (name string, isFile bool, err error) {
	if _, err := os.Stat(arg); err == nil || arg == "-" {
		return arg, true, nil
	}
	if len(arg) >= 4 && len(arg) <= 64 && strings.Trim(strings.ToLower(arg), "0123456789abcdef") == "" {
		return arg, false, nil
	}
	return "", false, hinted(fmt.Errorf("%s is neither a file nor the ID of a payout list", arg), "'frostfed payouts list' shows the lists")
}

func (a *app) payCmd() *cobra.Command {
	var options v1.PaymentOptions
	req := &v1.PayRequest{Options: &options}
	var wait waitFlags
	cmd := &cobra.Command{
		Use:   "pay FILE|LIST-ID",
		Short: "Add a payout list, and wait for its payment",
		Long: `Add a payout list, as 'frostfed payouts add' does, and wait for its payment: with
--wait until it is signed, with --wait=confirmed until a block holds it. The list is named
by its file, or by the first digits of its ID: then it may also be one that only other
members have added. Paying a list again changes nothing, and shows its payment.

A payment that waits for a block pays a higher fee after some blocks by itself. To raise it
sooner, repeat the command with a higher --fee-rate.

If a block holds the payment of another list with the same reference, the exit code is 1.

A dry run shows the transaction that would pay the list now, and changes nothing. Exit code
4 means that this member's policy refuses the list.

JSON: PayResponse of the API; with --wait Request.`,
		Example: `  frostfed pay payouts.csv --dry-run
  frostfed pay payouts.csv --fee-rate 12.5 --wait=confirmed
  frostfed pay 3fa4c1d2 --key pool --json`,
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := wait.check(); err != nil {
				return err
			}
			name, isFile, err := listName(args[0])
			if err != nil {
				return err
			}
			req.List = &v1.PayRequest_ListId{ListId: name}
			if isFile {
				file, err := a.payoutFile(name)
				if err != nil {
					return err
				}
				req.List = &v1.PayRequest_File{File: file}
			}
			res, err := call(cmd.Context(), a, client.Pay, req)
			if err != nil {
				return err
			}
			if wait.until != "" && res.List != nil {
				r, err := a.wait(cmd.Context(), wait, &v1.WaitRequestRequest{Id: res.List.RequestId, ListId: res.List.Id})
				a.noteLowerRate(r, options.FeeRate)
				return err
			}
			if options.FeeRate > 0 && res.List != nil {
				r, err := call(cmd.Context(), a, client.GetRequest, &v1.GetRequestRequest{Id: res.List.RequestId})
				if err == nil { // else only the note is missing: the list is added
					defer a.noteLowerRate(r.Request, options.FeeRate)
				}
			}
			return a.show(res, func(w io.Writer) {
				if res.Plan != nil {
					printPlan(w, res.Plan)
				} else {
					printList(w, res.List)
				}
			})
		},
	}
	paymentFlags(cmd, &options)
	cmd.Flags().BoolVar(&req.DryRun, "dry-run", false, "show the transaction, and change nothing")
	wait.add(cmd)
	return cmd
}

// noteLowerRate says why a signed payment may pay less than the sat/vB that were asked for. r may be nil.
func (a *app) noteLowerRate(r *v1.Request, asked float64) {
	if r.GetState() == v1.RequestState_REQUEST_STATE_SIGNED && r.FeeRate < asked*0.99 && !a.json { // rates are rounded
		fmt.Fprintf(a.err, "frostfed: note: this transaction pays %g sat/vB, not %g. The members pay at most twice their estimate, and raise a fee only by a quarter or more. "+
			"'frostfed request %s' shows whether they did\n", r.FeeRate, asked, short(r.Id))
	}
}

// maxPSBTFile is a PSBT in base64, its largest form.
const maxPSBTFile = bitcoin.MaxPSBT*4/3 + 1024

func printPlan(w io.Writer, p *v1.Plan) {
	fields(w, [][2]string{{"to payees", amount(p.Total)}, {"fee", fmt.Sprintf("%s, %d vB", amount(p.Fee), p.Vbytes)},
		{"change", amount(p.Change)}, {"inputs", count(p.Inputs)}})
	fmt.Fprintln(w, "dry run: nothing was added")
}
