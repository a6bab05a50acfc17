package local

import (
	"cmp"
	"context"
	"io"
	"os"
	"path/filepath"

	"github.com/spf13/cobra"

	"github.com/frostfed/frostfed"
	"github.com/frostfed/frostfed/api/client"
	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/cmd/node/internal/cli"
	"github.com/frostfed/frostfed/cmd/node/internal/config"
	"github.com/frostfed/frostfed/cmd/node/internal/daemon"
	"github.com/frostfed/frostfed/internal/base/process"
)

// A member is a child process that runs [MemberCmd].
type member struct {
	*client.Client
	name string
	cmd  process.Cmd
}

// spawn starts a member that runs until ctx ends.
func (f *federation) spawn(ctx context.Context, name string) error {
	dir, err := filepath.Abs(f.dir.path(name))
	if err != nil {
		return err
	}
	m := &member{name: name, cmd: process.Command(ctx, f.dir.binaryPath(), "demo", "member", "--dir", dir)}
	if m.Client, err = client.New(client.Target{Dir: dir}); err != nil {
		return err
	}

	log, err := os.OpenFile(dir+".log", os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o600)
	if err != nil {
		return err
	}
	defer log.Close()
	stdin, err := m.cmd.StdinPipe()
	if err != nil {
		return err
	}
	m.cmd.Stderr = log
	m.cmd.Cancel = stdin.Close // the member stops when its standard input is closed
	m.cmd.WaitDelay = process.StopTimeout
	if err := m.cmd.Start(); err != nil {
		return err
	}

	f.members = append(f.members, m)
	f.running.Go(func() {
		_ = m.cmd.Wait() // the result is in ProcessState
		f.exited <- m
	})
	return nil
}

// MemberCmd returns the hidden command that the child processes run. It starts the same daemon as 'frostfed run', but
// approves every signing request and stops when standard input is closed. The OS closes that pipe when the parent dies,
// so even SIGKILL doesn't leave orphans.
func MemberCmd(a *cli.App) *cobra.Command {
	serve := func(ctx context.Context, env daemon.Env) error {
		go func() {
			_, _ = io.Copy(io.Discard, a.In) // an error also means that the parent is gone
			env.Stop(nil)
		}()

		dir, file, err := a.LoadConfig()
		if err != nil {
			return err
		}
		if err := daemon.CheckNetwork(file, bitcoin.Regtest.String(), true /* holdsBitcoin */); err != nil {
			return err
		}
		source := cli.PassphraseFlags{File: filepath.Join(dir, daemon.LocalnetPassphrase)}
		passphrase, err := a.Passphrase(ctx, source, cli.ExistingPassphrase)
		if err != nil {
			return err
		}

		// recovery_copy must be an absolute path. Storing one in config.toml would break if the user moved the
		// directory.
		override := func(file *config.File) {
			a.ApplyEnv(file)
			file.RecoveryCopy = cmp.Or(file.RecoveryCopy, dir+".recovery")
		}
		override(&file)
		return daemon.Run(ctx, env, daemon.Options{
			Dir:        dir,
			File:       file,
			Override:   override,
			Passphrase: passphrase,
			Validator:  func(context.Context, frostfed.Request) error { return nil },
		})
	}

	return &cobra.Command{
		Use:    "member",
		Hidden: true,
		RunE:   func(cmd *cobra.Command, _ []string) error { return cli.AsDaemon(cmd.Context(), a, "text", serve) },
	}
}
