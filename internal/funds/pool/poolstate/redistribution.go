package poolstate

import (
	"slices"

	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/pool"
	"github.com/frostfed/frostfed/protocols/module"
)

// A redistribution records the work left out of a table that this member computed from its pool node's weights. It only
// describes the reward while that table is in effect (spec pool-7).
type redistribution struct {
	reward      wire.OutPoint
	table       module.Hash
	portions    pool.Redistribution
	isAnnounced bool
}

func (q tableQuery) newRedistribution(table module.Hash, split pool.Split) *redistribution {
	return &redistribution{reward: q.reward.outPoint, table: table, portions: split.Redistributed}
}

// keepRedistribution replaces the record for d's reward. It does nothing if d is nil.
func (r *Reactor) keepRedistribution(d *redistribution) {
	if d == nil {
		return
	}
	isReplaced := func(old *redistribution) bool { return old.reward == d.reward }
	r.redistributions = append(slices.DeleteFunc(r.redistributions, isReplaced), d)
	r.numRedistributions++
}

// announceRedistributions emits an event for each table that has taken effect and leaves out some work. It also drops
// the records of rewards that the module has forgotten.
func (r *Reactor) announceRedistributions(out *module.Effects) {
	var kept []*redistribution
	for _, d := range r.redistributions {
		w, ok := r.state.reward(d.reward)
		if !ok {
			continue
		}
		kept = append(kept, d)

		if w.table == d.table && !d.isAnnounced && d.portions != (pool.Redistribution{}) {
			d.isAnnounced = true
			out.Out = append(out.Out, Redistributed{Reward: d.reward, Height: w.height, Portions: d.portions})
		}
	}
	r.redistributions = kept
}
