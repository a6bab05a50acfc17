package rpc

import (
	"crypto/hmac"
	"crypto/sha256"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/btcsuite/btcd/chaincfg/v2"
	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin/chain"
	"github.com/frostfed/frostfed/internal/funds/chaintest"
	"github.com/frostfed/frostfed/internal/testutil/kit"
	"github.com/frostfed/frostfed/internal/testutil/must"
)

// documented returns the whitelist that the documentation tells operators to use.
func documented(t *testing.T, pruned bool) []string {
	t.Helper()
	page, err := os.ReadFile("../../../docs/operations/bitcoin-node.md")
	if err != nil {
		t.Fatal(err)
	}
	found := regexp.MustCompile("(?s)\nrpcwhitelist=frostfed:(\\S+)\n.*?append `(\\S+)`").FindSubmatch(page)
	if found == nil {
		t.Fatal("docs/operations/bitcoin-node.md has no rpcwhitelist with an addition for pruned nodes")
	}
	list := string(found[1])
	if pruned {
		list += string(found[2])
	}
	return strings.Split(list, ",")
}

const restrictedName, restrictedPassword = "member", "worth nothing"

// restrictedUser returns the arguments of bitcoind for a second user that may call only some methods.
func restrictedUser(allowed []string) []string {
	mac := hmac.New(sha256.New, []byte("salt"))
	mac.Write([]byte(restrictedPassword))
	return []string{
		fmt.Sprintf("-rpcauth=%s:salt$%x", restrictedName, mac.Sum(nil)),
		"-rpcwhitelistdefault=0", "-rpcwhitelist=" + restrictedName + ":" + strings.Join(allowed, ","),
	}
}

func asRestrictedUser(t *testing.T, node *kit.Bitcoin) *Client {
	t.Helper()
	c := ofKit(t, node)
	c.cfg.User = restrictedName
	c.cfg.PasswordFile = filepath.Join(t.TempDir(), "password")
	write(t, c.cfg.PasswordFile, restrictedPassword)
	return c
}

func TestDocumentedMethodsMatchCode(t *testing.T) {
	all := slices.Concat(methods, prunedMethods)
	if got := documented(t, false); !slices.Equal(got, methods) {
		t.Errorf("documented whitelist = %v, want %v", got, methods)
	}
	if got := documented(t, true); !slices.Equal(got, all) {
		t.Errorf("documented whitelist of a pruned node = %v, want %v", got, all)
	}

	files := must.Get(filepath.Glob("*.go"))
	call := regexp.MustCompile(`\b(?:ask|call|askEach\[\w+\])\(ctx, [^,]+, "(\w+)"`)
	var called []string
	for _, file := range slices.DeleteFunc(files, func(f string) bool { return strings.HasSuffix(f, "_test.go") }) {
		source := must.Get(os.ReadFile(file))
		for _, match := range call.FindAllSubmatch(source, -1) {
			called = append(called, string(match[1]))
		}
	}

	slices.Sort(called)
	all = append(all, "estimatefee") // called only on btcd, which has no whitelist
	slices.Sort(all)
	called = slices.Compact(called)
	if !slices.Equal(called, all) {
		t.Errorf("the code calls %v, want the listed methods %v", called, all)
	}
}

// TestPrunedNode runs with the documented whitelist of a pruned node.
func TestDocumentedWhitelistIsEnough(t *testing.T) {
	t.Parallel()
	node := kit.NewBitcoind(t, restrictedUser(documented(t, false))...)
	node.Start(t, chaintest.Address(&chaincfg.RegressionNetParams))
	node.Mine(t, 3)
	ctx := t.Context()
	c := asRestrictedUser(t, node)
	if err := c.call(ctx, new(int), "getblockcount"); !isRestricted(err) {
		t.Fatalf("a method outside the whitelist: error %v, want a restricted node", err)
	}

	b := verified(c)
	tip := must.Get(b.Tip(ctx))
	must.Do(t, b.Ready(ctx))
	block := must.Get(b.Block(ctx, tip.Hash))

	utxo := wire.OutPoint{Hash: block.Transactions[0].TxHash()}
	if _, err := b.Output(ctx, utxo); err != nil {
		t.Errorf("Output = %v, want nil", err)
	}
	if _, err := b.FeeRate(ctx, 6); !errors.Is(err, chain.ErrNotFound) {
		t.Errorf("FeeRate of a new node = %v, want ErrNotFound", err)
	}

	tx := wire.NewMsgTx(2)
	tx.AddTxIn(&wire.TxIn{PreviousOutPoint: utxo})
	tx.AddTxOut(wire.NewTxOut(1000, chaintest.Script()))
	for call, err := range map[string]error{"Test": b.Test(ctx, tx), "Submit": b.Submit(ctx, tx)} {
		if rejected := new(chain.RejectedError); !errors.As(err, &rejected) {
			t.Errorf("%s of an unsigned transaction = %v, want the node's rejection", call, err)
		}
	}
}

func TestDeniedMethodsAreNamed(t *testing.T) {
	for name, test := range map[string]struct {
		args   []string
		denied []string
	}{
		"needed only for a payment": {nil, []string{"sendrawtransaction"}},
		"needed first, and others":  {nil, []string{"getblockhash", "gettxout"}},
		"needed by a pruned node":   {[]string{"-prune=1"}, prunedMethods},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			allowed := slices.DeleteFunc(documented(t, true), func(m string) bool {
				return slices.Contains(test.denied, m)
			})
			node := kit.NewBitcoind(t, append(restrictedUser(allowed), test.args...)...)
			node.Start(t, chaintest.Address(&chaincfg.RegressionNetParams))
			c := asRestrictedUser(t, node)
			want := "to call " + strings.Join(test.denied, ",") + "; extend the user's rpcwhitelist"
			if err := c.Ready(t.Context()); !isRestricted(err) || !strings.Contains(err.Error(), want) {
				t.Errorf("Ready = %v, want a restricted node and %q", err, want)
			}
			write(t, c.cfg.PasswordFile, "wrong")
			if err := c.Ready(t.Context()); !errors.Is(err, errCredentials) {
				t.Errorf("Ready with a wrong password = %v, want %v", err, errCredentials)
			}
		})
	}
}

func TestLimitedUserOfBtcdIsReported(t *testing.T) {
	t.Parallel()
	node := kit.NewBtcd(t)
	node.Args = []string{"--rpclimituser=" + restrictedName, "--rpclimitpass=" + restrictedPassword}
	node.Start(t, chaintest.Address(&chaincfg.RegressionNetParams))
	if err := asRestrictedUser(t, node).Ready(t.Context()); !isRestricted(err) {
		t.Errorf("Ready = %v, want a restricted node", err)
	}
}

// Bitcoin Core 31 answers every request from an address outside rpcallowip with 403, before it looks at credentials.
func TestRefusedAddressIsNotReportedAsWhitelistError(t *testing.T) {
	c := fakeServer(t, Config{User: "user"}, func(w http.ResponseWriter, _ *http.Request) {
		w.WriteHeader(http.StatusForbidden)
	})
	if err := c.Ready(t.Context()); !errors.Is(err, errAddress) {
		t.Errorf("Ready = %v, want %v", err, errAddress)
	}
}
