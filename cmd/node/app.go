package main

import (
	"cmp"
	"errors"
	"io"
	"path/filepath"
	"strings"

	"github.com/frostfed/frostfed/cmd/node/internal/config"
	"github.com/frostfed/frostfed/internal/base/filemode"
	"github.com/frostfed/frostfed/internal/base/hint"
	"github.com/frostfed/frostfed/internal/node"
)

// app is the environment that all commands share: the standard streams, the global flags, and the connection to the
// member. A command is a plain function that takes the app, or a method of a small type of its own.
type app struct {
	env      func(string) string
	in       io.Reader
	out, err io.Writer

	// Global flags.
	folder string
	json   bool
	remote remoteFlags

	command string // the path of the running command, such as "frostfed payout add"
	begun   bool   // whether the command line has been accepted
}

// dir returns the data folder. It is absolute, so that hints work from anywhere. Commands get the folder only here,
// so none of them touches a folder of the withdrawn version, or calls the daemon that runs on it.
func (a *app) dir() (string, error) {
	folder := a.folder
	if folder == "" {
		folder = a.env("FROSTFED_DIR")
	}
	if folder == "" {
		home := a.env("HOME")
		if home == "" {
			return "", usage(errors.New("no data folder: HOME is not set"), "give --dir or set FROSTFED_DIR")
		}
		folder = filepath.Join(home, ".frostfed")
	}
	folder, err := filepath.Abs(folder)
	if err != nil {
		return "", err
	}
	return folder, node.Dir(folder).CheckVersion()
}

// next returns a command line for the same data folder as this command.
func (a *app) next(command string) string {
	switch {
	case a.folder == "":
		return "frostfed " + command
	case strings.ContainsAny(a.folder, " \t\"$&'()*;<>?[\\`|"):
		return "frostfed " + command + " --dir '" + strings.ReplaceAll(a.folder, "'", `'\''`) + "'"
	}
	return "frostfed " + command + " --dir " + a.folder
}

// loadConfig returns the data folder, and its configuration with the environment and the flags applied.
func (a *app) loadConfig(flags runFlags) (string, config.File, error) {
	dir, err := a.dir()
	if err != nil {
		return "", config.File{}, err
	}
	file, err := config.Load(dir, a.override(flags))
	return dir, file, hint.Join(err, filemode.CheckWriters(config.Path(dir)))
}

// override returns the function that applies the environment, and then the flags, to the configuration.
func (a *app) override(flags runFlags) func(*config.File) {
	return func(f *config.File) {
		f.ApplyEnv(a.env)
		if len(flags.listen) > 0 {
			f.Listen = flags.listen
		}
		if len(flags.seeds) > 0 {
			f.Seeds = flags.seeds
		}
		f.Chain.URL, f.API.Listen = cmp.Or(flags.chainURL, f.Chain.URL), cmp.Or(flags.apiListen, f.API.Listen)
		f.Metrics, f.LogLevel = cmp.Or(flags.metrics, f.Metrics), cmp.Or(flags.logLevel, f.LogLevel)
	}
}
