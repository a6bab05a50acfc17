package rescue

import (
	"bytes"
	"errors"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/btcsuite/btcd/chainhash/v2"
	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/bitcoin/bond"
	"github.com/frostfed/frostfed/crypto/memberkey"
	"github.com/frostfed/frostfed/internal/recovery"
	"github.com/frostfed/frostfed/internal/testutil/level"
	"github.com/frostfed/frostfed/internal/testutil/must"
)

const bondValue bitcoin.Sat = 1_000_000

const bondDelay = 100

func bondKeyOf(name string) *memberkey.HostKey {
	return &must.Get(memberkey.Derive(seedOf(name), 0)).Bond
}

func ownerOf(name string) bond.Holder {
	public := bondKeyOf(name).Public()
	return bond.Holder{Name: name, BondKey: [32]byte(public[1:])}
}

// walletOf returns the scriptPubKey of a node's refund address.
func walletOf(name string) []byte { return append([]byte{0, 32}, chainhash.HashB([]byte(name))...) }

// A bonded is the test federation with a bond transaction that locks alice's and frank's bonds.
type bonded struct {
	*Federation
	state, alice, frank UTXO
}

// signersFile is the recovery file of all signers in these tests. They need it for the refund addresses.
var signersFile = sync.OnceValue(func() *Federation { return newBonded().Federation })

func newBonded() bonded {
	file := *federation().File
	d := &bond.Descriptor{Federation: file.Federation, Key: federation().Keys[currentKey].Public, Bonds: []bond.Bond{
		{Holder: ownerOf("alice"), Value: bondValue}, {Holder: ownerOf("frank"), Value: bondValue},
	}}
	file.Bonds = &recovery.Bonds{
		Terms:  bond.Terms{Amount: bondValue, Delay: bondDelay, DepositDelay: bondDelay / 2},
		States: []bond.State{{Descriptor: d, Reserve: 200_000}},
	}
	for _, name := range []string{"alice", "frank", "newcomer"} {
		address := must.Get(bitcoin.EncodeAddress(bitcoin.Regtest, walletOf(name)))
		refund := must.Get(must.Get(memberkey.Derive(seedOf(name), 0)).SignRefundAddress(address, [32]byte{}))
		file.Bonds.Holders = append(file.Bonds.Holders, bond.Owner{Holder: ownerOf(name), Refund: refund})
	}

	var utxos []UTXO
	for _, output := range file.BondFederation().Outputs(&file.Bonds.States[0]) {
		utxos = append(utxos, lockedBy(output.Lock, output.Value))
	}
	return bonded{Federation: must.Get(Open(&file)), state: utxos[0], alice: utxos[1], frank: utxos[2]}
}

func lockedBy(lock bond.Lock, amount bitcoin.Sat) UTXO {
	script := must.Get(lock.Output()).Script
	at := wire.OutPoint{Hash: chainhash.HashH(script), Index: uint32(amount)}
	return UTXO{OutPoint: at, Amount: amount, Script: script, Height: tipHeight}
}

func (b bonded) deposit(name string, amount bitcoin.Sat) UTXO {
	return lockedBy(b.File.BondFederation().DepositLock(b.Keys[currentKey].Public, ownerOf(name).BondKey), amount)
}

// renewed returns frank's bond after the last renewal that the recovery file covers.
func (b bonded) renewed() UTXO {
	state := b.File.Bonds.States[0]
	for range recovery.Renewals {
		state.Descriptor = state.Descriptor.Renewal()
	}
	return lockedBy(b.File.BondFederation().Outputs(&state)[2].Lock, bondValue)
}

func scanOf(utxos ...UTXO) *Scan { return &Scan{Height: tipHeight, UTXOs: utxos} }

// spends returns the script engine's verdict on a transaction with one input.
func spends(tx *wire.MsgTx, utxo UTXO) error {
	return bitcoin.Verify(tx, []*wire.TxOut{wire.NewTxOut(int64(utxo.Amount), utxo.Script)})
}

// signedByTrio returns the transaction of each job.
func signedByTrio(t *testing.T, jobs ...*Job) (txs []*wire.MsgTx) {
	t.Helper()
	dir := newDir(t, jobs...)
	signAll(t, dir, trio...)
	for _, j := range jobs {
		tx, _, err := dir.Finish(j)
		if err != nil {
			t.Fatalf("finish %s: %v", j.Name, err)
		}
		txs = append(txs, tx)
	}
	return txs
}

func TestRefundsPayAbsentOwnersAndSweepTheStateOutput(t *testing.T) {
	t.Parallel()
	b := newBonded()
	scan := scanOf(b.state, b.alice, b.renewed(), b.deposit("newcomer", bondValue))
	refunds := must.Get(b.Refunds(scan, order(trio)))
	if len(refunds.Jobs) != len(scan.UTXOs) || !refunds.HasState {
		t.Fatalf("the refunds are %+v, want the state output and a job for each UTXO", refunds)
	}
	want := [][]byte{
		must.Get(bitcoin.ParseAddress(bitcoin.Regtest, destination)),
		walletOf("alice"), walletOf("frank"), walletOf("newcomer"),
	}
	for i, tx := range signedByTrio(t, refunds.Jobs...) {
		if err := spends(tx, scan.UTXOs[i]); err != nil || !bytes.Equal(tx.TxOut[0].PkScript, want[i]) {
			t.Errorf("transaction %d pays %x (error: %v), want %x", i, tx.TxOut[0].PkScript, err, want[i])
		}
	}
}

func TestSignersRefuseToPayABondToAnybodyElse(t *testing.T) {
	t.Parallel()
	b := newBonded()
	thief := walletOf("alice")
	treasury := sweep(trio, utxoAt(currentKey, bitcoin.Receive, 0, 50_000)).Jobs[0].Plan.Inputs[0]
	thefts := map[string]func(*Plan){
		"another owner's refund": func(p *Plan) { p.Outputs[0].Script = thief },
		"behind a treasury input": func(p *Plan) {
			p.Inputs = []Input{treasury, p.Inputs[0]}
			p.Outputs[0] = Output{Script: thief, Amount: bondValue + 45_000}
		},
		"as a fee": func(p *Plan) { p.Outputs[0].Amount = bondValue*9/10 - 1 },
	}

	for name, steal := range thefts {
		plan := must.Get(b.Refunds(scanOf(b.frank), order(trio))).Jobs[0].Plan
		steal(plan)
		want := "without refunding"
		if name == "as a fee" {
			want = "tenth of the owner's funds"
		}
		if _, err := b.Check(plan); !errors.Is(err, ErrPlan) || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: the check returned %v, want ErrPlan with %q", name, err, want)
		}
	}
}

// A refund pays its owner the whole transaction, so any other input would be a gift to that owner.
func TestSignersRefuseARefundWithOtherInputs(t *testing.T) {
	b := newBonded()
	refundOf := func(utxo UTXO) *Plan { return must.Get(b.Refunds(scanOf(utxo), order(trio))).Jobs[0].Plan }
	others := map[string]Input{
		"frank's bond":     refundOf(b.frank).Inputs[0],
		"her own deposit":  refundOf(b.deposit("alice", bondValue)).Inputs[0],
		"the state output": refundOf(b.state).Inputs[0],
		"treasury funds":   inputAt(currentKey, 50_000),
	}

	for name, other := range others {
		for position := range 2 {
			plan := refundOf(b.alice)
			plan.Inputs = slices.Insert(plan.Inputs, position, other)
			plan.Outputs[0].Amount += other.Amount

			if _, err := b.Check(plan); !errors.Is(err, ErrPlan) || !strings.Contains(err.Error(), "without refund") {
				t.Errorf("alice's refund with %s as input %d: got %v, want %v", name, position, err, ErrPlan)
			}
		}
	}
}

// The file can list an owner several times, but only an address that the owner signed counts.
func TestRefundIgnoresAForgedAddressInAnyPosition(t *testing.T) {
	b := newBonded()
	genuine := b.File.Bonds.Holders[1]
	forged := genuine
	forged.Refund = b.File.Bonds.Holders[0].Refund

	for position := range 3 {
		b.File.Bonds.Holders = slices.Repeat([]bond.Owner{forged}, 3)
		b.File.Bonds.Holders[position] = genuine

		_, script, err := refundScript(b.File, genuine.BondKey)
		if err != nil || !bytes.Equal(script, walletOf("frank")) {
			t.Errorf("genuine holder %d: the refund pays %x (error: %v), want frank's address", position, script, err)
		}
	}
}

// Whoever has frank's seed can sign any address, so only the signer's own file tells a thief from a readmission.
func TestRefundMustMatchTheSignersOwnFile(t *testing.T) {
	holders := newBonded().File.Bonds.Holders
	alice, frank := holders[0], holders[1]
	moved := frank
	moved.Refund = must.Get(must.Get(memberkey.Derive(seedOf("frank"), 0)).SignRefundAddress(destination, [32]byte{}))
	renamed := moved
	renamed.Name = "alice"

	tests := []struct {
		name       string
		given, own []bond.Owner
		want       error
	}{
		{"unchanged", holders, holders, nil},
		{"readmitted", []bond.Owner{frank, moved}, []bond.Owner{frank, moved}, nil},
		{"replaced", []bond.Owner{moved}, holders, ErrOtherRefund},
		{"appended", []bond.Owner{frank, moved}, holders, ErrOtherRefund},
		{"renamed", []bond.Owner{renamed}, holders, ErrOtherRefund},
		{"rolled back", []bond.Owner{frank}, []bond.Owner{frank, moved}, ErrOtherRefund},
		{"admitted later", holders, []bond.Owner{alice}, ErrOtherRefund},
		{"no file", holders, nil, ErrOtherRefund},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			b := newBonded()
			b.File.Bonds.Holders = test.given
			var own *recovery.File
			if test.own != nil {
				own = newBonded().File
				own.Bonds.Holders = test.own
			}
			jobs := must.Get(b.Refunds(scanOf(b.state, b.frank, b.deposit("frank", bondValue)), order(trio))).Jobs

			for i, want := range []error{nil, test.want, test.want} {
				if err := jobs[i].CheckRefundAddress(own); !errors.Is(err, want) {
					t.Errorf("job %d: got %v, want %v", i, err, want)
				}
			}
		})
	}
}

func TestForgedRecoveryFileCannotRedirectARefund(t *testing.T) {
	b := newBonded()
	plan := must.Get(b.Refunds(scanOf(b.frank), order(trio))).Jobs[0].Plan
	plan.Outputs[0].Script = walletOf("alice")
	b.File.Bonds.Holders[1].Refund = b.File.Bonds.Holders[0].Refund
	if _, err := b.Check(plan); !errors.Is(err, ErrNoAddress) {
		t.Errorf("the check returned %v, want ErrNoAddress", err)
	}
}

func TestPlanWithAFalseOwnerCannotSpendTheBond(t *testing.T) {
	level.Need(t, level.CI)
	t.Parallel()
	b := newBonded()
	lies := map[string]func(*Input){
		"the planner as the owner": func(in *Input) { in.Owner = ownerOf("alice").BondKey },
		"no owner": func(in *Input) {
			in.Owner = [32]byte{}
			in.Delay = 0
		},
	}

	for name, falsify := range lies {
		plan := must.Get(b.Refunds(scanOf(b.frank), order(trio))).Jobs[0].Plan
		falsify(&plan.Inputs[0])
		plan.Outputs[0].Script = walletOf("alice")

		tx := signedByTrio(t, must.Get(b.Check(plan)))[0]
		if err := spends(tx, b.frank); !errors.Is(err, bitcoin.ErrSignature) {
			t.Errorf("%s: spending frank's bond returned %v, want an invalid signature", name, err)
		}
	}
}

func TestRefundsSayWhyTheyLeaveOutAUTXO(t *testing.T) {
	t.Parallel()
	b := newBonded()
	coinbase := b.deposit("alice", bondValue)
	coinbase.Coinbase = true
	for _, c := range []struct {
		utxo      UTXO
		operators []string
		want      error
	}{
		{b.deposit("stranger", bondValue), trio, ErrNotBond},
		{b.deposit("alice", 1000), trio, ErrDust},
		{b.deposit("alice", 10_000), trio, ErrRefundFee},
		{coinbase, trio, ErrImmature},
		{b.alice, trio[:2], ErrSigners},
	} {
		got := must.Get(b.Refunds(scanOf(c.utxo), order(c.operators)))
		if len(got.Jobs) > 0 || got.HasState || !errors.Is(got.LeftOut[0].Reason, c.want) {
			t.Errorf("the refunds are %+v, want only a UTXO that is left out because %v", got, c.want)
		}
	}
	if _, err := federation().Refunds(scanOf(), order(trio)); !errors.Is(err, ErrNoBonds) {
		t.Errorf("refunds without bonds returned %v, want ErrNoBonds", err)
	}
}

func TestOwnerExitsOnlyWithItsOwnOutputs(t *testing.T) {
	b := newBonded()
	own := []UTXO{b.frank, b.deposit("frank", bondValue), b.renewed()}
	scan := scanOf(append(slices.Clone(own), b.state, b.alice, b.deposit("frank", 400))...)
	exits, dust, err := b.Exits(scan, bondKeyOf("frank"), destination, bitcoin.PerVByte(10))
	if err != nil || len(exits) != len(own) || len(dust) != 1 {
		t.Fatalf("frank has %d exits and %d UTXOs of dust (error: %v), want 3 and 1", len(exits), len(dust), err)
	}
	for i, delay := range []bitcoin.Height{bondDelay, bondDelay / 2, bondDelay} {
		if err := spends(exits[i].Tx, own[i]); err != nil || exits[i].ValidFrom != tipHeight+delay {
			t.Errorf("exit %d is valid from block %d (error: %v), want %d", i, exits[i].ValidFrom, err, tipHeight+delay)
		}
	}
}
