package api

import (
	"cmp"
	"context"
	"encoding/hex"
	"fmt"
	"slices"
	"strings"
	"time"

	"connectrpc.com/connect"

	"google.golang.org/protobuf/types/known/timestamppb"

	v1 "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/legacy/daemon"
	"github.com/frostfed/frostfed/internal/legacy/dkg"
	"github.com/frostfed/frostfed/internal/legacy/federation"
	"github.com/frostfed/frostfed/internal/legacy/federation/ledger"
	"github.com/frostfed/frostfed/p2p"
	"github.com/frostfed/frostfed/protocols"
)

func (s *service) GetStatus(ctx context.Context, _ *connect.Request[v1.GetStatusRequest]) (*connect.Response[v1.GetStatusResponse], error) {
	st, err := s.status(ctx)
	if err != nil {
		return nil, asError(err)
	}
	reply := &v1.GetStatusResponse{
		FederationId: s.Charter.ID().String(), FederationName: s.Charter.Name, Network: s.Network.String(), Self: s.member(st.Self),
		N: int32(st.N), T: int32(st.T), Connected: int32(st.Connected), Tip: block(st.Tip), ChainReady: st.ChainReady,
		ActiveKeys: int32(st.Keys), OpenRequests: int32(st.Open), Version: s.Version,
		UptimeSeconds: int64(time.Since(s.Started).Seconds()), ListenAddrs: s.Host.Addrs(),
	}
	if made := s.Daemon.BlockTime(st.Tip.Height); !made.IsZero() && reply.Tip != nil {
		reply.Tip.Time = timestamppb.New(made)
	}
	reach := s.Host.Reach()
	reply.Public, reply.Reachability, reply.ReachableAddrs = reach.Public, string(reach.Mode), reach.Reachable
	reply.UnreachableAddrs = reach.Unreachable
	reply.Relays = protocols.Map(reach.Relays, s.member)
	trouble := s.Daemon.ChainTrouble()
	if trouble != nil {
		reply.ChainReason = trouble.Error()
	}
	reply.Unready = protocols.Map(unready(st, trouble), func(u Unready) *v1.Unready { return &v1.Unready{Check: u.Check, Reason: u.Reason, Action: u.Action} })
	reply.Ready = len(reply.Unready) == 0
	if st.Log.State != ([32]byte{}) {
		reply.Log = &v1.Log{Position: int64(st.Log.Position), State: hex.EncodeToString(st.Log.State[:])}
		if st.Log.Silent != nil {
			reply.Log.Silent = st.Log.Silent.Error()
		}
	}
	return connect.NewResponse(reply), nil
}

func (s *service) status(ctx context.Context) (st federation.Status, err error) {
	err = s.Daemon.View(ctx, func(_ protocols.Time, core *federation.Core) { st = core.Status() })
	return st, err
}

func (s *service) ListMembers(ctx context.Context, _ *connect.Request[v1.ListMembersRequest]) (*connect.Response[v1.ListMembersResponse], error) {
	var members []federation.MemberView
	var start time.Time // of the core's clock
	if err := s.Daemon.View(ctx, func(now protocols.Time, core *federation.Core) {
		members, start = core.Members(), time.Now().Add(-duration(now))
	}); err != nil {
		return nil, asError(err)
	}
	ways := make(map[protocols.NodeID]p2p.PeerInfo)
	for _, way := range s.Host.Peers() {
		ways[way.ID] = way
	}
	reply := &v1.ListMembersResponse{}
	for _, m := range members {
		status := s.memberStatus(m, ways[m.ID], start)
		if m.Self {
			status.Agent = Agent(s.Version, s.Daemon.HasPoolNode())
		}
		reply.Members = append(reply.Members, status)
	}
	for _, seed := range s.Host.Seeds() {
		reply.Seeds = append(reply.Seeds, &v1.Seed{PeerId: s.member(seed.ID).PeerId, Addresses: seed.Addrs,
			Connected: seed.Connected, LastError: seed.LastError})
	}
	return connect.NewResponse(reply), nil
}

const poolMark = " (pool)"

// Agent is how a member names its software to others. It says whether the member has a node of a mining pool: t
// members need one, and operators want to know before too few have it.
func Agent(version string, poolNode bool) string {
	if poolNode {
		version += poolMark
	}
	return "frostfed/" + version
}

// ReadAgent returns what Agent was given, and the whole text if it is from another program.
func ReadAgent(agent string) (version string, poolNode bool) {
	version, poolNode = strings.CutSuffix(agent, poolMark)
	return strings.TrimPrefix(version, "frostfed/"), poolNode
}

// LacksPoolNode reports whether a member of this version has no node of a pool. Of one that is away, or runs another version,
// nobody knows.
func LacksPoolNode(agent, version string) bool {
	theirs, has := ReadAgent(agent)
	return agent != "" && theirs == version && !has
}

func duration(t protocols.Time) time.Duration { return time.Duration(t) * time.Millisecond }

// memberStatus joins what the core and the network know of a member. start is when the core's clock was 0.
func (s *service) memberStatus(m federation.MemberView, way p2p.PeerInfo, start time.Time) *v1.MemberStatus {
	out := &v1.MemberStatus{
		Member: s.member(m.ID), Self: m.Self, Connected: way.Connected, Up: m.Connected, Direct: way.Direct, Inbound: way.Inbound,
		Address: way.Addr, RttMs: float64(way.RTT) / float64(time.Millisecond), Agent: way.Agent, Version: m.Version,
		ChainHeight: uint32(m.Height), LastError: way.LastError, Stalled: m.Stalled, Cloned: way.Cloned,
	}
	switch {
	case m.Self, !m.Connected:
	case m.Route.Direct && way.Path == p2p.PathRelayed:
		out.Route, out.Relay = "relayed", s.member(way.Relay)
	case m.Route.Direct && way.Path == p2p.PathPunched:
		out.Route = "hole-punched"
	case m.Route.Direct:
		out.Route = "direct"
	default:
		out.Route, out.Routes, out.RttMs = "members", int32(m.Route.Routes), float64(m.Route.RTT)
		out.Hops = protocols.Map(m.Route.Hops, s.member)
	}
	out.Tried = protocols.Map(m.Route.Tried, s.member)
	if m.Self {
		out.Connected, out.Up, out.Direct = true, true, true
	}
	seen := way.LastSeen
	if over := start.Add(duration(m.LastSeen)); m.LastSeen != 0 && over.After(seen) { // its messages may come over other members
		seen = over
	}
	if !seen.IsZero() {
		out.LastSeen = timestamppb.New(seen)
	}
	return out
}

func (s *service) ListKeys(ctx context.Context, _ *connect.Request[v1.ListKeysRequest]) (*connect.Response[v1.ListKeysResponse], error) {
	var keys []federation.KeyView
	err := s.Daemon.View(ctx, func(_ protocols.Time, core *federation.Core) { keys = core.Keys() })
	return answered(&v1.ListKeysResponse{Keys: protocols.Map(keys, s.key)}, err)
}

func (s *service) ListCoins(ctx context.Context, req *connect.Request[v1.ListCoinsRequest]) (*connect.Response[v1.ListCoinsResponse], error) {
	var keys []federation.KeyView
	var coins []ledger.Output
	var tip ledger.BlockID
	err := s.Daemon.View(ctx, func(_ protocols.Time, core *federation.Core) {
		keys, coins, tip = core.Keys(), core.Coins(), core.Status().Tip
	})
	if err == nil && req.Msg.Key != "" {
		var only federation.KeyView
		only, err = findKey(keys, req.Msg.Key)
		keys = []federation.KeyView{only}
	}
	if err != nil {
		return nil, asError(err)
	}
	reply := &v1.ListCoinsResponse{}
	roots := make(map[federation.KeyID]bitcoin.Key)
	labels := make(map[federation.KeyID]string)
	for _, k := range keys {
		if !active(k) || k.Suite != dkg.Bitcoin {
			continue
		}
		roots[k.ID], labels[k.ID] = k.Root, k.Label
	}
	for _, c := range coins {
		root, wanted := roots[c.Key]
		if !wanted {
			continue
		}
		d, err := root.Derive(c.Path)
		if err != nil {
			return nil, asError(err)
		}
		reply.Coins = append(reply.Coins, coin(c, labels[c.Key], d.Address, tip.Height))
	}
	return connect.NewResponse(reply), nil
}

// findKey finds a key by its label, or by the beginning of its ID.
func findKey(keys []federation.KeyView, name string) (federation.KeyView, error) {
	var found []federation.KeyView
	for _, k := range keys {
		if k.Label == name || active(k) && abbreviates(name, k.ID.String()) {
			found = append(found, k)
		}
	}
	k, err := protocols.Only(found, federation.ErrKeyUnknown, federation.ErrKeyAmbig)
	if err == nil && !active(k) {
		return federation.KeyView{}, federation.ErrKeyNotReady
	}
	return k, err
}

// addressKey returns the key that a call about addresses means. If it names none it is the only
// one, or that of the current epoch.
func (s *service) addressKey(core *federation.Core, name string) (string, error) {
	if name != "" {
		return name, nil
	}
	epoch := ""
	if s.Charter.Terms != nil {
		epoch = fmt.Sprintf("epoch-%d", core.Status().Epoch)
	}
	keys := slices.DeleteFunc(core.Keys(), func(k federation.KeyView) bool {
		return !active(k) || k.Suite != dkg.Bitcoin || epoch != "" && k.Label != epoch
	})
	k, err := protocols.Only(keys, federation.ErrKeyUnknown, errWhichKey)
	return k.ID.String(), err
}

func (s *service) ListAddresses(ctx context.Context, req *connect.Request[v1.ListAddressesRequest]) (*connect.Response[v1.ListAddressesResponse], error) {
	reply := &v1.ListAddressesResponse{}
	issued, err := look(ctx, s.Daemon, func(core *federation.Core) ([]federation.IssuedAddress, error) {
		key, err := s.addressKey(core, req.Msg.Key)
		if err != nil {
			return nil, err
		}
		reply.GoodUntil = uint32(core.GoodUntil(key))
		return core.Addresses(key)
	})
	reply.Addresses = protocols.Map(issued, func(a federation.IssuedAddress) *v1.Address {
		return &v1.Address{Address: a.Address, Path: a.Path.String(), Label: a.Label}
	})
	return answered(reply, err)
}

func (s *service) ListPayoutLists(ctx context.Context, _ *connect.Request[v1.ListPayoutListsRequest]) (*connect.Response[v1.ListPayoutListsResponse], error) {
	views, err := s.payoutLists(ctx)
	when := s.blockTimes(ctx)
	return answered(&v1.ListPayoutListsResponse{Lists: protocols.Map(views, func(v federation.RequestView) *v1.PayoutList { return s.payoutList(v, when) })}, err)
}

func (s *service) GetPayoutList(ctx context.Context, req *connect.Request[v1.GetPayoutListRequest]) (*connect.Response[v1.GetPayoutListResponse], error) {
	view, err := s.list(ctx, req.Msg.ListId)
	if err != nil {
		return nil, asError(err)
	}
	var list bitcoin.PayoutList
	if err := s.Daemon.View(ctx, func(_ protocols.Time, core *federation.Core) { list, _ = core.PayoutList(view.List) }); err != nil {
		return nil, asError(err)
	}
	return connect.NewResponse(&v1.GetPayoutListResponse{List: s.payoutList(view, s.blockTimes(ctx)), Payees: s.payees(list.Payees)}), nil
}

func (s *service) payees(all []bitcoin.Payee) (out []*v1.Payee) {
	for _, p := range all {
		address, err := bitcoin.EncodeAddress(s.Network, p.Script)
		if err != nil { // only in a transaction that was made elsewhere
			address = hex.EncodeToString(p.Script)
		}
		out = append(out, &v1.Payee{Address: address, Amount: int64(p.Amount), Label: p.Label})
	}
	return out
}

// blockTimes returns a function that says when the block at a height was made, or nil. All its calls together
// wait at most a second for the Bitcoin node.
func (s *service) blockTimes(ctx context.Context) func(height uint32) *timestamppb.Timestamp {
	end := time.Now().Add(time.Second)
	return func(height uint32) *timestamppb.Timestamp {
		ctx, cancel := context.WithDeadline(ctx, end)
		defer cancel()
		if height == 0 {
			return nil
		}
		if made := s.Daemon.FindBlockTime(ctx, bitcoin.Height(height)); !made.IsZero() {
			return timestamppb.New(made)
		}
		return nil
	}
}

func (s *service) payoutLists(ctx context.Context) (out []federation.RequestView, err error) {
	err = s.Daemon.View(ctx, func(_ protocols.Time, core *federation.Core) { out = core.PayoutLists() })
	return out, err
}

func (s *service) ListRequests(ctx context.Context, _ *connect.Request[v1.ListRequestsRequest]) (*connect.Response[v1.ListRequestsResponse], error) {
	reply := &v1.ListRequestsResponse{}
	err := s.Daemon.View(ctx, func(_ protocols.Time, core *federation.Core) {
		for _, v := range core.Requests() {
			// Up to 100 kB each, for thousands of requests: GetRequest returns them.
			v.Tx, v.Signatures, v.Inputs = nil, nil, nil
			r := s.request(v)
			r.Message = nil
			reply.Requests = append(reply.Requests, r)
		}
	})
	when := s.blockTimes(ctx)
	for _, r := range reply.Requests {
		r.Proposed, r.Confirmed = when(r.Born), when(r.Height)
	}
	return answered(reply, err)
}

func (s *service) GetRequest(ctx context.Context, req *connect.Request[v1.GetRequestRequest]) (*connect.Response[v1.GetRequestResponse], error) {
	var payees []bitcoin.Payee
	r, err := look(ctx, s.Daemon, func(core *federation.Core) (*v1.Request, error) {
		v, err := core.Request(req.Msg.Id)
		payees = v.Payees
		if list, known := core.PayoutList(v.List); known {
			payees = list.Payees
		}
		return s.request(v), err
	})
	if err != nil {
		return nil, asError(err)
	}
	r.Payees = s.payees(payees)
	when := s.blockTimes(ctx)
	r.Proposed, r.Confirmed = when(r.Born), when(r.Height)
	return connect.NewResponse(&v1.GetRequestResponse{Request: r}), nil
}

func (s *service) ListFaults(context.Context, *connect.Request[v1.ListFaultsRequest]) (*connect.Response[v1.ListFaultsResponse], error) {
	return connect.NewResponse(&v1.ListFaultsResponse{Faults: protocols.Map(s.faults(), s.faultCount)}), nil
}

// faults are what members did wrong since the start, by member, then kind.
func (s *service) faults() []daemon.FaultCount {
	faults := s.Daemon.Faults()
	slices.SortFunc(faults, func(a, b daemon.FaultCount) int {
		return cmp.Or(cmp.Compare(s.Charter.Index(a.Culprit), s.Charter.Index(b.Culprit)),
			cmp.Compare(a.Culprit, b.Culprit), cmp.Compare(a.Kind, b.Kind))
	})
	return faults
}

func (s *service) faultCount(f daemon.FaultCount) *v1.FaultCount {
	return &v1.FaultCount{Member: s.member(f.Culprit), Kind: f.Kind, Count: int64(f.Count)}
}
