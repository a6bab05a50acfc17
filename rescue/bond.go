package rescue

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/bitcoin/bond"
)

// maxRefundFeePercent limits the fee of a refund. No flag overrides this limit, because the planner chooses the fee and
// the bond's owner pays it without being asked.
const maxRefundFeePercent = 10

// ErrNoBonds is returned for a federation without bonds.
var ErrNoBonds = errors.New("the federation has no bonds")

// Reasons why [Federation.Refunds] leaves out a UTXO. Further reasons are ErrDust and ErrSigners.
var (
	ErrNotBond   = errors.New("not a bond, deposit or state output of the recovery file or of the given cards")
	ErrRefunded  = errors.New("a refund, which only its owner can spend")
	ErrRefundFee = fmt.Errorf("the fee would take more than %d %% of the owner's money", maxRefundFeePercent)
)

// bondOutputs returns the distinct scripts that may hold the money of the bonds: the outputs of the transitions in the
// recovery file, and each owner's refund and its deposit under every treasury key. extra lists owners that the file
// may not know.
func (f *Federation) bondOutputs(extra []bond.Holder) ([]bond.Output, error) {
	federation := f.File.BondFederation()
	if federation == nil {
		return nil, ErrNoBonds
	}
	var locks []bond.Lock
	for _, state := range f.File.Bonds.States {
		for _, utxo := range federation.Outputs(&state) {
			locks = append(locks, utxo.Lock)
		}
	}
	for _, owner := range slices.Concat(f.owners(), extra) {
		locks = append(locks, federation.RefundLock(owner.BondKey))
		for _, key := range f.File.Keys {
			if key.Treasury {
				locks = append(locks, federation.DepositLock([33]byte(key.Public), owner.BondKey))
			}
		}
	}

	var outputs []bond.Output
	seen := make(map[bond.Lock]bool)
	for _, lock := range locks {
		if seen[lock] {
			continue
		}
		output, err := lock.Output()
		if err != nil {
			return nil, fmt.Errorf("script of a bond: %w", err)
		}
		seen[lock], outputs = true, append(outputs, output)
	}
	return outputs, nil
}

// owners returns the owners of bonds and deposits that the recovery file names, some of them repeatedly.
func (f *Federation) owners() []bond.Holder {
	if f.File.Bonds == nil {
		return nil
	}
	owners := slices.Clone(f.File.Bonds.Holders)
	for _, state := range f.File.Bonds.States {
		for _, held := range state.Descriptor.Bonds {
			owners = append(owners, held.Holder)
		}
	}
	return owners
}

// BondDescriptors returns the scan objects with which scantxoutset finds the bonds, deposits and refunds, and the state
// output. extra lists further owners, such as a newcomer that has paid a deposit and was never admitted. The error is
// ErrNoBonds.
func (f *Federation) BondDescriptors(extra ...bond.Holder) ([]string, error) {
	outputs, err := f.bondOutputs(extra)
	descriptors := make([]string, len(outputs))
	for i, output := range outputs {
		descriptors[i] = output.Descriptor()
	}
	return descriptors, err
}

// PrivateBondDescriptors returns the private descriptors of the bonds, deposits and state outputs under a key. It
// returns none for a federation without bonds.
func (f *Federation) PrivateBondDescriptors(p *PrivateKey) ([]Descriptor, error) {
	if f.File.Bonds == nil {
		return nil, nil
	}
	outputs, err := f.bondOutputs(nil)
	var descriptors []Descriptor
	for _, output := range outputs {
		if output.Lock.Key != p.Key.Public {
			continue
		}
		public, _, _ := strings.Cut(output.Descriptor(), "#")
		_, afterXpub, _ := strings.Cut(public, "/")
		// WithChecksum fails only for characters that this text cannot have.
		text, _ := bitcoin.WithChecksum("tr(" + p.Xprv(output.Lock.ChainCode) + "/" + afterXpub)
		descriptors = append(descriptors, Descriptor{Text: text})
	}
	return descriptors, err
}

// locksByScript returns the locks of [Federation.bondOutputs] by their scriptPubKeys.
func (f *Federation) locksByScript(extra []bond.Holder) (map[string]bond.Lock, error) {
	outputs, err := f.bondOutputs(extra)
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
// order.Address. It levies no fine. extra is as for [Federation.BondDescriptors]. The errors are ErrNoBonds and those
// of [Federation.Sweep].
func (f *Federation) Refunds(scan *Scan, order Order, extra ...bond.Holder) (*Refunds, error) {
	reserve, err := f.checkOrder(order)
	if err != nil {
		return nil, err
	}
	locks, err := f.locksByScript(extra)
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
		r.HasState = r.HasState || lock.Path == bond.StatePath
		if job, reason := f.planRefund(scan, utxo, lock, reserve, order); reason != nil {
			r.LeftOut = append(r.LeftOut, LeftOut{utxo, reason})
		} else {
			r.Jobs = append(r.Jobs, job)
		}
	}
	return r, nil
}

// planRefund returns the job for one UTXO, or the reason why there is none. reserve is the scriptPubKey that receives
// an output without an owner.
func (f *Federation) planRefund(scan *Scan, utxo UTXO, lock bond.Lock, reserve []byte, order Order) (*Job, error) {
	if lock.Key == [33]byte{} {
		return nil, ErrRefunded
	}
	if err := scan.checkMature(utxo); err != nil {
		return nil, err
	}
	inputs := []Input{{
		OutPoint: utxo.OutPoint, Amount: utxo.Amount,
		Key: lock.Key, ChainCode: lock.ChainCode, Path: lock.Path, Owner: lock.Owner, Delay: lock.Delay,
	}}
	outputs := []Output{{Script: reserve}}
	if inputs[0].hasOwner() {
		refund, err := f.refundScript(lock.Owner)
		if err != nil {
			return nil, err
		}
		outputs[0].Script = refund
	}
	fee := order.FeeRate.Fee(Weight(inputs, outputs))
	outputs[0].Amount = utxo.Amount - fee
	if kind, _ := bitcoin.FormOf(outputs[0].Script); outputs[0].Amount < kind.Dust() {
		return nil, ErrDust
	}
	if inputs[0].hasOwner() && fee > maxRefundFee(utxo.Amount) {
		return nil, ErrRefundFee
	}
	return f.NewPlan(order.Operators, inputs, outputs)
}

func maxRefundFee(amount bitcoin.Sat) bitcoin.Sat { return amount * maxRefundFeePercent / 100 }

// refundScript returns the scriptPubKey that only the owner of a bond key can spend. It depends on nothing but that
// key, so a forged recovery file cannot change it.
func (f *Federation) refundScript(owner [32]byte) ([]byte, error) {
	output, err := (&bond.Federation{Network: f.File.Network}).RefundLock(owner).Output()
	return output.Script, err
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
	owner := p.Inputs[i].Owner
	j.Owner = fmt.Sprintf("the bond key %x", owner[:8])
	owners := f.owners()
	if known := slices.IndexFunc(owners, func(h bond.Holder) bool { return h.BondKey == owner }); known >= 0 {
		j.Owner = owners[known].Name
	}
	refund, err := f.refundScript(owner)
	switch {
	case err != nil:
		return err
	case len(p.Inputs) != 1 || !bytes.Equal(p.Outputs[0].Script, refund):
		return fmt.Errorf("it spends the bond or the deposit of %s, and is not a refund to that owner", j.Owner)
	case j.Fee > maxRefundFee(j.Total):
		return ErrRefundFee
	}
	return nil
}
