package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"strings"
	"syscall"

	"connectrpc.com/connect"

	"github.com/frostfed/frostfed"
	"github.com/frostfed/frostfed/api/client"
	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/cmd/node/internal/config"
	"github.com/frostfed/frostfed/cmd/node/internal/daemon"
	"github.com/frostfed/frostfed/funds"
	"github.com/frostfed/frostfed/internal/base/errno"
	"github.com/frostfed/frostfed/internal/base/hint"
	"github.com/frostfed/frostfed/internal/member/datadir"
	"github.com/frostfed/frostfed/internal/member/datadir/backup"
	"github.com/frostfed/frostfed/internal/member/datadir/keystore"
	"github.com/frostfed/frostfed/internal/member/setup"
	"github.com/frostfed/frostfed/internal/member/store"
	"github.com/frostfed/frostfed/internal/protocols/setupcode"
	"github.com/frostfed/frostfed/internal/recovery"
	"github.com/frostfed/frostfed/p2p"
	"github.com/frostfed/frostfed/protocols/membership"
)

// An Explanation is an error in the form shown to the operator.
type Explanation struct {
	Reason  Reason
	Message string
	Hint    string // the next step, or ""
}

// Explain returns the reason, message and hint for err. If the command may already have changed something, the reason
// is an unknown outcome, and the hint says how to repeat the command unless it has chosen its own.
func (a *App) Explain(err error) Explanation {
	if !a.outcome.isUnknown(err) {
		return a.explain(err)
	}

	e := Explanation{Reason: ReasonOutcomeUnknown, Message: PlainError(err), Hint: a.repeatHint()}
	if f, ok := errors.AsType[*Failure](err); ok && (f.Hint != "" || f.reason == ReasonOutcomeUnknown) {
		e.Hint = f.Hint
	}
	if call, ok := errors.AsType[*connect.Error](err); ok && isNotUnderstood(call) {
		e.Hint = olderNodeHint + "; " + e.Hint
	}
	return e
}

func (a *App) explain(err error) Explanation {
	var f *Failure
	var list *bitcoin.ListError
	var call *connect.Error
	switch {
	case errors.Is(err, membership.ErrOtherVersion): // must come first, since commands' own hints assume a corrupt file
		next := "nothing was changed; keep the files and use the release that wrote them"
		return Explanation{Reason: reasonInvalidConfig, Message: err.Error(), Hint: next}
	case errors.As(err, &f):
		return a.explainFailure(err, f)
	case errors.As(err, &call):
		return a.explainCall(call)
	case errors.Is(err, context.Canceled):
		return Explanation{Reason: reasonCanceled, Message: "interrupted"}
	case errors.As(err, &list):
		message := strings.Replace(err.Error(), list.Error(), list.Message(), 1) // keeps any added context
		return Explanation{Reason: ReasonInvalidArgument, Message: message, Hint: list.Hint()}
	}

	e := Explanation{Reason: ReasonFailed, Message: hint.Message(err), Hint: hint.Of(err)}
	for _, known := range knownErrors {
		if errors.Is(err, known.err) {
			e.Reason = known.reason
			e.Hint = cmp.Or(e.Hint, known.hint)
			if e.Reason == ReasonWrongPassphrase && a.passphraseSource != "" {
				e.Message += " (read from " + a.passphraseSource + ")"
			}
			return e
		}
	}
	if isFilePermission(err) {
		e.Reason = ReasonFileAccess
		e.Hint = cmp.Or(e.Hint, "for a path in the data directory, run this command as the daemon's user; "+
			"for any other, give this user access to it, or use a copy or directory that this user owns")
	}
	return e
}

// explainFailure explains err, which is or wraps f.
func (a *App) explainFailure(err error, f *Failure) Explanation {
	reason := cmp.Or(f.reason, a.explain(f.Err).Reason)
	if f.Code != ExitOK {
		reason = reason.withExitCode(f.Code)
	}
	return Explanation{Reason: reason, Message: PlainError(err), Hint: cmp.Or(f.Hint, hint.Of(err))}
}

// knownErrors maps library errors to reasons and hints, since the library's own errors don't mention CLI commands.
var knownErrors = []struct {
	err    error
	reason Reason
	hint   string
}{
	{frostfed.ErrVersion, reasonInvalidConfig,
		"keep the data directory and run the same release as the other members; see docs/operations/upgrade.md"},
	{store.ErrSchema, reasonInvalidConfig,
		"keep the data directory and run the release that wrote it; see docs/operations/upgrade.md"},
	{frostfed.ErrDisk, reasonHalted,
		"check the disk before restarting; see Disk in docs/operations/troubleshooting.md"},
	{frostfed.ErrCloned, reasonHalted,
		"stop the other process first; see Moving a member in docs/operations/recover.md"},
	{frostfed.ErrHalted, reasonHalted, "keep the data directory and the log, and report this error"},
	{store.ErrCorrupt, reasonInvalidConfig,
		"check the disk, move state/ aside and rejoin; see Restore in docs/operations/recover.md"},
	{store.ErrOwner, reasonInvalidConfig,
		"compare charter.toml with another member's copy, and put back this node's own state/ directory"},
	{keystore.ErrDamaged, ReasonFailed,
		"restore that file from your backup; see Disk in docs/operations/troubleshooting.md"},
	{frostfed.ErrInitialized, ReasonAlreadyExists, "choose a different directory with --dir"},
	{frostfed.ErrNotInitialized, ReasonNotInitialized,
		config.MissingHint},
	{frostfed.ErrNoFederation, ReasonNotReady, "run 'frostfed create' or 'frostfed join' first"},
	{frostfed.ErrAlreadyInFederation, ReasonAlreadyExists, "set up a separate node with 'frostfed init --dir NEW'"},
	{frostfed.ErrDatabaseLost, reasonInvalidConfig,
		"see docs/operations/recover.md for how to use 'frostfed join --restored' or run a rescue"},
	{frostfed.ErrPassphrase, ReasonWrongPassphrase,
		"check the passphrase; if it's correct, restore keys/seed.age from your backup; " +
			"if you've forgotten it, see \"A lost member\" in docs/operations/recover.md"},
	{frostfed.ErrLocked, ReasonLocked, "if that process is this node's daemon, stop it with 'frostfed admin stop'"},
	{frostfed.ErrNoNetwork, reasonNotInCharter, "a network can't be added later; create a federation with --network"},
	{funds.ErrRefundAddress, reasonRefundAddress, refundAddressHint},
	{funds.ErrBirthday, ReasonFailed, "check that every founder's Bitcoin node is synced to the same chain"},
	{backup.ErrPassphrase, ReasonWrongPassphrase, "use the passphrase that was set when the backup was taken"},
	{backup.ErrInvalid, ReasonCheckFailed, "use another copy of the backup"},
	{backup.ErrExists, ReasonAlreadyExists,
		"choose a different name, and keep the old backup until the new one passes 'frostfed backup check FILE'"},
	{backup.ErrNotEmpty, ReasonAlreadyExists,
		"move the old directory aside (don't delete it), or choose a different one with --dir"},
	{backup.ErrNoRecovery, ReasonFailed, "pass any member's recovery.json with --recovery"},
	{backup.ErrNotMember, ReasonFailed, "use --recovery to pass a recovery file from when this node was a member"},
	{backup.ErrMixed, ReasonFailed, "use the recovery file from this member's federation"},
	{backup.ErrStale, ReasonFailed, "use the latest recovery file, or omit --recovery"},
	{recovery.ErrNotCovered, ReasonCheckFailed,
		"one of the two files is forged; get the recovery file from another member"},
	{recovery.ErrInvalid, ReasonCheckFailed,
		"get the recovery file from another member; all members have the same file"},
	{config.ErrInvalid, reasonInvalidConfig, "fix the configuration, then run 'frostfed doctor --preflight'"},
	{datadir.ErrNotFounder, ReasonFailed,
		"send the output of 'frostfed admin card' to the founder who is creating the charter"},
	{setup.ErrNoAddressOrDHT, ReasonNotReady,
		"check with the first founder, then run 'frostfed create --public-network' or pass --seed"},
	{p2p.ErrNoDHT, ReasonNotReady, "check your network connection, and that the seed nodes are running"},
	{p2p.ErrNoRelay, ReasonNotReady, "on a private network, set lan = true in config.toml; " +
		"otherwise try again, or forward the port and set announce"},
	{setup.ErrSessionUnreachable, ReasonNotReady,
		"check that the founder is still running 'frostfed create' and that the address after the @ is correct; " +
			"if you share a relay with that founder, enter only the part before the @"},
	{setupcode.ErrCode, ReasonInvalidArgument,
		"ask for the setup code again; it's 24 characters long, optionally followed by @ and an address"},
	{setupcode.ErrEnded, ReasonFailed, "nothing was changed on this node; start over with a new setup code"},
	{client.ErrAddress, ReasonUsage, "use a socket path or a URL such as https://192.0.2.1:9472"},
	{client.ErrPlainHTTP, ReasonUsage, "use https:// and pass the node's api.crt with --api-cert"},
	{client.ErrCertificate, ReasonConnectionFailed, "copy api.crt from the node's data directory"},
	{funds.ErrNoFunds, reasonNotInCharter, "a wallet can't be added later; create a new federation with a wallet"},
	{fs.ErrExist, ReasonAlreadyExists, "choose a different name, or move the existing file"},
	{fs.ErrNotExist, ReasonFileAccess, "check the path"},
	{syscall.ENOTDIR, ReasonFileAccess, "check the path"},
}

// explainCall is like Explain for a failed API call.
func (a *App) explainCall(err *connect.Error) Explanation {
	if isNotUnderstood(err) {
		return Explanation{Reason: ReasonFailed, Message: err.Message(), Hint: olderNodeHint}
	}
	if info := client.ErrorInfo(err); info != nil {
		return Explanation{Reason: reasonOf(info.Reason), Message: PlainError(err), Hint: a.hintFor(info)}
	}
	if reason, next := a.explainConnection(err); next != "" {
		return Explanation{Reason: reason, Message: err.Message(), Hint: next}
	}
	if dir, dirErr := a.Dir(); dirErr == nil && errno.IsNobodyListening(err) {
		return a.explainNoDaemon(dir)
	}

	if errors.Is(err, io.ErrUnexpectedEOF) { // Connect reports a truncated stream as a protocol error
		return Explanation{
			Reason:  ReasonUnreachable,
			Message: "lost the connection to the node",
			Hint:    "check that the node is running",
		}
	}

	switch err.Code() {
	case connect.CodeCanceled:
		return Explanation{Reason: reasonCanceled, Message: "interrupted"}
	case connect.CodeDeadlineExceeded:
		return Explanation{Reason: ReasonTimeout, Message: "the node didn't respond in time", Hint: timeoutHint}
	case connect.CodeUnavailable:
		return Explanation{Reason: ReasonUnreachable, Message: err.Message(), Hint: "check that the node is running"}
	}
	return Explanation{Reason: ReasonFailed, Message: err.Message()}
}

const olderNodeHint = "the daemon may be an older release than this command; restart it if you've installed an upgrade"

// isNotUnderstood reports whether the node doesn't know a method, field or enum value. Those errors have no ErrorInfo,
// and older releases can't be changed, so we match their text.
func isNotUnderstood(err *connect.Error) bool {
	lacksField := strings.HasSuffix(err.Message(), "upgrade the node or omit it")
	return (lacksField || err.Code() == connect.CodeUnimplemented) && client.ErrorInfo(err) == nil
}

// explainNoDaemon explains why nothing is listening on the data directory's socket.
func (a *App) explainNoDaemon(dir string) Explanation {
	if datadir.Dir(dir).IsInUse() {
		return Explanation{
			Reason:  ReasonUnreachable,
			Message: "a member is running in " + dir + ", but isn't serving the API",
			Hint: "if it's starting or stopping, try again in a moment; " +
				"a Go program must call server.Start with Socket set (see docs/library/api.md)",
		}
	}
	if why := daemon.WhyDown(dir); why != nil {
		reason := reasonHalted
		if errors.Is(why, frostfed.ErrDatabaseLost) {
			reason = reasonInvalidConfig
		}
		message := fmt.Sprintf("no daemon is running for %s: %v", dir, why)
		return Explanation{Reason: reason, Message: message, Hint: hint.Of(why)}
	}

	next := fmt.Sprintf("start it with '%s'; it responds once it has decrypted the master seed", a.StartCommand())
	if _, err := os.Stat(dir); errors.Is(err, os.ErrNotExist) {
		next = "that directory doesn't exist; specify your data directory with --dir, or run 'frostfed init'; " +
			"if you've lost the disk, run 'frostfed backup restore FILE' instead"
	} else if needsFederation(datadir.Dir(dir)) {
		next = fmt.Sprintf("this node isn't in a federation yet; run '%s' or '%s' first",
			a.Next("create"), a.Next("join"))
	} else if lacksConfig(dir) {
		next = daemon.MissingConfigHint
	}
	return Explanation{Reason: ReasonUnreachable, Message: "no daemon is running for " + dir, Hint: next}
}

// needsFederation reports whether the node in dir is initialized but hasn't created or joined a federation.
func needsFederation(dir datadir.Dir) bool {
	if _, err := dir.Card(); err != nil {
		return false
	}
	_, err := dir.Charter()
	return errors.Is(err, frostfed.ErrNoFederation)
}

// lacksConfig reports whether dir contains a member but no configuration file.
func lacksConfig(dir string) bool {
	_, err := os.Stat(config.Path(dir))
	return errors.Is(err, os.ErrNotExist) && datadir.Dir(dir).HasSeed()
}

// PlainError returns err's message without the API status code.
func PlainError(err error) string {
	call := new(connect.Error)
	if !errors.As(err, &call) {
		return hint.Message(err)
	}
	text := strings.Replace(call.Message(), context.DeadlineExceeded.Error(), "timed out", 1)
	text = strings.Replace(text, context.Canceled.Error(), "interrupted", 1)
	return strings.Replace(err.Error(), call.Error(), text, 1)
}

// isFilePermission reports whether access to a file was denied. Sockets and other system calls fail with the same
// error numbers, but for unrelated reasons.
func isFilePermission(err error) bool {
	isFileError := errors.As(err, new(*fs.PathError)) || errors.As(err, new(*os.LinkError))
	return isFileError && errors.Is(err, fs.ErrPermission)
}
