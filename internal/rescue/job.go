package rescue

import (
	"errors"
	"fmt"
	"slices"

	"github.com/btcsuite/btcd/txscript/v2"
	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
)

// A Job is a plan that has passed [Federation.Check]. Its fields are derived from the transaction to be signed, so
// signers can rely on them. Treat it as read-only. A message job has no addresses or amounts.
type Job struct {
	Plan *Plan

	// Name is the plan's file name, such as plan-1. It's set by Dir.Create and Dir.Jobs.
	Name string

	Keys      []*Key   // distinct keys used by the inputs
	Signers   []Holder // in the order of Plan.Signers
	Addresses []string // one for each of Plan.Outputs

	// Owner is the name of the member being refunded, who receives the only output. It's empty unless the job refunds a
	// bond or deposit.
	Owner string

	// Total is the sum of the inputs. The sighashes commit to the input amounts, so a plan that misstates one produces
	// an invalid transaction.
	Total  bitcoin.Sat
	Fee    bitcoin.Sat
	Weight bitcoin.Weight

	id       [32]byte
	prevouts []*wire.TxOut // the output that each input spends
	tasks    []task        // one for each input, or one for the message
}

// Check validates a plan against the recovery file and derives its transaction, sighashes and fee. It returns
// ErrRecovery or ErrPlan on failure.
func (f *Federation) Check(p *Plan) (*Job, error) {
	if own := f.File.Federation; p.Federation != own {
		return nil, fmt.Errorf("%w: it's for federation %x, but your file is for %x", ErrRecovery, p.Federation, own)
	}
	keys, err := f.keysOf(p)
	if err != nil {
		return nil, err
	}
	if hashShares(keys) != p.Shares {
		return nil, fmt.Errorf("%w: one of the two files predates a membership change", ErrRecovery)
	}

	j := &Job{Plan: p, Keys: keys}
	if err := j.derive(f.File.Network); err != nil {
		return nil, fmt.Errorf("%w: %w", ErrPlan, err)
	}
	if err := f.checkRefund(j); err != nil {
		return nil, fmt.Errorf("%w: %w", ErrPlan, err)
	}
	j.id = p.ID()
	return j, nil
}

// ID returns the plan's ID.
func (j *Job) ID() [32]byte { return j.id }

// FeeRate returns the fee rate of the transaction, rounded down, or 0 for a message.
func (j *Job) FeeRate() bitcoin.SatPerKWU {
	if j.Plan.IsMessage() {
		return 0
	}
	const vbytesPerKWU = 250
	return bitcoin.SatPerKWU(int64(j.Fee) * vbytesPerKWU / j.Weight.VBytes())
}

// derive checks the plan and computes the job's signers, amounts and tasks.
func (j *Job) derive(network bitcoin.Network) error {
	if err := j.checkSigners(); err != nil {
		return err
	}
	if j.Plan.IsMessage() {
		return j.deriveMessageTask()
	}
	if err := j.checkAmounts(network); err != nil {
		return err
	}
	return j.deriveTasks()
}

// checkSigners checks that one committee holds all the keys and that the plan lists a threshold of its members. It sets
// j.Signers.
func (j *Job) checkSigners() error {
	first := j.Keys[0]
	for _, key := range j.Keys[1:] {
		if !key.sameCommittee(first) {
			return fmt.Errorf("keys %s and %s have different committees or thresholds", first.Name, key.Name)
		}
	}

	ids := j.Plan.Signers
	if len(ids) != first.Threshold {
		return fmt.Errorf("got %d signers, but the key needs %d", len(ids), first.Threshold)
	}
	for i, id := range ids {
		isHolder := id >= 0 && id < len(first.Holders)
		ascends := i == 0 || id > ids[i-1]
		if !isHolder || !ascends {
			return errors.New("signers are not distinct members in ascending order")
		}
		j.Signers = append(j.Signers, first.Holders[id])
	}
	return nil
}

// checkAmounts checks the inputs, the output and the fee. It sets j.Total, j.Fee, j.Addresses and j.Weight.
func (j *Job) checkAmounts(network bitcoin.Network) error {
	p := j.Plan
	spent := make(map[wire.OutPoint]bool)
	for i, in := range p.Inputs {
		if spent[in.OutPoint] {
			return fmt.Errorf("spends %v twice", in.OutPoint)
		}
		spent[in.OutPoint] = true
		j.Total += in.Amount
		if !in.Amount.Valid() || !j.Total.Valid() {
			return fmt.Errorf("input %d has an invalid amount", i)
		}
	}

	// Extra outputs would let a planner inflate the weight and burn funds at a normal-looking fee rate.
	if len(p.Outputs) != 1 {
		return fmt.Errorf("got %d outputs, want 1", len(p.Outputs))
	}
	j.Fee = j.Total
	for i, out := range p.Outputs {
		kind, err := bitcoin.PayableType(out.Script)
		if err != nil {
			return fmt.Errorf("output %d: %w", i, err)
		}
		if out.Amount < kind.Dust() || out.Amount > j.Fee {
			return fmt.Errorf("output %d is dust or exceeds the inputs", i)
		}
		address, err := bitcoin.EncodeAddress(network, out.Script)
		if err != nil {
			return fmt.Errorf("output %d: %w", i, err)
		}
		j.Fee -= out.Amount
		j.Addresses = append(j.Addresses, address)
	}

	j.Weight = Weight(p.Inputs, p.Outputs)
	if j.Weight > bitcoin.MaxStandardWeight {
		return fmt.Errorf("weight is %d, but nodes relay at most %d", j.Weight, bitcoin.MaxStandardWeight)
	}
	if j.Fee < bitcoin.LowestFeeRate.Fee(j.Weight) || j.Fee > bitcoin.MaxFeeRate.Fee(j.Weight) {
		return fmt.Errorf("fee rate of %v is not between %v and %v",
			j.FeeRate(), bitcoin.LowestFeeRate, bitcoin.MaxFeeRate)
	}
	return nil
}

// deriveTasks sets j.prevouts and j.tasks. The planner isn't trusted, so each signer computes the scriptPubKeys and
// sighashes itself. This ensures that it only signs the transaction its operator reviewed (spec rescue-3).
func (j *Job) deriveTasks() error {
	untweaked := make(map[[33]byte]bitcoinTask)
	for _, key := range j.Keys {
		t, err := newBitcoinTask(key, j.Plan.Signers)
		if err != nil {
			return fmt.Errorf("key %s: %w", key.Name, err)
		}
		untweaked[key.Public] = t
	}

	var tasks []*bitcoinTask
	spent := txscript.NewMultiPrevOutFetcher(nil)
	for i, in := range j.Plan.Inputs {
		outputKey, err := in.derive()
		if err != nil {
			return fmt.Errorf("input %d: %w", i, err)
		}

		t := untweaked[in.Key]
		for step := range outputKey.Tweaks {
			t.tweaked, err = t.tweaked.Apply(outputKey.Tweaks[step][:], outputKey.XOnly[step])
			if err != nil {
				return fmt.Errorf("input %d: %w", i, err)
			}
		}
		tasks = append(tasks, &t)

		prevout := wire.NewTxOut(int64(in.Amount), outputKey.Script())
		spent.AddPrevOut(in.OutPoint, prevout)
		j.prevouts = append(j.prevouts, prevout)
	}

	const all = txscript.SigHashDefault // commits to every input, its amount, and every output
	tx := transaction(j.Plan.Inputs, j.Plan.Outputs)
	shared := txscript.NewTxSigHashes(tx, spent)
	for i, t := range tasks {
		var err error
		t.message, err = txscript.CalcTaprootSignatureHash(shared, all, tx, i, spent)
		if err != nil {
			return fmt.Errorf("sighash of input %d: %w", i, err)
		}
		j.tasks = append(j.tasks, t)
	}
	return nil
}

// position returns the index in Signers of the member with the given host key, or -1.
func (j *Job) position(hostKey [33]byte) int {
	return slices.IndexFunc(j.Signers, func(h Holder) bool { return h.HostKey == hostKey })
}

// Needs reports whether an operator is one of the job's signers.
func (j *Job) Needs(o *Operator) bool { return j.position(o.host.Public()) >= 0 }

// highFeeRate matches a running node's default fee rate limit.
var highFeeRate = bitcoin.PerVByte(500)

func (j *Job) isCostly() bool { return j.Fee > j.Total/10 }

// CheckFees returns an error if any job pays more than 500 sat/vB or more than a tenth of its inputs. A fee that high
// is probably a mistake, but may be justified when racing a thief. Jobs are checked individually because a planner
// could add one whose inputs don't exist.
func CheckFees(jobs []*Job) error {
	for _, j := range jobs {
		if j.Fee > highFeeRate.Fee(j.Weight) {
			return fmt.Errorf("the fee rate of %v is above %v", j.FeeRate(), highFeeRate)
		}
		if j.isCostly() {
			return fmt.Errorf("one plan pays %d%% of its %v in fees", j.Fee*100/j.Total, j.Total)
		}
	}
	return nil
}
