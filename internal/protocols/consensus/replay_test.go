package consensus

import (
	"bytes"
	"encoding/json"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"github.com/frostfed/frostfed/internal/base/codec"
	"github.com/frostfed/frostfed/internal/testutil/level"
	"github.com/frostfed/frostfed/internal/testutil/must"
	"github.com/frostfed/frostfed/protocols"
)

const modelFile = "../../../test/model/voting_rules.py"

// TestCodeFollowsTheModel replays random histories through the proved model of rules consensus-1 to consensus-4 and
// consensus-9. A vote that breaks the rules fails the test even if it doesn't lead to a fork.
func TestCodeFollowsTheModel(t *testing.T) {
	level.Need(t, level.CI)
	t.Run("split locks", func(t *testing.T) {
		wantRunsOfTheModel(t, func(seed uint64) (*world, func()) {
			s := newSplitter(t, seed)
			return s.world, s.run
		})
	})
	t.Run("histories", func(t *testing.T) {
		wantRunsOfTheModel(t, func(seed uint64) (*world, func()) {
			w := newHistory(t, seed)
			return w, func() { w.runHistory(new(tally)) }
		})
	})
}

func wantRunsOfTheModel(t *testing.T, prepare func(seed uint64) (w *world, run func())) {
	var traces []*trace
	defer func() { // If a fork ends the test, the replay shows the first wrong step.
		out, err := replay(t, traces...)
		t.Log(out)
		if err != nil {
			t.Error(err)
		}
	}()
	for seed := range level.Seeds(level.Pick(0, 30, 300)) {
		w, run := prepare(seed)
		traces = append(traces, w.trace(seed))
		run()
	}
}

// The replay must not accept everything, and the trace must contain the data that it checks.
func TestReplayRefusesFalsifiedHistories(t *testing.T) {
	level.Need(t, level.CI)
	falsifications := map[string]func(*change){
		"no steps lead to these votes":     func(c *change) { c.Valid = nil },
		"a restart leads to another state": func(c *change) { c.Restart = true },
		"the decision has no certificate": func(c *change) {
			if c.Decision != nil {
				c.Decision[1]++
			}
		},
	}
	for want, falsify := range falsifications {
		w := newWorld(t, 1, 4)
		tr := w.trace(1)
		w.start().decide(1, 100)
		for i := range tr.Changes {
			falsify(&tr.Changes[i])
		}
		if out, err := replay(t, tr); err == nil || !strings.Contains(out, want) {
			t.Errorf("replay = %q, %v; want %q", out, err, want)
		}
	}
}

// replay returns the output of voting_replay.py, and an error unless all traces are runs of the model.
func replay(t *testing.T, traces ...*trace) (string, error) {
	const script = "../../../test/model/voting_replay.py"
	if _, err := exec.LookPath("python3"); err != nil {
		t.Skip("python3 is not installed, so the code is NOT compared with the model")
	}
	for _, path := range []string{script, modelFile} { // The go test cache only tracks files that this process uses.
		if _, err := os.Stat(path); err != nil {
			t.Fatal(err)
		}
	}

	var lines bytes.Buffer
	for _, tr := range traces {
		must.Do(t, json.NewEncoder(&lines).Encode(tr))
	}

	cmd := exec.CommandContext(t.Context(), "python3", "-B", script)
	cmd.Stdin = &lines
	out, err := cmd.CombinedOutput()
	return string(out), err
}

// A trace is a history expressed in the model's terms. Entries are numbered per slot, and -1 means no entry or round.
type trace struct {
	Seed    uint64
	Members int
	Changes []change

	entries map[uint64][]hash // by slot
}

// A change is what one input did to a member.
type change struct {
	Member   int
	Slot     uint64
	Faulty   bool     // from now on; the other fields are then empty
	Restart  bool     // the input was a process start
	Valid    []int    // the entries that the entry source found valid
	Votes    [][3]int // every vote the member signed: kind, round, entry
	Decision *[3]int  // the vote whose certificate led to the decision
	State    [6]int   // afterwards: round, prevote's round, lock's round and entry, prepared round and entry
}

// trace records the history of a world that has not started yet.
func (w *world) trace(seed uint64) *trace {
	tr := &trace{Seed: seed, Members: len(w.nodes), entries: make(map[uint64][]hash)}
	for _, n := range w.nodes {
		if n.byzantine != nil {
			tr.Changes = append(tr.Changes, change{Member: n.i, Faulty: true})
		}
	}

	tracers := make([]*tracer, len(w.nodes))
	restore := w.Restore
	crash := w.Crash
	w.Restore = func(i int, records []protocols.Record) (*Machine, Effects) {
		m, out := restore(i, records)
		tracers[i] = &tracer{node: w.nodes[i], trace: tr, next: change{Restart: true}}
		m.cfg.Entries = tracers[i]
		m.cfg.Sign = tracers[i].sign
		if w.nodes[i].hasLostState {
			tr.Changes = append(tr.Changes, change{Member: i, Faulty: true})
		}
		return m, out
	}

	w.Crash = func(i int, out Effects) int {
		steps := crash(i, out) // With 0 steps nothing is stored or sent, so the input never happened.
		if n := w.nodes[i]; steps != 0 && n.byzantine == nil && !n.hasLostState {
			tracers[i].endInput(out)
		}
		return steps
	}
	return tr
}

func (tr *trace) number(slot uint64, h hash) int {
	if !slices.Contains(tr.entries[slot], h) {
		tr.entries[slot] = append(tr.entries[slot], h)
	}
	return slices.Index(tr.entries[slot], h)
}

// A tracer sits between a machine and its entry source and key, so it sees every vote.
type tracer struct {
	*node
	trace      *trace
	last, next change
}

func (r *tracer) Valid(now protocols.Time, entry []byte) Validity {
	validity := r.node.Valid(now, entry)
	if validity == Yes {
		r.next.Valid = append(r.next.Valid, r.trace.number(r.M.slot, hashEntry(entry)))
	}
	return validity
}

func (r *tracer) sign(preimage []byte) ([SignatureSize]byte, error) {
	var v vote
	voteSize := len(codec.Write(v.signedLayout))
	isVote := codec.Read(preimage[len(preimage)-voteSize:], v.signedLayout)
	if !isVote || v.slot != r.M.slot {
		r.w.Fatalf("%s signs %x, want a vote of its open slot", r.ID, preimage)
	}
	r.next.Votes = append(r.next.Votes, [3]int{int(v.kind), int(v.round), r.trace.number(v.slot, v.hash)})
	return r.config().Sign(preimage)
}

// endInput adds the change to the trace, unless it's invisible to the model.
func (r *tracer) endInput(out Effects) {
	m := r.M
	own := r.M.own()
	c := r.next
	c.Member = r.i
	c.Slot = m.slot
	c.State = [6]int{int(m.round), -1, -1, -1, -1, -1}
	if own.prevote.exists() {
		c.State[1] = int(own.prevote.round)
	}
	if lock := own.precommit; lock.exists() {
		c.State[2] = int(lock.round)
		c.State[3] = r.trace.number(m.slot, lock.hash)
	}
	if x := m.prepared; x != nil {
		c.State[4] = int(x.round)
		c.State[5] = r.trace.number(m.slot, x.hash)
	}
	for _, d := range eventsOf[Decided](out.Out) {
		c.Slot = d.Slot
		c.Decision = &[3]int{int(kindPrecommit), int(m.last.round), r.trace.number(d.Slot, hashEntry(d.Entry))}
	}

	hasActed := c.Restart || c.Decision != nil || len(c.Valid)+len(c.Votes) > 0
	hasMoved := c.Slot != r.last.Slot || c.State != r.last.State
	if hasActed || hasMoved {
		r.trace.Changes = append(r.trace.Changes, c)
	}
	r.last = c
	r.next = change{}
}
