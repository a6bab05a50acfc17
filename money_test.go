package frostfed_test

import (
	"bytes"
	"context"
	"errors"
	"reflect"
	"strings"
	"testing"

	"github.com/btcsuite/btcd/chaincfg/v2"
	"github.com/btcsuite/btcd/chainhash/v2"
	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed"
	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/bitcoin/bond"
	"github.com/frostfed/frostfed/bitcoin/chain/regtest"
	"github.com/frostfed/frostfed/frostfedtest"
	"github.com/frostfed/frostfed/modules/bonds"
	"github.com/frostfed/frostfed/modules/chain"
	"github.com/frostfed/frostfed/modules/hub"
	"github.com/frostfed/frostfed/modules/wallet"
	"github.com/frostfed/frostfed/protocols/module"
	"github.com/frostfed/frostfed/test/testutil/level"
)

// newChain returns a chain of 100 blocks, so that block 1 is the newest birthday. Each miner has its own chain.
func newChain(t *testing.T, miner byte) *regtest.Chain {
	c, err := regtest.Open("")
	must(t, "open a chain", err)
	t.Cleanup(func() { must(t, "close the chain", c.Close()) })
	_, err = c.Mine(100, []byte{1, miner})
	must(t, "Mine", err)
	return c
}

// A signetChain claims the first block of signet.
type signetChain struct{ *regtest.Chain }

func (c signetChain) BlockHashAt(ctx context.Context, height int32) (chainhash.Hash, error) {
	if height == 0 {
		return *chaincfg.SigNetParams.GenesisHash, nil
	}
	return c.Chain.BlockHashAt(ctx, height)
}

func TestPayNamesTheBadPayee(t *testing.T) {
	t.Parallel()
	const address = "bcrt1qw508d6qejxtdg4y5r3zarvary0c5xw7kygt080"
	w := frostfedtest.NewCluster(t, 2, frostfedtest.WithBitcoin()).Member("member1").Wallet()
	for _, test := range []struct {
		second bitcoin.Sat
		want   error
		text   string
	}{
		{100, bitcoin.ErrDust, "payee 2, " + address},
		{2000, bitcoin.ErrDuplicatePayee, "payees 1 and 2"},
	} {
		payees := []frostfed.Payee{{Address: address, Amount: 1000}, {Address: address, Amount: test.second}}
		_, err := w.Pay(t.Context(), frostfed.Order{PayoutID: "week 47", Payees: payees})
		if !errors.Is(err, test.want) || !strings.Contains(err.Error(), test.text) {
			t.Errorf("Pay returned %v, want %q with %q", err, test.want, test.text)
		}
	}
}

func TestFederationWithBitcoinNeedsAChainAndSoundTerms(t *testing.T) {
	t.Parallel()
	configs, cards := initMembers(t, "alice", "bob")
	without, with := configs[0], configs[0]
	with.Chain = newChain(t, 0)
	found := func(cfg frostfed.Config, network string, terms frostfed.Terms) error {
		how := frostfed.ByCards{Name: "test", Network: network, Cards: cards, Bitcoin: &terms}
		return frostfed.Found(t.Context(), cfg, how)
	}
	wantError(t, "Found without a chain", found(without, "regtest", frostfed.Terms{Birthday: 1}), frostfed.ErrNoChain)
	wantError(t, "Found at depth 99", found(with, "regtest", frostfed.Terms{Birthday: 2}), frostfed.ErrBirthday)
	signet := with
	signet.Chain = signetChain{newChain(t, 0)}
	wantError(t, "Found without a birthday", found(signet, "signet", frostfed.Terms{}), frostfed.ErrBirthday)
	tiny := frostfed.Terms{Bonds: new(bonds.DefaultParams(1))}
	wantError(t, "Found with tiny bonds", found(with, "regtest", tiny), bond.ErrTerms)
	careless, err := frostfed.Init(newConfig(t), "carol")
	must(t, "Init", err)
	cards = append(cards, careless)
	bonded := frostfed.Terms{Bonds: new(shortBonds())}
	wantError(t, "Found without a refund address", found(with, "regtest", bonded), frostfed.ErrRefundAddress)
	if err := found(with, "signet", frostfed.Terms{}); err == nil || !strings.Contains(err.Error(), "network signet") {
		t.Errorf("Found on signet with a regtest node returned %v, want an error about the network", err)
	}

	must(t, "Found", found(with, "regtest", frostfed.Terms{Birthday: 1}))
	_, err = frostfed.Open(t.Context(), without)
	wantError(t, "Open without a chain", err, frostfed.ErrNoChain)
	with.Limits.Allowed = []string{"no address"}
	_, err = frostfed.Open(t.Context(), with)
	wantError(t, "Open with a bad allowed payee", err, bitcoin.ErrAddress)
}

func TestFoundersWithACodeSeeTheTermsAndCheckTheBirthday(t *testing.T) {
	level.Need(t, level.CI)
	t.Parallel()
	configs, _ := initMembers(t, "alice", "bob")
	terms := frostfed.Terms{Birthday: 1, Margin: 50, Bonds: new(shortBonds()), Pool: new(hub.DefaultParams())}
	var seen *frostfed.Terms
	found := func() []error {
		ctx, cancel := context.WithCancel(patient(t))
		defer cancel()
		codes := make(chan string, 1)
		return together(2, func(i int) (err error) {
			confirm := func(_ context.Context, s frostfed.Summary) (bool, error) {
				if i == 1 {
					seen = s.Bitcoin
				}
				return true, nil
			}
			if i == 1 {
				if err = frostfed.Found(ctx, configs[i], frostfed.ByCode{Code: <-codes, Confirm: confirm}); err != nil {
					cancel()
				}
				return err
			}
			defer close(codes)
			return frostfed.Found(ctx, configs[i], frostfed.NewCode{
				Name: "test", Network: "regtest", Founders: 2, Bitcoin: &terms, Confirm: confirm,
				Show: func(code string) { codes <- code },
			})
		})
	}
	configs[0].Chain, configs[1].Chain = newChain(t, 0), newChain(t, 1)
	wantError(t, "Found on another chain", found()[1], frostfed.ErrBirthday)

	configs[1].Chain = configs[0].Chain
	must(t, "Found", errors.Join(found()...))
	if seen == nil || !bytes.Equal(seen.Pool.Encode(), terms.Pool.Encode()) {
		t.Fatalf("the second founder saw %+v, want the pool of %+v", seen, terms)
	}
	if seen.Pool = terms.Pool; !reflect.DeepEqual(*seen, terms) {
		t.Errorf("the second founder saw %+v, want %+v", seen, terms)
	}
}

// A tipJar is a module that holds bitcoin. A statement pays the largest UTXO to a script, less a fee of 1,000 sat. It
// never bumps that fee.
type tipJar struct {
	diary
	frostfed.Modules
}

var tipPath = bitcoin.Path{Branch: bitcoin.Application}

func newTipJar(below frostfed.Modules) *tipJar {
	j := &tipJar{Modules: below}
	below.Chain.WatchBranch(j.Name(), tipPath.Branch, 1)
	below.Wallet.AddOwner(j.Name(), j)
	return j
}

func (j *tipJar) Apply(env module.Env, _ module.MemberID, script []byte) error {
	utxos := j.Wallet.Spendable(j.Name())
	if len(utxos) == 0 {
		return errEmpty
	}
	input, err := j.Wallet.Input(utxos[0])
	if err == nil {
		outputs := []*wire.TxOut{wire.NewTxOut(int64(input.Value-1000), script)}
		_, err = j.Wallet.Begin(env, wallet.Terms{Owner: j.Name()}, j.Wallet.NewAttempt([]wallet.Input{input}, outputs))
	}
	return err
}

func (*tipJar) Bump(wallet.Payment, wallet.Quote) (a wallet.Attempt, _ error) {
	return a, errors.ErrUnsupported
}
func (*tipJar) Rebuild(wallet.Payment, wallet.Quote) (a wallet.Attempt, _ error) {
	return a, errors.ErrUnsupported
}
func (*tipJar) Attempted(module.Env, wallet.Payment)   {}
func (*tipJar) Confirmed(module.Env, wallet.Payment)   {}
func (*tipJar) Unconfirmed(module.Env, wallet.Payment) {}
func (*tipJar) Ended(module.Env, wallet.Payment)       {}
func (*tipJar) Describe(wallet.Payment) []wallet.Memo  { return []wallet.Memo{{Kind: "tips"}} }

func (*tipJar) Spent(module.Env, *chain.Block, chain.Tx) (e wallet.Explanation, isExpected bool) {
	return e, false
}

func TestApplicationsModuleHoldsItsOwnUTXOs(t *testing.T) {
	t.Parallel()
	jars := make(map[string]*tipJar)
	c := frostfedtest.NewCluster(t, 2, frostfedtest.WithBitcoin(),
		frostfedtest.WithConfig(func(name string, cfg *frostfed.Config) {
			create := func(below frostfed.Modules) module.Instance {
				jars[name] = newTipJar(below)
				return module.Instance{Module: jars[name], Reactor: &jars[name].diary, Blank: blankDiary}
			}
			cfg.WalletModules = []frostfed.WalletModule{{Name: "diary", New: create}}
		}))
	m := c.Member("member1")
	var key bitcoin.Key
	must(t, "View", m.View(t.Context(), func() { key, _ = jars["member1"].Chain.CurrentKey() }))
	jar, err := key.Derive(tipPath)
	must(t, "Derive", err)
	c.Send(jar.Address, 50_000)
	c.Mine(6)
	wantBalance(t, c, "with funds only in the jar", 0)

	waiter, err := bitcoin.ParseAddress(bitcoin.Regtest, addressOf("waiter"))
	must(t, "ParseAddress", err)
	must(t, "Submit", m.Submit(patient(t), "diary", waiter))
	c.AwaitBroadcast()
	c.Mine(1)
	rows := c.History(m)
	if len(rows) != 2 || rows[1].Account != "diary" || rows[1].Kind != "tips" ||
		paidBy(t, c, addressOf("waiter"), rows[1].TxID) != 49_000 {
		t.Errorf("ledger = %+v, want a deposit and 49000 sat paid from the module's account", rows)
	}
}
