package poolstate

import (
	"errors"
	"fmt"
	"slices"

	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/internal/funds/modules/wallet"
	"github.com/frostfed/frostfed/pool"
	"github.com/frostfed/frostfed/protocols"
	"github.com/frostfed/frostfed/protocols/module"
)

// A fallbackWork tracks this member's progress on one output's fallback payout and balance table. The steps are as
// follows (spec pool-14, pool-15):
//
//	a job computes --> members sign --> a job publishes --> a statement lists it --> PublishDelay passes
type fallbackWork struct {
	// table and isLate are copied from the output's record.
	table  module.Hash
	isLate bool

	// isStarted is set when advanceFallbacks starts the job that computes the fallback payout under version's rules.
	isStarted bool
	version   uint32

	// fallbackFiles is zero until the first job finishes.
	fallbackFiles

	publication publication

	// listedAt is when this member first published a statement listing the fallback payout, or protocols.Never.
	listedAt protocols.Time
}

// fallbackFiles is the result of computing a fallback payout.
type fallbackFiles struct {
	// index and fallback are the hashes listed in the pool's statement. fallback is zero if the output is too small for
	// a fallback payout, or if record.isLate is set.
	index, fallback pool.Hash
	tasks           []module.SigningTask
	hasRoot         bool // whether there's a fallback payout that starts with a root transaction

	// unsigned and files use far more memory than the other fields, so they're dropped after publication.
	unsigned *pool.FallbackPayout
	files    []pool.File

	// err is only set if there's a bug.
	err error
}

func (w *fallbackWork) isComputed() bool { return w.index != pool.Hash{} }

// updateFallbacks keeps one fallbackWork for each listed output that has a table.
func (r *Reactor) updateFallbacks() {
	fallbacks := make(map[wire.OutPoint]*fallbackWork)
	for _, l := range r.listing {
		// An upgrade can only add a fallback payout, so it doesn't interrupt the work on an existing one.
		work := r.fallbacks[l.outPoint]
		isUsable := work != nil && (work.version == r.state.version || work.fallback != pool.Hash{})
		if isUsable && work.table == l.table && work.isLate == l.isLate {
			fallbacks[l.outPoint] = work
		} else if l.table != noTable {
			fallbacks[l.outPoint] = &fallbackWork{table: l.table, isLate: l.isLate, listedAt: protocols.Never}
		}
	}
	r.fallbacks = fallbacks
}

// advanceFallbacks starts the jobs that compute and publish each output's fallback payout and table. It returns the
// next deadline.
func (r *Reactor) advanceFallbacks(now protocols.Time, out *module.Effects) protocols.Time {
	deadline := protocols.Never
	for _, l := range r.listing {
		work := r.fallbacks[l.outPoint]
		if work == nil {
			continue
		}

		switch {
		case !work.isStarted:
			work.isStarted = true
			work.version = r.state.version
			store := func(_ protocols.Time, computed fallbackFiles) { work.fallbackFiles = computed }
			startJob(&r.jobs, out, r.fallbackJob(l.record), store)
		case work.publication.isDone:
			work.unsigned = nil
			work.files = nil
			if work.listedAt != protocols.Never && now < work.listedAt+r.cfg.PublishDelay {
				deadline = min(deadline, work.listedAt+r.cfg.PublishDelay)
			}
		case work.isComputed() && r.signer.has(work.tasks) && !work.publication.isRunning:
			retryAt := work.publication.advance(&r.jobs, now, out, r.publishJob(work.fallbackFiles))
			deadline = min(deadline, retryAt)
		}
	}
	return deadline
}

// fallbackJob returns a job that computes an output's fallback payout and files.
func (r *Reactor) fallbackJob(output record) func() fallbackFiles {
	key, isLive := r.state.chain.Key(output.key)
	rowsByChunk := r.state.tables.rowsByChunk(output.table)
	terms := r.state.params.Terms
	version := r.state.version

	return func() fallbackFiles {
		var result fallbackFiles
		table := slices.Concat(rowsByChunk...)
		fallback, err := newFallback(output.withTable(table), output.state, terms, version)
		switch {
		case errors.Is(err, pool.ErrNoFallbackPayout) || !isLive || output.isLate:
			// Publish the table without a fallback payout.
		case err != nil:
			return fallbackFiles{err: err}
		default:
			result.tasks, err = newTasks(key, fallback.Sighashes()...)
			if err != nil {
				return fallbackFiles{err: err}
			}
			result.unsigned = fallback
			result.fallback = fallback.ID()
			result.hasRoot = fallback.Transaction(0).Outputs[0].Kind != pool.OutputPayee
		}

		result.index, result.files = pool.BalanceTableFiles(table, result.unsigned)
		return result
	}
}

// publishJob returns a job that publishes a table along with its signed fallback payout.
func (r *Reactor) publishJob(p fallbackFiles) func() error {
	publisher := r.cfg.Publisher
	signatures := r.signer.get(p.tasks)

	return func() error {
		if p.unsigned == nil {
			return publisher.Publish(p.files)
		}
		files, err := p.unsigned.Files(signatures)
		if err != nil {
			return err
		}
		return publisher.Publish(append(files, p.files...))
	}
}

// checkFallbacksPublished stops this member from signing a payment's latest attempt until watchtowers have had time to
// copy the fallback payouts for all of its outputs (spec pool-15). Confirming the attempt invalidates its inputs'
// fallback payouts. Without the new ones, nobody could pay the miners if the members then disappeared.
func (r *Reactor) checkFallbacksPublished(local module.Local, p wallet.Payment) error {
	a := p.Newest()
	if len(a.Change) == 0 {
		return nil // Nothing stays in the pool.
	}

	for i := range a.Tx.TxOut {
		// The record exists: every output of a fan-out or renewal stays in the pool and was recorded by recordAttempt.
		output, _ := r.state.record(wire.OutPoint{Hash: a.TxID, Index: uint32(i)})
		if output.table == noTable {
			continue // Undecided outputs don't have a fallback payout.
		}

		work := r.fallbacks[output.outPoint]
		if work == nil || work.table != output.table || work.listedAt == protocols.Never {
			return errUnpublished
		}
		if local.Now() < work.listedAt+r.cfg.PublishDelay {
			return fmt.Errorf("the new fallback payouts have been public for less than %d s", r.cfg.PublishDelay/1000)
		}
	}
	return nil
}

var errUnpublished = errors.New("the new fallback payouts are not published yet")
