package main

import (
	"bytes"
	"context"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/btcsuite/btcd/chainhash/v2"
	"github.com/btcsuite/btcd/psbt/v2"
	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed"
	pb "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/bitcoin/chain"
	"github.com/frostfed/frostfed/bitcoin/chain/rpc"
	"github.com/frostfed/frostfed/cmd/node/internal/cli"
	"github.com/frostfed/frostfed/frostfedtest"
	"github.com/frostfed/frostfed/test/testutil/kit"
	"github.com/frostfed/frostfed/test/testutil/level"
)

// A signerRig is a federation whose first member serves an external signer that may only propose.
type signerRig struct {
	*frostfedtest.Cluster
	t     *testing.T
	flags []string // of the signer

	// verdicts holds the validators' error for an address. They approve all other addresses.
	verdicts sync.Map
}

func newSignerRig(t *testing.T, options ...frostfedtest.Option) *signerRig {
	r := &signerRig{t: t}
	address := kit.FreeAddress(t)
	r.Cluster = newCluster(t, 2, append(options, frostfedtest.WithConfig(func(name string, cfg *frostfed.Config) {
		cfg.ValidateSpends = true
		cfg.Validator = func(_ context.Context, request frostfed.Request) error {
			for _, payee := range request.Spend.Payees {
				if err, ok := r.verdicts.Load(payee.Address); ok {
					return err.(error)
				}
			}
			return nil
		}
		if name == "member1" {
			cfg.API.Listen = address
		}
	}))...)
	token := execute(t, r.Config("member1").Dir, "", "admin", "token", "new", "core", "--right", "propose").want(t, 0)
	tokenFile := filepath.Join(t.TempDir(), "token")
	r.check(os.WriteFile(tokenFile, []byte(token.stdout), 0o600))
	r.flags = []string{
		"--api", "http://" + address, "--token-file", tokenFile, "wallet", "signer", "--journal", t.TempDir(),
	}
	return r
}

func (r *signerRig) check(err error) {
	r.t.Helper()
	if err != nil {
		r.t.Fatal(err)
	}
}

// run calls the signer without a data folder.
func (r *signerRig) run(stdin string, args ...string) outcome {
	return execute(r.t, "/nonexistent", stdin, append(r.flags[:len(r.flags):len(r.flags)], args...)...)
}

func (r *signerRig) sign(packet, timeout string) outcome {
	return r.run("signtx "+packet, "--stdin", "--chain", "regtest", "--timeout", timeout)
}

// payeeOf returns the script and the address of somebody outside the federation.
func (r *signerRig) payeeOf(id byte) ([]byte, string) {
	script := append([]byte{0x00, 0x14}, bytes.Repeat([]byte{id}, 20)...)
	address, err := bitcoin.EncodeAddress(bitcoin.Regtest, script)
	r.check(err)
	return script, address
}

// compose funds the treasury with a new UTXO, and returns a PSBT that spends it to a payee, with its txid.
func (r *signerRig) compose(payee byte) (packet, txid string) {
	utxo := r.Fund(100_000)
	spent, err := r.Regtest().Output(r.t.Context(), utxo)
	r.check(err)
	script, _ := r.payeeOf(payee)
	p, err := psbt.New([]*wire.OutPoint{&utxo}, []*wire.TxOut{wire.NewTxOut(99_000, script)}, 2, 0, []uint32{1})
	r.check(err)
	p.Inputs[0].WitnessUtxo = wire.NewTxOut(spent.Value, spent.PkScript)
	packet, err = p.B64Encode()
	r.check(err)
	return packet, p.UnsignedTx.TxID()
}

func (r *signerRig) wantSigned(o outcome, txid string) {
	r.t.Helper()
	var answer struct{ PSBT string }
	r.check(json.Unmarshal([]byte(o.want(r.t, cli.ExitOK).stdout), &answer))
	raw, err := base64.StdEncoding.DecodeString(answer.PSBT)
	r.check(err)
	packet, err := bitcoin.DecodePSBT(raw)
	r.check(err)
	if tx, err := packet.Extract(); err != nil || tx.TxID() != txid {
		r.t.Fatalf("the signer's answer gives %v, %v; want the signed transaction %s", tx, err, txid)
	}
}

func (r *signerRig) proposals(filter string) []*pb.Proposal {
	list, err := r.Member("member1").Client().ListProposals(r.t.Context(), &pb.ListProposalsRequest{Filter: filter})
	r.check(err)
	return list.Proposals
}

// signInBackground starts the signer, and returns once the log holds its proposal or the signer has ended.
func (r *signerRig) signInBackground(packet, timeout string) <-chan outcome {
	done := make(chan outcome, 1)
	go func() { done <- r.sign(packet, timeout) }()
	kit.Eventually(r.t, "the proposal is open", func(context.Context) error {
		if open := r.proposals("state = STATE_OPEN"); len(open) != 1 && len(done) == 0 {
			return fmt.Errorf("%d proposals are open", len(open))
		}
		return nil
	})
	return done
}

func (r *signerRig) wantUnpaid(txid string) {
	r.t.Helper()
	if payout, err := r.Member("member1").Wallet().Payout(r.t.Context(), txid); err == nil {
		r.t.Fatalf("transaction %s is %s, want no payout", txid, payout.State)
	}
	if open := r.proposals("state = STATE_OPEN"); len(open) > 0 {
		r.t.Fatalf("%s is open, want no open proposal", open[0].Name)
	}
}

func TestSignerWithTheRightToProposeNeverPaysTwice(t *testing.T) {
	level.Need(t, level.CI)
	t.Parallel()
	r := newSignerRig(t, frostfedtest.WithBitcoin())
	undecided := frostfed.Later("not yet")
	rule := func(payee byte, err error) (lift func()) {
		_, address := r.payeeOf(payee)
		r.verdicts.Store(address, err)
		return func() { r.verdicts.Delete(address) }
	}

	t.Log("it describes the treasury key, and refuses another chain or key")
	r.run("", "enumerate").want(t, cli.ExitOK, `"fingerprint":"[0-9a-f]{8}"`)
	r.run("", "getdescriptors").
		want(t, cli.ExitOK, `"internal":\["tr\(tpub\w+/1/\*\)#`, `"receive":\["tr\(tpub\w+/0/\*\)#`)
	r.run("", "--chain", "main", "getdescriptors").want(t, cli.ExitError, `^\{"error":".*mainnet instead of regtest`)
	r.run("", "--fingerprint", "00000000", "getdescriptors").want(t, cli.ExitError, "make a new wallet")
	r.sign("cHNidP8=", "1m").want(t, cli.ExitError, "error: NOT PAID")

	t.Log("a refused transaction is not paid, and can be proposed again")
	packet, txid := r.compose(1)
	lift := rule(1, fmt.Errorf("unknown payee"))
	r.sign(packet, "1m").want(t, cli.ExitRefused, `error: NOT PAID: .* member\d.* voted against`)
	r.wantUnpaid(txid)
	lift()
	r.wantSigned(r.sign(packet, "1m"), txid)
	r.wantSigned(r.sign(packet, "1m"), txid)
	if all := r.proposals(""); len(all) != 2 || !strings.HasSuffix(all[1].RequestId, txid+"/2") {
		t.Fatalf("the proposals are %v, want two, the last with the request ID %s/2", all, txid)
	}

	t.Log("it survives a restart of the daemon; an answered payment does not block its address")
	packet, txid = r.compose(1)
	lift = rule(1, undecided)
	done := r.signInBackground(packet, "50s")
	r.Stop("member1")
	lift()
	r.Start("member1")
	r.wantSigned(<-done, txid)

	t.Log("without a daemon nothing is proposed")
	packet, txid = r.compose(2)
	retry, retryID := r.compose(2)
	r.Stop("member1")
	r.sign(packet, "1s").want(t, cli.ExitNotReady, "error: NOT PAID")
	r.Start("member1")

	t.Log("a signer that is interrupted warns, and a retry with other inputs is refused once the first is paid")
	lift = rule(2, undecided)
	ctx, interrupt := context.WithCancel(t.Context())
	var stderr bytes.Buffer
	code := make(chan int, 1)
	go func() {
		args := append(r.flags[:len(r.flags):len(r.flags)], "--timeout", "10m", "signtx", packet)
		code <- run(ctx, args, func(string) string { return "" }, nil, new(bytes.Buffer), &stderr)
	}()
	kit.Eventually(t, "the proposal is open", func(context.Context) error {
		if len(r.proposals("state = STATE_OPEN")) == 0 {
			return fmt.Errorf("no proposal is open")
		}
		return nil
	})
	interrupt()
	if got := <-code; got != cli.ExitUnknown || !strings.Contains(stderr.String(), "DO NOT PAY AGAIN") {
		t.Fatalf("the interrupted signer exits with %d and %q, want %d and a warning", got, &stderr, cli.ExitUnknown)
	}
	r.sign(retry, "1s").want(t, cli.ExitUnknown, "DO NOT PAY AGAIN: the earlier transaction "+txid)
	lift()
	r.sign(retry, "50s").want(t, cli.ExitUnknown, "approved the earlier transaction "+txid)
	refusal := r.sign(retry, "50s").want(t, cli.ExitUnknown, "approved the earlier transaction "+txid)
	r.wantUnpaid(retryID)
	r.check(os.Remove(regexp.MustCompile(`first delete (\S+\.json)`).FindStringSubmatch(refusal.stderr)[1]))
	r.wantSigned(r.sign(retry, "50s"), retryID)

	t.Log("the log ends the proposal of a signer that has lost its daemon, and then the retry is paid")
	packet, txid = r.compose(3)
	retry, retryID = r.compose(3)
	lift = rule(3, undecided)
	for timeout := 2 * time.Second; ; timeout *= 2 {
		done = r.signInBackground(packet, timeout.String())
		r.Stop("member1")
		o := <-done
		r.Start("member1")
		if o.code != cli.ExitNotReady { // on a slow machine, the proposal can expire before the daemon has stopped
			o.want(t, cli.ExitUnknown, "DO NOT PAY AGAIN: transaction "+txid)
			break
		}
	}
	kit.Eventually(t, "the members vote against the expired proposal", func(context.Context) error {
		if open := r.proposals("state = STATE_OPEN"); len(open) > 0 {
			return fmt.Errorf("%s is open", open[0].Name)
		}
		return nil
	})
	lift()
	r.wantSigned(r.sign(retry, "50s"), retryID)
	r.wantUnpaid(txid)
}

// coreChain lets a cluster run on a real bitcoind.
type coreChain struct {
	t    *testing.T
	node *kit.Bitcoin
}

func (c coreChain) Backend(string) chain.Backend {
	backend, err := rpc.New(rpc.Config{
		URL: "http://" + c.node.Addr, Params: bitcoin.Regtest.Params(), Timeout: kit.Patience,
		User: kit.RPCUser, PasswordFile: c.node.PasswordFile(),
	})
	if err != nil {
		c.t.Fatal(err)
	}
	return backend
}

func (c coreChain) Mine(blocks int, payTo []byte) (hashes []chainhash.Hash, err error) {
	address, err := bitcoin.EncodeAddress(bitcoin.Regtest, payTo)
	if err != nil {
		return nil, err
	}
	return hashes, c.node.Call(c.t.Context(), &hashes, "generatetoaddress", blocks, address)
}

func TestBitcoinCoreWalletPaysThroughTheSigner(t *testing.T) {
	level.Need(t, level.CI)
	program, err := exec.LookPath("frostfed")
	if err != nil {
		t.Fatal(err)
	}
	script := filepath.Join(t.TempDir(), "signer") // bitcoind starts before the signer's flags are known
	node := kit.NewBitcoind(t, "-signer="+script, "-fallbackfee=0.00002", "-disablewallet=0")
	_, miner := (&signerRig{t: t}).payeeOf(9)
	node.Start(t, miner)
	r := newSignerRig(t, frostfedtest.WithChain(coreChain{t, node}))
	line := fmt.Sprintf("#!/bin/sh\nexec %s %s \"$@\"\n", program, strings.Join(r.flags, " "))
	r.check(os.WriteFile(script, []byte(line), 0o700))
	wallet := func(result any, method string, args ...any) {
		t.Helper()
		r.check(node.Call(t.Context(), result, method, args...))
	}
	wallet(new(any), "createwallet", "treasury", true, false, "", false, true, true, true)
	r.Fund(500_000_000)

	var own string
	var shown struct{ Address string }
	wallet(&own, "getnewaddress", "", "bech32m")
	if wallet(&shown, "walletdisplayaddress", own); shown.Address != own {
		t.Errorf("the signer shows %q, want the wallet's address %q", shown.Address, own)
	}

	_, friend := r.payeeOf(1)
	_, unknown := r.payeeOf(2)
	r.verdicts.Store(unknown, fmt.Errorf("unknown payee"))
	err = node.Call(t.Context(), new(any), "send", map[string]any{unknown: 1})
	if err == nil || !strings.Contains(err.Error(), "NOT PAID: the members have refused") {
		t.Errorf("paying an unknown payee gives the error %v, want it to show the refusal", err)
	}

	var sent, bumped struct{ TxID string }
	var mined struct{ Confirmations int }
	wallet(&sent, "send", map[string]any{friend: 1.5}, nil, "unset", 2)
	wallet(&bumped, "bumpfee", sent.TxID, map[string]any{"fee_rate": 8})
	r.Mine(1)
	if wallet(&mined, "gettransaction", bumped.TxID); mined.Confirmations != 1 {
		t.Errorf("the fee bump has %d confirmations, want 1", mined.Confirmations)
	}
	if payout, err := r.Member("member1").Wallet().Payout(t.Context(), bumped.TxID); err != nil ||
		payout.State != frostfed.PayoutConfirmed {
		t.Errorf("the federation's payout is %+v, %v; want it confirmed", payout, err)
	}
}
