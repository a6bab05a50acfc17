package chainstate

import (
	"fmt"

	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/base/codec"
	"github.com/frostfed/frostfed/protocols/module"
)

// The status warns about one payment to a retired key at a time, for a week. A later payment replaces it, but during
// the first day it must be at least as large, so that nobody can hide a large payment by following it with dust. Both
// periods are measured in blocks.
const (
	blocksPerWeek = 1008
	blocksPerDay  = 144
)

// A retiredKeyPayment records a payment to a retired key so that the status can warn the operators. The warning stays
// even if the output is swept or removed by a reorg, because the payer still has the old address.
type retiredKeyPayment struct {
	outPoint wire.OutPoint
	value    bitcoin.Sat
	height   bitcoin.Height
}

func (p *retiredKeyPayment) layout(c *codec.Codec) {
	bitcoin.LayoutOutPoint(c, &p.outPoint)
	codec.Int(c, 8, &p.value)
	codec.Int(c, 4, &p.height)
}

// reportRetired emits RetiredKeyPaid if a third party pays a retired key in block (spec chain-10). A transaction is
// considered third-party if it doesn't spend any tracked outputs.
func (m *Module) reportRetired(env module.Env, block *Block) {
	var paid RetiredKeyPaid
	for _, tx := range block.Txs {
		for _, output := range tx.Creates {
			if len(tx.Spends) > 0 || !m.IsRetired(output.Key) {
				continue
			}
			paid.Total += output.Value
			if output.Value > paid.Largest.Value {
				paid.Largest = output
			}
		}
	}
	if paid.Total == 0 {
		return
	}

	env.Emit(paid)
	if paid.Largest.Value >= m.retiredPayment.value || block.Height >= m.retiredPayment.height+blocksPerDay {
		m.retiredPayment = retiredKeyPayment{
			outPoint: paid.Largest.OutPoint,
			value:    paid.Largest.Value,
			height:   block.Height,
		}
	}
}

// retiredWaits returns a wait reason if a retired key was paid in the last week.
func (s *state) retiredWaits() []module.Wait {
	end := s.retiredPayment.height + blocksPerWeek
	if s.retiredPayment.value == 0 || s.maxHeight >= end {
		return nil
	}

	until := fmt.Sprintf("block %d, if the operators give the payer a current address: %v paid %v to a retired key",
		end, s.retiredPayment.outPoint, s.retiredPayment.value)
	return []module.Wait{{Reason: WaitRetired, Until: until}}
}
