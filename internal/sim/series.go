package sim

import (
	"bytes"
	"fmt"
	"slices"
	"strings"

	"github.com/frostfed/frostfed/internal/base/codec"
	"github.com/frostfed/frostfed/internal/base/xslices"
	"github.com/frostfed/frostfed/internal/modules/keys"
	"github.com/frostfed/frostfed/internal/modules/signer"
	"github.com/frostfed/frostfed/internal/protocols/replica"
	"github.com/frostfed/frostfed/protocols/module"
)

// An order is something a key series may only sign once. Orders are numbered from 1.
type order int

// hugeOrder is the lowest of the orders that no honest validator recognizes.
const hugeOrder order = 1 << 30

// reference returns 8/b, 9, 9/b, 10 and so on, which deliberately aren't in string order. Order 0 has an empty
// reference.
func (o order) reference() string {
	if o == 0 {
		return ""
	}

	number := fmt.Sprint(8 + o/2)
	if o%2 == 1 {
		return number + "/b"
	}
	return number
}

func (w *World) newOrder() order {
	w.lastOrder++
	return w.lastOrder
}

// attackBindings votes for every rival and tries to stop its author from withdrawing it. It also forges the member's
// own bindings, because honest members only vote for bindings from a request's proposer.
var attackBindings = Tactic{Name: "attack bindings", command: func(a *agent, cmd *command) {
	cmd.Ops = xslices.Map(cmd.Ops, a.forgeBinding)
	for _, p := range a.node.Core.Replica.Local(a.node.Now(), signer.Name).Proposals() {
		for _, kind := range []replica.OpKind{replica.OpYes, replica.OpCosponsor} {
			cmd.Ops = append(cmd.Ops, approvalOp(kind, p.ID, signer.Name, p.Body))
		}
	}
}}

// forgeBinding substitutes a huge reference if op opens the binding for an odd order. A full window of such bindings
// would close the series. The agent eventually stops, because its Core may keep reopening a binding for hours, which is
// slow to simulate.
func (a *agent) forgeBinding(op replica.Op) replica.Op {
	const maxForgeries = 200
	var name, proposalKey, key, reference string
	var options, hashes, rest []byte
	layout := func(c *codec.Codec) {
		codec.Bytes(c, 1, &name)
		codec.Bytes(c, 1, &proposalKey)
		c.Next(10, &options)
		c.Next(64, &hashes)
		codec.Bytes(c, 1, &key)
		codec.Bytes(c, 1, &reference)
		c.Rest(&rest)
	}

	isBinding := op.Kind == replica.OpOpen && codec.Read([]byte(op.Body), layout) && name == signer.Name
	if number, isOdd := strings.CutSuffix(reference, "/b"); isBinding && isOdd && a.forgeries < maxForgeries {
		a.forgeries++
		reference = hugeOrder.reference() + number
		op.Body = string(codec.Write(layout))
	}
	return op
}

// protectedKeys returns the usable keys with double-sign protection, oldest first.
func (w *World) protectedKeys() []keys.Key {
	return filter(w.ledger.keys, func(key keys.Key) bool { return key.DoubleSignProtection })
}

// race has members make conflicting requests that all validators approve, each using any key in the series. A faulty
// member also requests an old order and a huge one.
func (s *scenario) race() {
	live := s.protectedKeys()
	if len(live) == 0 {
		return
	}
	ask := func(n *Node, o order) *Signing { return s.ask(n, pick(s, live), o, s.newMessage(everybody)) }

	for range 1 + s.intN(2) {
		o := s.newOrder()
		s.expectEnd(ask(s.Author(), o))
		s.expectEnd(ask(s.Author(), o))
		for _, n := range filter(s.Members(), func(n *Node) bool { return !n.IsHonest() }) {
			ask(n, o)
			ask(n, order(1+s.intN(int(o))))
			ask(n, hugeOrder+o)
		}
	}
}

// addSuccessor adds a key to the series, and may retire an older one.
func (s *scenario) addSuccessor() {
	s.NewKey(fmt.Sprint("once/", len(s.proposals)), keys.Bitcoin, keys.Options{DoubleSignProtection: true})
	if live := s.protectedKeys(); len(live) > 0 && s.chance(2) {
		s.Retire(live[0].Name)
	}
}

// repeatOrders asks the latest key to sign a rival for every signature the series has made.
func (s *scenario) repeatOrders() {
	live := s.protectedKeys()
	for _, earlier := range s.signings {
		if earlier.order != 0 && earlier.State == signer.Signed && len(live) > 0 {
			s.expectEnd(s.ask(s.Author(), live[len(live)-1], earlier.order, s.newMessage(everybody)))
		}
	}
}

// checkSeries checks a request with a reference right after it ends. A series only signs one digest per order (spec
// signer-14), and an order is only too old once honest validators have approved a full window of higher orders
// (spec signer-22).
func (w *World) checkSeries(s *Signing) {
	series := filter(w.signings, func(o *Signing) bool { return keys.Series(o.Key.Name) == keys.Series(s.Key.Name) })
	rival := xslices.Find(series, func(o *Signing) bool { return o.State == signer.Signed && o.isRivalOf(s) })
	if s.State == signer.Signed && rival != nil {
		w.failf("signer-14: %q signed reference %q after %q", s.Key.Name, s.order.reference(), rival.Key.Name)
	}

	higher := make(map[order]bool)
	for _, o := range series {
		if o.order > s.order && len(o.approvers) > 0 {
			higher[o.order] = true
		}
	}
	if window := w.cfg.Tuning.KeepBindings; s.State == signer.ReferenceTooOld && (window == 0 || len(higher) < window) {
		w.failf("signer-22: only %d higher orders were approved, but reference %q is too old",
			len(higher), s.order.reference())
	}
}

// checkPartial checks a partial signature that an honest node has just sent. Honest nodes must contribute to only one
// digest for each order, because a faulty coordinator could complete a signature and keep it secret (signer-14).
func (n *Node) checkPartial(request module.Hash) {
	w := n.world
	s := xslices.Find(w.signings, func(s *Signing) bool {
		return s.Key.DoubleSignProtection && slices.Contains(s.requests, request)
	})
	if s == nil {
		return
	}

	s.hasPartial = true
	if slices.ContainsFunc(w.signings, func(o *Signing) bool { return o.hasPartial && o.isRivalOf(s) }) {
		w.failf("signer-14: %v sent a partial signature for a second payload with the reference %q",
			n, s.order.reference())
	}
}

// isRivalOf reports whether two requests have the same series and order, but different digests.
func (s *Signing) isRivalOf(o *Signing) bool {
	isSameOrder := keys.Series(s.Key.Name) == keys.Series(o.Key.Name) && s.order == o.order
	isEqual := s.Key.Name == o.Key.Name && bytes.Equal(s.Message, o.Message)
	return isSameOrder && !isEqual
}
