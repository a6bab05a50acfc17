package main

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"log/slog"
	"os"
	"strings"
	"sync"
	"time"

	"github.com/libp2p/go-libp2p/core/peer"
	"github.com/spf13/cobra"
	"golang.org/x/sync/errgroup"
	"golang.org/x/term"

	v1 "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/internal/filemode"
	"github.com/frostfed/frostfed/internal/hint"
	"github.com/frostfed/frostfed/internal/legacy/federation"
	"github.com/frostfed/frostfed/internal/legacy/node"
	"github.com/frostfed/frostfed/internal/process"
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
folder, and notifies systemd when it is ready (Type=notify). SIGHUP does what
'frostfed reload' does. SIGTERM stops it within 20 seconds. If it cannot start as
configured it lists all problems and exits with code 6.

After a restore from a backup start it once with --restored.

A flag wins over its environment variable, that over the configuration file:
FROSTFED_LISTEN and FROSTFED_SEEDS (separated by commas), FROSTFED_CHAIN_URL,
FROSTFED_API_LISTEN, FROSTFED_API_PAGE, FROSTFED_METRICS, FROSTFED_LOG_LEVEL.`,
		Example: `  frostfed run
  frostfed run --dir /var/lib/frostfed --passphrase-file "$CREDENTIALS_DIRECTORY/passphrase"
  frostfed run --log-level debug --metrics 127.0.0.1:9471`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return a.asDaemon(cmd.Context(), flags.logFormat, func(ctx context.Context, d daemonEnv) error {
				return a.runMember(ctx, d, flags)
			})
		},
	}
	flags.add(cmd)
	f := cmd.Flags()
	f.StringVar(&flags.logFormat, "log-format", "", "text or json (default text on a terminal, else json)")
	f.BoolVar(&flags.restored, "restored", false,
		"the database was put back from a backup, or lost: vote only after catching up")
	return cmd
}

// add adds the flags that 'run' and 'config check' share.
func (flags *runFlags) add(cmd *cobra.Command) {
	f := cmd.Flags()
	f.StringArrayVar(&flags.listen, "listen", nil, "multiaddr to listen on (repeatable)")
	f.StringArrayVar(&flags.seeds, "seed", nil, "multiaddr, ending in /p2p/ID, of any member (repeatable)")
	f.StringVar(&flags.chainURL, "chain-url", "", "JSON-RPC of btcd or Bitcoin Core")
	f.StringVar(&flags.apiListen, "api-listen", "", "IP address and port of the API for callers with a token, e.g. 127.0.0.1:9472")
	f.StringVar(&flags.metrics, "metrics", "", "IP address and port for /metrics, /livez and /readyz, e.g. 127.0.0.1:9471")
	f.StringVar(&flags.logLevel, "log-level", "", "debug, info, warn or error")
	flags.phrase.add(cmd)
}

// override applies flags and environment to what the file says.
func (a *app) override(cfg *node.Config, flags runFlags) {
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
}

// preflight checks all that 'run' needs, see node.Dir.Preflight. It opens the keys if a file or a descriptor has the
// passphrase. Otherwise it asks at the terminal if ask is true and nothing else is wrong.
func (a *app) preflight(ctx context.Context, dir node.Dir, flags runFlags, ask bool) (node.Preflight, error) {
	file := cmp.Or(flags.phrase.file, a.env("FROSTFED_PASSPHRASE_FILE"))
	override := func(cfg *node.Config) { a.override(cfg, flags) }
	p, err := dir.Preflight(override, func(failed bool) (*node.Keys, error) {
		if file == "" && flags.phrase.fd < 0 && (failed || !ask) {
			return nil, nil
		}
		return a.keys(ctx, dir, flags.phrase)
	})
	if p.Keys != nil && filemode.Exposed(file) {
		p.Warnings = append(p.Warnings, hint.Add(fmt.Errorf("other users can read the passphrase file %s", file),
			"that is fine in a container with one user; elsewhere run: chmod go= %s", file))
	}
	return p, err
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

// runMember runs a member until ctx ends or something breaks.
func (a *app) runMember(ctx context.Context, d daemonEnv, flags runFlags) error {
	dir, err := a.dir()
	if err != nil {
		return cannotStart(err)
	}
	p, err := a.preflight(ctx, dir, flags, true)
	if err != nil {
		return cannotStart(err)
	}
	cfg, log := p.Config, d.log
	d.level.Set(cfg.Level())
	a.logProblems(log, slog.LevelWarn, "starting in spite of a problem", hint.Join(p.Warnings...))
	process.LimitMemory(ctx, log)

	group, ctx := errgroup.WithContext(ctx)
	n, err := node.Start(ctx, node.Options{
		Dir: dir, Config: cfg, Charter: p.Charter, Keys: p.Keys,
		Log: log, Version: buildVersion().Version, Restored: flags.restored,
	})
	if err != nil {
		return err
	}
	group.Go(n.Daemon.Wait)
	log.Info("the member runs", "name", cfg.Name, "federation", p.Charter.Name, "id", p.Charter.ID().String(),
		"network", p.Charter.Network, "peer", peer.ID(n.Host.ID()).String(), "listen", n.Host.Addrs(),
		"socket", dir.Socket())
	reload := a.reloader(dir, cfg, flags, n, d.level, log)
	err = serve(ctx, group, services{
		node: n, dir: dir, api: cfg.API, metrics: cfg.Metrics, pool: cfg.Pool.Listen, address: cfg.Pool.AddressFile,
		public: cfg.Pool.Public, log: log, stop: func() { d.stop(nil) }, reload: reload,
	})
	if err != nil {
		group.Go(func() error { return err })
	} else {
		d.systemd.Notify("READY=1")
		go d.systemd.Watchdog(ctx, func(ctx context.Context) error {
			return n.Daemon.View(ctx, func(protocols.Time, *federation.Core) {})
		})
		go d.onHangup(ctx, func() {
			_, _, err := reload(ctx)
			a.logProblems(log, slog.LevelError, "could not reload; the configuration is unchanged", err)
		})
	}
	d.announceStop(ctx)
	return cmp.Or(group.Wait(), n.Close())
}

// reloader returns a function that applies the configuration file to a running member, and says which keys are in
// force now and which wait for a restart. Flags and environment still win.
func (a *app) reloader(dir node.Dir, running node.Config, flags runFlags, n *node.Node, level *slog.LevelVar, log *slog.Logger) func(context.Context) (applied, restart []string, err error) {
	var one sync.Mutex
	return func(ctx context.Context) (applied, restart []string, err error) {
		one.Lock()
		defer one.Unlock()
		next, err := dir.Config(func(cfg *node.Config) { a.override(cfg, flags) })
		if err := hint.Join(dir.CheckWriters(), err); err != nil {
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
		// Past the log level, because the sender of a SIGHUP gets no other answer.
		said := slog.NewRecord(time.Now(), slog.LevelInfo, "configuration reloaded", 0)
		said.Add("applied", applied, "restart", restart)
		_ = log.Handler().Handle(ctx, said) // the log never fails
		return applied, restart, nil
	}
}

func (a *app) reloadCmd() *cobra.Command {
	return &cobra.Command{
		Use:   "reload",
		Short: "Apply a changed configuration without a restart",
		Long: `Have the running daemon read its configuration file again. It applies log_level and
[policy], except for the external command, and says which other changes wait for a
restart. A file with an error changes nothing. SIGHUP does the same, and logs the result.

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
