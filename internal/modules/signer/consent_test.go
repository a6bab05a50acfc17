package signer

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/frostfed/frostfed/internal/base/codec"
	"github.com/frostfed/frostfed/internal/base/xslices"
	"github.com/frostfed/frostfed/internal/testutil/consent"
	"github.com/frostfed/frostfed/internal/testutil/level"
	"github.com/frostfed/frostfed/protocols"
	"github.com/frostfed/frostfed/protocols/module"
)

// A walk is a random sequence of actions by one member's operator, validator and clock, and by a faulty proposer.
type walk struct {
	*node
	rng    *rand.Rand
	model  consent.Model
	faulty module.MemberID
	serial uint64    // serial number of the last pause or resume order
	known  []Request // all requests so far
	trace  []string
}

// walkSteps repeats the steps that have to be frequent for anything to get signed.
var walkSteps = strings.Fields(`ask ask resend resend end open open-approved approve approve approve validate validate
	validate reject reject-one override override cancel cancel pause resume resume resume revoke restore restart wait
	reject-undecoded abandon`)

func modeled(r Request) consent.Request {
	return consent.Request{ID: r.ID.String(), Content: string(r.Payload.Data), Deadline: r.Deadline}
}

func everyApproval(consent.Approval) bool { return true }

// newWalk gives n an empty disk. It has a validator for every third seed.
func newWalk(n *node, seed uint64) *walk {
	w := &walk{node: n, rng: rand.New(rand.NewPCG(seed, 0)), faulty: n.cluster.nodes[1].id}
	clear(n.disk)
	n.disconnect()
	n.cfg.HasValidator = seed%3 == 0
	n.validator = hang
	n.cfg.PauseOf = func(module.MemberID) (string, bool) { return "", w.model.IsPaused() }
	n.cfg.PauseSerial = func() uint64 { return w.serial }
	w.trace = []string{fmt.Sprint("seed ", seed)}
	w.step("restart", Request{})
	w.step("ask", Request{})
	return w
}

func (w *walk) fatalf(format string, args ...any) {
	w.cluster.Fatalf("%s, after:\n%s", fmt.Sprintf(format, args...), strings.Join(w.trace, "\n"))
}

func (w *walk) tell(m message) {
	w.apply(w.reactor.Handle(w, module.Message{From: w.faulty, Body: codec.Write(m.layout)}))
}

func (w *walk) operatorSays(r Request, p AnswerParams) bool {
	fx, err := w.reactor.Answer(w, r.ID, p)
	w.apply(fx)
	return err == nil
}

// step takes a step, which may involve request r, and updates the model if it succeeds.
func (w *walk) step(name string, r Request) {
	w.trace = append(w.trace, fmt.Sprintf("%s %.4s/%.1x", name, r.ID, r.Payload.Data))
	p := hashRequest(fmt.Sprint(w.rng.IntN(2)))
	p.Deadline = w.Date() + int64(1+w.rng.IntN(5))*minute
	credential := fmt.Sprint(w.rng.IntN(2))
	m := modeled(r)

	switch name {
	case "ask":
		r = Request{
			Proposer:  w.faulty,
			Key:       p.Key,
			PublicKey: w.keys[p.Key].Public,
			Payload:   p.Payload,
			Deadline:  p.Deadline,
			serial:    uint64(len(w.known)),
		}
		r.ID = r.hash(w.committee.Federation)
		w.known = append(w.known, r)
		fallthrough
	case "resend":
		if r.Proposer == w.faulty {
			w.tell(message{typ: msgRequest, request: r})
		}
	case "end":
		if w.reactor.byID[r.ID] != nil && r.Proposer == w.faulty {
			w.model.End(m)
		}
		w.tell(message{typ: msgEnd, id: r.ID})
	case "open", "open-approved":
		p.Approve = name == "open-approved" && !w.cfg.HasValidator
		p.Credential = credential
		if s, fx, err := w.reactor.Request(w, p); err == nil {
			w.known = append(w.known, s.Request)
			w.apply(fx)
			if p.Approve {
				w.model.Approve(consent.Approval{Request: modeled(s.Request), Credential: credential})
			}
		}
	case "approve":
		if w.operatorSays(r, AnswerParams{Verdict: Verdict{Vote: Approve}, Credential: credential}) {
			w.model.Approve(consent.Approval{Request: m, Credential: credential})
		}
	case "override":
		if w.operatorSays(r, AnswerParams{Verdict: Verdict{Vote: Approve}, Override: true}) {
			w.model.Override(m)
		}
	case "validate":
		w.validate()
	case "restart":
		w.reactor = NewReactor(w.cfg)
		w.asked = nil
		w.canceled = nil
		if err := w.reactor.Start(w.disk.Records()); err != nil {
			w.fatalf("Start: %v", err)
		}
		w.model.TakeBack(func(consent.Approval) bool { return w.cfg.HasValidator })
	case "wait":
		w.cluster.now += minute
	default:
		w.revokeAnswers(name, r, credential)
	}
	w.model.TakeBack(func(a consent.Approval) bool { return a.Deadline <= w.Date() })
}

// revokeAnswers takes one of the steps that can end approvals.
func (w *walk) revokeAnswers(name string, r Request, credential string) {
	m := modeled(r)
	switch name {
	case "reject":
		w.reject(r)
	case "reject-undecoded": // a sequence that rarely comes up by chance
		for _, step := range []string{"restart", "resend", "reject", "end"} {
			w.step(step, r)
		}
	case "reject-one":
		if w.operatorSays(r, AnswerParams{Verdict: Verdict{Vote: Refuse}, OnlyThis: true}) {
			w.model.End(m)
		}
	case "cancel":
		_, fx, err := w.reactor.CancelAndRevoke(w, r.ID)
		w.apply(fx)
		if (err == nil) != (r.Proposer == w.id) {
			w.fatalf("Cancel of a request of %s: %v", r.Proposer, err)
		} else if err == nil {
			w.model.Cancel(m)
		}
	case "abandon":
		_, fx, err := w.reactor.Cancel(w, r.ID)
		w.apply(fx)
		if err == nil {
			w.model.End(m)
		}
	case "pause", "resume":
		if name == "pause" || w.model.IsPaused() {
			w.serial++
			w.model.SetPaused(name == "pause")
			w.canceled = xslices.Map(w.asked, func(v Validate) Ticket { return v.Ticket })
		}
	case "revoke":
		w.apply(w.reactor.Revoke(credential))
		w.model.TakeBack(func(a consent.Approval) bool { return a.Credential == credential })
	case "restore":
		w.step("restart", r)
		w.apply(w.reactor.RevokeAll())
		w.model.TakeBack(everyApproval)
	}
}

func (w *walk) reject(r Request) {
	m := modeled(r)
	isListed := slices.Contains(w.model.IDs(), m.ID)
	before, _ := w.reactor.Get(w, r.ID)

	ok := w.operatorSays(r, AnswerParams{Verdict: Verdict{Vote: Refuse}})
	switch {
	case !ok && (isListed || before.Decoded != nil):
		w.fatalf("the rejection failed")
	case isListed || before.Digest != module.Hash{}:
		w.model.Reject(m)
	case ok:
		// The member may not know the content, in which case it also ends the key's other approvals.
		w.model.Cancel(m)
		w.acceptLosses()
	}
}

// acceptLosses removes approvals from the model if the member no longer lists them.
func (w *walk) acceptLosses() {
	listed := w.listed()
	w.model.TakeBack(func(a consent.Approval) bool { return !slices.Contains(listed, a.ID) })
}

// validate approves all running validations, including interrupted ones.
func (w *walk) validate() {
	for _, v := range w.asked {
		w.apply(w.reactor.Verdict(w, v.Ticket, Verdict{Vote: Approve}))
		if w.cfg.HasValidator && !slices.Contains(w.canceled, v.Ticket) {
			w.model.Approve(consent.Approval{Request: modeled(v.Request)})
		}
	}
	w.asked = nil
}

func (w *walk) advance() {
	w.trace = append(w.trace, "  advance")
	fx, _, _ := w.reactor.Advance(w)
	// If a rejected request hadn't been decoded yet, the rejection takes effect now.
	w.apply(fx)
	if slices.ContainsFunc(fx.Persist, func(r protocols.Record) bool {
		return strings.HasPrefix(r.Key, lazyPrefix+"n/")
	}) {
		w.acceptLosses()
	}
}

func (w *walk) listed() (ids []string) {
	for _, a := range w.reactor.Approvals() {
		if a.Deadline > w.Date() {
			ids = append(ids, a.Request.String())
		}
	}
	slices.Sort(ids)
	return slices.Compact(ids)
}

// check compares the member with the model and returns its number of signing tasks. Once it has settled, the member
// must also sign everything it's allowed to.
func (w *walk) check(hasSettled bool) int {
	tasks := w.reactor.Signing(w)
	for _, r := range w.known {
		signs := slices.ContainsFunc(tasks, func(task module.SigningTask) bool { return task.ID == r.ID })
		s, _ := w.reactor.Get(w, r.ID)
		may := w.model.Allows(modeled(r)) && w.Date() < r.Deadline && s.Decoded != nil
		if signs && !may {
			w.fatalf("the member is signing %.4s, want it not to", r.ID)
		}
		if hasSettled && may && !signs {
			w.fatalf("the member isn't signing %.4s, want it to", r.ID)
		}
	}
	if got, want := w.listed(), w.model.IDs(); !slices.Equal(got, want) {
		w.fatalf("the member lists the approvals %.4s, want %.4s", got, want)
	}
	return len(tasks)
}

// TestAMemberSignsAndListsExactlyWhatHasConsent checks rules signer-17, signer-18, signer-20 and signer-21 against a
// model.
func TestAMemberSignsAndListsExactlyWhatHasConsent(t *testing.T) {
	n := newCluster(t, 4, 4).nodes[0]
	walks := level.Pick(200, 1000, 10_000)
	tasks := 0
	for seed := range level.Seeds(walks) {
		w := newWalk(n, seed)
		isBehind := false
		for range 60 {
			recent := w.known[max(0, len(w.known)-3):]
			w.step(walkSteps[w.rng.IntN(len(walkSteps))], recent[w.rng.IntN(len(recent))])
			w.check(false)
			// A member that is behind in the log does not advance.
			isBehind = isBehind != (w.rng.IntN(6) == 0)
			if !isBehind {
				w.advance()
				tasks += w.check(false)
			}
		}

		w.advance()
		w.step("validate", Request{})
		w.check(true)
	}
	if tasks < walks {
		t.Errorf("%d walks only produced %d signing tasks", walks, tasks)
	}
}
