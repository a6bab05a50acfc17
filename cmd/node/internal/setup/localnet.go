package setup

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/frostfed/frostfed/cmd/node/internal/cli"
	"github.com/frostfed/frostfed/cmd/node/internal/daemon"
	"github.com/frostfed/frostfed/internal/member/datadir"
)

var hostName = regexp.MustCompile(`^[a-z0-9]([a-z0-9-]{0,30}[a-z0-9])?$`)

// LocalnetCmd returns the 'frostfed localnet' command.
func LocalnetCmd(a *cli.App) *cobra.Command {
	var f initFlags
	var timeout time.Duration
	cmd := &cobra.Command{
		Use:   "localnet DIR NAME...",
		Short: "Create data directories for a test federation",
		Long: `Create a test federation, with a data directory at DIR/NAME for each member. Each member is
meant to run in its own container on a shared private network, using its name as the host
name. See deploy/compose.yaml for an example.

The federation holds bitcoin, so the command waits for the members' shared Bitcoin node. If
the federation already exists, nothing is changed.

Each member's passphrase is stored in its data directory, so anyone who can read DIR has all
the keys. For that reason, this command refuses to run on mainnet.

JSON: same as 'frostfed admin charter'.`,
		Example: `  frostfed localnet ./members alice bob carol dave erin --metrics 0.0.0.0:9471 \
      --chain-url http://bitcoin:18443 --chain-cookie-file /bitcoin/regtest/.cookie`,
		RunE: func(cmd *cobra.Command, args []string) error {
			f.isGiven = cmd.Flags().Changed
			f.home = a.Env("HOME")
			net := daemon.Localnet{Name: "localnet", Dir: args[0], Names: args[1:], File: f.newFile()}
			if err := checkLocalnet(net); err != nil {
				return err
			}
			if _, err := os.Lstat(net.Dir); errors.Is(err, fs.ErrNotExist) {
				if err := createLocalnet(cmd.Context(), a, net, timeout); err != nil {
					return err
				}
				a.MarkChanged()
			}
			return showLocalnet(a, net)
		},
	}

	flags := cmd.Flags()
	flags.StringVar(&f.network, "network", "regtest", "Bitcoin network: testnet4, signet or regtest")
	flags.StringVar(&f.metrics, "metrics", "", "IP address and port for each member's metrics, such as 0.0.0.0:9471")
	flags.StringVar(&f.chain.URL, "chain-url", "", "Bitcoin node's JSON-RPC URL (default Core's port on this machine)")
	flags.StringVar(&f.chain.CookieFile, "chain-cookie-file", "", "Bitcoin Core's cookie file")
	flags.StringVar(&f.chain.User, "chain-user", "", "RPC user")
	flags.StringVar(&f.chain.PasswordFile, "chain-password-file", "", "file whose first line is the RPC password")
	flags.DurationVar(&timeout, "timeout", 2*time.Minute, "how long to wait for the Bitcoin node")
	return cmd
}

func checkLocalnet(net daemon.Localnet) error {
	if len(net.Names) < 2 {
		return cli.Usage(errors.New("a federation needs at least two members"), "add a name")
	}
	if net.File.Network == "mainnet" || net.File.Network == "" {
		return cli.Usage(errors.New("keeping every member's keys in one directory is unsafe on mainnet"),
			"have each operator run 'frostfed init' on their own machine")
	}
	for i, name := range net.Names {
		if !hostName.MatchString(name) {
			return cli.Usage(fmt.Errorf("%q is not a valid host name", name),
				"use up to 32 lowercase letters, digits and hyphens")
		}
		if slices.Contains(net.Names[:i], name) {
			return cli.Usage(fmt.Errorf("duplicate name %q", name), "give each member a unique name")
		}
	}
	if err := net.File.Validate(); err != nil {
		return cli.WithCode(err, cli.ExitUsage)
	}
	return nil
}

func createLocalnet(ctx context.Context, a *cli.App, net daemon.Localnet, timeout time.Duration) error {
	backend, err := daemon.OpenChain(net.File)
	if err != nil {
		return err
	}
	defer backend.Close()

	syncCtx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	err = daemon.AwaitSync(syncCtx, backend, func(reason string) {
		fmt.Fprintf(a.Err, "Waiting for the Bitcoin node: %s\n", cli.Clean(reason))
	})
	if errors.Is(err, context.DeadlineExceeded) {
		err = fmt.Errorf("the Bitcoin node is still not ready after %v", timeout)
		return cli.NotReady(err, "start the node, check the --chain flags, or increase --timeout")
	}
	if err != nil {
		return err
	}
	return net.Create(ctx, cli.WithProgress(a, backend))
}

// showLocalnet prints the charter from an existing directory, after checking that it matches the requested federation.
func showLocalnet(a *cli.App, net daemon.Localnet) error {
	first := filepath.Join(net.Dir, net.Names[0])
	charter, err := datadir.Dir(first).Charter()
	var view charterView
	if err == nil {
		view, err = viewCharter(charter)
	}

	sorted := func(names []string) []string { return slices.Sorted(slices.Values(names)) }
	isWanted := view.Network == net.File.Network && slices.Equal(sorted(view.Founders), sorted(net.Names))
	if err != nil || !isWanted {
		err := fmt.Errorf("%s exists but doesn't contain a federation of these members on %s",
			net.Dir, net.File.Network)
		return cli.FailAs(cli.ReasonAlreadyExists, err, "choose a directory that doesn't exist yet")
	}

	return a.Show(view, func(w io.Writer) {
		cli.Fields(w, view.rows(len(view.Founders)))
		fmt.Fprintf(w, "\nNext, on each member's host:\n  frostfed run --dir %s --passphrase-file %s\n",
			cli.Clean(cli.QuotePath(first)), cli.Clean(cli.QuotePath(filepath.Join(first, daemon.LocalnetPassphrase))))
	})
}
