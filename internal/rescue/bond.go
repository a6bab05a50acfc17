package rescue

import (
	"bytes"
	"errors"
	"fmt"
	"slices"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/bitcoin/bond"
	"github.com/frostfed/frostfed/internal/recovery"
)

// ErrNoBonds is returned if the federation doesn't use bonds.
var ErrNoBonds = errors.New("the federation has no bonds")

// ErrOtherRefund is returned by [Job.CheckRefundAddress].
var ErrOtherRefund = errors.New("your own recovery file doesn't confirm the refund address")

// Reasons for [Federation.Refunds] to leave out a UTXO, in addition to ErrDust and ErrSigners.
var (
	ErrNotBond   = errors.New("not a bond, deposit or state output in the recovery file")
	ErrNoAddress = errors.New("the recovery file has no refund address signed by the owner")
	ErrRefundFee = errors.New("the fee would take more than a tenth of the owner's funds")
)

// bondOutputs returns the scripts that may hold bond funds; see recovery.File.BondLocks.
func (f *Federation) bondOutputs(extra ...[32]byte) ([]bond.Output, error) {
	if f.File.Bonds == nil {
		return nil, ErrNoBonds
	}
	outputs, err := bond.Derive(f.File.BondLocks(extra...))
	if err != nil {
		return nil, fmt.Errorf("derive bond scripts: %w", err)
	}
	return outputs, nil
}

// locksByScript returns the locks from [Federation.bondOutputs], indexed by scriptPubKey.
func (f *Federation) locksByScript(extra ...[32]byte) (map[string]bond.Lock, error) {
	outputs, err := f.bondOutputs(extra...)
	if err != nil {
		return nil, err
	}
	locks := make(map[string]bond.Lock, len(outputs))
	for _, output := range outputs {
		locks[string(output.Script)] = output.Lock
	}
	return locks, nil
}

// Refunds holds the transactions that return bond funds.
type Refunds struct {
	// Sweep has one job per UTXO, so that an owner spending their own bond doesn't invalidate the other refunds.
	Sweep

	// HasState reports whether the scan includes the state output. If it doesn't, either that output was already
	// rescued or the bonds were moved by a bond transaction that isn't in the recovery file.
	HasState bool
}

// Refunds plans transactions that pay each bond and deposit in a scan to its owner's refund address, and the state
// output to opts.Address. No penalties are deducted. It returns ErrNoBonds or an error from [Federation.Sweep] on
// failure.
func (f *Federation) Refunds(scan *Scan, opts SweepOptions) (*Refunds, error) {
	reserve, err := f.checkOptions(opts)
	if err != nil {
		return nil, err
	}
	locks, err := f.locksByScript()
	if err != nil {
		return nil, err
	}

	r := new(Refunds)
	for _, utxo := range scan.UTXOs {
		lock, ok := locks[string(utxo.Script)]
		if !ok {
			r.LeftOut = append(r.LeftOut, LeftOut{utxo, ErrNotBond})
			continue
		}
		if lock.Path == bond.StatePath {
			r.HasState = true
		}

		if job, reason := f.planRefund(scan, utxo, lock, reserve, opts); reason != nil {
			r.LeftOut = append(r.LeftOut, LeftOut{utxo, reason})
		} else {
			r.Jobs = append(r.Jobs, job)
		}
	}
	return r, nil
}

// planRefund returns the job for one UTXO, or the reason for leaving it out. An output without an owner is paid to the
// reserve scriptPubKey.
func (f *Federation) planRefund(
	scan *Scan, utxo UTXO, lock bond.Lock, reserve []byte, opts SweepOptions,
) (*Job, error) {
	if err := scan.checkMature(utxo); err != nil {
		return nil, err
	}

	inputs := []Input{{
		OutPoint:  utxo.OutPoint,
		Amount:    utxo.Amount,
		Key:       lock.Key,
		ChainCode: lock.ChainCode,
		Path:      lock.Path,
		Owner:     lock.Owner,
		Delay:     lock.Delay,
	}}
	outputs := []Output{{Script: reserve}}
	if inputs[0].hasOwner() {
		_, refund, err := refundScript(f.File, lock.Owner)
		if err != nil {
			return nil, err
		}
		outputs[0].Script = refund
	}

	fee := opts.FeeRate.Fee(Weight(inputs, outputs))
	outputs[0].Amount = utxo.Amount - fee
	if kind, _ := bitcoin.ScriptTypeOf(outputs[0].Script); outputs[0].Amount < kind.Dust() {
		return nil, ErrDust
	}
	if inputs[0].hasOwner() && fee > bond.MaxReturnFee(utxo.Amount) {
		return nil, ErrRefundFee
	}

	job, err := f.NewJob(opts.Operators, inputs, outputs)
	if err != nil {
		return nil, err
	}
	if opts.LeaveCostly && job.isCostly() {
		return nil, ErrCostly
	}
	return job, nil
}

// refundScript returns the name of a bond key's owner and the scriptPubKey of their latest refund address. The address
// must be signed by the bond key, so a forger who doesn't have that key can't redirect a refund.
func refundScript(file *recovery.File, owner [32]byte) (name string, script []byte, err error) {
	if file == nil || file.Bonds == nil {
		return "", nil, ErrNoBonds
	}
	for _, h := range slices.Backward(file.Bonds.Holders) {
		if h.BondKey == owner && h.Refund.IsSignedBy(owner) {
			script, err = bitcoin.ParseAddress(file.Network, h.Refund.Address)
			return h.Name, script, err
		}
	}
	return "", nil, ErrNoAddress
}

// CheckRefundAddress rejects a refund unless it pays the owner's latest address in own, which is a recovery file that
// the signer's node wrote, or nil. Anyone else's file may have an address that was signed with a stolen seed.
func (j *Job) CheckRefundAddress(own *recovery.File) error {
	for _, in := range j.Plan.Inputs {
		if !in.hasOwner() {
			continue
		}
		_, script, err := refundScript(own, in.Owner)
		if err != nil || !bytes.Equal(j.Plan.Outputs[0].Script, script) {
			return fmt.Errorf("%s refunds %s, but %w", j.Name, j.Owner, ErrOtherRefund)
		}
	}
	return nil
}

// checkRefund rejects a job that spends a bond or deposit, unless it pays that UTXO to its owner. It sets j.Owner.
//
// A plan can't hide or misstate the owner. The signatures are only valid for the scriptPubKey derived from Input.Owner,
// and a plan has no other way to specify a script tree.
func (f *Federation) checkRefund(j *Job) error {
	p := j.Plan
	i := slices.IndexFunc(p.Inputs, func(in Input) bool { return in.hasOwner() })
	if i < 0 {
		return nil
	}

	name, refund, err := refundScript(f.File, p.Inputs[i].Owner)
	j.Owner = name
	if err != nil {
		return err
	}
	if len(p.Inputs) != 1 || !bytes.Equal(p.Outputs[0].Script, refund) {
		return fmt.Errorf("spends %s's bond or deposit without refunding it to them", j.Owner)
	}
	if j.Fee > bond.MaxReturnFee(j.Total) {
		return ErrRefundFee
	}
	return nil
}
