package signer

import (
	"bytes"
	"crypto/ed25519"
	"errors"
	"testing"

	"github.com/btcsuite/btcd/btcec/v2"
	"github.com/btcsuite/btcd/btcec/v2/schnorr"
	"github.com/btcsuite/btcd/btcutil/v2/hdkeychain"
	"github.com/btcsuite/btcd/psbt/v2"
	"github.com/btcsuite/btcd/txscript/v2"
	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/crypto/rfc9591"
	"github.com/frostfed/frostfed/internal/base/xslices"
	"github.com/frostfed/frostfed/internal/testutil/must"
)

// sign has the cluster sign a payload, and returns the result.
func (c *cluster) sign(key string, payload Payload) []byte {
	c.Helper()
	id := c.nodes[0].propose(RequestParams{Key: key, Payload: payload})
	c.run(5 * hop)
	return c.nodes[0].wantState(id, Signed).Result
}

// walletKey is the key "app" in the form used for addresses and descriptors.
func walletKey() bitcoin.Key {
	return must.Get(bitcoin.NewKey(bitcoin.Regtest, [33]byte(appPublic.SerializeCompressed()), appChainCode))
}

// TestRawMessageIsSignedByTheChosenKey checks rule signer-12: a BIP 340 signature verifies under the key, its BIP 32
// child or their Taproot output key, as btcd computes them, and the validator is shown that key.
func TestRawMessageIsSignedByTheChosenKey(t *testing.T) {
	extended := must.Get(hdkeychain.NewKeyFromString(walletKey().Xpub()))
	child := must.Get(must.Get(must.Get(extended.Derive(7)).Derive(9)).ECPubKey())
	root := bytes.Repeat([]byte{3}, 32)
	c := newCluster(t, 4, 4)
	c.allow("app:raw")
	for _, test := range []struct {
		name    string
		payload Payload
		key     *btcec.PublicKey
	}{
		{"root", Payload{}, appPublic},
		{"child", Payload{Path: []uint32{7, 9}}, child},
		{"output key", Payload{Taproot: true}, txscript.ComputeTaprootKeyNoScript(appPublic)},
		{"child with scripts", Payload{Path: []uint32{7, 9}, Taproot: true, MerkleRoot: root},
			txscript.ComputeTaprootOutputKey(child, root)},
	} {
		test.payload.Kind, test.payload.Data = BIP340, hashRequest(test.name).Payload.Data
		if !must.Get(schnorr.ParseSignature(c.sign("app", test.payload))).Verify(test.payload.Data, test.key) {
			t.Errorf("%s: the signature does not verify", test.name)
		}
		asked := c.nodes[1].asked
		if got, want := asked[len(asked)-1].SigningKey, schnorr.SerializePubKey(test.key); !bytes.Equal(got, want) {
			t.Errorf("%s: the validator saw key %x, want %x", test.name, got, want)
		}
	}
}

// TestBIP322SignatureIsForTheKeysAddress checks rule signer-12: the result verifies for the address at the path.
func TestBIP322SignatureIsForTheKeysAddress(t *testing.T) {
	message := []byte("we hold these funds")
	result := newCluster(t, 4, 4).sign("app", Payload{Kind: BIP322, Data: message, Path: []uint32{0, 5}})
	address := must.Get(walletKey().Derive(bitcoin.Path{Branch: bitcoin.Receive, Index: 5}))
	if err := bitcoin.VerifyBIP322(address.Script, message, string(result)); err != nil {
		t.Errorf("signature %q for %s: %v", result, address.Address, err)
	}
}

// TestSuiteKeysSignMessagesAsGiven checks rule signer-12: RFC 9591 messages are signed without a prefix.
func TestSuiteKeysSignMessagesAsGiven(t *testing.T) {
	c := newCluster(t, 2, 2)
	for _, suite := range rfc9591.Suites() {
		public := c.addSuiteKey(suite)
		for _, message := range [][]byte{[]byte("a certificate"), nil} {
			signature := c.sign(suite.String(), Payload{Kind: RFC9591, Data: message})
			valid := rfc9591.Verify(suite, public, message, signature)
			if !valid || (suite == rfc9591.Ed25519 && !ed25519.Verify(public, message, signature)) {
				t.Errorf("%v: the signature of %q does not verify", suite, message)
			}
		}
	}
}

// keyPathPSBT returns a PSBT that spends key-path-only outputs of the key "app", along with those outputs.
func keyPathPSBT(inputs int) (data []byte, spent []*wire.TxOut) {
	script := must.Get(txscript.PayToTaprootScript(txscript.ComputeTaprootKeyNoScript(appPublic)))
	tx := &wire.MsgTx{Version: 2, LockTime: 1_700_000_000, TxOut: []*wire.TxOut{wire.NewTxOut(900, script)}}
	for i := range inputs {
		tx.AddTxIn(&wire.TxIn{PreviousOutPoint: wire.OutPoint{Hash: [32]byte{1}, Index: uint32(i)}})
		spent = append(spent, wire.NewTxOut(1000, script))
	}
	packet := must.Get(psbt.NewFromUnsignedTx(tx))
	for i := range inputs {
		packet.Inputs[i] = psbt.PInput{WitnessUtxo: spent[i], TaprootInternalKey: schnorr.SerializePubKey(appPublic)}
	}
	return []byte(must.Get(packet.B64Encode())), spent
}

// TestPSBTComesBackSigned checks rule signer-12: the script engine accepts the result, even if the proposer restarted
// and had to decode the PSBT again.
func TestPSBTComesBackSigned(t *testing.T) {
	c := newCluster(t, 4, 4)
	data, spent := keyPathPSBT(3)
	id := c.nodes[0].propose(RequestParams{Key: "app", Payload: Payload{Kind: PSBT, Data: data}})
	c.nodes[0].restart()
	c.run(4 * hop)
	packet := must.Get(psbt.NewFromRawBytes(bytes.NewReader(c.nodes[0].wantState(id, Signed).Result), false))
	if err := psbt.MaybeFinalizeAll(packet); err != nil {
		t.Fatalf("finalizing the result: %v", err)
	}
	if err := bitcoin.Verify(must.Get(psbt.Extract(packet)), spent); err != nil {
		t.Errorf("the script engine rejected the signed transaction: %v", err)
	}
}

// TestEveryOfferedSignatureIsVerified checks rule signer-4 for a PSBT: the proposer ignores an offer with a bad
// signature in any position.
func TestEveryOfferedSignatureIsVerified(t *testing.T) {
	data, spent := keyPathPSBT(3)
	payload := Payload{Kind: PSBT, Data: data}
	for bad := range spent {
		c := newCluster(t, 4, 4)
		proposer, faulty, honest := c.nodes[0], c.nodes[1], c.nodes[2]
		signed := must.Get(psbt.NewFromRawBytes(bytes.NewReader(c.sign("app", payload)), false))
		valid := xslices.Map(signed.Inputs, func(in psbt.PInput) []byte { return in.TaprootKeySpendSig })
		damaged := xslices.Map(valid, bytes.Clone)
		damaged[bad][63]++
		id := proposer.propose(RequestParams{Key: "app", Payload: payload})

		proposer.receiveMessage(faulty, message{typ: msgSignatures, id: id, signatures: damaged})
		proposer.wantState(id, Open)

		proposer.receiveMessage(honest, message{typ: msgSignatures, id: id, signatures: valid})
		proposer.wantState(id, Signed)
	}
}

// TestLargePreviousTransactionIsLeftOut checks rules signer-9 and signer-12: the validators see the same amounts
// without it.
func TestLargePreviousTransactionIsLeftOut(t *testing.T) {
	c := newCluster(t, 2, 2)
	data, spent := keyPathPSBT(1)
	packet := must.Get(Payload{Kind: PSBT, Data: data}.Packet())
	parent := &wire.MsgTx{TxIn: []*wire.TxIn{{SignatureScript: make([]byte, MaxPayload)}}, TxOut: spent}
	packet.UnsignedTx.TxIn[0].PreviousOutPoint.Hash = parent.TxHash()
	packet.Inputs[0] = psbt.PInput{NonWitnessUtxo: parent}

	params := func() RequestParams {
		payload := Payload{Kind: PSBT, Data: []byte(must.Get(packet.B64Encode()))}
		return RequestParams{Key: "app", Payload: payload, IdempotencyKey: "once"}
	}
	c.nodes[1].validator = func(v Validate) (Verdict, bool) {
		if fee, err := must.Get(v.Request.Payload.Packet()).GetTxFee(); fee != 100 {
			t.Errorf("the validator saw the fee %d, %v; want 100", fee, err)
		}
		return Verdict{Vote: Approve}, true
	}

	n := c.nodes[0]
	id := n.propose(params())
	c.run(4 * hop)
	tx := must.Get(must.Get(bitcoin.DecodePSBT(n.wantState(id, Signed).Result)).Extract())
	if err := bitcoin.Verify(tx, spent); err != nil {
		t.Errorf("the script engine rejected the signed transaction: %v", err)
	}

	if again := n.propose(params()); again != id {
		t.Errorf("a retry opened request %v, want %v", again, id)
	}

	packet.Inputs[0].WitnessUtxo = wire.NewTxOut(901, spent[0].PkScript)
	if _, _, err := n.reactor.Request(n, params()); !errors.Is(err, bitcoin.ErrPSBT) {
		t.Errorf("an amount that the previous transaction contradicts: error %v, want %v", err, bitcoin.ErrPSBT)
	}
}

// TestValidatorSeesWhatWillBeSigned checks rules signer-3 and signer-13: the validator gets the proposer, the context,
// the kind, the PSBT and its slots, and changing them does not change what is signed.
func TestValidatorSeesWhatWillBeSigned(t *testing.T) {
	c := newCluster(t, 2, 2)
	data, spent := keyPathPSBT(2)
	c.nodes[1].validator = func(v Validate) (Verdict, bool) {
		r := v.Request
		if r.Proposer != c.nodes[0].id || r.Key != "app" || string(r.Context) != "order 17" {
			t.Errorf("the validator saw proposer %q, key %q and context %q", r.Proposer, r.Key, r.Context)
		}
		if got := len(must.Get(r.Payload.Packet()).Inputs); got != 2 || len(v.Slots) != 2 {
			t.Fatalf("the validator saw %d inputs and %d slots, want 2 and 2", got, len(v.Slots))
		}
		if got := v.Slots[1]; got.Input != 1 || got.Spent.Value != spent[1].Value || got.Leaf != nil {
			t.Errorf("second slot = %+v, want the key path of input 1", got)
		}
		clear(r.Payload.Data)
		clear(r.PublicKey)
		clear(v.Slots[0].Key.Tweaks)
		clear(v.Slots[0].Sighash[:])
		return Verdict{Vote: Approve}, true
	}

	payload := Payload{Kind: PSBT, Data: data}
	id := c.nodes[0].propose(RequestParams{Key: "app", Payload: payload, Context: []byte("order 17")})
	c.run(4 * hop)
	c.nodes[0].wantState(id, Signed)
}

// TestRawHashCanSpendFunds checks rule signer-13: a sighash approved as a raw message is as good as an approved PSBT.
// Once a member allows such hashes, only the kind tells its validator which one it's being asked to approve.
func TestRawHashCanSpendFunds(t *testing.T) {
	c := newCluster(t, 4, 4)
	c.allow("app:raw")
	data, spent := keyPathPSBT(1)
	packet := must.Get(bitcoin.DecodePSBT(data))
	slots := must.Get(packet.Slots(must.Get(bitcoin.NewRoot(walletKey().PublicKey(), appChainCode))))
	disguised := Payload{Kind: BIP340, Data: slots[0].Sighash[:], Taproot: true}
	tx := packet.Tx()
	tx.TxIn[0].Witness = wire.TxWitness{c.sign("app", disguised)}
	if err := bitcoin.Verify(tx, spent); err != nil {
		t.Errorf("spending with the signature of a raw hash: %v", err)
	}

	setValidators(func(v Validate) (Verdict, bool) {
		if v.Request.Payload.Kind != PSBT {
			return Verdict{Vote: Refuse, Reason: "only PSBTs"}, true
		}
		return Verdict{Vote: Approve}, true
	}, c.nodes...)
	id := c.nodes[0].propose(RequestParams{Key: "app", Payload: disguised})
	c.run(2 * hop)
	c.nodes[0].wantState(id, Refused)
}

// TestInvalidRequestChangesNothing checks rules signer-2, signer-5 and signer-12: Request returns an error and has no
// effects.
func TestInvalidRequestChangesNothing(t *testing.T) {
	longKey := string(make([]byte, 300))
	c := newCluster(t, 2, 3)
	n := c.nodes[0]
	hash := make([]byte, 32)
	unusable := n.keys["app"]
	unusable.Usable = false
	n.keys["new"] = unusable
	raw := Payload{Kind: BIP340, Data: hash}
	withPayload := func(p Payload) RequestParams { return RequestParams{Key: "app", Payload: p} }
	data, _ := keyPathPSBT(1)

	cases := map[string]struct {
		params RequestParams
		want   error
	}{
		"unknown key":     {RequestParams{Key: "other", Payload: raw}, ErrUnknownKey},
		"unusable key":    {RequestParams{Key: "new", Payload: raw}, ErrUnknownKey},
		"treasury key":    {RequestParams{Key: "treasury/1", Payload: raw}, ErrTreasuryKey},
		"past deadline":   {RequestParams{Key: "app", Payload: raw, Deadline: n.Date()}, ErrInvalid},
		"far deadline":    {RequestParams{Key: "app", Payload: raw, Deadline: n.Date() + 8*24*hour}, ErrInvalid},
		"long context":    {RequestParams{Key: "app", Payload: raw, Context: make([]byte, MaxContext+1)}, ErrInvalid},
		"long key":        {RequestParams{Key: "app", Payload: raw, IdempotencyKey: longKey}, ErrInvalid},
		"no kind":         {withPayload(Payload{Data: hash}), ErrInvalid},
		"short hash":      {withPayload(Payload{Kind: BIP340, Data: hash[1:]}), ErrInvalid},
		"long message":    {withPayload(Payload{Kind: BIP322, Data: make([]byte, MaxPayload+1)}), ErrInvalid},
		"other suite":     {withPayload(Payload{Kind: RFC9591, Data: hash}), ErrInvalid},
		"hardened path":   {withPayload(Payload{Kind: BIP322, Path: []uint32{1 << 31}}), bitcoin.ErrPath},
		"long path":       {withPayload(Payload{Kind: BIP322, Path: make([]uint32, 300)}), ErrInvalid},
		"root, no tweak":  {withPayload(Payload{Kind: BIP340, Data: hash, MerkleRoot: hash}), ErrInvalid},
		"PSBT with tweak": {withPayload(Payload{Kind: PSBT, Data: data, Taproot: true}), ErrInvalid},
		"not a PSBT":      {withPayload(Payload{Kind: PSBT, Data: hash}), bitcoin.ErrPSBT},
	}
	for name, test := range cases {
		held := func() [3]any { return [3]any{n.reactor.Usage(n), len(n.reactor.open), len(n.reactor.tickets)} }
		before := held()
		_, fx, err := n.reactor.Request(n, test.params)
		if !errors.Is(err, test.want) || len(fx.Persist)+len(fx.Send) > 0 || held() != before {
			t.Errorf("%s: error %v and effects %+v, want %v and no change", name, err, fx, test.want)
		}
	}

	outsider := c.nodes[2]
	if _, _, err := outsider.reactor.Request(outsider, withPayload(raw)); !errors.Is(err, ErrNotMember) {
		t.Errorf("request from a node outside the committee: error %v, want %v", err, ErrNotMember)
	}
}
