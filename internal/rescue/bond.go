package rescue

import (
	"bytes"
	"errors"
	"fmt"
	"slices"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/bitcoin/bond"
)

// ErrNoBonds is returned for a federation without bonds.
var ErrNoBonds = errors.New("the federation has no bonds")

// Reasons why [Federation.Refunds] leaves out a UTXO. Further reasons are ErrDust and ErrSigners.
var (
	ErrNotBond   = errors.New("not a bond, deposit or state output of the recovery file")
	ErrNoAddress = errors.New("the recovery file has no refund address that the owner has signed")
	ErrRefundFee = errors.New("the fee would take more than a tenth of the owner's money")
)

// bondOutputs returns the scripts that may hold the money of the bonds; see recovery.File.BondLocks.
func (f *Federation) bondOutputs(extra ...[32]byte) ([]bond.Output, error) {
	if f.File.Bonds == nil {
		return nil, ErrNoBonds
	}
	outputs, err := bond.Derive(f.File.BondLocks(extra...))
	if err != nil {
		return nil, fmt.Errorf("script of a bond: %w", err)
	}
	return outputs, nil
}

// locksByScript returns the locks of [Federation.bondOutputs] by their scriptPubKeys.
func (f *Federation) locksByScript(extra ...[32]byte) (map[string]bond.Lock, error) {
	outputs, err := f.bondOutputs(extra...)
	locks := make(map[string]bond.Lock, len(outputs))
	for _, output := range outputs {
		locks[string(output.Script)] = output.Lock
	}
	return locks, err
}

// Refunds are the transactions that return the money of the bonds.
type Refunds struct {
	// Sweep has one job for each UTXO, so that an owner who spends its own bond does not invalidate the other refunds.
	Sweep

	// HasState is false if the scan has no state output. Then that output has been rescued already, or a transition
	// that the recovery file does not know has moved the bonds.
	HasState bool
}

// Refunds plans to pay each bond and each deposit of a scan to the refund address of its owner, and the state output to
// opts.Address. It levies no fine. The errors are ErrNoBonds and those of [Federation.Sweep].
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

// planRefund returns the job for one UTXO, or the reason why there is none. reserve is the scriptPubKey that receives
// an output without an owner.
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
		_, refund, err := f.refundScript(lock.Owner)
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

// refundScript returns the name of a bond key's owner, and the scriptPubKey of its newest refund address. The bond key
// must have signed that address, so a forged recovery file cannot redirect a refund.
func (f *Federation) refundScript(owner [32]byte) (name string, script []byte, err error) {
	if f.File.Bonds == nil {
		return "", nil, ErrNoBonds
	}
	for _, h := range slices.Backward(f.File.Bonds.Holders) {
		if h.BondKey == owner && h.Refund.IsSignedBy(owner) {
			script, err = bitcoin.ParseDefinedAddress(f.File.Network, h.Refund.Address)
			return h.Name, script, err
		}
	}
	return "", nil, ErrNoAddress
}

// checkRefund refuses a job that spends a bond or a deposit, unless it pays that UTXO to its owner. It sets j.Owner.
//
// A plan cannot hide or misname the owner. The signatures are valid only for the scriptPubKey that is derived from
// Input.Owner, and a plan has no other way to name a script tree.
func (f *Federation) checkRefund(j *Job) error {
	p := j.Plan
	i := slices.IndexFunc(p.Inputs, func(in Input) bool { return in.hasOwner() })
	if i < 0 {
		return nil
	}

	name, refund, err := f.refundScript(p.Inputs[i].Owner)
	j.Owner = name
	if err != nil {
		return err
	}
	if len(p.Inputs) != 1 || !bytes.Equal(p.Outputs[0].Script, refund) {
		return fmt.Errorf("it spends the bond or the deposit of %s, and is not a refund to that owner", j.Owner)
	}
	if j.Fee > bond.MaxReturnFee(j.Total) {
		return ErrRefundFee
	}
	return nil
}
