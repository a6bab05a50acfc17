package signer

import (
	"slices"
	"testing"

	"github.com/frostfed/frostfed/protocols/module"
)

// A stageWorld is one member's review of another member's request.
type stageWorld struct {
	*cluster
	reviewer, proposer *node
	id                 module.Hash
	pauses             uint64
}

// A stageStep is something that happens to a request, and the stage that it leads to.
type stageStep struct {
	do   func(*stageWorld)
	want stage
}

func (w *stageWorld) request() {
	w.id = w.proposer.propose(order("7", "ours"))
	w.run(hop)
}

func (w *stageWorld) requestUnknownKey() {
	delete(w.reviewer.keys, "app")
	w.request()
}

func (w *stageWorld) requestUnprotectedKey() {
	w.reviewer.keys = testKeys()
	w.request()
}

func (w *stageWorld) learnKey() {
	w.reviewer.keys["app"] = w.proposer.keys["app"]
	w.reviewer.settle()
}

func (w *stageWorld) removeValidator() {
	w.reviewer.cfg.HasValidator = false
	w.reviewer.restart()
	w.request()
}

func (w *stageWorld) isPaused() bool { return w.pauses%2 == 1 }

func (w *stageWorld) pause() {
	w.pauses++
	w.reviewer.settle()
}

func (w *stageWorld) resume()       { w.pause() }
func (w *stageWorld) waitForRetry() { w.run(firstRetry) }
func (w *stageWorld) approve()      { w.reviewer.answer(w.id, Approve, nil) }
func (w *stageWorld) refuse()       { w.reviewer.answer(w.id, Refuse, nil) }

func (w *stageWorld) override() {
	w.reviewer.give(w.id, AnswerParams{Verdict: Verdict{Vote: Approve}, Override: true}, nil)
}

func (w *stageWorld) sign() {
	w.reviewer.do(w.reviewer.reactor.Signed(w.reviewer, w.id, [][]byte{{1}}))
}

// bindTo returns a step in which only the reviewer sees the log bind the reference to a payload.
func bindTo(text string) func(*stageWorld) {
	return func(w *stageWorld) {
		other := newProtectedCluster(w.TB, 4)
		other.nodes[0].propose(order("7", text))
		other.run(second)
		w.decide(other.nodes[0].motion(), w.reviewer)
	}
}

func validatorAnswers(vote Vote) func(*stageWorld) {
	return func(w *stageWorld) {
		n := w.reviewer
		n.do(n.reactor.Verdict(n, n.hanging[len(n.hanging)-1], Verdict{Vote: vote}))
	}
}

// TestStageTransitions checks the table in the package comment, and that the request's wait matches its stage.
func TestStageTransitions(t *testing.T) {
	type world = stageWorld
	decoding := []stageStep{{(*world).requestUnknownKey, stageDecoding}}
	validating := []stageStep{{(*world).request, stageValidating}}
	asked := []stageStep{{(*world).removeValidator, stageAsked}}
	approved := append(slices.Clone(validating), stageStep{validatorAnswers(Approve), stageApproved})
	refused := append(slices.Clone(validating), stageStep{validatorAnswers(Refuse), stageRefused})
	retrying := append(slices.Clone(validating), stageStep{validatorAnswers(RetryLater), stageRetrying})
	tests := map[string]struct{ before, steps []stageStep }{
		"late key": {decoding, []stageStep{{(*world).learnKey, stageValidating}}},
		"invalid":  {nil, []stageStep{{(*world).requestUnprotectedKey, stageRefused}}},
		"retry":    {retrying, []stageStep{{(*world).waitForRetry, stageValidating}}},
		"signed":   {approved, []stageStep{{bindTo("ours"), stageApproved}, {(*world).sign, stageSigned}}},
		"paused":   {approved, []stageStep{{(*world).pause, stageQueued}, {(*world).resume, stageValidating}}},

		"operator approves":  {asked, []stageStep{{(*world).approve, stageValidating}}},
		"operator overrides": {asked, []stageStep{{(*world).refuse, stageRefused}, {(*world).override, stageAsked}}},
		"operator refuses":   {approved, []stageStep{{(*world).refuse, stageRefused}, {bindTo("ours"), stageRefused}}},
		"operator pauses": {asked, []stageStep{
			{(*world).approve, stageValidating},
			{validatorAnswers(Approve), stageApproved},
			{(*world).pause, stageAsked},
			{(*world).resume, stageAsked},
		}},

		"bound while validating": {validating, []stageStep{{bindTo("ours"), stageApproved}}},
		"bound after a refusal":  {refused, []stageStep{{bindTo("ours"), stageApproved}}},
		"lost while validating":  {validating, []stageStep{{bindTo("theirs"), stageLost}}},
		"lost while asked":       {asked, []stageStep{{bindTo("theirs"), stageLost}}},
		"lost while retrying":    {retrying, []stageStep{{bindTo("theirs"), stageLost}}},
		"lost after an approval": {approved, []stageStep{{bindTo("theirs"), stageLost}}},
	}
	waits := map[stage]string{
		stageDecoding:   WaitKeyUnusable,
		stageQueued:     WaitQueue,
		stageAsked:      WaitOperator,
		stageValidating: WaitValidator,
		stageRetrying:   WaitRetry,
		stageApproved:   WaitProposer,
		stageSigned:     WaitProposer,
		stageRefused:    WaitProposer,
		stageLost:       WaitProposer,
	}

	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			c := newProtectedCluster(t, 4)
			setValidators(hang, c.nodes...)
			w := &stageWorld{cluster: c, proposer: c.nodes[0], reviewer: c.nodes[1]}
			n := w.reviewer
			n.cfg.PauseSerial = func() uint64 { return w.pauses }
			n.cfg.PauseOf = func(module.MemberID) (string, bool) { return "", w.isPaused() }
			n.restart()

			for i, step := range slices.Concat(tt.before, tt.steps) {
				step.do(w)
				if got := n.reactor.stage(n.Now(), n.reactor.byID[w.id]); got != step.want {
					t.Fatalf("stage after step %d = %d, want %d", i, got, step.want)
				}
				if w.isPaused() {
					n.wantWait(w.id, WaitPaused)
				} else {
					n.wantWait(w.id, waits[step.want])
				}
			}
		})
	}
}
