//go:build legacy

package federation

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/btcsuite/btcd/chainhash/v2"
	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/legacy/epoch"
	"github.com/frostfed/frostfed/internal/legacy/federation/ledger"
	"github.com/frostfed/frostfed/internal/legacy/federation/treasury"
	"github.com/frostfed/frostfed/internal/legacy/membership"
)

// balance is what the first member that runs sees at a key.
func (w *club) balance(label string) bitcoin.Sat {
	for _, k := range w.members()[0].core.Keys() {
		if k.Label == label {
			return k.Balance
		}
	}
	return 0
}

// earned are the coins that a member knows, without the 330 sat that a transition brings if it has nothing else.
func (p *person) earned() []ledger.Output {
	return slices.DeleteFunc(p.core.Coins(), func(o ledger.Output) bool { return o.Amount == bitcoin.P2TR.Dust() })
}

// A coin that arrives at an address of an epoch that is over is moved to the next one's
// key before the old shares are erased.
func TestLateCoin(t *testing.T) {
	t.Parallel()
	w := foundedClub(t, 4)
	d := w.address(w.people[0], "epoch-0")
	w.do(w.people[1], func(c *Core) (Effects, error) { return c.Renew(w.Now) })
	w.until("the next epoch is decided", 20, func() bool {
		v, _ := w.people[0].core.Membership()
		return v.Stage >= membership.Sealed
	})
	if _, _, err := w.people[0].core.NewAddress(w.Now, "epoch-0", ""); !errors.Is(err, ErrKeyDying) {
		t.Errorf("an address of an epoch that ends: %v", err)
	}
	w.until("epoch 1 acts", 20, func() bool { return w.acts(1) })
	w.pay(d.Script, 300_000)
	w.until("the coin is at the new key", 10, func() bool { return w.balance("epoch-1") > 290_000 })
	w.until("shares of epoch 0 are gone", 10, func() bool {
		return !slices.ContainsFunc(w.people, func(p *person) bool { return !p.core.gone(0) })
	})
}

// Blocks are so dear that a late coin costs more than it is worth. Members say so at once, and keep the old shares for it until
// the third epoch after. If fees fall before, they move it. If not, it is lost, and they say that, too.
func TestSmallCoinWaitsForLowerFees(t *testing.T) {
	t.Parallel()
	for _, fall := range []bool{true, false} {
		t.Run(fmt.Sprintf("they fall: %v", fall), func(t *testing.T) {
			t.Parallel()
			w := foundedClub(t, 4)
			d := w.address(w.people[0], "epoch-0")
			fees := func(rate bitcoin.SatPerKWU) {
				for _, p := range w.people {
					w.settle(p, p.core.FeeRate(w.Now, rate))
				}
			}
			fees(w.charter.Terms.MaxFeeRate)
			w.renew(1)
			coin := w.pay(d.Script, 1_500)
			w.mine(1)
			for epoch := range uint32(2) {
				w.mine(2 * int(w.charter.Terms.MinEpoch))
				waiting, small := w.people[0].core.WaitingCoins()
				if len(waiting) != 0 || len(small) != 1 || small[0].OutPoint != coin || small[0].Epoch != 0 {
					t.Fatalf("in epoch %d these coins wait: %+v, too small: %+v", epoch+1, waiting, small)
				}
				if epoch == 0 {
					w.renew(2)
				}
			}
			if fall {
				fees(bitcoin.PerVByte(1))
				w.until("shares of epochs 0 and 1 are gone", 30, func() bool { return w.forgotten(0) && w.forgotten(1) })
			} else {
				w.renew(3)
				w.until("shares of epoch 0 are gone", int(w.charter.Terms.Final), func() bool { return w.forgotten(0) })
			}
			for _, p := range w.people {
				lost := p.core.LostCoins()
				if fall && len(lost) == 0 && w.output(coin, w.height()).SpentAt != 0 || !fall && len(lost) == 1 && lost[0].OutPoint == coin && lost[0].Epoch == 0 {
					continue
				}
				t.Errorf("%s: lost coins %+v", p.card.Name, lost)
			}
		})
	}
}

// A stranger that pays to an old address with every block keeps the old shares alive until the third epoch after, and no longer.
func TestLateCoinsWithoutEnd(t *testing.T) {
	if !*full {
		t.Skip("takes long; -full runs it")
	}
	t.Parallel()
	w := foundedClub(t, 4)
	d := w.address(w.people[0], "epoch-0")
	for number := range uint32(3) {
		w.do(w.people[1], func(c *Core) (Effects, error) { return c.Renew(w.Now) })
		w.until("the next epoch acts", 20, func() bool {
			w.pay(d.Script, 1_000)
			return w.acts(number + 1)
		})
	}
	w.until("shares of epoch 0 are gone", int(w.charter.Terms.Final), func() bool { w.pay(d.Script, 1_000); return w.forgotten(0) })
}

// One of five leaves and another is down: a coin that comes late is moved only if the member that left
// helps with the share that it still has.
func TestWhoLeftMovesLateCoins(t *testing.T) {
	t.Parallel()
	w := foundedClub(t, 5)
	d := w.address(w.people[0], "epoch-0")
	leaver := w.people[4]
	w.do(leaver, func(c *Core) (Effects, error) { return c.Leave(w.Now) })
	w.until("epoch 1 acts with four", 40, func() bool { return w.acts(1) && len(w.members()) == 4 })
	w.kill(w.people[1])
	w.pay(d.Script, 300_000)
	w.until("the shares of epoch 0 are gone", 60, func() bool { return w.forgotten(0) })
	if coins := w.people[0].earned(); len(coins) != 1 || coins[0].Amount < 290_000 {
		t.Errorf("coins: %+v", coins)
	}
}

// Two members ask to leave. One does, and is switched off at once: the others can still move a coin that comes late to an old
// address, of seven members also if one of them is away. The second one waits, says why, and leaves with the next transition.
func TestLeaversAreNotNeeded(t *testing.T) {
	t.Parallel()
	for _, n := range []int{5, 7} {
		if n == 7 && !*full {
			continue
		}
		w := foundedClub(t, n)
		d := w.address(w.people[0], "epoch-0")
		asked := w.people[n-2:]
		for _, p := range asked {
			w.do(p, func(c *Core) (Effects, error) { return c.Leave(w.Now) })
		}
		later := 0
		for _, p := range asked {
			v, _ := p.core.Membership()
			if strings.HasPrefix(v.Waits, "a later transition, with which it leaves: no more members may go at once") {
				later++
			} else if !strings.HasPrefix(v.Waits, "the next transition, with which it leaves") {
				t.Errorf("%s waits for %q", p.card.Name, v.Waits)
			}
		}
		if later != 1 {
			t.Errorf("%d of two wait for a later transition", later)
		}
		w.until("epoch 1 acts without one", 40, func() bool { return w.acts(1) && len(w.members()) == n-1 })
		for _, p := range asked {
			if v, _ := p.core.Membership(); v.Role == RoleOutsider {
				w.kill(p)
			}
		}
		if n == 7 {
			w.kill(w.people[1])
		}
		w.pay(d.Script, 300_000)
		w.until("the others move the coin", 6, func() bool { return w.balance("epoch-1") > 290_000 })
		if n == 7 {
			w.start(w.people[1])
			w.run()
		}
		w.until("the other one leaves", 40, func() bool { return w.acts(2) && len(w.members()) == n-2 })
		for _, p := range asked {
			if got := w.refunded(p.id); got != epoch.MinBond {
				t.Errorf("%s: refund of %v", p.card.Name, got)
			}
		}
	}
}

// A member of the epoch that is over proposes to move late coins by transactions that no block
// takes for years. Signed, they would bind the coins until the old shares are gone.
func TestLateCoinIsNoHostage(t *testing.T) {
	t.Parallel()
	w := foundedClub(t, 4)
	d := w.address(w.people[0], "epoch-0")
	w.renew(1)
	w.pay(d.Script, 300_000)
	w.pay(d.Script, 700)
	w.mine(1)
	absent := w.find(w.people[0].core.eraOfEpoch(0).members[(w.height()+1)%4]) // whose turn it would be
	w.kill(absent)
	w.mine(1)
	liar := w.members()[0]
	for name, id := range map[string]RequestID{
		"lock time": w.offerSweep(liar, func(tx *wire.MsgTx) { tx.LockTime = 400_000_000 }, 0),
		"sequence":  w.offerSweep(liar, func(tx *wire.MsgTx) { tx.TxIn[0].Sequence = 65_535 }, 0),
		"dust":      w.offerSweep(liar, func(*wire.MsgTx) {}, 1),
	} {
		w.run()
		for _, p := range w.members()[1:] {
			if r, err := p.core.Request(id.String()); err != nil || r.State != StateRefused {
				t.Errorf("%s: %s, %v", name, r.State, err)
			}
		}
	}
	w.until("an honest member moves the coins", 6, func() bool { return w.balance("epoch-1") > 290_000 })
}

// offerSweep has a member of epoch 0 consent to a transaction that moves some of its late coins,
// whatever its rules say, and show it to the others.
func (w *club) offerSweep(p *person, change func(tx *wire.MsgTx), which ...int) RequestID {
	w.Helper()
	l := p.core.eraOfEpoch(0).log
	k := p.core.bonded.keyMade(l.era.state.Key)
	to, _ := p.core.sweepTo()
	late := p.core.bonded.lateCoins(k)
	var coins []bitcoin.Coin
	var sum bitcoin.Sat
	for _, i := range which {
		if len(late) <= i {
			w.Fatalf("%d late coins", len(late))
		}
		coins, sum = append(coins, late[i]), sum+late[i].Amount
	}
	tx := sweepTx(coins, to.Script)
	tx.TxOut[0].Value = int64(sum - 500)
	change(tx)
	spend, err := bitcoin.NewSpend(k.root, tx, treasury.Among(coins), nobodys)
	w.must(err)
	psbt, err := spend.PSBT(nil)
	w.must(err)
	f := &treasury.Foreign{Key: k.id, Born: l.anchor().Height, PSBT: psbt}
	f, err = treasury.DecodeForeign(f.Encode())
	w.must(err)
	var out Effects
	p.core.payloads[f.ID()] = &payload{kind: fetchTransaction, raw: f.Encode(), foreign: f, wanted: true, kept: true}
	p.core.addWish(&out, &wish{payload: f.ID(), debt: f.Debt(), kind: KindTransaction, opinion: opinion{verdict: consent}})
	p.core.changedWishes()
	w.settle(p, out)
	return RequestID(f.Debt())
}

// Members that see blocks at different times propose at once to move a late coin, at
// different fees, and each approves its own first. Then all approve the others' too: the
// coin does not wait until they may try again.
func TestLateCoinAtOnce(t *testing.T) {
	t.Parallel()
	w := foundedClub(t, 4)
	d := w.address(w.people[0], "epoch-0")
	w.renew(1)
	w.pay(d.Script, 300_000)
	w.mine(1)
	w.kill(w.find(w.people[0].core.eraOfEpoch(0).members[(w.height()+1)%4])) // whose turn it would be
	w.mine(1)
	for i, p := range w.members() {
		w.offerSweep(p, func(tx *wire.MsgTx) { tx.TxOut[0].Value -= int64(i) }, 0)
	}
	w.run()
	w.mine(1)
	if coins := w.members()[0].earned(); len(coins) != 1 || coins[0].Amount < 299_000 || coins[0].Amount == 300_000 {
		t.Errorf("coins: %+v", coins)
	}
}

// Members propose at once to move one late coin, and two. A block holds the first transaction, so that the second can never
// confirm. The other coin is moved at once.
func TestLateCoinBesideAnother(t *testing.T) {
	t.Parallel()
	w := foundedClub(t, 4)
	d := w.address(w.people[0], "epoch-0")
	w.renew(1)
	w.pay(d.Script, 400_000)
	w.pay(d.Script, 300_000)
	w.mine(1)
	w.kill(w.find(w.people[0].core.eraOfEpoch(0).members[(w.height()+1)%4])) // whose turn it would be
	w.mine(1)
	both := 0
	withhold(w, func(s Submit) bool {
		if len(s.Tx.TxIn) != 2 {
			return false
		}
		both++
		return true
	})
	w.offerSweep(w.members()[0], func(*wire.MsgTx) {}, 0)
	w.offerSweep(w.members()[1], func(*wire.MsgTx) {}, 0, 1)
	w.run()
	if both == 0 {
		t.Fatal("nobody signed the second transaction")
	}
	w.until("both coins are at the new key", 4, func() bool { return w.balance("epoch-1") > 690_000 })
}

// Blocks become dear when the transaction that moves a late coin is signed: it is made
// again, at what they cost now.
func TestLateCoinAtHigherFee(t *testing.T) {
	t.Parallel()
	w := foundedClub(t, 4)
	d := w.address(w.people[0], "epoch-0")
	w.renew(1)
	w.pay(d.Script, 300_000)
	var cheap chainhash.Hash
	withhold(w, func(s Submit) bool { // no block takes the first one
		if cheap == (chainhash.Hash{}) {
			cheap = s.TxID
		}
		return s.TxID == cheap
	})
	w.until("the coin is on its way", 4, func() bool { return cheap != chainhash.Hash{} })
	for _, p := range w.people {
		w.settle(p, p.core.FeeRate(w.Now, bitcoin.PerVByte(6)))
	}
	w.until("the coin is at the new key", 3, func() bool { return w.balance("epoch-1") > 290_000 })
}

// Too few members approve a payout before the epoch ends. Its coin is moved before the old
// shares are erased, and the next epoch pays the list.
func TestEpochEndsUnderAPayout(t *testing.T) {
	t.Parallel()
	w := foundedClub(t, 4)
	w.earn(w.people[0], 400_000)
	w.mine(3)
	w.consent(payouts(t, "half approved", 2, 50_000), w.people[:2]...)
	w.do(w.people[1], func(c *Core) (Effects, error) { return c.Renew(w.Now) })
	w.until("shares of epoch 0 are gone", 60, func() bool {
		return w.acts(1) && !slices.ContainsFunc(w.people, func(p *person) bool { return !p.core.gone(0) })
	})
	w.settled(w.people[1], w.payout("half approved", 50_000), StateSigned)
}

// No miner takes a signed payout before the epoch ends. Its coin is moved before the old shares
// are erased, so the next epoch pays the list, and nobody pays it twice.
func TestEpochEndsUnderASignedPayout(t *testing.T) {
	if !*full {
		t.Skip("takes long; -full runs it")
	}
	t.Parallel()
	w := foundedClub(t, 4)
	w.earn(w.people[0], 400_000)
	w.mine(3)
	pays := func(tx *wire.MsgTx) bool {
		return slices.ContainsFunc(tx.TxOut, func(o *wire.TxOut) bool { return o.Value == 50_000 })
	}
	withhold(w, func(s Submit) bool { return pays(s.Tx) })
	id := w.payout("nobody mines it", 50_000)
	w.settled(w.people[1], id, StateSigned)
	w.do(w.people[1], func(c *Core) (Effects, error) { return c.Renew(w.Now) })
	w.until("shares of epoch 0 are gone", 60, func() bool {
		return w.acts(1) && !slices.ContainsFunc(w.people, func(p *person) bool { return !p.core.gone(0) })
	})
	w.after = nil
	w.until("the next epoch pays, once the old payment can never confirm", treasury.Final+12, func() bool { return w.confirmed(id) })
	w.mine(3)
	w.paidOnce("nobody mines it")
}

// An address is good for no longer because its shares still wait for a coin when one more epoch begins.
func TestOldAddressIsNotGoodAgain(t *testing.T) {
	t.Parallel()
	w := foundedClub(t, 4)
	d, core := w.address(w.people[0], "epoch-0"), w.people[0].core
	w.renew(1)
	coin := w.pay(d.Script, 300_000)
	withhold(w, func(s Submit) bool { return spends(s.Tx, coin) })
	good := core.GoodUntil("epoch-0")
	if w.renew(2); core.GoodUntil("epoch-0") != good {
		t.Errorf("good until block %d, and now until %d", good, core.GoodUntil("epoch-0"))
	}
}

// Rewards are mined to an address of the epoch before: in the last block for which it was given out, and in the last
// one in which old shares are there in any case. These stay until both are mature and moved. What comes after they are gone
// is reported, also after a restart.
func TestLateReward(t *testing.T) {
	t.Parallel()
	w := newClub(t, 4, func(terms *membership.Terms) {
		terms.MinEpoch, terms.Refresh, terms.Delay, terms.DepositDelay = 120, 300, 400, 400
	})
	w.found()
	d := w.address(w.people[0], "epoch-0")
	good := int(w.people[0].core.GoodUntil("epoch-0"))
	w.do(w.people[1], func(c *Core) (Effects, error) { return c.Renew(w.Now) })
	w.until("epoch 1 acts", 140, func() bool { return w.acts(1) })
	for w.height() < good-1 {
		w.mine(1)
	}
	_, err := w.chain.Mine(1, d.Script)
	w.must(err)
	w.tell()
	if w.height() != good {
		t.Fatalf("the reward is in block %d, not %d", w.height(), good)
	}
	last := int(w.people[0].core.bonded.since) + int(w.charter.Terms.MinEpoch) - 1
	w.mine(last - 1 - w.height())
	_, err = w.chain.Mine(1, d.Script)
	w.must(err)
	w.tell()
	forgotten := func() bool { return !slices.ContainsFunc(w.people, func(p *person) bool { return !p.core.gone(0) }) }
	w.mine(98)
	if forgotten() {
		t.Fatal("old shares are gone before the reward is mature")
	}
	w.until("old shares are gone", 30, forgotten)
	for _, height := range []int{good, last} {
		if w.output(wire.OutPoint{Hash: w.blocks[height].Transactions[0].TxHash()}, w.height()).SpentAt == 0 {
			t.Errorf("the reward of block %d was not moved", height)
		}
	}
	if lost := w.people[0].core.LostCoins(); len(lost) != 0 {
		t.Errorf("lost: %+v", lost)
	}
	late := w.pay(d.Script, 300_000)
	w.mine(1)
	w.restart(w.people[0])
	for _, p := range w.people {
		if lost := p.core.LostCoins(); len(lost) != 1 || lost[0].OutPoint != late || lost[0].Amount != 300_000 || int(lost[0].Height) != w.height() {
			t.Errorf("%s: lost coins %+v", p.card.Name, lost)
		}
	}
}

// A reward is mined to an address of the epoch before in the last block for which it was given
// out. Yet another epoch follows as early as it can, while blocks are dear: miners take the
// transaction that moves the reward some blocks later. It is not lost.
func TestLateRewardBetweenShortEpochs(t *testing.T) {
	if !*full {
		t.Skip("takes long; -full runs it")
	}
	t.Parallel()
	w := newClub(t, 4, func(terms *membership.Terms) {
		terms.MinEpoch, terms.Refresh, terms.Delay, terms.DepositDelay = 200, 500, 600, 600
	})
	w.found()
	d := w.address(w.people[0], "epoch-0")
	w.do(w.people[1], func(c *Core) (Effects, error) { return c.Renew(w.Now) })
	w.until("epoch 1 acts", 220, func() bool { return w.acts(1) })
	good := int(w.people[0].core.GoodUntil("epoch-0"))
	w.mine(good - 1 - w.height())
	_, err := w.chain.Mine(1, d.Script)
	w.must(err)
	w.tell()
	reward := wire.OutPoint{Hash: w.blocks[good].Transactions[0].TxHash()}

	const wait = 10
	mature := good + membership.CoinbaseMaturity
	withhold(w, func(s Submit) bool { return w.height() < mature+wait && spends(s.Tx, reward) })
	w.do(w.people[1], func(c *Core) (Effects, error) { return c.Renew(w.Now) })
	w.until("epoch 2 acts", 220, func() bool { return w.acts(2) })
	if at := w.output(reward, w.height()).SpentAt; int(at) < mature+wait || len(w.people[0].core.LostCoins()) != 0 {
		t.Errorf("the reward was moved in block %d; lost: %+v", at, w.people[0].core.LostCoins())
	}
}

// No miner takes the transaction that moves a late coin before yet another epoch acts. The old shares stay, also for a small one,
// and the coin goes to the key of that epoch. If it waits for one more, it is lost, and members say so.
func TestLateCoinOutlivesAnotherEpoch(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		value bitcoin.Sat
		last  uint32
	}{{300_000, 2}, {1_000, 2}, {300_000, 3}} {
		t.Run(fmt.Sprintf("%v until epoch %d", c.value, c.last), func(t *testing.T) {
			t.Parallel()
			w := foundedClub(t, 4)
			d := w.address(w.people[0], "epoch-0")
			w.renew(1)
			coin := w.pay(d.Script, c.value)
			withhold(w, func(s Submit) bool { return spends(s.Tx, coin) })
			w.renew(2)
			w.mine(8)
			if waiting, small := w.people[0].core.WaitingCoins(); len(waiting) != 1 || waiting[0].OutPoint != coin || waiting[0].Epoch != 0 || len(small) != 0 {
				t.Fatalf("coins that wait: %+v, too small: %+v", waiting, small)
			}
			if c.last == 3 {
				w.renew(3)
				w.mine(int(w.charter.Terms.Final))
			}
			w.after = nil
			w.until("the shares of epoch 0 are gone", 30, func() bool { return w.forgotten(0) })
			w.until("the shares of epoch 1 are gone", 30, func() bool { return w.forgotten(1) }) // it may have gone there first
			lost := w.people[0].core.LostCoins()
			if c.last == 3 {
				if len(lost) != 1 || lost[0].OutPoint != coin {
					t.Errorf("lost coins: %+v", lost)
				}
			} else if len(lost) != 0 || w.balance("epoch-2") < c.value-500 {
				t.Errorf("epoch 2 has %v; lost: %+v", w.balance("epoch-2"), lost)
			}
		})
	}
}

// A member that joined with epoch 1 has no share of the key before. It watches old addresses all the same. Coins that the others
// move are none of its business; of one that waits it says so, also after a restart.
func TestNewcomerNamesLateCoins(t *testing.T) {
	t.Parallel()
	for _, last := range []uint32{2, 3} {
		t.Run(fmt.Sprintf("until epoch %d", last), func(t *testing.T) {
			t.Parallel()
			w := foundedClub(t, 4)
			d := w.address(w.people[0], "epoch-0")
			p := w.apply(10)
			w.until("epoch 1 acts with five", 40, func() bool { return w.acts(1) && len(w.members()) == 5 })
			quick := w.pay(d.Script, 200_000)
			w.until("the others move a coin", 12, func() bool { return w.output(quick, w.height()).SpentAt != 0 })
			coin := w.pay(d.Script, 300_000)
			withhold(w, func(s Submit) bool { return spends(s.Tx, coin) })
			w.renew(2)
			w.restart(p)
			w.mine(8)
			want := []LostCoin{{OutPoint: coin, Epoch: 0, Amount: 300_000, Height: bitcoin.Height(w.output(coin, w.height()).Height)}}
			if waiting, _ := p.core.WaitingCoins(); !slices.Equal(waiting, want) || len(p.core.LostCoins()) != 0 {
				t.Fatalf("coins that wait: %+v, lost: %+v", waiting, p.core.LostCoins())
			}
			if last == 3 {
				w.renew(3)
				w.mine(int(w.charter.Terms.Final))
			}
			w.after = nil
			w.until("the shares of epoch 0 are gone", 30, func() bool { return w.forgotten(0) })
			if last == 2 {
				want = nil
			}
			if waiting, _ := p.core.WaitingCoins(); len(waiting) != 0 || !slices.Equal(p.core.LostCoins(), want) {
				t.Errorf("in the end coins wait: %+v, lost: %+v", waiting, p.core.LostCoins())
			}
		})
	}
}

// A newcomer sees a coin at an old address. A reorganisation takes it away, and its payer spends the money otherwise. The newcomer does not
// wait for that coin.
func TestNewcomerForgetsUndoneCoin(t *testing.T) {
	t.Parallel()
	w := foundedClub(t, 4)
	d := w.address(w.people[0], "epoch-0")
	p := w.apply(10)
	w.until("epoch 1 acts with five", 40, func() bool { return w.acts(1) && len(w.members()) == 5 })
	w.mine(3)
	purse, before := w.purse[0], w.height()
	w.pay(d.Script, 300_000)
	w.mine(1)
	if coins := p.core.bonded.lost; len(coins) != 1 {
		t.Fatalf("it knows %+v", coins)
	}
	w.take(purse, before)
	if coins := p.core.bonded.lost; len(coins) != 0 {
		t.Errorf("it still waits for %+v", coins)
	}
}

// Shares of epoch 0 and 1 stay until no reorganisation can undo the transaction that moved the last coin of epoch 0, also at a member
// that joined with epoch 1 and has no share of epoch 0. Such a reorganisation comes one block before that, and the coin is moved again.
func TestOldSharesOutliveReorganisation(t *testing.T) {
	t.Parallel()
	w := foundedClub(t, 4)
	d := w.address(w.people[0], "epoch-0")
	w.apply(10)
	w.until("epoch 1 acts with five", 40, func() bool { return w.acts(1) && len(w.members()) == 5 })
	coin := w.pay(d.Script, 300_000)
	withhold(w, func(s Submit) bool { return spends(s.Tx, coin) })
	w.renew(2)
	w.mine(2 * int(w.charter.Terms.MinEpoch))
	w.after = nil
	moved := func() bitcoin.Height { return w.output(coin, w.height()).SpentAt }
	shares := func(when string) {
		t.Helper()
		for _, p := range w.people {
			if p.core.eraOfEpoch(1) == nil || p.core.eraOfEpoch(0) == nil && p.id != 10 {
				t.Fatalf("%s has erased its old shares %s", p.card.Name, when)
			}
		}
	}
	w.until("the coin is moved", 10, func() bool { return moved() != 0 })
	for range w.charter.Terms.Final - 2 {
		w.mine(1)
	}
	shares("before the move is final")
	blocks := w.height() - int(moved()) + 2
	w.must(w.chain.Invalidate(w.blocks[moved()].BlockHash()))
	for range blocks {
		_, err := w.chain.MineTxs(anyone)
		w.must(err)
	}
	w.tell()
	if moved() != 0 {
		t.Fatal("the coin is still moved")
	}
	shares("although the coin is back")
	w.until("the coin is moved again", 10, func() bool { return moved() != 0 })
	w.until("the old shares are gone", 20, func() bool { return w.forgotten(0) && w.forgotten(1) })
}

// Strangers pay to old addresses more often than a newcomer can remember. In whatever order it sees these coins, it remembers the
// same ones: the most valuable.
func TestNewcomerRemembersValuableCoins(t *testing.T) {
	t.Parallel()
	w := foundedClub(t, 4)
	p := w.apply(10)
	w.until("epoch 1 acts with five", 40, func() bool { return w.acts(1) && len(w.members()) == 5 })
	var coins []LostCoin
	for i := range 3 * maxLost {
		coins = append(coins, LostCoin{wire.OutPoint{Index: uint32(i)}, 0, bitcoin.Sat(441 + i*7%(2*maxLost)), bitcoin.Height(w.height())})
	}
	remembered := func() map[wire.OutPoint]strayCoin {
		clear(p.core.bonded.lost)
		for _, coin := range coins {
			p.core.bonded.lose(new(Effects), coin)
		}
		return maps.Clone(p.core.bonded.lost)
	}
	first := remembered()
	slices.SortFunc(coins, func(a, b LostCoin) int { return cmp.Compare(b.Amount, a.Amount) })
	if second := remembered(); len(second) != maxLost || !maps.Equal(first, second) {
		t.Errorf("it remembers %d coins, and %d when they come in another order", len(first), len(second))
	}
	if _, ok := first[coins[0].OutPoint]; !ok {
		t.Error("it forgot the most valuable coin")
	}
}

// One of three leaves with epoch 1, so that the others cannot move a coin of epoch 0 alone, and cannot be reached before epoch 2
// acts. It still has its share then, and helps when it has learnt from proofs which key is the next.
func TestWhoLeftHelpsAnEpochLater(t *testing.T) {
	if !*full {
		t.Skip("takes long; -full runs it")
	}
	// An epoch as short as it may be is over as soon as the next one can be proved to a member that left.
	for name, least := range map[string]func(*membership.Terms) uint16{
		"long epochs":     func(*membership.Terms) uint16 { return 16 },
		"shortest epochs": func(terms *membership.Terms) uint16 { return terms.Final },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			whoLeftHelps(t, func(terms *membership.Terms) { terms.MinEpoch = least(terms) })
		})
	}
}

func whoLeftHelps(t *testing.T, terms func(*membership.Terms)) {
	w := newClub(t, 3, terms)
	w.found()
	epochs := w.past(nil)
	d := w.address(w.people[0], "epoch-0")
	left := w.people[2]
	w.do(left, func(c *Core) (Effects, error) { return c.Leave(w.Now) })
	w.until("epoch 1 acts with two", 60, func() bool { return w.acts(1) && len(w.members()) == 2 })
	epochs = w.past(epochs)
	w.cut[left] = true
	w.connect()
	w.pay(d.Script, 300_000)
	w.renew(2)
	epochs = w.past(epochs)
	w.until("who left is behind", 12, func() bool { return left.core.Behind() })
	clear(w.cut)
	w.connect()
	w.leap(left, epochs)
	w.until("the coin is at the new key", 10, func() bool { return w.balance("epoch-2") > 290_000 })
	w.until("the shares of epoch 0 are gone", 30, func() bool { return w.forgotten(0) })
}

// A member is away while two epochs begin, and is expelled. Without its share the others cannot move a coin that came late to
// its last epoch. It comes back, learns from proofs which key is the newest, and helps.
func TestWhoWasAwayMovesLateCoins(t *testing.T) {
	t.Parallel()
	w := foundedClub(t, 5)
	epochs := w.past(nil)
	d := w.address(w.people[0], "epoch-0")
	away := w.people[4]
	w.kill(away)
	w.until("epoch 1 acts with four", 60, func() bool { return w.acts(1) && len(w.members()) == 4 })
	epochs = w.past(epochs)
	w.kill(w.people[3])
	w.pay(d.Script, 300_000)
	w.renew(2)
	epochs = w.past(epochs)
	w.mine(int(w.charter.Terms.Final))
	w.start(away)
	w.run()
	w.leap(away, epochs)
	w.until("the coin is at the new key", 12, func() bool { return w.balance("epoch-2") > 290_000 })
	w.until("the shares of epoch 0 are gone", 30, func() bool { return w.forgotten(0) && away.erased[0] })
}

// A member that left is restored from an older database, and so casts no vote until the next entry. Without it the log of its
// epoch has no quorum to move a late coin. Its operator must learn that, although that epoch is over.
func TestRestoredLeaverIsAskedToVouch(t *testing.T) {
	t.Parallel()
	w := foundedClub(t, 5)
	d := w.address(w.people[0], "epoch-0")
	left := w.people[4]
	w.do(left, func(c *Core) (Effects, error) { return c.Leave(w.Now) })
	w.until("epoch 1 acts with four", 60, func() bool { return w.acts(1) && len(w.members()) == 4 })
	w.mine(int(w.charter.Terms.Depth))
	w.kill(w.people[3])
	w.kill(left)
	left.cfg.Restored, left.older = true, true
	w.start(left)
	w.run()
	if got := left.core.Abstentions(); got != nil {
		t.Fatalf("there is no coin to move, and its vote is missed in epochs %v", got)
	}
	w.pay(d.Script, 300_000)
	w.mine(8)
	if got := left.core.Abstentions(); !slices.Equal(got, []uint32{0}) || w.balance("epoch-1") > 290_000 || w.people[0].core.Abstentions() != nil {
		t.Fatalf("its vote is missed in epochs %v; the new key has %d sat", got, w.balance("epoch-1"))
	}
	w.do(left, func(c *Core) (Effects, error) { return c.Vouch(w.Now), nil })
	w.until("the coin is at the new key", 12, func() bool { return w.balance("epoch-1") > 290_000 })
	if got := left.core.Abstentions(); got != nil {
		t.Errorf("its vote is still missed in epochs %v", got)
	}
}
