package treasury

import (
	"bytes"
	"errors"
	"fmt"

	"github.com/btcsuite/btcd/chainhash/v2"

	"github.com/frostfed/frostfed/internal/hint"
	"github.com/frostfed/frostfed/internal/legacy/membership"
	"github.com/frostfed/frostfed/protocols"
)

// Errors of Check. An entry that breaks a rule never becomes valid. One that waits may: the
// member lacks a payload, signatures, a key or a block that others have.
var (
	ErrInvalid = errors.New("the entry breaks a rule")
	ErrWaits   = errors.New("this member cannot judge the entry yet")
	// ErrRelease is returned if the members put rules in force that this program does not know.
	ErrRelease = hint.New("the other members use newer rules", "update frostfed")
)

// problem is an error of one of these classes. Its text says what is wrong. It is made when somebody reads it: each look at
// what can be paid finds a reason for every debt that waits.
type problem struct {
	class  error
	format string
	args   []any
}

func (p *problem) Error() string { return fmt.Sprintf(p.format, p.args...) }
func (p *problem) Unwrap() error { return p.class }

func invalid(format string, args ...any) error { return &problem{ErrInvalid, format, args} }
func waits(format string, args ...any) error   { return &problem{ErrWaits, format, args} }

// Fold returns the State after a decided entry. It needs no chain: every member gets the same.
// Errors are ErrEntry, ErrInvalid and ErrRelease; they mean that the entry was decided by
// members that lie, or by other rules.
func (s *State) Fold(raw []byte) (*State, error) {
	e, err := DecodeEntry(raw)
	if err != nil {
		return nil, err
	}
	next := s.clone()
	return next, next.apply(e, nil)
}

// Check is Fold for an entry that is not decided yet: without an error a member that sees v may vote for it. Errors are
// ErrEntry, ErrInvalid and ErrWaits.
func (s *State) Check(raw []byte, v View) (*State, error) {
	e, err := DecodeEntry(raw)
	if err != nil {
		return nil, err
	}
	if e.empty() {
		return nil, invalid("it decides nothing")
	}
	next := s.clone()
	err = next.apply(e, &sight{View: v, s: next, anchor: e.Anchor.Height})
	if errors.Is(err, ErrRelease) {
		err = waits("%v", err) // its leader did nothing wrong
	}
	return next, err
}

// apply folds an entry; with a sight it also compares it with chain and payloads.
func (s *State) apply(e *Entry, v *sight) error {
	if e.Parent != s.sum {
		return invalid("it does not follow the last entry")
	}
	if e.Anchor == (Block{}) && len(e.Facts)+len(e.Ended)+len(e.Signed)+len(e.Attempts)+len(e.Change) > 0 {
		return invalid("it speaks of the chain and names no block")
	}
	// A transition may take the coins of a payment that the same entry would begin.
	if len(e.Change) > 0 && len(e.Attempts) > 0 {
		return invalid("it changes the membership and pays")
	}
	s.position++
	s.clock = max(s.clock, e.Anchor.Height)
	if len(e.Change) > 0 {
		if err := s.resolve(e.Change, v); err != nil {
			return err
		}
	}
	for _, f := range e.Facts {
		if err := s.fact(f, v); err != nil {
			return err
		}
	}
	for _, o := range e.Ended {
		if err := s.end(o, v); err != nil {
			return err
		}
	}
	if err := s.shown(e.Signed, v); err != nil {
		return err
	}
	for _, c := range e.Commands {
		if err := s.command(c, v); err != nil {
			return err
		}
	}
	if s.number > s.rules.Release { // perhaps since one of these commands
		return ErrRelease
	}
	s.expire()
	for _, a := range e.Attempts {
		a.LockTime = e.Anchor.Height
		if err := s.attempt(a, v); err != nil {
			return err
		}
	}
	if s.sum = s.hash(); s.sum != e.State {
		return invalid("it states another result")
	}
	return nil
}

// resolve folds a decision about the membership. It follows from the State before the entry and
// from the chain; members that know less of the chain wait.
func (s *State) resolve(text []byte, v *sight) error {
	if v != nil {
		if own, ok := v.Change(); !ok || !bytes.Equal(own, text) {
			return waits("this member would not change the membership so, as far as it can tell")
		}
	}
	s.hear(membership.Word{Author: membership.All, Text: text})
	return nil
}

func (s *State) fact(f Fact, v *sight) error {
	a := s.Attempt(f.TxID)
	if a == nil {
		return invalid("transaction %v is not live", f.TxID)
	}
	if f.Height == 0 {
		if v != nil && !v.gone(a, Final) {
			return waits("transaction %v may still confirm", f.TxID)
		}
		s.bury(f.TxID)
		return nil
	}
	if v != nil && (v.confirmed(a) != f.Height || v.depth(f.Height) < Final) {
		return waits("transaction %v is not settled at height %d", f.TxID, f.Height)
	}
	s.settle(a, f)
	return nil
}

// shown folds that attempts are signed.
func (s *State) shown(ids []chainhash.Hash, v *sight) error {
	if len(ids) == 0 {
		return nil
	}
	signed := make(map[chainhash.Hash]bool)
	for _, id := range ids {
		if a := s.Attempt(id); a == nil || a.Signed || signed[id] {
			return invalid("transaction %v is not live, or known to be signed", id)
		}
		if v != nil && !v.Complete(id) {
			return waits("signatures of transaction %v are not here", id)
		}
		signed[id] = true
	}
	s.live = arrange(protocols.Map(s.Live(), func(a *Attempt) *Attempt {
		if !signed[a.TxID] {
			return a
		}
		x := *a
		x.Signed = true
		return &x
	}))
	return nil
}

// command folds what one member says. A command that changes nothing is refused while it is
// voted on, so that nobody fills the log.
func (s *State) command(c *Command, v *sight) error {
	if c.Author >= s.rules.Members || c.Counter <= s.counters[c.Author] {
		return invalid("a command of member %d is old, or of nobody", c.Author)
	}
	if v != nil {
		if !v.Verify(c) {
			return invalid("the signature of a command of member %d does not verify", c.Author)
		}
		if !s.Room(c.Author, c.Ops, v, 0) {
			return waits("member %d names more than others keep for it", c.Author)
		}
		for _, op := range c.Ops {
			if err := s.judge(op, v); err != nil {
				return err
			}
		}
	}
	changed := false
	for _, op := range c.Ops {
		changed = op.fold(s, c.Author) || changed
	}
	if v != nil && !changed {
		return invalid("a command of member %d changes nothing", c.Author)
	}
	s.counters[c.Author] = c.Counter
	return nil
}

// Refuses reports whether members find an operation invalid, and with it the whole command that holds it.
func (s *State) Refuses(op Op, v View) bool {
	return errors.Is(s.judge(op, &sight{View: v, s: s}), ErrInvalid)
}

// judge compares what an operation names with what this member holds. Of keys that do not exist a
// member could name any number, and the State would keep them all.
func (s *State) judge(op Op, v *sight) error {
	var key KeyID
	switch o := op.(type) {
	case Consent:
		return s.match(o, v)
	case Credit:
		return s.judgeCredit(o, v)
	case Certify:
		return s.judgeCertify(o, v)
	case Lost:
		return s.judgeLost(o, v)
	case Reserve:
		key = o.Key
	case Watch:
		key = o.Key
	default:
		return nil
	}
	if _, ok := v.Key(key); !ok {
		return waits("key %x is not here", key[:8])
	}
	return nil
}

// expire forgets transactions whose time is over, unless one may still confirm.
func (s *State) expire() {
	for id, d := range s.debts {
		if d.Kind == Transaction && s.clock > d.Born+expiry && len(s.Attempts(id)) == 0 {
			delete(s.debts, id)
		}
	}
}
