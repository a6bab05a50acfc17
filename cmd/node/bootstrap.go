package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"path/filepath"

	"github.com/libp2p/go-libp2p/core/peer"
	"github.com/spf13/cobra"
	"golang.org/x/sync/errgroup"

	"github.com/frostfed/frostfed/internal/hint"
	"github.com/frostfed/frostfed/internal/legacy/api"
	"github.com/frostfed/frostfed/internal/legacy/membership"
	"github.com/frostfed/frostfed/internal/legacy/node"
	"github.com/frostfed/frostfed/internal/process"
)

type bootstrapFlags struct {
	runFlags
	announce, charters []string
	quic, noRelay      bool
}

func (a *app) bootstrapCmd() *cobra.Command {
	var flags bootstrapFlags
	cmd := &cobra.Command{
		Use:   "bootstrap",
		Short: "Run a bootstrap and relay node",
		Long: `Run a node that members name as a seed: it serves the DHT, checks for other nodes whether
they can be reached, and relays for those that cannot. Strangers get little of that, members
of the federations whose charters it is given as much as they need. It holds no money, no
share and no secret except for its own identity. It must be reachable from outside; give
--announce if others dial another address than the one it listens on. It runs until it is
interrupted.

Its folder is 'bootstrap' in the data folder. Its addresses, for the seeds of
others, are printed at the start.

FROSTFED_LISTEN, FROSTFED_SEEDS, FROSTFED_METRICS and FROSTFED_LOG_LEVEL stand for the flags.

JSON: peer, seeds.`,
		Example: `  frostfed bootstrap
  frostfed bootstrap --announce /dns4/seed.example.org/tcp/9470 --charter pool.toml
  frostfed bootstrap --listen /ip4/0.0.0.0/tcp/443 --metrics 127.0.0.1:9471`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return a.asDaemon(cmd.Context(), flags.logFormat, func(ctx context.Context, d daemonEnv) error {
				return a.runBootstrap(ctx, d, flags)
			})
		},
	}
	f := cmd.Flags()
	f.StringArrayVar(&flags.listen, "listen", nil, "multiaddr to listen on (repeatable; default all of this machine, port 9470)")
	f.StringArrayVar(&flags.announce, "announce", nil, "more multiaddrs to publish (repeatable)")
	f.StringArrayVar(&flags.seeds, "seed", nil, "another node of the DHT: multiaddr ending in /p2p/ID, or /dnsaddr/NAME (repeatable)")
	f.StringArrayVar(&flags.charters, "charter", nil, "charter file of a federation to relay for (repeatable)")
	f.BoolVar(&flags.quic, "quic", false, "allow /udp/PORT/quic-v1 in --listen")
	f.BoolVar(&flags.noRelay, "no-relay", false, "relay for nobody")
	f.StringVar(&flags.metrics, "metrics", "", "IP address and port for /metrics, e.g. 127.0.0.1:9471")
	f.StringVar(&flags.logLevel, "log-level", "", "debug, info, warn or error (default info)")
	f.StringVar(&flags.logFormat, "log-format", "", "text or json (default text on a terminal, else json)")
	return cmd
}

func (a *app) runBootstrap(ctx context.Context, d daemonEnv, flags bootstrapFlags) error {
	dir, err := a.dir()
	// The checks of a member's configuration are those that are wanted here.
	cfg := node.DefaultConfig("bootstrap", "regtest")
	cfg.Announce, cfg.QUIC = flags.announce, flags.quic
	a.override(&cfg, flags.runFlags)
	cfg.API = node.APIConfig{} // a seed has none, whatever the environment says
	invalid := hint.Wrap(cfg.Validate(), func(err error) error {
		return hint.Add(err, "%s", cmp.Or(hint.Of(err), "run 'frostfed bootstrap --help'"))
	})
	problems := []error{err, invalid, cfg.CheckPorts(false)}
	var charters []*membership.Charter
	for _, path := range flags.charters {
		charter, err := a.charter([]string{path})
		charters, problems = append(charters, charter), append(problems, err)
	}
	if err := hint.Join(problems...); err != nil {
		return cannotStart(err)
	}
	log := d.log
	d.level.Set(cfg.Level())
	a.logProblems(log, slog.LevelWarn, "starting in spite of a problem", hint.Join(process.LowLimits()...))
	process.LimitMemory(ctx, log)

	b, err := node.StartBootstrap(ctx, node.BootstrapOptions{Dir: filepath.Join(string(dir), "bootstrap"), Listen: cfg.Listen, Announce: cfg.Announce,
		Seeds: cfg.Seeds, QUIC: cfg.QUIC, NoRelay: flags.noRelay, For: charters, Log: log, Version: buildVersion().Version})
	if err != nil {
		return cannotStart(err)
	}
	log.Info("the seed node runs", "peer", peer.ID(b.Host.ID()).String(), "listen", b.Host.Addrs())
	go func() { // standard output may be blocked or closed
		if err := a.showSeed(b); err != nil {
			log.Warn("could not print the addresses", "err", err)
		}
	}()
	group, ctx := errgroup.WithContext(ctx)
	if cfg.Metrics != "" {
		ready := func(context.Context) []api.Unready { return []api.Unready{} } // it is while it runs
		l, err := listenOpen("metrics", cfg.Metrics, log)
		if err != nil {
			return errors.Join(err, b.Close())
		}
		group.Go(func() error { return serveMetrics(ctx, l, b.Registry, ready, newHTTPMetrics(b.Registry), log) })
	}
	d.systemd.Notify("READY=1")
	go d.systemd.Watchdog(ctx, func(context.Context) error { return nil })
	go d.onHangup(ctx, func() { log.Info("SIGHUP changes nothing: a seed node has no configuration file") })
	d.announceStop(ctx)
	return errors.Join(group.Wait(), b.Close())
}

// showSeed prints what others write into their seeds.
func (a *app) showSeed(b *node.Bootstrap) error {
	result := struct {
		Peer  string   `json:"peer"`
		Seeds []string `json:"seeds"`
	}{peer.ID(b.Host.ID()).String(), b.Host.Addrs()}
	return a.show(result, func(w io.Writer) {
		for _, s := range result.Seeds {
			fmt.Fprintln(w, s)
		}
	})
}
