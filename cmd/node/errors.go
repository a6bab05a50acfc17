package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"strings"
	"syscall"

	"connectrpc.com/connect"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/crypto/memberkey"
	"github.com/frostfed/frostfed/internal/hint"
	"github.com/frostfed/frostfed/internal/legacy/api"
	"github.com/frostfed/frostfed/internal/legacy/archive"
	"github.com/frostfed/frostfed/internal/legacy/daemon"
	"github.com/frostfed/frostfed/internal/legacy/federation"
	"github.com/frostfed/frostfed/internal/legacy/membership"
	"github.com/frostfed/frostfed/internal/legacy/node"
	"github.com/frostfed/frostfed/internal/process"
	"github.com/frostfed/frostfed/internal/store"
)

// failure is an error with an exit code and a hint of its own.
type failure struct {
	code int
	err  error
	hint string
}

func (f *failure) Error() string { return f.err.Error() }
func (f *failure) Unwrap() error { return f.err }

// usage is an error of the command line. Without a hint it points to the help.
func usage(err error, hint string, args ...any) error {
	return &failure{api.ExitUsage, err, fmt.Sprintf(hint, args...)}
}

func notReady(err error, hint string, args ...any) error {
	return &failure{api.ExitNotReady, err, fmt.Sprintf(hint, args...)}
}

func hinted(err error, hint string, args ...any) error {
	return &failure{api.ExitError, err, fmt.Sprintf(hint, args...)}
}

// withCode is one or more problems, joined by hint.Join, with the exit code for all of them.
type withCode struct {
	error
	code int
}

func (w withCode) Unwrap() error { return w.error }

// logged is an error that a daemon has already written to its log.
type logged struct{ error }

func (l logged) Unwrap() error { return l.error }

// problemsOf returns the independent problems in err.
func problemsOf(err error) []error {
	if coded := new(withCode); errors.As(err, coded) {
		err = coded.error
	}
	return hint.Split(err)
}

// report prints each problem in err with its hint, and returns the exit code.
func (a *app) report(err error) int {
	if err == nil {
		return api.ExitOK
	}
	if !errors.As(err, new(logged)) {
		a.printProblems("error", err)
	}
	if coded := new(withCode); errors.As(err, coded) {
		return coded.code
	}
	code, _, _ := a.explain(err)
	return code
}

func (a *app) printProblems(label string, err error) {
	for _, problem := range problemsOf(err) {
		code, text, hint := a.explain(problem)
		if hint == "" && code == api.ExitUsage {
			hint = fmt.Sprintf("run '%s --help'", a.command)
		}
		for line := range strings.SplitSeq(text, "\n") { // the error about a payout list has a line for each row
			fmt.Fprintf(a.err, "frostfed: %s: %s\n", label, clean(line))
		}
		if hint != "" {
			fmt.Fprintf(a.err, "frostfed: hint: %s\n", clean(hint))
		}
	}
}

// explain finds the exit code of an error, its text and its hint.
func (a *app) explain(err error) (code int, text, next string) {
	var f *failure
	var list *bitcoin.ListError
	var call *connect.Error
	switch {
	case errors.As(err, &f):
		return f.code, err.Error(), cmp.Or(f.hint, hint.Of(err))
	case errors.Is(err, context.Canceled), connect.CodeOf(err) == connect.CodeCanceled:
		return api.ExitError, "interrupted", ""
	case errors.As(err, &call):
		return a.explainCall(call)
	case errors.As(err, &list):
		return api.ExitError, strings.TrimSuffix(err.Error(), ": "+list.Hint()), list.Hint()
	case errors.Is(err, node.ErrNoCharter):
		code = api.ExitNotReady
	case errors.Is(err, daemon.ErrCloned), errors.Is(err, daemon.ErrDisk), errors.Is(err, store.ErrCorrupt), errors.Is(err, federation.ErrRecords):
		code = api.ExitHalted
	case errors.Is(err, store.ErrOwner), errors.Is(err, store.ErrSchema):
		code = api.ExitConfig
	default:
		code = api.ExitError
	}
	next = hint.Of(err)
	for _, h := range hints {
		if next == "" && errors.Is(err, h.err) {
			next = h.hint
		}
	}
	return code, err.Error(), next
}

// hints say what to do about errors that do not say it themselves.
var hints = []struct {
	err  error
	hint string
}{
	{store.ErrLocked, "one daemon runs on a data folder: 'frostfed status' asks it, 'frostfed stop' ends it"},
	{store.ErrOwner, "put back the charter, the seed or the database that belongs in this folder"},
	{store.ErrSchema, "run the newer version again"},
	{process.ErrStopTimeout, "check the disk; the next start continues from what was written"},
	{federation.ErrRecords, "if frostfed was updated, run the version before again, and do not delete the database: " +
		"see Upgrade in docs/run/install.md"},
	{daemon.ErrDisk, "check the disk before you start again: see Disk in docs/run/recover.md"},
	{node.ErrNoCharter, "'frostfed charter adopt FILE' takes the charter that the members agreed on"},
	{node.ErrConfig, "'frostfed config default' shows every key with a comment; 'frostfed config check' checks the file"},
	{membership.ErrFull, "ask the founder that started it: --members must count everybody"},
	{membership.ErrTaken, "choose another name in config.toml, and run the command again"},
	{membership.ErrDeclined, "nothing was written. Somebody saw another check, or other members: find out why before you start again"},
	{membership.ErrUnsteady, "nothing was written. Start again with a new code, and run the command once on each machine"},
	{membership.ErrFounded, "copy charter.toml from the data folder of another member, compare the federation ID, and run 'frostfed charter adopt FILE'"},
	{membership.ErrStopped, "nothing was written. Enter the next code when there is one"},
	{membership.ErrRefused, "run the same version as the others, and one member per data folder"},
	{membership.ErrDeceived, "nothing was written. Talk to the others before you start again, or exchange cards as files: 'frostfed card'"},
	{membership.ErrCode, "enter it as the founder that started reads it out, with what follows @"},
	{node.ErrNoMeeting, "compare code and address, and see that 'frostfed found' still runs where the code comes from"},
	{node.ErrSilent, "ask that founder. If others have a charter by now, copy charter.toml from one of them and run 'frostfed charter adopt FILE'"},
	{archive.ErrArchive, "move this file away: the member gets it again from the others"},
	{membership.ErrCharter, "correct the file, or make it again with 'frostfed charter new'"},
	{membership.ErrCard, "'frostfed init --help' explains what a member needs"},
	{memberkey.ErrErased, "a card is to found or join a federation, and this member did; 'frostfed epoch' shows it"},
	{fs.ErrNotExist, "check the path"},
	{syscall.ENOTDIR, "check the path"},
	{fs.ErrPermission, "run this as the user who owns the file"},
}

// explainCall does so for what the daemon answered, or that it did not.
func (a *app) explainCall(err *connect.Error) (code int, text, hint string) {
	code, hint = api.ExitCode(err), api.Hint(err)
	if dir, bad := a.dir(); bad == nil && a.api.Address == "" && (errors.Is(err, syscall.ENOENT) || errors.Is(err, syscall.ECONNREFUSED)) {
		hint = fmt.Sprintf("start it with 'frostfed run --dir %s'; if you did, wait until it has opened its seed", dir)
		if _, err := os.Stat(string(dir)); errors.Is(err, os.ErrNotExist) {
			hint = fmt.Sprintf("there is no such folder: name the member's with --dir, or make one with 'frostfed init --dir %s'", dir)
		}
		return code, fmt.Sprintf("no daemon runs on %s", dir), hint
	}
	text, aboutFile := strings.CutSuffix(err.Message(), ": "+hint)
	if aboutFile && hint != "" && code == api.ExitUsage { // and not about the command line
		code = api.ExitError
	}
	return code, strings.TrimSuffix(text, "; "+hint), hint
}
