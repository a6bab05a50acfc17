package api

import (
	"context"
	"encoding/hex"
	"fmt"
	"slices"
	"strconv"

	"connectrpc.com/connect"

	v1 "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/hint"
	"github.com/frostfed/frostfed/internal/legacy/federation"
	"github.com/frostfed/frostfed/internal/legacy/federation/treasury"
	"github.com/frostfed/frostfed/internal/poolnode"
	"github.com/frostfed/frostfed/protocols"
)

// Errors of questions about a reward on whose owners members do not agree.
var (
	errReward       = hint.New("a reward is named by TXID:INDEX, or by the height of its block", "'frostfed pool' shows them")
	errNoCoin       = hint.New("the pool has no such coin now", "'frostfed pool' shows those that it has, and 'frostfed pool paydays' what was paid")
	errNoRung       = hint.New("a last will has the versions 1 to 3", "ask for 1: it costs the miners least, and opens first")
	errHeight       = hint.New("the height of a block is a whole number", "write /pool/address?height=932112")
	errRewardAmbig  = hint.New("that block has more than one reward", "name the coin: TXID:INDEX")
	errRewardAgreed = hint.New("the members agree on who owns this reward", "'frostfed pool' shows rewards on which they do not")
	errOwners       = hint.New("no member named a table of owners that begins with these digits", "give the first 4 or more digits that 'frostfed pool' shows")
	errOwnersAmbig  = hint.New("more than one table of owners begins with these digits", "give more digits")
	errMember       = hint.New("no member has that name", "'frostfed peers' shows them")
)

// namedCoins finds coins of the pool by outpoint, or by the height of their block, also if they were paid lately. It
// returns orphaned ones only if no other has that name.
func namedCoins(core *federation.Core, text string) ([]federation.PoolCoin, error) {
	height, heightErr := strconv.ParseUint(text, 10, 32)
	outpoint, err := parseOutPoint(text)
	if heightErr != nil && err != nil {
		return nil, errReward
	}
	view, err := core.Pool()
	other := func(c federation.PoolCoin) bool {
		return c.OutPoint != outpoint && (heightErr != nil || c.Height != bitcoin.Height(height))
	}
	if found := slices.DeleteFunc(append(view.Coins, view.Paid...), other); len(found) > 0 {
		return found, err
	}
	return slices.DeleteFunc(view.Orphaned, other), err
}

// openReward finds a reward without owners.
func openReward(core *federation.Core, text string) (federation.PoolCoin, error) {
	found, err := namedCoins(core, text)
	if err != nil {
		return federation.PoolCoin{}, err
	}
	found = slices.DeleteFunc(found, func(c federation.PoolCoin) bool { return c.State == federation.PoolOrphaned })
	open := slices.DeleteFunc(slices.Clone(found), func(c federation.PoolCoin) bool {
		return c.State != federation.PoolOpen && c.State != federation.PoolUnknown
	})
	if len(found) == 0 {
		return federation.PoolCoin{}, federation.ErrRewardUnknown
	}
	return protocols.Only(open, errRewardAgreed, errRewardAmbig)
}

// ownersNamed finds what a member says about a reward by the first digits of the table's ID.
func ownersNamed(c federation.PoolCoin, prefix string) (treasury.PayloadID, error) {
	var found []treasury.PayloadID
	for _, t := range c.Tables {
		if abbreviates(prefix, hex.EncodeToString(t.Owners[:])) && !slices.Contains(found, t.Owners) {
			found = append(found, t.Owners)
		}
	}
	return protocols.Only(found, errOwners, errOwnersAmbig)
}

func (s *service) AcceptReward(ctx context.Context, req *connect.Request[v1.AcceptRewardRequest]) (*connect.Response[v1.AcceptRewardResponse], error) {
	return answered(&v1.AcceptRewardResponse{}, s.command(ctx, func(_ protocols.Time, core *federation.Core) (federation.Effects, error) {
		reward, err := openReward(core, req.Msg.Outpoint)
		if err != nil {
			return federation.Effects{}, err
		}
		if file := req.Msg.Shares; file != nil {
			window, err := poolnode.Parse(file.Content)
			if err != nil {
				return federation.Effects{}, fmt.Errorf("%s: %w", file.Name, err)
			}
			shares := window.Shares(s.Network)
			if len(shares.Unpayable) > 0 {
				return federation.Effects{}, hint.Add(fmt.Errorf("%s: %w: nobody can pay %.100q on %v", file.Name, bitcoin.ErrAddress, shares.Unpayable[0], s.Network),
					"correct the address, or take its row out: then the others get its part")
			}
			return core.AssignReward(reward.OutPoint, shares)
		}
		owners, err := ownersNamed(reward, req.Msg.Owners)
		if err != nil {
			return federation.Effects{}, err
		}
		return core.AcceptReward(reward.OutPoint, owners)
	}))
}

func (s *service) GetReward(ctx context.Context, req *connect.Request[v1.GetRewardRequest]) (*connect.Response[v1.GetRewardResponse], error) {
	v, err := look(ctx, s.Daemon, func(core *federation.Core) (none federation.PoolCoin, _ error) {
		found, err := namedCoins(core, req.Msg.Outpoint)
		if err != nil {
			return none, err
		}
		return protocols.Only(found, errNoCoin, errRewardAmbig)
	})
	if err != nil {
		return nil, asError(err)
	}
	reply := &v1.GetRewardResponse{Coin: s.poolCoin(v), Missing: int32(v.Missing), Settles: uint32(v.Settles), Silent: protocols.Map(v.Silent, s.member)}
	reply.Coin.Tables = protocols.Map(v.Tables, s.poolTable)
	if v.Owners != (treasury.PayloadID{}) {
		reply.Owners = hex.EncodeToString(v.Owners[:])
	}
	members, err := s.ListMembers(ctx, nil)
	if err != nil {
		return nil, err
	}
	for _, m := range members.Msg.Members {
		silent := func(other *v1.Member) bool { return other.PeerId == m.Member.PeerId }
		if LacksPoolNode(m.Agent, s.Version) && slices.ContainsFunc(reply.Silent, silent) {
			reply.NoPoolNode = append(reply.NoPoolNode, m.Member)
		}
	}
	return connect.NewResponse(reply), nil
}

func (s *service) DiffReward(ctx context.Context, req *connect.Request[v1.DiffRewardRequest]) (*connect.Response[v1.DiffRewardResponse], error) {
	var member *v1.Member
	var reward federation.PoolCoin
	diff, err := look(ctx, s.Daemon, func(core *federation.Core) (none federation.RewardDiff, err error) {
		if reward, err = openReward(core, req.Msg.Outpoint); err != nil {
			return none, err
		}
		for _, m := range core.Members() {
			if member = s.member(m.ID); req.Msg.Member == member.Name || req.Msg.Member == member.PeerId {
				return core.DiffReward(reward.OutPoint, m.ID)
			}
		}
		return none, errMember
	})
	if err != nil {
		return nil, asError(err)
	}
	reply := &v1.DiffRewardResponse{Outpoint: reward.OutPoint.String(), Member: member, Owners: hex.EncodeToString(diff.Owners[:]), Amount: int64(reward.Amount),
		Differs: int64(diff.Differs), Accounts: int32(diff.Miners), Behind: diff.Behind}
	for _, row := range diff.Rows {
		address, err := bitcoin.EncodeAddress(s.Network, []byte(row.Script))
		if err != nil {
			return nil, asError(err)
		}
		reply.Miners = append(reply.Miners, &v1.MinerDiff{Address: address, Own: int64(row.Own), Theirs: int64(row.Theirs), Difference: int64(row.Theirs - row.Own)})
	}
	return connect.NewResponse(reply), nil
}
