package recording

import (
	"bytes"
	"crypto/sha256"
	"fmt"
	"hash"
	"slices"

	"github.com/frostfed/frostfed/protocols/module"
)

// ReloadEvery is how often a replay restores the state from its own snapshot, in entries. That makes the replay notice
// changes to decoding too.
const ReloadEvery = 16

// Replay performs the log's steps on new modules. It returns an error for the first result that differs.
func (l *Log) Replay(modules []module.Module) error {
	p := &player{
		modules: modules,
		blobTag: l.Setup.BlobTag,
		blobs:   make(map[module.Hash][]byte),
		effects: sha256.New(),
	}
	for i := range l.Steps {
		if err := p.play(&l.Steps[i]); err != nil {
			return fmt.Errorf("step %d of %d: %w", i, len(l.Steps), err)
		}
	}
	return nil
}

// A player takes the replica's place, and gives the modules the answers that they got during the recording.
type player struct {
	modules []module.Module
	blobTag string

	committee module.Committee
	blobs     map[module.Hash][]byte
	effects   hash.Hash // see digest

	step   *Step
	opened int // how many of step.Opened have been used

	entries  int
	hasEnded bool // whether EndEntry has been called since the last Compare
}

func (p *player) play(step *Step) error {
	p.step = step
	p.opened = 0
	if step.Committee != nil {
		p.committee = *step.Committee
	}

	switch step.Call {
	case Restore:
		for _, content := range step.Blobs {
			p.putBlob(content)
		}
		return p.restore(step.Snapshots)
	case Compare:
		return p.compare(step.State)
	case EndEntry:
		p.hasEnded = true
	}

	for _, index := range step.Modules {
		m := p.modules[index]
		err := step.perform(m, env{p, m})
		if got := verdictOf(err); got != step.Verdict {
			return fmt.Errorf("module %q %v what it used to have %v (error: %v)", m.Name(), got, step.Verdict, err)
		}
	}
	return nil
}

func (p *player) compare(want []byte) error {
	got := snapshots(p.modules)
	if !bytes.Equal(digest(p.modules, got, p.effects), want) {
		return fmt.Errorf("the state differs after %d matching entries", p.entries)
	}

	// Some tests compare in the middle of an entry, where a snapshot may be incomplete.
	isDue := p.hasEnded && p.entries%ReloadEvery == 0
	p.entries++
	p.hasEnded = false
	if isDue {
		return p.restore(got)
	}
	return nil
}

func (p *player) restore(snapshots [][]byte) error {
	for i, m := range p.modules {
		if err := m.Restore(bytes.Clone(snapshots[i])); err != nil {
			return fmt.Errorf("restore module %q: %w", m.Name(), err)
		}
	}

	for _, m := range p.modules {
		if cache, ok := m.(module.BlobCache); ok {
			if err := cache.Load(env{p, m}); err != nil {
				return fmt.Errorf("load module %q: %w", m.Name(), err)
			}
		}
	}
	return nil
}

func (p *player) putBlob(content []byte) module.Hash {
	var hash module.Hash
	if p.blobTag == "" {
		hash = sha256.Sum256(content)
	} else {
		hash = module.Sum(p.blobTag, content)
	}
	p.blobs[hash] = content
	return hash
}

// An env implements module.Env for one module.
type env struct {
	*player
	owner module.Module
}

func (e env) Committee() module.Committee        { return e.committee }
func (e env) Version() uint32                    { return 1 }
func (e env) Slot() uint64                       { return e.step.Slot }
func (e env) IsOpen(id module.ProposalID) bool   { return slices.Contains(e.step.Open, id) }
func (e env) Emit(module.Event)                  {}
func (e env) PutBlob(content []byte) module.Hash { return e.putBlob(content) }
func (e env) Withdraw(id module.ProposalID)      { addEffect(e.effects, id, nil) }

func (e env) Blob(hash module.Hash) []byte {
	if !slices.Contains(blobsOf(e.owner), hash) {
		return nil
	}
	return e.blobs[hash]
}

// OpenSystemProposal returns 0 for a proposal that the recording doesn't have. The next comparison will then fail.
func (e env) OpenSystemProposal(body []byte) module.ProposalID {
	var id module.ProposalID
	if e.opened < len(e.step.Opened) {
		id = e.step.Opened[e.opened]
		e.opened++
	}
	addEffect(e.effects, id, body)
	return id
}
