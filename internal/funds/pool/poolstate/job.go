package poolstate

import (
	"strconv"

	"github.com/frostfed/frostfed/protocols"
	"github.com/frostfed/frostfed/protocols/module"
)

// jobs maps running jobs to the callbacks that receive their results.
type jobs struct {
	started uint64                                          // number of jobs started so far; used to assign IDs
	running map[string]func(now protocols.Time, result any) // keyed by job ID
}

// startJob asks the driver to call run, which must not touch the reactor or the module. The result is passed to done on
// the event loop.
func startJob[T any](j *jobs, out *module.Effects, run func() T, done func(now protocols.Time, result T)) {
	if j.running == nil {
		j.running = make(map[string]func(protocols.Time, any))
	}

	j.started++
	id := strconv.FormatUint(j.started, 10)
	j.running[id] = func(now protocols.Time, result any) {
		value, _ := result.(T) // the assertion fails if T is error and the result is nil
		done(now, value)
	}
	out.Work = append(out.Work, protocols.Job{ID: id, Run: func() any { return run() }})
}

func (j *jobs) finish(now protocols.Time, job module.JobDone) {
	if done, ok := j.running[job.ID]; ok {
		delete(j.running, job.ID)
		done(now, job.Result)
	}
}

// publishRetry is the delay before retrying a failed Publisher call.
const publishRetry protocols.Time = 10_000

// A publication tracks progress in writing a set of files.
type publication struct {
	isRunning, isDone bool

	// err is the result of the last try, and retryAt is the earliest time for the next one.
	err     error
	retryAt protocols.Time
}

// advance starts a job that calls publish, unless one is running, has succeeded, or failed less than publishRetry ago.
// It returns the time at which to call it again.
func (p *publication) advance(j *jobs, now protocols.Time, out *module.Effects, publish func() error) protocols.Time {
	if p.isRunning || p.isDone {
		return protocols.Never
	}
	if now < p.retryAt {
		return p.retryAt
	}

	p.isRunning = true
	startJob(j, out, publish, func(now protocols.Time, err error) {
		*p = publication{isDone: err == nil, err: err, retryAt: now + publishRetry}
	})
	return protocols.Never
}
