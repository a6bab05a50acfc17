package soak

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	pb "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/internal/base/repeat"
	"github.com/frostfed/frostfed/internal/testutil/daemons"
	"github.com/frostfed/frostfed/internal/testutil/kit"
	"github.com/frostfed/frostfed/internal/testutil/level"
)

var (
	duration = flag.Duration("for", 3*time.Minute, "how long to disturb the federation")
	seed     = flag.Uint64("seed", 0, "chooses the disturbances; 0 draws a seed")
)

const (
	founders       = 5
	deposits       = 20 // 1 BTC each
	blockInterval  = 2 * time.Second
	payoutInterval = 2 * time.Second
	retryInterval  = 200 * time.Millisecond
	replayStep     = 500 // log entries
)

// A soak is a federation that keeps paying.
type soak struct {
	*daemons.Federation
	t            *testing.T
	dir, program string
	market       *market
	random       *rand.Rand
	created      int // members so far

	mu        sync.Mutex
	approvers []*daemons.Member // a copy of Members for the goroutine that pays
	payoutIDs []string          // every payout that a member was asked to approve
}

func TestNoFundsAreLostWhileThingsKeepGoingWrong(t *testing.T) {
	level.Need(t, level.Long)
	s := createFederation(t)
	stopPaying, stopMining := s.repeat(payoutInterval, s.pay), s.repeat(blockInterval, s.market.mine)

	// Disturbances come in shuffled rounds, so that even a short run includes each kind.
	all := s.disturbances()
	counts := make(map[string]int)
	for begin, i := time.Now(), 0; time.Since(begin) < *duration; i = (i + 1) % len(all) {
		if i == 0 {
			s.random.Shuffle(len(all), func(a, b int) { all[a], all[b] = all[b], all[a] })
		}
		t.Logf("%4.0f s: %s", time.Since(begin).Seconds(), all[i].name)
		all[i].happen()
		counts[all[i].name]++
		s.awaitProgress()
	}

	stopPaying()
	s.awaitPayouts()
	stopMining()
	t.Logf("%d payouts; disturbances: %v", len(s.payoutIDs), counts)
	s.audit()
}

// createFederation starts the node and the founders, and funds the federation. The directories are kept if the test
// fails.
func createFederation(t *testing.T) *soak {
	dir, err := os.MkdirTemp("", "soak") // t.TempDir would delete the logs of a failed run
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if t.Failed() {
			t.Log("data directories and logs are kept in", dir)
		} else if err := os.RemoveAll(dir); err != nil {
			t.Error(err)
		}
	})
	if *seed == 0 {
		*seed = rand.Uint64()
	}
	t.Logf("-seed=%d", *seed)
	s := &soak{t: t, dir: dir, random: rand.New(rand.NewPCG(*seed, 0))}
	s.Federation = &daemons.Federation{T: t, Node: kit.NewBitcoind(t)}
	s.program = daemons.BuildSparse(t)
	s.StartNode()
	s.market = newMarket(t, s.Node)
	for range founders {
		s.setMembers(append(s.Members, s.create()))
	}
	s.CreateByFiles()
	s.Start()
	s.AwaitHealth()
	s.Fund(deposits)
	return s
}

func (s *soak) check(action string, err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatalf("cannot %s: %v", action, err)
	}
}

// create creates a new member's data directory.
func (s *soak) create() *daemons.Member {
	s.created++
	name := fmt.Sprint("member", s.created)
	m := daemons.NewMember(s.t, s.program, name, filepath.Join(s.dir, name))
	m.Init(s.Node, s.market.proxy, "--listen", "/ip4/"+strings.Replace(kit.FreeAddress(s.t), ":", "/tcp/", 1))
	return m
}

func (s *soak) setMembers(members []*daemons.Member) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.Members = members
	s.approvers = slices.Clone(members)
}

// repeat calls a function over and over in the background. stop waits for the current call to finish.
func (s *soak) repeat(interval time.Duration, f func(context.Context) error) (stop func()) {
	running, cancel := context.WithCancel(s.t.Context())
	var wg sync.WaitGroup
	wg.Go(func() {
		for repeat.Pause(running, interval) {
			if err := f(s.t.Context()); err != nil && s.t.Context().Err() == nil {
				s.t.Errorf("in the background: %v", err)
			}
		}
	})
	stop = func() {
		cancel()
		wg.Wait()
	}
	s.t.Cleanup(stop)
	return stop
}

// pay makes one payout the way the operators' programs would: each retries after any error, until one of them learns
// that t members have approved.
func (s *soak) pay(ctx context.Context) error {
	s.mu.Lock()
	payoutID := fmt.Sprint("payout-", len(s.payoutIDs))
	approvers := s.approvers
	s.payoutIDs = append(s.payoutIDs, payoutID)
	s.mu.Unlock()

	ctx, approved := context.WithTimeout(ctx, 2*kit.WaitTimeout)
	defer approved()
	errs := make([]error, len(approvers))
	var wg sync.WaitGroup
	for i, m := range approvers {
		wg.Go(func() {
			for errs[i] = m.Approve(ctx, payoutID); errs[i] != nil; errs[i] = m.Approve(ctx, payoutID) {
				if !repeat.Pause(ctx, retryInterval) {
					return
				}
			}
			approved()
		})
	}
	wg.Wait()
	if slices.Contains(errs, nil) {
		return nil
	}
	return fmt.Errorf("%s was not approved: %w", payoutID, errors.Join(errs...))
}

// awaitProgress waits until every member has seen a new payout approved. A restored member doesn't vote again until
// then, and the next disturbance may need its vote.
func (s *soak) awaitProgress() {
	s.awaitReplay()
	s.mu.Lock()
	next := fmt.Sprint("payouts/payout-", len(s.payoutIDs))
	s.mu.Unlock()
	s.Await(next+" is approved", func(ctx context.Context, m *daemons.Member) error {
		_, err := m.API.GetPayout(ctx, &pb.GetPayoutRequest{Name: next})
		return err
	})
	s.AwaitHealth()
}

// awaitReplay waits until every member has applied all entries that any member has applied so far. A new or restored
// member replays up to an hour of the log, so the timeout applies per replayStep entries.
func (s *soak) awaitReplay() {
	applied := func(ctx context.Context, m *daemons.Member) (int64, error) {
		status, err := m.API.GetStatus(ctx, new(pb.GetStatusRequest))
		return status.GetLog().GetAppliedCount(), err
	}
	var length int64
	s.Await("the member answers", func(ctx context.Context, m *daemons.Member) error {
		count, err := applied(ctx, m)
		length = max(length, count)
		return err
	})
	for goal := int64(0); goal < length; {
		goal = min(goal+replayStep, length)
		s.Await(fmt.Sprintf("%d entries are applied", goal), func(ctx context.Context, m *daemons.Member) error {
			count, err := applied(ctx, m)
			if err == nil && count < goal {
				err = fmt.Errorf("applied %d so far", count)
			}
			return err
		})
	}
}

// awaitPayouts waits until no payment is in progress.
func (s *soak) awaitPayouts() {
	s.Await("all payouts are confirmed", func(ctx context.Context, m *daemons.Member) error {
		balance, err := m.API.GetBalance(ctx, new(pb.GetBalanceRequest))
		if err == nil && balance.QueuedSat+balance.ReservedSat > 0 {
			err = fmt.Errorf("the balance is %v", balance)
		}
		return err
	})
}
