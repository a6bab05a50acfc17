package api

import (
	"context"
	"errors"
	"runtime/debug"
	"slices"
	"sync"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	pb "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/internal/archive"
	"github.com/frostfed/frostfed/internal/core"
	"github.com/frostfed/frostfed/internal/daemon"
	"github.com/frostfed/frostfed/modules/keys"
	"github.com/frostfed/frostfed/modules/signer"
	"github.com/frostfed/frostfed/protocols"
	"github.com/frostfed/frostfed/protocols/module"
	"github.com/frostfed/frostfed/protocols/replica"
)

func (s *service) GetStatus(ctx context.Context, _ *pb.GetStatusRequest) (*pb.Status, error) {
	var status *pb.Status
	err := s.node.Inspect(ctx, func(now protocols.Time, c *core.Core, own daemon.Status, a *archive.Archive) {
		r, log := newRoster(c), c.Replica.Status(now)
		status = &pb.Status{
			FederationId:          own.Committee.Federation.String(),
			FederationDisplayName: s.node.Charter.Name,
			Network:               s.node.Charter.Network,
			Self:                  &pb.MemberRef{Name: memberName(s.node.Self()), DisplayName: own.Name},
			Role:                  enumOf[pb.Role]("ROLE_", string(own.Role)),
			Ready:                 own.Ready,
			Committee:             newCommittee(r, own),
			Log:                   newLog(log, c.Replica.Local(now, replica.Name)),
			Waits:                 protocols.Map(own.Waits, func(w daemon.Wait) *pb.Wait { return r.wait(w.Wait) }),
			LibraryVersion:        libraryVersion(),
			Modules:               protocols.Map(log.Versions, newModuleVersion),
			Usage:                 s.usage(now, c, a),
		}
	})
	return status, err
}

func (s *service) CheckHealth(ctx context.Context, request *pb.CheckHealthRequest) (*pb.CheckHealthResponse, error) {
	response := new(pb.CheckHealthResponse)
	err := waitUpTo(ctx, request.GetTimeout(), defaultHealthWait, func(ctx context.Context) error {
		start := time.Now()
		err := s.node.Probe(ctx)
		if err == nil {
			response.Latency = durationpb.New(time.Since(start))
		}
		return err
	})
	if errors.Is(err, errInvalid) {
		return nil, err
	}
	// Any other error means that the member is not healthy, and the status tells why.
	if response.Status, err = s.GetStatus(ctx, nil); err != nil {
		return nil, err
	}
	// Log.Voting would be too strict: a busy member is often one entry behind.
	abstains := func(w *pb.Wait) bool { return w.Reason == pb.Wait_REASON_NOT_VOTING }
	response.Healthy = response.Latency != nil && response.Status.Ready &&
		!slices.ContainsFunc(response.Status.Waits, abstains)
	return response, nil
}

func newCommittee(r roster, own daemon.Status) *pb.Committee {
	return &pb.Committee{
		Number:         int64(own.Committee.Number),
		Threshold:      int32(own.Committee.Threshold()),
		Members:        protocols.Map(own.Committee.Members, r.ref),
		ReachableCount: int32(protocols.Count(own.Members, func(p daemon.Peer) bool { return p.Connected })),
		NextMembers:    protocols.Map(own.Target, r.ref),
	}
}

func newLog(status replica.Status, local module.Local) *pb.Log {
	log := &pb.Log{
		AppliedCount:   int64(status.Slot),
		CommittedCount: int64(status.Committed),
		StateHash:      status.State.String(),
		Voting:         status.NotVoting == nil,
	}
	if last := local.LastCommand(); last != protocols.Never {
		log.LastCommandTime = timestamp(local.Date() - int64(local.Now()-last))
	}
	return log
}

func newModuleVersion(v replica.VersionStatus) *pb.ModuleVersion {
	return &pb.ModuleVersion{
		Module: v.Name, Current: int64(v.Version), Oldest: int64(v.Oldest), Newest: int64(v.Newest),
	}
}

func (s *service) usage(now protocols.Time, c *core.Core, a *archive.Archive) []*pb.Usage {
	var proposals, proposalBytes int
	for _, r := range c.Replica.Requests() {
		if r.Author == s.node.Self() {
			proposals, proposalBytes = proposals+1, proposalBytes+len(r.Body)
		}
	}
	signing := c.Signer.Usage(c.Replica.Local(now, signer.Name))
	of := func(bound pb.Usage_Bound, used, limit int) *pb.Usage {
		return &pb.Usage{Bound: bound, Used: int64(used), Limit: int64(limit)}
	}
	return []*pb.Usage{
		of(pb.Usage_BOUND_MEMBERS, len(c.Membership.Members())+len(c.Membership.Applicants()), protocols.MaxMembers),
		of(pb.Usage_BOUND_KEYS, len(c.Keys.Keys())+len(c.Keys.Queued()), keys.MaxKeys),
		of(pb.Usage_BOUND_OPEN_PROPOSALS, proposals, replica.MaxOpenRequests),
		of(pb.Usage_BOUND_OPEN_PROPOSAL_BYTES, proposalBytes, replica.MaxOpenBytes),
		of(pb.Usage_BOUND_PROPOSAL_REQUEST_IDS, a.Receipts(), archive.MaxReceipts),
		of(pb.Usage_BOUND_OPEN_SIGNING_REQUESTS, signing.Open, signer.MaxOpen),
		of(pb.Usage_BOUND_OPEN_SIGNING_BYTES, signing.OpenBytes, signer.MaxOpenBytes),
		of(pb.Usage_BOUND_STORED_SIGNING_BYTES, signing.StoredBytes, signing.MaxStoredBytes),
	}
}

// libraryVersion returns the version of this Go module, whether it is the program or one of its dependencies.
var libraryVersion = sync.OnceValue(func() string {
	if info, ok := debug.ReadBuildInfo(); ok {
		for _, m := range append(info.Deps, &info.Main) {
			if m.Path == "github.com/frostfed/frostfed" && m.Replace == nil && m.Version != "" {
				return m.Version
			}
		}
	}
	return "(devel)"
})
