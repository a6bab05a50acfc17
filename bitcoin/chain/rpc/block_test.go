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
