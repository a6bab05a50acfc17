package moduletest

import (
	"bytes"
	"reflect"

	"github.com/frostfed/frostfed/internal/base/xslices"
	"github.com/frostfed/frostfed/internal/modules/keys"
	"github.com/frostfed/frostfed/protocols/module"
)

// A listedTask is a signing task that a module's reactor lists.
type listedTask struct {
	module.SigningTask
	module   string
	isSigned bool // whether the reactor has received the signatures since it started listing the task
}

// Signing returns the signing tasks currently listed by the node's module reactors.
func (m *Member[T]) Signing() []module.SigningTask {
	var tasks []module.SigningTask
	for name, signer := range reactors[module.Signer](m.process.state) {
		tasks = append(tasks, signer.Signing(m.Local(name))...)
	}
	return tasks
}

// sign delivers the signatures for each signing task that a threshold of members list or that another member has
// finished. It reports whether it delivered any.
func (c *Cluster[T]) sign() bool {
	c.t.Helper()
	voters := c.Voters()
	var tasks []*listedTask
	for _, m := range voters {
		tasks = append(tasks, m.listTasks()...)
	}

	hasSigned := false
	for _, task := range tasks {
		if task.isSigned || !c.canSign(task.SigningTask, voters) {
			continue
		}
		if c.Signatures[task.ID] == nil {
			c.Signatures[task.ID] = c.signTask(task.SigningTask)
		}

		for _, m := range voters {
			t := m.process.tasks[task.ID]
			if t == nil || t.isSigned {
				continue
			}

			instance, _ := m.process.instance(t.module)
			signatures := xslices.Map(c.Signatures[task.ID], bytes.Clone)
			effects := instance.Reactor.(module.Signer).Signed(m.Local(t.module), task.ID, signatures)
			m.route(t.module, effects)
			t.isSigned = true
			m.process.isDirty = true
			hasSigned = true
		}
	}
	return hasSigned
}

// listTasks collects and records the signing tasks from each of the node's module reactors, and returns them in module
// order.
func (m *Member[T]) listTasks() []*listedTask {
	var tasks []*listedTask
	p := m.process
	previous := p.tasks
	p.tasks = make(map[module.Hash]*listedTask)
	for name, signer := range reactors[module.Signer](p.state) {
		for _, task := range signer.Signing(m.Local(name)) {
			t := previous[task.ID]
			if t == nil {
				t = &listedTask{SigningTask: task, module: name}
			}
			m.cluster.checkSameTask(t.SigningTask, task)
			p.tasks[task.ID] = t
			tasks = append(tasks, t)
		}
	}
	return tasks
}

func (c *Cluster[T]) checkSameTask(a, b module.SigningTask) {
	if !c.Unchecked && (!bytes.Equal(a.Key, b.Key) || !reflect.DeepEqual(a.Items, b.Items)) {
		c.t.Fatalf("signing task %v is listed with different keys or items", a.ID)
	}
}

// canSign reports whether a threshold of willing voters list a task, or one of them already has its signatures.
func (c *Cluster[T]) canSign(task module.SigningTask, voters []*Member[T]) bool {
	count := 0
	for _, m := range voters {
		if m.RefusesToSign {
			continue
		}
		if t := m.process.tasks[task.ID]; t != nil && !t.isSigned {
			c.checkSameTask(t.SigningTask, task)
			count++
		}
		for _, signer := range reactors[module.Signer](m.process.state) {
			if c.Signatures[task.ID] != nil && signer.Signatures(task.ID) != nil {
				return true
			}
		}
	}
	return count >= c.Committee().Threshold()
}

func (c *Cluster[T]) signTask(task module.SigningTask) [][]byte {
	c.t.Helper()
	var key keys.Key
	for _, live := range c.anyRunning().Keys.Keys() {
		if bytes.Equal(live.Public, task.Key) {
			key = live
		}
	}
	if key.Public == nil || len(task.Items) == 0 {
		c.t.Fatalf("signing task %v has no items, or its key %x is not live", task.ID, task.Key)
	}

	secret := TreasurySecret(key.Committee)
	return xslices.Map(task.Items, func(item module.SigningItem) []byte { return Sign(secret, item) })
}
