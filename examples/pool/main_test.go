package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/btcsuite/btcd/chainhash/v2"
	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed"
	"github.com/frostfed/frostfed/api/client"
	pb "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/frostfedtest"
	"github.com/frostfed/frostfed/internal/member/poolnode"
	"github.com/frostfed/frostfed/modules/hub"
	"github.com/frostfed/frostfed/pool"
	"github.com/frostfed/frostfed/test/testutil/kit"
	"github.com/frostfed/frostfed/test/testutil/pooltest"
)

const btc = 100_000_000

var ann, ben, cay = pooltest.Miner("ann"), pooltest.Miner("ben"), pooltest.Miner("cay")

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func toWire(t *testing.T, outputs []output) (txOuts []*wire.TxOut) {
	t.Helper()
	for _, o := range outputs {
		script, err := bitcoin.ParseAddress(bitcoin.Regtest, o.Address)
		must(t, err)
		txOuts = append(txOuts, wire.NewTxOut(int64(o.Sat), script))
	}
	return txOuts
}

func TestTheFederationCreditsTheMinersThatTheCoinbaseLeavesOut(t *testing.T) {
	folder, shares := t.TempDir(), filepath.Join(t.TempDir(), "shares.csv")
	server := httptest.NewServer(weightsFolder(folder).handler())
	defer server.Close()
	byHTTP, err := poolnode.HTTP(server.URL + "/weights/{block}")
	must(t, err)
	c := frostfedtest.NewCluster(t, 2, frostfedtest.WithPool(hub.DefaultParams()),
		frostfedtest.WithConfig(func(_ string, cfg *frostfed.Config) {
			cfg.ServeAPI, cfg.Pool.Shares = true, byHTTP
		}))
	_, err = c.Member("member1").PoolAddress(t.Context()) // waits for the first address
	must(t, err)
	dir := c.Config("member1").Dir

	var template struct {
		Template string
		Outputs  []output
	}
	makeTemplate := func(out io.Writer, rows ...string) {
		must(t, os.WriteFile(shares, []byte(strings.Join(rows, "\n")), 0o600))
		must(t, run(t.Context(), []string{
			"template", "-folder", folder, "-socket", filepath.Join(dir, client.SocketName), "-outputs", "3",
			"-value", fmt.Sprint(50 * btc), "-fee", "2000", "-fee-address", pooltest.Miner("pool"), shares,
		}, out))
	}
	var printed bytes.Buffer
	makeTemplate(&printed, ann+".rig1,2", ann+".rig2,2", ben+",3", cay+",2", "typo,1")
	must(t, json.Unmarshal(printed.Bytes(), &template))
	makeTemplate(io.Discard, ann+",4", cay+",50") // Shares arrive while the miners work on the first template.

	block, err := c.Regtest().MinePaying(func(int64) []*wire.TxOut { return toWire(t, template.Outputs) })
	must(t, err)
	if _, err := byHTTP(t.Context(), block); !errors.Is(err, poolnode.ErrNotYet) {
		t.Errorf("the server's answer before the block is published = %v, want ErrNotYet", err)
	}
	must(t, run(t.Context(), []string{"found", "-folder", folder, template.Template, block.String()}, io.Discard))
	c.Mine(1) // Members that have asked too early ask again with the next block.

	kit.Eventually(t, "the miners are credited", func(ctx context.Context) error {
		for miner, want := range map[string]int64{ann: 0, ben: 24 * btc * 3 / 5, cay: 24 * btc * 2 / 5} {
			got, err := client.New(dir).GetMiner(ctx, &pb.GetMinerRequest{Name: "miners/" + miner})
			if err != nil {
				return err
			}
			if got.ProvisionalSat != want {
				return fmt.Errorf("%s has %d sat, want %d", miner, got.ProvisionalSat, want)
			}
		}
		return nil
	})
}

// A pool changes the rule for its coinbase, but the program that states the weights keeps the old rule or stops
// counting. A member must then refuse the weights, and not credit wrong amounts.
func TestWeightsThatNoLongerFollowThePoolsRuleAreRefused(t *testing.T) {
	actual := map[string]uint64{ann: 5000, ben: 3000, cay: 2000}
	outputs, _, err := payoutRule{outputs: 2}.coinbase(bitcoin.Regtest, actual, 50*btc, pooltest.Miner("federation"))
	must(t, err)
	reward := pool.Reward{Network: bitcoin.Regtest, Outputs: toWire(t, outputs), Index: uint32(len(outputs) - 1)}

	for name, stated := range map[string]map[string]uint64{
		"the right weights":                 actual,
		"a window that is too long":         {ann: 5000, ben: 3000, cay: 2100},
		"a miner whose work is missing":     {ann: 5000, ben: 3000},
		"a miner whose shares cost no work": {ann: 5000, ben: 3000, cay: 2_000_000_000},
	} {
		folder, block := weightsFolder(t.TempDir()), chainhash.Hash{1}
		id, err := folder.save(answer{Version: 1, Weights: stated})
		must(t, err)
		must(t, folder.publish(id, block.String()))
		server := httptest.NewServer(folder.handler())
		t.Cleanup(server.Close)
		source, err := poolnode.HTTP(server.URL + "/weights/{block}")
		must(t, err)
		shares, err := source(t.Context(), block)
		must(t, err)
		_, err = reward.Credit(shares)
		_, isRefused := errors.AsType[*pool.MismatchError](err)
		if want := name != "the right weights"; isRefused != want || !want && err != nil {
			t.Errorf("%s: error = %v, want a mismatch: %t", name, err, want)
		}
	}
}

func TestRulesThatMembersCouldNotCheckAreRefused(t *testing.T) {
	for name, rule := range map[string]payoutRule{
		"no room for a miner":       {outputs: 1},
		"the fee takes the room":    {outputs: 2, feeAddress: ann, feeBasisPoints: 100},
		"the fee takes all":         {outputs: 13, feeAddress: ann, feeBasisPoints: 10_000},
		"a fee without its address": {outputs: 13, feeBasisPoints: 100},
	} {
		if _, _, err := rule.coinbase(bitcoin.Regtest, map[string]uint64{ben: 1, cay: 1}, btc, ann); err == nil {
			t.Errorf("%s: the rule was accepted, want an error", name)
		}
	}
}
