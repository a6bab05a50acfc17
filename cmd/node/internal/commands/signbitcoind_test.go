package commands

import (
	"bytes"
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/btcsuite/btcd/btcec/v2/schnorr"
	"github.com/btcsuite/btcd/chainhash/v2"
	"github.com/btcsuite/btcd/psbt/v2"
	"github.com/btcsuite/btcd/txscript/v2"
	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed"
	pb "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/cmd/node/internal/cli"
	"github.com/frostfed/frostfed/frostfedtest"
	"github.com/frostfed/frostfed/internal/testutil/kit"
	"github.com/frostfed/frostfed/internal/testutil/level"
	"github.com/frostfed/frostfed/internal/testutil/must"
	"github.com/frostfed/frostfed/server"
)

// A signerRig is a federation whose first member serves an external signer that may only propose.
type signerRig struct {
	*frostfedtest.Cluster
	t     *testing.T
	flags []string // the signer's flags

	// verdicts maps a script to the error that the validators return for it. They approve all other scripts.
	verdicts sync.Map
}

func newSignerRig(t *testing.T) *signerRig {
	r := &signerRig{t: t}
	address := kit.FreeAddress(t)
	validate := frostfedtest.WithConfig(func(_ string, cfg *frostfed.Config) {
		cfg.Validator = func(ctx context.Context, request frostfed.Request) error {
			for _, out := range request.PSBT.UnsignedTx.TxOut {
				if err, ok := r.verdicts.Load(string(out.PkScript)); ok {
					return err.(error)
				}
			}
			return frostfedtest.ApproveAll(ctx, request)
		}
	})
	listen := frostfedtest.WithServer(func(name string, cfg *server.Config) {
		if name == "member1" {
			cfg.Listen = address
		}
	})
	r.Cluster = newCluster(t, 2, validate, listen)
	r.EnsureKey("shop")

	token := execute(t, r.Config("member1").Dir, "",
		"admin", "token", "create", "core", "--access", "propose", "--key", "shop").want(t, cli.ExitOK)
	tokenFile := filepath.Join(t.TempDir(), "token")
	must.Do(t, os.WriteFile(tokenFile, []byte(token.stdout), 0o600))
	r.flags = []string{
		"--api", address, "--api-cert", filepath.Join(r.Config("member1").Dir, "api.crt"), "--token-file", tokenFile,
		"sign", "bitcoind", "--key", "shop", "--state-dir", t.TempDir(),
	}
	return r
}

// run calls the signer without a data directory.
func (r *signerRig) run(stdin string, args ...string) outcome {
	return execute(r.t, "/nonexistent", stdin, slices.Concat(r.flags, args)...)
}

func (r *signerRig) sign(packet, timeout string) outcome {
	return r.run("signtx "+packet, "--stdin", "--chain", "regtest", "--timeout", timeout)
}

// payeeOf returns the script and address of someone outside the federation.
func (r *signerRig) payeeOf(id byte) ([]byte, string) {
	script := append([]byte{txscript.OP_0, txscript.OP_DATA_20}, bytes.Repeat([]byte{id}, 20)...)
	address, err := bitcoin.EncodeAddress(bitcoin.Regtest, script)
	must.Do(r.t, err)
	return script, address
}

func (r *signerRig) wantSigned(o outcome, txid string) {
	r.t.Helper()
	var answer struct{ PSBT string }
	must.Do(r.t, json.Unmarshal([]byte(o.want(r.t, cli.ExitOK).stdout), &answer))
	raw, err := base64.StdEncoding.DecodeString(answer.PSBT)
	must.Do(r.t, err)
	packet, err := bitcoin.DecodePSBT(raw)
	must.Do(r.t, err)
	if tx, err := packet.Extract(); err != nil || tx.TxID() != txid {
		r.t.Fatalf("signer response = %v, %v; want the signed transaction %s", tx, err, txid)
	}
}

// compose returns a PSBT that pays script from a made-up UTXO of the key, along with its transaction.
func (r *signerRig) compose(script []byte) (string, *wire.MsgTx) {
	key, err := r.Server("member1").Client().GetKey(r.t.Context(), &pb.GetKeyRequest{Name: "keys/shop"})
	must.Do(r.t, err)
	internal, err := schnorr.ParsePubKey(key.PublicKey)
	must.Do(r.t, err)
	own, err := txscript.PayToTaprootScript(txscript.ComputeTaprootKeyNoScript(internal))
	must.Do(r.t, err)

	utxo := &wire.OutPoint{Hash: chainhash.Hash{7}, Index: 3}
	p, err := psbt.New([]*wire.OutPoint{utxo}, []*wire.TxOut{wire.NewTxOut(99_000, script)}, 2, 0, []uint32{1})
	must.Do(r.t, err)
	p.Inputs[0].WitnessUtxo = wire.NewTxOut(100_000, own)
	p.Inputs[0].TaprootInternalKey = key.PublicKey
	packet, err := p.B64Encode()
	must.Do(r.t, err)
	return packet, p.UnsignedTx
}

func TestExternalSignerSignsOrSaysHowToRetry(t *testing.T) {
	level.Need(t, level.CI)
	t.Parallel()
	r := newSignerRig(t)

	t.Log("it describes the key, and refuses another chain or key")
	r.run("", "enumerate").want(t, cli.ExitOK, `"fingerprint":"[0-9a-f]{8}"`)
	r.run("", "getdescriptors").want(t, cli.ExitOK,
		`"internal":\["tr\(tpub\w+/1/\*\)#`, `"receive":\["tr\(tpub\w+/0/\*\)#`)
	r.run("", "--chain", "main", "getdescriptors").want(t, cli.ExitError, `^\{"error":".*mainnet instead of regtest`)
	r.run("", "--fingerprint", "00000000", "getdescriptors").want(t, cli.ExitError, "created for a different key")
	for _, name := range []string{"treasury/1", "unknown"} {
		r.run("", "--key", name, "enumerate").want(t, cli.ExitError, "no usable Bitcoin application key")
	}
	r.run("", "--key", "", "enumerate").want(t, cli.ExitUsage, "--key is required")
	r.sign("cHNidP8=", "1m").want(t, cli.ExitError, "PSBT")

	t.Log("it survives a restart of the daemon")
	payee, _ := r.payeeOf(1)
	packet, tx := r.compose(payee)
	r.verdicts.Store(string(payee), frostfed.RetryLater("not yet"))
	done := make(chan outcome, 1)
	go func() { done <- r.sign(packet, "50s") }()
	kit.Eventually(t, "the request is open", func(ctx context.Context) error {
		list, err := r.Server("member2").Client().ListSigningRequests(ctx, &pb.ListSigningRequestsRequest{})
		if err == nil && len(list.SigningRequests) == 0 {
			err = errors.New("there is no request")
		}
		return err
	})

	r.Stop("member1")
	r.verdicts.Clear()
	r.Start("member1")
	r.wantSigned(<-done, tx.TxID())

	t.Log("after a refusal or a timeout it names an input for the retry")
	warning := "error: the transaction may have been signed, so a retry must spend one of its inputs, such as " +
		tx.TxIn[0].PreviousOutPoint.String()
	r.verdicts.Store(string(payee), errors.New("unknown payee"))
	r.sign(packet, "1m").want(t, cli.ExitUnknown, warning+".*refused")
	r.verdicts.Store(string(payee), frostfed.RetryLater("not yet"))
	r.sign(packet, "1s").want(t, cli.ExitUnknown, warning)
}

func TestBitcoinCoreWalletPaysThroughTheSigner(t *testing.T) {
	level.Need(t, level.CI)
	r := newSignerRig(t)
	program, err := exec.LookPath("frostfed")
	must.Do(t, err)
	node := kit.NewBitcoind(t, "-signer="+program+" "+strings.Join(r.flags, " "), "-disablewallet=0", "-keypool=10")
	_, miner := r.payeeOf(9)
	node.Start(t, miner)
	wallet := func(result any, method string, args ...any) {
		t.Helper()
		must.Do(t, node.Call(t.Context(), result, method, args...))
	}
	wallet(new(any), "createwallet", "shop", true, false, "", false, true, true, true)

	var own string
	var shown struct{ Address string }
	wallet(&own, "getnewaddress", "", "bech32m")
	wallet(&shown, "walletdisplayaddress", own)
	if shown.Address != own {
		t.Errorf("the signer shows %q, want the wallet's address %q", shown.Address, own)
	}
	wallet(new(any), "generatetoaddress", 2, own)
	node.Mine(t, 100)

	// confirm mines a transaction and returns the txid of its only input.
	confirm := func(txid string) string {
		t.Helper()
		node.Mine(t, 1)
		var mined struct {
			Confirmations int
			Decoded       struct{ Vin []struct{ TxID string } }
		}
		wallet(&mined, "gettransaction", txid, true, true)
		if mined.Confirmations != 1 || len(mined.Decoded.Vin) != 1 {
			t.Fatalf("transaction %s = %+v, want one input and one confirmation", txid, mined)
		}
		return mined.Decoded.Vin[0].TxID
	}

	firstOutput := func(txid string) []any { return []any{map[string]any{"txid": txid, "vout": 0}} }

	// The validators refuse a payment, and the error names an input.
	script, friend := r.payeeOf(1)
	outputs := map[string]any{friend: 1.5}
	r.verdicts.Store(string(script), errors.New("unknown payee"))
	err = node.Call(t.Context(), new(any), "send", outputs, nil, "unset", 2)
	named := regexp.MustCompile(`may have been signed, .* such as (\w{64}):0`).FindStringSubmatch(fmt.Sprint(err))
	if named == nil {
		t.Fatalf("paying an unknown payee returned %v, want the error to name an input for the retry", err)
	}

	// A retry with another input is refused. A payment to someone else isn't, although it has the same change address.
	r.verdicts.Clear()
	var coins []struct{ TxID string }
	wallet(&coins, "listunspent")
	other := coins[slices.IndexFunc(coins, func(c struct{ TxID string }) bool { return c.TxID != named[1] })]
	otherInput := map[string]any{"inputs": firstOutput(other.TxID), "change_position": 0}
	err = node.Call(t.Context(), new(any), "send", outputs, nil, "unset", 2, otherInput)
	if !strings.Contains(fmt.Sprint(err), "must spend one of its inputs, such as "+named[1]) {
		t.Fatalf("a retry with another input returned %v, want a refusal that names the first input", err)
	}
	var sent, bumped struct{ TxID string }
	wallet(&sent, "send", map[string]any{miner: 1}, nil, "unset", 2, otherInput)
	confirm(sent.TxID)
	wallet(new(any), "lockunspent", false, firstOutput(sent.TxID))

	// The wallet retries with the named input, bumps the fee, and then spends the change.
	retry := map[string]any{"inputs": firstOutput(named[1]), "add_inputs": true}
	wallet(&sent, "send", outputs, nil, "unset", 2, retry)
	wallet(&bumped, "bumpfee", sent.TxID, map[string]any{"fee_rate": 8})
	confirm(bumped.TxID)

	wallet(&sent, "send", outputs, nil, "unset", 2)
	if parent := confirm(sent.TxID); parent != bumped.TxID {
		t.Errorf("the second payment spends from %s, want the change of %s", parent, bumped.TxID)
	}
}

// A PSBT can be too large to decode, or too large even to read.
func TestAnOversizedPSBTSaysToSpendFewerInputs(t *testing.T) {
	level.Need(t, level.CI)
	c := newCluster(t, 2)
	c.EnsureKey("shop")
	alice := terminalsOf(t, c)[0]

	for _, size := range []int{bitcoin.MaxPSBT + 1, 2 * bitcoin.MaxPSBT} {
		packet := base64.StdEncoding.EncodeToString(make([]byte, size))
		for _, o := range []outcome{
			alice.exec("signtx "+packet, "sign bitcoind --key shop --stdin --chain regtest"),
			alice.exec(packet, "sign psbt - --key shop"),
		} {
			o.want(t, cli.ExitError, "spend fewer inputs")
			if strings.Contains(o.stderr, "invalid") {
				t.Errorf("frostfed %v calls a PSBT of %d bytes invalid: %s", o.args, size, o.stderr)
			}
		}
	}
}
