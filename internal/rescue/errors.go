package rescue

import (
	"errors"
	"fmt"
)

// Reasons for rejecting a file.
var (
	ErrMissing    = errors.New("the file has not arrived")
	ErrIncomplete = errors.New("the file is incomplete")
	ErrDamaged    = errors.New("the file is damaged, or has the wrong type or version")
	ErrStale      = errors.New("the file belongs to a different rescue")
	ErrForged     = errors.New("the file isn't signed by this member, so it's forged or damaged")

	// ErrCheated means that a member validly signed invalid content. Corruption during copying can't cause it.
	ErrCheated = errors.New("this member signed a file with invalid content")

	// ErrTwoNonces means that a member signed two different nonce files for the same plan.
	ErrTwoNonces = errors.New("this member generated nonces for the plan twice")

	// ErrInterrupted means that an operator's nonce file exists but their signature file doesn't.
	ErrInterrupted = errors.New("an earlier signing attempt was interrupted, and its secret nonces are gone")
)

// Reasons why a rescue can't be planned or signed.
var (
	ErrScan      = errors.New("not a valid scan file")
	ErrPlan      = errors.New("invalid plan")
	ErrRecovery  = errors.New("the plan was made with a different recovery file")
	ErrSigners   = errors.New("wrong signers")
	ErrNotSigner = errors.New("this backup doesn't belong to any of the signers")
	ErrInUse     = errors.New("the directory contains another rescue")
)

// Reasons why a scan is rejected. Each means that the scan may have missed funds.
var (
	ErrParts     = errors.New("the scan is incomplete")
	ErrOtherList = errors.New("the scan used the wrong descriptors")
	ErrTipMoved  = errors.New("the parts were scanned at different blocks")
)

// ErrTooManyParts means that a descriptor list is too long to be scanned in parts of the requested size.
var ErrTooManyParts = errors.New("too many addresses to scan")

// A FileError explains why a file in a [Dir] can't be used.
type FileError struct {
	File   string // file name within the directory
	Member string // name of the expected author
	Err    error
}

func (e *FileError) Error() string { return fmt.Sprintf("%s (%s): %v", e.Member, e.File, e.Err) }
func (e *FileError) Unwrap() error { return e.Err }

// ErrUnreadable means that a plan needs a key whose share the operator can't decrypt.
var ErrUnreadable = errors.New("a share doesn't decrypt")
