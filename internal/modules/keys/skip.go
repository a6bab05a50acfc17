package keys

import (
	"maps"
	"slices"

	"github.com/frostfed/frostfed/crypto/reshare"
	"github.com/frostfed/frostfed/internal/base/codec"
	"github.com/frostfed/frostfed/protocols"
	"github.com/frostfed/frostfed/protocols/frost/dkg"
	"github.com/frostfed/frostfed/protocols/module"
)

// This file lets the committee create an application key without some of its members (spec keys-12). The others
// generate the key and then reshare it to the whole committee (spec keys-13). A skipped member still gets its share and
// no threshold changes, so skipping the wrong member only costs time.

// SkipAfter is how long a member can owe a step before the others vote to skip it. Each restart of a key adds this much
// again, because members that are merely slow could otherwise take turns being skipped forever.
const SkipAfter protocols.Time = 60 * 1000

// maxSkipped returns how many of n members a ceremony can skip. The second limit only matters above 20 members. It
// keeps a record under 200 KiB, so that the records of 128 keys fit in the recovery file.
func maxSkipped(n int) int { return min(n-protocols.Threshold(n), reshare.MaxMembers/n) }

// present returns the participants that aren't skipped.
func (c *ceremony) present() []dkg.Member {
	return slices.DeleteFunc(slices.Clone(c.participants), func(p dkg.Member) bool { return c.skips(p.ID) })
}

func (c *ceremony) skips(id module.MemberID) bool { return slices.Contains(c.skipped, id) }

// skippedIndices returns the skipped participants' indices in ascending order.
func (c *ceremony) skippedIndices() []int {
	var indices []int
	for j, p := range c.participants {
		if c.skips(p.ID) {
			indices = append(indices, j)
		}
	}
	return indices
}

// checkSkip returns nil if the running ceremony can restart without the members in o.
func (m *Module) checkSkip(o skipObservation) error {
	c := m.running
	if c == nil || c.number != o.ceremony {
		return ErrStale
	}

	// A member that missed a handover would keep voting in its old committee, which could then fork (spec keys-12).
	if c.isReconfiguration() {
		return ErrMalformed
	}
	if maxSkipped(len(c.participants)) == 0 || len(o.members) == 0 {
		return ErrMalformed
	}

	for i, id := range o.members {
		isPresent := c.indexOf(id) >= 0 && !c.skips(id)
		isInOrder := i == 0 || o.members[i-1] < id
		if !isPresent || !isInOrder {
			return ErrMalformed
		}
	}
	return nil
}

func (m *Module) decideSkip(env module.Env, o skipObservation) error {
	if err := m.checkSkip(o); err != nil {
		return err
	}
	m.skip(env, o.members...)
	return nil
}

// skip restarts an application key's ceremony without the given members. If that makes too many, all but the last take
// part again. Otherwise, members that have since returned could leave no room for a faulty one. Don't keep more: while
// two honest members are skipped, faulty ones can make another one late, and repeat that forever (spec keys-12).
func (m *Module) skip(env module.Env, members ...module.MemberID) {
	c := m.running
	skipped := slices.Concat(c.skipped, members)
	if len(skipped) > maxSkipped(len(c.participants)) {
		skipped = skipped[len(skipped)-1:]
	}

	next := &ceremony{request: c.request, skipped: skipped, restarts: c.restarts + 1}
	m.start(env, next, c.participantIDs())
}

// skipDelay returns how long a member can owe a step of the running ceremony before it's late.
func (r *Reactor) skipDelay(id module.MemberID) protocols.Time {
	return r.cfg.SkipAfter(id) * protocols.Time(r.state.running.restarts+1)
}

// watchSteps tracks how long each member has owed a step of an application key, and returns the next deadline.
func (r *Reactor) watchSteps(now protocols.Time) protocols.Time {
	c := r.state.running
	if c.isReconfiguration() {
		return protocols.Never
	}

	// A restored member's missing echoes don't excuse anyone here, because faulty members could claim that for each
	// other. Restarting the ceremony also lets a restored member echo again.
	owing := r.AwaitedNodes()
	if g := r.currentGeneration(); g != nil {
		owing = slices.Sorted(slices.Values(g.machine.Waiting()))
	}
	hasStepped := func(id module.MemberID, _ protocols.Time) bool { return !slices.Contains(owing, id) }
	maps.DeleteFunc(r.role.skipAt, hasStepped)

	var late []module.MemberID
	deadline := protocols.Never
	for _, id := range owing {
		if _, ok := r.role.skipAt[id]; !ok {
			r.role.skipAt[id] = now + r.skipDelay(id)
		}
		if at := r.role.skipAt[id]; at > now {
			deadline = min(deadline, at)
		} else {
			late = append(late, id)
		}
	}
	r.changed = r.changed || !slices.Equal(late, r.role.late)
	r.role.late = late
	return deadline
}

// skipVotes returns this member's vote to skip the late members, if there are any. A member that is late itself votes
// like the others, because their lists must match.
func (r *Reactor) skipVotes(role *role) [][]byte {
	o := skipObservation{ceremony: role.ceremony, members: role.late}
	if r.state.checkSkip(o) != nil {
		return nil
	}
	return [][]byte{codec.Write(o.layout)}
}

// SkippedMembers returns the members that were skipped when a live key was created. The result is empty once a handover
// has replaced the key's record.
func SkippedMembers(view module.View, key Key) ([]module.MemberID, error) {
	committee := view.Committee()
	if key.Committee != committee.Number {
		return nil, nil
	}

	// Before its first handover, a key only has a resharing record if members were skipped (spec keys-13).
	r, err := loadRecord(view, key.Record)
	if err != nil || r.generation != nil {
		return nil, err
	}
	transcript, err := reshare.OpenRecord(r.data)
	if err != nil {
		return nil, err
	}

	var skipped []module.MemberID
	for _, i := range transcript.Absent() {
		skipped = append(skipped, committee.Members[i])
	}
	return skipped, nil
}
