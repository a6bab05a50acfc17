package epoch

import (
	"encoding/base64"
	"encoding/hex"
	"strings"
	"testing"

	"github.com/btcsuite/btcd/btcutil/v2"
	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
)

// TestBitcoindWallet: the wallet of a real node computes the address of a bond from the
// descriptor that we print, and with the owner's key in it signs the exit.
func TestBitcoindWallet(t *testing.T) {
	t.Parallel()
	c := bitcoindChain(t, "-minrelaytxfee=0.000001", "-blockmintxfee=0.000001")
	l := &life{T: t, chain: c, miner: newSecret("miner", 0)}
	call := func(result any, method string, params ...any) {
		t.Helper()
		l.must(c.(*nodeChain).node.Call(t.Context(), result, method, params...))
	}
	l.fund()
	d := founding(newSecret("wallet", 0), 3)
	d.Terms = shortTerms()
	e := mustNew(t, d)
	bond := e.Bond(1)
	var addresses []string
	call(&addresses, "deriveaddresses", bond.Descriptor())
	if len(addresses) != 1 || addresses[0] != bond.Address {
		t.Errorf("%s: %s, want %s", bond.Descriptor(), addresses, bond.Address)
	}

	const value = 300_000
	tx := l.pay(wire.NewTxOut(value, bond.Script))
	l.submit(tx, int(d.Terms.Delay))
	wif, err := btcutil.NewWIF(owner(t, e.Members[1]).PrivateKey, bitcoin.Regtest.Params(), true)
	l.must(err)
	text, _, _ := strings.Cut(bond.Descriptor(), "#")
	text = strings.Replace(text, hex.EncodeToString(bond.Owner[:]), wif.String(), 1)
	var info struct{ Checksum string }
	call(&info, "getdescriptorinfo", text)
	call(new(any), "createwallet", "owner")
	var imported []struct {
		Success bool
		Error   any
	}
	call(&imported, "importdescriptors", []any{map[string]any{"desc": text + "#" + info.Checksum, "timestamp": "now"}})
	if !imported[0].Success {
		t.Fatalf("%+v", imported)
	}

	x, err := NewExit(bond, wire.OutPoint{Hash: tx.TxHash()}, value, p2trOf(newSecret("home", 0)), bitcoin.LowestFeeRate)
	l.must(err)
	raw, err := x.PSBT()
	l.must(err)
	var signed struct{ PSBT string }
	call(&signed, "walletprocesspsbt", base64.StdEncoding.EncodeToString(raw))
	packet, err := bitcoin.DecodePSBT([]byte(signed.PSBT))
	l.must(err)
	exit, err := x.FinishPSBT(packet)
	l.must(err)
	l.submit(exit, 0)
}
