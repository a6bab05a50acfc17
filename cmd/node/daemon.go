package main

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"os/signal"
	"slices"
	"syscall"

	"github.com/frostfed/frostfed/internal/hint"
	"github.com/frostfed/frostfed/internal/legacy/api"
	"github.com/frostfed/frostfed/internal/legacy/node"
	"github.com/frostfed/frostfed/internal/logging"
	"github.com/frostfed/frostfed/internal/process"
	"github.com/frostfed/frostfed/internal/store"
)

// daemonEnv is what the commands that run for a long time get from asDaemon.
type daemonEnv struct {
	log     *slog.Logger
	level   *slog.LevelVar
	systemd process.Systemd
	hangup  <-chan os.Signal // holds a SIGHUP until somebody takes it, also one from the time of the start
	stop    context.CancelCauseFunc
}

// asDaemon runs work as service managers, containers and log collectors expect: SIGHUP and a closed output do not end
// the process, stopping takes a bounded time, and standard error has one format up to the last error.
func (a *app) asDaemon(ctx context.Context, logFormat string, work func(context.Context, daemonEnv) error) error {
	// Both signals stay caught until the process exits. Ignoring SIGPIPE instead would be inherited by children.
	hangup := make(chan os.Signal, 1)
	signal.Notify(hangup, syscall.SIGHUP)
	signal.Notify(make(chan os.Signal, 1), syscall.SIGPIPE)

	json := logFormat == "json" || logFormat == "" && !isTerminal(a.err)
	if !slices.Contains([]string{"", "json", "text"}, logFormat) {
		return usage(fmt.Errorf("--log-format %q is unknown", logFormat), "use text or json")
	}
	level := new(slog.LevelVar)
	log := logging.New(a.err, json, level)
	defer log.Close()
	logging.CaptureLibraries(log.Logger)

	err := process.Run(ctx, func(ctx context.Context, stop context.CancelCauseFunc) error {
		go process.ReapOrphans(ctx)
		return work(ctx, daemonEnv{log.Logger, level, process.Systemd{Env: a.env, Log: log.Logger}, hangup, stop})
	})
	if err == nil || ctx.Err() != nil && errors.Is(err, context.Canceled) { // a signal during the start is no failure
		return nil
	}
	if isTerminal(a.err) && !json {
		return err // report prints it for a person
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

// announceStop waits until ctx ends, and then tells systemd and the log that the daemon is stopping.
func (d daemonEnv) announceStop(ctx context.Context) {
	<-ctx.Done()
	d.stop(context.Cause(ctx)) // the time limit also holds when a part of the daemon has failed
	d.systemd.Notify("STOPPING=1")
	d.log.Info("stopping")
}

// onHangup calls f for each SIGHUP until ctx ends.
func (d daemonEnv) onHangup(ctx context.Context, f func()) {
	for {
		select {
		case <-d.hangup:
			f()
		case <-ctx.Done():
			return
		}
	}
}

// cannotStart gives the problems of a failed preflight an exit code that tells a service manager whether to try again.
func cannotStart(err error) error {
	code := api.ExitError
	for _, problem := range hint.Split(err) {
		switch {
		case errors.Is(problem, context.Canceled):
			return problem
		case errors.Is(problem, node.ErrUnavailable), errors.Is(problem, store.ErrLocked):
		case errors.Is(problem, node.ErrNoCharter):
			code = max(code, api.ExitNotReady)
		default:
			code = api.ExitConfig
		}
	}
	return withCode{err, code}
}
