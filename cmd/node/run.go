package main

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"os/signal"
	"syscall"

	"github.com/spf13/cobra"

	"github.com/frostfed/frostfed"
	"github.com/frostfed/frostfed/cmd/node/internal/config"
	"github.com/frostfed/frostfed/cmd/node/internal/daemon"
	"github.com/frostfed/frostfed/internal/base/filemode"
	"github.com/frostfed/frostfed/internal/base/hint"
	"github.com/frostfed/frostfed/internal/base/logging"
	"github.com/frostfed/frostfed/internal/base/process"
	"github.com/frostfed/frostfed/internal/member/keystore"
	"github.com/frostfed/frostfed/internal/member/store"
	"github.com/frostfed/frostfed/internal/node"
)

// runFlags are the flags that 'run' and 'admin config check' share.
type runFlags struct {
	listen, seeds                          []string
	chainURL, apiListen, metrics, logLevel string
	phrase                                 phraseFlags
}

func (f *runFlags) add(cmd *cobra.Command) {
	f.addForAnyDaemon(cmd)
	flags := cmd.Flags()
	flags.StringVar(&f.chainURL, "chain-url", "", "JSON-RPC of the Bitcoin node")
	flags.StringVar(&f.apiListen, "api-listen", "", "IP address and port of the API for callers with a token")
	f.phrase.add(cmd)
}

func (f *runFlags) addForAnyDaemon(cmd *cobra.Command) {
	flags := cmd.Flags()
	flags.StringArrayVar(&f.listen, "listen", nil, "multiaddr to listen on (repeatable)")
	flags.StringArrayVar(&f.seeds, "seed", nil, "multiaddr of a relay or a member, ending in /p2p/ID (repeatable)")
	flags.StringVar(&f.metrics, "metrics", "", "IP address and port for /metrics, /livez and /readyz")
	flags.StringVar(&f.logLevel, "log-level", "", "debug, info, warn or error")
}

func runCmd(a *app) *cobra.Command {
	var flags runFlags
	var logFormat string
	cmd := &cobra.Command{
		Use:   "run",
		Short: "Run this member's daemon",
		Long: `Run this member's daemon in the foreground. The daemon logs to standard error, serves the
API on api.sock in the data folder, and notifies systemd when it has started
(Type=notify).

SIGHUP reloads the log level and the limits, like 'frostfed admin reload'. SIGTERM stops
the daemon within 20 seconds. If the daemon cannot start, it lists the problems. The exit
code is 6 if you must correct its configuration or its files, and 3 if the member has
neither founded nor joined a federation.

If you restored the data folder from a backup, a file copy or a disk snapshot, first run
'frostfed join --restored'. Otherwise the member may cast consensus votes that conflict with
votes it cast after the copy was made, and be expelled for cheating.

A flag overrides its environment variable, which overrides config.toml. The variables
are FROSTFED_LISTEN and FROSTFED_SEEDS (separated by commas), FROSTFED_CHAIN_URL,
FROSTFED_API_LISTEN, FROSTFED_API_PAGE, FROSTFED_METRICS, FROSTFED_LOG_LEVEL and
FROSTFED_RECOVERY_COPY.`,
		Example: `  frostfed run
  frostfed run --dir /var/lib/frostfed --passphrase-file "$CREDENTIALS_DIRECTORY/passphrase"
  frostfed run --log-level debug --metrics 127.0.0.1:9471`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return asDaemon(cmd.Context(), a, logFormat, func(ctx context.Context, env daemon.Env) error {
				return runMember(ctx, a, env, flags)
			})
		},
	}
	flags.add(cmd)
	addLogFormatFlag(cmd, &logFormat)
	return cmd
}

func addLogFormatFlag(cmd *cobra.Command, format *string) {
	cmd.Flags().StringVar(format, "log-format", "", "text or json (default text on a terminal, otherwise json)")
}

func runMember(ctx context.Context, a *app, env daemon.Env, flags runFlags) error {
	dir, err := a.dir()
	if err != nil {
		return cannotStart(err)
	}
	report, err := preflight(a, dir, flags)
	if err != nil {
		_, phraseErr := checkPassphrase(ctx, a, dir, flags.phrase) // so that one attempt lists all problems
		return cannotStart(hint.Join(err, phraseErr))
	}
	if report.Running {
		return cannotStart(fmt.Errorf("%w: %s", frostfed.ErrLocked, dir))
	}
	phrase, err := a.passphrase(ctx, flags.phrase, false)
	if err != nil {
		return cannotStart(err)
	}
	a.logProblems(env.Log, slog.LevelWarn, "starting in spite of a problem", hint.Join(report.Warnings...))
	process.LimitMemory(ctx, env.Log)
	err = daemon.Run(ctx, env, daemon.Options{
		Dir: dir, File: report.File, Override: a.override(flags), Passphrase: phrase,
	})
	permanent := []error{frostfed.ErrPassphrase, keystore.ErrDamaged, store.ErrOwner, frostfed.ErrModules}
	for _, cause := range permanent {
		if errors.Is(err, cause) {
			return cannotStart(err)
		}
	}
	return err
}

// preflight is daemon.Preflight with the flags, and with a warning about the passphrase's file.
func preflight(a *app, dir string, flags runFlags) (daemon.Report, error) {
	report, err := daemon.Preflight(dir, a.override(flags))
	if file := a.phraseFile(flags.phrase); flags.phrase.fd < 0 && filemode.Exposed(file) {
		report.Warnings = append(report.Warnings, hint.Add(fmt.Errorf("other users can read %s", file),
			"that is fine in a container with one user; elsewhere run: chmod go= %s", file))
	}
	return report, err
}

// checkPassphrase opens the seed if a file or a descriptor has the passphrase. It never asks at the terminal, and it
// leaves the problems of the seed's file to the preflight.
func checkPassphrase(ctx context.Context, a *app, dir string, p phraseFlags) (isChecked bool, _ error) {
	if p.fd < 0 && a.phraseFile(p) == "" {
		return false, nil
	}
	phrase, err := a.passphrase(ctx, p, false)
	if err != nil {
		return false, err
	}
	defer clear(phrase)
	if _, err = node.Dir(dir).Keys(phrase); errors.Is(err, frostfed.ErrPassphrase) {
		return true, err
	}
	return err == nil, nil
}

// cannotStart gives problems the exit code from which a service manager learns whether another attempt can succeed.
func cannotStart(err error) error {
	code := exitError
	for _, problem := range hint.Split(err) {
		switch {
		case errors.Is(problem, context.Canceled):
			return problem
		case errors.Is(problem, config.ErrUnavailable), errors.Is(problem, frostfed.ErrLocked):
		case errors.Is(problem, frostfed.ErrNoFederation):
			code = max(code, exitNotReady)
		default:
			code = exitConfig
		}
	}
	return withCode{err, code}
}

// asDaemon runs work as service managers, containers and log collectors expect. SIGHUP and a closed output do not end
// the process, stopping takes a bounded time, and standard error has one format up to the last error.
func asDaemon(ctx context.Context, a *app, logFormat string, work func(context.Context, daemon.Env) error) error {
	if logFormat != "" && logFormat != "json" && logFormat != "text" {
		return usage(fmt.Errorf("--log-format %q is unknown", logFormat), "use text or json")
	}
	// Both signals stay caught until the process exits. Children would inherit an ignored SIGPIPE.
	hangup := make(chan os.Signal, 1)
	signal.Notify(hangup, syscall.SIGHUP)
	signal.Notify(make(chan os.Signal, 1), syscall.SIGPIPE)

	_, isTerminal := terminalOf(a.err)
	forPeople := isTerminal && logFormat != "json"
	level := new(slog.LevelVar)
	log := logging.New(a.err, !forPeople && logFormat != "text", level)
	defer log.Close()
	logging.CaptureLibraries(log.Logger)

	err := process.Run(ctx, func(ctx context.Context, stop context.CancelCauseFunc) error {
		go process.ReapOrphans(ctx)
		systemd := process.Systemd{Env: a.env, Log: log.Logger}
		return work(ctx, daemon.Env{Log: log.Logger, Level: level, Systemd: systemd, Hangup: hangup, Stop: stop})
	})
	switch {
	case err == nil, ctx.Err() != nil && errors.Is(err, context.Canceled): // a signal during the start is no failure
		return nil
	case forPeople:
		return err
	}
	a.logProblems(log.Logger, slog.LevelError, "exiting", err)
	return logged{err}
}

// logProblems writes one line for each problem in err.
func (a *app) logProblems(log *slog.Logger, level slog.Level, message string, err error) {
	for _, problem := range problemsOf(err) {
		_, text, next := a.explain(problem)
		log.Log(context.Background(), level, message, "err", text, "hint", next)
	}
}
