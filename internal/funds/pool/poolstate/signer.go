package poolstate

import (
	"maps"
	"slices"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/pool"
	"github.com/frostfed/frostfed/protocols/module"
)

const (
	tagTask = "frostfed/v1/pool/signing task"

	// maxTaskSize is the maximum number of signatures per signing task. Larger fallback payouts use several tasks.
	maxTaskSize = 4096
)

// A signer tracks the signing tasks for fallback payouts, the statement and the key chain, along with their results.
type signer struct {
	// wanted lists the signing tasks that the reactor currently needs, including finished ones.
	wanted []module.SigningTask

	// signatures contains the results of the wanted tasks.
	signatures map[module.Hash][][]byte
}

func newSigner() signer { return signer{signatures: make(map[module.Hash][][]byte)} }

// newTasks returns tasks for signing messages with the pool key derived from the given treasury key. It's safe to call
// from a job.
func newTasks(key bitcoin.Key, messages ...[32]byte) ([]module.SigningTask, error) {
	derived, err := key.Derive(poolPath)
	if err != nil {
		return nil, err
	}

	var tasks []module.SigningTask
	public := key.PublicKey()
	for part := range slices.Chunk(messages, maxTaskSize) {
		task := module.SigningTask{Key: public[:]}
		content := slices.Clone(public[:]) // The task's ID covers the key and all messages.
		for _, message := range part {
			item := module.SigningItem{Message: message[:], Tweaks: derived.Tweaks, XOnly: derived.XOnly}
			task.Items = append(task.Items, item)
			content = append(content, message[:]...)
		}
		task.ID = module.Sum(tagTask, content)
		tasks = append(tasks, task)
	}
	return tasks, nil
}

// has reports whether all of the given tasks have been signed.
func (s *signer) has(tasks []module.SigningTask) bool {
	return !slices.ContainsFunc(tasks, func(task module.SigningTask) bool { return s.signatures[task.ID] == nil })
}

// get returns the signatures from finished tasks, in message order.
func (s *signer) get(tasks []module.SigningTask) [][64]byte {
	var all [][64]byte
	for _, task := range tasks {
		for _, signature := range s.signatures[task.ID] {
			all = append(all, [64]byte(signature))
		}
	}
	return all
}

// listTasks rebuilds the list of wanted signing tasks and discards the signatures of all others.
func (r *Reactor) listTasks() {
	wanted := slices.Concat(r.certificateTasks(), r.statement.tasks)
	for _, l := range r.listing {
		if work := r.fallbacks[l.outPoint]; work != nil {
			wanted = append(wanted, work.tasks...)
		}
	}

	isWanted := make(map[module.Hash]bool, len(wanted))
	for _, task := range wanted {
		isWanted[task.ID] = true
	}
	maps.DeleteFunc(r.signer.signatures, func(id module.Hash, _ [][]byte) bool { return !isWanted[id] })
	r.signer.wanted = wanted
}

// Signing returns the unfinished signing tasks for the fallback payouts, the pool's statement and the next key
// certificate. A member signs these even if it has paused spending (spec pool-14).
func (r *Reactor) Signing(module.Local) []module.SigningTask {
	var tasks []module.SigningTask
	for _, task := range r.signer.wanted {
		if r.signer.signatures[task.ID] == nil {
			tasks = append(tasks, task)
		}
	}
	return tasks
}

// Signed receives a signing task's signatures.
func (r *Reactor) Signed(_ module.Local, task module.Hash, signatures [][]byte) module.Effects {
	r.signer.signatures[task] = signatures
	r.isDirty = true
	return module.Effects{}
}

// Signatures returns the signatures for a task that's still wanted, or nil.
func (r *Reactor) Signatures(task module.Hash) [][]byte { return r.signer.signatures[task] }

// certificateTasks returns the signing task that certifies the next generation in the key chain, if any is uncertified
// (spec pool-19).
func (r *Reactor) certificateTasks() []module.SigningTask {
	m := r.state
	next := m.numCertified()
	if next == 0 || next == len(m.keys) {
		return nil
	}

	previous, _ := m.chain.Key(m.keys[next-1].treasury) // Treasury keys are never removed from the state.
	message := pool.KeyMessage(m.federation(), uint32(next), m.keys[next].output)
	tasks, _ := newTasks(previous, message) // This can't fail, since followKey already derived the same path.
	return tasks
}

// endorse signs the pool's first key if this member is a founder whose endorsement is still needed.
func (r *Reactor) endorse(self module.MemberID) {
	if r.endorsement != nil || !r.state.owesEndorsement(self) {
		return
	}

	message := pool.KeyMessage(r.state.federation(), 0, r.state.keys[0].output)
	signature, err := r.cfg.Sign(message[:])
	r.endorsementErr = err
	if err == nil {
		r.endorsement = encode(&endorsement{signature})
	}
}

// keyChainOps returns this member's key chain signatures that aren't in the state yet.
func (r *Reactor) keyChainOps(self module.MemberID) [][]byte {
	var directOps [][]byte
	if r.endorsement != nil && r.state.owesEndorsement(self) {
		directOps = append(directOps, r.endorsement)
	}
	if signatures := r.signer.get(r.certificateTasks()); len(signatures) > 0 {
		directOps = append(directOps, encode(&certificate{r.state.numCertified(), signatures[0]}))
	}
	return directOps
}
