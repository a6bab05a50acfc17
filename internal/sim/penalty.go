package sim

import (
	"slices"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/bitcoin/bond"
	"github.com/frostfed/frostfed/internal/base/codec"
	"github.com/frostfed/frostfed/internal/protocols/replica"
	"github.com/frostfed/frostfed/protocols/echo"
	"github.com/frostfed/frostfed/protocols/membership"
)

// A conviction is a proof in the log that a node has cheated.
type conviction struct {
	node      *Node
	admission uint64 // the node's latest admission at the time
	offense   string

	// mayBeVoid is true if the node had already left. No event says whether the log accepted such a proof.
	mayBeVoid bool
}

// penalty returns what the offense costs under the default terms (spec bonds-5).
func (c conviction) penalty() bitcoin.Sat {
	if c.offense == echo.FaultEquivocation {
		return bondParams().Amount
	}
	return bondParams().Amount / 5
}

// recordCause notes why a node is being removed. The ledger has already checked the cause (S6).
func (s *escrow) recordCause(card *membership.Card, why membership.Cause) {
	n := s.world.byID[card.NodeID()]
	s.causes = append(s.causes, cause{n, why.Reason})
	if why.Reason == membership.Cheated {
		s.convictions = append(s.convictions, conviction{node: n, admission: s.admissions[n], offense: why.Offense})
	}
}

// recordOp notes a proof against a faulty node that has left, which can still cost it its refund.
func (s *escrow) recordOp(op replica.Op) {
	raw, ok := directOpOf(op, membership.Name)
	var proof proofOp
	if s == nil || !ok || !codec.Read(raw, proof.layout) {
		return
	}
	if n := s.world.byID[proof.culprit]; n != nil && !n.IsHonest() && s.world.ledger.hasLeft(n) {
		s.convictions = append(s.convictions, conviction{n, s.admissions[n], proof.offense, true})
	}
}

// penalties returns the amounts that a bond transaction may deduct from a node's refunds, given the convictions from
// before it began. There's only one, unless a conviction may be void. The operators never vote to slash.
func penalties(n *Node, refunds []bond.Refund, convictions []conviction) []bitcoin.Sat {
	// deduct returns the total if only the certain convictions count, plus the one at index extra.
	deduct := func(extra int) (total bitcoin.Sat) {
		for _, r := range filter(refunds, func(r bond.Refund) bool { return r.BondKey == n.Card.Bond }) {
			var highest bitcoin.Sat
			for i, c := range convictions {
				if c.node == n && c.admission >= r.Admission && (!c.mayBeVoid || i == extra) {
					highest = max(highest, c.penalty())
				}
			}
			total += highest
		}
		return total
	}

	amounts := []bitcoin.Sat{deduct(-1)}
	for i := range convictions {
		if amount := deduct(i); !slices.Contains(amounts, amount) {
			amounts = append(amounts, amount)
		}
	}
	return amounts
}
