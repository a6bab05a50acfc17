package daemons

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	pb "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/testutil/kit"
)

// PayeeAmount is what each of a Federation's payouts pays its single payee, in satoshis.
const PayeeAmount = 1_000_000

// A Federation is a set of members that share one Bitcoin node.
type Federation struct {
	T       testing.TB
	Members []*Member
	Node    *kit.Bitcoin

	blocks []string // hashes of the blocks that Mine has added since funding
}

// Payee returns the address that the payout with the given ID pays. Nobody has its key.
func Payee(payoutID string) string {
	address, err := bitcoin.EncodeAddress(bitcoin.Regtest, payeeScript(payoutID))
	if err != nil {
		panic(err) // every witness program has an address
	}
	return address
}

func payeeScript(payoutID string) []byte {
	hash := sha256.Sum256([]byte(payoutID))
	return append([]byte{0x00, 0x14}, hash[:20]...)
}

// StartNode starts the Bitcoin node and mines the one block that setup needs. Coinbases pay an address outside the
// federation.
func (f *Federation) StartNode() {
	f.T.Helper()
	f.Node.Start(f.T, Payee("miner"))
	f.Node.Mine(f.T, 1)
}

// Running returns the members that are supposed to be up.
func (f *Federation) Running() []*Member {
	return slices.DeleteFunc(slices.Clone(f.Members), func(m *Member) bool { return m.Process == nil })
}

// CreateByCode creates the federation over the network and returns the setup code. flags are passed to the first
// founder.
func (f *Federation) CreateByCode(flags ...string) (code string) {
	f.T.Helper()
	for i, m := range f.Members {
		cmd := m.Command("create", "--json")
		cmd.Stdin = strings.NewReader(code + "\nyes\n")
		if i == 0 {
			cmd.Args = append(cmd.Args, "--name", "treasury", "--members", strconv.Itoa(len(f.Members)))
			cmd.Args, cmd.Stdin = append(cmd.Args, flags...), strings.NewReader("yes\n")
		}
		m.Launch(cmd)
		if i == 0 {
			code = m.AwaitEvent("code").Code
		}
	}
	want := f.Members[0].AwaitEvent("compare").VerificationCode
	for _, m := range f.Members {
		if got := m.AwaitEvent("compare").VerificationCode; got != want || got == "" {
			f.T.Errorf("%s got verification code %q, want the first founder's %q", m.Name, got, want)
		}
		if exit, log := m.Ended(); exit != 0 {
			f.T.Fatalf("%s: create exited with code %d, want 0:\n%s", m.Name, exit, log)
		}
	}
	return code
}

// CreateByFiles creates the federation offline and returns the charter's path.
func (f *Federation) CreateByFiles(flags ...string) (charter string) {
	f.T.Helper()
	first := f.Members[0]
	args := append([]string{"create", "--name", "treasury"}, flags...)
	for _, m := range f.Members[1:] {
		if err := os.WriteFile(m.Dir+".card", []byte(m.Run("admin", "card")), 0o600); err != nil {
			f.T.Fatal(err)
		}
		args = append(args, "--cards", m.Dir+".card")
	}
	first.launchAndWait(args...)
	charter = filepath.Join(first.Dir, "charter.toml")
	for _, m := range f.Members[1:] {
		m.launchAndWait("create", "--charter", charter, "--yes")
	}
	return charter
}

// launchAndWait is like Run, for a command that needs the member's network.
func (m *Member) launchAndWait(args ...string) {
	m.t.Helper()
	m.Launch(m.Command(args...))
	if exit, log := m.Ended(); exit != 0 {
		m.t.Fatalf("%s: frostfed %s exited with code %d, want 0:\n%s", m.Name, strings.Join(args, " "), exit, log)
	}
}

// Start starts all members.
func (f *Federation) Start() {
	for _, m := range f.Members {
		m.Start()
	}
}

// Await waits until a condition holds on every running member.
func (f *Federation) Await(what string, holds func(context.Context, *Member) error) {
	f.T.Helper()
	f.AwaitWithin(kit.WaitTimeout, what, holds)
}

// AwaitWithin is like Await, with a custom timeout for each member.
func (f *Federation) AwaitWithin(timeout time.Duration, what string, holds func(context.Context, *Member) error) {
	f.T.Helper()
	for _, m := range f.Running() {
		kit.Within(f.T, timeout, m.Name+": "+what, func(ctx context.Context) error {
			if !m.Process.Running() {
				f.T.Fatalf("%s exited:\n%s", m.Name, kit.Tail(m.Process.Log, 15))
			}
			return holds(ctx, m)
		})
	}
}

// AwaitHealth waits until the log advances on every running member.
func (f *Federation) AwaitHealth() {
	f.T.Helper()
	f.Await("the member is healthy", func(ctx context.Context, m *Member) error {
		health, err := m.API.CheckHealth(ctx, new(pb.CheckHealthRequest))
		if err == nil && !health.Healthy {
			err = fmt.Errorf("waiting for %v and %v", health.Status.GetHealthWait(), health.Status.GetWaits())
		}
		return err
	})
}

// Fund mines a mature block reward of 1 BTC to the treasury for each of count payouts.
func (f *Federation) Fund(count int) {
	f.T.Helper()
	address, err := f.Members[0].API.CreateReceivingAddress(f.T.Context(),
		&pb.CreateReceivingAddressRequest{ReceivingAddress: new(pb.ReceivingAddress)})
	if err != nil {
		f.T.Fatalf("create a receiving address: %v", err)
	}
	f.FundAt(address.Address, count)
}

// FundAt is like Fund, but pays the given address.
func (f *Federation) FundAt(address string, count int) {
	f.T.Helper()
	f.MineTo(address, Reward, count)
	f.Mine(100)
	f.blocks = nil
}

// Mine adds blocks and waits until every running member has them.
func (f *Federation) Mine(blocks int) {
	f.T.Helper()
	f.blocks = append(f.blocks, f.Node.Mine(f.T, blocks)...)
	tip := f.blocks[len(f.blocks)-1]
	f.Await("the state has the newest block", func(ctx context.Context, m *Member) error {
		status, err := m.API.GetWalletStatus(ctx, new(pb.GetWalletStatusRequest))
		if err == nil && status.BlockHash != tip {
			err = fmt.Errorf("tip is %s at height %d, want %s", status.BlockHash, status.Height, tip)
		}
		return err
	})
}

// Approve has one member approve the payout with the given ID. It returns once t members have approved.
func (m *Member) Approve(ctx context.Context, payoutID string) error {
	order := &pb.PayoutOrder{Payees: []*pb.Payee{{Address: Payee(payoutID), AmountSat: PayeeAmount}}}
	_, err := m.API.Approve(ctx, PayoutApproval(payoutID, order))
	return err
}

// PayoutApproval returns the request that approves a payout and waits for the decision.
func PayoutApproval(id string, order *pb.PayoutOrder) *pb.ApproveRequest {
	change := &pb.Proposal_CreatePayout_{CreatePayout: &pb.Proposal_CreatePayout{PayoutId: id, Order: order}}
	return &pb.ApproveRequest{Proposal: &pb.Proposal{Change: change}, Wait: true}
}

// Pay has all running members approve a payout, and confirms it.
func (f *Federation) Pay(payoutID string) {
	f.T.Helper()
	ctx, cancel := context.WithTimeout(f.T.Context(), kit.WaitTimeout)
	defer cancel()
	running := f.Running()
	errs := make([]error, len(running))
	var wg sync.WaitGroup
	for i, m := range running {
		wg.Go(func() { errs[i] = m.Approve(ctx, payoutID) })
	}
	wg.Wait()
	if err := errors.Join(errs...); err != nil {
		f.T.Fatalf("approve %s: %v", payoutID, err)
	}
	f.Confirm(payoutID)
}

// Confirm waits until the Bitcoin node has a payout's transaction, mines it, and checks that the chain pays the payee
// exactly once.
func (f *Federation) Confirm(payoutID string) {
	f.T.Helper()
	kit.Eventually(f.T, "the Bitcoin node has the transaction of "+payoutID, func(ctx context.Context) error {
		payout, err := f.Running()[0].API.GetPayout(ctx, &pb.GetPayoutRequest{Name: "payouts/" + payoutID})
		if err != nil || len(payout.Parts) == 0 {
			return errors.Join(err, fmt.Errorf("the payout has no transaction: %v", payout))
		}
		return f.Node.InMempool(ctx, payout.Parts[0].Txid)
	})
	f.Mine(1)
	f.WantPaidOnce(payoutID)
}

// WantPaidOnce checks that the blocks pay the payee of each payout ID exactly once.
func (f *Federation) WantPaidOnce(payoutIDs ...string) {
	f.T.Helper()
	paid := make([]int64, len(payoutIDs))
	for _, hash := range f.blocks {
		for _, tx := range f.Node.Block(f.T, hash).Transactions {
			for _, out := range tx.TxOut {
				isPayee := func(payoutID string) bool { return bytes.Equal(out.PkScript, payeeScript(payoutID)) }
				if i := slices.IndexFunc(payoutIDs, isPayee); i >= 0 {
					paid[i] += out.Value
				}
			}
		}
	}
	for i, got := range paid {
		if got != PayeeAmount {
			f.T.Errorf("the chain paid %d sat for %s, want %d", got, payoutIDs[i], PayeeAmount)
		}
	}
}
