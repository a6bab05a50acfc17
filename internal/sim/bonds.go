package sim

import (
	"bytes"
	"fmt"
	"slices"

	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/bitcoin/bond"
	"github.com/frostfed/frostfed/internal/base/xslices"
	"github.com/frostfed/frostfed/internal/funds/modules/bonds"
	"github.com/frostfed/frostfed/internal/funds/modules/chainstate"
	"github.com/frostfed/frostfed/internal/funds/modules/wallet"
	"github.com/frostfed/frostfed/internal/funds/wiring"
	"github.com/frostfed/frostfed/internal/sim/market"
	"github.com/frostfed/frostfed/internal/testutil/must"
	"github.com/frostfed/frostfed/protocols/membership"
	"github.com/frostfed/frostfed/protocols/module"
)

// bondParams returns the mainnet terms with shorter periods and an entry fee large enough for any fee spike.
func bondParams() bonds.Params {
	p := bonds.DefaultParams(BTC)
	p.EntryFee = BTC / 10
	p.Renewal = renewalAge
	p.Delay = lockTime
	p.DepositDelay = lockTime
	p.LeaveTimeout = lockTime
	return p
}

// An escrow pays the nodes' deposits and checks what happens to their bonds. A nil escrow does nothing.
type escrow struct {
	*economy

	// deposits contains each node's latest deposit. claims contains every output that a node can eventually spend
	// unilaterally.
	deposits map[*Node]wire.OutPoint
	claims   []bond.UTXO

	// bondTxs contains every attempt at a bond transaction.
	bondTxs []bond.State

	// refunds contains the refund outputs of those attempts.
	refunds []bond.UTXO

	// admissions contains the number of each node's latest admission. lastAdmission is the highest of them.
	admissions    map[*Node]uint64
	lastAdmission uint64

	// causes records why nodes were removed.
	causes []cause

	// convictions lists the proofs of cheating in the log. known contains those that preceded each bond transaction.
	convictions []conviction
	known       map[wallet.PaymentID][]conviction

	// isClosing is true once the operators have proposed to close the federation.
	isClosing bool
}

// A cause is a reason, recorded in the log, for removing a node.
type cause struct {
	node   *Node
	reason membership.Reason
}

func (s *escrow) federation() *bond.Federation { return must.Get(bonds.FederationOf(s.world.Charter)) }

// last returns the latest bond transaction in the best chain, or nil.
func (s *escrow) last() *bond.State {
	for i, t := range slices.Backward(s.bondTxs) {
		if s.isUnspent(t.OutPoint()) {
			return &s.bondTxs[i]
		}
	}
	return nil
}

// hasBond reports whether a node has an unspent bond in the best chain.
func (s *escrow) hasBond(n *Node) bool { return s.hasBondOf(n, s.admissions[n]) }

func (s *escrow) hasBondOf(n *Node, admission uint64) bool {
	last := s.last()
	if last == nil {
		return false
	}
	i := slices.IndexFunc(last.Descriptor.Bonds, func(b bond.Bond) bool {
		return b.BondKey == n.Card.Bond && b.Admission == admission
	})
	return i >= 0 && s.isUnspent(last.BondOutPoint(i))
}

// hasLockedBond reports whether a node's bond is deep enough for the node to be promoted (spec bonds-4).
func (s *escrow) hasLockedBond(n *Node) bool {
	isOwn := func(b bond.Bond) bool { return b.BondKey == n.Card.Bond && b.Admission == s.admissions[n] }
	return s.hasBond(n) && slices.ContainsFunc(s.bondTxs, func(t bond.State) bool {
		return s.market.Depth(t.TxID) >= bond.Confirmations && slices.ContainsFunc(t.Descriptor.Bonds, isOwn)
	})
}

// owesDeposit reports whether a node wants to stay but has neither a bond nor a usable deposit.
func (s *escrow) owesDeposit(n *Node) bool {
	l := &s.world.ledger
	wantsToStay := n.isAdmitted && !n.isGone && !l.hasCause[n] && !l.hasLeft(n)
	if !wantsToStay || s.hasBond(n) {
		return false
	}

	deposit := s.deposits[n]
	isGood := s.isUnspent(deposit) && s.market.Depth(deposit.Hash) < lockTime/2
	return !n.neverPays && !isGood && !s.market.InMempool(deposit.Hash)
}

// tend pays outstanding deposits to the address shown by an honest member. Faulty nodes pay too, so that they can stay.
// Every third node also makes an underpayment.
func (s *escrow) tend() {
	if s == nil {
		return
	}

	w := s.world
	member := xslices.Find(w.Members(), func(n *Node) bool { return n.IsHonest() && n.isCaughtUp() })
	if member == nil {
		return
	}

	for _, n := range filter(w.Nodes, s.owesDeposit) {
		modules := wiring.Of(member.Core)
		shown := xslices.Find(modules.Bonds.Bonds(), func(b bonds.Status) bool { return b.ID == n.ID && !b.IsFormer })
		if shown.DepositAddress == "" {
			continue
		}

		key, _ := modules.Chain.CurrentKey()
		lock := s.federation().DepositLock(key.PublicKey(), n.Card.Bond)
		pay := func(value bitcoin.Sat) wire.OutPoint {
			at := w.Deposit(must.Get(bitcoin.ParseAddress(bitcoin.Regtest, shown.DepositAddress)), value)
			s.claims = append(s.claims, bond.UTXO{OutPoint: at, Value: value, Lock: lock})
			return at
		}

		s.deposits[n] = pay(bondParams().Deposit())
		if slices.Index(w.Nodes, n)%3 == 1 {
			short := pay(bondParams().Deposit() - 1)
			returned := s.require(fmt.Sprintf("the short deposit of %v is returned", n), paymentLimit, func() bool {
				return !s.isUnspent(short) && !s.market.InMempool(short.Hash)
			})
			returned.ignoresPauses = true
		}
	}
}

// record processes an event from the latest entry.
func (s *escrow) record(event module.Event) {
	if s == nil {
		return
	}

	w := s.world
	switch event := event.(type) {
	case membership.Admitted:
		s.lastAdmission++
		s.admissions[w.byID[event.Card.NodeID()]] = s.lastAdmission
		s.requireEntry(w.byID[event.Card.NodeID()])
	case membership.TargetCommitteeChosen:
		s.checkTargetCommittee(event.TargetCommittee)
		if event.Number == 1 {
			s.requireBonds()
		}
	case membership.Departing:
		s.recordCause(event.Card, event.Cause)
	case membership.DepartureWaiting:
		s.recordCause(event.Card, event.Cause)
		if event.Cause.Reason == membership.Left {
			s.requireLeaversRefund(w.byID[event.Card.NodeID()])
		}
	case membership.Dropped:
		s.recordCause(event.Card, event.Cause)
		s.requireRefund(w.byID[event.Card.NodeID()])
	case membership.Departed:
		s.requireRefund(w.byID[event.Card.NodeID()])
	case bonds.TransactionBuilt:
		s.bondTxs = append(s.bondTxs, event.State)
		outputs := s.federation().Outputs(&event.State)
		s.claims = append(s.claims, outputs...)
		s.refunds = append(s.refunds, outputs[1+len(event.Descriptor.Bonds):]...)
		if _, hasBegun := s.known[event.Payment]; !hasBegun {
			s.known[event.Payment] = s.convictions
		}
		// The wallet's event for the attempt may come later.
		w.After(0, func() { s.checkBondTx(event.State, s.known[event.Payment]) })
	}
}

// requireBonds sets standing deadlines for the first bond transaction, each renewal, and a new bond after an exit.
func (s *escrow) requireBonds() {
	renewed := s.require("the bonds are renewed", paymentLimit, func() bool {
		last := s.last()
		return s.isClosing || len(s.audit.keys) == 0 || (last != nil && s.market.Depth(last.TxID) <= renewalAge)
	})
	renewed.isStanding = true
	renewed.ignoresPauses = true

	lacksBond := func(n *Node) bool {
		stays := !n.isGone && !s.world.ledger.hasCause[n]
		return len(s.audit.keys) > 0 && stays && !s.hasBond(n)
	}
	bonded := s.require("each member that stays has a bond", paymentLimit, func() bool {
		return s.isClosing || !slices.ContainsFunc(s.world.Members(), lacksBond)
	})
	bonded.isStanding = true
	bonded.ignoresPauses = true

	// After a deep reorg, a bond transaction can confirm without a deposit that it has reserved (spec wallet-2).
	canGetBond := func(n *Node) bool {
		deposit := s.deposits[n]
		isReserved := s.isUnspent(deposit) && s.txs[deposit.Hash].wasUndone && s.audit.isLeftReserved(deposit)
		return lacksBond(n) && !isReserved
	}
	bonded.isExcused = func() bool { return !slices.ContainsFunc(s.world.Members(), canGetBond) }
}

// isInBondTx reports whether the members have built a bond transaction that turns a deposit into a bond.
func (s *escrow) isInBondTx(deposit wire.OutPoint) bool {
	for _, bondTx := range s.bondTxs {
		for _, b := range bondTx.Descriptor.Bonds {
			if b.Deposit.OutPoint == deposit {
				return true
			}
		}
	}
	return false
}

// requireEntry sets the deadline for a pending member to pass the gate. The ceremony deadline starts after that.
func (s *escrow) requireEntry(n *Node) {
	l := &s.world.ledger
	var entry *requirement
	var wasDeep bool
	entry = s.require(fmt.Sprintf("%v enters the next committee or is dropped", n), paymentLimit, func() bool {
		// If a reorg undoes a deep deposit, a bond transaction from the losing branch can keep it reserved until the
		// conflicting transaction is final. docs/spec/funds/bonds.md lists this as a limitation. This function only
		// runs occasionally, so a bond transaction that spends the deposit may be the only sign that it was ever deep.
		isDeep := s.market.Depth(s.deposits[n].Hash) >= bond.Confirmations
		if !isDeep && (wasDeep || s.isInBondTx(s.deposits[n])) {
			entry.limit = paymentLimit + chainstate.FinalDepth
		}
		wasDeep = isDeep

		awaitsPromotion := n.isSpare && (s.hasLockedBond(n) || s.isClosing)
		hasEntered := n.IsMember() || slices.Contains(l.targetCommittee, n)
		return hasEntered || l.hasLeft(n) || n.isGone || awaitsPromotion
	})
	entry.ignoresPauses = true
}

// requireRefund sets the deadline for spending a node's bond and any refund outputs it turns into (L5).
func (s *escrow) requireRefund(n *Node) {
	admission := s.admissions[n]
	isRefunded := func() bool { return s.isRefunded(n, admission) }
	refunded := s.require(fmt.Sprintf("%v is refunded (L5)", n), paymentLimit, isRefunded)
	refunded.ignoresPauses = true
}

// requireLeaversRefund is like requireRefund for a member that has asked to leave but keeps its seat. The deadline
// starts at the leave timeout (spec bonds-5).
func (s *escrow) requireLeaversRefund(n *Node) {
	admission := s.admissions[n]
	dueAt := s.market.Height() + bitcoin.Height(bondParams().LeaveTimeout)
	isOnTime := func() bool { return s.market.Height() < dueAt || s.isRefunded(n, admission) }
	refunded := s.require(fmt.Sprintf("%v is refunded after the leave timeout (bonds-5)", n), paymentLimit, isOnTime)
	refunded.isStanding = true
	refunded.ignoresPauses = true
}

// isRefunded reports whether the bond for one of a node's admissions is spent, and so are all its refund outputs.
func (s *escrow) isRefunded(n *Node, admission uint64) bool {
	isOwed := func(u bond.UTXO) bool { return u.Lock.Owner == n.Card.Bond && s.isUnspent(u.OutPoint) }
	return !s.hasBondOf(n, admission) && !slices.ContainsFunc(s.refunds, isOwed)
}

// checkTargetCommittee checks that each pending member in the next committee has had a deeply confirmed bond.
func (s *escrow) checkTargetCommittee(targetCommittee []module.MemberID) {
	for _, n := range filter(s.world.nodes(targetCommittee), func(n *Node) bool { return !n.IsMember() }) {
		isDeepBond := func(u bond.UTXO) bool {
			isBond := u.Lock.Path == bond.BondPath && u.Lock.Owner == n.Card.Bond && !slices.Contains(s.refunds, u)
			seen := s.txs[u.OutPoint.Hash]
			if !isBond || seen == nil {
				return false
			}
			return max(seen.deepest, s.market.Depth(u.OutPoint.Hash)) >= bond.Confirmations
		}
		if !slices.ContainsFunc(s.claims, isDeepBond) {
			s.world.failf("pending member %v got shares with no deep bond", n)
		}
	}
}

// checkBondTx checks that each node gets back what it puts in, either as a bond or, once it has left, as a refund. It
// only loses the entry fee and exactly the penalty for its convictions (S6).
func (s *escrow) checkBondTx(state bond.State, convictions []conviction) {
	w := s.world
	tx := s.audit.attempts[state.TxID].tx
	params := bondParams()

	for _, n := range w.Nodes {
		var due, got bitcoin.Sat
		for _, u := range s.claims {
			if u.Lock.Owner != n.Card.Bond {
				continue
			}
			if spends(tx, u.OutPoint) {
				due += u.Value
				if u.Lock.Path == bond.DepositPath {
					due -= params.EntryFee
				}
			}

			if u.OutPoint.Hash == state.TxID {
				out := tx.TxOut[u.OutPoint.Index]
				if bytes.Equal(out.PkScript, must.Get(u.Lock.Output()).Script) {
					got += bitcoin.Sat(out.Value)
				}
				if slices.Contains(s.refunds, u) && !s.mayBeRefunded(n, state) {
					w.failf("bond transaction %v refunded %v before it left", state.TxID, n)
				}
			}
		}

		if want := penalties(n, state.Descriptor.Refunds, convictions); !slices.Contains(want, due-got) {
			w.failf("S6: bond transaction %v took %v from %v and returned %v, want a penalty of %v",
				state.TxID, due, n, got, want)
		}
	}
}

// mayBeRefunded reports whether a bond transaction has a reason to refund a node: the federation is closing, the node
// has left or asked to leave, or the refund is for an earlier admission.
func (s *escrow) mayBeRefunded(n *Node, state bond.State) bool {
	if s.isClosing || s.world.ledger.hasLeft(n) || s.hasCause(n, membership.Left) {
		return true
	}
	isOld := func(r bond.Refund) bool { return r.BondKey == n.Card.Bond && r.Admission < s.admissions[n] }
	return slices.ContainsFunc(state.Descriptor.Refunds, isOld)
}

// checkReturn checks that an attempt by the bonds module is either a bond transaction or pays a deposit or refund to
// its owner's wallet (S6).
func (s *escrow) checkReturn(t *attempt) {
	if slices.ContainsFunc(s.bondTxs, func(state bond.State) bool { return state.TxID == t.id }) {
		return
	}

	u := xslices.Find(s.claims, func(u bond.UTXO) bool { return spends(t.tx, u.OutPoint) })
	payee := market.Script(heir) // The fee reserve has no owner, so it goes to the heir on closing.
	isOwed := s.isClosing
	if owner := xslices.Find(s.world.Nodes, func(n *Node) bool { return n.Card.Bond == u.Lock.Owner }); owner != nil {
		payee = walletScript(owner)
		isOwed = u.Lock.Path == bond.DepositPath || slices.Contains(s.refunds, u)
	}

	paysAll := func(out *wire.TxOut) bool {
		return bytes.Equal(out.PkScript, payee) && bitcoin.Sat(out.Value) == u.Value-t.fee
	}
	if !isOwed || len(t.tx.TxIn) != 1 || !paysAll(t.tx.TxOut[0]) {
		s.world.failf("S6: attempt %v of %v is neither a bond transaction nor a refund to an owner", t.id, t.payment)
	}
}

// walletScript returns the script of a node's refund address.
func walletScript(n *Node) []byte { return market.Script("wallet of " + n.Card.Name) }

func (s *escrow) hasCause(n *Node, reason membership.Reason) bool {
	return slices.Contains(s.causes, cause{n, reason})
}

// exits returns exit transactions for each of a node's outputs whose delay has passed.
func (s *escrow) exits(n *Node) []*wire.MsgTx {
	var txs []*wire.MsgTx
	for _, u := range s.claims {
		if u.Lock.Owner == n.Card.Bond && s.isUnspent(u.OutPoint) && s.market.Depth(u.OutPoint.Hash) >= lockTime {
			txs = append(txs, s.exit(n, u))
		}
	}
	return txs
}

func (s *escrow) exit(n *Node, u bond.UTXO) *wire.MsgTx {
	// Package bond executes the script of every exit it signs, which fails without the real curve.
	if !hasRealCurve {
		const fee = 1000
		return s.market.Spend([]wire.OutPoint{u.OutPoint}, market.Output(exitScript(n), u.Value-fee))
	}

	exit := must.Get(bond.NewExit(u, exitScript(n), bitcoin.PerVByte(10)))
	return must.Get(exit.Sign(&n.keys.Bond, [32]byte{}))
}

func exitScript(n *Node) []byte { return market.Script("exit of " + n.String()) }

// checkExits checks that each member can withdraw its bond unilaterally once the federation has been gone long enough
// (L5).
func (s *escrow) checkExits() {
	if s == nil {
		return
	}
	for _, n := range filter(s.world.Nodes, s.hasBond) {
		for _, tx := range s.exits(n) {
			s.mineAlone(tx)
		}
		if got := s.received(exitScript(n)); got < bondParams().Amount*99/100 {
			s.world.failf("L5: %v withdrew %v unilaterally, want its bond", n, got)
		}
	}
}
