package service

import (
	"testing"

	pb "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/internal/funds"
	"github.com/frostfed/frostfed/internal/funds/modules/chainstate"
	"github.com/frostfed/frostfed/internal/funds/modules/treasury"
	"github.com/frostfed/frostfed/internal/funds/modules/wallet"
)

// TestPayoutIsOnlyConfirmedIfEveryPartIs checks rule wallet-20 for a payout whose second part the node has confirmed.
func TestPayoutIsOnlyConfirmedIfEveryPartIs(t *testing.T) {
	spend := chainstate.NodeSpend{Height: 100, Confirmations: chainstate.SafeDepth}
	confirmed := wallet.Confirmation{Verdict: wallet.NodeConfirmed, NodeSpend: spend}
	const (
		whole = pb.NodeConfirmation_STATE_CONFIRMED
		mixed = pb.NodeConfirmation_STATE_MIXED
	)
	cases := []struct {
		firstPart    string
		state        treasury.State
		confirmation wallet.Confirmation
		want         pb.NodeConfirmation_State
	}{
		{"is confirmed in the log", treasury.Confirmed, wallet.Confirmation{}, whole},
		{"is confirmed on the node", treasury.Paying, confirmed, whole},
		{"is unconfirmed", treasury.Paying, wallet.Confirmation{Verdict: wallet.NodeUnconfirmed}, mixed},
		{"was canceled", treasury.Canceled, wallet.Confirmation{}, mixed},
		{"lost to another transaction in the log", treasury.Paying, wallet.Confirmation{}, mixed},
	}
	for _, c := range cases {
		parts := []treasury.Part{{From: 0, To: 1, State: c.state}, {From: 1, To: 2, State: treasury.Paying}}
		p := funds.Payout{
			Payout:        treasury.Payout{Rows: 2, Parts: parts},
			Confirmations: []wallet.Confirmation{c.confirmation, confirmed},
		}

		if got := payoutConfirmation(p).GetState(); got != c.want {
			t.Errorf("if the first part %s, the payout is %v, want %v", c.firstPart, got, c.want)
		}
	}
}
