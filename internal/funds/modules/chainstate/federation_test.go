package chainstate_test

import (
	"maps"
	"math/rand/v2"
	"testing"

	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/funds/modules/chainstate"
	"github.com/frostfed/frostfed/internal/modules/keys"
	"github.com/frostfed/frostfed/internal/sim/market"
	"github.com/frostfed/frostfed/internal/sim/moduletest"
	"github.com/frostfed/frostfed/internal/sim/standin"
	"github.com/frostfed/frostfed/internal/testutil/level"
	"github.com/frostfed/frostfed/internal/testutil/recording"
	"github.com/frostfed/frostfed/protocols"
	"github.com/frostfed/frostfed/protocols/module"
)

func init() {
	chainstate.NewStandIns = func(live *[]keys.Key, chain *chainstate.Module) (ring, user module.Module) {
		return standin.Keys{Live: live}, standin.NewChainUser(chain)
	}
}

type app struct {
	state   *chainstate.Module
	reactor *chainstate.Reactor
	node    *market.Node
}

// TestEveryMemberHasTheMarketsUTXOsThroughForksAndHandovers checks rule chain-1 with real blocks and a separate state
// for each member. One member's Bitcoin node lags, is down, or invents payments.
func TestEveryMemberHasTheMarketsUTXOsThroughForksAndHandovers(t *testing.T) {
	level.Need(t, level.CI)
	t.Run("normal sizes", func(t *testing.T) { followAtRandom(t, rand.New(rand.NewPCG(1, 2))) })
	t.Run("small sizes", func(t *testing.T) {
		chainstate.ShrinkObservations(t)
		followAtRandom(t, rand.New(rand.NewPCG(2, 2)))
	})
}

func followAtRandom(t *testing.T, random *rand.Rand) {
	bitcoins := market.New(market.Config{})
	var params chainstate.Params
	params.Birthday, params.BirthdayHash = bitcoins.Tip()
	cfg := moduletest.Config{Recording: recording.Setup{Name: "chainstate", Params: [][]byte{params.Encode()}}}
	c := moduletest.New(t, cfg, func(base *moduletest.Base) (*app, []module.Instance) {
		a := &app{state: chainstate.New(base.Keys, bitcoin.Regtest, params), node: bitcoins.NewNode()}
		a.state.WatchBranch("treasury", bitcoin.Receive, 1)
		a.reactor = chainstate.NewReactor(a.state, chainstate.ReactorConfig{Node: a.node, Poll: protocols.Never})
		return a, []module.Instance{{Module: a.state, Reactor: a.reactor}}
	})

	var scripts [][]byte
	addAddress := func() {
		key, _ := c.Members[1].App.state.CurrentKey()
		derived, err := key.Derive(bitcoin.Path{Branch: bitcoin.Receive})
		if err != nil {
			t.Fatal(err)
		}
		scripts = append(scripts, derived.Script)
	}
	addAddress()

	victim := random.IntN(len(c.Members))
	for step := range 40 {
		faulty := c.Members[victim].App.node
		faulty.Lag = random.IntN(2)
		faulty.Down = random.IntN(4) == 0
		faulty.Tamper = nil
		if random.IntN(3) == 0 {
			faulty.Tamper = func(b *wire.MsgBlock) { b.Transactions[0].AddTxOut(market.Output(scripts[0], 12_000)) }
		}

		switch {
		case step%15 == 14:
			c.Admit()
			addAddress()
		case step > 5 && random.IntN(4) == 0:
			if err := bitcoins.Reorg(1 + random.IntN(4)); err != nil {
				t.Fatal(err)
			}
		default:
			bitcoins.Pay(scripts[random.IntN(len(scripts))], bitcoin.Sat(1000+step))
			bitcoins.Mine(1 + random.IntN(3))
		}
		for _, m := range c.Members {
			m.App.reactor.Wake()
		}
		c.Settle()

		want := make(map[wire.OutPoint]bitcoin.Sat)
		for _, script := range scripts {
			for _, utxo := range bitcoins.Received(script) {
				want[utxo.OutPoint] = utxo.Value
			}
		}
		for i, m := range c.Members {
			got := make(map[wire.OutPoint]bitcoin.Sat)
			for output := range m.App.state.Unspent("treasury") {
				got[output.OutPoint] = output.Value
			}
			if !maps.Equal(got, want) {
				t.Fatalf("step %d: member %d has the UTXOs %v, want %v", step, i, got, want)
			}
			if i != victim && !m.App.reactor.AtTip() {
				t.Fatalf("step %d: honest member %d is not at its node's tip", step, i)
			}
		}
	}
	c.Mutate(chainstate.Name, 1, 200)
}
