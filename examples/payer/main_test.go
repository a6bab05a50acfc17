//go:build unix

package main

import (
	"context"
	"fmt"
	"io"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"github.com/frostfed/frostfed"
	"github.com/frostfed/frostfed/api/client"
	pb "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/testutil/daemons"
	"github.com/frostfed/frostfed/internal/testutil/kit"
	"github.com/frostfed/frostfed/internal/testutil/libtest"
	"github.com/frostfed/frostfed/internal/testutil/must"
	"github.com/frostfed/frostfed/internal/testutil/rpctest"
)

// TestMain lets the test binary serve as the command.
func TestMain(m *testing.M) {
	if os.Getenv("PAYER_RUN_MAIN") != "" {
		main()
		return
	}
	os.Exit(m.Run())
}

// A party runs the command.
type party struct {
	t          *testing.T
	name, port string
	process    *kit.Process
	input      io.Writer
}

func (p *party) command(cards ...string) *exec.Cmd {
	args := append([]string{p.name, p.port}, cards...)
	return exec.CommandContext(p.t.Context(), must.Get(os.Executable()), args...)
}

func (p *party) start(cards []string) {
	cmd := p.command(cards...)
	p.input = must.Get(cmd.StdinPipe())
	p.process = kit.Start(p.t, p.name+".log", cmd, nil)
}

func (p *party) send(orders ...string) { must.Get(fmt.Fprintln(p.input, strings.Join(orders, "\n"))) }

func (p *party) awaitLog(text string) {
	p.t.Helper()
	kit.Eventually(p.t, p.name+" logs "+text, func(context.Context) error {
		if log := string(must.Get(os.ReadFile(p.name + ".log"))); !strings.Contains(log, text) {
			return fmt.Errorf("the log is:\n%s", log)
		}
		return nil
	})
}

func order(federation, id, address string) string {
	return fmt.Sprintf(`{"Federation": %q, "PayoutID": %q, "Payees": [{"Address": %q, "Amount": %d}]}`,
		federation, id, address, daemons.PayeeAmount)
}

// TestEveryOrderIsPaidOnce follows the README, which shows main.go in full.
func TestEveryOrderIsPaidOnce(t *testing.T) {
	node := kit.NewBitcoind(t)
	node.Start(t, daemons.Payee("miner"))
	node.Mine(t, 1)
	t.Chdir(t.TempDir())
	password := must.Get(os.ReadFile(node.PasswordFile()))
	must.Do(t, os.WriteFile("cookie", []byte(kit.RPCUser+":"+strings.TrimSpace(string(password))), 0o600))
	t.Setenv("PAYER_RUN_MAIN", "1")
	t.Setenv("PASSPHRASE", "only for tests")
	t.Setenv("BITCOIN_URL", "http://"+node.Addr)
	t.Setenv("BITCOIN_COOKIE", "cookie")

	var parties []*party
	var cards []string
	for _, name := range []string{"alice", "bob", "carol", "dave"} {
		_, port, _ := strings.Cut(kit.FreeAddress(t), ":")
		p := &party{t: t, name: name, port: port}
		if name != "alice" { // The others get seeds that are quick to decrypt.
			cfg := libtest.NewConfig(t)
			cfg.Dir = name
			cfg.Listen = []string{"/ip4/127.0.0.1/tcp/" + port}
			must.Get(frostfed.Init(cfg, name))
		}
		parties = append(parties, p)
		cards = append(cards, strings.TrimSpace(string(must.Get(p.command().Output()))))
	}
	for _, p := range parties {
		p.start(cards)
	}
	alice, bob, carol, dave := parties[0], parties[1], parties[2], parties[3]

	api := must.Get(client.New(client.Target{Dir: "alice"}))
	var address *pb.ReceivingAddress
	kit.Eventually(t, "alice has an address", func(ctx context.Context) (err error) {
		request := &pb.CreateReceivingAddressRequest{ReceivingAddress: &pb.ReceivingAddress{Label: "float"}}
		address, err = api.CreateReceivingAddress(ctx, request)
		return err
	})
	must.Do(t, node.Call(t.Context(), new([]string), "generatetoaddress", 3, address.Address))
	node.Mine(t, 100)
	federation := rpctest.Call(t, api.GetStatus, new(pb.GetStatusRequest)).FederationId

	// Dave lies about the payee of one order, and repeats another under a new ID. Alice and Bob get the real ones in
	// different sequences, and Carol crashes with hers and replays them.
	ids := []string{"1", "2", "3"}
	var orders []string
	for _, id := range ids {
		orders = append(orders, order(federation, id, daemons.Payee(id)))
	}
	dave.send(order(federation, "1", daemons.Payee("thief")), order(federation, "2 again", daemons.Payee("2")))
	carol.send(orders...)
	carol.process.Kill(t)
	alice.send(orders...)
	slices.Reverse(orders)
	bob.send(orders...)
	carol.start(cards)
	carol.send(orders...)

	// None of these may be paid, or stop a member.
	for _, p := range []*party{alice, bob, carol} {
		p.send(strings.Repeat("not an order", 10_000), order(federation, "3", daemons.Payee("a correction")))
		p.send(order(strings.Repeat("ab", 32), "old", daemons.Payee("1")))
		p.send(order(strings.Repeat("00", 32), "unnamed", daemons.Payee("1")), order(federation, "typo", "bcrt1q"))
		p.awaitLog(`"old": needs_review`)
		p.awaitLog(`"typo": needs_review`)
		p.awaitLog("it has no Federation")
		p.awaitLog("an earlier line has that ID")
	}

	paid := make(map[string]int64) // by script
	for _, id := range ids {
		alice.awaitLog(fmt.Sprintf("order %q: accepted", id))
		kit.Eventually(t, "order "+id+" confirms", func(ctx context.Context) error {
			var pending []string
			must.Do(t, node.Call(ctx, &pending, "getrawmempool"))
			if len(pending) > 0 {
				for _, tx := range node.Block(t, node.Mine(t, 1)[0]).Transactions[1:] {
					for _, out := range tx.TxOut {
						paid[string(out.PkScript)] += out.Value
					}
				}
			}
			payout, err := api.GetPayout(ctx, &pb.GetPayoutRequest{Name: "payouts/" + id})
			if err == nil && payout.State != pb.Payout_STATE_CONFIRMED {
				err = fmt.Errorf("it's %v", payout.State)
			}
			return err
		})
	}

	for _, id := range ids {
		script := must.Get(bitcoin.ParseAddress(bitcoin.Regtest, daemons.Payee(id)))
		if got := paid[string(script)]; got != daemons.PayeeAmount {
			t.Errorf("the payee of order %s got %d sat, want %d", id, got, daemons.PayeeAmount)
		}
	}
	if payouts := rpctest.Call(t, api.ListPayouts, new(pb.ListPayoutsRequest)).Payouts; len(payouts) != len(ids) {
		t.Errorf("the federation accepted %v, want only %v", payouts, ids)
	}
}
