package membership

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/frostfed/frostfed/protocols"
	"github.com/frostfed/frostfed/protocols/module"
)

// A choice is the application's last answer about the next committee (M10). It is never stored, so a restored backup
// cannot repeat a vote.
type choice struct {
	committee   uint32
	cards       []*Card // sorted by node ID; nil if the member supports no list
	observation []byte  // encodes committee and cards, or is nil
	err         error   // why the application has no list, or nil
}

// Select makes this member vote for the owners of cards as the successors of the committee with the given number. It
// replaces any earlier choice. The caller must have verified the cards. If there are no cards, or if failure holds an
// error of the application, the member withdraws its vote. Call Advance afterwards.
func (r *Reactor) Select(committee uint32, cards []*Card, failure error) {
	next := choice{committee: committee}
	if failure != nil {
		next.err = errors.New(strings.ToValidUTF8(failure.Error(), "?")) // the API can encode only valid UTF-8
	} else if len(cards) > protocols.MaxMembers {
		next.err = ErrTooMany
	}

	if next.err == nil && len(cards) > 0 {
		next.cards = sortedByID(cards)
		for i, card := range next.cards {
			// Use the stored card of a member. Otherwise that member could split the votes, by giving each application
			// a different card.
			if n := r.state.members.find(card.NodeID()); n != nil {
				next.cards[i] = n.Card
			}
		}
		next.observation = SelectObservation(committee, next.cards)
	}

	r.isChoiceNew = r.isChoiceNew || !slices.Equal(next.observation, r.choice.observation)
	r.choice = next
}

// A Selection is what one member knows about the selection of the next committee (M10).
type Selection struct {
	// Decided is the list that the log has stored. Of its nodes, Unpaid owe a deposit, and Lost have been removed or
	// are departing, so that the list cannot become the committee.
	Decided, Unpaid, Lost []module.MemberID

	// Proposed is the list of this member's application, unless it is decided or would change nothing. Supporters are
	// the members whose votes for it are in the log.
	Proposed   []*Card
	Supporters []module.MemberID

	// NewCards has a line such as "erin 5d41402abc4b2a76b9719d91" for each newcomer in Proposed, sorted by name. The
	// digits are a checksum of the whole card. Two valid cards of one node split the votes, although they have the same
	// name and fingerprint.
	NewCards []string

	// Err is the application's failure, or the reason for which the log would refuse Proposed.
	Err error
}

// Selection returns the progress of the selection. The caller must not modify the result.
func (r *Reactor) Selection(view module.View) Selection {
	m := r.state
	c := r.choice
	if r.isPaused() {
		c = choice{}
	}

	s := Selection{Decided: m.selection, Err: c.err}
	for _, id := range m.selection {
		if n := m.findActive(id); n == nil || n.Departing {
			s.Lost = append(s.Lost, id)
		} else if m.isUnbonded(id) {
			s.Unpaid = append(s.Unpaid, id)
		}
	}

	if c.cards == nil || c.committee != view.Committee().Number {
		return s
	}
	if err := m.checkSelect(c.cards); err == nil {
		s.Proposed = c.cards
		s.Supporters = r.voters(c.observation)
	} else if !errors.Is(err, module.ErrDecided) {
		s.Proposed = c.cards
		s.Err = err
	}
	s.NewCards = m.describeNewCards(s.Proposed)
	return s
}

// describeNewCards returns Selection.NewCards for a list.
func (m *Module) describeNewCards(list []*Card) []string {
	var lines []string
	for _, card := range list {
		if m.members.find(card.NodeID()) == nil {
			sum := sha256.Sum256([]byte(card.String()))
			lines = append(lines, fmt.Sprintf("%s %x", card.Name, sum[:12]))
		}
	}
	slices.Sort(lines)
	return lines
}

// selectionWaits returns what the selection waits for, other than the gate and a ceremony.
func (r *Reactor) selectionWaits(view module.View) []module.Wait {
	s := r.Selection(view)
	switch {
	case errors.Is(s.Err, ErrHeld):
		return []module.Wait{heldWait(s.Err)}
	case s.Err != nil:
		until := "the application selects a valid next committee: " + s.Err.Error()
		return []module.Wait{{Reason: WaitSelection, Until: until}}
	case s.Proposed != nil:
		missing := r.state.members.filter(func(n *Node) bool { return !slices.Contains(s.Supporters, n.ID) }).ids()
		const until = "enough of these members select the same next committee"
		return []module.Wait{{Reason: WaitSelectionVotes, Until: until, Members: missing}}
	case s.Lost != nil:
		until := "the applications select a committee without " + r.names(s.Lost...)
		return []module.Wait{{Reason: WaitSelection, Until: until}}
	}
	return nil
}
