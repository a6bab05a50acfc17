package members

import (
	"slices"
	"time"

	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/api/client"
	pb "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/funds"
)

// This file checks what must hold at any moment. See audit_test.go for what must hold once things have settled.

// A model records what the operators did and what they were told. If a call's outcome is unknown, it assumes that
// consent was given, and not withdrawn.
type model struct {
	payouts   []*payout
	payees    map[string]*payout // by script
	deposits  map[wire.OutPoint]bool
	released  []*wire.MsgTx // the signed transactions that members have tried to broadcast
	addresses map[string]address

	committee  uint32               // the latest that any member has reached
	replacedAt map[uint32]time.Time // when the first member was seen to have left each committee behind

	isPaused map[*node]bool     // false if the node may or may not be paused
	revoked  map[*node][]*token // since the node's last restore
}

func newModel() model {
	return model{
		payees:     make(map[string]*payout),
		deposits:   make(map[wire.OutPoint]bool),
		addresses:  make(map[string]address),
		replacedAt: make(map[uint32]time.Time),
		isPaused:   make(map[*node]bool),
		revoked:    make(map[*node][]*token),
	}
}

// A payout has one payee, which no other payout pays.
type payout struct {
	id    string
	payee *pb.Payee

	approvals map[approval]bool // those that may still count
	unpaused  map[*node]bool    // the nodes that may have been unpaused at any time since it was ordered

	isAccepted         bool // some member's state has it
	mayBeCanceled      bool // an operator has voted to cancel it
	isReportedCanceled bool // an API has promised that it will never be paid
}

type approval struct {
	node  *node
	token string
}

// An address is a receiving address that a member gave out.
type address struct {
	label     string
	committee uint32 // its key belongs to this committee or an earlier one
}

func newPayout(id string, payee *pb.Payee) *payout {
	return &payout{id: id, payee: payee, approvals: make(map[approval]bool), unpaused: make(map[*node]bool)}
}

func (p *payout) String() string { return p.id }
func (p *payout) name() string   { return "payouts/" + p.id }

func (p *payout) approvers() []*node {
	var nodes []*node
	for a := range p.approvals {
		if !slices.Contains(nodes, a.node) {
			nodes = append(nodes, a.node)
		}
	}
	return nodes
}

// noteRestore records that a node has forgotten its latest pause and revocations.
func (w *world) noteRestore(n *node) {
	delete(w.isPaused, n)
	delete(w.revoked, n)
}

// observe reads the members' states through the library, to find out what the log has decided.
func (w *world) observe() {
	for _, n := range filter(w.nodes, func(n *node) bool { return !w.isPaused[n] }) {
		for _, p := range w.payouts {
			p.unpaused[n] = true
		}
	}

	for _, n := range w.running() {
		status, err := n.member.Status(w.Context())
		if err != nil || n.member.Err() != nil {
			w.require(n.savedDatabase != "", "%v stopped with a working disk: %v", n, n.member.Err())
			continue
		}
		for ; w.committee < status.Committee; w.committee++ {
			w.note("committee %d begins", w.committee+1)
			w.replacedAt[w.committee] = time.Now()
		}

		for _, p := range filter(w.payouts, func(p *payout) bool { return !p.isAccepted }) {
			if _, err := funds.WalletOf(n.member).Payout(w.Context(), p.id); err == nil {
				w.noteAccepted(p)
			}
		}
	}
}

func (w *world) noteAccepted(p *payout) {
	if p.isAccepted {
		return
	}
	w.note("%v is accepted", p)
	w.require(len(p.approvers()) >= quorum, "%v was accepted with only the consent of %v", p, p.approvers())
	p.isAccepted = true
}

// checkRelease checks a signed transaction that a member hands to its Bitcoin node.
func (w *world) checkRelease(tx *wire.MsgTx) {
	if slices.ContainsFunc(w.released, func(old *wire.MsgTx) bool { return old.TxHash() == tx.TxHash() }) {
		return
	}
	w.released = append(w.released, tx)
	w.note("released %.8v, which pays %v", tx.TxHash(), w.paidBy(tx))

	w.observe()
	for _, p := range w.paidBy(tx) {
		w.noteAccepted(p)
		w.require(len(p.unpaused) >= quorum, "%v was signed, but only %v have been unpaused", p, p.unpaused)
	}
}

func reason(err error) pb.ErrorInfo_Reason { return client.ErrorInfo(err).GetReason() }

func isNotFound(err error) bool { return reason(err) == pb.ErrorInfo_REASON_NOT_FOUND }

// checkApproval checks the result of approving a payout (spec treasury-13).
func (w *world) checkApproval(n *node, p *payout, err error) {
	switch reason(err) {
	case pb.ErrorInfo_REASON_PAYOUT_CANCELED:
		w.noteCanceled(n, p)
	case pb.ErrorInfo_REASON_PAYOUT_NEEDS_REVIEW:
		w.Fatalf("%v says that %v needs review: %v", n, p, err)
	case pb.ErrorInfo_REASON_INTERNAL:
		w.require(n.hasHadBadDisk, "%v had an internal error: %v", n, err)
	}
}

// noteCanceled records a promise that p will never be paid. [world.readBooks] holds the members to it.
func (w *world) noteCanceled(n *node, p *payout) {
	w.require(p.mayBeCanceled, "%v says that %v is canceled, but nobody voted for that", n, p)
	p.isReportedCanceled = true
}

// checkPayout checks the parts of an answer that must be true even if the member is behind.
func (w *world) checkPayout(n *node, p *payout, answer *pb.Payout) {
	w.noteAccepted(p)
	w.require(answer.AmountSat == p.payee.AmountSat, "%v has the wrong amount for %v: %v", n, p, answer)

	// Only foreign spends, abandoned payments and payouts with several payees can lead to a review.
	w.require(answer.Outcome != pb.Payout_OUTCOME_NEEDS_REVIEW, "%v says that %v needs review: %v", n, p, answer)
	if answer.Outcome == pb.Payout_OUTCOME_CANCELED {
		w.noteCanceled(n, p)
	}

	for _, part := range answer.Parts {
		refusal := part.GetNodeAnswer().GetRefusal()
		w.require(refusal == "" || n.hasRejected.Load(), "%v says that its node rejected %v: %s", n, p, refusal)
	}
}

// checkAddress checks that an address belongs to one customer, and wasn't given out long after its key was replaced
// (spec treasury-9).
func (w *world) checkAddress(n *node, label, text string, askedAt time.Time) {
	const probeLifetime = 30 * time.Second

	w.observe()
	a, isKnown := w.addresses[text]
	if !isKnown {
		w.addresses[text] = address{label: label, committee: w.committee}
		return
	}
	w.require(a.label == label, "%v gave %s the address of %s", n, label, a.label)

	replacedAt, isReplaced := w.replacedAt[a.committee]
	age := askedAt.Sub(replacedAt)
	w.require(!isReplaced || age <= probeLifetime, "%v gave out an address %v after its key was replaced", n, age)
}
