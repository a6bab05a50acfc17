package funds

import (
	"context"
	"errors"
	"log/slog"
	"reflect"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/btcsuite/btcd/chainhash/v2"
	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/bitcoin/bond"
	"github.com/frostfed/frostfed/internal/base/xslices"
	"github.com/frostfed/frostfed/internal/funds/ledger"
	"github.com/frostfed/frostfed/internal/funds/modules/bonds"
	"github.com/frostfed/frostfed/internal/funds/modules/chainstate"
	"github.com/frostfed/frostfed/internal/funds/modules/policy"
	"github.com/frostfed/frostfed/internal/funds/modules/treasury"
	"github.com/frostfed/frostfed/internal/funds/modules/wallet"
	"github.com/frostfed/frostfed/internal/funds/pool/poolstate"
	"github.com/frostfed/frostfed/internal/funds/wiring"
	"github.com/frostfed/frostfed/internal/member"
	"github.com/frostfed/frostfed/internal/member/archive"
	"github.com/frostfed/frostfed/internal/member/core"
	"github.com/frostfed/frostfed/internal/sim/market"
	"github.com/frostfed/frostfed/internal/testutil/level"
	"github.com/frostfed/frostfed/internal/testutil/must"
	"github.com/frostfed/frostfed/p2p"
	"github.com/frostfed/frostfed/pool"
	"github.com/frostfed/frostfed/protocols"
	"github.com/frostfed/frostfed/protocols/membership"
)

// A bank is a federation that holds bitcoin. It also acts as every member's Bitcoin node and public directory.
type bank struct {
	*federation
	founders []*testNode

	mu      sync.Mutex // guards the fields below
	market  *market.Market
	node    *market.Node
	newTips []chan struct{}
}

// inBank is inFederation with bitcoin. The members' nodes are never polled, so they depend on Funds.newTips.
func inBank(t *testing.T, modules []membership.ModuleSpec, configure func(*nodeConfig), test func(*testing.T, *bank)) {
	b := &bank{market: market.New(market.Config{})}
	b.node = b.market.NewNode()
	_, genesis := b.market.Tip()
	modules = append(wiring.BitcoinModules(chainstate.Params{BirthdayHash: genesis, GapLimit: 20}), modules...)

	inFederation(t, modules, func(cfg *nodeConfig) {
		newTips := make(chan struct{}, 1)
		b.newTips = append(b.newTips, newTips)
		cfg.newTips = newTips
		cfg.wiring = &wiring.BitcoinConfig{Node: b, Poll: protocols.Never}
		cfg.wiring.Pool = wiring.PoolConfig{Publisher: b, PublishDelay: 1}
		if configure != nil {
			configure(cfg)
		}
	}, func(t *testing.T, f *federation) {
		b.federation = f
		b.founders = f.nodes[:4]
		b.settle()
		test(t, b)
	})
}

func (b *bank) lock() (unlock func()) {
	b.mu.Lock()
	return b.mu.Unlock
}

func (b *bank) Status() (chainstate.NodeStatus, error) {
	defer b.lock()()
	return b.node.Status()
}

func (b *bank) BlockHash(height bitcoin.Height) (chainhash.Hash, error) {
	defer b.lock()()
	return b.node.BlockHash(height)
}

func (b *bank) Block(hash chainhash.Hash) (*wire.MsgBlock, error) {
	defer b.lock()()
	return b.node.Block(hash)
}

func (b *bank) Unspent(op wire.OutPoint) (chainstate.UTXO, bool, error) {
	defer b.lock()()
	return b.node.Unspent(op)
}

func (b *bank) Submit(tx *wire.MsgTx) error {
	defer b.lock()()
	return b.node.Submit(tx)
}

func (b *bank) Publish([]pool.File) error { return nil }
func (b *bank) Has(string) (bool, error)  { return true, nil }
func (b *bank) Retain([]string)           {}

// settle gives the members time to finish any pending work.
func (b *bank) settle() {
	<-time.After(15 * time.Second)
	synctest.Wait()
}

// change modifies the chain and lets the members react.
func (b *bank) change(f func(m *market.Market)) {
	b.settle()
	unlock := b.lock()
	f(b.market)
	unlock()
	for _, newTips := range b.newTips {
		select {
		case newTips <- struct{}{}:
		default:
		}
	}
	b.settle()
}

func (b *bank) mine(blocks int) { b.change(func(m *market.Market) { m.Mine(blocks) }) }

func (b *bank) script(address string) []byte {
	script, err := bitcoin.ParseAddress(bitcoin.Regtest, address)
	must.Do(b.t, err)
	return script
}

// fund pays an amount to a new address, and mines until it can be spent.
func (b *bank) fund(amount bitcoin.Sat) (utxo wire.OutPoint) {
	address, err := b.nodes[0].Wallet().NewAddress(b.context(), "", "")
	must.Do(b.t, err)
	b.change(func(m *market.Market) {
		utxo = m.Pay(b.script(address.Text), amount)
		m.Mine(chainstate.SafeDepth)
	})
	return utxo
}

func (b *bank) list(id string, amount bitcoin.Sat) bitcoin.PayoutList {
	payees := []bitcoin.Payee{{Script: market.Script("payee"), Amount: amount}}
	list, err := bitcoin.NewPayoutList(bitcoin.Regtest, id, payees)
	must.Do(b.t, err)
	return list
}

func (b *bank) payByAll(list bitcoin.PayoutList) {
	b.t.Helper()
	b.each(b.founders, func(ctx context.Context, n *testNode) error {
		_, err := n.Payouts().Pay(ctx, list, nil, false)
		return err
	})
}

// startPay calls Pay in the background and lets the members react.
func (b *bank) startPay(n *testNode, list bitcoin.PayoutList) <-chan error {
	ctx := b.context()
	result := make(chan error, 1)
	go func() {
		_, err := n.Payouts().Pay(ctx, list, nil, false)
		result <- err
	}()
	b.settle()
	return result
}

// decide has three members approve a proposal, as operators do through the API.
func (b *bank) decide(moduleName string, proposal []byte) {
	b.t.Helper()
	id := b.open(b.nodes[0], moduleName, proposal)
	b.settle()
	b.each(b.founders[:3], func(ctx context.Context, n *testNode) error { return n.approveNumber(ctx, id) })
	b.settle()
}

// refusal returns the error that a member gives for refusing to open a proposal.
func (b *bank) refusal(moduleName string, proposal []byte) error {
	change := member.Change{Module: moduleName, Body: proposal}
	_, err := b.nodes[0].Proposals().OpenOnce(b.context(), member.Opening{RequestID: "refused", Change: change})
	return err
}

func (b *bank) wantPayout(id string, state treasury.State, payeeHas bitcoin.Sat) Payout {
	b.t.Helper()
	p, err := b.nodes[1].Payouts().Payout(b.context(), id)
	defer b.lock()()
	if got := b.market.Balance(market.Script("payee")); err != nil || p.State != state || got != payeeHas {
		b.t.Fatalf("payout %q = %+v, %v, and the payee has %v; want it %v, and %v",
			id, p, err, got, state, payeeHas)
	}
	return p
}

func (b *bank) wantWait(n *testNode, reason string) {
	b.t.Helper()
	status, err := n.Status(b.context())
	if err != nil || !slices.ContainsFunc(status.Waits, func(w member.Wait) bool { return w.Reason == reason }) {
		b.t.Fatalf("waits of %s = %+v, %v; want the reason %s", n.Card.Name, status.Waits, err, reason)
	}
}

func (b *bank) openProposals() []archive.Proposal {
	all, err := b.nodes[0].allProposals(b.context())
	must.Do(b.t, err)
	return slices.DeleteFunc(all, func(p archive.Proposal) bool { return p.Outcome != archive.Open })
}

// wantBalancedLedger checks that a node's ledger adds up to its balances, and returns the ledger.
func (b *bank) wantBalancedLedger(n *testNode) []LedgerRow {
	b.t.Helper()
	page, err := n.Ledger().Rows(b.context(), LedgerQuery{})
	must.Do(b.t, err)
	balance, err := n.Wallet().Balance(b.context())
	must.Do(b.t, err)
	for _, row := range page.Items {
		balance.Accounts[row.Account] -= row.Net()
	}
	for account, difference := range balance.Accounts {
		if difference != 0 {
			b.t.Errorf("the ledger of %s is off by %v in %s: %+v", n.Card.Name, difference, account, page.Items)
		}
	}
	return page.Items
}

func withDailyLimit(cfg *nodeConfig) { cfg.wiring.Limits.Daily = 150_000 }

func TestConcurrentPayCallsDoNotSplitTheDailyLimit(t *testing.T) {
	inBank(t, nil, func(cfg *nodeConfig) {
		withDailyLimit(cfg)
		cfg.wiring.HasValidator = true
		// Each validator is fastest for its own member's proposal, which then exhausts that member's limit.
		cfg.cfg.SpendValidator = func(_ context.Context, _ policy.Validate, by string, _ Info) policy.Verdict {
			if by != cfg.Name {
				<-time.After(time.Second)
			}
			return policy.Verdict{Vote: policy.Approve}
		}
	}, func(t *testing.T, b *bank) {
		b.fund(1_000_000)
		b.payByAll(b.list("rent", 100_000))
		b.mine(1)
		b.wantPayout("rent", treasury.Confirmed, 100_000)
		if open := b.openProposals(); len(open) > 0 {
			t.Errorf("open proposals = %+v, want no duplicate left", open)
		}
	})
}

func TestPayDoesNotOverrideLimits(t *testing.T) {
	inBank(t, nil, withDailyLimit, func(t *testing.T, b *bank) {
		b.payByAll(b.list("first", 100_000))
		var results []<-chan error
		for _, n := range b.founders {
			results = append(results, b.startPay(n, b.list("second", 100_000)))
		}
		b.wantWait(b.nodes[0], policy.WaitDailyLimit)
		if limits, err := b.nodes[0].Policy().Limits(b.context()); err != nil || limits.Used != 100_000 {
			t.Errorf("Limits = %+v, %v; want the first payout used", limits, err)
		}

		b.each(b.founders[:3], func(ctx context.Context, n *testNode) error {
			return n.Policy().SetLimits(ctx, Limits{Daily: 200_000})
		})
		for _, result := range results {
			must.Do(t, <-result)
		}
		b.wantPayout("second", treasury.Queued, 0)
	})
}

func TestPauseSurvivesARestartAndHoldsBackAPayout(t *testing.T) {
	inBank(t, nil, nil, func(t *testing.T, b *bank) {
		b.fund(1_000_000)
		b.each(b.founders[2:], func(ctx context.Context, n *testNode) error { return n.Pause(ctx, "audit") })
		b.nodes[3].stopLoop()
		b.start(3)
		var results []<-chan error
		for _, n := range b.founders {
			results = append(results, b.startPay(n, b.list("rent", 100_000)))
		}
		b.wantWait(b.nodes[3], policy.WaitHeld)
		status, err := b.nodes[0].Status(b.context())
		paused := xslices.Count(status.Members, func(p member.Peer) bool { return p.Paused })
		if err != nil || paused != 2 {
			t.Errorf("Status shows %d paused members and the error %v, want 2", paused, err)
		}

		must.Do(t, b.nodes[3].Resume(b.context()))
		for _, result := range results {
			must.Do(t, <-result)
		}
		b.mine(1)
		b.wantPayout("rent", treasury.Confirmed, 100_000)
	})
}

func TestCanceledPayoutIsNeverPaid(t *testing.T) {
	inBank(t, nil, nil, func(t *testing.T, b *bank) {
		b.payByAll(b.list("rent", 100_000))
		b.wantWait(b.nodes[0], treasury.WaitFunds)
		cancel, err := treasury.CancelProposal("rent")
		must.Do(t, err)
		b.each(b.founders[:3], func(ctx context.Context, n *testNode) error {
			return n.member.Proposals().Decide(ctx, treasury.Name, cancel)
		})
		must.Do(t, b.nodes[3].member.Proposals().Decide(b.context(), treasury.Name, cancel)) // after the decision
		b.fund(1_000_000)
		b.mine(1)
		b.wantPayout("rent", treasury.Canceled, 0)
		_, err = b.nodes[0].Payouts().Pay(b.context(), b.list("rent", 100_000), nil, false)
		if !errors.Is(err, treasury.ErrCanceled) {
			t.Errorf("Pay after Cancel = %v, want ErrCanceled", err)
		}
	})
}

func TestPayoutReservesItsUTXOUntilItConfirms(t *testing.T) {
	inBank(t, nil, nil, func(t *testing.T, b *bank) {
		b.fund(101_000)
		utxo := b.fund(500_000)
		b.each(b.founders, func(ctx context.Context, n *testNode) error {
			_, err := n.Payouts().Pay(ctx, b.list("rent", 100_000), nil, false)
			return err
		})

		payment := b.wantPayout("rent", treasury.Paying, 0).Parts[0].Payment
		var after wire.OutPoint
		for _, wantMore := range []bool{true, false} {
			page, err := b.nodes[0].Wallet().UTXOs(b.context(), treasury.Name, after, 1)
			if err != nil || len(page.Items) != 1 {
				t.Fatalf("UTXOs after %v = %+v, %v; want one", after, page, err)
			}
			got := page.Items[0]
			if page.More != wantMore || got.OutPoint == after {
				t.Fatalf("UTXOs after %v = %+v, want the next of two", after, page)
			}
			if isHeld := got.Payment == payment; isHeld != (got.OutPoint == utxo) {
				t.Fatalf("the payment holds %v = %t, want it to hold only %v", got.OutPoint, isHeld, utxo)
			}
			after = got.OutPoint
		}

		b.mine(1)
		b.wantPayout("rent", treasury.Confirmed, 100_000)
	})
}

func TestAddressBeyondTheGapLimitIsImportedOrWatched(t *testing.T) {
	inBank(t, nil, nil, func(t *testing.T, b *bank) {
		var key bitcoin.Key
		must.Do(t, b.nodes[0].await(b.context(), func(lc loopContext) (bool, error) {
			key, _ = lc.Bitcoin.Chain.CurrentKey()
			return true, nil
		}))
		pay := func(index uint32) chainstate.Import {
			i := chainstate.Import{Key: key.PublicKey(), Path: bitcoin.Path{Branch: bitcoin.Receive, Index: index}}
			derived, err := key.Derive(i.Path)
			must.Do(t, err)
			b.change(func(m *market.Market) {
				i.OutPoint = m.Pay(derived.Script, 100_000)
				m.Mine(1)
			})
			return i
		}

		missed := pay(30)
		absent := missed
		absent.OutPoint.Index = 99
		b.decide(chainstate.Name, chainstate.ImportProposal([]chainstate.Import{missed, absent}))
		if rows := b.wantBalancedLedger(b.nodes[2]); len(rows) != 1 {
			t.Errorf("ledger after the import = %+v, want only the output that exists", rows)
		}

		watch, err := treasury.WatchProposal(treasury.Quota{GapLimit: 40, Unpaid: 1000})
		must.Do(t, err)
		b.decide(treasury.Name, watch)
		pay(35)
		if rows := b.wantBalancedLedger(b.nodes[2]); len(rows) != 2 {
			t.Errorf("ledger = %+v, want both payments", rows)
		}
	})
}

func TestOperatorsResumeAfterAnUnrecognizedSpend(t *testing.T) {
	inBank(t, nil, nil, func(t *testing.T, b *bank) {
		utxo := b.fund(500_000)
		var theft *wire.MsgTx
		b.change(func(m *market.Market) {
			theft = m.Spend([]wire.OutPoint{utxo}, market.Output(market.Script("thief"), 499_000))
			_, err := m.MineBlock(market.Template{Txs: []*wire.MsgTx{theft}})
			must.Do(t, err)
		})
		b.wantWait(b.nodes[0], wallet.WaitUnrecognizedSpend)
		var unrelated member.Wait
		timeout := b.nodes[0].Explain(context.DeadlineExceeded, unrelated)
		if !strings.Contains(timeout.Error(), wallet.ErrUnrecognizedSpend.Error()) {
			b.t.Errorf("an unrelated timeout is %q, want it to mention the theft", timeout)
		}
		wantNoAddress := func(when string) {
			_, err := b.nodes[0].Wallet().NewAddress(b.context(), "", "shop")
			if !errors.Is(err, wallet.ErrUnrecognizedSpend) {
				t.Errorf("NewAddress %s = %v, want %v", when, err, wallet.ErrUnrecognizedSpend)
			}
		}
		wantNoAddress("after the theft")
		b.each(b.founders, func(ctx context.Context, n *testNode) error { return n.Members().Rotate(ctx, 1) })
		b.pass()
		wantNoAddress("under the next key, which the stolen seeds also control")

		if err := b.refusal(wallet.Name, wallet.ResumeProposal(chainhash.Hash{1})); !errors.Is(err, wallet.ErrStale) {
			t.Errorf("Resume after another transaction = %v, want ErrStale", err)
		}
		b.each(b.founders, func(ctx context.Context, n *testNode) error { return n.Wallet().RetireKey(ctx, 1) })
		b.decide(wallet.Name, wallet.ResumeProposal(theft.TxHash()))
		if status, err := b.nodes[0].Wallet().ChainStatus(b.context()); err != nil || status.Held != nil {
			t.Errorf("ChainStatus after Resume = %+v, %v; want nothing held", status, err)
		}
		_, err := b.nodes[0].Wallet().NewAddress(b.context(), "", "shop")
		must.Do(t, err)
		b.wantBalancedLedger(b.nodes[0])
	})
}

func TestAbandonedPaymentIsPaidFromOtherUTXOs(t *testing.T) {
	level.Need(t, level.CI)
	inBank(t, nil, nil, func(t *testing.T, b *bank) {
		utxo := b.fund(500_000)
		b.payByAll(b.list("rent", 100_000))
		payment := b.wantPayout("rent", treasury.Paying, 0).Parts[0].Payment
		b.change(func(m *market.Market) { must.Do(t, m.Reorg(chainstate.SafeDepth, m.DoubleSpend(utxo.Hash))) })
		b.fund(400_000)
		b.wantWait(b.nodes[0], wallet.WaitReorganized)

		if err := b.refusal(wallet.Name, wallet.AbandonProposal(payment+1)); err == nil {
			t.Error("Abandon of a payment that hasn't started succeeded, want an error")
		}
		b.decide(wallet.Name, wallet.AbandonProposal(payment))
		b.mine(1)
		b.wantPayout("rent", treasury.Confirmed, 100_000)
		b.wantBalancedLedger(b.nodes[0])
	})
}

// TestLedgerIsTheSameAfterASnapshotAndAfterItsLoss checks rules wallet-22 and wallet-23.
func TestLedgerIsTheSameAfterASnapshotAndAfterItsLoss(t *testing.T) {
	inBank(t, nil, func(cfg *nodeConfig) { cfg.Core.Tuning = core.Tuning{KeepEntries: 4, KeepTime: 1} },
		func(t *testing.T, b *bank) {
			b.fund(100_000)

			b.nodes[3].stopLoop()
			for _, n := range b.founders[:3] {
				n.Incoming <- p2p.PeerDown{ID: b.nodes[3].Card.NodeID()}
			}
			for range 6 {
				b.fund(200_000)
			}
			for len(b.nodes[3].Incoming) > 0 {
				<-b.nodes[3].Incoming
			}

			b.start(3)
			b.pass()
			b.fund(300_000)
			n := b.nodes[3]
			want := b.wantBalancedLedger(b.nodes[0])
			if got := b.wantBalancedLedger(n); len(got) != 8 || !reflect.DeepEqual(got, want) {
				t.Errorf("ledger after a snapshot = %+v, want the 8 rows %+v", got, want)
			}

			must.Do(t, n.ledger.Truncate(0))
			n.Set(func() { n.IsMute = true })
			_, err := n.Ledger().Rows(b.context(), LedgerQuery{WaitTimeout: time.Second})
			b.wantWait(n, ledger.WaitRows)
			if !errors.Is(err, ledger.ErrIncomplete) {
				t.Errorf("Rows without peers = %v, want ErrIncomplete", err)
			}

			n.Set(func() { n.IsMute = false })
			if got := b.wantBalancedLedger(n); !reflect.DeepEqual(got, want) {
				t.Errorf("ledger after the loss of its file = %+v, want %+v", got, want)
			}
		})
}

// TestOnlyRefundAddressOwnerIsAskedToDeposit checks rule bonds-13.
func TestOnlyRefundAddressOwnerIsAskedToDeposit(t *testing.T) {
	modules := []membership.ModuleSpec{{Name: bonds.Name, Version: 1, Params: bonds.DefaultParams(1_000_000).Encode()}}
	var first sync.Once
	correct := func(cfg *nodeConfig) { first.Do(func() { cfg.refund = "corrected" }) }
	inBank(t, modules, correct, func(t *testing.T, b *bank) {
		b.wantWait(b.nodes[0], WaitRefundAddress)
		for i, n := range b.founders {
			address, _, err := n.Bonds().DepositAddress(b.context())
			if errors.Is(err, bonds.ErrRefundAddress) != (i == 0) || (address == "") != (i == 0) {
				t.Errorf("DepositAddress of node %d = %q, %v; want ErrRefundAddress only at node 0", i, address, err)
			}
			status, err := n.Bonds().Status(b.context())
			must.Do(t, err)
			for _, s := range status.Nodes {
				if want := i != 0 && s.ID == n.Card.NodeID(); (s.DepositAddress != "") != want {
					t.Errorf("node %d shows the address %q for %s; want one: %t", i, s.DepositAddress, s.Name, want)
				}
			}
		}
	})
}

func TestOutsiderVerifiesTheProofOfTheFirstBondTx(t *testing.T) {
	level.Need(t, level.CI)
	terms := bonds.DefaultParams(1_000_000)
	inBank(t, []membership.ModuleSpec{{Name: bonds.Name, Version: 1, Params: terms.Encode()}}, nil,
		func(t *testing.T, b *bank) {
			b.wantWait(b.nodes[0], bonds.WaitDeposit)
			var deposits []*wire.TxOut
			for _, n := range b.founders {
				address, amount, err := n.Bonds().DepositAddress(b.context())
				must.Do(t, err)
				deposits = append(deposits, market.Output(b.script(address), amount))
			}
			b.change(func(m *market.Market) { m.PayMany(deposits...) })
			b.mine(bond.Confirmations)
			_, _, err := b.nodes[0].Bonds().ProvenTransaction(b.context(), 0)
			if !errors.Is(err, ErrUnknownBondTransaction) {
				t.Errorf("ProvenTransaction before the bond transaction is deep = %v, want ErrUnknownBondTransaction",
					err)
			}
			b.mine(bond.Confirmations)

			_, proof, err := b.nodes[0].Bonds().ProvenTransaction(b.context(), 0)
			must.Do(t, err)
			federation, err := bonds.FederationOf(b.charter)
			must.Do(t, err)
			history, err := federation.Verify([]*bond.Proof{proof}, func(h bitcoin.Height) (wire.BlockHeader, bool) {
				defer b.lock()()
				if h > b.market.Height() {
					return wire.BlockHeader{}, false
				}
				return b.market.BlockAt(h).Header, true
			})
			if err != nil || len(history[0].Joined) != 4 {
				t.Errorf("Verify = %+v, %v; want four bonds", history, err)
			}
			b.wantBalancedLedger(b.nodes[1])
		})
}

func TestOperatorsGiveARewardItsBalanceTable(t *testing.T) {
	spec := membership.ModuleSpec{Name: poolstate.Name, Version: 1, Params: poolstate.DefaultParams().Encode()}
	inBank(t, []membership.ModuleSpec{spec}, nil,
		func(t *testing.T, b *bank) {
			address, err := b.nodes[0].Pool().Address(b.context())
			must.Do(t, err)
			b.change(func(m *market.Market) { m.MineReward(market.Output(b.script(address), 1_000_000)) })
			rewards, err := b.nodes[0].Pool().Rewards(b.context())
			if err != nil || len(rewards) != 1 || rewards[0].Revision != 0 {
				t.Fatalf("Rewards = %+v, %v; want one reward without a table", rewards, err)
			}

			allTo := func(miner string) pool.BalanceTable {
				id := pool.ScriptAccount(market.Script(miner))
				return pool.NewBalanceTable([]pool.Account{{ID: id, Amount: 1_000_000}})
			}
			reward := rewards[0].OutPoint
			ctx := b.context()
			must.Do(t, b.nodes[3].Pool().Correct(ctx, reward, allTo("mallory")))
			for i, wantRevision := range []int{0, 0, 1} { // Only the last voter waits for the decision.
				must.Do(t, b.nodes[i].Pool().Correct(ctx, reward, allTo("ann")))
				if rewards, err = b.nodes[i].Pool().Rewards(ctx); err != nil || rewards[0].Revision != wantRevision {
					t.Fatalf("Rewards after vote %d = %+v, %v; want revision %d", i, rewards, err, wantRevision)
				}
			}

			b.settle()
			must.Do(t, b.nodes[3].Pool().Correct(ctx, reward, allTo("ann"))) // after the decision
			balance := must.Get(b.nodes[3].Pool().View(ctx)).Balances.Of(allTo("ann")[0].ID)
			if balance.Provisional != 1_000_000 {
				t.Errorf("ann's balance = %+v, want the whole reward", balance)
			}

			// The others decide while a vote is in flight. That vote must not count against the new table.
			late := b.nodes[3]
			result := make(chan error, 1)
			late.Set(func() { late.IsMute = true })
			ctx = b.context()
			go func() { result <- late.Pool().Correct(ctx, reward, allTo("mallory")) }()
			synctest.Wait()
			for _, n := range b.nodes[:3] {
				must.Do(t, n.Pool().Correct(ctx, reward, allTo("ben")))
			}

			late.Set(func() { late.IsMute = false })
			if err := <-result; !errors.Is(err, ErrOtherBalanceTable) {
				t.Fatalf("Correct = %v, want ErrOtherBalanceTable", err)
			}
			b.settle()
			rewards, err = late.Pool().Rewards(b.context())
			if err != nil || rewards[0].Revision != 2 || len(rewards[0].Reports) != 0 {
				t.Errorf("Rewards = %+v, %v; want revision 2 and no vote for another", rewards, err)
			}
		})
}

func TestPanicInALookupFailsOnlyThatCall(t *testing.T) {
	f := &Funds{log: slog.New(slog.DiscardHandler), wiring: new(wiring.BitcoinConfig)}
	_, err := callNode(t.Context(), f, func(chainstate.Node) (int, error) { panic("a bug") })
	if err == nil || !strings.Contains(err.Error(), "a bug") {
		t.Errorf("callNode = %v, want an error that reports the panic", err)
	}
}

// TestReplacedCorrectionIsSaved checks rule pool-6: a restart must not bring back the operator's earlier table.
func TestReplacedCorrectionIsSaved(t *testing.T) {
	spec := membership.ModuleSpec{Name: poolstate.Name, Version: 1, Params: poolstate.DefaultParams().Encode()}
	inBank(t, []membership.ModuleSpec{spec}, nil, func(t *testing.T, b *bank) {
		n := b.nodes[0]
		address := must.Get(n.Pool().Address(b.context()))
		b.change(func(m *market.Market) { m.MineReward(market.Output(b.script(address), 1_000_000)) })
		reward := must.Get(n.Pool().Rewards(b.context()))[0].OutPoint

		for _, miner := range []string{"mallory", "ann"} {
			account := pool.Account{ID: pool.ScriptAccount(market.Script(miner)), Amount: 1_000_000}
			must.Do(t, n.Pool().Correct(b.context(), reward, pool.NewBalanceTable([]pool.Account{account})))

			saved := poolstate.EncodeCorrections(must.Get(loadCorrections(n.dir.CorrectionsPath())))
			if !strings.Contains(string(saved), string(account.ID)) {
				t.Errorf("the saved corrections don't pay %s", miner)
			}
		}
	})
}
