package main

import (
	"bytes"
	"context"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/btcsuite/btcd/blockchain"
	"github.com/btcsuite/btcd/chainhash/v2"
	"github.com/btcsuite/btcd/txscript/v2"
	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/test/kit"
)

const miners, large = 30, 12

// shares are those of a pool: miner number i has found i+1 of them.
func shares(t *testing.T, folder string) (file string, addresses []string) {
	t.Helper()
	var text strings.Builder
	for i := range miners {
		address, err := bitcoin.EncodeAddress(bitcoin.Regtest, append([]byte{0x00, 0x14}, bytes.Repeat([]byte{byte(i + 1)}, 20)...))
		if err != nil {
			t.Fatal(err)
		}
		addresses = append(addresses, address)
		text.WriteString(strings.Repeat(address+",1000\n", i+1))
	}
	file = filepath.Join(folder, "shares.csv")
	if err := os.WriteFile(file, []byte(text.String()), 0o600); err != nil {
		t.Fatal(err)
	}
	return file, addresses
}

// TestPool does what docs/run/pools.md tells the authors of pool software: four members, whose pool finds a block with this
// program.
func TestPool(t *testing.T) {
	if testing.Short() {
		t.Skip("runs daemons and a Bitcoin node; left out by -short")
	}
	dir := t.TempDir()
	program, sources, err := kit.Build(dir)
	if err := errors.Join(err, kit.DependOn(sources)); err != nil {
		t.Fatal(err)
	}
	node := kit.NewBitcoin(t, filepath.Join(dir, "bitcoin"))
	file, addresses := shares(t, dir)
	node.Start(t, addresses[0])
	node.Mine(t, 1) // so that it takes itself for one of today

	folder := filepath.Join(dir, "weights")
	if err := os.Mkdir(folder, 0o700); err != nil {
		t.Fatal(err)
	}
	members := found(t, program, dir, folder, node)
	var hub string
	kit.Eventually(t, "the members have a key for the pool", func(context.Context) (err error) {
		hub, err = address(members[0], 2)
		return err
	})

	weights, err := readShares(file)
	if err != nil {
		t.Fatal(err)
	}
	var paid []Output
	block := mine(t, node, func(value int64) []Output {
		paid = coinbase(weights, value, large+1, hub)
		return paid
	})
	if err := publish(folder, block, weights); err != nil {
		t.Fatal(err)
	}
	owed := paid[large].Sat
	for _, member := range members {
		kit.Eventually(t, "the small miners are credited, with a last will", func(context.Context) error {
			var pool struct {
				Balance  int64 `json:",string"`
				Accounts int
				Coins    []struct{ Will bool }
			}
			if err := get(member+"/pool/coins", &pool); err != nil {
				return err
			}
			if len(pool.Coins) != 1 || !pool.Coins[0].Will || pool.Balance != owed || pool.Accounts != miners-large {
				return fmt.Errorf("%+v", pool)
			}
			return nil
		})
	}
	var smallest struct {
		Owed int64 `json:",string"`
	}
	if err := get(members[3]+"/pool/miners/"+addresses[0], &smallest); err != nil {
		t.Fatal(err)
	}
	// It did one share of so many, the small ones together those of numbers 1 to 18.
	if want := owed / (18 * 19 / 2); smallest.Owed < want-1 || smallest.Owed > want+1 {
		t.Errorf("the smallest miner is owed %d sat, not %d", smallest.Owed, want)
	}
	if err := get(members[3]+"/pool/miners/"+addresses[miners-1], &smallest); err == nil || !strings.Contains(err.Error(), "404") {
		t.Errorf("the largest miner, which the coinbase paid: %v", err)
	}
}

// found makes a federation whose members look for weights in a folder, and returns where they answer pool nodes.
func found(t *testing.T, program, dir, folder string, node *kit.Bitcoin) (members []string) {
	t.Helper()
	phrase := filepath.Join(dir, "passphrase")
	if err := os.WriteFile(phrase, []byte("worth nothing\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	names := []string{"alice", "bob", "carol", "dave"}
	command := func(name string, args ...string) *exec.Cmd {
		cmd := exec.Command(program, args...)
		cmd.Env = []string{"FROSTFED_DIR=" + filepath.Join(dir, name), "FROSTFED_PASSPHRASE_FILE=" + phrase}
		return cmd
	}
	run := func(name string, args ...string) string {
		t.Helper()
		out, err := command(name, args...).CombinedOutput()
		if err != nil {
			t.Fatalf("%s: frostfed %s: %v\n%s", name, strings.Join(args, " "), err, out)
		}
		return strings.TrimSpace(string(out))
	}
	charter := filepath.Join(dir, "charter.toml")
	cards := []string{"charter", "new", "--name", "pool", "-o", charter}
	for _, name := range names {
		host, port, _ := strings.Cut(kit.FreeAddress(t), ":")
		run(name, "init", "--name", name, "--network", "regtest", "--work-factor", "10", "--listen", "/ip4/"+host+"/tcp/"+port,
			"--chain-url", "http://"+node.Addr, "--chain-user", kit.RPCUser, "--chain-password-file", node.PasswordFile())
		cards = append(cards, run(name, "card"))

		listen := kit.FreeAddress(t)
		members = append(members, "http://"+listen)
		path := filepath.Join(dir, name, "config.toml")
		text, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		before, pool, _ := strings.Cut(string(text), "[pool]")
		pool = strings.NewReplacer("source = 'none'", "source = 'file'", "folder = ''", "folder = '"+folder+"'", "listen = ''", "listen = '"+listen+"'").Replace(pool)
		if err := os.WriteFile(path, []byte(before+"[pool]"+pool), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	run(names[0], cards...)
	for _, name := range names {
		run(name, "charter", "adopt", charter)
		kit.Start(t, filepath.Join(dir, name, "log"), command(name, "run"), nil)
	}
	run(names[0], "status", "--wait", "60s")
	run(names[0], "key", "new", "pool", "--wait")
	return members
}

func get(url string, into any) error {
	resp, err := http.Get(url)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		return errors.New(resp.Status)
	}
	return json.NewDecoder(resp.Body).Decode(into)
}

// mine makes a block as a pool's server does, from the node's template, and returns its hash.
func mine(t *testing.T, node *kit.Bitcoin, pay func(value int64) []Output) string {
	t.Helper()
	var template struct {
		Version, Height   int32
		PreviousBlockHash string
		CoinbaseValue     int64
		CurTime           int64
		Bits              string
	}
	if err := node.Call(t.Context(), &template, "getblocktemplate", map[string]any{"rules": []string{"segwit"}, "capabilities": []string{"coinbasevalue"}}); err != nil {
		t.Fatal(err)
	}
	script, err := txscript.NewScriptBuilder().AddInt64(int64(template.Height)).AddData([]byte("examples/pool")).Script()
	if err != nil {
		t.Fatal(err)
	}
	tx := wire.NewMsgTx(2)
	tx.AddTxIn(wire.NewTxIn(wire.NewOutPoint(&chainhash.Hash{}, wire.MaxPrevOutIndex), script, nil))
	for _, o := range pay(template.CoinbaseValue) {
		script, err := bitcoin.ParseAddress(bitcoin.Regtest, o.Address)
		if err != nil {
			t.Fatal(err)
		}
		tx.AddTxOut(wire.NewTxOut(o.Sat, script))
	}
	previous, err := chainhash.NewHashFromStr(template.PreviousBlockHash)
	if err != nil {
		t.Fatal(err)
	}
	var target uint32
	if _, err := fmt.Sscanf(template.Bits, "%x", &target); err != nil {
		t.Fatal(err)
	}
	merkle := tx.TxHash()
	block := wire.NewMsgBlock(wire.NewBlockHeader(template.Version, previous, &merkle, target, 0))
	block.Header.Timestamp = time.Unix(template.CurTime, 0)
	block.Transactions = []*wire.MsgTx{tx}
	hash := block.BlockHash()
	for ; blockchain.HashToBig(&hash).Cmp(blockchain.CompactToBig(target)) > 0; hash = block.BlockHash() {
		block.Header.Nonce++
	}
	var raw bytes.Buffer
	if err := block.Serialize(&raw); err != nil {
		t.Fatal(err)
	}
	var refused any
	if err := node.Call(t.Context(), &refused, "submitblock", hex.EncodeToString(raw.Bytes())); err != nil || refused != nil {
		t.Fatalf("the node refuses the block: %v %v", refused, err)
	}
	return hash.String()
}
