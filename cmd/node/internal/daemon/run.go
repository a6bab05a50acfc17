package daemon

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"sync"
	"time"

	"github.com/frostfed/frostfed"
	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/cmd/node/internal/config"
	"github.com/frostfed/frostfed/cmd/node/internal/hooks"
	"github.com/frostfed/frostfed/funds"
	"github.com/frostfed/frostfed/funds/service"
	"github.com/frostfed/frostfed/internal/base/hint"
	"github.com/frostfed/frostfed/internal/base/process"
	"github.com/frostfed/frostfed/internal/member/datadir"
	"github.com/frostfed/frostfed/server"
	"github.com/frostfed/frostfed/server/dashboard"
)

// Env is the process-level environment that a daemon runs in.
type Env struct {
	Log     *slog.Logger
	Level   *slog.LevelVar // controls Log's level
	Systemd process.Systemd
	Hangup  <-chan os.Signal // receives SIGHUP; may be nil

	// Stop cancels the daemon's context, which starts the shutdown timer in process.Run.
	Stop context.CancelCauseFunc
}

// Options configure [Run].
type Options struct {
	Dir        string
	File       config.File        // as returned by [Preflight]
	Override   func(*config.File) // applies the environment when the file is reloaded
	Passphrase []byte             // cleared by Run once the master seed is decrypted
	Validator  frostfed.Validator // used unless the file sets policy.validator; may be nil

	// ConfigureMember, if not nil, adjusts the configuration just before the member is opened.
	ConfigureMember func(*frostfed.Config) error
}

// A daemon is a running member and its active configuration.
type daemon struct {
	Env
	dir      string
	override func(*config.File)
	member   *frostfed.Member

	mu   sync.Mutex  // serializes reloads
	file config.File // active configuration; only modified by reload
}

// Run runs a member until ctx is done or the Stop RPC is called. If the member stops on its own, Run returns an error.
func Run(ctx context.Context, env Env, o Options) (err error) {
	defer clear(o.Passphrase)
	d := &daemon{Env: env, dir: o.Dir, override: o.Override, file: o.File}
	d.Level.Set(o.File.Level())

	cfg := Config(o.Dir, o.File)
	cfg.Passphrase = o.Passphrase
	cfg.Logger = d.Log
	charter, err := datadir.Dir(o.Dir).Charter()
	if err != nil {
		return err
	}

	fundsCfg, err := FundsConfig(o.Dir, o.File)
	if err != nil {
		return err
	}
	if o.File.Network != "" {
		backend, err := OpenChain(o.File)
		if err != nil {
			return err
		}
		defer backend.Close()
		fundsCfg.Chain = backend
	}

	cfg.Validator = o.Validator
	if p := o.File.Policy; len(p.Validator) > 0 {
		network, _ := bitcoin.ParseNetwork(charter.Network) // zero if the charter has no network
		program := hooks.New(hooks.Config{
			Command: p.Validator,
			Timeout: time.Duration(p.ValidatorTimeout) * time.Second,
			Network: network,
			Log:     d.Log,
			Dir:     o.Dir,
		})
		defer program.Close()
		cfg.Validator = program.Validate
		if p.ValidatorSpends {
			fundsCfg.Validator = program.ValidateSpend
		}
	}
	if HoldsBitcoin(charter.Modules) {
		cfg.Funds = funds.New(fundsCfg)
	}
	if o.ConfigureMember != nil {
		if err := o.ConfigureMember(&cfg); err != nil {
			return err
		}
	}

	d.member, err = frostfed.Open(ctx, cfg)
	if errors.Is(err, frostfed.ErrHalted) {
		recordHalt(o.Dir, err)
	}
	if err != nil {
		return err
	}
	clear(o.Passphrase)

	api := o.File.API
	api.Funds = service.New()
	api.Socket = true
	api.DashboardFiles = dashboard.Handler()
	api.Reload = d.reload
	api.Stop = func() { d.Stop(nil) }
	if _, err := server.Start(d.member, api); err != nil {
		return hint.Join(err, d.member.Close())
	}

	clearHalt(o.Dir)
	stopPool, err := PublishPool(ctx, d.member, o, d.Log)
	if err != nil {
		return hint.Join(err, d.member.Close())
	}
	err = d.supervise(ctx)
	stopPool()
	return hint.Join(err, d.member.Close())
}

// supervise handles signals and service manager notifications until it's time to close the member.
func (d *daemon) supervise(ctx context.Context) error {
	if s, err := d.member.Status(ctx); err == nil { // on error, the loop below reports the cause
		d.Log.Info("node started", "name", s.Name, "federation", s.Federation.String(), "listen", d.member.Addrs())
		d.Systemd.Notify("READY=1")
	}
	go d.Systemd.Watchdog(ctx, func(ctx context.Context) error {
		_, err := d.member.Status(ctx)
		return err
	})
	defer d.announceStop()

	for {
		select {
		case <-d.Hangup:
			_, _, err := d.reload(ctx, false /* previewOnly */)
			for _, problem := range hint.Split(err) {
				d.Log.Error("reload failed; configuration unchanged", "err", problem, "hint", hint.Of(problem))
			}
		case <-d.member.Done():
			recordHalt(d.dir, d.member.Err())
			d.Stop(d.member.Err())
			return d.member.Err()
		case <-ctx.Done():
			return nil
		}
	}
}

func (e Env) announceStop() {
	e.Systemd.Notify("STOPPING=1")
	e.Log.Info("stopping")
}

// reload rereads the configuration file. It returns the changed keys that took effect and those that require a restart.
// If the file has any problem, or previewOnly is true, nothing is changed.
func (d *daemon) reload(ctx context.Context, previewOnly bool) (applied, restart []string, err error) {
	d.mu.Lock()
	defer d.mu.Unlock()

	next, loadErr := config.LoadToRun(d.dir, d.override)
	if err := hint.Join(checkWriters(d.dir), loadErr); err != nil {
		return nil, nil, err
	}
	if next.Network != d.file.Network {
		err := fmt.Errorf("%w: network is %q, but this node is running on %q",
			config.ErrInvalid, next.Network, d.file.Network)
		return nil, nil, hint.Add(err, "revert the setting; a member can't switch networks")
	}

	file := d.file
	applied, restart = file.Reload(next)
	if previewOnly {
		return applied, restart, nil
	}

	err = funds.WalletOf(d.member).SetLimits(ctx, limits(file))
	if err != nil && !errors.Is(err, funds.ErrNoFunds) {
		return nil, nil, err
	}

	d.file = file
	d.Level.Set(file.Level())

	// Bypass the log level, because this line is the only feedback for whoever sent a SIGHUP.
	record := slog.NewRecord(time.Now(), slog.LevelInfo, "configuration reloaded", 0)
	record.Add("applied", applied, "restart", restart)
	_ = d.Log.Handler().Handle(ctx, record) // the logging package's handler never fails
	return applied, restart, nil
}
