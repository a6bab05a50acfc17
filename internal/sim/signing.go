package sim

import (
	"bytes"
	"errors"
	"fmt"
	"slices"

	"github.com/frostfed/frostfed/crypto/memberkey"
	"github.com/frostfed/frostfed/crypto/rfc9591"
	"github.com/frostfed/frostfed/internal/base/xslices"
	"github.com/frostfed/frostfed/internal/member/core"
	"github.com/frostfed/frostfed/internal/modules/keys"
	"github.com/frostfed/frostfed/internal/modules/signer"
	"github.com/frostfed/frostfed/internal/sim/wiretap"
	"github.com/frostfed/frostfed/protocols"
	"github.com/frostfed/frostfed/protocols/acked"
	"github.com/frostfed/frostfed/protocols/module"
)

// A Signing is an application's request for a signature on one message.
type Signing struct {
	Key     keys.Key
	Message []byte

	// State is signer.Open until the request ends. Signature is set and verified once State is signer.Signed.
	State     signer.State
	Signature []byte

	proposer *Node

	// order is set for keys with double-sign protection. winner is the winning message if State is
	// signer.ReferenceConflict.
	order  order
	winner []byte

	// approvers lists the honest nodes whose validators approved the message.
	approvers []*Node

	// requests lists the IDs of the requests opened so far. There can be several if the proposer lost its disk.
	requests []module.Hash

	// hasPartial is set when an honest node sends a partial signature. It's only tracked for keys with double-sign
	// protection.
	hasPartial bool
}

// Sign has a member request a signature on a random message that every honest validator approves.
func (w *World) Sign(proposer *Node, name string) *Signing {
	s := w.propose(proposer, name, w.newMessage(everybody))
	w.expectEnd(s)
	return s
}

// expectEnd sets the deadline of a request that every honest validator approves.
func (w *World) expectEnd(s *Signing) {
	limit := w.signingLimit()
	if s.Key.DoubleSignProtection {
		limit += logLimit
	}
	w.expect(fmt.Sprintf("%v gets a signature by %q", s.proposer, s.Key.Name), limit, func() bool {
		return s.State != signer.Open || !s.isPossible()
	})
}

// newMessage returns a random message whose first byte selects who approves it; see Node.approves.
func (s stream) newMessage(approvers byte) []byte {
	return append([]byte{approvers}, s.randomBytes(31)...)
}

// propose requests a signature on a message, using a new order if the key has double-sign protection.
func (w *World) propose(proposer *Node, name string, message []byte) *Signing {
	key, ok := w.Key(name)
	if !ok {
		w.failf("there is no usable key %q to sign with", name)
	}
	var o order
	if key.DoubleSignProtection {
		o = w.newOrder()
	}
	return w.ask(proposer, key, o, message)
}

func (w *World) ask(proposer *Node, key keys.Key, o order, message []byte) *Signing {
	s := &Signing{Key: key, Message: message, State: signer.Open, proposer: proposer, order: o}
	w.signings = append(w.signings, s)
	s.submit()
	return s
}

// isPossible reports whether the key is still live and the proposer is still around.
func (s *Signing) isPossible() bool {
	w := s.proposer.world
	key, _ := w.Key(s.Key.Name)
	return bytes.Equal(key.Public, s.Key.Public) && !s.proposer.isGone && !w.ledger.hasLeft(s.proposer)
}

// submit repeats the proposal until it ends, because a crash can lose the call or its completion event. The idempotency
// key makes this safe.
func (s *Signing) submit() {
	n := s.proposer
	if s.State != signer.Open || !s.isPossible() {
		return
	}
	if n.process == nil {
		n.atStart = append(n.atStart, s.submit)
		return
	}
	n.world.After(retryDelay, s.submit)

	params := signer.RequestParams{
		Key:            s.Key.Name,
		Payload:        signer.Payload{Kind: signer.RFC9591, Data: s.Message},
		Reference:      s.order.reference(),
		IdempotencyKey: fmt.Sprintf("%x", s.Message[:16]),
	}
	if s.Key.Suite == keys.Bitcoin {
		params.Payload.Kind = signer.BIP340
	}
	if n.world.economy != nil { // Members would rightly refuse the default deadline after skewClocks.
		params.Deadline = n.world.date() + int64(3*Day)
	}

	var status signer.Status
	err := n.callSigner(func(local module.Local) (module.Effects, error) {
		var effects module.Effects
		var err error
		status, effects, err = n.Core.Signer.Request(local, params)
		return effects, err
	})
	switch {
	case errors.Is(err, signer.ErrInvalid) || errors.Is(err, signer.ErrIdempotency):
		n.world.failf("%v cannot propose a message: %v", n, err)
	case err != nil:
		// The next call is already scheduled and will retry.
	case status.State != signer.Open:
		n.finishSigning(status)
	case status.Wait.Reason == "":
		n.world.failf("replica-10: a signing request of %v is open without a visible wait", n)
	case !slices.Contains(s.requests, status.ID):
		s.requests = append(s.requests, status.ID)
	}
}

func (n *Node) callSigner(call func(module.Local) (module.Effects, error)) error {
	var err error
	n.Do(func(now Time) core.Effects {
		var effects core.Effects
		effects, err = n.Core.Call(now, signer.Name, call)
		return effects
	})
	return err
}

// signingOf returns the Signing that a request belongs to, or nil.
func (w *World) signingOf(request signer.Request) *Signing {
	return xslices.Find(w.signings, func(s *Signing) bool {
		return bytes.Equal(s.Message, request.Payload.Data) && (s.order == 0 || s.proposer.ID == request.Proposer)
	})
}

// validate runs the node's validator. A faulty node's validator approves everything.
func (n *Node) validate(event signer.Validate) {
	w := n.world
	n.after(n.slowness(w.cfg.Validators), func() {
		verdict := signer.Verdict{Vote: signer.Refuse}
		if event.ByOperator { // a proof of reserves, which the daemon approves without asking the validator
			verdict.Vote = signer.Approve
		}
		s := w.signingOf(event.Request)
		if s != nil && ((n.approves(s.Message) && s.order < hugeOrder) || !n.IsHonest()) {
			verdict.Vote = signer.Approve
			if n.IsHonest() && !slices.Contains(s.approvers, n) {
				s.approvers = append(s.approvers, n)
			}
		}

		err := n.callSigner(func(local module.Local) (module.Effects, error) {
			return n.Core.Signer.Verdict(local, event.Ticket, verdict), nil
		})
		if err != nil && !errors.Is(err, core.ErrStopped) {
			w.failf("%v cannot accept a verdict: %v", n, err)
		}
	})
}

// finishSigning checks the result of a request on its proposer.
func (n *Node) finishSigning(status signer.Status) {
	w := n.world
	s := w.signingOf(status.Request)
	if s == nil || s.State != signer.Open {
		return
	}

	s.State, s.Signature = status.State, status.Result
	if s.Key.DoubleSignProtection {
		w.checkSeries(s)
	}

	switch {
	case s.State == signer.Signed:
		w.checkSignature(s)
	case s.State == signer.ReferenceConflict, s.State == signer.ReferenceTooOld:
		s.winner = status.Winner.Payload.Data
	case w.isSafetyOnly, s.State == signer.Expired && w.date() >= status.Deadline:
		// The request is allowed to fail: either the world doesn't guarantee progress or the deadline really has
		// passed.
	case n.IsHonest() && s.Message[0] == everybody && s.isPossible():
		w.failf("a signing request that every validator would approve ended on %v as %v: %s",
			n, s.State, status.Reason)
	}
}

// checkSignature checks that a signature is valid, and that t-f honest validators have approved its message (S2).
func (w *World) checkSignature(s *Signing) {
	isValid := rfc9591.Verify(s.Key.Suite, s.Key.Public, s.Message, s.Signature)
	if s.Key.Suite == keys.Bitcoin {
		isValid = memberkey.Verify(s.Key.Public, s.Message, s.Signature)
	}
	if !isValid {
		w.failf("the signature by %q on %x does not verify", s.Key.Name, s.Message)
	}

	couldSign := func(c module.Committee) bool { return w.support(c, s.approvers) >= s.Key.Threshold(len(c.Members)) }
	if !slices.ContainsFunc(w.ledger.committees, couldSign) {
		w.failf("S2: %q signed %x, which only %v approved", s.Key.Name, s.Message, s.approvers)
	}
}

// checkSigningFrame checks the signing messages in a frame for a direct link.
func (n *Node) checkSigningFrame(frame protocols.Envelope) {
	if frame.Protocol != protocols.Sign {
		return
	}
	for _, message := range acked.Messages(frame.Body) {
		n.checkSigningMessage(frame.To, message, "direct")
	}
}

// checkSigningMessage checks that an honest node never reuses a nonce, which would give its share away, and never helps
// sign two rivals. It's fine to check a message more than once.
func (n *Node) checkSigningMessage(to module.MemberID, message []byte, path string) {
	err := n.world.nonces.Observe(n.ID, 0, to, message[min(len(message), committeeSize):])
	if err != nil && n.IsHonest() && !errors.Is(err, wiretap.ErrFormat) && !errors.Is(err, wiretap.ErrNoSign) {
		n.world.failf("%v reused a nonce in a %s message, which reveals its share: %v", n, path, err)
	}
	if m, ok := parseSigning(protocols.Sign, message); ok && m.kind == wiretap.PSig && n.IsHonest() {
		n.checkPartial(module.Hash(m.batch))
	}
}

// haveQuorum reports whether the given honest nodes plus a committee's faulty members reach its threshold.
func (w *World) haveQuorum(c module.Committee, honest []*Node) bool {
	return w.support(c, honest) >= c.Threshold()
}

// support counts the committee members that are faulty or listed in honest.
func (w *World) support(c module.Committee, honest []*Node) int {
	agrees := func(n *Node) bool { return !n.IsHonest() || slices.Contains(honest, n) }
	return xslices.Count(w.nodes(c.Members), agrees)
}
