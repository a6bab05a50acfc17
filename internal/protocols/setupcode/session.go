package setupcode

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"github.com/frostfed/frostfed/internal/base/xslices"
	"github.com/frostfed/frostfed/protocols"
	"github.com/frostfed/frostfed/protocols/membership"
)

// seatTimeout is how long a session keeps the seat of a founder that has stopped polling, in milliseconds. Founders
// poll about once a second.
const seatTimeout protocols.Time = 30_000

// A Session collects the founders' cards and distributes them. It doesn't have to be trusted, since each [Founder]
// verifies what it receives.
type Session struct {
	self    protocols.NodeID // peer hosting the session
	starter protocols.NodeID // founder running the session
	secret  Secret
	plan    membership.Plan

	seats  []*seat // in arrival order until the roster is fixed, then in roster order
	roster roster  // nil until all seats are taken
	rounds int     // number of rosters discarded so far
	end    refusal // why the session ended for all founders; zero if it hasn't
}

// A seat is the session's record of one founder.
type seat struct {
	card       *membership.Card
	commitment [32]byte
	nonce      [32]byte       // zero before Revealed
	step       Step           // from Entered to Adopted; never decreases
	lastSeen   protocols.Time // time of the founder's latest query
}

// NewSession starts a session hosted by the peer self on behalf of the founder starter. Errors wrap
// [membership.ErrCharter].
func NewSession(self, starter protocols.NodeID, plan membership.Plan, secret Secret) (*Session, error) {
	if err := checkPlan(plan); err != nil {
		return nil, err
	}
	return &Session{self: self, starter: starter, secret: secret, plan: plan}, nil
}

func checkPlan(plan membership.Plan) error {
	if plan.Founders > MaxFounders {
		return fmt.Errorf("%w: setup codes support at most %d founders, got %d",
			membership.ErrCharter, MaxFounders, plan.Founders)
	}
	return plan.Check()
}

// Answer responds to a peer's [Founder.Query]. It returns nil if the peer doesn't know the setup code.
func (s *Session) Answer(now protocols.Time, from protocols.NodeID, raw []byte) []byte {
	var q query
	if !s.secret.open(route{from: from, to: s.self}, raw, q.layout) {
		return nil
	}
	s.expireSeats(now)

	a := answer{plan: s.plan, refusal: s.end}
	if s.end.reason == nil {
		a.refusal = s.handle(now, from, q)
		a.refusal = cmp.Or(a.refusal, s.end) // this query may have ended the session
	}
	a.stage = s.stage()
	for i, st := range s.seats {
		if st.step > a.stage {
			a.ahead |= 1 << i
		}
	}

	switch {
	case s.roster == nil || s.seatOf(from) == nil: // only founders on a complete roster get the roster or nonces
	case q.roster != s.roster.hash():
		a.roster = s.roster
	case a.stage >= Revealed:
		a.nonces = xslices.Map(s.seats, func(st *seat) [32]byte { return st.nonce })
	}
	return s.secret.seal(route{isAnswer: true, from: s.self, to: from}, a.layout)
}

// stage returns the latest step that all founders have reached.
func (s *Session) stage() Step {
	if s.roster == nil {
		return Looking
	}
	return slices.Min(xslices.Map(s.seats, func(st *seat) Step { return st.step }))
}

// isSettled reports whether all founders have agreed. That can't be undone, as some may have adopted the charter.
func (s *Session) isSettled() bool { return s.stage() >= Agreed }

func (s *Session) seatOf(id protocols.NodeID) *seat {
	return xslices.Find(s.seats, func(st *seat) bool { return st.card.NodeID() == id })
}

func (s *Session) cards() []*membership.Card {
	return xslices.Map(s.seats, func(st *seat) *membership.Card { return st.card })
}

// handle applies a query. The returned refusal only affects the sender, whereas s.end affects all founders.
func (s *Session) handle(now protocols.Time, from protocols.NodeID, q query) refusal {
	st := s.seatOf(from)
	if st != nil {
		st.lastSeen = now
	}
	// A founder with an outdated roster will see from the answer that it has to enter again.
	holdsRoster := st != nil && s.roster != nil && q.roster == s.roster.hash()

	switch q.step {
	case Looking:
	case Entered:
		return s.enter(now, from, q.entry)
	case Revealed, Agreed, Adopted:
		if !holdsRoster {
			break
		}
		if commit(from, q.nonce) != st.commitment {
			return refusal{reason: ErrRefused}
		}
		st.nonce = q.nonce
		st.step = max(st.step, q.step)
	case Declined:
		if holdsRoster && !s.isSettled() {
			s.end = refusal{ErrDeclined, st.card.Name}
		}
	case Left:
		switch {
		case s.isSettled(): // too late to leave
		case from == s.starter:
			s.end = refusal{reason: ErrStopped}
		case st != nil:
			s.vacate(st)
		}
	}
	return refusal{}
}

// enter gives a founder a seat, and fixes the roster if it was the last one.
func (s *Session) enter(now protocols.Time, from protocols.NodeID, e entry) refusal {
	card, err := membership.DecodeCard(e.card)
	if err != nil || card.NodeID() != from {
		return refusal{reason: ErrRefused}
	}

	st := s.seatOf(from)
	if st == nil && len(s.seats) == s.plan.Founders {
		return refusal{reason: ErrFull}
	}
	if st != nil {
		if st.commitment == e.commitment {
			return refusal{} // repeated query
		}
		if s.isSettled() {
			return refusal{reason: ErrAlreadyAgreed}
		}
		s.vacate(st) // a new commitment means the founder's process restarted
	}

	err = card.CheckDistinct(s.cards())
	if errors.Is(err, membership.ErrNameTaken) {
		return refusal{ErrTaken, card.Name}
	}
	if err != nil {
		return refusal{reason: ErrRefused}
	}

	s.seats = append(s.seats, &seat{card: card, commitment: e.commitment, step: Entered, lastSeen: now})
	if len(s.seats) == s.plan.Founders {
		slices.SortFunc(s.seats, func(a, b *seat) int { return slices.Compare(a.card.Host[:], b.card.Host[:]) })
		s.roster = xslices.Map(s.seats, func(st *seat) entry { return entry{st.card.Bytes(), st.commitment} })
	}
	return refusal{}
}

// vacate removes a founder from the session. If the roster was complete, some nonces may already have been revealed, so
// everyone has to start over with fresh ones.
func (s *Session) vacate(gone *seat) {
	if s.roster == nil {
		s.seats = slices.DeleteFunc(s.seats, func(st *seat) bool { return st == gone })
		return
	}

	s.seats = nil
	s.roster = nil
	s.rounds++
	if s.rounds == maxRounds {
		s.end = refusal{ErrUnsteady, gone.card.Name}
	}
}

// expireSeats removes founders that have stopped polling. It does nothing once the verification code is on screen,
// because the operators may take a long time to compare it.
func (s *Session) expireSeats(now protocols.Time) {
	for s.stage() < Revealed {
		silent := xslices.Find(s.seats, func(st *seat) bool { return now-st.lastSeen > seatTimeout })
		if silent == nil {
			return
		}
		s.vacate(silent)
	}
}
