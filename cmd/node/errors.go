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

	"github.com/frostfed/frostfed"
	"github.com/frostfed/frostfed/api/client"
	pb "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/cmd/node/internal/config"
	"github.com/frostfed/frostfed/internal/base/hint"
	"github.com/frostfed/frostfed/internal/member/backup"
	"github.com/frostfed/frostfed/internal/member/store"
	"github.com/frostfed/frostfed/internal/node"
	"github.com/frostfed/frostfed/p2p"
	"github.com/frostfed/frostfed/protocols/membership"
	"github.com/frostfed/frostfed/protocols/membership/founding"
	"github.com/frostfed/frostfed/protocols/replica"
	"github.com/frostfed/frostfed/recovery"
)

// The exit codes. Scripts and service managers rely on them.
const (
	exitOK       = 0
	exitError    = 1
	exitUsage    = 2 // the command line is not understood
	exitNotReady = 3 // the same command may succeed later
	exitRefused  = 4 // this member's policy or the other members have refused
	exitHalted   = 5 // the daemon has stopped for safety, and a person must act before it starts again
	exitConfig   = 6 // the daemon cannot start until a person corrects its configuration or its files
	exitUnknown  = 7 // the command may have taken effect, or still may
)

// A failure is an error with an exit code and a hint of its own.
type failure struct {
	code int
	err  error
	hint string
}

func (f *failure) Error() string { return f.err.Error() }
func (f *failure) Unwrap() error { return f.err }

// usage returns an error about the command line. Without a hint it points to the help.
func usage(err error, hint string, args ...any) error {
	return &failure{exitUsage, err, fmt.Sprintf(hint, args...)}
}

func notReady(err error, hint string, args ...any) error {
	return &failure{exitNotReady, err, fmt.Sprintf(hint, args...)}
}

// hinted returns an error with the general exit code, and with a hint that says what to do.
func hinted(err error, hint string, args ...any) error {
	return &failure{exitError, err, fmt.Sprintf(hint, args...)}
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
		return exitOK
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
		if hint == "" && code == exitUsage {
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

// explain returns the exit code of an error, its text and its hint.
func (a *app) explain(err error) (code int, text, next string) {
	var f *failure
	var list *bitcoin.ListError
	var call *connect.Error
	switch {
	case errors.Is(err, membership.ErrWithdrawnVersion): // first, because a command's own hint assumes a damaged file
		return exitConfig, err.Error(), "nothing was changed; keep the old files, and see docs/run/upgrade.md"
	case errors.As(err, &f):
		return f.code, err.Error(), cmp.Or(f.hint, hint.Of(err))
	case errors.As(err, &call):
		return a.explainCall(call)
	case errors.Is(err, context.Canceled):
		return exitError, "interrupted", ""
	case errors.As(err, &list):
		return exitError, strings.TrimSuffix(err.Error(), ": "+list.Hint()), list.Hint()
	}
	text = strings.TrimSuffix(err.Error(), " ("+hint.Of(err)+")") // the library has put the hint into the text
	for _, known := range knownErrors {
		if errors.Is(err, known.err) {
			return known.code, text, cmp.Or(hint.Of(err), known.hint)
		}
	}
	return exitError, text, hint.Of(err)
}

// knownErrors maps errors of the library to exit codes and hints. The library's own errors mention no commands.
var knownErrors = []struct {
	err  error
	code int
	hint string
}{
	{replica.ErrVersion, exitConfig, "keep the folder, and run the other members' release: see docs/run/upgrade.md"},
	{store.ErrSchema, exitConfig, "keep the data folder, and run the release that wrote it: see docs/run/upgrade.md"},
	{frostfed.ErrDisk, exitHalted, "check the disk before you start again: see Disk in docs/run/recover.md"},
	{frostfed.ErrCloned, exitHalted, "stop the other process first: see Moving a member in docs/run/recover.md"},
	{frostfed.ErrHalted, exitHalted, "keep the data folder and the log, and report the error"},
	{frostfed.ErrInitialized, exitError, "choose another folder with --dir"},
	{frostfed.ErrNotInitialized, exitError, "make a member with 'frostfed init', or name its data folder with --dir"},
	{frostfed.ErrNoFederation, exitNotReady, "run 'frostfed found' or 'frostfed join' first"},
	{frostfed.ErrFederated, exitError, "make another member with 'frostfed init --dir NEW'"},
	{frostfed.ErrDatabaseLost, exitConfig, "see docs/run/recover.md for 'frostfed join --restored' and the rescue"},
	{frostfed.ErrPassphrase, exitError, "check the passphrase; the seed cannot be used without it"},
	{frostfed.ErrLocked, exitError, "if that process is this member's daemon, 'frostfed admin stop' ends it"},
	{frostfed.ErrBirthday, exitError, "check that the Bitcoin nodes of all founders have synced to the same chain"},
	{frostfed.ErrModules, exitConfig, "run the same program and version as the other members"},
	{backup.ErrPassphrase, exitError, "give the passphrase that the member had when the backup was made"},
	{backup.ErrInvalid, exitError, "use another copy of the backup"},
	{backup.ErrExists, exitError, "choose another name, and delete the old backup only after 'frostfed backup check'"},
	{backup.ErrNotEmpty, exitError, "move the old folder away and keep it, or choose another folder with --dir"},
	{backup.ErrNoRecovery, exitError, "give any member's recovery.json with --recovery"},
	{backup.ErrNotMember, exitError, "give a recovery file from the time of its membership with --recovery"},
	{backup.ErrMixed, exitError, "give the recovery file of this member's federation"},
	{backup.ErrStale, exitError, "give the newest recovery file, or leave out --recovery"},
	{recovery.ErrNotCovered, exitError, "one of the two files is forged; get the recovery file from another member"},
	{recovery.ErrInvalid, exitError, "get the recovery file from another member; all members have the same file"},
	{config.ErrInvalid, exitConfig, "correct it, and run 'frostfed admin config check'"},
	{node.ErrNotFounder, exitError, "send the output of 'frostfed admin card' to the founder who makes the charter"},
	{node.ErrNoWay, exitNotReady, "ask the first founder, and run 'frostfed found --public-network' or give --seed"},
	{p2p.ErrNoDHT, exitNotReady, "check this machine's network, and that the seed nodes are running"},
	{p2p.ErrNoRelay, exitNotReady, "try again, or forward the port and set announce in config.toml"},
	{node.ErrNoMeeting, exitNotReady, "check that 'frostfed found' still runs there, and the address after the @"},
	{founding.ErrCode, exitError, "ask for the code again; it has 24 characters, and may end with @ and an address"},
	{founding.ErrEnded, exitError, "this member is unchanged; start again with a new code"},
	{client.ErrAddress, exitUsage, "give --api the path of a socket, or a URL such as https://192.0.2.1:9472"},
	{client.ErrPlainHTTP, exitUsage, "use https://, or forward the port to this machine with ssh -L"},
	{client.ErrCertificate, exitError, "copy api.crt from the member's data folder"},
	{fs.ErrNotExist, exitError, "check the path"},
	{syscall.ENOTDIR, exitError, "check the path"},
	{fs.ErrPermission, exitError, "run this as the user who owns the file"},
}

// explainCall is explain for a failed call of the API.
func (a *app) explainCall(err *connect.Error) (code int, text, next string) {
	if code, next := a.explainConnection(err); next != "" {
		return code, err.Message(), next
	}
	if dir, bad := a.dir(); bad == nil && (errors.Is(err, syscall.ENOENT) || errors.Is(err, syscall.ECONNREFUSED)) {
		next = fmt.Sprintf("start it with '%s'; it answers once it has decrypted its seed", a.next("run"))
		if _, err := os.Stat(dir); errors.Is(err, os.ErrNotExist) {
			next = "that folder does not exist: name your member's folder with --dir, or run 'frostfed init'"
		}
		return exitNotReady, "no daemon runs on " + dir, next
	}
	info := client.ErrorInfo(err)
	text = strings.TrimSuffix(strings.TrimSuffix(err.Message(), "; "+info.GetHint()), ": "+info.GetHint())
	return cmp.Or(exitCodes[info.GetReason()], exitError), text, a.hintFor(info)
}

// exitCodes holds the reasons of the API whose exit code is not exitError.
var exitCodes = map[pb.ErrorInfo_Reason]int{
	pb.ErrorInfo_REASON_OUTCOME_UNKNOWN: exitUnknown,
	pb.ErrorInfo_REASON_LIMIT_REACHED:   exitNotReady,
	pb.ErrorInfo_REASON_STOPPED:         exitNotReady,
	pb.ErrorInfo_REASON_TIMEOUT:         exitNotReady,
	pb.ErrorInfo_REASON_BITCOIN_NODE:    exitNotReady,
	pb.ErrorInfo_REASON_POLICY:          exitRefused,
	pb.ErrorInfo_REASON_NOT_APPROVED:    exitRefused,
}
