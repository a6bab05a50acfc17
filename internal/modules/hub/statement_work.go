package hub

import (
	"github.com/frostfed/frostfed/internal/base/xslices"
	"github.com/frostfed/frostfed/pool"
	"github.com/frostfed/frostfed/protocols"
	"github.com/frostfed/frostfed/protocols/module"
)

// A statementWork is this member's work on the statement (P18).
type statementWork struct {
	// draft is the unsigned statement for the state's current header, and tasks holds its signing task. Both are nil
	// until this member has the signed last wills of all listed outputs.
	draft *pool.Statement
	tasks []module.SigningTask

	// err is why readers would refuse the statement of the state's header, or nil.
	err error

	// sending is the signed statement that is being published, or nil. covers holds the last wills that it lists. A
	// newer statement waits until the running job has ended, so that an older statement never overwrites the file
	// pool.LatestName.
	sending     *pool.Statement
	covers      []*willWork
	publication publication

	// published is the newest statement that the Publisher has, or nil.
	published *pool.Statement
}

// Statement returns the newest statement that this process has published. The caller must not modify it.
func (r *Reactor) Statement() (*pool.Statement, bool) {
	return r.statement.published, r.statement.published != nil
}

// advanceStatement signs and publishes the statement of the state's header.
func (r *Reactor) advanceStatement(now protocols.Time, out *module.Effects) protocols.Time {
	e, deadline := &r.statement, protocols.Never
	if e.publication.isDone {
		for _, d := range e.covers {
			if d.listedAt == protocols.Never {
				d.listedAt, deadline = now, now+r.cfg.PublishDelay
			}
		}
		out.Out = append(out.Out, Published{Statement: e.sending})
		e.published = e.sending
		e.sending = nil
		e.covers = nil
		e.publication = publication{}
	}
	if e.draft == nil || e.draft.Number != r.state.header.number {
		e.draft, e.tasks, e.err = r.draftStatement()
	}
	isPublished := e.draft != nil && e.published != nil && e.published.Number == e.draft.Number
	if e.draft == nil || isPublished || e.publication.isRunning || !r.signer.has(e.tasks) {
		return deadline
	}
	e.covers = nil
	for _, l := range r.listing {
		if d := r.wills[l.outPoint]; d != nil && !d.publication.isDone {
			return deadline
		} else if d != nil {
			e.covers = append(e.covers, d)
		}
	}
	signed := *e.draft
	signed.Signature = r.signer.get(e.tasks)[0]
	e.sending = &signed
	return min(deadline, e.publication.advance(&r.jobs, now, out, r.statementJob(e.sending)))
}

// draftStatement returns the statement of the state's header with its signing task. It returns nil while the key
// chain or a will is missing.
func (r *Reactor) draftStatement() (*pool.Statement, []module.SigningTask, error) {
	m, h := r.state, r.state.header
	if m.certified() == 0 {
		return nil, nil, nil
	}
	signer := m.keys[m.certified()-1]
	s := &pool.Statement{
		Federation: m.federation(), Signer: signer.output,
		Number: h.number, Height: h.height, Block: h.block, Time: h.time, MinCredit: m.params.MinCredit,
	}
	for _, l := range r.listing {
		entry := pool.Entry{OutPoint: l.outPoint, Value: l.value, Script: l.script, Height: l.height, State: l.state}
		if d := r.wills[l.outPoint]; d != nil {
			if !d.isComputed() || !r.signer.has(d.tasks) {
				return nil, nil, nil
			}
			entry.Index, entry.Will = d.index, d.will
		}
		s.Entries = append(s.Entries, entry)
	}
	key, isLive := m.chain.Key(signer.treasury)
	if err := s.Validate(); err != nil || !isLive {
		return nil, nil, err
	}
	tasks, err := newTasks(key, s.ID())
	if err != nil {
		return nil, nil, err
	}
	return s, tasks, nil
}

// statementJob returns a job that publishes a signed statement with its key chain.
func (r *Reactor) statementJob(s *pool.Statement) func() error {
	publisher := r.cfg.Publisher
	keys, _ := r.state.KeyChain()
	return func() error {
		files := append([]pool.File{keys.File()}, s.Files()...)
		if err := publisher.Publish(files); err != nil {
			return err
		}
		names := xslices.Map(files, func(f pool.File) string { return f.Name })
		for _, entry := range s.Entries {
			if entry.Index != (pool.Hash{}) {
				names = append(names, pool.TableFolder(entry.Index))
			}
			if entry.Will != (pool.Hash{}) {
				names = append(names, pool.WillFolder(entry.Will))
			}
		}
		publisher.Retain(names)
		return nil
	}
}
