package funds

import (
	"context"
	"testing"

	"github.com/frostfed/frostfed/internal/funds/modules/treasury"
	"github.com/frostfed/frostfed/internal/funds/modules/wallet"
	"github.com/frostfed/frostfed/internal/member"
	"github.com/frostfed/frostfed/internal/sim/market"
	"github.com/frostfed/frostfed/internal/testutil/must"
)

// TestCancellationBeatsTheBlockThatEndsAnOutage checks rules chain-6 and wallet-15. A node whose tip is two hours old
// reports that it isn't synced, until the block that would confirm the original.
func TestCancellationBeatsTheBlockThatEndsAnOutage(t *testing.T) {
	outages := map[string]func(*market.Node){
		"old tip":            func(n *market.Node) { n.Syncing = true },
		"down, then old tip": func(n *market.Node) { n.Syncing, n.Down = true, true },
	}
	for name, begin := range outages {
		t.Run(name, func(t *testing.T) {
			inBank(t, nil, nil, func(t *testing.T, b *bank) {
				b.fund(1_000_000)
				b.payByAll(b.list("rent", 100_000))
				b.change(func(*market.Market) { begin(b.node) })

				b.each(b.founders, func(ctx context.Context, n *testNode) error { return n.Pause(ctx, "audit") })
				b.approveAt(b.founders, member.Change{
					Module: treasury.Name,
					Body:   must.Get(treasury.CancelProposal("rent")),
				})
				b.change(func(*market.Market) { b.node.Down = false })
				b.change(func(m *market.Market) {
					m.Mine(1)
					b.node.Syncing = false
				})

				if p := b.wantPayout("rent", treasury.Paying, 0); p.Cancellation != wallet.CancellationSucceeded {
					t.Errorf("cancellation = %q, want it to have succeeded", p.Cancellation)
				}
			})
		})
	}
}
