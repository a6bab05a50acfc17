package treasury

import (
	"fmt"
	"slices"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/protocols/module"
)

// prepareList validates a payout list (spec treasury-1).
func (m *Module) prepareList(motion module.Motion, proposal *decodedProposal) (effect, error) {
	if proposal.Batch && m.version < 3 {
		return nil, fmt.Errorf("%w: batching needs version 3, so repeat the order without it", ErrVersion)
	}
	if err := m.checkPayoutID(proposal); err != nil {
		return nil, err
	}
	if network := m.chain.Network(); proposal.List.Network != network {
		return nil, fmt.Errorf("%w: the list is for %v, not %v", bitcoin.ErrNetwork, proposal.List.Network, network)
	}
	if err := m.checkPayees(proposal.List); err != nil {
		return nil, err
	}

	return func(module.Env) error {
		m.enqueue(motion, proposal)
		return nil
	}, nil
}

// checkPayoutID returns an error if the proposal's payout ID is already in use.
func (m *Module) checkPayoutID(proposal *decodedProposal) error {
	earlier, ok := m.payoutFor(proposal.PayoutID, proposal.hash)
	if !ok {
		return nil
	}
	if err := earlier.Err(); err != nil {
		return err
	}
	return module.Decided(fmt.Errorf("%w: payout %q is %v", ErrDuplicate, earlier.ID, earlier.State))
}

func (m *Module) checkPayees(list bitcoin.PayoutList) error {
	retired := m.retiredScripts()
	for _, payee := range list.Payees {
		if err := m.checkPayee(payee.Script, retired); err != nil {
			return err
		}
	}
	if list.Rest != nil {
		return m.checkPayee(list.Rest, retired)
	}
	return nil
}

func (m *Module) checkPayee(script []byte, retired map[string]bool) error {
	var problem string
	switch {
	case m.isChange(script):
		problem = "is a treasury change address" // the ledger couldn't tell the payment from change
	case retired[string(script)]:
		problem = "belongs to a retired key of this federation; use a current address"
	default:
		return nil
	}
	address, _ := bitcoin.EncodeAddress(m.chain.Network(), script) // every script in a list has an address
	return fmt.Errorf("%w: %s %s", ErrPayee, address, problem)
}

func (m *Module) enqueue(motion module.Motion, proposal *decodedProposal) {
	p := &payout{
		number:    m.payouts.nextNumber(),
		id:        proposal.PayoutID,
		hash:      proposal.hash,
		proposal:  motion.ID,
		author:    motion.Author,
		amount:    proposal.List.Total(),
		hasRest:   proposal.List.Rest != nil,
		fixedRows: len(proposal.List.Payees),
		approvers: motion.Voters,
		isBatched: proposal.Batch,
	}
	spans := []span{{0, p.fixedRows}, {p.fixedRows, p.rows()}}
	p.setQueued(proposal.List, slices.DeleteFunc(spans, func(s span) bool { return s.from == s.to }))

	m.payouts.lists.Set(numberKey(p.number), proposal.List)
	m.put(p)
	if proposal.Batch && m.chain.RelaysTRUC() { // Otherwise, any payee could pin the batch (spec wallet-12).
		m.held = append(m.held, p.number)
		return
	}
	m.entry.added = append(m.entry.added, p.number)
	if p.hasRest && len(m.held) > 0 {
		m.entry.replan = true // It would take the funds of the held payouts.
	}
}
