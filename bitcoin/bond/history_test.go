package bond_test

import (
	"crypto/sha256"
	"fmt"
	"slices"
	"testing"

	"github.com/btcsuite/btcd/txscript/v2"
	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/bitcoin/bond"
	"github.com/frostfed/frostfed/crypto/memberkey"
	"github.com/frostfed/frostfed/internal/sim/market"
	"github.com/frostfed/frostfed/internal/sim/moduletest"
	"github.com/frostfed/frostfed/internal/testutil/must"
	"github.com/frostfed/frostfed/protocols/module"
)

const (
	amount bitcoin.Sat = 1_000_000
	fee    bitcoin.Sat = 3000
)

var terms = bond.Terms{
	Amount:       amount,
	EntryFee:     20_000,
	Delay:        20,
	DepositDelay: 30,
	Penalties:    bond.Penalties{Downtime: 500, Fault: 2000, Equivocation: bond.WholeBond},
}

func keysOf(node int) *memberkey.Keys {
	seed := sha256.Sum256([]byte{byte(node)})
	return must.Get(memberkey.Derive(seed[:], 0))
}

func holderOf(node int) bond.Holder {
	key := keysOf(node).Bond.Public()
	return bond.Holder{Name: fmt.Sprint("node", node), Identity: [32]byte{byte(node)}, BondKey: [32]byte(key[1:])}
}

func treasuryKey(committee uint32) bitcoin.PublicKey {
	return bitcoin.PublicKey(moduletest.TreasurySecret(committee).PubKey().SerializeCompressed())
}

// A history simulates a federation of four founders. It holds the treasury's secret keys itself.
type history struct {
	*bond.Federation
	t      testing.TB
	market *market.Market
	last   *bond.State
	proofs []*bond.Proof

	hashTypes map[int]txscript.SigHashType // per-input overrides of SIGHASH_DEFAULT
}

// newHistory returns a history with its first bond transaction.
func newHistory(t testing.TB) *history {
	t.Helper()
	h := &history{
		Federation: &bond.Federation{ID: [32]byte{1}, Network: bitcoin.Regtest, Terms: terms},
		t:          t, market: market.New(market.Config{VerifyScripts: true}),
	}
	d := &bond.Descriptor{Federation: h.ID, Key: treasuryKey(1), Committee: 1}
	for node := range 4 {
		h.Founders = append(h.Founders, keysOf(node).Host.Public())
		d.Members, d.Bonds = append(d.Members, holderOf(node)), append(d.Bonds, h.deposit(node))
	}
	proof := h.confirm(bond.Transaction{Descriptor: d})
	for founder := range 3 {
		signature := must.Get(keysOf(founder).Host.Sign(bond.EndorsementMessage(d.Hash()), [32]byte{}))
		proof.Endorsements = append(proof.Endorsements, bond.Endorsement{Founder: founder, Signature: signature})
	}
	return h
}

// live returns a history in which node 4 joins under a new key, node 3 is slashed, node 2 exits and someone donates.
func live(t testing.TB) *history {
	t.Helper()
	h := newHistory(t)
	h.market.Mine(int(terms.Delay))
	exit := must.Get(bond.NewExit(h.Outputs(h.last)[1+2], market.Script("node2"), bitcoin.PerVByte(2)))
	exitProof := h.include(must.Get(exit.Sign(&keysOf(2).Bond, [32]byte{})))

	next := h.next()
	d := next.Descriptor
	d.Key = treasuryKey(2)
	d.Committee = 2
	d.Members = d.Members[:3]
	d.Refunds = []bond.Refund{{Bond: d.Bonds[3], Offense: bond.Fault}}
	d.Bonds = append(d.Bonds[:2], h.deposit(4))
	donation := h.pay(h.DonationLock(treasuryKey(1)), 7000)
	next.Donations = []bond.Donation{{OutPoint: donation, Value: 7000, Key: treasuryKey(1)}}
	h.confirm(next).Exits = []*bond.Inclusion{exitProof}
	return h
}

func (h *history) pay(lock bond.Lock, value bitcoin.Sat) wire.OutPoint {
	at := h.market.Pay(must.Get(lock.Output()).Script, value)
	h.market.Mine(1)
	return at
}

// deposit pays a node's deposit under the first key, and returns the bond that it becomes.
func (h *history) deposit(node int) bond.Bond {
	holder := holderOf(node)
	key := treasuryKey(1)
	at := h.pay(h.DepositLock(key, holder.BondKey), terms.Deposit())
	return bond.Bond{Holder: holder, Value: amount, Deposit: bond.Deposit{OutPoint: at, Key: key}}
}

// next returns a renewal, whose descriptor the caller may change.
func (h *history) next() bond.Transaction {
	d := must.Get(bond.DecodeDescriptor(h.last.Descriptor.Bytes()))
	d.Number++
	d.Previous = h.last.Descriptor.Hash()
	d.Refunds = nil
	return bond.Transaction{Previous: h.last, Descriptor: d}
}

// sign adds to each input the key-path signature of its treasury key, computed for the given spent outputs.
func (h *history) sign(tx *wire.MsgTx, inputs []bond.UTXO) *wire.MsgTx {
	prevouts := txscript.NewMultiPrevOutFetcher(nil)
	for _, in := range inputs {
		prevouts.AddPrevOut(in.OutPoint, wire.NewTxOut(int64(in.Value), must.Get(in.Lock.Output()).Script))
	}
	hashes := txscript.NewTxSigHashes(tx, prevouts)
	for i, in := range inputs {
		output := must.Get(in.Lock.Output())
		committee := slices.Index([]bitcoin.PublicKey{{}, treasuryKey(1), treasuryKey(2)}, in.Lock.Key)
		message := must.Get(txscript.CalcTaprootSignatureHash(hashes, h.hashTypes[i], tx, i, prevouts))
		item := module.SigningItem{Message: message, Tweaks: output.Tweaks, XOnly: output.XOnly}
		tx.TxIn[i].Witness = wire.TxWitness{moduletest.Sign(moduletest.TreasurySecret(uint32(committee)), item)}
		if h.hashTypes[i] != txscript.SigHashDefault {
			tx.TxIn[i].Witness[0] = append(tx.TxIn[i].Witness[0], byte(h.hashTypes[i]))
		}
	}
	return tx
}

// include mines a transaction in a block with unrelated transactions, and then mines more blocks to confirm it.
func (h *history) include(tx *wire.MsgTx) *bond.Inclusion {
	h.t.Helper()
	for range 3 {
		h.market.Pay(market.Script("third party"), 1000)
	}
	if err := h.market.Submit(tx); err != nil {
		h.t.Fatalf("the mempool rejected %v: %v", tx.TxHash(), err)
	}
	h.market.Mine(1)
	height := h.market.Height()
	h.market.Mine(bond.Confirmations - 1)
	return must.Get(bond.NewInclusion(h.market.BlockAt(height), height, tx.TxIn[0].PreviousOutPoint))
}

func (h *history) build(t bond.Transaction) *wire.MsgTx {
	h.t.Helper()
	tx, _, err := h.NewBuilder().Build(t, 3, fee)
	if err != nil {
		h.t.Fatal(err)
	}
	return tx
}

// confirm builds, signs and mines a bond transaction, and returns its proof.
func (h *history) confirm(t bond.Transaction) *bond.Proof {
	h.t.Helper()
	tx := h.sign(h.build(t), h.Inputs(t))
	if _, weight := h.Measure(t); weight.VBytes() != market.Size(tx) {
		h.t.Errorf("Measure = %d vB, want the %d vB of the signed transaction", weight.VBytes(), market.Size(tx))
	}
	h.last = &bond.State{Descriptor: t.Descriptor, TxID: tx.TxHash(), Reserve: bitcoin.Sat(tx.TxOut[0].Value)}
	h.proofs = append(h.proofs, &bond.Proof{Descriptor: t.Descriptor, Donations: t.Donations, Inclusion: h.include(tx)})
	return h.proofs[len(h.proofs)-1]
}

func (h *history) header(height bitcoin.Height) (wire.BlockHeader, bool) {
	if height > h.market.Height() {
		return wire.BlockHeader{}, false
	}
	return h.market.BlockAt(height).Header, true
}

// copies returns copies of the proofs for a test to modify.
func (h *history) copies() (proofs []*bond.Proof) {
	for _, p := range h.proofs {
		proofs = append(proofs, must.Get(bond.DecodeProof(p.Bytes())))
	}
	return proofs
}
