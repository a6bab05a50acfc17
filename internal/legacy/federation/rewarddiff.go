package federation

import (
	"cmp"
	"slices"
	"strings"

	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/hint"
	"github.com/frostfed/frostfed/internal/legacy/pool"
	"github.com/frostfed/frostfed/protocols"
)

// RewardDiff says how the table of owners that another member computed for a reward differs from this member's own.
type RewardDiff struct {
	PoolTable             // of the other member
	Miners    int         // in either table
	Rows      []OwnerDiff // miners whose amounts differ: the largest difference first, then by script
}

// OwnerDiff is one miner's part of a reward as two members see it.
type OwnerDiff struct {
	Script      string
	Own, Theirs bitcoin.Sat
}

// Errors of DiffReward, apart from ErrRewardUnknown.
var (
	ErrNoOwnTable = hint.New("this member has no table of its own to compare with: its pool node did not report who worked for the block",
		"ask it with 'frostfed pool try BLOCK', or compare on a member that has a pool node")
	ErrNoTable = hint.New("that member has not yet said who owns this reward",
		"its operator can look: 'frostfed pool try BLOCK' asks the pool node there")
	ErrTableSoon = hint.New("the table of that member has not arrived yet", "try again in a few seconds")
	ErrSameTable = hint.New("that member computed the same table as this one", "'frostfed pool' shows whose tables differ")
)

// DiffReward compares this member's table of owners with another member's. The reward must be open: the members drop
// their own tables when they agree.
func (c *Core) DiffReward(coin wire.OutPoint, member protocols.NodeID) (RewardDiff, error) {
	r := c.rewards[coin]
	if r == nil {
		return RewardDiff{}, ErrRewardUnknown
	}
	own, ok := c.owners(r.owners)
	if !ok {
		return RewardDiff{}, ErrNoOwnTable
	}
	o, _ := c.tip().Output(coin)
	tables := c.standing(o).Tables
	i := slices.IndexFunc(tables, func(t PoolTable) bool { return t.Member == member })
	if i < 0 {
		return RewardDiff{}, ErrNoTable
	}
	if tables[i].Owners == r.owners {
		return RewardDiff{}, ErrSameTable
	}
	theirs, ok := c.owners(tables[i].Owners)
	if !ok {
		return RewardDiff{}, ErrTableSoon
	}
	all := pool.Join(own, theirs)
	out := RewardDiff{PoolTable: tables[i], Miners: len(all)}
	for _, a := range all {
		if row := (OwnerDiff{a.Script, own.Find(a.Script).Amount, theirs.Find(a.Script).Amount}); row.Own != row.Theirs {
			out.Rows = append(out.Rows, row)
		}
	}
	slices.SortFunc(out.Rows, func(a, b OwnerDiff) int {
		return cmp.Or(cmp.Compare(b.size(), a.size()), strings.Compare(a.Script, b.Script))
	})
	return out, nil
}

func (d OwnerDiff) size() bitcoin.Sat { return max(d.Own-d.Theirs, d.Theirs-d.Own) }
