package sim

import (
	"time"

	"github.com/frostfed/frostfed/internal/member/core"
	"github.com/frostfed/frostfed/protocols"
)

const (
	// commitTime is how long a durable write takes.
	commitTime = 2 * time.Millisecond

	// readInterval is the minimum time between batches triggered by frames. It makes nodes slightly slower than real
	// members, but large worlds much cheaper to simulate.
	readInterval Time = 5
)

// A processor charges virtual time for an honest process's work; see [Config.CPUTime]. It has one core for the
// event loop and one for jobs. As in a real member, frames that arrive during a batch are all handled in the next one.
type processor struct {
	// inbox queues inputs from links for the next batch.
	inbox []func(machine) core.Effects

	// lastRead is when a batch last read the inbox.
	lastRead Time

	// loopBusyUntil and jobsBusyUntil are when each core becomes idle, on the world's clock.
	loopBusyUntil, jobsBusyUntil time.Duration

	// used is the total CPU time of both cores.
	used time.Duration
}

// timed calls f and returns the CPU time it would have taken without the world's signature cache. It returns 0 in a
// world where computation is free.
func (w *World) timed(f func()) time.Duration {
	clock := w.cfg.CPUTime
	if clock == nil {
		f()
		return 0
	}
	start := clock() + w.savedTime
	f()
	return clock() + w.savedTime - start
}

// compute calls f in the event loop.
func (n *Node) compute(f func()) {
	p := n.process.processor
	took := n.world.timed(f)
	if p != nil {
		p.used += took
		p.loopBusyUntil = max(p.loopBusyUntil, duration(n.world.Now())) + took
	}
}

// receive handles an input from a link. It does so immediately unless the process has a processor.
func (n *Node) receive(input func(machine) core.Effects) {
	w := n.world
	p := n.process.processor
	if p == nil {
		n.carryOut(input(n.process.machine))
		return
	}
	p.inbox = append(p.inbox, input)
	n.tickAt = p.nextBatch(w, n.tickAt)
}

// nextBatch returns when a process with the given deadline begins its next batch.
func (p *processor) nextBatch(w *World, deadline Time) Time {
	if len(p.inbox) > 0 {
		deadline = min(deadline, p.lastRead+readInterval)
	}
	return max(deadline, w.Now()+w.until(p.loopBusyUntil))
}

// runBatch feeds the process its queued inputs and a tick.
func (n *Node) runBatch(now Time) core.Effects {
	m := n.process.machine
	p := n.process.processor
	if p == nil || len(p.inbox) == 0 {
		return m.Tick(now)
	}

	var out core.Effects
	for _, input := range p.inbox {
		out.Append(input(m))
	}
	p.inbox = nil
	p.lastRead = n.world.Now()
	out.Append(m.Tick(now))
	return out
}

// schedule defers a batch's frames and jobs until the loop has finished computing and committing it. It returns the
// rest of the batch.
func (p *processor) schedule(n *Node, batch core.Effects) core.Effects {
	w := n.world
	frames := batch.Send
	p.loopBusyUntil = max(p.loopBusyUntil, duration(w.Now()))
	if protocols.MustSync(batch.Persist) {
		p.loopBusyUntil += commitTime
	}

	n.after(w.until(p.loopBusyUntil), func() {
		for _, frame := range frames {
			w.network.send(n, frame)
		}
	})

	for _, job := range batch.Work {
		var result any
		took := w.timed(func() { result = job.Run() })
		p.used += took
		p.jobsBusyUntil = max(p.jobsBusyUntil, p.loopBusyUntil) + took
		n.after(w.until(p.jobsBusyUntil), func() {
			n.Do(func(now Time) core.Effects { return n.process.machine.Done(now, job.ID, result) })
		})
	}

	batch.Send = nil
	batch.Work = nil
	return batch
}
