package federation

import (
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/frostfed/frostfed/internal/legacy/epoch"
	"github.com/frostfed/frostfed/internal/legacy/membership"
	"github.com/frostfed/frostfed/protocols"
)

// A member that was away while an epoch ended hears from the others how it came about,
// as long as they have its log: for Terms.MinEpoch blocks. A member that comes back later follows the proofs
// that members publish. The driver gets and verifies them, and LeapTo goes on from there:
// as a member, if this one still is one, with the key that it helped to make before it
// went; else as an outsider. So does a founder whose database is from before the founding, and an applicant that was
// admitted while it was away.

// Errors of LeapTo.
var (
	ErrNotBehind  = errors.New("this member knows the current epoch, or may still hear of it")
	ErrRolledBack = errors.New("these proofs end before what this member knows already")
	ErrOtherPast  = errors.New("these proofs contradict what this member knows")
)

// Behind reports whether the epoch that this member or applicant knows ended so long ago that the others
// have forgotten how.
func (c *Core) Behind() bool {
	b := c.bonded
	switch {
	case b == nil || c.acting.state == nil:
		return false
	case b.applies():
		return b.applicant.lost
	case b.machine == nil || !b.astray || b.machine.Knows(c.acting.number+1):
		return false
	}
	forgotten := c.terms().Final
	if l := c.acting.log; l != nil && l.broken == nil {
		forgotten = c.terms().MinEpoch // from the others' log it may also get its share of the next key
	}
	thread, ok := c.tip().Output(c.acting.state.ThreadOutPoint())
	return ok && c.confirmations(thread.SpentAt) >= int(forgotten)
}

// Founding reports whether this member is a founder that knows no epoch yet. Others may have made several since: then their
// proofs say so, and LeapTo goes on from there.
func (c *Core) Founding() bool {
	return c.bonded != nil && c.bonded.founding != nil && c.bonded.machine == nil
}

// LeapTo goes on with the last final one of all epochs, from the founding, that epoch.Verify found
// to follow each other, and whose last has no successor in the chain. A reorganisation may undo the last one; the others tell
// how it began while that is so.
func (c *Core) LeapTo(now protocols.Time, epochs []epoch.Confirmed) (out Effects, _ error) {
	b, founder := c.bonded, c.Founding()
	epochs = c.terms().Lasting(epochs, c.height())
	switch {
	case founder && len(epochs) > 1:
	case !c.Behind():
		return out, ErrNotBehind // while the first epoch is the only one, the other founders repeat what they said
	default:
		known := c.acting.state
		if len(epochs) <= int(known.Number)+1 {
			return out, fmt.Errorf("%w: at epoch %d of %d and more", ErrRolledBack, len(epochs)-1, known.Number+1)
		}
		if past := &epochs[known.Number]; past.Number != known.Number || past.TxID != known.TxID || past.Hash() != known.Hash() {
			return out, fmt.Errorf("%w: epoch %d is another one", ErrOtherPast, known.Number)
		}
		if b.applies() && !slices.ContainsFunc(epochs[known.Number+1:], func(e epoch.Confirmed) bool { return e.MemberByPeer(string(c.cfg.Self)) >= 0 }) {
			b.applicant.lost = false
			out.Out = append(out.Out, PassedOver{Epoch: known.Number + 1})
			return out, nil
		}
	}
	last := &epochs[len(epochs)-1]
	if c.height() < last.Height {
		return out, ErrNoTip // it reads the chain still
	}
	state := last.State
	before, begins := slices.Clone(b.eras), b.machine == nil
	var fx memberEffects
	var err error
	if begins {
		b.machine, fx, err = membership.New(b.memberConfig(), &state)
	} else {
		fx, err = b.machine.Leap(&state)
	}
	if err != nil {
		return out, err
	}
	if len(epochs) > 1 {
		before := &epochs[len(epochs)-2]
		b.keepPoolAddress(&out, before.Epoch, before.Height)
	}
	b.watchEarlier(&out, epochs[:len(epochs)-1])
	b.alive, b.astray, b.since = false, false, last.Height
	e := b.enter(now, &out, &state)
	if begins {
		b.applicant = nil
		k := b.keyMade(state.Key)
		for _, o := range before {
			if k == nil || k.signer != o { // later the machine says what is to be erased
				b.eraseHost(&out, o)
				b.close(now, &out, o)
			}
		}
	}
	b.fromMembership(&out, fx)
	if e.log != nil {
		e.log.hear(now, &out) // the machine begins anew, and this log may have no more entries
	}
	c.look()
	c.run(now, &out)
	return out, nil
}

// leaveBehind erases what is left of epochs that the machine of membership no longer
// knows since it leapt.
func (b *bonded) leaveBehind(now protocols.Time, out *Effects) {
	var old []uint32
	for _, e := range b.eras {
		if e.state != nil && e.index >= 0 && e.number < b.acting.number {
			old = append(old, e.number)
		}
	}
	old = slices.AppendSeq(old, maps.Keys(b.erasing))
	slices.Sort(old)
	for _, number := range slices.Compact(old) {
		if !b.machine.Knows(number) {
			b.eraseShares(now, out, number)
		}
	}
}
