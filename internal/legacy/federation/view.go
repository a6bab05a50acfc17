package federation

import (
	"cmp"
	"slices"

	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/legacy/federation/ledger"
	"github.com/frostfed/frostfed/internal/policy"
	"github.com/frostfed/frostfed/protocols"
)

// MemberView describes one member of the current epoch.
type MemberView struct {
	ID        protocols.NodeID
	Name      string
	Self      bool
	Connected bool           // can be reached
	Route     RouteView      // how
	Stalled   bool           // does not acknowledge messages
	LastSeen  protocols.Time // on the driver's clock; 0 is never
	Version   string         // as it says
	Height    bitcoin.Height // of its chain view, as it says
}

// Members lists the members in order of index.
func (c *Core) Members() []MemberView {
	e := c.acting
	out := make([]MemberView, e.n())
	for i, who := range e.scope.Members() {
		id := who.Peer
		v := MemberView{ID: id, Name: who.Name, Self: id == c.cfg.Self}
		if p := c.peers[id]; p != nil {
			v.Route = c.Route(id)
			v.Connected, v.Stalled, v.LastSeen, v.Version, v.Height = p.connected, p.stalled, p.lastSeen, p.version, p.height
		} else {
			v.Version, v.Height = c.cfg.Version, c.height()
		}
		out[i] = v
	}
	return out
}

// Status is this member in short.
type Status struct {
	Self       protocols.NodeID
	N, T       int
	Epoch      uint32 // the current one; 0 without terms
	Connected  int    // members, this one included
	Tip        ledger.BlockID
	ChainReady bool
	Elsewhere  []string // connected members whose nodes follow another chain
	Ahead      []string // those whose nodes have long had more than 12 blocks that this member lacks
	Keys       int      // that may be used
	Open       int      // requests that are not finished
	Log        LogView
}

// Status returns the short view.
func (c *Core) Status() Status {
	s := Status{Self: c.cfg.Self, Epoch: c.acting.number,
		N: c.acting.n(), T: c.acting.t, Tip: c.Tip(), ChainReady: c.chainReady, Log: c.Log()}
	s.Elsewhere, s.Ahead = c.compareChains()
	s.Keys = protocols.Count(c.keys.sorted(), (*key).signs)
	s.Connected = protocols.Count(c.acting.members, func(id protocols.NodeID) bool { return c.peers[id] == nil || c.peers[id].connected })
	open := func(r RequestView) {
		if r.State != StateConfirmed && r.State != StateExpired && r.State != StateWithdrawn && (r.Kind != KindMessage || r.State != StateSigned) {
			s.Open++
		}
	}
	for _, id := range c.debts() {
		if p := c.paid[id]; p == nil || p.settled.Height == 0 { // else it is confirmed, like most
			open(c.debtView(id))
		}
	}
	for _, m := range c.sortedMessages() {
		open(c.messageView(m))
	}
	return s
}

// Coins lists the unspent coins of the chain view, the oldest first.
func (c *Core) Coins() []ledger.Output {
	out := c.tip().Coins()
	slices.SortStableFunc(out, func(a, b ledger.Output) int { return cmp.Compare(a.Height, b.Height) })
	return out
}

// Funds are the coins that the federation holds.
type Funds struct {
	Balance bitcoin.Sat // of all unspent coins
	Bound   bitcoin.Sat // of those that a transaction spends which no block holds yet
}

// Funds returns the sums over the coins of this member's chain view.
func (c *Core) Funds() Funds {
	bound := make(map[wire.OutPoint]bool)
	for l := range c.logs() {
		for _, a := range l.state.Live() {
			for _, in := range a.Inputs {
				bound[in] = true
			}
		}
	}
	var f Funds
	for _, o := range c.tip().Coins() {
		f.Balance += o.Amount
		if bound[o.OutPoint] {
			f.Bound += o.Amount
		}
	}
	return f
}

// view answers the policy's questions about transactions of a key.
type view struct {
	*Core
	key *key
}

func (v *view) Tip() (policy.Tip, bool) {
	tip, ok := v.ledger.Tip()
	return policy.Tip{Height: tip.Height, Synced: v.chainReady}, ok
}

func (v *view) Coin(o wire.OutPoint) (policy.Coin, bool) {
	coin, ok := v.tip().Output(o)
	if !ok || coin.Key != v.key.id {
		return policy.Coin{}, false
	}
	return policy.Coin{Coin: coin.Coin, Script: coin.Script, Confirmed: true, Coinbase: coin.Coinbase, Spent: coin.Spent()}, true
}

func (v *view) Own(script []byte) (bitcoin.Path, bool) {
	w, ok := v.scripts()[string(script)]
	return w.path, ok && w.key == v.key.id
}

func (v *view) NextChange() uint32 {
	return max(v.key.paid[bitcoin.Change], v.key.given[bitcoin.Change])
}

// Tip is the newest block that this member has read.
func (c *Core) Tip() ledger.BlockID { return c.tip().BlockID }
