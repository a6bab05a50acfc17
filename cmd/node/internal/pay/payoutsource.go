package pay

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	pb "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/cmd/node/internal/cli"
	"github.com/frostfed/frostfed/cmd/node/internal/vote"
	"github.com/frostfed/frostfed/internal/base/hint"
	"github.com/frostfed/frostfed/internal/funds/service"
)

// A payoutSource is the part of the 'payout create' command line that says what to pay: either a list file or a single
// payee.
type payoutSource struct {
	id    string // --id
	batch bool   // --batch

	// These flags are slices so that parseArgs can reject a repeated flag. A string flag would silently keep the last
	// value and drop the other payees.
	to, amount []string

	// Set by parseArgs.
	file   string      // the list, if --to isn't given
	sat    bitcoin.Sat // the value of --amount, unless isRest is set
	isRest bool        // --amount is "rest"
}

func (src *payoutSource) addFlags(cmd *cobra.Command) {
	flags := cmd.Flags()
	flags.Var(cli.Payouts.IDFlag(&src.id), "id",
		"unique payout ID, such as 'week 47' (defaults to the one in the file)")
	flags.StringArrayVar(&src.to, "to", nil, "pay a single `ADDRESS` instead of a list")
	flags.StringArrayVar(&src.amount, "amount", nil, "with --to, the `AMOUNT` and its unit: 0.25btc or 25000sat")
	flags.BoolVar(&src.batch, "batch", false, "wait for the next block, and share a transaction with other payouts")
}

// parseArgs validates everything that doesn't depend on the network, so that these mistakes are reported even if the
// node isn't running.
func (src *payoutSource) parseArgs(args []string) error {
	if err := bitcoin.CheckPayoutID(src.id); err != nil {
		return cli.Usage(err, "")
	}
	// If $ID is unset, "--id $ID --dry-run" would otherwise make a real payout named "--dry-run".
	if strings.HasPrefix(src.id, "--") {
		return cli.Usage(fmt.Errorf("--id needs a payout ID, but is followed by %q", src.id),
			"pass a payout ID that doesn't look like a flag")
	}

	// The shell splits "--amount 0.25 btc", which makes the unit look like a list.
	if len(src.amount) == 1 && len(args) == 1 && isUnit(args[0]) {
		src.amount[0] += " " + args[0]
		args = nil
	}

	hasPayee := len(src.to) > 0 || len(src.amount) > 0
	switch {
	case len(args) > 0 && hasPayee:
		return cli.Usage(errors.New("--to and --amount can't be combined with a list"),
			"add the payee to the list, or pay it separately under another payout ID")
	case len(args) > 0:
		src.file = args[0]
		return nil
	case !hasPayee:
		return cli.Usage(errors.New("nothing to pay"), "pass a list FILE, or --to ADDRESS --amount AMOUNT")
	case len(src.to) > 1 || len(src.amount) > 1:
		return cli.Usage(errors.New("--to and --amount can only be used once"),
			"to pay several addresses, put them in a list")
	case len(src.to) == 0 || src.to[0] == "":
		return cli.Usage(errors.New("missing address"), "pass the payee's address with --to")
	case len(src.amount) == 0 || src.amount[0] == "":
		return cli.Usage(errors.New("missing amount"), "pass it with its unit, as in --amount 0.25btc")
	}

	if strings.EqualFold(src.amount[0], "rest") {
		src.isRest = true
		return nil
	}
	sat, err := bitcoin.ParseAmount(src.amount[0])
	if err != nil {
		return cli.Usage(fmt.Errorf("--amount: %w", err), "use btc with up to 8 decimals, or a whole number of sat")
	}
	src.sat = sat
	return nil
}

// isUnit reports whether word is one of the units that an amount can have.
func isUnit(word string) bool {
	return slices.Contains([]string{"btc", "sat", "sats"}, strings.ToLower(word))
}

// read returns the payout in the form that the API uses. It prints a list's rows, since a file's layout can mislead.
func (src *payoutSource) read(a *cli.App, networkName string) (*pb.Proposal_CreatePayout, error) {
	network, err := bitcoin.ParseNetwork(networkName)
	if errors.Is(err, bitcoin.ErrNoNetwork) {
		return nil, err
	}
	if err != nil {
		return nil, cli.Usage(err, "use mainnet, testnet4, signet or regtest")
	}

	var list bitcoin.PayoutList
	if len(src.to) > 0 {
		list, err = src.singlePayee(network)
	} else {
		list, err = src.readFile(a, network)
	}
	if err != nil {
		return nil, err
	}

	id := cmp.Or(src.id, list.PayoutID)
	if id == "" {
		return nil, cli.Usage(errors.New("the payout has no ID"),
			"set one with --id; all operators must use the same ID, and each ID is only paid once")
	}

	if src.batch && list.Rest != nil {
		return nil, cli.Usage(errors.New(`the amount "rest" can't be batched`), "leave out --batch")
	}

	order := service.OrderOf(list)
	order.Batch = src.batch
	if src.file != "" {
		vote.PrintOrder(a.Err, order)
		fmt.Fprintln(a.Err)
	}
	return &pb.Proposal_CreatePayout{PayoutId: id, Order: order}, nil
}

// singlePayee returns the one-row list that --to and --amount describe.
func (src *payoutSource) singlePayee(network bitcoin.Network) (bitcoin.PayoutList, error) {
	script, err := bitcoin.ParseAddress(network, src.to[0])
	if err != nil {
		next := cmp.Or(hint.Of(err), fmt.Sprintf("ask the payee for a valid %v address", network))
		return bitcoin.PayoutList{}, cli.Usage(fmt.Errorf("--to: %w", err), "%s", next)
	}
	if src.isRest {
		return bitcoin.NewPayoutListWithRest(network, src.id, nil, script)
	}

	list, err := bitcoin.NewPayoutList(network, src.id, []bitcoin.Payee{{Script: script, Amount: src.sat}})
	if err != nil {
		return bitcoin.PayoutList{}, cli.Usage(fmt.Errorf("--amount: %w", err), "check the amount and its unit")
	}
	return list, nil
}

func (src *payoutSource) readFile(a *cli.App, network bitcoin.Network) (bitcoin.PayoutList, error) {
	text, err := a.ReadText(src.file, bitcoin.MaxListFile)
	if err != nil {
		return bitcoin.PayoutList{}, err
	}
	list, err := bitcoin.ParseList(network, src.file, text)
	if err != nil {
		return bitcoin.PayoutList{}, err
	}

	if src.id != "" && list.PayoutID != "" && src.id != list.PayoutID {
		err := fmt.Errorf("--id is %q, but %s has the payout ID %q", src.id, src.file, list.PayoutID)
		return bitcoin.PayoutList{}, cli.Usage(err, "omit --id, or fix the file")
	}

	if i := slices.IndexFunc(list.Payees, func(p bitcoin.Payee) bool { return p.Label != "" }); i >= 0 {
		fmt.Fprintf(a.Err, "frostfed: note: labels such as %.40q are ignored; approvers won't see them\n",
			list.Payees[i].Label)
	}
	return list, nil
}
