package e2e

import (
	"bytes"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/test/kit"
)

// TestWallet has an unchanged wallet of a real bitcoind pay through the federation, which is its
// external signer.
func TestWallet(t *testing.T) {
	if _, err := kit.FindBitcoind(); err != nil {
		t.Skip(err)
	}
	f := newFederation(t)
	program, err := frostfed()
	if err != nil {
		t.Fatal(err)
	}
	f.node.Args = []string{"-signer=" + program + " --dir " + f.alice.dir + " signer --timeout 20s", "-fallbackfee=0.00002"}
	friend, stranger, unknown := f.addressOf(1), f.addressOf(2), f.addressOf(3)
	var funded struct{ PSBT string }
	play(t, []step{
		{"found", func() {
			f.found()
			for _, m := range f.members {
				allowed := []string{friend, stranger}
				if m == f.bob || m == f.carol {
					allowed = allowed[:1]
				}
				m.configure("allow_list = []", `allow_list = ["`+strings.Join(allowed, `", "`)+`"]`)
			}
		}},
		{"start", f.start},
		{"generate a key", f.generateKey},
		{"fund", f.fund},
		{"make the wallet", func() {
			f.rpc(new(any), "createwallet", "fed", true, false, "", false, true, true, true)
			f.rpc(new(any), "rescanblockchain") // the coins are older than the wallet
			var balance float64
			if f.rpc(&balance, "getbalance"); balance <= 0 {
				t.Errorf("the wallet has %v", balance)
			}
		}},
		{"an address of the wallet", func() {
			var address string
			var shown struct{ Address string }
			f.rpc(&address, "getnewaddress", "", "bech32m")
			if f.rpc(&shown, "walletdisplayaddress", address); shown.Address != address {
				t.Errorf("the federation shows %q, the wallet %q", shown.Address, address)
			}
		}},
		{"pay a friend", func() {
			var sent struct {
				Complete bool
				TxID     string
			}
			f.rpc(&sent, "send", map[string]any{friend: 1.5})
			if !sent.Complete {
				t.Fatalf("not signed: %+v", sent)
			}
			tip := f.node.Block(t, f.mine(1))
			if findTx(tip, sent.TxID) == nil {
				t.Errorf("the block does not hold %s", sent.TxID)
			}
		}},
		{"pay a stranger whom two refuse", func() { f.refused("bob: not_allow_listed", "send", map[string]any{stranger: 1}) }},
		{"pay one whom all refuse", func() { f.refused("refused by policy: not_allow_listed", "send", map[string]any{unknown: 1}) }},
		{"raise the fee", func() {
			var sent, bumped struct{ TxID string }
			f.rpc(&sent, "send", map[string]any{friend: 3}, nil, "unset", 2)
			f.rpc(&bumped, "bumpfee", sent.TxID, map[string]any{"fee_rate": 8})
			if block := f.node.Block(t, f.mine(1)); findTx(block, bumped.TxID) == nil || findTx(block, sent.TxID) != nil {
				t.Errorf("the block does not hold %s in the place of %s", bumped.TxID, sent.TxID)
			}
		}},
		{"two members are away", func() {
			f.rpc(&funded, "walletcreatefundedpsbt", []any{}, map[string]any{friend: 2})
			f.dave.kill()
			f.erin.kill()
			f.refused("the members did not sign within 20s", "walletprocesspsbt", funded.PSBT)
		}},
		{"they return, and nothing is paid", func() {
			f.dave.start()
			f.erin.start()
			f.connected()
			f.mine(1)
			var pending []string
			if f.rpc(&pending, "getrawmempool"); len(pending) > 0 {
				t.Errorf("on its way: %v", pending)
			}
		}},
		{"sign it again, and finalize elsewhere", func() {
			var signed struct{ PSBT string }
			var final struct{ Hex string }
			var txid string
			f.rpc(&signed, "walletprocesspsbt", funded.PSBT, true, "DEFAULT", true, false)
			f.rpc(&final, "finalizepsbt", signed.PSBT)
			f.rpc(&txid, "sendrawtransaction", final.Hex)
			if findTx(f.node.Block(t, f.mine(1)), txid) == nil {
				t.Errorf("the block does not hold %s", txid)
			}
		}},
	})
}

// addressOf is an address outside the federation.
func (f *federation) addressOf(i byte) string {
	f.Helper()
	address, err := bitcoin.EncodeAddress(bitcoin.Regtest, append([]byte{0x00, 0x14}, bytes.Repeat([]byte{i}, 20)...))
	if err != nil {
		f.Fatal(err)
	}
	return address
}

func (f *federation) rpc(result any, method string, args ...any) {
	f.Helper()
	if err := f.node.Call(f.Context(), result, method, args...); err != nil {
		f.Fatal(err)
	}
}

// refused calls the wallet, which must say why it cannot do this.
func (f *federation) refused(reason, method string, args ...any) {
	f.Helper()
	if err := f.node.Call(f.Context(), new(any), method, args...); err == nil || !strings.Contains(err.Error(), reason) {
		f.Errorf("%s %v: %v, want %q", method, args, err, reason)
	}
}

// configure changes a line of the member's configuration.
func (m *member) configure(old, line string) {
	m.t.Helper()
	file := filepath.Join(m.dir, "config.toml")
	text, err := os.ReadFile(file)
	if err != nil {
		m.t.Fatal(err)
	}
	if !bytes.Contains(text, []byte(old)) {
		m.t.Fatalf("%s has no %q", file, old)
	}
	if err := os.WriteFile(file, bytes.Replace(text, []byte(old), []byte(line), 1), 0o600); err != nil {
		m.t.Fatal(err)
	}
}
