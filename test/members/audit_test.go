package members

import (
	"slices"
	"time"

	pb "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/funds/modules/chainstate"
	"github.com/frostfed/frostfed/internal/testutil/must"
)

// settleTime is long enough for stalls and calls to end, and for a member to notice any fault that remains.
const settleTime = 2 * time.Minute

// audit leaves the faults in place, lets the members settle, and questions each of them. It returns the nodes whose
// status has no warning about being out of date. All of their answers must match the chain and the model.
func (w *world) audit() []*node {
	w.run(settleTime)
	w.note("audit")
	chain := w.readBooks()

	var current []*node
	for _, n := range w.running() {
		w.auditTokens(n)
		w.askForAddress(n, func(string) {})

		status, err := n.token.GetStatus(w.limit(), new(pb.GetStatusRequest))
		w.require(err == nil || n.savedDatabase != "", "%v has no status: %v", n, err)
		if err != nil {
			continue
		}
		w.note("%v is %v %q", n, status.Health, status.StaleWarning)

		isCurrent := status.StaleWarning == ""
		if isCurrent {
			w.auditStatus(n, status)
			w.auditBalance(n, chain)
			current = append(current, n)
		}
		for _, p := range w.payouts {
			w.auditPayout(n, p, chain, isCurrent)
		}
	}

	w.run(callTimeout)
	for _, n := range current {
		w.forgetRevokedApprovals(n)
	}
	return current
}

func (w *world) auditTokens(n *node) {
	for _, revoked := range w.revoked[n] {
		_, err := revoked.GetBalance(w.limit(), new(pb.GetBalanceRequest))
		isRefused := reason(err) == pb.ErrorInfo_REASON_BAD_TOKEN || (err != nil && n.savedDatabase != "")
		w.require(isRefused, "%v answered the revoked token %s with %v", n, revoked.name, err)
	}
}

// forgetRevokedApprovals is for a node that's following the log, which has therefore had time to retract its votes.
func (w *world) forgetRevokedApprovals(n *node) {
	for _, revoked := range w.revoked[n] {
		for _, p := range w.payouts {
			delete(p.approvals, approval{n, revoked.name})
		}
	}
}

func (w *world) auditStatus(n *node, status *pb.Status) {
	number := status.Committee.Number
	w.require(number == int64(w.committee), "%v is in committee %d, want %d", n, number, w.committee)

	isOwn := func(p *pb.Status_Pause) bool { return p.Member.DisplayName == n.name }
	showsPause := slices.ContainsFunc(status.Pauses, isOwn)
	for _, ref := range status.Committee.Members {
		m := w.byName[ref.DisplayName]
		w.require(m != n || showsPause || !w.isPaused[n], "%v has lost its pause", n)

		isFailing := m.member == nil || m.isCutOff || m.isBitcoinDown.Load()
		w.require(!isFailing || status.Health != pb.Status_HEALTH_OK, "%v says that all is well, but %v fails", n, m)
	}
}

func (w *world) auditBalance(n *node, chain books) {
	balance, err := n.token.GetBalance(w.limit(), new(pb.GetBalanceRequest))
	w.require(err == nil || n.savedDatabase != "", "%v has no balance: %v", n, err)
	if err != nil {
		return
	}

	w.require(balance.Height == w.height(), "%v is at height %d, want %d", n, balance.Height, w.height())
	w.require(bitcoin.Sat(balance.TotalSat) == chain.balance, "%v has %v, want %d sat", n, balance, chain.balance)
}

func (w *world) auditPayout(n *node, p *payout, chain books, isCurrent bool) {
	if !p.isAccepted {
		return // Proving that a payout doesn't exist takes a log entry, so leave that to [world.ask].
	}

	answer, err := n.token.GetPayout(w.limit(), &pb.GetPayoutRequest{Name: p.name()})
	w.require(!isNotFound(err), "%v says that %v doesn't exist, but it was accepted", n, p)
	w.require(err == nil || !isCurrent || n.savedDatabase != "", "%v can't show %v: %v", n, p, err)
	if err != nil {
		return
	}
	w.checkPayout(n, p, answer)

	// The member's own Bitcoin node knows the truth even if the log has stopped.
	isPaid := chain.isPaid[p]
	switch answer.GetNodeConfirmation().GetState() {
	case pb.NodeConfirmation_STATE_CONFIRMED:
		w.require(isPaid, "%v says that its node has confirmed %v, but it isn't paid: %v", n, p, answer)
	case pb.NodeConfirmation_STATE_UNCONFIRMED, pb.NodeConfirmation_STATE_REPLACED:
		w.require(!isPaid, "%v says that its node hasn't confirmed %v, but it's paid: %v", n, p, answer)
	}

	isConfirmed := answer.State == pb.Payout_STATE_CONFIRMED || answer.State == pb.Payout_STATE_PAID
	w.require(!isCurrent || isConfirmed == isPaid, "%v shows %v, but the chain pays it: %t", n, answer, isPaid)
}

// finish repairs everything. The federation must then accept a new payout, and bring every accepted payout to an end.
func (w *world) finish() {
	for _, n := range w.nodes {
		w.repair(n)
	}
	w.run(settleTime)
	for _, n := range w.nodes {
		w.resume(n)
	}

	staying := filter(w.nodes, func(n *node) bool { return n != w.leaver && n != w.heir })
	app := staying[0].token
	request := &pb.CreateReceivingAddressRequest{ReceivingAddress: &pb.ReceivingAddress{Label: "last"}}
	address, err := app.CreateReceivingAddress(w.limit(), request)
	must.Do(w, err)
	w.deposits[w.cluster.Send(address.Address, 500_000_000)] = true

	w.order(staying[0])
	last := w.payouts[len(w.payouts)-1]
	w.eventually("the last payout is accepted", func() bool {
		for _, n := range staying {
			w.approvePayout(n, last)
		}
		return last.isAccepted
	})
	w.eventually("every payout is paid or canceled", func() bool {
		chain := w.readBooks()
		isOwed := func(p *payout) bool {
			if !p.isAccepted || chain.isPaid[p] {
				return false
			}
			answer, _ := app.GetPayout(w.limit(), &pb.GetPayoutRequest{Name: p.name()}) // If it fails, we ask again.
			return !p.mayBeCanceled || answer.GetCancellation() != pb.Cancellation_CANCELLATION_SUCCEEDED
		}
		return !slices.ContainsFunc(w.payouts, isOwed)
	})

	// Outcomes become final with depth.
	must.Get(w.chain.Mine(chainstate.FinalDepth, anyone))
	current := w.audit()
	for _, n := range staying {
		w.require(slices.Contains(current, n), "%v is still out of date after all repairs", n)
	}
	w.readBooks()

	accepted := filter(w.payouts, func(p *payout) bool { return p.isAccepted })
	w.Logf("%d of %d payouts accepted, %d transactions, %d committees, %v",
		len(accepted), len(w.payouts), len(w.released), w.committee, time.Since(w.began).Round(time.Second))
}

// eventually mines and waits until isDone returns true, for up to 20 minutes.
func (w *world) eventually(what string, isDone func() bool) {
	for range 120 {
		if isDone() {
			return
		}
		must.Get(w.chain.Mine(1, anyone))
		w.run(10 * time.Second)
	}
	status, err := w.fragile.operator.GetStatus(w.limit(), new(pb.GetStatusRequest))
	w.Fatalf("still waiting until %s: %v, %v", what, status.GetDiagnoses(), err)
}
