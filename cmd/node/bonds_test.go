package main

import (
	"bytes"
	"crypto/ed25519"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/btcsuite/btcd/btcec/v2"
	"github.com/btcsuite/btcd/btcec/v2/schnorr"
	"github.com/btcsuite/btcd/psbt/v2"
	"github.com/btcsuite/btcd/txscript/v2"
	"github.com/libp2p/go-libp2p/core/crypto"
	"github.com/rogpeppe/go-internal/testscript"

	"github.com/frostfed/frostfed/bitcoin/chain/chaintest"
	"github.com/frostfed/frostfed/internal/keystore"
	"github.com/frostfed/frostfed/internal/legacy/archive"
	"github.com/frostfed/frostfed/internal/legacy/archive/archivetest"
	"github.com/frostfed/frostfed/internal/legacy/epoch"
	"github.com/frostfed/frostfed/internal/legacy/node"
	"github.com/frostfed/frostfed/p2p"
)

// bonds are the commands of scripts about a federation with bonds on an in-process
// chain, which the processes of the script see as a node's JSON-RPC.
type bonds struct{ t *testing.T }

type bondsKey struct{}

func (b bonds) commands() map[string]func(*testscript.TestScript, bool, []string) {
	return map[string]func(*testscript.TestScript, bool, []string){
		"found": b.found, "mine": b.mine, "next": b.next, "deposit": b.deposit, "cold": b.cold, "flip": b.flip, "key": b.key, "serve": b.serve,
	}
}

func state(ts *testscript.TestScript) *archivetest.Federation {
	f, ok := ts.Value(bondsKey{}).(**archivetest.Federation)
	if !ok || *f == nil {
		ts.Fatalf("found comes first")
	}
	return *f
}

// person returns the person derived from the seed of a data folder.
func (b bonds) person(ts *testscript.TestScript, folder string) *archivetest.Person {
	seed, err := keystore.Open(filepath.Join(ts.MkAbs(folder), "keys"), []byte("correct horse battery"))
	ts.Check(err)
	return archivetest.NewPerson(b.t, filepath.Base(folder), seed)
}

// found FOLDER... founds a federation of the owners of the data folders, and strangers up to
// four. It sets CHAIN, FEDERATION and BOND_name, and writes epochs.
func (b bonds) found(ts *testscript.TestScript, neg bool, args []string) {
	var people []*archivetest.Person
	for _, folder := range args {
		people = append(people, b.person(ts, folder))
	}
	for _, name := range []string{"wendy", "xaver", "yvonne", "zoe"}[:4-len(people)] {
		people = append(people, archivetest.Somebody(b.t, name))
	}
	f := archivetest.New(b.t, people...)
	*ts.Value(bondsKey{}).(**archivetest.Federation) = f
	ts.Setenv("CHAIN", chaintest.Serve(b.t, f.Chain))
	ts.Setenv("FEDERATION", f.Archive.Charter.ID().String())
	b.export(ts, f)
}

func (b bonds) export(ts *testscript.TestScript, f *archivetest.Federation) {
	ts.Check(archive.Dir(ts.MkAbs("epochs")).Put(&f.Archive))
	tip := f.Tip()
	last := f.Archive.Proofs[len(f.Archive.Proofs)-1].Inclusion.Height
	ts.Setenv("TIP", strconv.Itoa(int(tip)))
	ts.Setenv("BEGAN", strconv.Itoa(int(last)))
	ts.Setenv("OPENS", strconv.Itoa(int(last+40)))
	ts.Setenv("BEFORE", strconv.Itoa(int(last+39)))
}

// mine N adds blocks; mine until HEIGHT up to that one.
func (b bonds) mine(ts *testscript.TestScript, neg bool, args []string) {
	f := state(ts)
	n, err := strconv.Atoi(args[len(args)-1])
	ts.Check(err)
	if args[0] == "until" {
		n -= int(f.Tip())
	}
	f.Mine(n)
}

// next [FOLDER...] begins a new epoch in which those leave, and writes epochs.
func (b bonds) next(ts *testscript.TestScript, neg bool, args []string) {
	f := state(ts)
	var changes []epoch.Change
	for _, folder := range args {
		changes = append(changes, epoch.Change{Bond: b.person(ts, folder).Bond(), Kind: epoch.Left})
	}
	f.Next(nil, changes)
	b.export(ts, f)
}

// deposit FOLDER pays the deposit of an applicant, who nobody admits.
func (b bonds) deposit(ts *testscript.TestScript, neg bool, args []string) {
	f := state(ts)
	f.Deposit(f.State.Epoch, b.person(ts, args[0]).Bond())
	ts.Setenv("OPENS", strconv.Itoa(int(f.Tip()+24)))
	ts.Setenv("BEFORE", strconv.Itoa(int(f.Tip()+23)))
}

// cold FOLDER JSON OUT signs the PSBT of an exit as the wallet that holds that bond key,
// with btcd's signer.
func (b bonds) cold(ts *testscript.TestScript, neg bool, args []string) {
	var exit exitResult
	ts.Check(json.Unmarshal([]byte(ts.ReadFile(args[1])), &exit))
	p, err := psbt.NewFromRawBytes(strings.NewReader(exit.PSBT), true)
	ts.Check(err)
	secret := b.person(ts, args[0]).Keys.Bond.Secret()
	key, _ := btcec.PrivKeyFromBytes(secret[:])
	in := &p.Inputs[0]
	leaf := txscript.NewBaseTapLeaf(in.TaprootLeafScript[0].Script)
	prevouts := txscript.NewCannedPrevOutputFetcher(in.WitnessUtxo.PkScript, in.WitnessUtxo.Value)
	sig, err := txscript.RawTxInTapscriptSignature(p.UnsignedTx, txscript.NewTxSigHashes(p.UnsignedTx, prevouts), 0,
		in.WitnessUtxo.Value, in.WitnessUtxo.PkScript, leaf, txscript.SigHashDefault, key)
	ts.Check(err)
	hash := leaf.TapHash()
	in.TaprootScriptSpendSig = []*psbt.TaprootScriptSpendSig{{XOnlyPubKey: schnorr.SerializePubKey(key.PubKey()), LeafHash: hash[:], Signature: sig}}
	var buf bytes.Buffer
	ts.Check(p.Serialize(&buf))
	ts.Check(os.WriteFile(ts.MkAbs(args[2]), []byte(base64.StdEncoding.EncodeToString(buf.Bytes())), 0o600))
}

// flip FILE OFFSET changes one bit of a file; again, it is as it was.
func (b bonds) flip(ts *testscript.TestScript, neg bool, args []string) {
	body := []byte(ts.ReadFile(args[0]))
	at, err := strconv.Atoi(args[1])
	ts.Check(err)
	body[at] ^= 1
	ts.Check(os.WriteFile(ts.MkAbs(args[0]), body, 0o600))
}

// key NAME CARD sets NAME to the bond key of a card in JSON.
func (b bonds) key(ts *testscript.TestScript, neg bool, args []string) {
	var card cardResult
	ts.Check(json.Unmarshal([]byte(ts.ReadFile(args[1])), &card))
	ts.Setenv(args[0], card.BondKey)
}

// serve [FOLDER NAME] answers questions from a folder as a member does, and sets NAME to
// its address: epochs and SEED.
func (b bonds) serve(ts *testscript.TestScript, neg bool, args []string) {
	if len(args) == 0 {
		args = []string{"epochs", "SEED"}
	}
	seed := sha256.Sum256([]byte(args[0]))
	secret := ed25519.NewKeyFromSeed(seed[:])
	identity, err := crypto.UnmarshalEd25519PrivateKey(secret)
	ts.Check(err)
	h, err := p2p.New(b.t.Context(), p2p.Config{Identity: identity, Listen: []string{"/ip4/127.0.0.1/tcp/0"}, AllowLoopback: true})
	ts.Check(err)
	ts.Defer(func() { _ = h.Close() })
	node.Publish(h, archive.Dir(ts.MkAbs(args[0])))
	ts.Setenv(args[1], h.Addrs()[0])
}
