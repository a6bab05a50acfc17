package main

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"os"
	"strings"
	"sync"

	"github.com/libp2p/go-libp2p/core/peer"
	"github.com/spf13/cobra"
	"golang.org/x/sync/errgroup"
	"golang.org/x/term"

	v1 "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/internal/federation"
	"github.com/frostfed/frostfed/internal/node"
	"github.com/frostfed/frostfed/protocols"
)

// runFlags override the configuration file: a flag wins over its environment
// variable, which wins over the file.
type runFlags struct {
	listen, seeds               []string
	chainURL, metrics, logLevel string
	apiListen, logFormat        string
	restored                    bool
	phrase                      phraseFlags
}

func (a *app) runCmd() *cobra.Command {
	var flags runFlags
	cmd := &cobra.Command{
		Use:   "run",
		Short: "Run the daemon of this member",
		Long: `Run the daemon of this member in the foreground until it is interrupted or
terminated. It logs to standard error, serves the API on frostfed.sock in the data
folder, and notifies systemd when it is ready (Type=notify).

After a restore from a backup start it once with --restored.

A flag wins over its environment variable, that over the configuration file:
FROSTFED_LISTEN and FROSTFED_SEEDS (separated by commas), FROSTFED_CHAIN_URL,
FROSTFED_API_LISTEN, FROSTFED_API_PAGE, FROSTFED_METRICS, FROSTFED_LOG_LEVEL.`,
		Example: `  frostfed run
  frostfed run --dir /var/lib/frostfed --passphrase-file "$CREDENTIALS_DIRECTORY/passphrase"
  frostfed run --log-level debug --metrics 127.0.0.1:9471`,
		RunE: func(cmd *cobra.Command, _ []string) error { return a.runDaemon(cmd.Context(), flags) },
	}
	f := cmd.Flags()
	f.StringArrayVar(&flags.listen, "listen", nil, "multiaddr to listen on (repeatable)")
	f.StringArrayVar(&flags.seeds, "seed", nil, "multiaddr, ending in /p2p/ID, of any member (repeatable)")
	f.StringVar(&flags.chainURL, "chain-url", "", "JSON-RPC of btcd or Bitcoin Core")
	f.StringVar(&flags.apiListen, "api-listen", "", "IP address and port of the API for callers with a token, e.g. 127.0.0.1:9472")
	f.StringVar(&flags.metrics, "metrics", "", "IP address and port for /metrics, /livez and /readyz, e.g. 127.0.0.1:9471")
	f.StringVar(&flags.logLevel, "log-level", "", "debug, info, warn or error")
	f.StringVar(&flags.logFormat, "log-format", "", "text or json (default text on a terminal, else json)")
	f.BoolVar(&flags.restored, "restored", false, "the database was put back from a backup, or lost: vote only after catching up")
	flags.phrase.add(cmd)
	return cmd
}

// override applies flags and environment to what the file says.
func (a *app) override(cfg *node.Config, flags runFlags) error {
	one := func(to *string, flag, env string) {
		if flag == "" {
			flag = a.env(env)
		}
		if flag != "" {
			*to = flag
		}
	}
	many := func(to *[]string, flag []string, env string) {
		if v := a.env(env); len(flag) == 0 && v != "" {
			flag = strings.Split(v, ",")
		}
		if len(flag) > 0 {
			*to = flag
		}
	}
	many(&cfg.Listen, flags.listen, "FROSTFED_LISTEN")
	many(&cfg.Seeds, flags.seeds, "FROSTFED_SEEDS")
	one(&cfg.Chain.URL, flags.chainURL, "FROSTFED_CHAIN_URL")
	one(&cfg.API.Listen, flags.apiListen, "FROSTFED_API_LISTEN")
	one(&cfg.API.Page, "", "FROSTFED_API_PAGE")
	one(&cfg.Metrics, flags.metrics, "FROSTFED_METRICS")
	one(&cfg.LogLevel, flags.logLevel, "FROSTFED_LOG_LEVEL")
	if err := cfg.Validate(); err != nil {
		return fmt.Errorf("%w: with flags and environment applied: %w", node.ErrConfig, err)
	}
	return nil
}

func (a *app) logger(format string, level slog.Leveler) (*slog.Logger, error) {
	opts := &slog.HandlerOptions{Level: level}
	if format == "" {
		format = "json"
		if isTerminal(a.err) {
			format = "text"
		}
	}
	switch format {
	case "text":
		return slog.New(slog.NewTextHandler(a.err, opts)), nil
	case "json":
		return slog.New(slog.NewJSONHandler(a.err, opts)), nil
	}
	return nil, usage(fmt.Errorf("--log-format %q is unknown", format), "use text or json")
}

func isTerminal(w io.Writer) bool { return columns(w) > 0 }

// columns is the width of a terminal; 0: w is none.
func columns(w io.Writer) int {
	f, ok := w.(*os.File)
	if !ok || !term.IsTerminal(int(f.Fd())) {
		return 0
	}
	width, _, err := term.GetSize(int(f.Fd()))
	if err != nil || width <= 0 { // it does not know, as some serial lines
		return 80
	}
	return width
}

// runDaemon checks everything that can be checked before it asks for the
// passphrase, and then runs until ctx ends or something breaks.
func (a *app) runDaemon(ctx context.Context, flags runFlags) error {
	dir, cfg, err := a.loadConfig()
	if err != nil {
		return err
	}
	if err := a.override(&cfg, flags); err != nil {
		return err
	}
	if err := dir.CheckWriters(cfg.Programs()...); err != nil {
		return err
	}
	level := new(slog.LevelVar)
	level.Set(cfg.Level())
	log, err := a.logger(flags.logFormat, level)
	if err != nil {
		return err
	}
	charter, err := dir.Charter()
	if err != nil {
		return err
	}
	keys, err := a.keys(ctx, dir, flags.phrase)
	if err != nil {
		return err
	}
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	group, ctx := errgroup.WithContext(ctx)
	n, err := node.Start(ctx, node.Options{Dir: dir, Config: cfg, Charter: charter, Keys: keys, Log: log, Version: buildVersion().Version, Restored: flags.restored})
	if err != nil {
		return err
	}
	log.Info("the member runs", "name", cfg.Name, "federation", charter.Name, "id", charter.ID().String(), "network", charter.Network,
		"peer", peer.ID(n.Host.ID()).String(), "listen", n.Host.Addrs(), "socket", dir.Socket())
	err = serve(ctx, group, services{node: n, dir: dir, api: cfg.API, metrics: cfg.Metrics, pool: cfg.Pool.Listen, address: cfg.Pool.AddressFile, log: log, stop: stop,
		reload: a.reloader(dir, cfg, flags, n, level, log)})
	group.Go(n.Daemon.Wait)
	if err == nil {
		a.notify(log, "READY=1")
	} else {
		group.Go(func() error { return err })
	}
	<-ctx.Done()
	a.notify(log, "STOPPING=1")
	log.Info("stopping")
	err = group.Wait()
	if closed := n.Close(); err == nil {
		err = closed
	}
	return err
}

// reloader returns a function that applies the configuration file to a running member, and says which keys are in
// force now and which wait for a restart. Flags and environment still win.
func (a *app) reloader(dir node.Dir, running node.Config, flags runFlags, n *node.Node, level *slog.LevelVar, log *slog.Logger) func(context.Context) (applied, restart []string, err error) {
	var one sync.Mutex
	return func(ctx context.Context) (applied, restart []string, err error) {
		one.Lock()
		defer one.Unlock()
		if err := dir.CheckWriters(); err != nil {
			return nil, nil, err
		}
		next, err := node.LoadConfig(string(dir))
		if err != nil {
			return nil, nil, err
		}
		if err := a.override(&next, flags); err != nil {
			return nil, nil, err
		}
		if next.Network != running.Network {
			return nil, nil, hinted(fmt.Errorf("%w: network is %q, and this member runs on %q", node.ErrConfig, next.Network, running.Network), "a member cannot change its network")
		}
		now := running
		if applied, restart, err = now.Reload(next); err != nil {
			return nil, nil, err
		}
		if err := n.Daemon.Do(ctx, func(at protocols.Time, core *federation.Core) (federation.Effects, error) {
			return core.SetPolicy(at, now.Policy), nil
		}); err != nil {
			return nil, nil, err
		}
		running = now
		level.Set(now.Level())
		log.Info("configuration reloaded", "applied", applied, "restart", restart)
		return applied, restart, nil
	}
}

func (a *app) reloadCmd() *cobra.Command {
	return &cobra.Command{
		Use:   "reload",
		Short: "Apply a changed configuration without a restart",
		Long: `Have the running daemon read its configuration file again. It applies log_level and
[policy], except for the external command, and says which other changes wait for a
restart. A file with an error changes nothing.

Payouts that the old policy refused are judged again. Consent already given stands.

JSON: ReloadResponse of the API.`,
		Example: "  frostfed reload",
		RunE: asking(a, client.Reload, &v1.ReloadRequest{}, func(w io.Writer, res *v1.ReloadResponse) {
			if len(res.Applied)+len(res.Restart) == 0 {
				fmt.Fprintln(w, "nothing changed")
			}
			if len(res.Applied) > 0 {
				fmt.Fprintln(w, "in force now:     ", strings.Join(res.Applied, ", "))
			}
			if len(res.Restart) > 0 {
				fmt.Fprintln(w, "needs a restart:  ", strings.Join(res.Restart, ", "))
			}
		}),
	}
}
