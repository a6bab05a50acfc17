package soak

import (
	"context"
	"fmt"

	"github.com/btcsuite/btcd/wire/v2"

	pb "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/testutil/daemons"
)

// A chainView is the federation's funds according to the blocks alone. Every Taproot output is the federation's,
// because miners and payees use other address types.
type chainView struct {
	utxos map[wire.OutPoint]int64
	paid  map[string]int64 // everything paid out of the federation, by script
	fees  int64
}

func (s *soak) readBlocks() chainView {
	b := chainView{utxos: make(map[wire.OutPoint]int64), paid: make(map[string]int64)}
	var tip int
	s.check("ask for the height", s.Node.Call(s.t.Context(), &tip, "getblockcount"))
	for height := 1; height <= tip; height++ {
		var hash string
		s.check("ask for a block's hash", s.Node.Call(s.t.Context(), &hash, "getblockhash", height))
		for _, tx := range s.Node.Block(s.t, hash).Transactions {
			b.add(tx)
		}
	}
	return b
}

func (b *chainView) add(tx *wire.MsgTx) {
	var spent, created int64
	for _, in := range tx.TxIn {
		spent += b.utxos[in.PreviousOutPoint]
		delete(b.utxos, in.PreviousOutPoint)
	}
	for i, out := range tx.TxOut {
		created += out.Value
		if isTaproot := len(out.PkScript) == 34 && out.PkScript[0] == 0x51; isTaproot {
			b.utxos[wire.OutPoint{Hash: tx.TxHash(), Index: uint32(i)}] = out.Value
		} else if spent > 0 {
			b.paid[string(out.PkScript)] += out.Value
		}
	}
	if spent > 0 {
		b.fees += spent - created
	}
}

// audit checks that each payee was paid exactly once and nobody else was paid, that each member's balance and ledger
// match the chain, and that no member has evidence against another.
func (s *soak) audit() {
	b := s.readBlocks()
	for _, payoutID := range s.payoutIDs {
		script, err := bitcoin.ParseAddress(bitcoin.Regtest, daemons.Payee(payoutID))
		s.check("parse a payee's address", err)
		if got := b.paid[string(script)]; got != daemons.PayeeAmount {
			s.t.Errorf("the chain paid %d sat for %s, want %d", got, payoutID, daemons.PayeeAmount)
		}
		delete(b.paid, string(script))
	}
	for script, amount := range b.paid {
		s.t.Errorf("the chain paid %d sat to script %x, which is not in any payout", amount, script)
	}
	var held int64
	for _, value := range b.utxos {
		held += value
	}
	s.t.Logf("the chain shows %d sat in %d UTXOs, and %d sat of fees", held, len(b.utxos), b.fees)

	s.Await("the balance and the ledger agree with the chain", func(ctx context.Context, m *daemons.Member) error {
		balance, err := m.API.GetBalance(ctx, new(pb.GetBalanceRequest))
		if err != nil {
			return err
		}
		if got := balance.SpendableSat + balance.ImmatureSat + balance.ReservedSat; got != held {
			return fmt.Errorf("the balance is %d sat, want %d", got, held)
		}
		posted, err := sumLedger(ctx, m)
		if err == nil && posted != held {
			err = fmt.Errorf("the ledger adds up to %d sat, want %d", posted, held)
		}
		return err
	})
	for _, m := range s.Members {
		list, err := m.API.ListEvidence(s.t.Context(), new(pb.ListEvidenceRequest))
		if err != nil || len(list.Evidence) > 0 {
			s.t.Errorf("%s has evidence %v (error: %v), want none among honest members", m.Name, list, err)
		}
	}
}

func sumLedger(ctx context.Context, m *daemons.Member) (sum int64, _ error) {
	for request := new(pb.ListLedgerEntriesRequest); ; {
		page, err := m.API.ListLedgerEntries(ctx, request)
		if err != nil {
			return 0, err
		}
		for _, entry := range page.LedgerEntries {
			sum += entry.InSat - entry.OutSat - entry.FeeSat
		}
		request.PageToken = page.NextPageToken
		if request.PageToken == "" {
			return sum, nil
		}
	}
}
