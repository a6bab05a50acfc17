package keys

import (
	"strconv"

	"github.com/frostfed/frostfed/protocols"
	"github.com/frostfed/frostfed/protocols/module"
)

// A future is the result of a job. A nil future stands for a job that has not been started.
type future[T any] struct {
	isDone bool
	value  T
	err    error
}

// get returns the value if the job has succeeded.
func (f *future[T]) get() (value T, ok bool) {
	if f == nil || !f.isDone || f.err != nil {
		return value, false
	}
	return f.value, true
}

// failure returns the error of a job that has failed, and otherwise nil.
func (f *future[T]) failure() error {
	if f == nil {
		return nil
	}
	return f.err
}

// jobs connects running jobs to their futures. To abandon a job, drop its future.
type jobs struct {
	started uint64                      // the number of jobs so far, and so the ID of the newest
	running map[string]func(result any) // by ID; each function fills the job's future
}

// startJob asks the driver to call run, which must touch neither the reactor nor the module.
func startJob[T any](j *jobs, out *module.Effects, run func() (T, error)) *future[T] {
	j.started++
	id := strconv.FormatUint(j.started, 10)
	f := new(future[T])
	j.running[id] = func(result any) { *f = *result.(*future[T]) }

	work := func() any {
		value, err := run()
		return &future[T]{isDone: true, value: value, err: err}
	}
	out.Work = append(out.Work, protocols.Job{ID: id, Run: work})
	return f
}

// finish stores the result of a job in its future. It returns false for a job that startJob did not start.
func (j *jobs) finish(done module.JobDone) bool {
	store, ok := j.running[done.ID]
	if ok {
		delete(j.running, done.ID)
		store(done.Result)
	}
	return ok
}
