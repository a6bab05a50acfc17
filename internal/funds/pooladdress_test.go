package funds

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/frostfed/frostfed/internal/base/hint"
	"github.com/frostfed/frostfed/internal/funds/pool/poolstate"
	"github.com/frostfed/frostfed/internal/member"
	"github.com/frostfed/frostfed/internal/sim/market"
	"github.com/frostfed/frostfed/internal/testutil/level"
	"github.com/frostfed/frostfed/internal/testutil/must"
	"github.com/frostfed/frostfed/p2p"
	"github.com/frostfed/frostfed/protocols/membership"
)

func poolModules() []membership.ModuleSpec {
	return []membership.ModuleSpec{{Name: poolstate.Name, Version: 1, Params: poolstate.DefaultParams().Encode()}}
}

// wantPoolAddress checks that both ways of getting the pool's address succeed, or that both fail with want.
func (b *bank) wantPoolAddress(when string, n *testNode, want error) {
	b.t.Helper()
	status := must.Get(n.Pool().Status(b.context()))
	if !errors.Is(status.AddressErr, want) || (status.Address == "") != (want != nil) {
		b.t.Fatalf("%s: the status has address %q and error %v, want %v", when, status.Address, status.AddressErr, want)
	}
	if want != nil && hint.Of(status.AddressErr) == "" {
		b.t.Errorf("%s: %q has no hint", when, status.AddressErr)
	}

	if errors.Is(want, errNoAddressYet) {
		want = context.DeadlineExceeded
	}
	if address, err := n.Pool().Address(b.context()); address != status.Address || !errors.Is(err, want) {
		b.t.Errorf("%s: Address = %q, %v; want %q, %v", when, address, err, status.Address, want)
	}
}

// wantAddressWarning checks whether each call that lists addresses has a warning.
func (b *bank) wantAddressWarning(when string, n *testNode, want bool) {
	b.t.Helper()
	warnings := map[string]string{
		"pool":        must.Get(n.Pool().Status(b.context())).AddressWarning,
		"descriptors": must.Get(n.Wallet().ChainStatus(b.context())).AddressWarning,
		"addresses":   must.Get(n.Wallet().AddressWarning(b.context())),
	}
	for name, warning := range warnings {
		if got := warning != ""; got != want {
			b.t.Errorf("%s: the warning for the %s is %q, want a warning: %v", when, name, warning, want)
		}
	}
}

// TestCutOffMemberServesThePoolsAddressForTwoDays checks rule pool-19.
func TestCutOffMemberServesThePoolsAddressForTwoDays(t *testing.T) {
	level.Need(t, level.CI)
	tests := []struct {
		network                string
		withoutBlock, afterTwo error
	}{
		{network: "signet", withoutBlock: errNoAddressYet, afterTwo: ErrStaleAddress},
		{network: "regtest"},
	}
	for _, test := range tests {
		t.Run(test.network, func(t *testing.T) {
			var date atomic.Int64 // overrides dave's clock unless it's 0
			configure := func(cfg *nodeConfig) {
				cfg.Core.Charter.Network = test.network
				if realDate := cfg.Core.Date; cfg.Name == "node3" {
					cfg.Core.Date = func() int64 { return max(realDate(), date.Load()) }
				}
			}

			inBank(t, poolModules(), configure, func(_ *testing.T, b *bank) {
				dave := b.nodes[3]
				setAge := func(age time.Duration) { date.Store(time.Unix(market.FirstTime, 0).Add(age).UnixMilli()) }
				b.wantPoolAddress("before the first block", dave, test.withoutBlock)

				b.mine(1)
				dave.Set(func() { dave.IsCut, dave.IsMute = true, true })
				b.pass()
				for _, age := range []time.Duration{-2 * time.Hour, 0, 48*time.Hour - time.Second} {
					setAge(age)
					b.wantPoolAddress("after "+age.String(), dave, nil)
				}

				setAge(48 * time.Hour)
				b.wantPoolAddress("after two days", dave, test.afterTwo)
				b.wantAddressWarning("after two days", dave, false)

				dave.Set(func() { dave.IsCut, dave.IsMute = false, false })
				b.pass()
				b.mine(1)
				b.wantPoolAddress("after the next block", dave, nil)
			})
		})
	}
}

// TestFormerMemberWithholdsThePoolsAddress checks rules pool-19 and wallet-10 after each frame that a member receives
// while it learns of its removal.
func TestFormerMemberWithholdsThePoolsAddress(t *testing.T) {
	level.Need(t, level.CI)
	inBank(t, poolModules(), nil, func(t *testing.T, b *bank) {
		others, dave := b.nodes[:3], b.nodes[3]
		delivered, held := dave.Incoming, make(chan p2p.Event, cap(dave.Incoming))
		dave.Set(func() { dave.Incoming = held })
		for _, n := range others {
			// If this fails, dave never departs.
			go func() { _ = n.Members().Remove(t.Context(), 1, "node3", false /* slash */) }()
		}

		wasLeavingOutside := false
		for role := member.RoleMember; role != member.RoleDeparted; {
			delivered <- <-held
			synctest.Wait()

			status := must.Get(dave.Member.Status(b.context()))
			role = status.Role
			isOutside := !status.Committee.Has(dave.Card.NodeID())
			wasLeavingOutside = wasLeavingOutside || (isOutside && role == member.RoleLeaving)

			var want error
			if isOutside {
				want = member.ErrNotMember
			}
			b.wantPoolAddress(string(role), dave, want)
			b.wantAddressWarning(string(role), dave, isOutside)
		}
		if !wasLeavingOutside {
			t.Error("the member was released as soon as it left the committee, so the test missed that stage")
		}

		b.wantPoolAddress("on a current member", others[0], nil)
		b.wantAddressWarning("on a current member", others[0], false)
	})
}
