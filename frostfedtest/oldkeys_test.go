package frostfedtest_test

import (
	"context"
	"os"
	"path/filepath"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/btcsuite/btcd/btcec/v2"
	"github.com/btcsuite/btcd/txscript/v2"
	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed"
	pb "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/frostfedtest"
	"github.com/frostfed/frostfed/funds"
	"github.com/frostfed/frostfed/internal/member/datadir/keystore"
	"github.com/frostfed/frostfed/protocols/module"
	"github.com/frostfed/frostfed/recovery"
	"github.com/frostfed/frostfed/test/sim/moduletest"
	"github.com/frostfed/frostfed/test/testutil/level"
	"github.com/frostfed/frostfed/test/testutil/must"
)

// TestFormerMembersGetNoCredit checks rules K8, M10, T9, W10 and W18. Three former members of four rebuild the first
// key, pay its address as a customer, and take the payments back. The shop credits what Wallet.Deposits returns.
func TestFormerMembersGetNoCredit(t *testing.T) {
	level.Need(t, level.CI)
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	defer cancel()

	var selection atomic.Value
	selection.Store([]frostfed.Card(nil))
	selects := frostfedtest.WithConfig(func(_ string, cfg *frostfed.Config) {
		cfg.NextCommittee = func(context.Context, frostfed.Status) ([]frostfed.Card, error) {
			return selection.Load().([]frostfed.Card), nil
		}
	})
	c := frostfedtest.NewCluster(t, 4, frostfedtest.WithBitcoin(), selects)
	shop := c.Member("member4")
	wallet := funds.WalletOf(shop)
	wantCredits := func(when string, want ...bitcoin.Sat) {
		t.Helper()
		var got []bitcoin.Sat
		for _, deposit := range must.Get(wallet.Deposits(ctx, 0, 1)) {
			got = append(got, deposit.In)
		}
		if !slices.Equal(got, want) {
			t.Errorf("%s the shop credits %v, want %v", when, got, want)
		}
	}

	// The members change, and the label follows them.
	old := must.Get(wallet.Address(ctx, "mallory"))
	former := c.Names()[:3]
	thieves := newThieves(c, former)
	for _, name := range former {
		c.Replace(name)
	}
	c.Send(must.Get(wallet.Address(ctx, "mallory")), 10_000)
	c.Mine(1)
	wantCredits("before the theft", 10_000)

	// The first theft pauses spending, credits and selection. The thieves leave a second deposit for later.
	// A third goes to an address that nobody has reserved, as a watch-only wallet gives them out.
	unreserved := must.Get(thieves.root.Derive(bitcoin.Path{Branch: bitcoin.Receive, Index: 3})).Address
	c.Send(unreserved, 5_000)
	kept := c.Send(old, 30_000)
	theft := thieves.takeBack(t, c.Send(old, 20_000), 20_000)
	wantCredits("during the pause")

	newcomer := frostfed.Config{
		Dir:        filepath.Join(t.TempDir(), "zoe"),
		Passphrase: []byte("only for tests"),
		WorkFactor: 10,
	}
	list := []frostfed.Card{must.Get(frostfed.Init(newcomer, "zoe"))}
	for _, peer := range must.Get(shop.Status(ctx)).Members {
		list = append(list, peer.Card)
	}
	selection.Store(list)
	isHeld := func(wait frostfed.Wait) bool { return wait.Reason == "changes_held" }
	for _, m := range c.Members() {
		status := must.Get(m.Await(ctx, func(s frostfed.Status) bool {
			return slices.ContainsFunc(s.Waits, isHeld) || len(s.Applicants) > 0
		}))
		if len(status.Applicants) > 0 {
			t.Fatal("the members have selected a newcomer during the pause")
		}
	}

	// The operators follow the alert, and the selection goes on.
	c.Each(func(ctx context.Context, m *frostfed.Member) error { return funds.WalletOf(m).RetireKey(ctx, 2) })
	resume := &pb.Proposal_ResumeSpending_{ResumeSpending: &pb.Proposal_ResumeSpending{Txid: theft.TxID()}}
	for _, name := range c.Names()[:3] {
		must.Get(c.Server(name).Client().Approve(ctx, &pb.ApproveRequest{Proposal: &pb.Proposal{Change: resume}}))
	}
	must.Get(shop.Await(ctx, func(s frostfed.Status) bool { return len(s.Applicants) > 0 }))

	// Further thefts pause nobody, whether their deposits are from before the retirement or after it.
	thieves.takeBack(t, kept, 30_000)
	thieves.takeBack(t, c.Send(old, 40_000), 40_000)
	wantCredits("after the retirement", 10_000)

	entries := must.Get(c.Server("member4").Client().ListLedgerEntries(ctx, &pb.ListLedgerEntriesRequest{}))
	for _, entry := range entries.LedgerEntries {
		if want := entry.Address == old || entry.Address == unreserved; entry.Retired != want {
			t.Errorf("the API has the entry {%v}, want retired = %t", entry, want)
		}
		if entry.InSat == 40_000 && entry.Kind != pb.LedgerEntry_KIND_RETIRED_DEPOSIT {
			t.Errorf("the last deposit has the kind %v, want that of a retired key", entry.Kind)
		}
	}
}

// thieves have the private key of the first treasury key.
type thieves struct {
	cluster *frostfedtest.Cluster
	root    bitcoin.Key
	secret  btcec.ModNScalar
}

// newThieves interpolates the key from nothing but the data folders of t members.
func newThieves(c *frostfedtest.Cluster, names []string) *thieves {
	file := must.Get(recovery.Parse(must.Get(os.ReadFile(filepath.Join(c.Config(names[0]).Dir, "recovery.json")))))
	var shares []recovery.Share
	for _, name := range names {
		cfg := c.Config(name)
		seed := must.Get(keystore.Open(filepath.Join(cfg.Dir, "keys"), cfg.Passphrase))
		shares = append(shares, must.Get(file.Shares(seed))[0])
	}

	th := &thieves{cluster: c, root: must.Get(file.Root(file.Keys[0]))}
	x := func(s recovery.Share) *btcec.ModNScalar { return new(btcec.ModNScalar).SetInt(uint32(s.Index + 1)) }
	for _, share := range shares {
		var term btcec.ModNScalar
		term.SetByteSlice(share.Secret)
		for _, other := range shares {
			if other.Index != share.Index {
				distance := x(share).Negate().Add(x(other))
				term.Mul(x(other)).Mul(distance.InverseNonConst())
			}
		}
		th.secret.Add(&term)
	}
	return th
}

// takeBack spends a payment to the key's first address, and mines a block.
func (th *thieves) takeBack(t *testing.T, payment wire.OutPoint, value int64) *wire.MsgTx {
	t.Helper()
	const fee = 300
	tx := wire.NewMsgTx(2)
	tx.AddTxIn(wire.NewTxIn(&payment, nil, nil))
	payee := must.Get(bitcoin.ParseAddress(bitcoin.Regtest, "bcrt1qw508d6qejxtdg4y5r3zarvary0c5xw7kygt080"))
	tx.AddTxOut(wire.NewTxOut(value-fee, payee))

	address := must.Get(th.root.Derive(bitcoin.Path{Branch: bitcoin.Receive}))
	spent := txscript.NewCannedPrevOutputFetcher(address.Script, value)
	hashes := txscript.NewTxSigHashes(tx, spent)
	hash := must.Get(txscript.CalcTaprootSignatureHash(hashes, txscript.SigHashDefault, tx, 0, spent))
	item := module.SigningItem{Message: hash, Tweaks: address.Tweaks, XOnly: address.XOnly}
	tx.TxIn[0].Witness = wire.TxWitness{moduletest.Sign(btcec.PrivKeyFromScalar(&th.secret), item)}

	if err := th.cluster.Regtest().Submit(t.Context(), tx); err != nil {
		t.Fatalf("send the theft: %v", err)
	}
	th.cluster.Mine(1)
	return tx
}
