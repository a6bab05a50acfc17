package bond_test

import (
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/btcsuite/btcd/chainhash/v2"
	"github.com/btcsuite/btcd/txscript/v2"
	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/bitcoin/bond"
	"github.com/frostfed/frostfed/internal/sim/market"
	"github.com/frostfed/frostfed/internal/testutil/must"
)

// TestOutsiderFollowsTheHistory checks rules bonds-2 and bonds-7: headers and proofs show who joined, exited and was
// refunded, and the fee reserve receives entry fees, penalties and donations.
func TestOutsiderFollowsTheHistory(t *testing.T) {
	h := live(t)
	verified, err := h.Verify(h.copies(), h.header)
	if err != nil {
		t.Fatal(err)
	}
	last := verified[1]
	if len(last.Joined) != 1 || last.Joined[0].Name != "node4" {
		t.Errorf("joined = %+v, want node4", last.Joined)
	}
	if len(last.Released) != 1 || last.Released[0].Name != "node2" || !last.Released[0].HasExited {
		t.Errorf("released = %+v, want the exit of node2", last.Released)
	}
	if want := 5*terms.EntryFee + amount/5 + 7000 - 2*fee; last.Reserve != want || last.Fee != fee {
		t.Errorf("reserve and fee = %v and %v, want %v and %v", last.Reserve, last.Fee, want, fee)
	}
	refund := must.Get(h.Outputs(h.last)[1+len(h.last.Descriptor.Bonds)].Lock.Output())
	if got := h.market.Balance(refund.Script); got != amount-amount/5 || refund.Lock.Owner != holderOf(3).BondKey {
		t.Errorf("refund = %v for %x, want %v for node3", got, refund.Lock.Owner, amount-amount/5)
	}
}

// TestChangedProofsAreRefused checks rule bonds-7: no part of a proof can be changed.
func TestChangedProofsAreRefused(t *testing.T) {
	h := live(t)
	if index := h.proofs[1].Inclusion.Index; index != 4 {
		t.Fatalf("bond transaction index = %d, want 4", index)
	}

	type proofs = []*bond.Proof
	tests := map[string]struct {
		change func(proofs)
		want   error
	}{
		"two endorsements":       {func(p proofs) { p[0].Endorsements = p[0].Endorsements[:2] }, bond.ErrProof},
		"a repeated endorsement": {func(p proofs) { p[0].Endorsements[2] = p[0].Endorsements[0] }, bond.ErrProof},
		"another endorser":       {func(p proofs) { p[0].Endorsements[2].Founder = 3 }, bond.ErrProof},
		"an unknown endorser":    {func(p proofs) { p[0].Endorsements[2].Founder = 4 }, bond.ErrProof},
		"another first key":      {func(p proofs) { p[0].Descriptor.Key = treasuryKey(2) }, bond.ErrProof},
		"a later start":          {func(p proofs) { p[0] = p[1] }, bond.ErrProof},
		"a repeated bond tx":     {func(p proofs) { p[1] = p[0] }, bond.ErrDescriptor},
		"another member":         {func(p proofs) { p[1].Descriptor.Members[2] = holderOf(5) }, bond.ErrProof},
		"a larger bond":          {func(p proofs) { p[1].Descriptor.Bonds[2].Value++ }, bond.ErrProof},
		"another offense":        {func(p proofs) { p[1].Descriptor.Refunds[0].Offense-- }, bond.ErrTransaction},
		"a larger donation":      {func(p proofs) { p[1].Donations[0].Value++ }, bond.ErrProof},
		"another donation key":   {func(p proofs) { p[1].Donations[0].Key = treasuryKey(2) }, bond.ErrProof},
		"a repeated exit":        {func(p proofs) { p[1].Exits = append(p[1].Exits, p[1].Exits[0]) }, bond.ErrProof},
		"a bond tx as exit":      {func(p proofs) { p[1].Exits[0] = p[1].Inclusion }, bond.ErrProof},
		"another height":         {func(p proofs) { p[1].Inclusion.Height-- }, bond.ErrInclusion},
		"another position":       {func(p proofs) { p[1].Inclusion.Index ^= 1 }, bond.ErrInclusion},
		"a surplus index bit":    {func(p proofs) { p[1].Inclusion.Index += 1 << 20 }, bond.ErrInclusion},
		"another witness":        {func(p proofs) { p[1].Inclusion.Tx[len(p[1].Inclusion.Tx)-5]++ }, bond.ErrInclusion},
		"another coinbase":       {func(p proofs) { p[1].Inclusion.Coinbase[0]++ }, bond.ErrInclusion},

		// The bond transaction is the last of five, so the Merkle tree repeats it (CVE-2012-2459).
		"the repeated leaf": {func(p proofs) { p[1].Inclusion.Index = 5 }, bond.ErrInclusion},
	}

	for name, test := range tests {
		changed := h.copies()
		test.change(changed)
		if _, err := h.Verify(changed, h.header); !errors.Is(err, test.want) {
			t.Errorf("proofs with %s: error %v, want %v", name, err, test.want)
		}
	}

	shorter := func(height bitcoin.Height) (wire.BlockHeader, bool) {
		header, ok := h.header(height)
		return header, ok && height < h.market.Height()
	}
	if _, err := h.Verify(h.proofs, shorter); !errors.Is(err, bond.ErrInclusion) {
		t.Errorf("five confirmations: error %v, want %v", err, bond.ErrInclusion)
	}
	if _, err := h.Verify(nil, h.header); !errors.Is(err, bond.ErrProof) {
		t.Errorf("no proofs: error %v, want %v", err, bond.ErrProof)
	}
}

func TestFirstDescriptorNeedsTwoThirdsOfTheFounders(t *testing.T) {
	h := newHistory(t)
	p := h.proofs[0]
	signature := must.Get(keysOf(3).Host.Sign(bond.EndorsementMessage(p.Descriptor.Hash()), [32]byte{}))
	all := append(p.Endorsements, bond.Endorsement{Founder: 3, Signature: signature})

	for n := 5; n <= 7; n++ {
		h.Founders = append(h.Founders, keysOf(n-1).Host.Public())
		for _, endorsements := range [][]bond.Endorsement{all[:3], all} {
			p.Endorsements = endorsements
			want := 3*len(p.Endorsements) >= 2*n
			if _, err := h.Verify(h.proofs, h.header); (err == nil) != want {
				t.Errorf("%d of %d founders: error %v, want valid = %t", len(p.Endorsements), n, err, want)
			}
		}
	}
}

// TestBranchesOfDifferentLengthsAreRefused checks rule bonds-7 with a header whose tree is one level deeper than the
// witness tree. Both branches lead to their roots, so only their lengths reveal that one doesn't start at a leaf.
func TestBranchesOfDifferentLengthsAreRefused(t *testing.T) {
	h := newHistory(t)
	proofs := h.copies()
	sibling := [32]byte{1}
	proofs[0].Inclusion.CoinbaseBranch = append(proofs[0].Inclusion.CoinbaseBranch, sibling)
	deeper := func(height bitcoin.Height) (wire.BlockHeader, bool) {
		header, ok := h.header(height)
		header.MerkleRoot = chainhash.DoubleHashH(append(header.MerkleRoot[:], sibling[:]...))
		return header, ok
	}

	const want = "does not commit to the transaction"
	if _, err := h.Verify(proofs, deeper); err == nil || !strings.Contains(err.Error(), want) {
		t.Errorf("error %v, want it to say that the block does not commit to the transaction", err)
	}
}

// TestSignersCannotInventADeposit checks rule bonds-7: signers that fund a bond from their own UTXO cannot present that
// UTXO as a new member's deposit, even with signatures made for that false claim.
func TestSignersCannotInventADeposit(t *testing.T) {
	h := newHistory(t)
	next := h.next()
	own := bond.UTXO{Value: terms.Deposit(), Lock: h.DonationLock(treasuryKey(1))}
	own.OutPoint = h.pay(own.Lock, own.Value)
	next.Descriptor.Bonds = append(next.Descriptor.Bonds, bond.Bond{
		Holder: holderOf(4), Value: amount, Deposit: bond.Deposit{OutPoint: own.OutPoint, Key: treasuryKey(1)},
	})
	claimed := h.Inputs(next)
	tx := h.sign(h.build(next), append(slices.Clone(claimed[:len(claimed)-1]), own))
	proof := &bond.Proof{Descriptor: next.Descriptor, Inclusion: h.include(tx)}
	if _, err := h.Verify(append(h.proofs, proof), h.header); !errors.Is(err, bitcoin.ErrSignature) {
		t.Errorf("the mined signatures: error %v, want %v", err, bitcoin.ErrSignature)
	}

	block := h.market.BlockAt(proof.Inclusion.Height).Copy()
	block.Transactions[proof.Inclusion.Index] = h.sign(tx.Copy(), claimed)
	proof.Inclusion = must.Get(bond.NewInclusion(block, proof.Inclusion.Height, own.OutPoint))
	if _, err := h.Verify(append(h.proofs, proof), h.header); !errors.Is(err, bond.ErrInclusion) {
		t.Errorf("signatures for the claim: error %v, want %v", err, bond.ErrInclusion)
	}
}

// TestEverySignatureMustCoverAllInputs checks rule bonds-7 with a signature that is valid in a block.
func TestEverySignatureMustCoverAllInputs(t *testing.T) {
	for _, weak := range []int{0, 2, 4} { // The inputs are the state output and four bonds.
		h := newHistory(t)
		h.hashTypes = map[int]txscript.SigHashType{weak: txscript.SigHashAll | txscript.SigHashAnyOneCanPay}
		next := h.next()
		proof := &bond.Proof{Descriptor: next.Descriptor, Inclusion: h.include(h.sign(h.build(next), h.Inputs(next)))}
		_, err := h.Verify(append(h.proofs, proof), h.header)
		if !errors.Is(err, bond.ErrProof) || !strings.Contains(err.Error(), "SIGHASH_DEFAULT") {
			t.Errorf("ANYONECANPAY in input %d: error %v, want a refusal of the sighash type", weak, err)
		}
	}
}

// TestTheftIsNotAnExit checks rule bonds-7: a bond that the treasury key has spent cannot be shown as its owner's exit.
func TestTheftIsNotAnExit(t *testing.T) {
	h := newHistory(t)
	h.market.Mine(int(terms.Delay))
	stolen := h.Outputs(h.last)[4]
	theft := must.Get(bond.NewExit(stolen, market.Script("thief"), bitcoin.PerVByte(2))).Tx
	theftProof := h.include(h.sign(theft, []bond.UTXO{stolen}))
	next := h.next()
	next.Descriptor.Bonds = next.Descriptor.Bonds[:3]
	proof := h.confirm(next)
	verified, err := h.Verify(h.proofs, h.header)
	if err != nil || verified[1].Released[0].HasExited || verified[1].Released[0].OutPoint != stolen.OutPoint {
		t.Fatalf("Verify = %+v, %v; want the bond released without an exit", verified, err)
	}
	proof.Exits = []*bond.Inclusion{theftProof}
	if _, err := h.Verify(h.proofs, h.header); !errors.Is(err, bond.ErrProof) {
		t.Errorf("the theft as an exit: error %v, want %v", err, bond.ErrProof)
	}
}

// TestOldKeyCannotReturn checks rule bonds-7: a later committee cannot claim the key of an earlier committee.
func TestOldKeyCannotReturn(t *testing.T) {
	h := live(t)
	next := h.next()
	next.Descriptor.Key = treasuryKey(1)
	next.Descriptor.Committee = 3
	h.confirm(next)

	if _, err := h.Verify(h.proofs, h.header); !errors.Is(err, bond.ErrDescriptor) {
		t.Errorf("error %v, want %v", err, bond.ErrDescriptor)
	}
}

// TestDescriptorMustFollowItsPredecessor checks rules bonds-2 and bonds-7.
func TestDescriptorMustFollowItsPredecessor(t *testing.T) {
	h := newHistory(t)
	newBond := h.deposit(4)
	refund := func(d *bond.Descriptor, b bond.Bond) { d.Refunds = append(d.Refunds, bond.Refund{Bond: b}) }

	changes := map[string]func(d *bond.Descriptor){
		"another federation":          func(d *bond.Descriptor) { d.Federation[0]++ },
		"a gap":                       func(d *bond.Descriptor) { d.Number++ },
		"another predecessor":         func(d *bond.Descriptor) { d.Previous[0]++ },
		"no members":                  func(d *bond.Descriptor) { d.Members = nil },
		"the key with other members":  func(d *bond.Descriptor) { d.Members = d.Members[:3] },
		"the key with another number": func(d *bond.Descriptor) { d.Committee++ },
		"a new key of that committee": func(d *bond.Descriptor) { d.Key = treasuryKey(2) },
		"an invalid key": func(d *bond.Descriptor) {
			d.Key[0] = 9
			d.Committee = 2
		},
		"a small bond":            func(d *bond.Descriptor) { d.Bonds[0].Value-- },
		"two bonds of one holder": func(d *bond.Descriptor) { d.Bonds = append(d.Bonds, d.Bonds[0]) },
		"a small last bond":       func(d *bond.Descriptor) { d.Bonds[3].Value-- },
		"two bonds with one key":  func(d *bond.Descriptor) { d.Bonds[3].BondKey = d.Bonds[1].BondKey },
		"an escape in a name":     func(d *bond.Descriptor) { d.Bonds[0].Name = "\x1b[2J" },
		"a refund of a kept bond": func(d *bond.Descriptor) { refund(d, d.Bonds[0]) },
		"a refund of a deposit":   func(d *bond.Descriptor) { refund(d, newBond) },
		"a later double refund": func(d *bond.Descriptor) {
			for _, i := range []int{0, 1, 2, 1} {
				refund(d, d.Bonds[i])
			}
			d.Bonds = d.Bonds[3:]
		},
		"a double refund": func(d *bond.Descriptor) {
			refund(d, d.Bonds[0])
			refund(d, d.Bonds[0])
			d.Bonds = d.Bonds[1:]
		},
	}

	for name, change := range changes {
		next := h.next()
		change(next.Descriptor)
		if _, _, err := h.NewBuilder().Build(next, 3, fee); !errors.Is(err, bond.ErrDescriptor) {
			t.Errorf("descriptor with %s: error %v, want %v", name, err, bond.ErrDescriptor)
		}
	}

	next := h.next()
	if _, _, err := h.NewBuilder().Build(next, 3, h.last.Reserve-329); !errors.Is(err, bond.ErrTransaction) {
		t.Errorf("a fee that leaves dust: error %v, want %v", err, bond.ErrTransaction)
	}

	twin := bond.Bond{Holder: holderOf(5), Value: amount, Deposit: newBond.Deposit}
	next.Descriptor.Bonds = append(next.Descriptor.Bonds, newBond, twin)
	if _, _, err := h.NewBuilder().Build(next, 3, fee); !errors.Is(err, bond.ErrTransaction) {
		t.Errorf("one deposit for two bonds: error %v, want %v", err, bond.ErrTransaction)
	}
}

func TestPenaltiesRoundDownAndLeaveNoDust(t *testing.T) {
	almostAll := bond.Terms{Penalties: bond.Penalties{Downtime: 1, Fault: 9997}}
	for _, test := range []struct {
		offense     bond.Offense
		value, want bitcoin.Sat
	}{
		{bond.NoOffense, amount, amount},
		{bond.Downtime, 19_999, 19_998},
		{bond.Fault, 1_100_000, 330},
		{bond.Fault, 1_000_000, 0},
		{bond.Fault, bitcoin.MaxMoney, bitcoin.MaxMoney / 10_000 * 3},
	} {
		refund := bond.Refund{Bond: bond.Bond{Value: test.value}, Offense: test.offense}
		if got := almostAll.Repayment(refund); got != test.want {
			t.Errorf("repayment of %v for %v = %v, want %v", test.value, test.offense, got, test.want)
		}
	}
}
