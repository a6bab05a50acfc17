package replica

import (
	"errors"
	"fmt"
)

// Reasons for an entry or command to be invalid (spec replica-2).
var (
	errWrongHash       = errors.New("wrong state or committee hash")
	errCommandCount    = errors.New("entry must have commands if and only if it is not a closing entry")
	errDuplicateAuthor = errors.New("entry has two commands from the same member")
	errWrongSeq        = errors.New("unexpected sequence number")
	errBadSignature    = errors.New("not signed for this committee")
)

// Reasons for an operation or decision to have no effect (spec replica-3). Modules add their own.
var (
	ErrMalformed     = errors.New("malformed operation")
	ErrTooLarge      = errors.New("too large")
	ErrUnknownModule = errors.New("unknown module")
	ErrNotGuest      = errors.New("module does not accept operations from this node")
	ErrNotOpen       = errors.New("proposal is not open")
	ErrNotAuthor     = errors.New("only the author can withdraw a proposal")
	ErrCosponsored   = errors.New("cannot withdraw a proposal that another member has approved")
	ErrAutomatic     = errors.New("this module's proposals are automatic and not open to operators")
	ErrAlreadyOpen   = errors.New("author already has an open proposal with the same content and key")
	ErrKeyInUse      = errors.New("author already has an open proposal with the same key but different content")
	ErrOverQuota     = errors.New("author has too many open proposals")
	ErrMissingPart   = errors.New("an earlier part of the proposal is missing")
	ErrAfterForgery  = errors.New("follows an invalid signature or proof in the same command")
	ErrNotNewer      = errors.New("version is not the next one")
	ErrNotAnnounced  = errors.New("too few members support that version")
	ErrPanic         = errors.New("panic")
)

// Reasons for an operator's call to be refused or lost (spec replica-6).
var (
	ErrNotMember     = errors.New("this node is not in the committee")
	ErrExpired       = errors.New("proposal has expired")
	ErrBusy          = errors.New("too many operations are waiting to enter the log")
	ErrResultUnknown = errors.New("operation may or may not have entered the log")
)

// Reasons for a member not to vote in consensus, in addition to those in package consensus (spec replica-10).
var (
	ErrBehind   = errors.New("this node has not applied all committed entries")
	ErrDiverged = errors.New("this node's state has diverged from the federation's")
)

// A VersionError reports that this release doesn't support a module's active version (spec upgrades-3).
type VersionError struct {
	ModuleVersion        // active version
	Newest        uint32 // newest version supported by this release; 0 if it doesn't have the module
}

// ErrVersion matches every [*VersionError].
var ErrVersion = errors.New("incompatible version")

// Is reports whether target is [ErrVersion].
func (e *VersionError) Is(target error) bool { return target == ErrVersion }

func (e *VersionError) Error() string {
	if e.Newest == 0 {
		return fmt.Sprintf("the federation runs module %q, which this binary doesn't include", e.Name)
	}
	if e.Newest == 1 {
		return fmt.Sprintf("the federation runs version %d of module %q, but this binary only supports version %d",
			e.Version, e.Name, e.Newest)
	}
	return fmt.Sprintf("the federation runs version %d of module %q, but this binary supports versions 1 to %d",
		e.Version, e.Name, e.Newest)
}

// catchPanic calls f, converting a panic into an error that wraps ErrPanic.
func catchPanic(f func() error) (err error) {
	defer func() {
		if value := recover(); value != nil {
			err = fmt.Errorf("%w: %v", ErrPanic, value)
		}
	}()
	return f()
}
