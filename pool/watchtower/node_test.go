package watchtower_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/btcsuite/btcd/txscript/v2"
	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/bitcoin/chain/rpc"
	"github.com/frostfed/frostfed/internal/testutil/kit"
	"github.com/frostfed/frostfed/internal/testutil/must"
	"github.com/frostfed/frostfed/pool"
	"github.com/frostfed/frostfed/pool/watchtower"
)

// TestFallbackOnBitcoind takes a fallback payout with two full batch outputs through a real node's policy and consensus
// rules.
func TestFallbackOnBitcoind(t *testing.T) {
	ctx := t.Context()
	node := kit.NewBitcoind(t)
	node.Start(t, must.Get(bitcoin.EncodeAddress(bitcoin.Regtest, poolScript())))
	var coinbases []*wire.MsgTx
	for _, hash := range node.Mine(t, 2) {
		coinbases = append(coinbases, node.Block(t, hash).Transactions[0])
	}
	u := reward(wire.OutPoint{Hash: coinbases[0].TxHash()}, bitcoin.Sat(coinbases[0].TxOut[0].Value), 2*pool.BatchSize)
	member := watchtower.Dir(t.TempDir())
	id, fallback := publish(t, member, u)

	backend := must.Get(rpc.New(rpc.Config{
		URL:          "http://" + node.Addr,
		Params:       bitcoin.Regtest.Params(),
		User:         kit.RPCUser,
		PasswordFile: node.PasswordFile(),
	}))
	config := watchtower.Config{Federation: id, Mirrors: []string{serve(t, member)}, Backend: backend}
	config.Dir = watchtower.Dir(t.TempDir())
	if err := must.Get(watchtower.New(config)).Sync(ctx); err != nil {
		t.Fatal(err)
	}

	signed := func(i int) *wire.MsgTx {
		tx := fallback.Transaction(i).Tx
		signature := sign(fallback.Txs[i].Sighash)
		tx.TxIn[0].Witness = wire.TxWitness{signature[:]}
		return tx
	}
	wantLocked := func(i int) {
		t.Helper()
		if err := backend.Test(ctx, signed(i)); err == nil || !strings.Contains(err.Error(), "non-BIP68-final") {
			t.Fatalf("transaction %d one block before its lock ends: %v, want non-BIP68-final", i, err)
		}
	}
	// send runs a watchtower with a target fee rate, and checks which transactions of the fallback payout are then in
	// the mempool.
	send := func(satPerVByte int64, want ...int) {
		t.Helper()
		config.MinFeeRate = bitcoin.PerVByte(satPerVByte)
		if err := must.Get(watchtower.New(config)).Send(ctx); err != nil {
			t.Fatalf("Send at %d sat/vB: %v", satPerVByte, err)
		}
		var got []int
		for i, tx := range fallback.Txs {
			if node.InMempool(ctx, tx.ID.String()) == nil {
				got = append(got, i)
			}
		}
		if !slices.Equal(got, want) {
			t.Fatalf("after Send at %d sat/vB the mempool has the transactions %v, want %v", satPerVByte, got, want)
		}
	}
	mineEmpty := func(n int) {
		t.Helper()
		for range n {
			if err := node.Call(ctx, new(any), "generateblock", "raw(51)", []string{}); err != nil {
				t.Fatal(err)
			}
		}
	}

	// Transaction 0 is the root transaction, 1 to 5 are the fee tiers of the first batch output, and 6 to 10 those of
	// the second batch output.
	node.Mine(t, int(terms.FallbackDelay)-3)
	wantLocked(0)
	send(1)
	node.Mine(t, 1)
	send(1, 0)
	node.Mine(t, 1)
	wantLocked(2)
	send(1000, 1, 6)
	mineEmpty(1)
	send(4, 2, 7)
	send(1, 2, 7) // The node refuses the cheaper fee tiers, which isn't an error.
	mineEmpty(3 * int(terms.FeeTierDelay))
	send(10, 3, 8)
	send(1000, 5, 10)

	// A third party adds a fee through the anchor, which needs no signature. The second coinbase serves as that party's
	// UTXO.
	tier := signed(5)
	child := wire.NewMsgTx(3)
	child.AddTxIn(&wire.TxIn{PreviousOutPoint: wire.OutPoint{Hash: coinbases[1].TxHash()}})
	child.AddTxIn(&wire.TxIn{PreviousOutPoint: wire.OutPoint{Hash: tier.TxHash(), Index: pool.BatchSize}})
	child.AddTxOut(wire.NewTxOut(coinbases[1].TxOut[0].Value-100_000, poolScript()))
	fetcher := txscript.NewMultiPrevOutFetcher(map[wire.OutPoint]*wire.TxOut{
		child.TxIn[0].PreviousOutPoint: coinbases[1].TxOut[0],
		child.TxIn[1].PreviousOutPoint: tier.TxOut[pool.BatchSize],
	})
	hashes := txscript.NewTxSigHashes(child, fetcher)
	signature := sign([32]byte(must.Get(txscript.CalcTaprootSignatureHash(hashes, 0, child, 0, fetcher))))
	child.TxIn[0].Witness = wire.TxWitness{signature[:]}
	if err := backend.Submit(ctx, child); err != nil {
		t.Fatalf("a child that spends the anchor: %v", err)
	}

	node.Mine(t, 1)
	send(1000)
	for _, i := range []int{5, 10} {
		out, err := backend.Output(ctx, wire.OutPoint{Hash: fallback.Txs[i].ID})
		if owner := fallback.Transaction(i).Outputs[0].Owners[0]; err != nil || bitcoin.Sat(out.Value) != owner.Amount {
			t.Errorf("the first payee of transaction %d has %d sat (%v), want %d", i, out.Value, err, owner.Amount)
		}
	}
}

func TestWatchtowerChecksRelayPolicyEarly(t *testing.T) {
	for _, name := range []string{"pruned bitcoind", "mempooltruc=reject", "btcd"} {
		t.Run(name, func(t *testing.T) {
			var node *kit.Bitcoin
			if name == "btcd" {
				node = kit.NewBtcd(t)
			} else {
				node = kit.NewBitcoind(t, "-prune=550", "-disablewallet")
			}
			if name == "mempooltruc=reject" {
				node.Conf = []string{name}
			}
			node.Start(t, must.Get(bitcoin.EncodeAddress(bitcoin.Regtest, poolScript())))
			node.Mine(t, 1)
			var mempool struct {
				TRUC string `json:"truc_policy"`
			}
			if err := node.Call(t.Context(), &mempool, "getmempoolinfo"); err != nil {
				t.Fatal(err)
			}

			config, _, _ := setUp(t)
			config.Backend = must.Get(rpc.New(rpc.Config{
				URL:          "http://" + node.Addr,
				Params:       bitcoin.Regtest.Params(),
				User:         kit.RPCUser,
				PasswordFile: node.PasswordFile(),
			}))
			wt := must.Get(watchtower.New(config))
			must.Do(t, wt.Sync(t.Context()))
			must.Do(t, wt.Send(t.Context()))

			relays := name != "btcd" && mempool.TRUC != "reject" // Bitcoin Core ignores that option of Knots.
			status := wt.Status()
			if (status.Relay == nil) != relays {
				t.Errorf("the probe's result is %v, want relaying: %t", status.Relay, relays)
			}
			if problems := status.Problems(); (len(problems) == 0) != relays {
				t.Errorf("the problems are %q, want healthy: %t", problems, relays)
			}
			t.Logf("the probe's result: %v", wt.Status().Relay)
		})
	}
}

// TestFallbackWithAnAddressThatKnotsFilters checks that the watchtower suggests a remedy, and that the remedy works.
func TestFallbackWithAnAddressThatKnotsFilters(t *testing.T) {
	filtered := append([]byte{0, 32}, "\x00\x1estamp:"+strings.Repeat("x", 24)...)
	for _, policy := range []string{"corepolicy=0", "corepolicy=1"} {
		t.Run(policy, func(t *testing.T) {
			node := kit.NewBitcoind(t)
			node.Conf = []string{policy}
			node.Start(t, must.Get(bitcoin.EncodeAddress(bitcoin.Regtest, poolScript())))
			var info struct{ Subversion string }
			must.Do(t, node.Call(t.Context(), &info, "getnetworkinfo"))
			wantRejection := policy == "corepolicy=0" && strings.Contains(info.Subversion, "Knots")

			coinbase := node.Block(t, node.Mine(t, int(terms.FallbackDelay))[0]).Transactions[0]
			u := reward(wire.OutPoint{Hash: coinbase.TxHash()}, bitcoin.Sat(coinbase.TxOut[0].Value), 2)
			u.Balances = pool.NewBalanceTable([]pool.Account{
				{ID: pool.ScriptAccount(filtered), Amount: u.Value / 2},
				{ID: pool.ScriptAccount(minerScript(0)), Amount: u.Value / 2},
			})
			member := watchtower.Dir(t.TempDir())
			id, _ := publish(t, member, u)
			wt := must.Get(watchtower.New(watchtower.Config{
				Federation: id,
				Mirrors:    []string{serve(t, member)},
				Dir:        watchtower.Dir(t.TempDir()),
				Backend: must.Get(rpc.New(rpc.Config{
					URL:          "http://" + node.Addr,
					Params:       bitcoin.Regtest.Params(),
					User:         kit.RPCUser,
					PasswordFile: node.PasswordFile(),
				})),
			}))
			must.Do(t, wt.Sync(t.Context()))
			must.Do(t, wt.Send(t.Context())) // the root transaction, which doesn't pay any miners
			must.Do(t, wt.Status().Relay)
			node.Mine(t, 1+int(terms.FeeTierDelay))

			err := wt.Send(t.Context())
			if !wantRejection {
				must.Do(t, err)
				return
			}
			for _, want := range []string{"tokens-olga", "corepolicy=1"} {
				if err == nil || !strings.Contains(err.Error(), want) {
					t.Errorf("Send = %v, want an error containing %q", err, want)
				}
			}
		})
	}
}
