package hub

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/base/codec"
	"github.com/frostfed/frostfed/internal/modules/chainstate"
	"github.com/frostfed/frostfed/internal/modules/wallet"
	"github.com/frostfed/frostfed/pool"
	"github.com/frostfed/frostfed/protocols/module"
)

// A payday is a requested or decided daily payment to the miners. Its outputs are computed from the tables of its
// inputs; see [Module.split]. It is kept until the payment of its fan-out transaction has ended and no output of that
// transaction has a record.
type payday struct {
	proposal module.ProposalID

	// paydayDraft names the payees with their balances before any fee.
	paydayDraft

	// inputs holds the UTXOs, largest first, and tables holds the table that each had at the time of the draft.
	inputs []wire.OutPoint
	tables []module.Hash

	// payment is the wallet's payment of the fan-out transaction, and approvers are the members that voted for the
	// payday. Both are zero until the payday is decided.
	payment   wallet.PaymentID
	approvers []module.MemberID
}

func (p *payday) layout(c *codec.Codec) {
	codec.Int(c, 8, &p.proposal)
	p.paydayDraft.layout(c)
	layoutOutPoints(c, &p.inputs)
	layoutHashes(c, &p.tables)
	codec.Int(c, 8, &p.payment)
	codec.List(c, 1, &p.approvers, func(id *module.MemberID) { codec.Bytes(c, 1, id) })
}

func paydayKey(id module.ProposalID) string {
	return string(binary.BigEndian.AppendUint64(nil, uint64(id)))
}

func (m *Module) payday(id module.ProposalID) (payday, bool) { return m.paydays.Get(paydayKey(id)) }

// A skip is the reason why miners stay unpaid although the pool had spendable UTXOs.
type skip uint8

const (
	notSkipped skip = iota
	skipNoPayees
	skipOverhead
	skipLimit   // the members' limits have cut the payday down, or allow none
	skipRefused // the members have refused the draft
)

// draftPayday withdraws the open proposal for a payday if it has become invalid or is a day old, and opens the next
// proposal when it is due (P8).
func (m *Module) draftPayday(env module.Env) {
	now := m.chain.MaxHeight()
	p, ok := m.payday(m.draft)
	if ok && !env.IsOpen(m.draft) && !m.blocked && m.checkInputs(p) == nil {
		m.hasObjection = true
	}
	switch {
	case ok && (now >= m.nextPayday || m.checkInputs(p) != nil):
		if now >= m.nextPayday {
			m.backOff(p)
		}
		env.Withdraw(m.draft)
		env.Emit(PaydayVoided{Proposal: m.draft})
		m.draft, m.nextPayday = 0, now
	case ok && !env.IsOpen(m.draft): // Members have refused it, so the next draft waits for the next day.
		m.draft, m.skipped = 0, skipRefused
		m.backOff(p)
	}
	if now < m.nextPayday || m.blocked {
		return
	}
	m.skipped = notSkipped
	p = payday{paydayDraft: paydayDraft{height: now}}
	for _, r := range m.paydayInputs() {
		p.inputs, p.tables = append(p.inputs, r.outPoint), append(p.tables, r.table)
	}
	if len(p.inputs) == 0 {
		return
	}
	m.nextPayday = now + bitcoin.Height(m.params.PaydayEvery)
	rate, _ := m.chain.FeeRate()
	plan, err := pool.PlanPayday(m.draftedUTXOs(p, p.inputs), rate, now, m.paydayTerms(), pool.Limit{})
	if err != nil && m.closing && m.isPayableWhenCalm(p) { // A skip would tell the closing that nothing is owed.
		m.nextPayday = now + 1
		return
	}
	if err != nil {
		m.skipped = skipNoPayees
		if errors.Is(err, pool.ErrOverhead) {
			m.skipped = skipOverhead
		}
		return
	}
	if limit := m.paydayLimit(env.Committee()); !limit.Allows(plan) {
		m.skipped = skipLimit
		if plan, err = pool.PlanPayday(plan.Inputs, rate, now, m.paydayTerms(), limit); err != nil {
			m.backoff = pool.Limit{} // Otherwise no payday would ever relax it.
			return
		}
	}
	payees := plan.Payees()
	p.payees, p.count, p.amount = m.tables.put(payees), len(payees), payees.Sum()
	p.proposal = env.Draft(encode(&p.paydayDraft))
	m.draft = p.proposal
	m.paydays.Set(paydayKey(p.proposal), p)
	m.splits[p.proposal] = plan
	env.Emit(PaydayDrafted{Payday: p.export()})
}

// paydayInputs returns the largest spendable UTXOs in the states provisional and carry. If it chose the oldest UTXOs
// instead, many small rewards could fill every payday, and later rewards would never be paid.
func (m *Module) paydayInputs() (inputs []record) {
	utxos := m.wallet.Spendable(Name)
	slices.SortStableFunc(utxos, func(a, b chainstate.Output) int {
		return cmp.Or(cmp.Compare(b.Value, a.Value), cmp.Compare(a.Height, b.Height))
	})
	for _, utxo := range utxos {
		r, _ := m.record(utxo.OutPoint)
		if (r.state == pool.Provisional || r.state == pool.Carry) && len(inputs) < pool.MaxPaydayInputs {
			inputs = append(inputs, r)
		}
	}
	return inputs
}

// checkInputs returns an error if an input of a draft is no longer free, or has another table.
func (m *Module) checkInputs(p payday) error {
	for i, op := range p.inputs {
		utxo, exists := m.chain.Output(op)
		r, _ := m.record(op)
		if !exists || !m.wallet.IsFree(utxo) || m.chain.IsRetired(utxo.Key) || r.table != p.tables[i] {
			return fmt.Errorf("%w: input %v of the payday has changed", ErrStale, op)
		}
	}
	return nil
}

// draftedUTXOs returns some inputs of a payday with the tables that they had when it was drafted.
func (m *Module) draftedUTXOs(p payday, inputs []wire.OutPoint) []pool.UTXO {
	utxos := make([]pool.UTXO, len(inputs))
	for i, op := range inputs {
		r, _ := m.record(op)
		utxos[i] = r.withTable(m.tables.get(p.tables[slices.Index(p.inputs, op)]))
	}
	return utxos
}

// split returns the page outputs and the carry output of a payday that spends inputs, which may be a subset of
// p.inputs. The result is cached, because computing it merges the tables of all these inputs.
func (m *Module) split(p payday, inputs []wire.OutPoint) (*pool.Payday, error) {
	isSame := func(u pool.UTXO, op wire.OutPoint) bool { return u.OutPoint == op }
	if plan := m.splits[p.proposal]; plan != nil && slices.EqualFunc(plan.Inputs, inputs, isSame) {
		return plan, nil
	}
	plan, err := pool.RebuildPayday(m.draftedUTXOs(p, inputs), m.tables.get(p.payees))
	if err == nil {
		m.splits[p.proposal] = plan
	}
	return plan, err
}

// checkPayday returns the requested payday and the first attempt of its fan-out transaction.
func (m *Module) checkPayday(motion module.Motion) (payday, wallet.Attempt, error) {
	p, ok := m.payday(m.draft)
	if !ok || motion.Author != "" || motion.ID != m.draft {
		return p, wallet.Attempt{}, fmt.Errorf("%w: only the module drafts paydays", ErrStale)
	}
	if err := m.checkInputs(p); err != nil {
		return p, wallet.Attempt{}, err
	}
	first, err := m.firstAttempt(note{kind: fanOut, payday: p.proposal}, p.inputs)
	return p, first, err
}

// decidePayday makes the inputs' tables final, and begins the fan-out (P6, P10).
func (m *Module) decidePayday(env module.Env, motion module.Motion) error {
	p, first, err := m.checkPayday(motion)
	if err != nil {
		return err
	}
	hasObjection := m.hasObjection && m.leavesOut(p) // before the statement lists the outputs of p
	if p.payment, err = m.begin(env, first); err != nil {
		return err
	}
	p.approvers = slices.Clone(motion.Voters)
	m.paydays.Set(paydayKey(p.proposal), p)
	for _, op := range p.inputs {
		m.makeFinal(op)
	}
	m.hasObjection = hasObjection
	m.draft, m.nextPayday = 0, m.chain.MaxHeight()+bitcoin.Height(m.params.PaydayEvery)
	m.relaxBackoff()
	env.Emit(PaydayDecided{Payday: p.export(), Payment: p.payment})
	return nil
}

// payPages begins a payment for each confirmed page output, which pays up to 200 miners. It also sums up in m.queued
// the decided amounts for which no such payment has begun (P10).
func (m *Module) payPages(env module.Env) {
	m.queued = 0
	for _, r := range m.records.All() {
		utxo, exists := m.unspent(r.outPoint)
		if _, isReserved := m.wallet.ReservedBy(r.outPoint); r.state != pool.Batch || !exists || isReserved {
			continue
		}
		first, err := m.pageAttempt(r, utxo)
		if err == nil {
			_, err = m.begin(env, first)
		}
		if err != nil { // The reactor shows the reason.
			m.queued += r.value
		}
	}
	unconfirmed := make(map[module.ProposalID]bool)
	for _, payment := range m.wallet.Unconfirmed(Name) {
		if n := noteOf(payment.Attempts[0]); n.kind == fanOut {
			p, _ := m.payday(n.payday)
			m.queued += p.amount
			unconfirmed[n.payday] = true
		}
	}
	maps.DeleteFunc(m.splits, func(id module.ProposalID, _ *pool.Payday) bool {
		return id != m.draft && !unconfirmed[id]
	})
}

// pageAttempt returns the first attempt to pay a page, or why the page must wait.
func (m *Module) pageAttempt(r record, utxo chainstate.Output) (wallet.Attempt, error) {
	if !m.wallet.IsMature(utxo) {
		return wallet.Attempt{}, wallet.ErrImmature
	}
	return m.firstAttempt(note{kind: page, payday: r.payday}, []wire.OutPoint{r.outPoint})
}
