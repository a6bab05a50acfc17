package natlab

import (
	"context"
	"fmt"
	"os"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"time"

	pb "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/internal/base/repeat"
	"github.com/frostfed/frostfed/internal/testutil/daemons"
	"github.com/frostfed/frostfed/internal/testutil/must"
	"github.com/frostfed/frostfed/internal/testutil/natlab"
)

// This file puts a federation under load and measures the cost.

// onServers returns members with public addresses.
func onServers(names ...string) map[string]natlab.Access {
	access := make(map[string]natlab.Access)
	for _, name := range names {
		access[name] = natlab.Public
	}
	return access
}

// initDefault creates all data directories with default settings.
func (f *federation) initDefault(args ...string) {
	for _, m := range f.Members {
		f.initInside(m, args...)
	}
}

// run creates and starts the federation, and funds the given number of payouts.
func (f *federation) run(payouts int) {
	f.CreateByFiles()
	f.Start()
	f.await("all are connected", link.isUp)
	f.AwaitHealth()
	f.Fund(payouts)
}

// tryPay has all running members approve a list, and reports whether the Bitcoin node gets a transaction in time.
func (f *federation) tryPay(payoutID string, payees int, limit time.Duration) (took time.Duration, ok bool) {
	order := new(pb.PayoutOrder)
	for i := range payees {
		address := daemons.Payee(fmt.Sprint(payoutID, i))
		order.Payees = append(order.Payees, &pb.Payee{Address: address, AmountSat: 10_000})
	}
	ctx, cancel := context.WithTimeout(f.T.Context(), limit)
	var approvals sync.WaitGroup
	defer approvals.Wait()
	defer cancel()
	begin := time.Now()
	for _, m := range f.Running() {
		approvals.Go(func() {
			if _, err := m.API.Approve(ctx, daemons.PayoutApproval(payoutID, order)); err != nil && ctx.Err() == nil {
				f.T.Logf("%s: %v", m.Name, err)
			}
		})
	}
	for repeat.Pause(ctx, 200*time.Millisecond) {
		payout, err := f.Running()[0].API.GetPayout(ctx, &pb.GetPayoutRequest{Name: "payouts/" + payoutID})
		if err == nil && len(payout.Parts) > 0 && f.Node.InMempool(ctx, payout.Parts[0].Txid) == nil {
			return time.Since(begin).Round(100 * time.Millisecond), true
		}
	}
	return limit, false
}

// logged counts the occurrences of a text in the running members' logs.
func (f *federation) logged(text string) (count int) {
	for _, m := range f.Running() {
		log, err := os.ReadFile(m.Process.Log)
		must.Do(f.T, err)
		count += strings.Count(string(log), text)
	}
	return count
}

// cpu returns the CPU time that a daemon has used.
func cpu(m *daemons.Member) time.Duration {
	stat, _ := os.ReadFile(fmt.Sprintf("/proc/%d/stat", m.Process.Cmd.Process.Pid))
	fields := strings.Fields(string(stat))
	user, _ := strconv.Atoi(fields[13])
	system, _ := strconv.Atoi(fields[14])
	return time.Duration(user+system) * 10 * time.Millisecond
}

// peakMB returns a daemon's peak memory use.
func peakMB(m *daemons.Member) int {
	status, _ := os.ReadFile(fmt.Sprintf("/proc/%d/status", m.Process.Cmd.Process.Pid))
	kB, _ := strconv.Atoi(string(regexp.MustCompile(`VmHWM:\s*(\d+)`).FindSubmatch(status)[1]))
	return kB >> 10
}
