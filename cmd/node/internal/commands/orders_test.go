package commands

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/btcsuite/btcd/psbt/v2"
	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed"
	pb "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/testutil/level"
	"github.com/frostfed/frostfed/internal/testutil/must"
	"github.com/frostfed/frostfed/internal/testutil/rpctest"
)

// waysToPay lists what members can try with an order whose coins are o.first and o.second. The spare coin belongs to
// another order.
var waysToPay = []struct {
	name string
	try  func(o *testOrder)
}{
	{"repeat it", func(o *testOrder) {
		o.signs(faulty, o.version())
		o.signs(faulty, o.version())
	}},
	{"repeat it from another coin", func(o *testOrder) {
		o.signs(faulty, o.version())
		o.refuses(faulty, o.spending(o.spare))
	}},
	{"race with different fees", func(o *testOrder) {
		var wg sync.WaitGroup
		wg.Go(func() { o.signs("alice", withFee(o.version(), 2_000)) })
		wg.Go(func() { o.signs("bob", withFee(o.version(), 3_000)) })
		wg.Wait()
	}},
	{"race from different coins", func(o *testOrder) {
		var wg sync.WaitGroup
		wg.Go(func() { o.signs("alice", o.version()) })
		wg.Go(func() { o.refuses("bob", o.spending(o.spare)) })
		wg.Wait()
	}},
	{"replace it twice", func(o *testOrder) {
		o.signs("alice", o.version())
		o.signs("alice", withFee(o.version(), 2_000))
		o.signs("bob", withFee(o.spending(o.second, o.first), 3_000))
	}},
	{"replace it with each half", func(o *testOrder) {
		o.signs("alice", o.version())
		o.refuses("alice", o.spending(o.first))
		o.refuses("bob", o.spending(o.second))
	}},
	{"replace it after adding a coin to the order", func(o *testOrder) {
		o.signs("alice", o.version())
		o.coins = append(o.coins, o.fund(0))
		o.record()
		o.signs("alice", o.version())
	}},
	{"block it with a lock time", func(o *testOrder) {
		locked := o.version()
		locked.UnsignedTx.LockTime = uint32(o.height() + lockedBlocks)
		o.signs(faulty, locked)
	}},
	{"block it with a tiny fee", func(o *testOrder) {
		o.signs(faulty, withFee(o.version(), 1))
	}},
	{"block it with a false amount", func(o *testOrder) {
		misstated := o.version()
		misstated.Inputs[0].WitnessUtxo.Value++
		o.signs(faulty, misstated)
	}},
	{"block it with an invented coin", func(o *testOrder) {
		invented := o.version()
		invented.UnsignedTx.TxIn[0].PreviousOutPoint.Index = 99
		o.refuses(faulty, invented)
	}},
	{"block another order by taking its coin", func(o *testOrder) {
		o.refuses(faulty, o.spending(o.first, o.second, o.spare))
	}},
	{"block another order by passing its coin off as a stranger's", func(o *testOrder) {
		greedy := o.spending(o.first, o.second, o.spare)
		greedy.Inputs[2].FinalScriptWitness = []byte{1, 1, 1}
		o.refuses(faulty, greedy)
	}},
	{"block its replacements with padding", func(o *testOrder) {
		padded := withFee(o.version(), maxOrderFee)
		padded.UnsignedTx.TxOut[1].Value -= 330
		o.addChange(padded, 1, 330)
		o.refuses(faulty, padded)
	}},
	{"hide the change from a default wallet", func(o *testOrder) {
		o.signs(faulty, o.withChangeAt(o.version(), 999))
		o.refuses(faulty, o.withChangeAt(o.version(), 1000))
	}},
	{"leave out a derivation by mistake", func(o *testOrder) {
		o.coins = append(o.coins, o.fund(150))
		o.record()
		incomplete := o.version()
		incomplete.Inputs[2].TaprootBip32Derivation = nil
		if !o.key.DoubleSignProtection() {
			o.signs("alice", incomplete)
			return
		}

		// The error's advice must work with the same reference.
		reference := o.reference("alice")
		_, err := o.key.SignPSBT(o.t.Context(), incomplete, frostfed.WithContextData([]byte(o.id)), reference)
		if !errors.Is(err, frostfed.ErrInvalid) || !strings.Contains(err.Error(), "input 2") {
			o.t.Errorf("error = %v, want ErrInvalid for input 2", err)
		}
		_, err = o.key.SignPSBT(o.t.Context(), o.version(), frostfed.WithContextData([]byte(o.id)), reference)
		must.Succeed(o.t, "sign with the derivation", err)
	}},
	{"refund it", func(o *testOrder) {
		o.signs(faulty, o.version())
		o.payee = secondPayee
		o.record()
		o.refuses("alice", o.spending(o.first))
		o.refuses("alice", o.spending(o.spare))
	}},
}

// lockedBlocks is how long a version with a lock time can't be mined.
const lockedBlocks = 2

// TestAnOrderIsPaidExactlyOnce checks rule signer-25 for every way of approving, with every kind of key. After each
// attempt, an honest member has the order signed, and a miner tries to confirm every version that was ever signed.
func TestAnOrderIsPaidExactlyOnce(t *testing.T) {
	level.Need(t, level.CI)
	keys := map[string]frostfed.KeyOption{
		"ordinary":  {},
		"majority":  frostfed.WithMajority(),
		"protected": frostfed.WithDoubleSignProtection(),
	}
	for name, approver := range approvers {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			desk := newOrderDesk(t, approver)
			for keyName, option := range keys {
				key := desk.cluster.EnsureKey(keyName, option)
				for _, way := range waysToPay {
					t.Run(fmt.Sprintf("%s key/%s", keyName, way.name), func(t *testing.T) {
						o := desk.newOrder(t, key)

						way.try(o)
						o.signs("carol", withFee(o.version(), 1_500))

						if paid := o.confirmAll(); paid != 1 {
							t.Errorf("%d of %d signed versions confirmed, want 1", paid, len(o.signed))
						}
					})
				}
			}
		})
	}
}

// confirmAll mines every signed version that it can, before and after any lock time, and returns how many it mined.
func (o *testOrder) confirmAll() int {
	var txs []*wire.MsgTx
	for _, packet := range o.signed {
		if psbt.MaybeFinalizeAll(packet) == nil { // A version with an unsigned input can't be mined.
			txs = append(txs, must.Get(psbt.Extract(packet)))
		}
	}
	isMined := func(tx *wire.MsgTx) bool {
		_, err := o.cluster.Regtest().MineTxs(anyoneScript, tx)
		return err == nil
	}

	unmined := slices.DeleteFunc(slices.Clone(txs), isMined)
	must.Get(o.cluster.Regtest().Mine(lockedBlocks, anyoneScript))
	return len(txs) - len(slices.DeleteFunc(unmined, isMined))
}

// TestAnApprovalWithoutCoinsDoesNotCount checks rule signer-25 for programs that name no coins, or misspell them.
func TestAnApprovalWithoutCoinsDoesNotCount(t *testing.T) {
	level.Need(t, level.CI)
	answers := []struct {
		name  string
		coins func(coin string) []string
		want  string // in the error, or empty for an approval
	}{
		{"no coins", func(string) []string { return nil }, "from your own records .* use Wallet.Pay"},
		{"no index", func(coin string) []string { return []string{coin[:64]} }, "form txid:index"},
		{"uppercase", func(coin string) []string { return []string{strings.ToUpper(coin)} }, ""},
		{"listed twice", func(coin string) []string { return []string{coin, coin} }, ""},
	}
	check := func(t *testing.T, name string, err error, want string) {
		t.Helper()
		if (err == nil) != (want == "") || !regexp.MustCompile(want).MatchString(fmt.Sprint(err)) {
			t.Errorf("%s: error = %v, want %q", name, err, want)
		}
	}
	newOrder := func(t *testing.T, d *orderDesk) *testOrder {
		o := d.newOrder(t, d.cluster.EnsureKey("shop"))
		o.coins = o.coins[:1]
		return o
	}

	for _, name := range []string{"Go", "program"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			o := newOrder(t, newOrderDesk(t, approvers[name]))
			for _, answer := range answers {
				o.recordCoins(answer.coins(o.first.outpoint.String()))
				check(t, answer.name, o.request("alice", o.version()), answer.want)
			}
		})
	}

	t.Run("Go, without a successful call", func(t *testing.T) {
		t.Parallel()
		careless := func(_ context.Context, r frostfed.Request) error {
			_ = r.RequireCoins(wire.OutPoint{}.String()) // This mistake must not turn into an approval.
			return nil
		}
		o := newOrder(t, newOrderDesk(t, approver{validator: func(*orderDesk) frostfed.Validator { return careless }}))
		check(t, "an ignored error", o.request("alice", o.version()), answers[0].want)
	})

	t.Run("API", func(t *testing.T) {
		t.Parallel()
		o := newOrder(t, newOrderDesk(t, approver{}))
		alice := o.cluster.Server("alice").Client()
		payload := &pb.SigningRequest_Psbt{Psbt: must.Get(bitcoin.EncodePSBT(o.version()))}
		request := &pb.SigningRequest{Key: "keys/shop", Payload: &pb.SigningRequest_Psbt_{Psbt: payload}}
		for _, answer := range answers {
			create := &pb.CreateSigningRequestRequest{SigningRequest: request}
			name := rpctest.Call(t, alice.CreateSigningRequest, create).Name

			_, err := alice.AnswerSigningRequest(t.Context(), &pb.AnswerSigningRequestRequest{
				Name:   name,
				Answer: pb.Verdict_ANSWER_APPROVE,
				Coins:  answer.coins(o.first.outpoint.String()),
			})

			check(t, answer.name, err, answer.want)
			r := rpctest.Call(t, alice.GetSigningRequest, &pb.GetSigningRequestRequest{Name: name})
			if r.OperatorApproved != (err == nil) {
				t.Errorf("%s: approved = %t after the error %v", answer.name, r.OperatorApproved, err)
			}
		}
	})
}
