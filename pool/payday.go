package pool

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/base/xslices"
)

// A Payday is the plan for one daily payout. It splits the balances in a set of UTXOs into those paid now and those
// left for a later payday.
//
// Payment takes two steps. [Payday.FanOut] creates a batch output for each group of payees and a carry output for the
// unpaid balances. [PayBatch] then pays each batch output in its own transaction.
type Payday struct {
	Inputs []UTXO

	// Batches holds each batch output's payees, with their balances before fees. The first batch has the largest
	// balances.
	Batches []BalanceTable

	// Carry holds the balances left for a later payday. It's either empty or large enough for an output: if it would be
	// dust, part of the largest payee's balance is held back to top it up.
	Carry BalanceTable
}

// Errors returned by [PlanPayday] when a payday isn't worthwhile. Both are temporary, and clear once balances grow or
// the fee rate falls.
var (
	ErrNoPayees = errors.New("no balance is large enough to justify its fee")
	ErrOverhead = errors.New("transaction overhead would exceed 1% of the total paid")
)

// A Limit caps what one payday pays in total and per payee, before fees. Zero means no limit.
type Limit struct{ Total, Payee bitcoin.Sat }

// Allows reports whether a payday stays within the limit.
func (l Limit) Allows(p *Payday) bool {
	if l.Total != 0 && p.paid() > l.Total {
		return false
	}
	getsTooMuch := func(a Account) bool { return a.Amount > l.Payee }
	return l.Payee == 0 || !slices.ContainsFunc(p.Payees(), getsTooMuch)
}

// PlanPayday chooses the payees from the owners of 1 to [MaxPaydayInputs] UTXOs.
//
// An account qualifies if it's [Account.Payable] and its own output costs at most 1% of its balance at the given fee
// rate. That rises to 10% if the account hasn't been credited for terms.IdleAfter blocks as of height. The largest
// qualifying accounts are paid, up to [MaxPaydayPayees] and [MaxPaydayOutputSize].
//
// If their balances exceed l.Total, the same cap is applied to every payee so that a few large miners can't use up the
// limit. The excess stays in the carry. If the cap is too small to be worth an output's fee, payees instead get up to
// their [Threshold], largest balance first. Once the limit is used up, the rest wait for a later payday.
//
// Errors wrap [ErrNoPayees], [ErrOverhead] or [ErrBalanceTable].
func PlanPayday(inputs []UTXO, rate bitcoin.SatPerKWU, height bitcoin.Height, terms Terms, l Limit) (*Payday, error) {
	isWorthPaying := func(a Account) bool {
		maxFee := percent(1, a.Amount)
		isIdle := uint64(height) >= uint64(a.Credited)+uint64(terms.IdleAfter)
		if isIdle {
			maxFee = percent(10, a.Amount)
		}
		return a.Payable() && outputFee(a.ID, rate) <= maxFee
	}
	choosePayees := func(balances BalanceTable) []Account {
		left := cmp.Or(l.Total, bitcoin.MaxMoney)
		due := withinPaydayLimits(largestFirst(balances, isWorthPaying))
		maxAmount := payeeCap(due, left)

		var payees []Account
		for _, a := range due {
			threshold, _ := Threshold(a.ID, rate) // Every payable account has one.
			a.Amount = min(a.Amount, max(maxAmount, threshold), left)
			if l.Payee != 0 {
				a.Amount = min(a.Amount, l.Payee)
			}
			if isWorthPaying(a) {
				payees = append(payees, a)
				left -= a.Amount
			}
		}
		return payees
	}

	p, err := newPayday(inputs, choosePayees)
	if err != nil {
		return nil, err
	}
	if len(p.Batches) == 0 {
		return nil, ErrNoPayees
	}

	// The overhead is the fee for everything except the payees' own outputs.
	outputs := len(p.Batches)
	if len(p.Carry) > 0 {
		outputs++
	}
	fanOutFee := rate.Fee(weightOf(len(inputs), outputs))
	feePerBatch := rate.Fee(weightOf(1, 0))
	overhead := fanOutFee + bitcoin.Sat(len(p.Batches))*feePerBatch
	if paid := p.paid(); overhead > terms.maxOverhead(paid) {
		return nil, fmt.Errorf("%w: %d sat to pay out %d", ErrOverhead, overhead, paid)
	}
	return p, nil
}

// payeeCap returns the highest per-payee cap that keeps the sum within total, or bitcoin.MaxMoney if no cap is
// needed. The payees must be sorted largest first.
func payeeCap(payees []Account, total bitcoin.Sat) bitcoin.Sat {
	for i, a := range slices.Backward(payees) {
		if share := total / bitcoin.Sat(i+1); a.Amount > share {
			return share
		}
		total -= a.Amount
	}
	return bitcoin.MaxMoney
}

// outputFee returns the fee for an account's own output at rate, with a floor of 1 sat/vB. A lower rate would select
// payees who'd lose much of their balance if fees rose even slightly.
func outputFee(id AccountID, rate bitcoin.SatPerKWU) bitcoin.Sat {
	return max(rate, bitcoin.MinFeeRate).Fee(bitcoin.Weight(4 * id.outputSize()))
}

// Threshold returns the smallest balance that [PlanPayday] will pay to a non-idle account at the given fee rate. It
// returns false for [NoAccount].
func Threshold(id AccountID, rate bitcoin.SatPerKWU) (bitcoin.Sat, bool) {
	dust := id.dustLimit()
	if dust == 0 {
		return 0, false
	}

	minForFee := 100 * outputFee(id, rate) // The fee is 1% of this balance.
	payable := (3*dust + 1) / 2            // 1.5 times the dust limit, rounded up
	return max(minForFee, payable), true
}

// RebuildPayday returns the payday that spends inputs and pays previously chosen payees, each at most its amount in
// payees. Given a plan's inputs and [Payday.Payees], it reproduces that plan.
//
// If a fallback payout has spent one of the inputs, pass the remaining ones. Payees whose remaining balances aren't
// payable are postponed and no new payees are added, so the result may have no batch outputs. Errors wrap
// [ErrBalanceTable].
func RebuildPayday(inputs []UTXO, payees BalanceTable) (*Payday, error) {
	return newPayday(inputs, func(balances BalanceTable) []Account {
		var remaining BalanceTable
		for _, payee := range payees {
			a := balances.Find(payee.ID)
			a.Amount = min(a.Amount, payee.Amount)
			if a.Amount > 0 {
				remaining = append(remaining, a)
			}
		}
		return largestFirst(remaining, Account.Payable)
	})
}

// newPayday builds a payday from the payees that choose selects from the inputs' balances, largest amount first.
func newPayday(inputs []UTXO, choose func(balances BalanceTable) []Account) (*Payday, error) {
	if len(inputs) == 0 || len(inputs) > MaxPaydayInputs {
		return nil, fmt.Errorf("%w: a payday needs 1 to %d inputs, got %d",
			ErrBalanceTable, MaxPaydayInputs, len(inputs))
	}
	tables := make([]BalanceTable, len(inputs))
	for i, in := range inputs {
		if err := in.checkTable(); err != nil {
			return nil, err
		}
		tables[i] = in.Balances
	}

	balances := Join(tables...)
	payees := withinPaydayLimits(choose(balances))
	carry := without(balances, payees)
	if rest := carry.Sum(); rest > 0 && rest < poolDust && len(payees) > 0 {
		// The unpaid balances need a change output (the carry), but nodes wouldn't relay one this small. Withhold
		// enough from the largest payee to reach the dust limit; that payee still owns the amount. If we postponed a
		// whole payee instead, a one-satoshi carry could postpone it forever.
		withheld := payees[0]
		withheld.Amount = poolDust - rest
		payees[0].Amount -= withheld.Amount
		if !payees[0].Payable() {
			return &Payday{Inputs: inputs, Carry: balances}, nil
		}
		carry = Join(carry, BalanceTable{withheld})
	}

	// Sort again, since caps and withholding may have changed the order. RebuildPayday only sees the final amounts, and
	// must group the payees into the same batch outputs.
	payees = largestFirst(payees, Account.Payable)
	return &Payday{Inputs: inputs, Batches: splitIntoBatches(payees), Carry: carry}, nil
}

// maxOverhead returns the most a payday may spend on fees, excluding those for the payees' own outputs.
func (t Terms) maxOverhead(paid bitcoin.Sat) bitcoin.Sat {
	isClosing := t == t.Closing()
	if isClosing {
		return percent(5, paid)
	}
	return percent(1, paid)
}

// withinPaydayLimits returns the longest prefix of payees that fits in one payday.
func withinPaydayLimits(payees []Account) []Account {
	var size int64
	for i, a := range payees {
		size += a.ID.outputSize()
		if i == MaxPaydayPayees || size > MaxPaydayOutputSize {
			return payees[:i]
		}
	}
	return payees
}

// largestFirst returns the matching accounts, sorted by descending amount and then by ID.
func largestFirst(t BalanceTable, match func(Account) bool) []Account {
	var accounts []Account
	for _, a := range t {
		if match(a) {
			accounts = append(accounts, a)
		}
	}

	slices.SortFunc(accounts, func(a, b Account) int {
		if a.Amount != b.Amount {
			return cmp.Compare(b.Amount, a.Amount)
		}
		return byID(a, b)
	})
	return accounts
}

// splitIntoBatches splits payees evenly into as few batch outputs as possible.
func splitIntoBatches(payees []Account) []BalanceTable {
	return xslices.Map(splitEvenly(payees, BatchSize), NewBalanceTable)
}

// without returns t with the amounts in accounts subtracted. All of those accounts must be in t.
func without(t BalanceTable, accounts []Account) BalanceTable {
	var rest BalanceTable
	removed := NewBalanceTable(accounts)
	for _, a := range t {
		if len(removed) > 0 && removed[0].ID == a.ID {
			a.Amount -= removed[0].Amount
			removed = removed[1:]
		}
		if a.Amount > 0 {
			rest = append(rest, a)
		}
	}
	return rest
}

// Payees returns all payees with their balances before fees.
func (p *Payday) Payees() BalanceTable { return Join(p.Batches...) }

// paid returns the sum of the payees' balances before fees.
func (p *Payday) paid() bitcoin.Sat {
	var sum bitcoin.Sat
	for _, batch := range p.Batches {
		sum += batch.Sum()
	}
	return sum
}

// FanOut returns the payday's first transaction as a Payment. It spends the inputs in order and creates the batch
// outputs followed by the carry output, all paying script, which belongs to the pool. The payees share the fee in
// proportion to their amounts, and the carry pays nothing. The fee budget is 5% of the payees' total.
//
// A payday that lost an input may have no payees left (see [RebuildPayday]). In that case, the transaction merges the
// inputs into a single pool output and all owners share the fee, as in [Renew].
func (p *Payday) FanOut(script []byte) *Payment {
	payment := &Payment{inputs: p.Inputs, script: script, budget: percent(fanOutBudget, p.paid())}
	if len(p.Batches) == 0 {
		payment.budget = renewalLimit(p.Carry.Sum())
		payment.outputs = []Output{{OutputRenewed, p.Carry}}
		return payment
	}

	for _, batch := range p.Batches {
		payment.outputs = append(payment.outputs, Output{OutputBatch, batch})
	}
	if len(p.Carry) > 0 {
		payment.outputs = append(payment.outputs, Output{OutputCarry, p.Carry})
	}
	return payment
}
