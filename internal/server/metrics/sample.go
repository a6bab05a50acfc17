package metrics

import (
	"context"
	"errors"

	"connectrpc.com/connect"

	"github.com/frostfed/frostfed/api/client"
	pb "github.com/frostfed/frostfed/api/v1"
)

// maxItems is the API's maximum page size. Metrics that count list items are capped at this value.
const maxItems = 500

var (
	errStarting = errors.New("the node is starting")
	errStopped  = errors.New("the node has stopped")
)

// A sample holds the responses from one poll. A response is nil if the federation doesn't have that feature.
type sample struct {
	err error // why the poll failed; if set, all other fields are nil

	status    *pb.Status
	members   *pb.ListMembersResponse
	proposals *pb.ListProposalsResponse // only open proposals
	wallet    *pb.WalletStatus
	balance   *pb.Balance
	payments  *pb.ListPaymentsResponse
	bonds     *pb.BondStatus
	pool      *pb.Pool
	rewards   *pb.ListRewardsResponse // only undecided rewards
}

func takeSample(ctx context.Context, member *client.Client) *sample {
	ctx, cancel := context.WithTimeout(ctx, pollTimeout)
	defer cancel()

	s := new(sample)
	s.status = get(ctx, s, member.GetStatus, new(pb.GetStatusRequest))
	s.members = get(ctx, s, member.ListMembers, &pb.ListMembersRequest{PageSize: maxItems})
	s.proposals = get(ctx, s, member.ListProposals,
		&pb.ListProposalsRequest{PageSize: maxItems, Filter: "state = STATE_OPEN"})
	s.wallet = get(ctx, s, member.GetWalletStatus, new(pb.GetWalletStatusRequest))
	s.balance = get(ctx, s, member.GetBalance, new(pb.GetBalanceRequest))
	s.payments = get(ctx, s, member.ListPayments, &pb.ListPaymentsRequest{PageSize: maxItems})
	s.bonds = get(ctx, s, member.GetBondStatus, new(pb.GetBondStatusRequest))
	s.pool = get(ctx, s, member.GetPool, new(pb.GetPoolRequest))
	s.rewards = get(ctx, s, member.ListRewards,
		&pb.ListRewardsRequest{PageSize: maxItems, Filter: "state = STATE_UNDECIDED"})

	if s.err != nil {
		return &sample{err: s.err}
	}
	return s
}

// get makes one of a poll's API calls, unless an earlier one failed.
func get[Request, Response any](
	ctx context.Context, s *sample, call func(context.Context, *Request) (*Response, error), request *Request,
) *Response {
	if s.err != nil {
		return nil
	}
	response, err := call(ctx, request)
	// A failed precondition doesn't fail the poll. It means the feature isn't in the charter or doesn't exist yet.
	if connect.CodeOf(err) != connect.CodeFailedPrecondition {
		s.err = err
	}
	return response
}

// Readiness checks.
const (
	checkDaemon = "daemon" // the member is responding
	checkLog    = "log"    // the member is on the committee and voting, and the log is making progress
	checkChain  = "chain"  // the Bitcoin node is responding, and both it and the federation have reached the tip
)

var checks = []string{checkDaemon, checkLog, checkChain}

// A failure is a failed readiness check and its reason.
type failure struct {
	Check  string `json:"check"`
	Reason string `json:"reason"`
}

// failures returns the failed checks. The result is never nil, so it encodes as a JSON array.
//
// Anyone who can connect can read the reasons, so they omit the Bitcoin node's errors, which may contain its address.
func (s *sample) failures() []failure {
	if s.err != nil {
		return []failure{{checkDaemon, s.err.Error()}}
	}
	failures := []failure{}
	if !s.status.GetHealthy() {
		failures = append(failures, failure{checkLog, sentence(s.status.Diagnoses[0])})
	}
	switch {
	case s.wallet.GetNode().GetFailure() != "":
		failures = append(failures, failure{checkChain, "the Bitcoin node is unavailable"})
	case s.wallet.GetChainBehind():
		failures = append(failures, failure{checkChain, "the federation or the Bitcoin node has not reached the tip"})
	}
	return failures
}

func sentence(d *pb.Diagnosis) string { return d.Cause + ": " + d.Action }
