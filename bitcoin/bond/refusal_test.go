package bond_test

import (
	"math"
	"strings"
	"testing"

	"github.com/btcsuite/btcd/chainhash/v2"
	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/bitcoin/bond"
	"github.com/frostfed/frostfed/internal/sim/market"
	"github.com/frostfed/frostfed/internal/testutil/must"
	"github.com/frostfed/frostfed/internal/testutil/refusal"
)

func TestTermsAndExitsAreRefusedWithTheReason(t *testing.T) {
	check := func(change func(*bond.Terms)) error {
		changed := terms
		change(&changed)
		return changed.Check()
	}

	owner := holderOf(0).BondKey
	lock := (&bond.Federation{Network: bitcoin.Regtest, Terms: terms}).DepositLock(treasuryKey(1), owner)
	exit := func(value bitcoin.Sat, rate bitcoin.SatPerKWU) error {
		return refusal.Of(bond.NewExit(bond.UTXO{Value: value, Lock: lock}, market.Script("owner"), rate))
	}

	refusal.Check(t, refusal.Table{
		{"a small bond", check(func(t *bond.Terms) { t.Amount = bond.MinAmount - 1 }), "bond amount is"},
		{"a huge bond", check(func(t *bond.Terms) { t.Amount = bitcoin.MaxMoney + 1 }), "bond amount is"},
		{"a negative entry fee", check(func(t *bond.Terms) { t.EntryFee = -1 }), "entry fee"},
		{"a huge entry fee", check(func(t *bond.Terms) { t.EntryFee = bitcoin.MaxMoney }), "entry fee"},
		{"a short delay", check(func(t *bond.Terms) { t.Delay = 2 * bond.Confirmations }), "bond delay"},
		{"a short deposit", check(func(t *bond.Terms) { t.DepositDelay = 2*bond.Confirmations + 1 }), "deposit delay"},
		{"a large penalty", check(func(t *bond.Terms) { t.Penalties.Fault = bond.WholeBond + 1 }), "penalty exceeds"},
		{"a leaf without delay", refusal.Of(bond.OwnerLeaf(owner, 0)), "cannot own"},
		{"an invalid owner key", refusal.Of(bond.OwnerLeaf([32]byte{}, 1)), "cannot own"},
		{"a low rate", exit(amount, bitcoin.LowestFeeRate-1), "is not between"},
		{"a high rate", exit(amount, bitcoin.MaxFeeRate+1), "is not between"},
		{"a huge exit", exit(bitcoin.MaxMoney+1, bitcoin.LowestFeeRate), "cannot cover the fee"},
	})
}

// TestBondTxsAreRefusedWithTheReason checks rules bonds-2 and bonds-7.
func TestBondTxsAreRefusedWithTheReason(t *testing.T) {
	h := newHistory(t)
	build := func(next bond.Transaction) error { return refusal.Of(h.NewBuilder().Build(next, 3, fee)) }
	changed := func(change func(*bond.Descriptor)) error {
		next := h.next()
		change(next.Descriptor)
		return build(next)
	}
	donate := func(value bitcoin.Sat, key bitcoin.PublicKey) error {
		next := h.next()
		next.Donations = []bond.Donation{{Value: value, Key: key}}
		return build(next)
	}

	closed := &bond.State{Descriptor: h.next().Descriptor}
	closed.Descriptor.Members = nil
	closed.Descriptor.Bonds = nil
	afterClosing := bond.Transaction{Previous: closed, Descriptor: closed.Descriptor.Renewal()}

	refusal.Check(t, refusal.Table{
		{"a later start", build(bond.Transaction{Descriptor: h.next().Descriptor}), "must have number 0"},
		{"a renewal after the closing", build(afterClosing), "does not follow"},
		{"too many members", changed(func(d *bond.Descriptor) { d.Members = make([]bond.Holder, 129) }), "129 members"},
		{"a huge bond", changed(func(d *bond.Descriptor) { d.Bonds[0].Value = bitcoin.MaxMoney + 1 }), "bond 0 has"},
		{"no name", changed(func(d *bond.Descriptor) { d.Bonds[0].Name = "" }), "invalid name"},
		{"a long name", changed(func(d *bond.Descriptor) { d.Bonds[0].Name = strings.Repeat("a", 33) }),
			"invalid name"},
		{"an unknown offense", changed(func(d *bond.Descriptor) {
			d.Refunds = []bond.Refund{{Bond: d.Bonds[0], Offense: bond.Equivocation + 1}}
			d.Bonds = d.Bonds[1:]
		}), "refund 0"},
		{"a donation without a key", donate(1000, bitcoin.PublicKey{}), "has no treasury key"},
		{"a negative donation", donate(-1, treasuryKey(1)), "has invalid amount -"},
		{"a huge donation", donate(bitcoin.MaxMoney, treasuryKey(1)), "invalid amount " + bitcoin.MaxMoney.String()},
	})
}

// TestBlocksAreRefusedWithTheReason checks rule bonds-7 against a miner, whose headers commit to whatever it likes.
func TestBlocksAreRefusedWithTheReason(t *testing.T) {
	h := newHistory(t)
	genuine := h.proofs[0].Inclusion
	bondTx := h.market.BlockAt(genuine.Height).Transactions[genuine.Index]
	parent := func(a, b [32]byte) chainhash.Hash { return chainhash.DoubleHashH(append(a[:], b[:]...)) }

	// mined modifies the bond transaction or the coinbase, and verifies the proof from a block that commits to both.
	mined := func(change func(coinbase, tx *wire.MsgTx)) error {
		coinbase := wire.NewMsgTx(2)
		tx := bondTx.Copy()
		coinbase.AddTxIn(wire.NewTxIn(&wire.OutPoint{Index: math.MaxUint32}, nil, [][]byte{make([]byte, 32)}))
		change(coinbase, tx)

		commitment := parent(parent([32]byte{}, tx.WitnessHash()), [32]byte{})
		coinbase.AddTxOut(wire.NewTxOut(0, append([]byte{0x6a, 0x24, 0xaa, 0x21, 0xa9, 0xed}, commitment[:]...)))
		block := &wire.MsgBlock{Transactions: []*wire.MsgTx{coinbase, tx}}
		block.Header.MerkleRoot = parent(coinbase.TxHash(), tx.TxHash())
		inclusion, err := bond.NewInclusion(block, 1, bondTx.TxIn[0].PreviousOutPoint)
		if err != nil {
			return err
		}

		proofs := h.copies()
		proofs[0].Inclusion = inclusion
		return refusal.Of(h.Verify(proofs, func(bitcoin.Height) (wire.BlockHeader, bool) { return block.Header, true }))
	}
	must.Succeed(t, "verify the unchanged block", mined(func(_, _ *wire.MsgTx) {}))

	witness := func(elements ...[]byte) error {
		return mined(func(_, tx *wire.MsgTx) { tx.TxIn[0].Witness = elements })
	}
	changed := func(change func(*bond.Proof)) error {
		proofs := h.copies()
		change(proofs[0])
		return refusal.Of(h.Verify(proofs, h.header))
	}
	later := func(at bitcoin.Height) (wire.BlockHeader, bool) { return wire.BlockHeader{}, at > genuine.Height }

	refusal.Check(t, refusal.Table{
		{"another transaction", mined(func(_, tx *wire.MsgTx) { tx.TxIn = tx.TxIn[1:] }), "does not spend"},
		{"a coinbase without input", mined(func(c, _ *wire.MsgTx) { c.TxIn = nil }), "no witnesses"},
		{"a stripped block", mined(func(c, _ *wire.MsgTx) { c.TxIn[0].Witness = nil }), "no witnesses"},
		{"no reserved value", mined(func(c, _ *wire.MsgTx) { c.TxIn[0].Witness[0] = nil }), "no witnesses"},
		{"no coinbase", mined(func(c, _ *wire.MsgTx) { c.TxIn[0].PreviousOutPoint.Index = 0 }), "different block"},
		{"no outputs", mined(func(_, tx *wire.MsgTx) { tx.TxOut = nil }), "no outputs"},
		{"a script path", witness(make([]byte, 64), nil, nil), "not a key-path spend"},
		{"another sighash type", witness(make([]byte, 65)), "not a key-path spend"},
		{"a missing header", refusal.Of(h.Verify(h.proofs, later)), "confirmations"},
		{"too many donations", changed(func(p *bond.Proof) {
			p.Donations = make([]bond.Donation, bond.MaxDonations+1)
		}), "too many donations"},
		{"a large proof", refusal.Of(bond.DecodeProof(make([]byte, bond.MaxProofSize+1))), "larger than"},
	})
}
