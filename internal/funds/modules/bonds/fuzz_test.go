package bonds_test

import (
	"bytes"
	"math/rand/v2"
	"testing"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/bitcoin/bond"
	"github.com/frostfed/frostfed/internal/funds/modules/bonds"
	"github.com/frostfed/frostfed/internal/sim/moduletest"
	"github.com/frostfed/frostfed/internal/testutil/hoard"
	"github.com/frostfed/frostfed/internal/testutil/level"
	"github.com/frostfed/frostfed/protocols/membership"
)

// newDue returns a federation whose second bond transaction is due but hasn't started, because the nodes are syncing.
func newDue(t testing.TB) *world {
	w := newWorld(t, 2)
	for _, m := range w.Members {
		w.deposit(m)
	}
	w.mine(6)
	w.mine(6)
	w.node.Syncing = true
	w.sync()
	w.Rotate()
	return w
}

func FuzzOperations(f *testing.F) {
	w := newDue(f)
	w.node.Syncing = false
	w.sync()
	f.Add(moduletest.EncodeOps(w.History(bonds.Name)...))
	f.Fuzz(func(t *testing.T, data []byte) { newDue(t).Fuzz(bonds.Name, data) })
}

func TestMutatedOperationsChangeNothingOnError(t *testing.T) {
	w := newBonded(t, 4)
	w.Unchecked = false
	w.apply()
	w.Mutate(bonds.Name, 1, 40)
	w.Mutate(membership.Name, 1, 20)
}

func FuzzRestore(f *testing.F) {
	w := newDue(f)
	f.Add(w.Snapshot(bonds.Name))
	f.Fuzz(func(t *testing.T, raw []byte) {
		m := w.app().bonds
		before := m.Snapshot()
		if m.Restore(raw) != nil {
			raw = before
		}
		if got := m.Snapshot(); !bytes.Equal(got, raw) {
			t.Errorf("snapshot after Restore = %x, want %x", got, raw)
		}
	})
}

func FuzzDecode(f *testing.F) {
	f.Add(testParams().Encode())
	f.Add(append([]byte{0, 20}, make([]byte, 20)...))
	f.Fuzz(func(t *testing.T, raw []byte) {
		if params, err := bonds.DecodeParams(raw); err == nil && !bytes.Equal(params.Encode(), raw) {
			t.Errorf("DecodeParams(%x) = %+v, which encodes differently", raw, params)
		}
		if address, err := bonds.ParseProposal(bitcoin.Regtest, raw); err == nil {
			if again, _ := bonds.CloseProposal(bitcoin.Regtest, address); !bytes.Equal(again, raw) {
				t.Errorf("ParseProposal(%x) = %s, which encodes differently", raw, address)
			}
		}
	})
}

// TestRandomHistoriesVerify checks rules bonds-7 and bonds-12 on random sequences of joins, removals, fee bumps,
// withheld attempts, restarts and reorganizations. In the end every node is bonded or repaid, and nobody is repaid
// twice.
func TestRandomHistoriesVerify(t *testing.T) {
	level.Need(t, level.CI)
	seeds := level.Seeds(level.Pick(1, 1, 8))
	moves := level.Pick(12, 12, 30)
	for seed := range seeds {
		random := rand.New(rand.NewPCG(seed, 1))
		w := newBonded(t, 4, func(p *bonds.Params) {
			p.EntryFee = 500_000
			p.DepositDelay = 2000
		})
		w.Unchecked = seed%8 > 0 || !level.AtLeast(level.Long)

		// A return that miners keep ignoring is bumped up to the ceiling of wallet-13.
		w.maxReturnFee = func(size int64) bitcoin.Sat { return bitcoin.Sat(highestRate * (2*size + 1000)) }

		miner := hoard.New(w.market, random, w.node)
		base := w.market.Height()
		for range moves {
			miner.Keep(w.market.Mempool()...) // for the deposits
			w.act(random, miner, int(w.market.Height()-base))
		}

		for range 6 { // deposits can be reserved by a bond transaction on a lost branch for 100 blocks
			w.mine(25)
			w.mine(6)
		}

		w.verify(len(w.app().bonds.History()))
		for _, m := range w.Members {
			isMember := w.Committee().Has(m.ID)
			isLocked := w.status(m).Stage == bonds.Locked
			refund := w.refunded(m)
			hasDeposit := w.hasUnspentClaim(m, bond.DepositPath)
			want := amount
			if isMember || hasDeposit {
				want = 0
			}
			if isMember != isLocked || refund != want {
				t.Errorf("seed %d: %v is a member: %t, has a bond: %t, a deposit: %t, and refunds of %v",
					seed, m, isMember, isLocked, hasDeposit, refund)
			}
		}
	}
}

// highestRate is the highest market rate that act sets, in sat/vB.
const highestRate = 9

// act makes one random move. A reorganization is at most maxDepth blocks deep.
func (w *world) act(random *rand.Rand, miner *hoard.Hoard, maxDepth int) {
	w.t.Helper()
	m := w.Members[random.IntN(len(w.Members))]
	switch random.IntN(8) {
	case 0:
		if len(w.Members) < 8 {
			w.deposit(w.Admit())
		}
	case 1:
		if w.Committee().Has(m.ID) && len(w.Committee().Members) > 3 {
			w.Remove(m)
		}
	case 2:
		m.Restart()
	case 3:
		w.market.SetFeeRate(bitcoin.PerVByte(2 + random.Int64N(highestRate-1)))
		w.idle(2)
	case 4, 5:
		w.mineAnyAttempt(miner, random.IntN(1+min(maxDepth, 12)))
	default:
		w.mine(1 + random.IntN(8))
	}
}

func (w *world) hasUnspentClaim(m *member, path bitcoin.Path) bool {
	for _, u := range w.claims(m) {
		if utxo, ok := w.market.TXO(u.OutPoint); ok && utxo.SpentAt == 0 && u.Lock.Path == path {
			return true
		}
	}
	return false
}
