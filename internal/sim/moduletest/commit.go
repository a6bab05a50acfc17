package moduletest

import (
	"bytes"
	"fmt"
	"maps"
	"reflect"

	"github.com/frostfed/frostfed/protocols/module"
)

// commit applies an entry on all running nodes. Unless it's a closing entry, the pending operations come first.
func (c *Cluster[T]) commit(e entry) {
	c.t.Helper()
	c.Entries++

	before := c.saved
	nodes := c.Running()
	var first outcome
	for i, m := range nodes {
		x := &execution{state: m.process.state}
		if i == 0 {
			x.recorder = c.recorderFor(x.state)
		}
		if i == 0 && !c.Unchecked {
			x.disagree = func(name string, checked, decided error) {
				c.t.Fatalf("module %q: Check returned %v, but Decide returned %v", name, checked, decided)
			}
		}
		x.run(e)

		if i == 0 {
			first = x.outcome
			c.saved = snapshot{logState: x.clone(), modules: x.snapshots()}
		} else if err := c.compare(x, first); err != nil {
			c.t.Fatalf("entry %d: %v and %v differ in %v", c.Entries, nodes[0], m, err)
		}

		m.process.isDirty = true
		m.emit(x.events...)
	}

	if !c.Unchecked {
		c.checkWitness(before, e, first)
	}
	c.pruneBlobs(nodes[0].process.state)
	c.Events = append(c.Events, first.events...)
	c.report(e, first)
	c.track(first.events)
}

// compare returns an error describing how an execution's result differs from the first node's. An unchecked cluster
// only takes the snapshots, as every real member does.
func (c *Cluster[T]) compare(x *execution, want outcome) error {
	snapshots := x.snapshots()
	if c.Unchecked {
		return nil
	}

	for i, instance := range x.instances {
		if !bytes.Equal(snapshots[i], c.saved.modules[i]) {
			return fmt.Errorf("the snapshot of module %q", instance.Module.Name())
		}
	}
	for i := range max(len(x.events), len(want.events)) {
		if a, b := eventAt(want.events, i), eventAt(x.events, i); !reflect.DeepEqual(a, b) {
			return fmt.Errorf("event %d:\n%T%+[2]v\n%T%+[3]v", i, a, b)
		}
	}
	return nil
}

func eventAt(events []module.Event, i int) module.Event {
	if i < len(events) {
		return events[i]
	}
	return nil
}

// checkWitness restores a witness to the state before an entry, and has it apply the operations that took effect.
func (c *Cluster[T]) checkWitness(before snapshot, e entry, want outcome) {
	c.t.Helper()
	witness := &c.witnesses[c.Entries%len(c.witnesses)]
	if *witness == nil {
		base := c.Members[0].Base
		_, *witness = c.newState(&base)
	}

	x := &execution{state: *witness, known: &want}
	if err := x.restore(before); err != nil {
		c.t.Fatalf("before entry %d: %v", c.Entries, err)
	}
	for i, snapshot := range x.snapshots() {
		if !bytes.Equal(snapshot, before.modules[i]) {
			c.t.Fatalf("before entry %d: module %q has a different snapshot after Restore",
				c.Entries, x.instances[i].Module.Name())
		}
	}

	x.run(e)
	if difference := c.compare(x, want); difference != nil {
		c.t.Fatalf("entry %d: the members and a copy that was restored from their snapshot differ in %v\n"+
			"Either Snapshot, Restore or Load misses something, or Check, a reactor or a refused operation has "+
			"changed the state. The errors of the entry's operations: %v", c.Entries, difference, want.errs)
	}
}

// pruneBlobs drops the blobs that no module lists.
func (c *Cluster[T]) pruneBlobs(s *state) {
	c.t.Helper()
	listed := make(map[module.Hash]bool)
	for _, instance := range s.instances {
		if owner, ok := instance.Module.(module.BlobOwner); ok {
			for _, hash := range owner.Blobs() {
				if _, isStored := c.blobs[hash]; !isStored {
					c.t.Fatalf("module %q lists blob %v, which it never stored", instance.Module.Name(), hash)
				}
				listed[hash] = true
			}
		}
	}

	maps.DeleteFunc(c.blobs, func(hash module.Hash, _ []byte) bool { return !listed[hash] })
}

// report passes the result of each operation to its submitter.
func (c *Cluster[T]) report(e entry, result outcome) {
	for i, o := range e.ops {
		err := result.errs[i]
		if err == nil && !o.isAnswer() && !c.Unchecked {
			c.history = append(c.history, o)
		}

		switch {
		case i < len(c.pendingOps):
			c.pendingOps[i].result.Err = err
			if id := result.opened[i]; id != 0 {
				c.proposals[id] = c.pendingOps[i].result
			}
		case err != nil && !o.isAnswer():
			c.Refusals = append(c.Refusals, Refusal{Module: o.module, From: o.from, Err: err})
			if m := c.Member(o.from); m != nil {
				m.process.retryAt[observation{o.module, string(o.body)}] = m.clock() + retryDelay
			}
		}
	}

	// A closing entry doesn't include pending operations, so they keep waiting.
	if e.next == nil {
		c.pendingOps = nil
	}
}
