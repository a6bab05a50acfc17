package bond_test

import (
	"bytes"
	"fmt"
	"testing"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/bitcoin/bond"
	"github.com/frostfed/frostfed/internal/sim/market"
	"github.com/frostfed/frostfed/internal/testutil/must"
)

// TestScriptsNeverChange pins one output of each kind. Funds at a script are lost if its derivation changes.
func TestScriptsNeverChange(t *testing.T) {
	f := &bond.Federation{ID: [32]byte{1}, Network: bitcoin.Regtest, Terms: terms}
	b := bond.Bond{Holder: holderOf(0), Admission: 2, Value: amount, Deposit: bond.Deposit{Key: treasuryKey(1)}}
	d := &bond.Descriptor{
		Federation: f.ID,
		Number:     3,
		Previous:   [32]byte{4},
		Key:        treasuryKey(2),
		Committee:  5,
		Members:    []bond.Holder{holderOf(1)},
		Bonds:      []bond.Bond{b},
		Refunds:    []bond.Refund{{Bond: b, Offense: bond.Fault}},
	}

	locks := []bond.Lock{f.DepositLock(d.Key, b.BondKey), f.DonationLock(d.Key)}
	for _, output := range f.Outputs(&bond.State{Descriptor: d}) {
		locks = append(locks, output.Lock)
	}

	got := fmt.Sprintf("endorsement %x\n", bond.EndorsementMessage(d.Hash()))
	for i, name := range []string{"deposit", "donation", "state", "bond", "refund"} {
		got += fmt.Sprintln(name, must.Get(locks[i].Output()).Address)
	}

	const want = `endorsement e550d19a59cf654863b567664db98c7a1d01d12a9df002300303bc35f18c4950
deposit bcrt1p5j9dveg07zmh2exwel7egdt497wjhcracxlk43399h9duk0qpfss5tckgw
donation bcrt1psqfqfkptflypm05yr3n8y4fhg2e8f78d6hw850kv8chvv5zu8veqlwf0tk
state bcrt1pklas50w500ya44g3flyv4nkn8ms6pvzr26hwhntk8ndy2uhr6zaseudh38
bond bcrt1pd7l4qhqqh945p4rn8uhgrltyf4530cuhpd8u9fwrcwtqw2agtc4spzj7ws
refund bcrt1pd7l4qhqqh945p4rn8uhgrltyf4530cuhpd8u9fwrcwtqw2agtc4spzj7ws
`
	if got != want {
		t.Errorf("got\n%swant\n%s", got, want)
	}
}

// FuzzProof replaces the last proof in a history. Any proof that verifies must describe the real bond transaction.
func FuzzProof(f *testing.F) {
	h := live(f)
	f.Add(h.proofs[1].Bytes())
	f.Add(h.proofs[0].Bytes())
	f.Fuzz(func(t *testing.T, raw []byte) {
		proof, err := bond.DecodeProof(raw)
		if err != nil {
			return
		}
		if !bytes.Equal(proof.Bytes(), raw) {
			t.Fatalf("proof %x re-encoded differently", raw)
		}
		verified, err := h.Verify([]*bond.Proof{h.proofs[0], proof}, h.header)
		if err == nil && (proof.Descriptor.Hash() != h.last.Descriptor.Hash() || verified[1].Fee != fee) {
			t.Errorf("a forged proof verified: %+v", verified[1])
		}
	})
}

func FuzzDescriptor(f *testing.F) {
	h := live(f)
	f.Add(h.next().Descriptor.Bytes())

	f.Fuzz(func(t *testing.T, raw []byte) {
		d, err := bond.DecodeDescriptor(raw)
		if err != nil {
			return
		}
		if !bytes.Equal(d.Bytes(), raw) {
			t.Fatalf("descriptor %x re-encoded differently", raw)
		}

		bondTx := bond.Transaction{Previous: h.last, Descriptor: d}
		tx, _, err := h.NewBuilder().Build(bondTx, 2, fee)
		if err != nil {
			return
		}

		var paid bitcoin.Sat
		for _, in := range h.Inputs(bondTx) {
			paid += in.Value
		}
		for _, out := range tx.TxOut {
			paid -= bitcoin.Sat(out.Value)
		}
		if paid != fee {
			t.Errorf("bond transaction fee = %v, want %v", paid, fee)
		}
		if err := market.CheckStandard(tx); err != nil {
			t.Errorf("CheckStandard of the bond transaction = %v, want nil", err)
		}
	})
}

func FuzzUTXOs(f *testing.F) {
	h := live(f)
	f.Add(bond.EncodeUTXOs(h.Outputs(h.last)))
	f.Fuzz(func(t *testing.T, raw []byte) {
		list, err := bond.DecodeUTXOs(raw)
		if err != nil {
			return
		}
		if !bytes.Equal(bond.EncodeUTXOs(list), raw) {
			t.Fatalf("list %x re-encoded differently", raw)
		}
		for _, utxo := range list {
			exit, err := bond.NewExit(utxo, market.Script("home"), bitcoin.MinFeeRate)
			if err == nil && bitcoin.Sat(exit.Tx.TxOut[0].Value) >= utxo.Value {
				t.Errorf("the exit for %+v paid no fee", utxo)
			}
		}
	})
}
