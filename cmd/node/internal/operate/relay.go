package operate

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"log/slog"
	"path/filepath"

	"github.com/spf13/cobra"

	"github.com/frostfed/frostfed/cmd/node/internal/cli"
	"github.com/frostfed/frostfed/cmd/node/internal/config"
	"github.com/frostfed/frostfed/cmd/node/internal/daemon"
	"github.com/frostfed/frostfed/internal/base/filemode"
	"github.com/frostfed/frostfed/internal/base/hint"
	"github.com/frostfed/frostfed/internal/base/process"
	"github.com/frostfed/frostfed/p2p"
	"github.com/frostfed/frostfed/server"
)

// relayFlags configure a relay, which doesn't have a config.toml.
type relayFlags struct {
	listen, seeds             []string
	metrics, logLevel         string
	announce, charters, cards []string
	quic, noRelay             bool
	logFormat                 string
	certificate               p2p.Certificate
}

// RelayCmd returns the 'frostfed relay' command.
func RelayCmd(a *cli.App) *cobra.Command {
	var f relayFlags
	cmd := &cobra.Command{
		Use:   "relay",
		Short: "Run a seed node and relay",
		Long: `Run a public node that members can use as a seed node (bootstrap node). It serves the DHT,
lets other nodes test their reachability, and relays traffic for members behind NAT. It
doesn't hold funds or key shares, and can't read the traffic it relays.

Relaying is tightly limited for unknown peers. To give a federation's founders much higher
limits, pass its charter (its initial configuration) with --charter. For any other node, pass
its member card (see 'frostfed admin card') with --card.

The node prints its addresses at startup and stores its identity key in the data directory's
'relay' subdirectory. It listens on port 9470 unless you pass --listen. You can use the
environment variables FROSTFED_LISTEN, FROSTFED_SEEDS, FROSTFED_METRICS and
FROSTFED_LOG_LEVEL instead of the corresponding flags.

JSON: an object with a list of seeds.`,
		Example: `  frostfed relay --announce seed.example.org:9470 --charter charter.toml
  frostfed relay --listen 0.0.0.0:443 --metrics 127.0.0.1:9471`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return cli.AsDaemon(cmd.Context(), a, f.logFormat, func(ctx context.Context, env daemon.Env) error {
				return runRelay(ctx, a, env, f)
			})
		},
	}

	flags := cmd.Flags()
	flags.StringArrayVar(&f.listen, "listen", nil, "`HOST:PORT` to listen on (repeatable)")
	flags.StringArrayVar(&f.seeds, "seed", nil, "`HOST:PORT/p2p/ID` of a relay or member to use as a seed (repeatable)")
	flags.StringVar(&f.metrics, "metrics", "", "IP address and port for /metrics, /livez and /readyz")
	flags.StringVar(&f.logLevel, "log-level", "", "log level: debug, info, warn or error")
	flags.StringArrayVar(&f.announce, "announce", nil, "`HOST:PORT` where peers can reach this node (repeatable)")
	flags.StringArrayVar(&f.charters, "charter", nil, "charter `file` of a federation to relay for (repeatable)")
	flags.StringArrayVar(&f.cards, "card", nil, "card `file` of an additional member to relay for (repeatable)")
	flags.BoolVar(&f.quic, "quic", false, "allow /udp/PORT/quic-v1 in --listen")
	flags.StringVar(&f.certificate.CertFile, "cert-file", "", "TLS certificate for a /tls/ws address in --listen")
	flags.StringVar(&f.certificate.KeyFile, "key-file", "", "private key for --cert-file")
	flags.BoolVar(&f.noRelay, "no-relay", false, "act as a seed node only, without relaying")
	cli.AddLogFormatFlag(cmd, &f.logFormat)
	return cmd
}

// settings converts the flags to a member configuration. A relay's settings are a subset of a member's, so this lets it
// share the same validation. Flags take precedence over the environment.
func (f relayFlags) settings(a *cli.App) config.File {
	file := config.Default("regtest")
	a.ApplyEnv(&file)

	if len(f.listen) > 0 {
		file.Listen = f.listen
	}
	if len(f.seeds) > 0 {
		file.Seeds = f.seeds
	}
	file.LogLevel = cmp.Or(f.logLevel, file.LogLevel)
	file.Announce = f.announce
	file.QUIC = f.quic
	file.NoRelay = f.noRelay
	file.Certificate = f.certificate

	// A relay only serves metrics and has no Bitcoin node, so ignore other API and chain settings from the environment.
	file.API = server.Config{Metrics: cmp.Or(f.metrics, file.API.Metrics)}
	file.Chain = config.Default("regtest").Chain
	file.Expand()
	return file
}

func runRelay(ctx context.Context, a *cli.App, env daemon.Env, f relayFlags) error {
	dir, dirErr := a.Dir()
	file := f.settings(a)
	o := daemon.RelayOptions{Dir: filepath.Join(dir, "relay"), File: file}

	problems := []error{dirErr, filemode.CheckRoot(o.Dir), file.Validate(), file.CheckPorts(false /* isRunning */)}
	problems = append(problems, config.CheckVariables(a.Env))
	for _, path := range f.charters {
		charter, err := cli.ReadCharterFile(a, path)
		problems = append(problems, err)
		if err == nil {
			o.Members = append(o.Members, charter.Founders...)
		}
	}
	for _, path := range f.cards {
		card, err := cli.ReadCardFile(a, path)
		problems = append(problems, err)
		o.Members = append(o.Members, card)
	}
	if err := hint.Join(problems...); err != nil {
		return startError(err)
	}

	a.LogProblems(env.Log, slog.LevelWarn, "starting despite a problem", hint.Join(process.LowLimits()...))
	process.LimitMemory(ctx, env.Log)

	o.Started = func(addrs []string) {
		err := a.Show(cli.JSONParts{"seeds": addrs}, func(w io.Writer) {
			for _, addr := range addrs {
				fmt.Fprintln(w, addr)
			}
		})
		if err != nil {
			env.Log.Warn("failed to print addresses", "err", err)
		}
	}
	return daemon.RunRelay(ctx, env, o)
}
