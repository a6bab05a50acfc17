package poolstate

import (
	"cmp"
	"errors"

	"github.com/frostfed/frostfed/internal/base/xslices"
	"github.com/frostfed/frostfed/pool"
	"github.com/frostfed/frostfed/protocols"
	"github.com/frostfed/frostfed/protocols/module"
)

// A statementWork tracks this member's progress on the pool's statement (spec pool-18).
type statementWork struct {
	// draft is the unsigned statement for the current header, and tasks contains its signing task. Both are nil until
	// this member has the signed fallback payouts for all listed outputs.
	draft *pool.Statement
	tasks []module.SigningTask

	// err is the reason readers would reject the statement for the current header, or nil.
	err error

	// sending is the signed statement being published, or nil, and listedFallbacks contains the fallback payouts it
	// lists. A newer statement waits for the running job to finish, so that an older one can never overwrite it in
	// pool.LatestName.
	sending         *pool.Statement
	listedFallbacks []*fallbackWork
	publication     publication

	// published is the latest statement the Publisher has written, or nil.
	published *pool.Statement

	damage error // see SetDamage
}

// Statement returns the latest statement published by this process. The caller must not modify it.
func (r *Reactor) Statement() (*pool.Statement, bool) {
	return r.statement.published, r.statement.published != nil
}

// FallbacksCurrent reports whether this member has published the current statement and all of its fallback payouts.
func (r *Reactor) FallbacksCurrent() bool {
	return r.statement.published != nil && r.statement.published.Number == r.state.header.number
}

// advanceStatement signs and publishes the statement for the current header. It returns the next deadline.
func (r *Reactor) advanceStatement(now protocols.Time, out *module.Effects) protocols.Time {
	work := &r.statement
	deadline := protocols.Never
	if work.publication.isDone {
		deadline = r.finishStatement(now, out)
	}

	if work.draft == nil || work.draft.Number != r.state.header.number {
		work.draft, work.tasks, work.err = r.draftStatement()
	}
	if work.draft == nil {
		return deadline
	}
	isPublished := work.published != nil && work.published.Number == work.draft.Number
	if isPublished || work.publication.isRunning || !r.signer.has(work.tasks) {
		return deadline
	}

	// Readers must be able to find every file the statement refers to, so those are published first (spec pool-18).
	work.listedFallbacks = nil
	for _, l := range r.listing {
		fallback := r.fallbacks[l.outPoint]
		if fallback == nil {
			continue
		}
		if !fallback.publication.isDone {
			return deadline
		}
		work.listedFallbacks = append(work.listedFallbacks, fallback)
	}

	signed := *work.draft
	signed.Signature = r.signer.get(work.tasks)[0]
	work.sending = &signed
	retryAt := work.publication.advance(&r.jobs, now, out, r.statementJob(work.sending))
	return min(deadline, retryAt)
}

// finishStatement records that the Publisher wrote a statement, which starts the PublishDelay for each newly listed
// fallback payout. It returns the time the delay ends, or protocols.Never if there aren't any new ones.
func (r *Reactor) finishStatement(now protocols.Time, out *module.Effects) protocols.Time {
	work := &r.statement
	deadline := protocols.Never
	for _, fallback := range work.listedFallbacks {
		if fallback.listedAt == protocols.Never {
			fallback.listedAt = now
			deadline = now + r.cfg.PublishDelay
		}
	}

	out.Out = append(out.Out, Published{Statement: work.sending})
	work.published = work.sending
	work.sending = nil
	work.listedFallbacks = nil
	work.publication = publication{}
	return deadline
}

// draftStatement returns the unsigned statement for the current header and its signing task. It returns nil while the
// key chain or any fallback payout is missing.
func (r *Reactor) draftStatement() (*pool.Statement, []module.SigningTask, error) {
	m := r.state
	if m.numCertified() == 0 {
		return nil, nil, nil
	}

	signer := m.keys[m.numCertified()-1]
	s := &pool.Statement{
		Federation:   m.federation(),
		Signer:       signer.output,
		Number:       m.header.number,
		Height:       m.header.height,
		Block:        m.header.block,
		Time:         m.header.time,
		MinCredit:    m.params.MinCredit,
		TheftWarning: m.header.theftWarning,
	}
	for _, l := range r.listing {
		entry := pool.Entry{OutPoint: l.outPoint, Value: l.value, Script: l.script, Height: l.height, State: l.state}
		if work := r.fallbacks[l.outPoint]; work != nil {
			if !work.isComputed() || !r.signer.has(work.tasks) {
				return nil, nil, nil
			}
			entry.Index = work.index
			entry.Fallback = work.fallback
		}
		s.Entries = append(s.Entries, entry)
	}

	if err := s.Validate(); err != nil {
		return nil, nil, err
	}
	key, isLive := m.chain.Key(signer.treasury)
	if !isLive {
		return nil, nil, nil
	}
	tasks, err := newTasks(key, s.ID())
	if err != nil {
		return nil, nil, err
	}
	return s, tasks, nil
}

// statementJob returns a job that publishes a signed statement and its key chain.
func (r *Reactor) statementJob(s *pool.Statement) func() error {
	publisher := r.cfg.Publisher
	keys, _ := r.state.KeyChain() // draftStatement already checked that it exists.
	return func() error {
		var names, entryPoints []string
		for _, entry := range s.Entries {
			if entry.Index != (pool.Hash{}) {
				names = append(names, pool.BalanceTableDir(entry.Index))
				entryPoints = append(entryPoints, pool.BalanceTableDir(entry.Index)+"/index")
			}
			if entry.Fallback != (pool.Hash{}) {
				names = append(names, pool.FallbackDir(entry.Fallback))
				entryPoints = append(entryPoints, pool.FallbackDir(entry.Fallback)+"/root")
			}
		}
		for _, name := range entryPoints {
			if exists, err := publisher.Has(name); !exists {
				return cmp.Or(err, errFilesMissing)
			}
		}

		files := append([]pool.File{keys.File()}, s.Files()...)
		if err := publisher.Publish(files); err != nil {
			return err
		}
		names = append(names, xslices.Map(files, func(f pool.File) string { return f.Name })...)
		publisher.Retain(names)
		return nil
	}
}

var errFilesMissing = errors.New("files that it refers to are missing")

// restartMissingFallbacks computes and publishes the fallback payouts and tables again if any have disappeared, for
// example because a drive was mounted over the directory. Their tasks stay wanted, so the signatures are kept.
func (r *Reactor) restartMissingFallbacks() {
	if !errors.Is(r.statement.publication.err, errFilesMissing) {
		return
	}

	r.statement.publication.err = errors.New("files that it refers to disappeared, and are being written again")
	for _, work := range r.statement.listedFallbacks {
		work.restart()
	}
}

func (w *fallbackWork) restart() {
	kept := fallbackFiles{tasks: w.tasks}
	*w = fallbackWork{table: w.table, isLate: w.isLate, fallbackFiles: kept, listedAt: protocols.Never}
}

// SetDamage records the result of a check of the published files. After an error, the reactor writes the current
// statement and all of its files again, which needs no new signatures. Repeated calls don't interrupt that work.
func (r *Reactor) SetDamage(err error) {
	r.statement.damage = err
	if err == nil || !r.FallbacksCurrent() {
		return
	}

	r.statement.published = nil
	r.isDirty = true
	for _, work := range r.fallbacks {
		work.restart()
	}
}
