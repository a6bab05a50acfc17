package vote

import (
	"errors"
	"net"

	"github.com/frostfed/frostfed/api/client"
)

// An UncertainError means that the change may have taken effect, or still may.
type UncertainError struct{ Err error }

func (e *UncertainError) Error() string { return e.Err.Error() }
func (e *UncertainError) Unwrap() error { return e.Err }

// IfSent turns the error of a call that changes something into an [UncertainError], if the call may have arrived.
func IfSent(err error) error {
	if netErr, ok := errors.AsType[*net.OpError](err); ok && netErr.Op == "dial" {
		return err // without a connection, nothing was sent
	}
	if client.OutcomeUnknown(err) {
		return &UncertainError{err}
	}
	return err
}
