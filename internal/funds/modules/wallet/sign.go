package wallet

import (
	"fmt"
	"slices"

	"github.com/btcsuite/btcd/txscript/v2"
	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/base/xslices"
	"github.com/frostfed/frostfed/protocols"
	"github.com/frostfed/frostfed/protocols/module"
)

// This file gets attempts signed. Signatures never enter the log, so each member tracks them locally. A job computes
// the sighashes for a payment's newest attempt and groups them into one signing task per treasury key among its inputs.
// The driver runs FROST for the tasks returned by Signing and passes the results to Signed. Once all of an attempt's
// tasks are signed, the member broadcasts it.

const tagTask = "frostfed/v1/wallet/attempt"

// taskID returns the ID of the task that signs the given attempt's inputs at key.
func (p Payment) taskID(attempt int, key bitcoin.PublicKey) module.Hash {
	return module.Sum(tagTask, slices.Concat([]byte(attemptKey(p.ID, attempt)), p.Attempts[attempt].TxID[:], key[:]))
}

// keys returns the keys that sign an attempt, in the order they first appear among its inputs.
func (a Attempt) keys() []bitcoin.PublicKey {
	var keys []bitcoin.PublicKey
	for _, in := range a.Inputs {
		if !slices.Contains(keys, in.Key) {
			keys = append(keys, in.Key)
		}
	}
	return keys
}

// tasks returns one signing task per key in the newest attempt. Each task has one item per input at that key, in order.
func (p Payment) tasks() []module.SigningTask {
	a := p.Newest()
	spent := txscript.NewMultiPrevOutFetcher(nil)
	for _, in := range a.Inputs {
		spent.AddPrevOut(in.OutPoint, wire.NewTxOut(int64(in.Value), in.Script))
	}
	midstate := txscript.NewTxSigHashes(a.Tx, spent)

	return xslices.Map(a.keys(), func(key bitcoin.PublicKey) module.SigningTask {
		task := module.SigningTask{ID: p.taskID(len(p.Attempts)-1, key), Key: key[:]}
		for i, in := range a.Inputs {
			if in.Key == key {
				// This only fails for an unknown sighash type or an out-of-range index.
				sighash, _ := txscript.CalcTaprootSignatureHash(midstate, txscript.SigHashDefault, a.Tx, i, spent)
				item := module.SigningItem{Message: sighash, Tweaks: in.Tweaks, XOnly: in.XOnly}
				task.Items = append(task.Items, item)
			}
		}
		return task
	})
}

// sighashResult is the result of the job that computes a payment's signing tasks. It's only valid until the payment's
// number of attempts changes.
type sighashResult struct {
	payment  PaymentID
	attempts int
	tasks    []module.SigningTask
}

// startHashing starts a job to compute the signing tasks for each pending, unsigned payment that doesn't have them yet.
func (r *Reactor) startHashing(fx *module.Effects, unconfirmed []Payment) {
	for _, p := range unconfirmed {
		progress := r.progressOf(p)
		needsSignatures := p.State == Pending && !progress.isSigned()
		if needsSignatures && progress.tasks == nil && !progress.isHashing {
			progress.isHashing = true
			fx.Work = append(fx.Work, protocols.Job{
				ID:  fmt.Sprintf("hash/%d/%d", p.ID, len(p.Attempts)),
				Run: func() any { return sighashResult{payment: p.ID, attempts: len(p.Attempts), tasks: p.tasks()} },
			})
		}
	}
}

// Signing returns the signing tasks for each pending payment's newest attempt, skipping those that this member already
// has signatures for. A member signs a decided payment even if it voted against it. Otherwise a faulty member could
// cast the deciding vote and then block the payment by refusing to sign (spec wallet-4).
func (r *Reactor) Signing(local module.Local) []module.SigningTask {
	var tasks []module.SigningTask
	for _, p := range r.module.AllUnconfirmed() {
		progress := r.progressOf(p)
		if p.State != Pending || progress.isSigned() {
			continue
		}
		if r.checkSigning(local, p) != nil || r.checkHold(local, p) != nil {
			continue
		}
		for _, task := range progress.tasks {
			if r.Signatures(task.ID) == nil {
				tasks = append(tasks, task)
			}
		}
	}
	return tasks
}

// checkHold returns an error if the owner's [Hold] is keeping this member from signing p.
func (r *Reactor) checkHold(local module.Local, p Payment) error {
	if hold := r.holds[p.Owner]; hold != nil {
		return hold(local, p)
	}
	return nil
}

// PaymentOf returns the payment for a task returned by Signing.
func (r *Reactor) PaymentOf(task module.Hash) (Payment, bool) {
	for _, p := range r.module.AllUnconfirmed() {
		if slices.ContainsFunc(r.progressOf(p).tasks, func(t module.SigningTask) bool { return t.ID == task }) {
			return p, true
		}
	}
	return Payment{}, false
}

// Signed stores a task's signatures and broadcasts the attempt if it's fully signed.
func (r *Reactor) Signed(local module.Local, task module.Hash, signatures [][]byte) module.Effects {
	var fx module.Effects
	if p, ok := r.PaymentOf(task); ok {
		progress := r.progressOf(p)
		tip, _ := r.module.chain.Tip()
		fx.Persist = r.signatures.add(signatureRecord{payment: p.ID, task: task, signatures: signatures}, tip)
		progress.signed = r.newestSigned(p)
		if progress.isSigned() {
			progress.tasks = nil
			progress.resend()
			progress.isUrgent = true
		}
	}

	r.startBroadcast(local.Now(), &fx, r.module.AllUnconfirmed()) // Advance sets the deadline.
	return fx
}

// Signatures returns a task's signatures. The reactor keeps them until their payment ends.
func (r *Reactor) Signatures(task module.Hash) [][]byte { return r.signatures.byTask[task] }

// newestSigned returns the index of the newest attempt that this member has signatures for, or noAttempt.
func (r *Reactor) newestSigned(p Payment) int {
	for i := range slices.Backward(p.Attempts) {
		if r.hasSignatures(p, i) {
			return i
		}
	}
	return noAttempt
}

// hasSignatures reports whether this member has signatures for all of an attempt's inputs.
func (r *Reactor) hasSignatures(p Payment, attempt int) bool {
	isMissing := func(key bitcoin.PublicKey) bool { return r.Signatures(p.taskID(attempt, key)) == nil }
	return !slices.ContainsFunc(p.Attempts[attempt].keys(), isMissing)
}

// Transaction returns the payment's newest attempt that this member has signatures for, ready to broadcast.
func (r *Reactor) Transaction(id PaymentID) (*wire.MsgTx, bool) {
	if p, ok := r.module.Payment(id); ok {
		if i := r.newestSigned(p); i != noAttempt {
			return r.assemble(p, i), true
		}
	}
	return nil, false
}

// assemble returns a copy of a signed attempt's transaction with the witnesses filled in.
func (r *Reactor) assemble(p Payment, attempt int) *wire.MsgTx {
	a := p.Attempts[attempt]
	tx := a.Tx.Copy()
	for _, key := range a.keys() {
		signatures := r.Signatures(p.taskID(attempt, key))
		for i, in := range a.Inputs {
			if in.Key == key && len(signatures) > 0 {
				tx.TxIn[i].Witness = wire.TxWitness{slices.Clone(signatures[0])}
				signatures = signatures[1:]
			}
		}
	}
	return tx
}
