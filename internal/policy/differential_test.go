package policy

import (
	"bytes"
	"flag"
	"maps"
	"math/rand"
	"slices"
	"testing"

	"github.com/frostfed/frostfed/bitcoin"

	"github.com/btcsuite/btcd/psbt/v2"
	"github.com/btcsuite/btcd/txscript/v2"
	"github.com/btcsuite/btcd/wire/v2"
)

var mutants = flag.Int("mutants", 4_000, "how many PSBTs TestM14MutatedPSBTs tries")

// reference says once more, in other words and without code of the product, what
// may be signed in the world of newForeign: outputs of 22 or 34 bytes of script, few
// enough that all counts are of one byte.
func reference(f *foreign, raw []byte) bool {
	r := bytes.NewReader(raw)
	p, err := psbt.NewFromRawBytes(r, false)
	if err != nil || r.Len() != 0 {
		return false
	}
	tx := p.UnsignedTx
	if tx.Version != 2 && tx.Version != 3 || tx.LockTime > testHeight || len(tx.TxIn) == 0 || len(tx.TxOut) == 0 {
		return false
	}
	var fee int64
	size, spent := 10, map[wire.OutPoint]bool{}
	for i, in := range tx.TxIn {
		c, ok := f.coins[in.PreviousOutPoint]
		age := testHeight - uint32(c.Height) + 1
		if !ok || spent[in.PreviousOutPoint] || in.Sequence>>31 == 0 && in.Sequence > age {
			return false
		}
		spent[in.PreviousOutPoint] = true
		claim := &p.Inputs[i]
		if claim.SighashType > 1 || len(claim.PartialSigs) > 0 || claim.FinalScriptSig != nil || claim.FinalScriptWitness != nil ||
			claim.TaprootKeySpendSig != nil || claim.TaprootScriptSpendSig != nil || claim.TaprootLeafScript != nil || claim.TaprootMerkleRoot != nil {
			return false
		}
		if u := claim.WitnessUtxo; u != nil && (u.Value != int64(c.Amount) || !bytes.Equal(u.PkScript, c.Script)) {
			return false
		}
		fee += int64(c.Amount)
		size += 41
	}
	for _, out := range tx.TxOut {
		path, own := f.own[string(out.PkScript)]
		listed := bytes.Equal(out.PkScript, payeeScript(50))
		dust := int64(294)
		if own {
			dust = 330
		}
		if !own && !listed || own && path.Branch > bitcoin.Change || out.Value < dust || out.Value > 21e14 {
			return false
		}
		fee -= out.Value
		size += 9 + len(out.PkScript)
	}
	weight := int64(4*size + 2 + 66*len(tx.TxIn))
	vsize := (weight + 3) / 4
	return fee >= vsize*int64(f.cfg.FeeMin) && fee <= vsize*f.cfg.FeeMax && weight <= f.cfg.MaxWeight
}

// edit changes a PSBT in one of the ways of its author, or of somebody who passes it on.
func (f *foreign) edit(r *rand.Rand, p *psbt.Packet) {
	tx := p.UnsignedTx
	n := r.Intn(len(tx.TxIn))
	in, out, claim := tx.TxIn[n], tx.TxOut[r.Intn(len(tx.TxOut))], &p.Inputs[n]
	coin := f.coins[in.PreviousOutPoint]
	switch r.Intn(19) {
	case 0: // another fee, often a possible one
		out.Value += int64(r.Intn(2_000)) - 1_000
	case 1:
		out.Value = []int64{0, -1, 293, 294, 329, 330, 21e14, 21e14 + 1, 1<<63 - 1}[r.Intn(9)]
	case 2:
		out.PkScript = payeeScript(48 + r.Intn(4))
	case 3: // to ourselves, with luck
		scripts := slices.Sorted(maps.Keys(f.own))
		out.PkScript = []byte(scripts[r.Intn(len(scripts))])
	case 4:
		tx.LockTime = []uint32{0, testHeight - 1, testHeight, testHeight + 1, 500_000_000, 1<<32 - 1}[r.Intn(6)]
	case 5:
		in.Sequence = []uint32{0, 1, 144, 300, 1 << 22, 0xfffffffd, 0xfffffffe, 0xffffffff}[r.Intn(8)]
	case 6:
		tx.Version = []int32{-1, 0, 1, 2, 3}[r.Intn(5)]
	case 7:
		in.PreviousOutPoint.Index ^= 1 << r.Intn(32)
	case 8:
		in.PreviousOutPoint = tx.TxIn[r.Intn(len(tx.TxIn))].PreviousOutPoint
	case 9:
		claim.SighashType = []txscript.SigHashType{0, 1, 2, 3, 0x81, 0x82, 0x83, 4, 0x80}[r.Intn(9)]
	case 10: // what hardware wallets show
		claim.WitnessUtxo = wire.NewTxOut(int64(coin.Amount)+int64(r.Intn(3)-1), coin.Script)
	case 11:
		claim.WitnessUtxo = wire.NewTxOut(int64(coin.Amount), payeeScript(r.Intn(3)))
	case 12:
		claim.TaprootKeySpendSig = make([]byte, 64)
	case 13:
		claim.TaprootMerkleRoot = make([]byte, 32)
	case 14:
		claim.FinalScriptWitness = []byte{1, 1, 0}
	case 15:
		tx.AddTxOut(wire.NewTxOut(int64(r.Intn(2_000)), payeeScript(50)))
		p.Outputs = append(p.Outputs, psbt.POutput{})
	case 16:
		if len(tx.TxOut) > 1 {
			tx.TxOut, p.Outputs = tx.TxOut[1:], p.Outputs[1:]
		}
	case 17:
		if len(tx.TxIn) > 1 {
			tx.TxIn, p.Inputs = tx.TxIn[1:], p.Inputs[1:]
		}
	case 18:
		r.Shuffle(len(tx.TxOut), func(i, j int) { tx.TxOut[i], tx.TxOut[j] = tx.TxOut[j], tx.TxOut[i] })
	}
}

// garble changes bytes of the encoding.
func garble(r *rand.Rand, raw []byte) []byte {
	i := r.Intn(len(raw))
	switch r.Intn(3) {
	case 0:
		raw[i] ^= 1 << r.Intn(8)
	case 1:
		return append(raw[:i], raw[i+1:]...)
	case 2:
		return append(raw[:i], append([]byte{byte(r.Int())}, raw[i:]...)...)
	}
	return raw
}

// TestM14MutatedPSBTs compares the rule with the reference over PSBTs that were
// changed in up to three ways: what one allows the other does, and what is signed is
// the transaction that was asked for, with signatures that commit to all of it.
func TestM14MutatedPSBTs(t *testing.T) {
	f := newForeign(t)
	var good bytes.Buffer
	if err := f.packet.Serialize(&good); err != nil {
		t.Fatal(err)
	}
	r := rand.New(rand.NewSource(1))
	allowed, rules := 0, map[Rule]int{}
	for i := range *mutants {
		p, err := psbt.NewFromRawBytes(bytes.NewReader(good.Bytes()), false)
		if err != nil {
			t.Fatal(err)
		}
		for range 1 + r.Intn(3) {
			f.edit(r, p)
		}
		var b bytes.Buffer
		if err := p.Serialize(&b); err != nil {
			continue // nobody can send it
		}
		raw := b.Bytes()
		if r.Intn(3) == 0 {
			raw = garble(r, raw)
		}
		var verdict Verdict
		var spend *bitcoin.Spend
		decoded, err := bitcoin.DecodePSBT(raw)
		if err == nil {
			verdict, spend = Transaction(f.cfg, f.world, f.key, decoded)
		}
		if want := reference(f, raw); verdict.Allow != want {
			t.Fatalf("mutant %d: %v (decoding: %v), the reference says %v\n%x", i, verdict, err, want, raw)
		}
		rules[verdict.Rule]++
		if !verdict.Allow {
			if spend != nil {
				t.Fatalf("mutant %d: refused, and yet there is something to sign", i)
			}
			continue
		}
		allowed++
		if spend.TxID() != decoded.Tx().TxHash() {
			t.Fatalf("mutant %d: another transaction than asked for", i)
		}
		f.checkSighashes(t, spend)
	}
	t.Logf("%d of %d allowed; %v", allowed, *mutants, rules)
	for _, rule := range []Rule{BadVersion, BadLockTime, BadSequence, BadSighashType, CoinUnknown, Dust, NotAllowListed, FeeTooLow, TxMalformed} {
		if rules[rule] == 0 {
			t.Errorf("no mutant met %s", rule)
		}
	}
	if allowed == 0 {
		t.Error("no mutant was allowed: the comparison is one-sided")
	}
}

// checkSighashes computes with btcd, over the member's own coins, what SIGHASH_DEFAULT
// signs.
func (f *foreign) checkSighashes(t *testing.T, s *bitcoin.Spend) {
	t.Helper()
	prevouts := txscript.NewMultiPrevOutFetcher(nil)
	for _, in := range s.Tx.TxIn {
		c := f.coins[in.PreviousOutPoint]
		prevouts.AddPrevOut(in.PreviousOutPoint, wire.NewTxOut(int64(c.Amount), c.Script))
	}
	got, err := s.Sighashes()
	if err != nil {
		t.Fatal(err)
	}
	midstate := txscript.NewTxSigHashes(s.Tx, prevouts)
	for i := range s.Tx.TxIn {
		want, err := txscript.CalcTaprootSignatureHash(midstate, txscript.SigHashDefault, s.Tx, i, prevouts)
		if err != nil || !bytes.Equal(want, got[i][:]) {
			t.Fatalf("input %d: another hash is signed", i)
		}
	}
}
