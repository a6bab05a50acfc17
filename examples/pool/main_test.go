package main

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed"
	"github.com/frostfed/frostfed/api/client"
	pb "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/frostfedtest"
	"github.com/frostfed/frostfed/internal/poolnode"
	"github.com/frostfed/frostfed/modules/hub"
	"github.com/frostfed/frostfed/test/kit"
	"github.com/frostfed/frostfed/test/pooltest"
)

func TestTheFederationCreditsTheMinersThatTheCoinbaseLeavesOut(t *testing.T) {
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	folder := t.TempDir()
	source, err := poolnode.Folder(folder)
	must(err)
	c := frostfedtest.NewCluster(t, 2, frostfedtest.WithPool(hub.DefaultParams()),
		frostfedtest.WithConfig(func(_ string, cfg *frostfed.Config) { cfg.ServeAPI, cfg.Pool.Shares = true, source }))
	ann, ben, cay := pooltest.Miner("ann"), pooltest.Miner("ben"), pooltest.Miner("cay")
	file := filepath.Join(t.TempDir(), "shares.csv")
	shares := []string{ann + ".rig1,2", ann + ".rig2,2", ben + ",3", cay + ",2", "typo,1"}
	must(os.WriteFile(file, []byte(strings.Join(shares, "\n")), 0o600))
	weights, err := readShares(file)
	must(err)

	_, err = c.Member("member1").PoolAddress(t.Context()) // waits for the first address
	must(err)
	dir := c.Config("member1").Dir
	network, federation, err := askMember(t.Context(), filepath.Join(dir, client.SocketName))
	must(err)
	block, err := c.Regtest().MinePaying(func(value int64) (outputs []*wire.TxOut) {
		for _, o := range coinbase(network, weights, uint64(value), 2, federation) {
			script, err := bitcoin.ParseAddress(network, o.Address)
			must(err)
			outputs = append(outputs, wire.NewTxOut(int64(o.Sat), script))
		}
		return outputs
	})
	must(err)
	must(publish(folder, block.String(), weights))
	c.Mine(1) // Members that have asked too early ask again with the next block.

	const btc = 100_000_000
	kit.Eventually(t, "the miners are credited", func(ctx context.Context) error {
		for miner, want := range map[string]int64{ann: 0, ben: 15 * btc, cay: 10 * btc, "typo": 5 * btc} {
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
