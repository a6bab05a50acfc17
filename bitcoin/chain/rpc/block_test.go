package rpc

import (
	"bytes"
	"encoding/hex"
	"runtime"
	"slices"
	"strings"
	"testing"

	"github.com/btcsuite/btcd/chaincfg/v2"
	"github.com/btcsuite/btcd/chainhash/v2"
	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/funds/chaintest"
	"github.com/frostfed/frostfed/internal/testutil/cputime"
)

// FuzzDecodeBlock checks that decodeBlock accepts exactly the blocks that btcd decodes without trailing bytes.
func FuzzDecodeBlock(f *testing.F) {
	for _, block := range []*wire.MsgBlock{
		chaincfg.MainNetParams.GenesisBlock,
		chaintest.NextBlock(chainhash.Hash{}, 1), // has a witness
	} {
		var raw bytes.Buffer
		if err := block.Serialize(&raw); err != nil {
			f.Fatal(err)
		}
		f.Add(raw.Bytes())
		f.Add(raw.Bytes()[:raw.Len()-1])
		f.Add(append(slices.Clone(raw.Bytes()), 0))
	}
	f.Fuzz(func(t *testing.T, raw []byte) {
		r := bytes.NewReader(raw)
		want := new(wire.MsgBlock).Deserialize(r) == nil && r.Len() == 0
		if _, err := decodeBlock(raw); (err == nil) != want {
			t.Errorf("decodeBlock(%x) = %v, want accepted = %v", raw, err, want)
		}
	})
}

func TestHexResultMustBeAString(t *testing.T) {
	wantOK := map[string]bool{
		`"result": "0aFf" `: true, `"result":""`: true,
		`"result":12`: false, `"result":null`: false, `"result":["00"]`: false, `"result":"0"`: false,
		`"result":"00\""`: false, `"result":"00`: false, ``: false,
	}
	for field, want := range wantOK {
		if err := decode([]byte("{"+field+"}"), new(hexBytes)); (err == nil) != want {
			t.Errorf("decode({%s}) = %v, want success = %t", field, err, want)
		}
	}
}

// BenchmarkReadBlock decodes the response for a block of 1 MB.
func BenchmarkReadBlock(b *testing.B) {
	tx := wire.NewMsgTx(2)
	tx.AddTxIn(wire.NewTxIn(new(wire.OutPoint), make([]byte, 107), nil))
	tx.AddTxOut(wire.NewTxOut(1, make([]byte, 34)))
	tx.AddTxOut(wire.NewTxOut(1, make([]byte, 34)))
	var block bytes.Buffer
	if err := (&wire.MsgBlock{Transactions: slices.Repeat([]*wire.MsgTx{tx}, 4100)}).Serialize(&block); err != nil {
		b.Fatal(err)
	}
	body := []byte(`{"result":"` + hex.EncodeToString(block.Bytes()) + `","error":null,"id":0}`)

	start := cputime.Used()
	for b.Loop() {
		var raw hexBytes
		if err := decode(body, &raw); err != nil {
			b.Fatal(err)
		}
		if _, err := decodeBlock(raw); err != nil {
			b.Fatal(err)
		}
	}
	b.ReportMetric((cputime.Used()-start).Seconds()*1000/float64(b.N), "cpu-ms/op")
}

func TestResponseAllocationsAreBounded(t *testing.T) {
	const (
		budget   = 16 << 20     // bytes allocated by one call
		millions = "fec0c62d00" // 3,000,000 as a variable-length integer
	)
	oneTx := hex.EncodeToString(make([]byte, 80)) + "01" + "02000000"
	oneInput := "01" + hex.EncodeToString(make([]byte, 41))
	list := func(n int) string { return "[" + strings.Repeat("{},", n) + "{}]" }
	block := func(c *Client) error { _, err := c.Block(t.Context(), chainhash.Hash{1}); return err }
	for name, test := range map[string]struct {
		answers map[string]string
		call    func(*Client) error
	}{
		"inputs":  {map[string]string{"getblock": `"` + oneTx + "fe00350c00" + `"`}, block},
		"outputs": {map[string]string{"getblock": `"` + oneTx + oneInput + millions + `"`}, block},
		"witness items": {
			map[string]string{"getblock": `"` + oneTx + "0001" + oneInput + "00" + millions + `"`}, block,
		},
		"peers": {
			map[string]string{"getblock": `!{"code":-1,"message":"pruned"}`, "getpeerinfo": list(200_000)}, block,
		},
		"verdicts": {
			map[string]string{"testmempoolaccept": list(500_000)},
			func(c *Client) error { return c.Test(t.Context(), wire.NewMsgTx(2)) },
		},
	} {
		c := fakeNode(t, test.answers)
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		err := test.call(c)
		runtime.ReadMemStats(&after)
		if used := after.TotalAlloc - before.TotalAlloc; err == nil || used > budget {
			t.Errorf("too many %s: allocated %d bytes with error %v, want an error within %d", name, used, err, budget)
		}
	}
}

func TestFeeEstimateIsCapped(t *testing.T) {
	c := fakeNode(t, map[string]string{"estimatesmartfee": `{"feerate":21000000}`})
	if got, err := c.FeeRate(t.Context(), 6); err != nil || got != bitcoin.MaxFeeRate {
		t.Errorf("FeeRate with an estimate of 21 million BTC/kvB = %d, %v, want %d", got, err, bitcoin.MaxFeeRate)
	}
}
