package doctor

import (
	"context"
	"fmt"
	"strings"

	"github.com/btcsuite/btcd/chainhash/v2"

	v1 "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/internal/legacy/api"
	"github.com/frostfed/frostfed/internal/legacy/federation"
	"github.com/frostfed/frostfed/internal/legacy/node"
)

// Blocks after which something about a pool's coin is no longer on its way.
const (
	lateOwners = 72      // then members that see different shares try to settle
	lateWill   = 6       // it is signed as soon as the owners are known
	latePayday = 2 * 144 // there is one a day
)

// judgePool looks for miners who wait for something that does not come by itself.
func judgePool(p *v1.GetPoolResponse, tip uint32) (out []Check) {
	const name = "pool"
	for _, c := range p.Coins {
		if c.Outdated {
			out = append(out, warning(name, fmt.Sprintf("block %d paid an old address of the pool; its miners are paid, but later coins there will be lost", c.Height),
				"find the pool node that has it in its configuration; 'frostfed pool address' prints the new one").about(c.Outpoint))
		}
		switch state := federation.PoolState(c.State); {
		case state == federation.PoolUnknown:
			out = append(out, warning(name, fmt.Sprintf("no block of the pool made the coin %s, so nobody is paid from it", c.Outpoint),
				"find out whom it was meant for; then 'frostfed pool accept --shares' names them").about(c.Outpoint))
		case state == federation.PoolOpen && tip > c.Height+lateOwners && len(c.Tables) == 0:
			out = append(out, problem(name, fmt.Sprintf("no pool node knows who worked for block %d, so nobody is paid for it", c.Height),
				"look at the pool nodes; if the block is not theirs, 'frostfed pool accept --shares' says who worked for it").about(c.Outpoint))
		case state == federation.PoolOpen && tip > c.Height+lateOwners:
			out = append(out, problem(name, fmt.Sprintf("members do not agree on who owns the reward of block %d", c.Height),
				"'frostfed pool' shows what they say; look at the pool nodes of those that differ or say nothing").about(c.Outpoint))
		case state == federation.PoolCredited && !c.Will && tip > c.Height+lateWill:
			out = append(out, problem(name, fmt.Sprintf("the coin %s has no last will: if the members vanish, its miners lose it", c.Outpoint),
				"too few members sign: see 'frostfed peers'").about(c.Outpoint))
		case state == federation.PoolCredited && c.Reward && tip > c.Ripe+latePayday:
			out = append(out, warning(name, fmt.Sprintf("no payday spent the reward of block %d for two days", c.Height),
				"either nobody's part is worth the fee, or too few members sign: see 'frostfed peers'").about(c.Outpoint))
		}
	}
	if len(out) == 0 {
		return []Check{ok(name, "%d miners are owed something, and nothing keeps it from them", p.Accounts)}
	}
	return out
}

// poolNode asks this member's own pool node about the newest block. If it is silent, others may credit the miners without
// it, and nobody notices until one more fails.
func (s *subject) poolNode(ctx context.Context) []Check {
	const name = "pool node"
	if s.cfg == nil || s.cfg.Pool.Source == "none" {
		return nil
	}
	tip, err := chainhash.NewHashFromStr(s.status.GetTip().GetHash()) // zero if the daemon does not run
	if err == nil {
		err = node.CheckPool(ctx, *s.cfg, *tip)
	}
	if err != nil {
		return []Check{explained(name, err, "see [pool] in config.toml; 'frostfed pool try BLOCK' asks it again")}
	}
	return []Check{ok(name, "the source %s answers", s.cfg.Pool.Source)}
}

// judgePoolNodes counts the members that can tell who worked for a block: as many as it takes to sign must agree on it.
func judgePoolNodes(members []*v1.MemberStatus, t int) []Check {
	const name = "pool nodes"
	version := ""
	for _, m := range members {
		if m.Self {
			version = m.Version
		}
	}
	var without []string
	for _, m := range members {
		if api.LacksPoolNode(m.Agent, version) {
			without = append(without, memberName(m.Member))
		}
	}
	have := len(members) - len(without)
	seen := fmt.Sprintf("%d of %d members have a node of the pool, and %d must agree on who worked for a block", have, len(members), t)
	const action = "set source in [pool] on these members too: "
	switch {
	case len(members) == 0 || len(without) == 0:
		return nil
	case have < t:
		return []Check{problem(name, seen+": nobody is credited", action+strings.Join(without, ", "))}
	case have == t:
		return []Check{warning(name, seen+": if one of them fails, miners wait", action+strings.Join(without, ", "))}
	}
	return []Check{ok(name, "%s", seen)}
}
