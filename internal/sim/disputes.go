package sim

import (
	"fmt"
	"maps"
	"slices"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/base/xslices"
	"github.com/frostfed/frostfed/internal/funds/modules/chainstate"
	"github.com/frostfed/frostfed/internal/funds/pool/poolstate"
	"github.com/frostfed/frostfed/internal/funds/wiring"
	"github.com/frostfed/frostfed/internal/sim/market"
	"github.com/frostfed/frostfed/internal/testutil/must"
	"github.com/frostfed/frostfed/pool"
	"github.com/frostfed/frostfed/protocols/module"
)

// disputedRevision is the revision that a dispute is about: the one that would replace the pool nodes' table.
const disputedRevision = 1

// disputeLimit is the deadline, in fair blocks, for the log to reflect a dispute. It's well below paydayEvery, after
// which a new proposal would hide a yes vote that was never taken back.
const disputeLimit = 5

// A dispute is some operators' claim that a reward's first table has overlooked a miner (spec pool-6).
type dispute struct {
	pool   *miningPool
	reward *reward
	stage  disputeStage
	votes  []*disputeVote

	// first and claimed are the weights of the disputed table and of the correction.
	first, claimed map[string]uint64

	// correctedIn is the log's length once the correction was decided, or 0.
	correctedIn int
}

type disputeStage int

const (
	standing  disputeStage = iota
	withdrawn              // the operators who raised it take their votes back
	upheld                 // all the other operators vote for the correction too
)

// A disputeVote is one honest operator's part in a dispute.
type disputeVote struct {
	node *Node

	// castIn is the log's length when the node accepted the vote. It's 0 until then, and after a restore has erased a
	// vote that the log didn't show yet.
	castIn   int
	isLogged bool

	// isHeeded is true once the log has shown the vote, and no yes vote from the node for the reward's payday.
	isHeeded bool

	// wasRestarted and wasRestored are true if that happened to the node while the vote stood.
	wasRestarted, wasRestored bool
}

// dispute has some operators dispute a new reward, before or just as it matures. The next episodes run into the
// dispute, until it's withdrawn or upheld.
func (s *fundsScenario) dispute() {
	s.streak()
	s.Settle()

	p := s.economy.pool
	r := p.rewards[len(p.rewards)-1-s.intN(2)]
	nodes := filter(s.Members(), func(n *Node) bool { return n.isCorrect() && (n == s.fragile || !s.chance(3)) })
	nodes = nodes[:min(len(nodes), s.Committee().Threshold()-1)] // too few to decide it on their own
	racesPayday := s.chance(3)
	if racesPayday {
		s.Mine(chainstate.FinalDepth)
		s.Run(s.draw(Range{0, 20*s.cfg.Latency.Max + s.cfg.Validators.Max}))
	}

	d := p.dispute(r, nodes)
	s.Run(s.draw(Range{0, pick(s, []Time{10 * s.cfg.Latency.Max, blockInterval})}))
	d.tend()
	for _, n := range nodes {
		if n == s.fragile {
			s.restore()
		} else if n.process != nil && s.chance(2) {
			n.Crash()
			s.After(s.outage(), n.Start)
		}
	}
	if !racesPayday {
		s.Mine(chainstate.FinalDepth)
	}

	outcome := pick(s, []disputeStage{withdrawn, upheld})
	s.After(s.draw(Range{0, pick(s, []Time{4, 4, 2 * paydayEvery}) * blockInterval}), func() { d.end(outcome) })
}

// dispute has the nodes' operators vote to give a tenth of a reward's one-time miner's earnings to someone else.
func (p *miningPool) dispute(r *reward, nodes []*Node) *dispute {
	p.world.logf("the operators of %v dispute the reward %v", nodes, r.outpoint)
	d := &dispute{pool: p, reward: r, first: r.weights, claimed: maps.Clone(r.weights)}
	overlooked := market.Address("overlooked " + r.miner)
	d.claimed[overlooked] = d.claimed[market.Address(r.miner)] / 10
	d.claimed[market.Address(r.miner)] -= d.claimed[overlooked]
	p.miners = append(p.miners, overlooked)
	for _, n := range nodes {
		d.votes = append(d.votes, &disputeVote{node: n})
	}
	r.dispute = d
	d.tend()

	const what = "the log shows the votes that dispute %v, and none of theirs for its payday (pool-6)"
	heeded := p.require(fmt.Sprintf(what, r.outpoint), disputeLimit, func() bool {
		isIgnored := func(v *disputeVote) bool { return !v.isHeeded && d.isOpenAt(v.node) }
		return d.stage != standing || !slices.ContainsFunc(d.votes, isIgnored)
	})
	heeded.ignoresPauses = true

	ends := p.require(fmt.Sprintf("the dispute of %v is over (pool-6)", r.outpoint), confirmationLimit, func() bool {
		return d.stage != standing && !slices.ContainsFunc(p.world.Members(), d.lingersAt)
	})
	ends.isExcused = func() bool { return d.stage == standing }
	return d
}

func (d *dispute) end(outcome disputeStage) {
	d.pool.world.logf("the dispute of %v ends (upheld: %t)", d.reward.outpoint, outcome == upheld)
	d.stage = outcome
	d.tend()
}

// isOpenAt reports whether a running honest member's state still has the disputed table, and could replace it.
func (d *dispute) isOpenAt(n *Node) bool {
	if !n.isCorrect() || n.process == nil || !n.IsMember() {
		return false
	}
	return slices.ContainsFunc(wiring.Of(n.Core).Pool.Rewards(), func(r poolstate.Reward) bool {
		return r.OutPoint == d.reward.outpoint && r.Revision == disputedRevision
	})
}

// lingersAt reports whether a member's state doesn't show the dispute's outcome yet.
func (d *dispute) lingersAt(n *Node) bool {
	return d.isOpenAt(n) && (d.stage == upheld || wiring.Of(n.Core).Pool.HasCorrection(d.reward.outpoint, n.ID))
}

// tend has the operators repeat their commands until the log reflects them. While the dispute stands, they don't repeat
// a vote that the log shows, even if a restore has erased its table.
func (d *dispute) tend() {
	for _, n := range filter(d.pool.world.Members(), d.isOpenAt) {
		v := xslices.Find(d.votes, func(v *disputeVote) bool { return v.node == n })
		switch {
		case d.stage == upheld && v == nil:
			v = &disputeVote{node: n}
			d.votes = append(d.votes, v)
			d.cast(v)
		case v == nil:
			// This operator has no part in it.
		case d.stage == withdrawn:
			n.call(poolstate.Name, func(module.Local) module.Effects {
				wiring.Of(n.Core).PoolReactor.WithdrawCorrection(d.reward.outpoint)
				return module.Effects{}
			})
		case d.stage == upheld || v.castIn == 0:
			d.cast(v)
		default:
			d.watch(v)
		}
	}
}

func (d *dispute) cast(v *disputeVote) {
	w := d.pool.world
	var accounts []pool.Account
	for miner, weight := range d.claimed {
		id := pool.ParseAccount(bitcoin.Regtest, miner)
		accounts = append(accounts, pool.Account{ID: id, Amount: bitcoin.Sat(weight)})
	}

	v.node.call(poolstate.Name, func(module.Local) module.Effects {
		err := wiring.Of(v.node.Core).PoolReactor.Correct(d.reward.outpoint, pool.NewBalanceTable(accounts))
		if err != nil {
			w.failf("pool-6: %v refuses to correct the open reward %v: %v", v.node, d.reward.outpoint, err)
		}
		v.castIn = w.Entries()
		return module.Effects{}
	})
}

// watch notes what the log shows of a standing vote.
func (d *dispute) watch(v *disputeVote) {
	n := v.node
	state := wiring.Of(n.Core).Pool
	v.isLogged = v.isLogged || state.HasCorrection(d.reward.outpoint, n.ID)

	payday, _ := state.ProposedPayday() // Without one, there are no inputs.
	isDisputed := slices.Contains(d.pool.rewardsOf(payday), d.reward)
	votesYes := slices.ContainsFunc(n.local(poolstate.Name).Proposals(), func(p module.OpenProposal) bool {
		return p.ID == payday.Proposal && slices.Contains(p.Yes, n.ID)
	})
	v.isHeeded = v.isHeeded || (v.isLogged && !(isDisputed && votesYes))
}

// disputes returns every dispute there has been. It returns nil on a nil miningPool.
func (p *miningPool) disputes() []*dispute {
	if p == nil {
		return nil
	}
	disputed := filter(p.rewards, func(r *reward) bool { return r.dispute != nil })
	return xslices.Map(disputed, func(r *reward) *dispute { return r.dispute })
}

// isDisputed reports whether enough members dispute a reward to hold up a payday.
func (p *miningPool) isDisputed() bool {
	w := p.world
	return slices.ContainsFunc(p.disputes(), func(d *dispute) bool {
		isWilling := func(n *Node) bool {
			return n.isCorrect() && !slices.ContainsFunc(d.votes, func(v *disputeVote) bool { return v.node == n })
		}
		isStanding := d.stage == standing && !d.reward.wasInPayday
		return isStanding && xslices.Count(w.Members(), isWilling) < w.Committee().Threshold()
	})
}

// saveCorrections stores the operator's standing votes as the process ends. The daemon does so after every batch.
func (n *Node) saveCorrections() {
	e := n.world.economy
	if e == nil || e.pool == nil {
		return
	}

	file := poolstate.EncodeCorrections(wiring.Of(n.Core).PoolReactor.Corrections())
	n.corrections = must.Get(poolstate.DecodeCorrections(file))
	for _, v := range n.disputeVotes() {
		v.wasRestarted = true
	}
}

// loseCorrections erases the operator's standing votes, because backups don't include them.
func (n *Node) loseCorrections() {
	n.corrections = nil
	for _, v := range n.disputeVotes() {
		v.wasRestored = v.isLogged
		if !v.isLogged {
			v.castIn = 0
		}
	}
}

// disputeVotes returns the votes that the node has accepted.
func (n *Node) disputeVotes() []*disputeVote {
	var votes []*disputeVote
	if e := n.world.economy; e != nil {
		for _, d := range e.pool.disputes() {
			votes = append(votes, filter(d.votes, func(v *disputeVote) bool { return v.node == n && v.castIn > 0 })...)
		}
	}
	return votes
}
