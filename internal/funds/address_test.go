package funds

import (
	"context"
	"fmt"
	"sync"
	"testing"

	"github.com/frostfed/frostfed/internal/modules/treasury"
	"github.com/frostfed/frostfed/test/testutil/level"
	"github.com/frostfed/frostfed/test/testutil/must"
)

// TestLabelGetsAnAddressWhileTheKeyChanges checks rule T9: a reservation can share its entry with the next key's proof.
func TestLabelGetsAnAddressWhileTheKeyChanges(t *testing.T) {
	level.Need(t, level.CI)
	inBank(t, nil, nil, func(t *testing.T, b *bank) {
		const maxCalls = 190 // within a member's quarter of the gap limit
		watch, err := treasury.WatchProposal(treasury.Quota{GapLimit: 800, Unpaid: treasury.DefaultUnpaid})
		must.Do(t, err)
		b.decide(treasury.Name, watch)

		for committee := uint32(1); committee <= 3; committee++ {
			ctx := b.context()
			first, err := b.nodes[0].Wallet().NewAddress(ctx, "", "")
			must.Do(t, err)

			var callers sync.WaitGroup
			for i, n := range b.nodes[:4] {
				callers.Go(func() {
					for call := range maxCalls {
						address, err := n.Wallet().NewAddress(ctx, "", fmt.Sprint(committee, i, call))
						if address.Text == "" {
							t.Errorf("NewAddress = %q, %v; want an address", address.Text, err)
						}
						if address.Key != first.Key {
							return
						}
					}
				})
			}

			b.each(b.nodes[:4], func(ctx context.Context, n *testNode) error { return n.Rotate(ctx, committee) })
			callers.Wait()
			b.pass()
		}
	})
}
