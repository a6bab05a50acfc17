package operator

import (
	"context"
	"errors"
	"net"

	"github.com/frostfed/frostfed/api/client"
	pb "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/api/v1/frostfedv1connect"
)

// A Client calls one member.
type Client = frostfedv1connect.MemberServiceClient

// An UncertainError means that the change may have taken effect, or still may. After any other error of this package,
// the call has no effect.
type UncertainError struct{ Err error }

func (e *UncertainError) Error() string { return e.Err.Error() }
func (e *UncertainError) Unwrap() error { return e.Err }

// IfSent turns the error of a call that changes something into an [UncertainError], if the call may have arrived.
func IfSent(err error) error {
	if dial := new(net.OpError); errors.As(err, &dial) && dial.Op == "dial" {
		return err
	}
	if client.OutcomeUnknown(err) {
		return &UncertainError{err}
	}
	return err
}

// Open returns the open proposals, oldest first.
func Open(ctx context.Context, c Client) ([]*pb.Proposal, error) {
	res, err := All(ctx, c.ListProposals, &pb.ListProposalsRequest{Filter: "state = STATE_OPEN"})
	return res.GetProposals(), err
}
