//go:build legacy

package federation

import (
	"errors"
	"maps"
	"math/rand/v2"
	"testing"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/protocols"
)

// offer has an operator propose to give coins to a friend, without waiting for what follows.
func (w *world) offer(i int, fee int64, coins ...bitcoin.Coin) (RequestID, error) {
	id, e, err := w.cores[i].SignTransaction(w.Now, "main", w.spending(coins, fee, friend), false)
	w.settle(i, e)
	return id, err
}

// wantHeard checks that the log takes a new consent of every member.
func (w *world) wantHeard(t *testing.T) {
	w.Helper()
	id := w.addList(payouts(t, "later", 1, 1_000), 0, 1, 2, 3)
	d := w.cores[0].acting.log.state.Debt([32]byte(id))
	if d == nil || d.Consents(d.Claims[0].Payload) != 4 {
		w.Errorf("the log does not hear all members: %+v", d)
	}
}

// The third version shares a coin with the second, but none with the first. So the first and the third could both confirm.
func TestReplacementOfSomeVersions(t *testing.T) {
	t.Parallel()
	w := treasured(t, 4, 3, friendly)
	x, y := w.cores[0].Coins()[0].Coin, w.cores[0].Coins()[1].Coin
	for i, coins := range [][]bitcoin.Coin{{x}, {x, y}} {
		id, err := w.offer(1, int64(500*(i+1)), coins...)
		w.must(err)
		w.run()
		w.wantState(id, StateSigned)
	}
	if _, err := w.offer(1, 1_500, y); !errors.Is(err, ErrReplacement) {
		t.Errorf("the third version: %v", err)
	}
	w.wantHeard(t)
}

// An operator proposes the third version while the members vote on the second, so its member cannot refuse it yet.
func TestReplacementDuringVote(t *testing.T) {
	t.Parallel()
	w := treasured(t, 4, 3, friendly)
	x, y := w.cores[0].Coins()[0].Coin, w.cores[0].Coins()[1].Coin
	w.signPSBT(1, w.spending([]bitcoin.Coin{x, y}, 500, friend), false)
	_, err := w.offer(1, 1_000, x)
	w.must(err)
	for l := w.cores[1].acting.log; l.draft.state == nil; {
		w.step()
	}
	_, err = w.offer(1, 1_500, y)
	w.must(err)
	w.run()
	w.wantHeard(t)
}

// An operator raises a fee while the members vote on something else. That entry still shows the version before.
func TestReplacementInBusyLog(t *testing.T) {
	t.Parallel()
	w := treasured(t, 4, 3, friendly)
	x := w.cores[0].Coins()[0].Coin
	_, err := w.offer(1, 500, x)
	w.must(err)
	w.run()
	w.add(0, payouts(t, "other", 1, 1_000))
	for l := w.cores[1].acting.log; l.draft.state == nil; {
		w.step()
	}
	id, err := w.offer(1, 1_000, x)
	w.must(err)
	w.Run(5_000)
	if r, err := w.cores[0].Request(id.String()); err != nil || r.State != StateSigned || r.Fee != 1_000 {
		t.Fatalf("it is %s with a fee of %v: %v", r.State, r.Fee, err)
	}
	w.run() // ends only when all are quiet
}

// A member stands behind a version that its proposer has replaced. The others keep to one of the two.
func TestTwoVersionsProposed(t *testing.T) {
	t.Parallel()
	w := treasured(t, 4, 1, friendly)
	first := w.foreignTx(1, 500, friend)
	id := w.signPSBT(1, first, false)
	w.cores[2].payloads[[32]byte(id)].wanted = true // as if both had proposed it at once
	w.mine(nil, 0)
	w.signPSBT(1, w.foreignTx(1, 1_000, friend), false)
	d := w.cores[0].acting.log.state.Debt([32]byte(id))
	if r, err := w.cores[0].Request(id.String()); err != nil || r.Fee != 1_000 || d.Consents(d.Chosen) != 4 {
		t.Errorf("a fee of %v, and %d consents: %v", r.Fee, d.Consents(d.Chosen), err)
	}
}

// Two members stand behind two versions from one block. Which one a third prefers does not depend on which came first.
func TestTwoVersionsInOneBlock(t *testing.T) {
	t.Parallel()
	w := treasured(t, 4, 1, twoAllow)
	x := w.cores[0].Coins()[0].Coin
	id := w.offered(1, 500, x)
	w.cores[2].payloads[[32]byte(id)].wanted = true // as if both had proposed it at once
	w.offered(1, 1_000, x)
	w.allow(3)
	w.kill(3) // its consent keeps the second version in the log
	backup := w.cores[1].wishFor([32]byte(id))
	w.do(1, func(c *Core) (Effects, error) { return c.WithdrawTransaction(w.Now, id) })
	w.Run(5_000)
	backup.verdict = consent // as a restore would
	w.cores[1].changedWishes()
	w.Run(5_000)
	w.allow(0)
	l, versions := w.cores[0].acting.log, w.cores[0].sortedWishes()
	if len(versions) != 2 || !versions[0].verdict.Allow || !versions[1].verdict.Allow {
		t.Fatalf("the third member does not allow two versions: %v", versions)
	}
	if !maps.Equal(l.preferred(versions), l.preferred([]*wish{versions[1], versions[0]})) {
		t.Error("it prefers one by its arrival")
	}
}

// The log stands still while an operator proposes versions.
func TestReplacementInSilentLog(t *testing.T) {
	t.Parallel()
	w := treasured(t, 4, 3, friendly)
	x, y, z := w.cores[0].Coins()[0].Coin, w.cores[0].Coins()[1].Coin, w.cores[0].Coins()[2].Coin
	w.offered(1, 500, x)
	w.kill(2)
	w.kill(3)
	w.offered(1, 1_000, x, y)
	if _, err := w.offer(1, 1_500, y); !errors.Is(err, ErrReplacement) {
		t.Errorf("a third version that could be paid beside the first: %v", err)
	}
	other := w.offered(1, 500, z)
	if _, err := w.offer(1, 1_000, z); !errors.Is(err, ErrProposalWaits) {
		t.Errorf("a replacement of what the log does not hold: %v", err)
	}
	w.addBlock(nil, 0)
	if again := w.offered(1, 500, z); again != other {
		t.Errorf("request %s, and a block later %s", other, again)
	}
}

// offered is offer, and some seconds pass.
func (w *world) offered(i int, fee int64, coins ...bitcoin.Coin) RequestID {
	w.Helper()
	id, err := w.offer(i, fee, coins...)
	w.must(err)
	w.Run(5_000)
	return id
}

// twoAllow has members 1 and 2 pay the friend by rule. allow has another one do so, too.
func twoAllow(i int, cfg *Config) {
	if i == 1 || i == 2 {
		friendly(i, cfg)
	}
}

func (w *world) allow(i int) {
	friendly(i, &w.configs[i])
	w.settle(i, w.cores[i].SetPolicy(w.Now, w.configs[i].Policy))
	w.Run(5_000)
}

// A higher fee does not bring back the consent of a member whose operator took it back, also if the member hears of it late.
func TestWithdrawalCoversReplacement(t *testing.T) {
	t.Parallel()
	for _, away := range []bool{false, true} {
		w := treasured(t, 4, 1, twoAllow)
		x := w.cores[0].Coins()[0].Coin
		id := w.offered(1, 500, x)
		w.do(2, func(c *Core) (Effects, error) { return c.WithdrawTransaction(w.Now, id) })
		w.allow(0)
		if away {
			w.kill(2)
		}
		w.offered(1, 600, x)
		w.offered(1, 700, x)
		if away {
			w.Run(30_000)
			w.start(2)
			w.Run(30_000)
			w.addList(payouts(t, "other", 1, 1_000), 0) // versions that are over go with the next entries
			w.mine(nil, 0)
		}
		if others, own := w.state(1, id), w.state(2, id); others != StateWaiting || own != StateWithdrawn || len(w.cores[2].wishes) != 1 {
			t.Errorf("away %v: it is %s, and %s at the member that withdrew, which holds %d versions", away, others, own, len(w.cores[2].wishes))
		}
	}
}

// The proposer goes back to the first version so soon that the log forgets the second, which a slow member still allows.
func TestBackToFirstVersion(t *testing.T) {
	t.Parallel()
	w := treasured(t, 4, 1, twoAllow)
	x := w.cores[0].Coins()[0].Coin
	id := w.offered(1, 500, x)
	w.mine(nil, 0)
	w.Delay = func(from, to int) protocols.Time {
		if from == 2 && to != 2 {
			return 400
		}
		return 1
	}
	position := w.cores[1].Log().Position
	_, err := w.offer(1, 1_000, x)
	w.must(err)
	for w.cores[1].Log().Position == position {
		w.step()
	}
	w.offered(1, 500, x)
	w.allow(0)
	w.Run(20_000)
	if state := w.state(1, id); state != StateSigned {
		t.Errorf("it is %s", state)
	}
}

// Another member proposes a version that was replaced. The proposer can still raise the fee.
func TestReplacedVersionProposed(t *testing.T) {
	t.Parallel()
	w := treasured(t, 4, 1, friendly)
	x := w.cores[0].Coins()[0].Coin
	id := w.offered(1, 500, x)
	w.offered(1, 1_000, x)
	w.offered(3, 500, x)
	w.offered(1, 1_500, x)
	if r, err := w.cores[0].Request(id.String()); err != nil || r.State != StateSigned || r.Fee != 1_500 {
		t.Errorf("it is %s with a fee of %v: %v", r.State, r.Fee, err)
	}
}

// Whatever operators propose and take back, and whenever, the log goes on hearing their members.
func TestProposalsSilenceNobody(t *testing.T) {
	t.Parallel()
	for seed := range uint64(16) {
		rng := rand.New(rand.NewPCG(seed, 2))
		w := treasured(t, 4, 4, friendly)
		all := w.cores[0].Coins()[:3]
		for turn := range int64(8) {
			var coins []bitcoin.Coin
			for set, i := 1+rng.IntN(7), 0; i < len(all); i++ {
				if set>>i&1 == 1 {
					coins = append(coins, all[i].Coin)
				}
			}
			who := rng.IntN(4) / 3 // as a rule the same one: only it can replace what it proposed
			if id, err := w.offer(who, 400+300*turn, coins...); err == nil && rng.IntN(5) == 0 {
				e, _ := w.cores[who].WithdrawTransaction(w.Now, id)
				w.settle(who, e)
			}
			switch other := rng.IntN(4); rng.IntN(8) {
			case 0:
				w.kill(other)
				w.start(other)
			case 1:
				w.settle(0, w.cores[0].FeeRate(w.Now, bitcoin.PerVByte(1+turn))) // news for the log
			case 2:
				w.add(other, payouts(t, "week 1", 2, 1_000))
			}
			for range rng.IntN(100) {
				w.step()
			}
		}
		w.run()
		if w.wantHeard(t); t.Failed() {
			t.Fatalf("seed %d", seed)
		}
	}
}

// Whichever version a block holds, any operator that proposes it again is told of its request.
func TestMinedVersionRepeated(t *testing.T) {
	t.Parallel()
	w := treasured(t, 4, 1, friendly)
	first, second := w.foreignTx(1, 500, friend), w.foreignTx(1, 1_000, friend)
	id := w.signPSBT(1, first, false)
	tx := w.cores[0].acting.log.payments[w.cores[0].acting.log.state.Live()[0].TxID].signed
	w.signPSBT(1, second, false)
	w.mine(nil, 0, tx)
	for _, depth := range []int{0, 100} {
		w.bury(depth)
		for i := range 2 {
			if again := w.signPSBT(i, first, false); again != id {
				t.Errorf("member %d, %d blocks later: request %s, then %s", i, depth, id, again)
			}
		}
	}
}
