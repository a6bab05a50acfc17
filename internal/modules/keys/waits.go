package keys

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/frostfed/frostfed/internal/base/xslices"
	"github.com/frostfed/frostfed/protocols/module"
)

// Wait reasons reported by this module.
const (
	WaitGeneration = "key_generation"   // participants need to broadcast; one that misbehaved stays listed
	WaitEchoes     = "echoes"           // broadcasts are missing echoes that the listed restored members can't send
	WaitDealings   = "dealings"         // members need to deal their shares
	WaitTranscript = "transcript"       // members need to combine the dealings
	WaitAcks       = "acknowledgements" // participants need to check their new shares
	WaitKeyProof   = "key_proof"        // the committee needs to sign with a new key
	WaitQueued     = "key_queued"       // another ceremony has to finish first
	WaitFailed     = "keys_failed"      // a local error prevents this node from participating
)

// Waits returns what the running ceremony, the queued keys and the unproven keys are waiting for.
func (r *Reactor) Waits(local module.Local) []module.Wait {
	var waits []module.Wait
	if err := r.failure(); err != nil {
		until := fmt.Sprintf("the operator restarts or replaces this node, which failed: %v", err)
		waits = append(waits, module.Wait{Reason: WaitFailed, Until: until, Members: []module.MemberID{local.Self()}})
	}

	progress, hasProgress := r.Progress(local)
	for _, wait := range r.ceremonyWaits(local.Committee()) {
		if hasProgress && !progress.AwaitsChange {
			wait.Until += r.state.describeProgress(progress)
		}
		waits = append(waits, wait)
	}

	if g := r.currentGeneration(); g != nil {
		if senders, restored := g.blockedByRestored(local.Committee()); len(senders) > 0 {
			until := "enough non-restored members echo the key generation messages, or a rotation restarts it"
			if progress.CanSkip() {
				until = "enough non-restored members echo the key generation messages, or it restarts on its own"
			}
			waits = append(waits, module.Wait{Reason: WaitEchoes, Until: until, Members: restored})
		}
	}

	for _, request := range r.state.queue {
		if c := r.state.running; c == nil || c.request != request {
			waits = append(waits, queuedWait(request.Name, progress))
		}
	}
	for _, key := range r.state.keys {
		if !key.Usable {
			until := "the committee signs a test message with " + describeNewKey(key.Name)
			waits = append(waits, module.Wait{Reason: WaitKeyProof, Until: until})
		}
	}
	return waits
}

// queuedWait returns the wait reason for a key whose ceremony hasn't started. next is the first queued key's progress.
func queuedWait(name string, next Progress) module.Wait {
	if !next.AwaitsChange {
		return module.Wait{Reason: WaitQueued, Until: fmt.Sprintf("the ceremonies queued ahead of key %q finish", name)}
	}

	until := fmt.Sprintf("the membership change or rotation ahead of key %q finishes", name)
	if next.IsBlocked() {
		until += "; it can't skip anyone, so the operators must bring back or replace these nodes"
	}
	return module.Wait{Reason: WaitQueued, Until: until, Members: next.Missing}
}

// describeNewKey names a key for use in a wait reason. Every committee generates a treasury key, even in a federation
// without funds, where a name like "treasury/1" would mean nothing to the operator.
func describeNewKey(name string) string {
	if number, ok := strings.CutPrefix(name, TreasuryPrefix); ok {
		return "the key for committee " + number
	}
	return fmt.Sprintf("the key %q", name)
}

// AwaitedNodes returns the nodes that the running ceremony is waiting to hear from, as far as this node can tell, in
// ascending order. A node is listed from the time it has all the inputs for its next step until it sends a valid
// message (spec membership-3).
func (r *Reactor) AwaitedNodes() []module.MemberID {
	role := r.currentRole()
	if role == nil {
		return nil
	}
	var awaited []module.MemberID
	for _, wait := range r.ceremonyWaits(role.committee) {
		awaited = append(awaited, wait.Members...)
	}
	slices.Sort(awaited)
	return slices.Compact(awaited)
}

// ceremonyWaits returns a wait reason for key generation and one for each session, unless they're complete.
func (r *Reactor) ceremonyWaits(committee module.Committee) []module.Wait {
	c := r.state.running
	if c == nil {
		return nil
	}

	var waits []module.Wait
	if c.record == noBlob {
		until := fmt.Sprintf("all participants generate %s in ceremony %d", describeNewKey(c.request.Name), c.number)
		wait := module.Wait{Reason: WaitGeneration, Until: until}
		if c.isReconfiguration() {
			wait.Until += ", or the operators replace or remove the ones blocking it"
		}
		if g := r.currentGeneration(); g != nil {
			excused, _ := g.blockedByRestored(committee)
			isExcused := func(id module.MemberID) bool { return slices.Contains(excused, id) }
			wait.Members = slices.DeleteFunc(g.machine.Waiting(), isExcused)
		}
		waits = append(waits, wait)
	}

	for i, s := range c.sessions {
		if !s.isComplete() {
			wait := r.state.sessionWait(committee, s)
			if dealers := r.unprovenDealers(committee, i); len(dealers) > 0 {
				const until = "all dealers provide valid proofs"
				wait = module.Wait{Reason: WaitDealings, Until: until, Members: dealers}
			}
			if c.isReconfiguration() {
				wait.Until += fmt.Sprintf(" in session %d of ceremony %d", i, c.number)
			} else {
				wait.Until += fmt.Sprintf(" for %s in ceremony %d", describeNewKey(c.request.Name), c.number)
			}
			waits = append(waits, wait)
		}
	}
	return waits
}

// unprovenDealers returns the members whose dealing in a session has an invalid proof for the skipped members. They
// still owe a step (spec keys-13).
func (r *Reactor) unprovenDealers(committee module.Committee, session int) []module.MemberID {
	role := r.currentRole()
	if role == nil || session >= len(role.parts) {
		return nil
	}
	response, _ := role.parts[session].response.get()
	return xslices.Map(response.unproven, func(i int) module.MemberID { return r.state.dealers(committee)[i] })
}

// MissingDealings describes the dealings that a reconfiguration still needs. It's only used in the status.
type MissingDealings struct {
	Count   int
	Dealers []module.MemberID // members that haven't dealt yet and are allowed to (spec keys-4)
}

// IsImpossible reports whether so many dealers were convicted that the reconfiguration can never finish.
func (d MissingDealings) IsImpossible() bool { return len(d.Dealers) < d.Count }

// IsPossibleWithout reports whether the dealings could all come from dealers other than the given members.
func (d MissingDealings) IsPossibleWithout(members []module.MemberID) bool {
	isOther := func(id module.MemberID) bool { return !slices.Contains(members, id) }
	return xslices.Count(d.Dealers, isOther) >= d.Count
}

// MissingDealings describes the session that's hardest to supply with dealings. Count is 0 if there's no
// reconfiguration, or if every session has enough.
func (m *Module) MissingDealings(committee module.Committee) MissingDealings {
	if m.running == nil || !m.running.isReconfiguration() {
		return MissingDealings{}
	}
	waiting := slices.DeleteFunc(slices.Clone(m.running.sessions), func(s *session) bool { return !s.needsDealings() })
	if len(waiting) == 0 {
		return MissingDealings{}
	}

	// The threshold comes first, because it determines how many dealers a session can do without.
	s := slices.MaxFunc(waiting, func(a, b *session) int {
		return cmp.Or(cmp.Compare(a.threshold, b.threshold), cmp.Compare(len(b.dealings), len(a.dealings)))
	})
	return MissingDealings{Count: s.threshold - len(s.dealings), Dealers: m.awaitedDealers(committee, s)}
}

// ConvictedDealers returns the members that can't deal again until the next handover (spec keys-4).
func (m *Module) ConvictedDealers() []module.MemberID { return slices.Clone(m.convicted) }

// awaitedDealers returns the members that owe a session a dealing.
func (m *Module) awaitedDealers(committee module.Committee, s *session) []module.MemberID {
	return slices.DeleteFunc(m.dealers(committee), func(id module.MemberID) bool {
		return !m.owesDealing(committee, s, id)
	})
}

// sessionWait returns what an incomplete session is waiting for.
func (m *Module) sessionWait(committee module.Committee, s *session) module.Wait {
	switch {
	case s.needsDealings():
		until := fmt.Sprintf("%d members deal their shares", s.threshold)
		return module.Wait{Reason: WaitDealings, Until: until, Members: m.awaitedDealers(committee, s)}
	case s.transcript == noBlob:
		until := fmt.Sprintf("%d members vote for the transcript", committee.Threshold())
		return module.Wait{Reason: WaitTranscript, Until: until}
	}

	wait := module.Wait{Reason: WaitAcks, Until: "all participants acknowledge their shares"}
	for receiver, participant := range m.running.participants {
		if !s.hasAck(receiver) && !m.running.skips(participant.ID) {
			wait.Members = append(wait.Members, participant.ID)
		}
	}
	return wait
}

// failure returns a local error that prevents this node from computing its shares or participating, or nil.
func (r *Reactor) failure() error {
	for _, key := range r.state.keys {
		if err := r.shareSets[key.Record].failure(); err != nil {
			return fmt.Errorf("compute share of key %q: %w", key.Name, err)
		}
	}

	role := r.currentRole()
	if role == nil {
		return nil
	}
	var err error
	if g := r.currentGeneration(); g != nil {
		err = cmp.Or(g.err, g.machine.Err())
	}
	for _, p := range role.parts {
		err = cmp.Or(err, p.dealing.failure(), p.response.failure())
	}
	return cmp.Or(role.err, err)
}
