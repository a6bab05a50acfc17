package funds

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"

	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/funds/ledger"
	"github.com/frostfed/frostfed/internal/funds/modules/chainstate"
	"github.com/frostfed/frostfed/internal/funds/modules/wallet"
	"github.com/frostfed/frostfed/internal/member"
	"github.com/frostfed/frostfed/internal/sim/market"
	"github.com/frostfed/frostfed/internal/testutil/level"
	"github.com/frostfed/frostfed/internal/testutil/must"
)

// A booking is what a back end stores under an outpoint.
type booking struct {
	label  string
	amount bitcoin.Sat
}

// A feedModel knows every payment from the Bitcoin network alone, without the ledger.
type feedModel struct {
	*bank
	random    *rand.Rand
	addresses []feedAddress
	payments  map[wire.OutPoint]feedPayment
	committee uint32 // the current one
	retired   uint32 // the last one whose key is retired
}

type feedAddress struct {
	label     string
	script    []byte
	committee uint32
}

type feedPayment struct {
	to         feedAddress
	amount     bitcoin.Sat
	isCoinbase bool
}

// A feedReader is a back end that follows the feed.
type feedReader struct {
	cursor string
	books  map[string]booking

	hasStartedOver bool // whether it has dropped a cursor and kept its books
}

// TestDepositFeedFollowsTheChain checks rule wallet-18. One reader polls after every step, one now and then, one
// starts over each time, and one only polls at the end. Each call goes to a random member.
func TestDepositFeedFollowsTheChain(t *testing.T) {
	for seed := range level.Seeds(level.Pick(2, 4, 60)) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			inBank(t, nil, nil, func(_ *testing.T, b *bank) {
				m := &feedModel{
					bank:      b,
					random:    rand.New(rand.NewPCG(seed, 0)),
					payments:  make(map[wire.OutPoint]feedPayment),
					committee: 1,
				}
				m.run()
			})
		})
	}
}

func (m *feedModel) run() {
	m.mine(10)
	m.reserve()
	newReader := func() *feedReader { return &feedReader{books: make(map[string]booking)} }
	eager, lazy, forgetful, late := newReader(), newReader(), newReader(), newReader()
	forgetful.hasStartedOver = true

	steps := []func(){m.pay, m.pay, m.pay, m.reward, m.reorg, m.reorg, m.bury, m.bury, m.restart}
	for i := range 45 {
		if i == 15 {
			m.rotate()
		} else if i == 30 {
			m.retire()
		}
		steps[m.random.IntN(len(steps))]()
		m.read(eager)
		if m.random.IntN(6) == 0 {
			m.read(lazy)
		}
		forgetful.cursor = ""
		m.read(forgetful)
	}

	m.mine(chainstate.FinalDepth)
	for _, r := range []*feedReader{eager, lazy, forgetful, late} {
		m.read(r)
	}
}

func (m *feedModel) reserve() {
	for _, label := range []string{"ann", "ben"} {
		address := must.Get(m.nodes[0].Wallet().NewAddress(m.context(), "", label))
		script := m.script(address.Text)
		m.addresses = append(m.addresses, feedAddress{label: label, script: script, committee: m.committee})
	}
}

func (m *feedModel) newPayment() feedPayment {
	return feedPayment{to: m.addresses[m.random.IntN(len(m.addresses))], amount: 50_000 + bitcoin.Sat(m.random.IntN(3))}
}

// pay confirms a transaction with up to three deposits, which may be identical.
func (m *feedModel) pay() {
	var payments []feedPayment
	var outputs []*wire.TxOut
	for range 1 + m.random.IntN(3) {
		p := m.newPayment()
		payments = append(payments, p)
		outputs = append(outputs, market.Output(p.to.script, p.amount))
	}
	m.change(func(chain *market.Market) {
		txid := chain.PayMany(outputs...).TxHash()
		for i, p := range payments {
			m.payments[wire.OutPoint{Hash: txid, Index: uint32(i)}] = p
		}
		chain.Mine(1)
	})
}

func (m *feedModel) reward() {
	p := m.newPayment()
	p.isCoinbase = true
	m.change(func(chain *market.Market) {
		tx := chain.MineReward(market.Output(p.to.script, p.amount))
		m.payments[wire.OutPoint{Hash: tx.TxHash()}] = p
	})
}

func (m *feedModel) bury() { m.mine(1 + m.random.IntN(6)) }

// reorg replaces up to nine blocks, and may double-spend one of their deposits. The others can confirm again.
func (m *feedModel) reorg() {
	depth := 1 + m.random.IntN(9)
	m.change(func(chain *market.Market) {
		var rivals []*wire.MsgTx
		for _, outpoint := range slices.SortedFunc(maps.Keys(m.payments), bitcoin.CompareOutPoints) {
			isRemoved := chain.Depth(outpoint.Hash) > 0 && chain.Depth(outpoint.Hash) <= depth
			if isRemoved && !m.payments[outpoint].isCoinbase && len(rivals) == 0 && m.random.IntN(4) == 0 {
				rivals = append(rivals, chain.DoubleSpend(outpoint.Hash))
			}
		}
		must.Do(m.t, chain.Reorg(depth, rivals...))
	})
}

// restart restarts a member, which may have lost its ledger file.
func (m *feedModel) restart() {
	n := m.nodes[3]
	n.stopLoop()
	if m.random.IntN(2) == 0 {
		must.Do(m.t, n.ledger.Truncate(0))
	}
	m.start(3)
	m.pass()
}

func (m *feedModel) rotate() {
	m.each(m.founders, func(ctx context.Context, n *testNode) error { return n.Members().Rotate(ctx, m.committee) })
	m.pass()
	m.committee++
	m.reserve()
}

func (m *feedModel) retire() {
	m.retired++
	m.each(m.founders, func(ctx context.Context, n *testNode) error { return n.Wallet().RetireKey(ctx, m.retired) })
	m.pass()
}

// read applies the feed to r's books, which must then have exactly the payments that are spendable.
func (m *feedModel) read(r *feedReader) {
	t := m.t
	for hasMore := true; hasMore; {
		page := must.Get(m.founders[m.random.IntN(4)].Ledger().PollDeposits(m.context(), r.cursor))
		for _, outpoint := range page.Undo {
			delete(r.books, outpoint)
		}
		for i, row := range slices.Concat(page.Credit, page.Review) {
			if _, ok := r.books[row.Outpoint()]; ok && !r.hasStartedOver {
				t.Fatalf("%s was delivered twice without an undo", row.Outpoint())
			}
			r.books[row.Outpoint()] = booking{row.Label, row.In}

			isRetired := m.payments[*must.Get(wire.NewOutPointFromString(row.Outpoint()))].to.committee <= m.retired
			if isInReview := i >= len(page.Credit); isInReview != isRetired {
				t.Fatalf("%s: in review = %t, want %t", row.Outpoint(), isInReview, isRetired)
			}
		}
		r.cursor = page.Cursor.String()
		hasMore = page.More
	}

	defer m.lock()()
	want := make(map[string]booking)
	for outpoint, p := range m.payments {
		depth := m.market.Depth(outpoint.Hash)
		if depth >= chainstate.FinalDepth || (depth >= chainstate.SafeDepth && !p.isCoinbase) {
			want[outpoint.String()] = booking{p.to.label, p.amount}
		}
	}
	if !maps.Equal(r.books, want) {
		t.Fatalf("at cursor %s, the books are\n%v\nwant\n%v", r.cursor, r.books, want)
	}
}

// The first page ends between the removed deposits and their reversals, so it has nothing to deliver.
func TestDepositFeedContinuesAcrossPages(t *testing.T) {
	inBank(t, nil, nil, func(t *testing.T, b *bank) {
		const count = ledger.MaxPage + 1
		n := b.nodes[0]
		output := market.Output(b.script(must.Get(n.Wallet().NewAddress(b.context(), "", "ann")).Text), 400)
		b.change(func(m *market.Market) {
			m.PayMany(slices.Repeat([]*wire.TxOut{output}, count)...)
			m.Mine(1)
		})
		b.change(func(m *market.Market) { must.Do(t, m.Reorg(1)) })
		b.mine(chainstate.SafeDepth)

		page := must.Get(n.Ledger().PollDeposits(b.context(), ""))
		credits := []int{len(page.Credit)}
		for page.More {
			page = must.Get(n.Ledger().PollDeposits(b.context(), page.Cursor.String()))
			credits = append(credits, len(page.Credit))
		}
		if want := []int{0, 0, count - 3, 3}; !slices.Equal(credits, want) {
			t.Errorf("the pages credit %v deposits, want %v", credits, want)
		}
		page.Cursor.Row++
		if _, err := n.Ledger().PollDeposits(b.context(), page.Cursor.String()); !errors.Is(err, ErrCursorAhead) {
			t.Errorf("PollDeposits past the end = %v, want ErrCursorAhead", err)
		}
	})
}

func TestDepositFeedCreditsACoinbaseOutputOnceItIsSpendable(t *testing.T) {
	inBank(t, nil, nil, func(t *testing.T, b *bank) {
		m := &feedModel{bank: b, random: rand.New(rand.NewPCG(1, 0)), committee: 1}
		m.payments = make(map[wire.OutPoint]feedPayment)
		m.reserve()
		r := &feedReader{books: make(map[string]booking)}

		m.reward()
		m.reward()
		m.pay() // must not wait for them
		m.mine(chainstate.FinalDepth - 4)
		for range 4 {
			m.read(r)
			m.mine(1)
		}
		if len(r.books) != len(m.payments) {
			t.Errorf("the books are %v, want all %d payments", r.books, len(m.payments))
		}
	})
}

// A caller that starts over may have credited a deposit before a reorg, or cleared it from review since.
func TestDepositFeedFromTheStartOnlyUndoesDepositsThatAreGone(t *testing.T) {
	inBank(t, nil, nil, func(t *testing.T, b *bank) {
		gone, back := b.fund(100_000), b.fund(200_000)
		b.change(func(m *market.Market) { must.Do(t, m.Reorg(m.Depth(gone.Hash), m.DoubleSpend(gone.Hash))) })
		b.mine(chainstate.SafeDepth)

		page := must.Get(b.nodes[0].Ledger().PollDeposits(b.context(), ""))
		if !slices.Equal(page.Undo, []string{gone.String()}) {
			t.Errorf("the feed undoes %v, want only %v", page.Undo, gone)
		}
		if len(page.Credit) != 1 || page.Credit[0].Outpoint() != back.String() {
			t.Errorf("the feed credits %+v, want only %v", page.Credit, back)
		}
	})
}

// A member that's cut off could have missed the theft of a deposit.
func TestDepositFeedFailsUntilTheStateIsCurrent(t *testing.T) {
	inBank(t, nil, nil, func(t *testing.T, b *bank) {
		b.fund(100_000)
		dave := b.nodes[3]

		for _, isCut := range []bool{true, false} {
			dave.Set(func() { dave.IsCut, dave.IsMute = isCut, isCut })
			b.pass()

			page, err := dave.Ledger().PollDeposits(b.context(), "")
			if isCut && (len(page.Credit) > 0 || !errors.Is(err, member.ErrNotCurrent)) {
				t.Errorf("while cut off: PollDeposits = %+v, %v; want ErrNotCurrent", page, err)
			}
			if !isCut && (len(page.Credit) != 1 || err != nil) {
				t.Errorf("after reconnecting: PollDeposits = %+v, %v; want the deposit", page, err)
			}
		}
	})
}

// The theft happens while the member is cut off, so it only finds out during the call.
func TestDepositsSeesATheftWhileCatchingUp(t *testing.T) {
	inBank(t, nil, nil, func(t *testing.T, b *bank) {
		utxo := b.fund(100_000)
		dave := b.nodes[3]

		dave.Set(func() { dave.IsCut, dave.IsMute = true, true })
		b.change(func(m *market.Market) {
			theft := m.Spend([]wire.OutPoint{utxo}, market.Output(market.Script("thief"), 99_000))
			must.Get(m.MineBlock(market.Template{Txs: []*wire.MsgTx{theft}}))
		})
		b.pass()

		var call sync.WaitGroup
		call.Go(func() {
			page, err := dave.Ledger().readPage(b.context(), Cursor{}) // PollDeposits would time out first.
			if len(page.Credit) > 0 || !errors.Is(err, wallet.ErrUnrecognizedSpend) {
				t.Errorf("readPage = %+v, %v; want ErrUnrecognizedSpend", page, err)
			}
		})
		b.settle()
		dave.Set(func() { dave.IsCut, dave.IsMute = false, false })
		call.Wait()
	})
}

// An import is posted late, at an old height, and may share its transaction with a deposit that was already delivered.
func TestDepositFeedFollowsImportsThroughReorgs(t *testing.T) {
	inBank(t, nil, nil, func(t *testing.T, b *bank) {
		m := &feedModel{bank: b, random: rand.New(rand.NewPCG(1, 0)), committee: 1}
		m.payments = make(map[wire.OutPoint]feedPayment)
		m.mine(10)
		m.reserve()
		r := &feedReader{books: make(map[string]booking)}

		key := must.Get(queryFunds(b.context(), b.nodes[0].Funds, func(lc loopContext) (bitcoin.Key, error) {
			key, _ := lc.Bitcoin.Chain.CurrentKey()
			return key, nil
		}))
		missed := chainstate.Import{Key: key.PublicKey(), Path: bitcoin.Path{Branch: bitcoin.Receive, Index: 90}}
		unwatched := feedAddress{script: must.Get(key.Derive(missed.Path)).Script, committee: 1}
		b.change(func(chain *market.Market) {
			tx := chain.PayMany(market.Output(m.addresses[0].script, 50_000), market.Output(unwatched.script, 60_000))
			m.payments[wire.OutPoint{Hash: tx.TxHash()}] = feedPayment{to: m.addresses[0], amount: 50_000}
			missed.OutPoint = wire.OutPoint{Hash: tx.TxHash(), Index: 1}
			chain.Mine(chainstate.SafeDepth)
		})
		m.read(r)

		m.pay() // holds back the import, whose row comes later
		b.decide(chainstate.Name, chainstate.ImportProposal([]chainstate.Import{missed}))
		m.read(r)
		m.payments[missed.OutPoint] = feedPayment{to: unwatched, amount: 60_000}
		m.mine(chainstate.SafeDepth)
		m.read(r)

		for range 2 {
			b.change(func(chain *market.Market) { must.Do(t, chain.Reorg(chain.Depth(missed.OutPoint.Hash))) })
			m.read(r)
			m.mine(chainstate.SafeDepth)
			m.read(r)
		}
		if _, ok := r.books[missed.OutPoint.String()]; !ok {
			t.Error("the import wasn't delivered again")
		}
		m.read(&feedReader{books: make(map[string]booking)})
	})
}

// One customer withdraws to another's address, so the treasury pays itself. Its change must not be credited.
func TestDepositFeedCreditsAPayoutToACustomer(t *testing.T) {
	inBank(t, nil, nil, func(t *testing.T, b *bank) {
		m := &feedModel{bank: b, random: rand.New(rand.NewPCG(1, 0)), committee: 1}
		m.reserve()
		m.payments = map[wire.OutPoint]feedPayment{b.fund(500_000): {to: feedAddress{committee: 1}, amount: 500_000}}
		r := &feedReader{books: make(map[string]booking)}

		ben := m.addresses[1]
		payees := []bitcoin.Payee{{Script: ben.script, Amount: 70_000}}
		b.payByAll(must.Get(bitcoin.NewPayoutList(bitcoin.Regtest, "w1", payees)))
		b.mine(chainstate.SafeDepth)
		b.change(func(chain *market.Market) {
			m.payments[chain.Received(ben.script)[0].OutPoint] = feedPayment{to: ben, amount: 70_000}
		})
		m.read(r)

		b.change(func(chain *market.Market) { must.Do(t, chain.Reorg(chainstate.SafeDepth)) })
		m.read(r)
		b.mine(chainstate.SafeDepth)
		m.read(r)
		if len(r.books) != 2 {
			t.Errorf("the books are %v, want the deposit and the payout", r.books)
		}
	})
}

// A database column that's too narrow can cut off a cursor's last digits, which would deliver old rewards again.
func TestTruncatedCursorIsRefused(t *testing.T) {
	l := new(Funds).Ledger()
	want := Cursor{Federation: l.f.info.Federation.String(), Row: 1200, RewardRow: 1100}
	text := want.String()

	if got, err := l.parseCursor(text); got != want || err != nil {
		t.Errorf("parseCursor(%q) = %v, %v; want %v", text, got, err, want)
	}
	for n := 1; n < len(text); n++ {
		if _, err := l.parseCursor(text[:n]); !errors.Is(err, ErrInvalidCursor) {
			t.Errorf("parseCursor(%q) = %v, want ErrInvalidCursor", text[:n], err)
		}
	}
}

// Coinbase outputs are paged separately. Here they fill more than a page, between deposits and a reorg.
func TestDepositFeedPagesThroughCoinbaseOutputs(t *testing.T) {
	inBank(t, nil, nil, func(t *testing.T, b *bank) {
		m := &feedModel{bank: b, random: rand.New(rand.NewPCG(1, 0)), committee: 1}
		m.payments = make(map[wire.OutPoint]feedPayment)
		m.reserve()
		r := &feedReader{books: make(map[string]booking)}

		m.pay()
		p := feedPayment{to: m.addresses[0], amount: 400, isCoinbase: true}
		b.change(func(chain *market.Market) {
			outputs := slices.Repeat([]*wire.TxOut{market.Output(p.to.script, p.amount)}, ledger.MaxPage+1)
			txid := chain.MineReward(outputs...).TxHash()
			for i := range outputs {
				m.payments[wire.OutPoint{Hash: txid, Index: uint32(i)}] = p
			}
		})
		m.pay()
		m.reward()
		m.mine(chainstate.SafeDepth)
		m.read(r)

		b.change(func(chain *market.Market) { must.Do(t, chain.Reorg(chainstate.SafeDepth+2)) })
		m.reward()
		m.read(r)
		m.mine(chainstate.FinalDepth - chainstate.SafeDepth - 6)
		for range 2 {
			m.read(r)
			m.mine(1)
		}
		m.mine(chainstate.FinalDepth)
		m.read(r)
		m.read(&feedReader{books: make(map[string]booking)})
	})
}
