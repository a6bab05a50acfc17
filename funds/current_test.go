package funds_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"connectrpc.com/connect"

	"github.com/frostfed/frostfed"
	pb "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/frostfedtest"
	"github.com/frostfed/frostfed/funds"
	"github.com/frostfed/frostfed/internal/testutil/kit"
	"github.com/frostfed/frostfed/internal/testutil/level"
	"github.com/frostfed/frostfed/internal/testutil/libtest"
	"github.com/frostfed/frostfed/internal/testutil/must"
)

// errWithheld stands for a successful call whose response leaves out the address.
var errWithheld = errors.New("the response has no address")

func withheldIfEmpty(address string, err error) error {
	if err == nil && address == "" {
		return errWithheld
	}
	return err
}

// A moneyAnswer is a call whose result someone could use to receive or pay money.
type moneyAnswer struct {
	name     string
	isAbsent bool // whether a current member answers "not found"
	ask      func(context.Context) error
}

// moneyAnswers lists every such call on a member, apart from the exceptions in rule replica-14.
func moneyAnswers(c *frostfedtest.Cluster, name string, keys ...*frostfed.Key) []moneyAnswer {
	m := c.Member(name)
	wallet := funds.WalletOf(m)
	api := c.Server(name).Client()
	errorOf := libtest.ErrorOf
	cancelMissing := &pb.Proposal{Change: &pb.Proposal_Cancel_{Cancel: &pb.Proposal_Cancel{Target: "payouts/missing"}}}

	var answers []moneyAnswer
	found := func(name string, ask func(context.Context) error) {
		answers = append(answers, moneyAnswer{name: name, ask: ask})
	}
	absent := func(name string, ask func(context.Context) error) {
		answers = append(answers, moneyAnswer{name: name, isAbsent: true, ask: ask})
	}

	found("EnsureKey", func(ctx context.Context) error { return errorOf(m.EnsureKey(ctx, "plain")) })
	found("Key", func(ctx context.Context) error { return errorOf(m.Key(ctx, "plain")) })
	found("Keys", func(ctx context.Context) error { return errorOf(m.Keys(ctx)) })
	found("Wallet.Address", func(ctx context.Context) error { return errorOf(wallet.Address(ctx, "shop")) })
	found("Wallet.PollDeposits", func(ctx context.Context) error { return errorOf(wallet.PollDeposits(ctx, "")) })
	absent("Key", func(ctx context.Context) error { return errorOf(m.Key(ctx, "missing")) })
	absent("Payout", func(ctx context.Context) error { return errorOf(wallet.Payout(ctx, "missing")) })
	absent("CancelPayout", func(ctx context.Context) error { return errorOf(wallet.CancelPayout(ctx, "missing")) })
	for _, key := range keys {
		found("Address of "+key.Name(), func(context.Context) error { return errorOf(key.Address(0)) })
		if !key.Majority() {
			found("Descriptor", func(context.Context) error { return errorOf(key.Descriptor()) })
		}
	}

	found("GetKey", func(ctx context.Context) error {
		return errorOf(api.GetKey(ctx, &pb.GetKeyRequest{Name: "keys/plain"}))
	})
	found("ListKeys", func(ctx context.Context) error {
		res, err := api.ListKeys(ctx, new(pb.ListKeysRequest))
		var descriptors string
		for _, key := range res.GetKeys() {
			if !key.Majority {
				descriptors += key.OutputDescriptor
			}
		}
		return withheldIfEmpty(descriptors, err)
	})
	for _, key := range []string{"keys/plain", "keys/majority"} {
		found("ListAddresses of "+key, func(ctx context.Context) error {
			return errorOf(api.ListAddresses(ctx, &pb.ListAddressesRequest{Parent: key}))
		})
	}
	found("ListReceivingAddresses", func(ctx context.Context) error {
		return errorOf(api.ListReceivingAddresses(ctx, new(pb.ListReceivingAddressesRequest)))
	})
	found("PollDeposits", func(ctx context.Context) error {
		return errorOf(api.PollDeposits(ctx, new(pb.PollDepositsRequest)))
	})
	found("GetBondStatus", func(ctx context.Context) error {
		res, err := api.GetBondStatus(ctx, new(pb.GetBondStatusRequest))
		return withheldIfEmpty(res.GetReserveAddress(), err)
	})
	absent("GetKey", func(ctx context.Context) error {
		return errorOf(api.GetKey(ctx, &pb.GetKeyRequest{Name: "keys/missing"}))
	})
	absent("GetPayout", func(ctx context.Context) error {
		return errorOf(api.GetPayout(ctx, &pb.GetPayoutRequest{Name: "payouts/missing"}))
	})
	absent("Approve a cancellation", func(ctx context.Context) error {
		return errorOf(api.Approve(ctx, &pb.ApproveRequest{Proposal: cancelMissing}))
	})
	return answers
}

// depositAnswers lists the calls that tell a pending member where to pay its bond.
func depositAnswers(c *frostfedtest.Cluster, name string) []moneyAnswer {
	library := func(ctx context.Context) error {
		return libtest.ErrorOf(funds.BondsOf(c.Member(name)).DepositAddress(ctx))
	}
	api := func(ctx context.Context) error {
		res, err := c.Server(name).Client().ListBonds(ctx, new(pb.ListBondsRequest))
		var addresses string
		for _, b := range res.GetBonds() {
			addresses += b.DepositAddress + b.DepositUri
		}
		return withheldIfEmpty(addresses, err)
	}
	return []moneyAnswer{{name: "DepositAddress", ask: library}, {name: "ListBonds", ask: api}}
}

func isNotFound(err error) bool {
	return errors.Is(err, frostfed.ErrUnknownKey) || errors.Is(err, funds.ErrUnknownPayout) ||
		connect.CodeOf(err) == connect.CodeNotFound
}

// wantAnswers waits until each call gives a definite answer.
func wantAnswers(t *testing.T, when string, answers []moneyAnswer) {
	t.Helper()
	for _, a := range answers {
		kit.Eventually(t, when+": "+a.name+" answers", func(ctx context.Context) error {
			err := a.ask(ctx)
			if (a.isAbsent && isNotFound(err)) || (!a.isAbsent && err == nil) {
				return nil
			}
			return fmt.Errorf("the error is %w", err)
		})
	}
}

// wantNoAnswers checks that each call fails, waits or leaves out the address, and never says "not found".
func wantNoAnswers(t *testing.T, when string, answers []moneyAnswer) {
	t.Helper()
	errs := libtest.Together(len(answers), func(i int) error {
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		return answers[i].ask(ctx)
	})

	for i, err := range errs {
		code := connect.CodeOf(err)
		isWaiting := errors.Is(err, context.DeadlineExceeded) || code == connect.CodeDeadlineExceeded
		isRefused := errors.Is(err, frostfed.ErrNotCurrent) || code == connect.CodeUnavailable
		isUnanswered := isWaiting || isRefused || errors.Is(err, errWithheld)
		if isNotFound(err) || !isUnanswered {
			t.Errorf("%s: %s: error = %v, want no answer", when, answers[i].name, err)
		}
	}
}

func awaitWait(t *testing.T, m *frostfed.Member, reason string) {
	t.Helper()
	_, err := m.Await(testContext(t), func(s frostfed.Status) bool { return hasWait(s.Waits, reason) })
	must.Succeed(t, "wait for "+reason, err)
}

// TestMoneyAnswersAreCurrentOrFail checks rule replica-14.
func TestMoneyAnswersAreCurrentOrFail(t *testing.T) {
	level.Need(t, level.CI)
	t.Parallel()
	c := frostfedtest.NewCluster(t, 4, frostfedtest.WithNames("alice", "bob", "carol", "dave"),
		frostfedtest.WithBonds(shortBonds()))
	c.EnsureKey("plain")
	c.EnsureKey("majority", frostfed.WithMajority())
	invitation := must.Get(c.Member("alice").Invite(testContext(t)))
	card := must.Get(frostfed.Init(c.Config("erin"), "erin"))
	must.Succeed(t, "Join", frostfed.Join(c.Config("erin"), invitation))
	c.Each(func(ctx context.Context, m *frostfed.Member) error { return m.Admit(ctx, 1, card) })
	c.Start("erin")

	keys := []*frostfed.Key{libtest.KeyAt(t, c.Member("dave"), "plain"), libtest.KeyAt(t, c.Member("dave"), "majority")}
	answers := append(moneyAnswers(c, "dave", keys...), depositAnswers(c, "erin")...)
	wantAnswers(t, "healthy", answers)

	c.Stop("bob")
	c.Stop("carol")
	awaitWait(t, c.Member("dave"), "quorum")
	awaitWait(t, c.Member("erin"), "quorum")
	wantNoAnswers(t, "halted", answers)

	c.Start("bob")
	c.Start("carol")
	wantAnswers(t, "after the halt", answers)

	// dave misses a retirement, and comes back alone.
	c.EnsureKey("old")
	c.Stop("dave")
	c.Stop("erin")
	c.Each(func(ctx context.Context, m *frostfed.Member) error { return m.RetireKey(ctx, "old") })
	for _, name := range []string{"alice", "bob", "carol"} {
		c.Stop(name)
	}
	dave := c.Start("dave")
	c.Start("erin")
	wantNoAnswers(t, "just restarted", append(moneyAnswers(c, "dave"), depositAnswers(c, "erin")...))

	majority, err := dave.EnsureKey(testContext(t), "majority", frostfed.WithMajority())
	must.Succeed(t, "EnsureKey for a majority key", err)
	must.Succeed(t, "Descriptor of a majority key", libtest.ErrorOf(majority.Descriptor()))
	_, err = c.Server("dave").Client().GetKey(testContext(t), &pb.GetKeyRequest{Name: "keys/majority"})
	must.Succeed(t, "GetKey for a majority key", err)
	wantNoAnswers(t, "cut off", moneyAnswers(c, "dave", majority))

	briefly, cancel := context.WithTimeout(t.Context(), time.Second)
	defer cancel()
	if _, err := dave.EnsureKey(briefly, "old"); !strings.Contains(fmt.Sprint(err), "3 members are reachable") {
		t.Errorf("EnsureKey for the retired key = %v, want an error about the quorum", err)
	}
	for _, name := range []string{"alice", "bob", "carol"} {
		c.Start(name)
	}
	wantError(t, "EnsureKey once dave is back", libtest.ErrorOf(dave.EnsureKey(testContext(t), "old")),
		frostfed.ErrUnknownKey)

	// dave gets the log from alice, but the two of them can't commit anything.
	invitation = must.Get(c.Member("alice").Invite(testContext(t)))
	for _, name := range []string{"bob", "carol", "dave"} {
		c.Stop(name)
	}
	must.Do(t, os.RemoveAll(filepath.Join(c.Config("dave").Dir, "state")))
	must.Succeed(t, "Rejoin", frostfed.Rejoin(c.Config("dave"), invitation))
	dave = c.Start("dave")
	_, err = dave.Await(testContext(t), func(s frostfed.Status) bool { return s.Role == frostfed.RoleMember })
	must.Succeed(t, "wait for the log", err)
	wantNoAnswers(t, "restored", moneyAnswers(c, "dave"))
}
