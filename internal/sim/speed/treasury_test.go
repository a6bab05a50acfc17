package speed

import (
	"fmt"
	"testing"

	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/funds/modules/chainstate"
	"github.com/frostfed/frostfed/internal/funds/modules/policy"
	"github.com/frostfed/frostfed/internal/funds/modules/treasury"
	"github.com/frostfed/frostfed/internal/funds/wiring"
	"github.com/frostfed/frostfed/internal/member/core"
	"github.com/frostfed/frostfed/internal/protocols/replica"
	"github.com/frostfed/frostfed/internal/sim/drivetest"
	"github.com/frostfed/frostfed/internal/sim/market"
	"github.com/frostfed/frostfed/internal/testutil/must"
	"github.com/frostfed/frostfed/protocols"
	"github.com/frostfed/frostfed/protocols/membership"
	"github.com/frostfed/frostfed/protocols/module"
)

// A bank is the Bitcoin network of a federation. A nil bank adds nothing to a charter or a configuration.
type bank struct {
	*market.Market
	broadcast bool // a member has given a valid transaction to its node
}

func (b *bank) modules() []membership.ModuleSpec {
	if b == nil {
		return nil
	}
	height, hash := b.Tip()
	return wiring.BitcoinModules(chainstate.Params{Birthday: height, BirthdayHash: hash, GapLimit: 2})
}

func (b *bank) config() core.Extension {
	if b == nil {
		return nil
	}
	node := b.NewNode()
	node.OnSubmit = func(_ *wire.MsgTx, err error) { b.broadcast = b.broadcast || err == nil }
	return wiring.New(&wiring.BitcoinConfig{Node: node, Poll: second, HasValidator: true})
}

// newTreasury returns an idle federation of n members with an application key and ten bitcoin.
func newTreasury(tb testing.TB, n int) *federation {
	f := start(tb, make([]drivetest.Disk, n), 1, core.Tuning{}, &bank{Market: market.New(market.Config{})})
	f.awaitSetup()
	key, ok := wiring.Of(f.Nodes[0].M.Core).Chain.CurrentKey()
	if !ok {
		tb.Fatalf("no treasury key after setup: %v", f.Nodes[0].M.Waits(f.Now))
	}
	f.treasury.Pay(must.Get(key.Derive(bitcoin.Path{Branch: bitcoin.Receive})).Script, 1_000_000_000)
	f.mine(6)
	return f
}

// mine adds blocks, and waits until all living members have them in their state.
func (f *federation) mine(blocks int) {
	f.treasury.Mine(blocks)
	for _, i := range f.living() {
		f.await("a block", func() bool {
			height, _ := wiring.Of(f.Nodes[i].M.Core).Chain.Tip()
			return height == f.treasury.Height()
		})
	}
	f.rest()
}

// pay has a member request a payout, confirms the transaction, and returns how many round trips passed before it was
// broadcast.
func (f *federation) pay(proposer int) float64 {
	payoutID := fmt.Sprintf("%x", f.unique())
	payees := []bitcoin.Payee{{Script: market.Script(payoutID), Amount: 100_000}}
	list := must.Get(bitcoin.NewPayoutList(bitcoin.Regtest, payoutID, payees))
	proposal := must.Get(treasury.PayoutProposal(list, nil, false))
	f.treasury.broadcast = false
	must.Get(f.operator(proposer).Open(f.Now, treasury.Name, proposal, replica.OpenOptions{}))
	trips := f.await("a payout", func() bool { return f.treasury.broadcast })
	f.rest()
	f.mine(1)
	if got, want := f.treasury.Balance(payees[0].Script), payees[0].Amount; got != want {
		f.Fatalf("the payee has %v after the payout, want %v", got, want)
	}
	return trips
}

func (f *federation) approveSpend(i int, ticket policy.Ticket) {
	m := f.Nodes[i].M
	f.Do(i, must.Get(m.Call(f.Now, policy.Name, func(local module.Local) (module.Effects, error) {
		return wiring.Of(m.Core).Policy.Verdict(local, ticket, policy.Verdict{Vote: policy.Approve}), nil
	})))
}

// nextLeaders returns the f members that lead the next slots.
func (f *federation) nextLeaders() (members []int) {
	leader := f.Index(f.Nodes[0].M.Replica.Status(f.Now).Leader)
	n := len(f.Nodes)
	for i := range protocols.MaxFaulty(n) {
		members = append(members, (leader+i)%n)
	}
	return members
}
