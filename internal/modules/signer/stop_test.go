package signer

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/frostfed/frostfed/internal/testutil/level"
	"github.com/frostfed/frostfed/internal/testutil/must"
	"github.com/frostfed/frostfed/protocols"
	"github.com/frostfed/frostfed/protocols/module"
)

type drillCase struct {
	stage                             string // how far the request has progressed by the first step
	isProtected, isByHand, isProposer bool

	// between is what follows each step: "advance", "restart", or "nothing" (as when a member is behind in the log).
	between string
}

// A drill is a request that needs both n and peer because the third member is offline. n's operator stops it.
type drill struct {
	*cluster
	drillCase
	n, peer, proposer *node
	id                module.Hash
	params            RequestParams
	isPaused          bool
	serial            uint64
}

func newDrill(t *testing.T, dc drillCase) *drill {
	d := &drill{drillCase: dc}
	params := hashRequest("a")
	if dc.isProtected {
		d.cluster = newProtectedCluster(t, 3)
		params.Reference = "7"
	} else {
		d.cluster = newCluster(t, 3, 3)
	}

	n := d.nodes[0]
	d.n = n
	d.peer = d.nodes[1]
	d.proposer = d.nodes[1]
	if dc.isProposer {
		d.proposer = n
	}
	d.nodes[2].disconnect()

	n.cfg.HasValidator = !dc.isByHand
	n.cfg.PauseOf = func(module.MemberID) (string, bool) { return "audit", d.isPaused }
	n.cfg.PauseSerial = func() uint64 { return d.serial }
	n.reactor.cfg = n.cfg
	d.peer.validator = hang
	n.validator = func(v Validate) (Verdict, bool) { return Verdict{Vote: Approve}, v.ByOperator }

	params.IdempotencyKey = "first"
	params.Deadline = startDate + DefaultLifetime
	d.id = d.proposer.propose(params)
	d.params = params
	d.run(2 * hop)

	if dc.stage != "asked" {
		d.consent(nil)
	}

	switch dc.stage {
	case "voting", "voted", "bound":
		d.peer.approve(d.peer.hanging)
		d.run(2 * hop)
		n.proposals = []module.OpenProposal{{Motion: d.proposer.motion()}}
		if dc.stage == "bound" {
			d.decide(n.proposals[0].Motion, n)
		} else if n.reactor.Review(n, n.proposals[0].Motion) == nil && dc.stage == "voted" {
			n.proposals[0].Yes = ids(n)
			n.lastCommand = d.now + 1
		}
	case "signed":
		d.wantSigned("before any stop", true)
	}
	return d
}

func (n *node) approve(tickets []Ticket) {
	for _, ticket := range tickets {
		n.do(n.reactor.Verdict(n, ticket, Verdict{Vote: Approve}))
	}
}

// consent has n's validator or operator approve. want is the error that the operator should get.
func (d *drill) consent(want error) {
	d.n.approve(d.n.hanging)
	if d.isByHand {
		d.n.answer(d.id, Approve, want)
	}
}

// step performs one operator action.
func (d *drill) step(name string) {
	var fx module.Effects
	var err error
	n := d.n
	switch name {
	case "pause", "resume":
		d.isPaused = name == "pause"
		d.serial++
	case "revoke":
		fx = n.reactor.Revoke("token")
	case "reject":
		fx, err = n.reactor.Answer(n, d.id, AnswerParams{Verdict: Verdict{Vote: Refuse}})
	case "cancel":
		_, fx, err = n.reactor.CancelAndRevoke(n, d.id)
	}
	if err != nil && !errors.Is(err, ErrUnknownRequest) {
		d.Fatalf("%s: %v", name, err)
	}

	d.n.apply(fx)
	if len(d.n.reactor.Signing(d.n)) > 0 {
		d.Fatalf("the member is still signing after step %s", name)
	}

	switch d.between {
	case "advance":
		d.n.settle()
	case "restart":
		d.n.restart()
		d.n.lastCommand = protocols.Never
		d.run(2 * hop)
	}
}

// advanceLog applies n's vote or retraction. The peer always votes yes, and nobody withdraws a proposal.
func (d *drill) advanceLog() {
	n := d.n
	if n.proposals == nil && len(d.proposer.reactor.Proposing(d.proposer)) > 0 {
		n.proposals = []module.OpenProposal{{Motion: d.proposer.motion()}}
	}
	n.lastCommand = d.now
	if n.proposals == nil {
		return
	}

	p := &n.proposals[0]
	n.reactor.Desired(n)
	if len(n.reactor.Retractions()) > 0 {
		p.Yes = nil
	}
	for _, each := range d.nodes[:2] {
		if d.stage == "bound" || p.Yes != nil || n.reactor.Review(n, p.Motion) == nil {
			p.Yes = ids(n)
			_ = each.cfg.Module.Decide(nil, p.Motion) // It may have the binding already.
			each.settle()
		}
	}
}

// wantSigned lets the peer and the log do everything they can for the request, and checks the result.
func (d *drill) wantSigned(when string, want bool) {
	d.Helper()
	d.n.settle()
	d.peer.approve(d.peer.hanging)
	d.run(3 * hop)
	d.advanceLog()
	d.run(minute)

	status := must.Get(d.proposer.reactor.Get(d.proposer, d.id))
	_, isBound := d.n.cfg.Module.bindings.get(status.Key, "7")
	if (status.State == Signed) != want || isBound != ((d.isProtected && want) || d.stage == "bound") {
		d.Fatalf("%s: request is %v, bound = %v; want signed = %v", when, status.State, isBound, want)
	}

	reason := verdictOf(status, d.n).Reason
	isExplained := strings.Contains(reason, "audit") || strings.Contains(reason, "refused")
	if d.isPaused && status.State == Open && !isExplained {
		d.Fatalf("%s: the proposer saw reason %q, want the pause or the refusal", when, reason)
	}
}

func (d *drill) check(steps []string) {
	n := d.n
	cursor := new(uint64)
	n.questions(cursor)
	running := n.hanging
	for _, step := range steps {
		d.step(step)
	}

	isRejected := slices.Contains(steps, "reject")
	isCanceled := slices.Contains(steps, "cancel")
	isFinal := isRejected || isCanceled
	if d.stage == "signed" {
		return
	}
	if !isFinal && d.isByHand && d.isPaused {
		yes := AnswerParams{Verdict: Verdict{Vote: Approve}}
		if _, err := n.reactor.Answer(n, d.id, yes); !errors.Is(err, ErrPaused) {
			d.Errorf("an approval during the pause: %v, want %v", err, ErrPaused)
		}
	}

	if d.between != "nothing" {
		d.wantSigned("after the steps", false)
	}

	if d.isPaused {
		d.step("resume")
	}
	if d.between == "restart" {
		running = nil
		*cursor = 0
	}
	n.approve(running)
	d.wantSigned("without new consent", !isFinal && d.stage == "bound")

	switch {
	case isCanceled:
		d.consent(ErrUnknownRequest)
	case isFinal:
		d.consent(ErrAnswered)
	case d.stage != "bound":
		if d.isByHand && len(n.questions(cursor)) != 1 {
			d.Error("a watcher wasn't asked again")
		}
		d.consent(nil)
	}
	d.wantSigned("after new consent", !isFinal)
	if list := n.reactor.Approvals(); len(list) > 0 {
		d.Errorf("approvals %v are still in force", list)
	}

	d.run(DefaultLifetime)
	d.wantSigned("after the deadline", !isFinal)
	if isRejected {
		d.checkRetry()
	}
}

// checkRetry has the proposer retry a rejected request that has ended. Only an override may get it signed.
func (d *drill) checkRetry() {
	rejected := d.id
	d.params.IdempotencyKey = ""
	d.params.Deadline = 0
	d.n.proposals = nil
	d.id = d.proposer.propose(d.params)
	d.run(2 * hop)
	d.consent(ErrAnswered)
	d.wantSigned("after a retry", false)

	d.n.give(rejected, AnswerParams{Verdict: Verdict{Vote: Approve}, Override: true}, nil)
	d.consent(nil)
	d.wantSigned("after an override", true)
}

// orders returns the sequences of steps that apply to a case.
func (dc drillCase) orders() [][]string {
	steps := []string{"pause", "reject"}
	if dc.isProposer {
		steps = append(steps, "cancel")
	}
	if dc.isByHand && dc.stage != "asked" && dc.stage != "bound" && dc.stage != "signed" {
		steps = append(steps, "revoke")
	}
	return sequences(steps...)
}

// sequences returns every ordering of every subset of the steps.
func sequences(steps ...string) (all [][]string) {
	for i, first := range steps {
		all = append(all, []string{first})
		for _, rest := range sequences(slices.Concat(steps[:i], steps[i+1:])...) {
			all = append(all, append([]string{first}, rest...))
		}
	}
	return all
}

// drillCases returns every combination of approval method, role, stage and what follows each step.
func drillCases() []drillCase {
	stages := []drillCase{
		{stage: "signed"},
		{stage: "asked", isProtected: true},
		{stage: "approved", isProtected: true},
		{stage: "voting", isProtected: true},
		{stage: "voted", isProtected: true},
		{stage: "bound", isProtected: true},
		{stage: "signed", isProtected: true},
	}

	var cases []drillCase
	for _, isByHand := range []bool{false, true} {
		for _, isProposer := range []bool{false, true} {
			for _, dc := range stages {
				for _, between := range []string{"advance", "restart", "nothing"} {
					dc.isByHand = isByHand
					dc.isProposer = isProposer
					dc.between = between
					cases = append(cases, dc)
				}
			}
		}
	}
	return cases
}

// TestEveryStopHolds checks rules signer-15, signer-17, signer-18 and signer-20 in the cases that the consent model
// doesn't cover: with a binding, and after signing. Only the long test level runs every combination.
func TestEveryStopHolds(t *testing.T) {
	stride := level.Pick(23, 3, 1)
	cell := 0
	for _, dc := range drillCases() {
		for _, steps := range dc.orders() {
			cell++
			if cell%stride != 0 {
				continue
			}
			t.Run(fmt.Sprintf("%+v%v", dc, steps), func(t *testing.T) { newDrill(t, dc).check(steps) })
		}
	}
}
