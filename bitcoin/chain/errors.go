package chain

import (
	"errors"
	"fmt"
)

// Errors that callers can test for with errors.Is. Backends wrap them to add details.
var (
	// ErrNotFound means that the node responded but doesn't have the requested item.
	ErrNotFound = errors.New("not found on the chain")

	// ErrUnavailable means that the node didn't give a usable response: it's down, unresponsive or still starting, or
	// the response was malformed. Retrying later may succeed.
	ErrUnavailable = errors.New("chain backend unavailable")

	// ErrUnsupported means that the node can't handle this kind of request.
	ErrUnsupported = errors.New("not supported by this chain backend")

	// ErrFork means that the best chain was reorganized during a call to [Locate].
	ErrFork = errors.New("block is no longer in the best chain")
)

// errContradiction means that the node's responses are inconsistent. For example, its block at one height isn't the
// parent of its block at the next.
var errContradiction = fmt.Errorf("node returned inconsistent responses: %w", ErrUnavailable)

// A ReadyKind is the reason a backend isn't ready.
type ReadyKind uint8

// Reasons a backend may not be ready, each with its cause or fix.
const (
	Unreachable  ReadyKind = iota + 1 // start the node, or fix the address
	Syncing                           // wait for the node to sync
	WrongNetwork                      // the configuration points at another chain
	OtherRules                        // the node follows a chain that split from Bitcoin; use another node
	InvalidChain                      // the node's headers break consensus rules; it's broken or malicious
	Restricted                        // the node denies required RPC methods; allow them
	Unauthorized                      // the node is running, but rejects our credentials or IP address
	OldTip                            // the node knows of no recent block; the chain may be idle, or the node cut off
)

var readyNames = [...]string{
	Unreachable:  "unreachable",
	Syncing:      "syncing",
	WrongNetwork: "wrong network",
	OtherRules:   "on another chain",
	InvalidChain: "on an invalid chain",
	Restricted:   "restricted",
	Unauthorized: "denying access",
	OldTip:       "has no recent block",
}

func (k ReadyKind) String() string {
	if int(k) < len(readyNames) && readyNames[k] != "" {
		return readyNames[k]
	}
	return "unknown"
}

// A NotReadyError explains why the node can't be used right now.
type NotReadyError struct {
	Kind   ReadyKind
	Detail string // human-readable description
	Err    error  // the cause, or nil
}

func (e *NotReadyError) Error() string { return "bitcoin node " + e.Kind.String() + ": " + e.Detail }

// Unwrap returns the cause. For an unreachable node, the cause matches [ErrUnavailable].
func (e *NotReadyError) Unwrap() error { return e.Err }
