package api

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"connectrpc.com/connect"
	"github.com/btcsuite/btcd/chainhash/v2"
	"google.golang.org/protobuf/proto"

	v1 "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/legacy/pool"
	"github.com/frostfed/frostfed/test/kit"
)

// A member that no longer knows the pool's address deletes the file of an earlier process, but not before its last block.
func TestOldAddressIsDeleted(t *testing.T) {
	m, ctx := newMember(t, nil), t.Context()
	file := filepath.Join(t.TempDir(), "address.json")
	if err := os.WriteFile(file, []byte(`{"address":"bcrt1pold","script":"5120","until":2}`), 0o600); err != nil {
		t.Fatal(err)
	}
	m.mine(1)
	if old, stale := staleAddress(ctx, m.deps, file); stale || old.Until != 2 {
		t.Errorf("block 2 pays %+v, and it counts as old", old)
	}
	keeping, stop := context.WithCancel(ctx)
	kept := make(chan struct{})
	go func() { defer close(kept); KeepAddress(keeping, m.deps, file, slog.New(slog.DiscardHandler)) }()
	defer func() { stop(); <-kept }()
	m.mine(1)
	kit.Eventually(t, "the old address is gone", func(context.Context) error {
		if _, err := os.Stat(file); !errors.Is(err, fs.ErrNotExist) {
			return fmt.Errorf("the file is there: %v", err)
		}
		return nil
	})
}

// TestPool follows a reward over the listener for pool nodes and miners, from a block to a payday.
func TestPool(t *testing.T) {
	m := newMember(t, nil)
	ctx := t.Context()
	server := httptest.NewServer(PoolHandler(m.deps))
	defer server.Close()
	defer server.Client().CloseIdleConnections()
	type answer struct {
		Balance string
		Coins   []struct{ State, Outpoint string }
		Paydays []struct {
			Txid           string
			Height, Miners int
			Amount, Fee    int64 `json:",string"`
		}
	}
	get := func(path string) (got answer) {
		t.Helper()
		resp, err := server.Client().Get(server.URL + path)
		if err != nil {
			t.Fatal(err)
		}
		defer resp.Body.Close()
		if err := json.NewDecoder(resp.Body).Decode(&got); err != nil || resp.StatusCode != http.StatusOK {
			t.Fatalf("%s: %s, %v", path, resp.Status, err)
		}
		return got
	}
	file := filepath.Join(t.TempDir(), "address.json")
	kept := make(chan struct{})
	keeping, stop := context.WithCancel(ctx)
	go func() { defer close(kept); KeepAddress(keeping, m.deps, file, slog.New(slog.DiscardHandler)) }()
	defer func() { stop(); <-kept }()
	m.newKey("main")
	address := ok[v1.GetPoolResponse](t)(m.client.GetPool(ctx, ask(&v1.GetPoolRequest{}))).Address
	kit.Eventually(t, "the file has the address", func(context.Context) error {
		raw, err := os.ReadFile(file)
		var got PoolAddress
		if err = cmp.Or(err, json.Unmarshal(raw, &got)); err == nil && got.Address != address {
			err = fmt.Errorf("it has %s", raw)
		}
		return err
	})
	for query, want := range map[string]string{"": `{"height":1,"address":"` + address, "?height=932112": `{"height":932112,"address":"` + address, "?height=tomorrow": `{"error":"the height`} {
		resp, err := server.Client().Get(server.URL + "/pool/address" + query)
		if err != nil {
			t.Fatal(err)
		}
		body, err := io.ReadAll(resp.Body)
		resp.Body.Close()
		if err != nil || !strings.HasPrefix(string(body), want) || (resp.StatusCode == http.StatusOK) != strings.Contains(want, "address") {
			t.Errorf("%q: %s %s, %v", query, resp.Status, body, err)
		}
	}
	script, err := bitcoin.ParseAddress(bitcoin.Regtest, address)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := m.chain.Mine(1, script); err != nil {
		t.Fatal(err)
	}
	m.mine(1)
	if coins, rewards := get("/pool/coins").Coins, get("/pool/rewards").Coins; len(coins) != 0 || len(rewards) != 1 || rewards[0].State != "open" {
		t.Errorf("before anybody knows the shares: coins %v, rewards %v", coins, rewards)
	}
	reward := func() *v1.GetRewardResponse {
		t.Helper()
		return ok[v1.GetRewardResponse](t)(m.client.GetReward(ctx, ask(&v1.GetRewardRequest{Outpoint: "1"})))
	}
	if r := reward(); r.Coin.State != "open" || len(r.Silent) != 1 || len(r.NoPoolNode) != 1 || r.Missing != 1 || r.Owners != "" {
		t.Errorf("before anybody knows the shares: %v", r)
	}
	_, err = m.client.GetReward(ctx, ask(&v1.GetRewardRequest{Outpoint: "2"}))
	wantCode(t, err, connect.CodeNotFound, ExitError)
	diff := func(reward, member string, code connect.Code, says string) {
		t.Helper()
		_, err := m.client.DiffReward(ctx, ask(&v1.DiffRewardRequest{Outpoint: reward, Member: member}))
		if connect.CodeOf(err) != code || !strings.Contains(err.Error(), says) {
			t.Errorf("compare %s with %s: %v", reward, member, err)
		}
	}
	diff("1", "alice", connect.CodeFailedPrecondition, "no table of its own")
	diff("1", "bob", connect.CodeNotFound, "no member has that name")
	diff("2", "alice", connect.CodeNotFound, "no such reward")
	diff("one", "alice", connect.CodeInvalidArgument, "height of its block")
	_, err = m.client.AcceptReward(ctx, ask(&v1.AcceptRewardRequest{Outpoint: "1", Owners: "5f02"}))
	wantCode(t, err, connect.CodeNotFound, ExitError)

	_, err = m.client.AcceptReward(ctx, ask(&v1.AcceptRewardRequest{Outpoint: "1", Shares: &v1.PayoutFile{Name: "a.csv", Content: []byte("address,weight\nbcrt1qmistyped,1\n")}}))
	wantCode(t, err, connect.CodeInvalidArgument, ExitUsage)
	_, err = m.client.GetMiner(ctx, ask(&v1.GetMinerRequest{Address: "bcrt1qmistyped"}))
	wantCode(t, err, connect.CodeInvalidArgument, ExitUsage)

	// A program says who worked for the block, for a member without a pool node.
	miner, err := bitcoin.EncodeAddress(bitcoin.Regtest, append([]byte{0x00, 0x14}, bytes.Repeat([]byte{7}, 20)...))
	if err != nil {
		t.Fatal(err)
	}
	ok[v1.AcceptRewardResponse](t)(m.client.AcceptReward(ctx, ask(&v1.AcceptRewardRequest{Outpoint: "1", Shares: &v1.PayoutFile{Name: "a.csv", Content: []byte("address,weight\n" + miner + ",1\n")}})))
	kit.Eventually(t, "a coin covers the balances", func(context.Context) error {
		if got := get("/pool/coins"); len(got.Coins) != 1 || got.Coins[0].State != "credited" || got.Balance != "5000000000" {
			return fmt.Errorf("%+v", got)
		}
		return nil
	})
	kit.Eventually(t, "proxies may keep the last will", func(context.Context) error {
		resp, err := server.Client().Get(server.URL + "/pool/wills/" + get("/pool/coins").Coins[0].Outpoint)
		if err != nil {
			return err
		}
		defer resp.Body.Close()
		kept := strings.Contains(resp.Header.Get("Cache-Control"), "max-age")
		if kept != (resp.StatusCode == http.StatusOK) {
			t.Errorf("%s with %q", resp.Status, resp.Header.Get("Cache-Control"))
		}
		if !kept {
			err = fmt.Errorf("it is not there: %s", resp.Status)
		}
		return err
	})
	diff("1", "alice", connect.CodeFailedPrecondition, "members agree")
	if r := reward(); r.Coin.State != "credited" || len(r.Silent) != 0 || len(r.NoPoolNode) != 0 || r.Missing != 0 || len(r.Coin.Tables) != 1 || r.Coin.Tables[0].Owners != r.Owners || r.Settles != 0 {
		t.Errorf("credited: %v", r)
	}
	kit.Eventually(t, "the last will is there in hex", func(context.Context) error {
		will, err := m.client.GetWill(ctx, ask(&v1.GetWillRequest{Outpoint: reward().Coin.Outpoint}))
		if err != nil {
			return err
		}
		for rung, want := range map[string]string{"1": will.Msg.Rungs[0].Transaction + "\n", "3": will.Msg.Rungs[2].Transaction + "\n", "4": ""} {
			resp, err := server.Client().Get(server.URL + "/pool/wills/" + reward().Coin.Outpoint + "/" + rung)
			if err != nil {
				return err
			}
			body, err := io.ReadAll(resp.Body)
			resp.Body.Close()
			if found := resp.StatusCode == http.StatusOK; err != nil || found != (want != "") || found && string(body) != want {
				t.Errorf("version %s: %s %s, %v", rung, resp.Status, body, err)
			}
		}
		return nil
	})
	kit.Eventually(t, "the address is certified", func(context.Context) error {
		resp, err := server.Client().Get(server.URL + "/pool/address")
		if err != nil {
			return err
		}
		defer resp.Body.Close()
		var got PoolAddress
		if err := json.NewDecoder(resp.Body).Decode(&got); err != nil {
			return err
		}
		key, until, err := FollowPool([32]byte(script[2:]), got.Certificates, pool.NoEnd)
		if err == nil && (key != [32]byte(script[2:]) || until != pool.NoEnd) {
			err = fmt.Errorf("%x until block %d", key, until)
		}
		return err
	})

	// The members sign the balances with the key of this address.
	var owed *v1.GetMinerResponse
	kit.Eventually(t, "the balances are signed", func(context.Context) error {
		if owed = ok[v1.GetMinerResponse](t)(m.client.GetMiner(ctx, ask(&v1.GetMinerRequest{Address: miner}))); owed.Signed == nil {
			return errors.New("they are not")
		}
		return nil
	})
	root := pool.Node{Sum: 50e8}
	ReadHex(root.Hash[:], owed.Root)
	for name, c := range map[string]struct {
		trusted [32]byte
		more    bitcoin.Sat
		text    string
		err     error
	}{
		"as it is":                {trusted: [32]byte(script[2:])},
		"by whatever pool":        {},
		"another pool":            {trusted: [32]byte{1}, err: errOtherPool},
		"another sum":             {more: 1, err: errSigned},
		"text that nobody signed": {text: " ", err: errSigned},
	} {
		changed := proto.CloneOf(owed)
		changed.Signed.Text += c.text
		signer, err := CheckSigned(changed, pool.Node{Sum: root.Sum + c.more, Hash: root.Hash}, c.trusted)
		if !errors.Is(err, c.err) || err == nil && signer != [32]byte(script[2:]) {
			t.Errorf("%s: %x, %v", name, signer, err)
		}
	}

	if plan := ok[v1.GetPoolResponse](t)(m.client.GetPool(ctx, ask(&v1.GetPoolRequest{}))).NextPayday; plan == nil || plan.Height != 144 || plan.FeeRate != 1 || plan.Miners != 1 ||
		plan.Fee <= 0 || plan.Amount+plan.Fee != 50e8 {
		t.Errorf("the next payday is to be %v", plan)
	}
	m.mine(142)
	kit.Eventually(t, "a payday waits for a block", func(context.Context) error {
		got := get("/pool/paydays").Paydays
		if len(got) != 1 || got[0].Height != 0 || got[0].Miners != 1 || got[0].Fee <= 0 || got[0].Amount+got[0].Fee != 50e8 {
			return fmt.Errorf("%+v", got)
		}
		if txid, err := chainhash.NewHashFromStr(got[0].Txid); err != nil || !m.chain.Pending(*txid) {
			return fmt.Errorf("the node does not have %s", got[0].Txid)
		}
		return nil
	})
	m.mine(1)
	if got := get("/pool/paydays").Paydays; len(got) != 1 || got[0].Height != 145 {
		t.Errorf("a payday in a block: %+v", got)
	}
	if r := reward(); r.Coin.State != "paid" || r.Coin.PaidAt != 145 || r.Missing != 0 {
		t.Errorf("paid: %v", r)
	}
	diff("1", "alice", connect.CodeFailedPrecondition, "members agree")

	// Other blocks take the place of one with a reward.
	hashes, err := m.chain.Mine(1, script)
	if err != nil {
		t.Fatal(err)
	}
	m.mine(1)
	if err := m.chain.Invalidate(hashes[0]); err != nil {
		t.Fatal(err)
	}
	m.mine(2)
	if r := ok[v1.GetRewardResponse](t)(m.client.GetReward(ctx, ask(&v1.GetRewardRequest{Outpoint: "146"}))); r.Coin.State != "orphaned" || r.Coin.Amount == 0 {
		t.Errorf("orphaned: %v", r)
	}
	diff("146", "alice", connect.CodeNotFound, "no such reward")
}
