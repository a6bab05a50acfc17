package rescue

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"github.com/frostfed/frostfed/bitcoin"
)

// coinbaseMaturity is the number of blocks from a coinbase to the first block that may spend it.
const coinbaseMaturity = 100

// Reasons for a sweep to leave out a UTXO, in addition to ErrSigners.
var (
	ErrImmature     = errors.New("immature coinbase")
	ErrDust         = errors.New("worth less than the fee to spend it")
	ErrCostly       = errors.New("the fee would exceed a tenth of the amount; lower the fee rate or allow a high fee")
	ErrLeftToMiners = errors.New("left to the miners' fallback payouts")
	ErrForeign      = errors.New("not at an ordinary address of a key in the recovery file")
)

// SweepOptions specifies where a sweep sends the funds, who signs, and which UTXOs to leave out.
type SweepOptions struct {
	Address string
	FeeRate bitcoin.SatPerKWU

	// Operators lists the names of the members who can sign, in order of preference.
	Operators []string

	// ExcludePool leaves out the mining pool's UTXOs so that their fallback payouts stay valid.
	ExcludePool bool

	// LeaveCostly leaves out any plan whose fee exceeds a tenth of its inputs. Anyone can cause such a plan by sending
	// a small payment, and it would make [CheckFees] fail for all of the plans.
	LeaveCostly bool
}

// A Sweep moves scanned UTXOs to one address.
type Sweep struct {
	// Jobs has one transaction for each committee and threshold whose keys have funds, or more if it would exceed
	// MaxInputs. A key whose record lacks signatures gets its own. The transactions are independent of each other.
	Jobs []*Job

	LeftOut []LeftOut

	// Unlisted is the number of UTXOs at addresses that aren't listed in the recovery file. They're still swept, but
	// suggest that the file is stale and that there are more UTXOs beyond the scanned range.
	Unlisted int
}

// A LeftOut is a UTXO that a sweep doesn't spend.
type LeftOut struct {
	UTXO
	Reason error
}

// Sweep plans transactions that send all scanned UTXOs to one address. Errors include ErrSigners for an unknown name,
// ErrPlan, and those from [bitcoin.ParseAddress].
func (f *Federation) Sweep(scan *Scan, opts SweepOptions) (*Sweep, error) {
	destination, err := f.checkOptions(opts)
	if err != nil {
		return nil, err
	}
	kind, _ := bitcoin.ScriptTypeOf(destination) // checkOptions accepts only the known types

	groups, leftOut, unlisted := f.groupSpendable(scan, opts)
	s := &Sweep{LeftOut: leftOut, Unlisted: unlisted}
	for _, group := range groups {
		// Spend the largest UTXOs first, so that the first transaction rescues the most value.
		slices.SortStableFunc(group, func(a, b candidate) int { return cmp.Compare(b.utxo.Amount, a.utxo.Amount) })
		for batch := range slices.Chunk(group, MaxInputs) {
			var inputs []Input
			outputs := []Output{{Script: destination}}
			for _, c := range batch {
				inputs = append(inputs, c.input)
				outputs[0].Amount += c.input.Amount
			}
			outputs[0].Amount -= opts.FeeRate.Fee(Weight(inputs, outputs))
			if outputs[0].Amount < kind.Dust() {
				s.leaveOut(batch, ErrDust)
				continue
			}

			job, err := f.NewJob(opts.Operators, inputs, outputs)
			if err != nil {
				return nil, err
			}
			if opts.LeaveCostly && job.isCostly() {
				s.leaveOut(batch, ErrCostly)
				continue
			}
			s.Jobs = append(s.Jobs, job)
		}
	}
	return s, nil
}

func (s *Sweep) leaveOut(batch []candidate, reason error) {
	for _, c := range batch {
		s.LeftOut = append(s.LeftOut, LeftOut{c.utxo, reason})
	}
}

// checkOptions validates the options and returns the scriptPubKey for opts.Address.
func (f *Federation) checkOptions(opts SweepOptions) ([]byte, error) {
	if err := f.checkNames(opts.Operators); err != nil {
		return nil, err
	}
	if opts.FeeRate < bitcoin.LowestFeeRate || opts.FeeRate > bitcoin.MaxFeeRate {
		return nil, fmt.Errorf("%w: the fee rate is not between %v and %v",
			ErrPlan, bitcoin.LowestFeeRate, bitcoin.MaxFeeRate)
	}
	return bitcoin.ParseAddress(f.File.Network, opts.Address)
}

// checkMature returns ErrImmature for a coinbase output that can't be spent in the next block.
func (s *Scan) checkMature(utxo UTXO) error {
	if mature := int64(utxo.Height) + coinbaseMaturity - 1; utxo.Coinbase && int64(s.Height) < mature {
		return fmt.Errorf("%w until the chain reaches block %d", ErrImmature, mature)
	}
	return nil
}

// A candidate is a UTXO at one of the federation's ordinary addresses.
type candidate struct {
	utxo  UTXO
	input Input
	key   *Key
}

// check returns the reason for leaving the candidate out of a sweep, or nil.
func (c candidate) check(scan *Scan, opts SweepOptions) error {
	if opts.ExcludePool && c.input.Path.Branch == bitcoin.Pool {
		return ErrLeftToMiners
	}
	if c.utxo.Amount <= bitcoin.InputFee(opts.FeeRate) {
		return ErrDust
	}
	if err := scan.checkMature(c.utxo); err != nil {
		return err
	}
	_, err := c.key.signersAmong(opts.Operators)
	return err
}

// groupSpendable groups the spendable UTXOs by their key's committee and threshold, since each transaction is signed by
// a single set of signers. See [Sweep] for the other results.
func (f *Federation) groupSpendable(
	scan *Scan, opts SweepOptions,
) (groups [][]candidate, leftOut []LeftOut, unlisted int) {
	for _, utxo := range scan.UTXOs {
		input, key := f.inputOf(utxo)
		if key == nil {
			leftOut = append(leftOut, LeftOut{utxo, ErrForeign})
			continue
		}
		if input.Path.Index >= key.listed(input.Path.Branch) {
			unlisted++
		}

		c := candidate{utxo: utxo, input: input, key: key}
		if reason := c.check(scan, opts); reason != nil {
			leftOut = append(leftOut, LeftOut{utxo, reason})
			continue
		}

		i := slices.IndexFunc(groups, func(group []candidate) bool { return group[0].key.sweepsWith(key) })
		if i < 0 {
			groups = append(groups, []candidate{c})
		} else {
			groups[i] = append(groups[i], c)
		}
	}
	return groups, leftOut, unlisted
}
