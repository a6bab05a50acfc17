package demo

import (
	"bytes"
	"context"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/btcsuite/btcd/chainhash/v2"
	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/bitcoin/chain"
	"github.com/frostfed/frostfed/crypto/memberkey"
	"github.com/frostfed/frostfed/internal/legacy/federation"
	"github.com/frostfed/frostfed/internal/policy"
)

// writeList gives each member its own file with the payouts of a week.
func (s *show) writeList(week int) error {
	text, err := payoutFile(week)
	if err != nil {
		return err
	}
	for _, m := range s.members {
		if err := os.WriteFile(m.listPath(week), text, 0o600); err != nil {
			return err
		}
	}
	return nil
}

func (m *member) listPath(week int) string {
	return filepath.Join(string(m.dir), fmt.Sprintf("payouts-%d.csv", week))
}

// payoutFile writes a list of miners. Their addresses are hashes of their names,
// which nobody can spend; their shares differ.
func payoutFile(week int) ([]byte, error) {
	var b strings.Builder
	fmt.Fprintf(&b, "reference,week %d\naddress,sats,label\n", week)
	for i := range miners {
		h := memberkey.Hash("frostfed/demo/miner", binary.BigEndian.AppendUint32(nil, uint32(i)))
		address, err := bitcoin.EncodeAddress(bitcoin.Regtest, append([]byte{0x00, 0x14}, h[:20]...))
		if err != nil {
			return nil, err
		}
		fmt.Fprintf(&b, "%s,%d,miner-%02d\n", address, 1_000_000+137_000*i+1_000*(week-1), i+1)
	}
	return []byte(b.String()), nil
}

func (m *member) readList(week int) (bitcoin.PayoutList, error) {
	text, err := os.ReadFile(m.listPath(week))
	if err != nil {
		return bitcoin.PayoutList{}, err
	}
	return bitcoin.ParseList(bitcoin.Regtest, filepath.Base(m.listPath(week)), text)
}

// add is the member's consent to pay a list.
func (m *member) add(ctx context.Context, list bitcoin.PayoutList, key string) (id federation.RequestID, err error) {
	err = m.do(ctx, func(now now, core *federation.Core) (effects federation.Effects, err error) {
		id, effects, err = core.AddPayoutList(now, list, federation.PayoutOptions{Key: key})
		return effects, err
	})
	return id, err
}

// lacksKey reports whether a member has no part of a key: one that was late when it was made, or is not done yet.
func lacksKey(err error) bool {
	return errors.Is(err, federation.ErrKeyUnknown) || errors.Is(err, federation.ErrKeyNotReady)
}

// refuseTampered has one member add a list under the same reference as another one's, in which
// it pays itself. Every member sees which row differs, and so few consent that nobody is paid.
func (s *show) refuseTampered(ctx context.Context, phase Phase) error {
	if err := s.writeList(1); err != nil {
		return err
	}
	honest, thief := s.members[0], s.members[1]
	list, err := honest.readList(1)
	if err != nil {
		return err
	}
	tampered, err := s.tamper(list)
	if err != nil {
		return err
	}
	if _, err := thief.add(ctx, tampered, ""); err != nil {
		return err
	}
	id, err := honest.add(ctx, list, s.key)
	if err != nil {
		return err
	}
	for _, m := range s.members {
		refusal := Refusal{Member: m.name}
		err := poll(ctx, func() (bool, error) {
			err := m.view(ctx, func(core *federation.Core) {
				r, _ := core.Request(id.String()) // unknown until the member hears of it
				for _, v := range r.Verdicts {
					if v.Verdict.Rule == policy.ListDiffers {
						refusal.Rule, refusal.Reason = string(v.Verdict.Rule), v.Verdict.Reason
					}
				}
			})
			return refusal.Rule != "", err
		})
		if err != nil {
			return err
		}
		s.result.Refused = append(s.result.Refused, refusal)
		phase.Progress(fmt.Sprintf("seen by %d of %d", len(s.result.Refused), s.Nodes))
	}
	phase.Done(fmt.Sprintf("all %d members see that %s wants another list: %s", s.Nodes, thief.name, s.result.Refused[0].Rule))
	s.Report.Note(s.result.Refused[0].Reason)
	return nil
}

// tamper sends the first payment to the thief.
func (s *show) tamper(list bitcoin.PayoutList) (bitcoin.PayoutList, error) {
	payees := slices.Clone(list.Payees)
	payees[0].Script = append([]byte{0x00, 0x14}, bytes.Repeat([]byte{0x66}, 20)...)
	s.theft = &payees[0]
	return bitcoin.NewPayoutList(list.Network, list.Reference, payees)
}

func (s *show) payFirst(ctx context.Context, phase Phase) error {
	paid, err := s.payWeek(ctx, phase, 1)
	if err != nil {
		return err
	}
	s.first(paid)
	phase.Done(fmt.Sprintf("%d miners, txid %s, block %d", miners, paid.txid, paid.height))
	return nil
}

// first notes the payout that the last screen shows.
func (s *show) first(paid *payment) {
	s.result.TxID, s.result.Block, s.result.Height = paid.txid.String(), paid.block.String(), paid.height
	s.result.Signature = hex.EncodeToString(paid.signature[:])
}

// payWithoutOne stops the last member and pays the next list.
func (s *show) payWithoutOne(ctx context.Context, phase Phase) error {
	if err := s.writeList(2); err != nil {
		return err
	}
	down := s.members[s.Nodes-1]
	if err := down.stop(); err != nil {
		return err
	}
	paid, err := s.payWeek(ctx, phase, 2)
	if err != nil {
		return err
	}
	s.result.Second, s.result.After = paid.txid.String(), "one member down"
	phase.Done(fmt.Sprintf("without %s: txid %s, block %d", down.name, paid.txid, paid.height))
	return nil
}

type payment struct {
	txid      chainhash.Hash
	block     chainhash.Hash
	height    uint32
	signature [64]byte
}

// payWeek has the members that run add a list, waits for the signature and the mempool, mines,
// and looks into the block itself.
func (s *show) payWeek(ctx context.Context, phase Phase, week int) (*payment, error) {
	watch := s.watch()
	defer watch.close()
	var id federation.RequestID
	key := s.key // as one operator wishes
	for i, m := range s.members {
		if m.node == nil || week == 1 && i == 1 && s.theft != nil && s.threshold() < s.Nodes {
			continue // the thief stays with its list, unless it takes all to sign
		}
		list, err := m.readList(week)
		if err != nil {
			return nil, err
		}
		id, err = m.add(ctx, list, key)
		if lacksKey(err) {
			id, err = m.add(ctx, list, "")
		} else {
			key = ""
		}
		if err != nil {
			return nil, err
		}
	}
	p := new(payment)
	err := watch.untilEvent(ctx, func(i int, e memberEvent) bool {
		if d, ok := e.event.Decision.(federation.RequestSigned); ok && d.Request == id {
			p.txid, p.signature = d.TxID, [64]byte(d.Signatures[0])
			phase.Progress(fmt.Sprintf("signed by %d of %d", s.threshold(), s.Nodes))
		}
		sub := e.event.Submitted
		return sub != nil && sub.Err == nil && sub.TxID == p.txid
	})
	if err != nil {
		return nil, err
	}
	if err := s.mine(ctx, 1); err != nil {
		return nil, err
	}
	return p, s.inspect(ctx, p, week)
}

func (s *show) lastBlock(ctx context.Context) (tip chain.BlockID, block *wire.MsgBlock, err error) {
	if tip, err = s.chain.Tip(ctx); err == nil {
		block, err = s.chain.Block(ctx, tip.Hash)
	}
	return tip, block, err
}

// inspect makes sure that the last block holds the payout, output by output.
func (s *show) inspect(ctx context.Context, p *payment, week int) error {
	tip, block, err := s.lastBlock(ctx)
	if err != nil {
		return err
	}
	list, err := s.members[0].readList(week)
	if err != nil {
		return err
	}
	for _, tx := range block.Transactions {
		if s.theft != nil && pays(tx, *s.theft) {
			return fmt.Errorf("transaction %v pays the thief", tx.TxHash())
		}
	}
	for _, tx := range block.Transactions {
		if tx.TxHash() != p.txid {
			continue
		}
		for _, payee := range list.Payees {
			if !pays(tx, payee) {
				return fmt.Errorf("the transaction in the block does not pay %s", payee.Label)
			}
		}
		p.block, p.height = tip.Hash, uint32(tip.Height)
		return nil
	}
	return fmt.Errorf("block %d does not hold transaction %v", tip.Height, p.txid)
}

func pays(tx *wire.MsgTx, payee bitcoin.Payee) bool {
	for _, out := range tx.TxOut {
		if bytes.Equal(out.PkScript, payee.Script) && out.Value == int64(payee.Amount) {
			return true
		}
	}
	return false
}

// bringBack restarts the member and waits until it knows what happened.
func (s *show) bringBack(ctx context.Context, phase Phase) error {
	back := s.members[s.Nodes-1]
	if err := s.start(ctx, back, s.seed()); err != nil {
		return err
	}
	err := poll(ctx, func() (caughtUp bool, err error) {
		err = back.view(ctx, func(core *federation.Core) {
			caughtUp = slices.ContainsFunc(core.Requests(), func(r federation.RequestView) bool {
				return r.TxID.String() == s.result.Second && r.State == federation.StateConfirmed
			})
		})
		return caughtUp, err
	})
	if err != nil {
		return err
	}
	watch := s.watch()
	defer watch.close()
	if err := s.waitMesh(ctx, watch, phase); err != nil {
		return err
	}
	phase.Done(fmt.Sprintf("%s knows the payout it missed", back.name))
	return nil
}
