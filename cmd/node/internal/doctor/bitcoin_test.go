package doctor

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"github.com/btcsuite/btcd/wire/v2"

	pb "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/bitcoin/chain"
	"github.com/frostfed/frostfed/bitcoin/chain/rpc"
	"github.com/frostfed/frostfed/internal/testutil/kit"
	"github.com/frostfed/frostfed/internal/testutil/must"
)

func TestPinningMentionsBatchesOnlyIfOrdersAreNotHeld(t *testing.T) {
	for _, usesTRUC := range []bool{false, true} {
		check := ratePinning(chain.RelayPolicy{}, &pb.WalletStatus{FeeRateSatPerKvb: 1000, UsesTruc: usesTRUC})
		if got := strings.Contains(fmt.Sprint(check), "batch"); got == usesTRUC {
			t.Errorf("the wallet uses TRUC: %t: got %v", usesTRUC, check)
		}
	}
}

// An answeringNode gives the same answer to every test of a transaction.
type answeringNode struct {
	chain.Backend
	answer error
}

func (n answeringNode) Test(context.Context, *wire.MsgTx) error { return n.answer }

func TestFiltersAreOnlyRatedOnAClearAnswer(t *testing.T) {
	tests := map[error]Verdict{
		chain.Rejection("missing-inputs"): OK,
		chain.Rejection("tokens-olga"):    Warning,
		chain.Rejection("something new"):  Skipped,
		chain.ErrUnavailable:              Skipped,
		nil:                               Skipped,
	}
	for answer, want := range tests {
		wantVerdicts(t, fmt.Sprint(answer), []Check{checkFilters(t.Context(), answeringNode{answer: answer})}, want)
	}
}

func TestFilterProbeOnBitcoind(t *testing.T) {
	tests := map[string]Verdict{ // for Knots
		"corepolicy=0":                Warning,
		"corepolicy=1":                OK,
		"corepolicy=1 rejecttokens=1": Warning,
	}
	for settings, want := range tests {
		t.Run(settings, func(t *testing.T) {
			node := kit.NewBitcoind(t)
			node.Conf = strings.Fields(settings)
			node.Start(t, "bcrt1qw508d6qejxtdg4y5r3zarvary0c5xw7kygt080")
			var info struct{ Subversion string }
			must.Do(t, node.Call(t.Context(), &info, "getnetworkinfo"))
			if !strings.Contains(info.Subversion, "Knots") {
				want = OK
			}
			backend := must.Get(rpc.New(rpc.Config{
				URL:          "http://" + node.Addr,
				Params:       bitcoin.Regtest.Params(),
				User:         kit.RPCUser,
				PasswordFile: node.PasswordFile(),
			}))
			defer backend.Close()

			wantVerdicts(t, settings, []Check{checkFilters(t.Context(), backend)}, want)
		})
	}
}
