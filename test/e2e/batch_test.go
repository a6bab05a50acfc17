package e2e

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"sync"
	"testing"

	"github.com/btcsuite/btcd/wire/v2"

	pb "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/testutil/daemons"
	"github.com/frostfed/frostfed/internal/testutil/kit"
	"github.com/frostfed/frostfed/internal/testutil/must"
)

// BenchmarkBatching measures what orders cost and how long they take, with four real daemons. Each iteration is one
// block's worth of orders, each to its own P2WPKH address. The results come from the Bitcoin node's blocks, and an
// order that's in the first block after its acceptance took one block. Run it with -benchtime 10x.
func BenchmarkBatching(b *testing.B) {
	for _, orders := range []int{10, 100} {
		for _, deposits := range []int{1, 10} {
			for _, batch := range []bool{false, true} {
				b.Run(fmt.Sprintf("orders=%d/deposits=%d/batch=%t", orders, deposits, batch), func(b *testing.B) {
					s := newOrderStream(b, deposits)
					for b.Loop() {
						s.order(orders, batch)
						s.mine()
					}
					s.finish(b)
				})
			}
		}
	}
}

// An orderStream sends orders to a federation, and finds their payments in the blocks.
type orderStream struct {
	*federation
	ordered int
	mined   int

	// unpaid maps the script of each unconfirmed order to the number of blocks mined before it was accepted.
	unpaid map[string]int

	delays []int         // the blocks that each confirmed order took
	txs    []*wire.MsgTx // everything that was mined after the deposits, except coinbases
}

// newOrderStream starts a federation, and sends it 10 BTC from the node's wallet in equal deposits.
func newOrderStream(b *testing.B, deposits int) *orderStream {
	node := kit.NewBitcoind(b)
	node.Conf = []string{"corepolicy=1", "keypool=1", "fallbackfee=0.0001"}
	f := &federation{&daemons.Federation{T: b, Node: node}, must.Get(os.MkdirTemp(scratch, ""))}
	f.StartNode()

	var miner string
	must.Do(b, node.Call(b.Context(), new(any), "createwallet", "user"))
	must.Do(b, node.Call(b.Context(), &miner, "getnewaddress"))
	must.Do(b, node.Call(b.Context(), new(any), "generatetoaddress", 101, miner))

	f.add("alice", "bob", "carol", "dave")
	for _, m := range f.Members {
		m.Configure("policy.allow", `["batch"]`)
	}
	f.CreateByFiles()
	f.Start()
	f.AwaitHealth()

	for range deposits {
		request := &pb.CreateReceivingAddressRequest{ReceivingAddress: new(pb.ReceivingAddress)}
		address := must.Get(f.Members[0].API.CreateReceivingAddress(b.Context(), request)).Address
		must.Do(b, node.Call(b.Context(), new(any), "sendtoaddress", address, 10/float64(deposits)))
	}
	f.Mine(6)
	return &orderStream{federation: f, unpaid: make(map[string]int)}
}

// order has every member approve new orders. It sends them one at a time, as customers would over ten minutes, because
// orders that are accepted in the same log entry share a transaction anyway.
func (s *orderStream) order(count int, batch bool) {
	for range count {
		s.ordered++
		id := fmt.Sprint("order-", s.ordered)
		payee := &pb.Payee{Address: daemons.Payee(id), AmountSat: 100_000}
		approval := daemons.PayoutApproval(id, &pb.PayoutOrder{Payees: []*pb.Payee{payee}, Batch: batch})

		ctx, cancel := context.WithTimeout(s.T.Context(), kit.WaitTimeout)
		errs := make([]error, len(s.Members))
		var wg sync.WaitGroup
		for i, m := range s.Members {
			wg.Go(func() { _, errs[i] = m.API.Approve(ctx, approval) })
		}
		wg.Wait()
		cancel()
		must.Do(s.T, errors.Join(errs...))

		s.unpaid[string(must.Get(bitcoin.ParseAddress(bitcoin.Regtest, payee.Address)))] = s.mined
	}
}

// mine adds a block, and records what it pays. It first waits for the pending payments to reach the node, so that block
// counts don't depend on the machine's speed.
func (s *orderStream) mine() {
	kit.Eventually(s.T, "the Bitcoin node has every pending payment", s.checkBroadcast)
	s.Mine(1)
	s.mined++

	var tip string
	must.Do(s.T, s.Node.Call(s.T.Context(), &tip, "getbestblockhash"))
	for _, tx := range s.Node.Block(s.T, tip).Transactions[1:] {
		s.txs = append(s.txs, tx)
		for _, out := range tx.TxOut {
			if accepted, ok := s.unpaid[string(out.PkScript)]; ok {
				s.delays = append(s.delays, s.mined-accepted)
				delete(s.unpaid, string(out.PkScript))
			}
		}
	}
}

func (s *orderStream) checkBroadcast(ctx context.Context) error {
	request := new(pb.ListPaymentsRequest)
	for {
		page, err := s.Members[0].API.ListPayments(ctx, request)
		if err != nil {
			return err
		}
		for _, p := range page.Payments {
			if p.State != pb.Payment_STATE_PENDING {
				continue
			}
			if err := s.Node.InMempool(ctx, p.Attempts[len(p.Attempts)-1].Txid); err != nil {
				return err
			}
		}
		if page.NextPageToken == "" {
			return nil
		}
		request.PageToken = page.NextPageToken
	}
}

// finish mines until every order is paid, and reports the results. The counts of transactions, inputs and change
// outputs explain the size.
func (s *orderStream) finish(b *testing.B) {
	const patience = 20
	for blocks := 0; len(s.unpaid) > 0; blocks++ {
		if blocks == patience {
			b.Fatalf("%d orders are unpaid after %d more blocks, want none", len(s.unpaid), blocks)
		}
		s.mine()
	}

	var size, inputs, outputs, delay int
	for _, tx := range s.txs {
		weight := 3*tx.SerializeSizeStripped() + tx.SerializeSize()
		size += (weight + 3) / 4
		inputs += len(tx.TxIn)
		outputs += len(tx.TxOut)
	}
	for _, blocks := range s.delays {
		delay += blocks
	}

	b.ReportMetric(0, "ns/op")
	b.ReportMetric(float64(size)/float64(s.ordered), "vB/order")
	b.ReportMetric(float64(delay)/float64(s.ordered), "mean-blocks")
	b.ReportMetric(float64(slices.Max(s.delays)), "max-blocks")
	b.ReportMetric(float64(len(s.txs)), "txs")
	b.ReportMetric(float64(inputs), "inputs")
	b.ReportMetric(float64(outputs-s.ordered), "change-outputs")
}
