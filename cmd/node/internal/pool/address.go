package pool

import (
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	pb "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/cmd/node/internal/cli"
)

// An addressResult is the output of 'pool address', whichever source it came from. If the command fails, there's no
// address, but there may still be a warning.
type addressResult struct {
	Address string `json:"address,omitempty"`
	Warning string `json:"addressWarning"`
}

func poolAddressCmd(a *cli.App) *cobra.Command {
	var mirrors addressMirrors
	cmd := &cobra.Command{
		Use:   "address",
		Short: "Print the address that the pool's blocks should pay",
		Long: `Print the address that the pool's coinbase transactions should pay. It changes with every
membership change. Old addresses keep working, but former members may hold their keys.

With --mirror, you don't need a node. List one mirror for each current member, and no
watchtowers. More than half of them must give the same address and the same warning, in
statements that match the federation ID and are under two days old. With three or more, one
member can't redirect the rewards; with one, you're trusting it. Pass the address you got last
time as --known-address, to rule out older addresses and forgeries by members who left before
it was created.

Without --mirror, the command takes your node's word, so only use a member that you run. It
fails if the node has left the federation, or if the latest block in its log is two days old
(except on regtest).

If the federation's keys may be stolen, the command fails with a warning, which is also in the
JSON's addressWarning. Stop paying the federation until it succeeds again.`,
		Example: `  frostfed pool address --federation 9d26fa79... --known-address bc1p... \
      --mirror https://alice.example --mirror https://bob.example --mirror https://carol.example
  frostfed pool address`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			result, err := poolAddress(cmd.Context(), a, mirrors)
			a.Warn(result.Warning)
			if err == nil && result.Warning != "" {
				result.Address = ""
				err = cli.FailAs(cli.Reason(pb.ErrorInfo_REASON_UNRECOGNIZED_SPEND.String()),
					errors.New("the pool's address isn't safe to pay"), "stop paying it, and call the operators")
			}
			if err == nil {
				return a.Show(result, func(w io.Writer) { fmt.Fprintln(w, cli.Clean(result.Address)) })
			}
			if result.Warning != "" {
				// Scripts that read the JSON need the warning even though there's no address.
				return errors.Join(err, a.ShowReport(result, func(io.Writer) {}))
			}
			return err
		},
	}
	cmd.Flags().StringArrayVar(&mirrors.locations, "mirror", nil,
		"`URL` or directory of a member's public files (repeatable)")
	registerPoolID(cmd, &mirrors.federation)
	registerKnownAddress(cmd, &mirrors.knownAddress)
	cmd.MarkFlagsRequiredTogether("mirror", "federation")
	return cmd
}

// poolAddress gets the pool's address from the mirrors if any are listed, and otherwise from the node.
func poolAddress(ctx context.Context, a *cli.App, mirrors addressMirrors) (addressResult, error) {
	if len(mirrors.locations) > 0 {
		return mirrors.address(ctx)
	}
	if mirrors.knownAddress != "" {
		return addressResult{}, cli.Usage(errors.New("--known-address only applies to mirrors"),
			"add --mirror and --federation, or leave it out to ask your node")
	}

	c, err := a.Client()
	if err != nil {
		return addressResult{}, err
	}
	p, err := c.GetPool(ctx, &pb.GetPoolRequest{})
	if err != nil {
		return addressResult{}, err
	}
	if why := p.NoAddress; why != nil {
		err := cli.FailAs(cli.Reason(why.Reason.String()), errors.New(why.Description), "%s", why.Hint)
		return addressResult{Warning: p.AddressWarning}, err
	}
	if p.Closing {
		a.Warn("the pool is closed, so stop mining to this address")
	}
	return addressResult{Address: p.Address, Warning: p.AddressWarning}, nil
}
