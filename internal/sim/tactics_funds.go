package sim

import (
	"encoding/binary"
	"fmt"
	"slices"

	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/base/codec"
	"github.com/frostfed/frostfed/internal/funds/modules/chainstate"
	"github.com/frostfed/frostfed/internal/funds/modules/treasury"
	"github.com/frostfed/frostfed/internal/funds/modules/wallet"
	"github.com/frostfed/frostfed/internal/funds/pool/poolstate"
	"github.com/frostfed/frostfed/internal/funds/wiring"
	"github.com/frostfed/frostfed/internal/modules/pause"
	"github.com/frostfed/frostfed/internal/protocols/replica"
	"github.com/frostfed/frostfed/internal/sim/market"
	"github.com/frostfed/frostfed/internal/testutil/must"
)

// This file contains the adversary's attacks on funds.

// FundsTactics returns the delaying tactics for a world with funds.
func FundsTactics() []Tactic {
	return []Tactic{BankSignatures, Pin, MisreportFees, GrabAddresses, Embezzle, Exit}
}

// BankSignatures saves every signed attempt instead of broadcasting it. As soon as it can, it gets a miner to confirm
// an attempt that the federation has replaced or abandoned. Combined with [WithholdSignatures], it may be the only node
// with such a signature.
var BankSignatures = Tactic{Name: "bank signatures", move: (*agent).bank, mine: func(a *agent) {
	e := a.world.economy
	a.bank()
	for _, p := range e.audit.payments {
		for _, t := range p.attempts {
			isOutdated := t != p.newest() || p.state != wallet.Pending
			isUsable := t.signed != nil && isOutdated && p.mined() == nil
			if !isUsable || !a.chance(2) {
				continue
			}

			isMined := e.mineAlone(t.signed)
			if isMined {
				a.world.logf("%v gets outdated attempt %v mined", a.node, t.id)
				a.outdatedMined++
			}
		}
	}
}}

// bank collects the signed attempts from the node's own Core.
func (a *agent) bank() {
	n := a.node
	audit := &a.world.economy.audit
	n.Bitcoin.NoRelay = true
	for _, p := range filter(audit.payments, (*payment).isUnconfirmed) {
		if n.process == nil || p.newest().signed != nil {
			continue
		}
		if tx, ok := wiring.Of(n.Core).WalletReactor.Transaction(p.id); ok {
			audit.checkSigned(tx)
		}
	}
}

// Pin controls every payee and pins each attempt as soon as it's in the mempool. It knows the fee rates of upcoming
// blocks and stays just below them, so its pins cost nothing.
var Pin = Tactic{Name: "pin", watchMempool: func(a *agent) {
	e := a.world.economy
	below := e.market.Fees().Clearing
	for _, fees := range e.upcoming {
		below = min(below, fees.Clearing)
	}

	for _, p := range filter(e.audit.payments, (*payment).isUnconfirmed) {
		for _, t := range p.attempts {
			i := slices.IndexFunc(t.tx.TxOut, func(out *wire.TxOut) bool {
				return slices.Contains(t.payees, string(out.PkScript))
			})
			if i < 0 || !e.market.InMempool(t.id) {
				continue
			}
			if err := e.market.Pin(outPoint(t.id, i), below); err == nil {
				a.pins++
			}
		}
	}
}}

// MisreportFees sends an extreme estimate and fee limit with each command, and claims that its node doesn't relay TRUC.
var MisreportFees = Tactic{Name: "misreport fees", silences: chainstate.Name, command: func(a *agent, cmd *command) {
	extremes := []bitcoin.SatPerKWU{bitcoin.LowestFeeRate, bitcoin.MaxFeeRate}
	report := feeReport{rate: pick(a, append(extremes, 0)), feeMax: pick(a, extremes)}
	cmd.Ops = append(cmd.Ops, newDirectOp(chainstate.Name, codec.Write(report.layout)))
}}

// GrabAddresses reserves more addresses than its quota allows with each command, and pauses and resumes at random.
var GrabAddresses = Tactic{Name: "grab addresses", command: func(a *agent, cmd *command) {
	w := a.world
	if !a.takesChance() {
		return
	}

	for range gapLimit / 2 {
		reservation := must.Get(treasury.ReserveOp(fmt.Sprintf("%x", a.randomBytes(8)), ""))
		cmd.Ops = append(cmd.Ops, newDirectOp(treasury.Name, reservation))
	}

	// serial u64 | paused u8 | an empty reason
	pauseOrder := append(binary.BigEndian.AppendUint64(nil, uint64(w.Now())), byte(a.intN(2)), 0)
	cmd.Ops = append(cmd.Ops, newDirectOp(pause.Name, pauseOrder))
}}

// Embezzle opens well-formed proposals that only some honest members approve, or none do. It also repeats proposals
// that have already been paid.
var Embezzle = Tactic{Name: "embezzle", command: func(a *agent, cmd *command) {
	if a.takesChance() && len(a.world.economy.audit.keys) > 0 {
		cmd.Ops = append(cmd.Ops, a.theftOp())
	}
}}

// takesChance reports whether to add to a command. Each addition prompts the honest members to respond, which in turn
// makes the Core send more commands, so the agent backs off until a client requests something new.
func (a *agent) takesChance() bool {
	a.chances++
	return a.chance(2 + a.chances/4)
}

func (a *agent) theftOp() replica.Op {
	e := a.world.economy
	thief := market.Script("adversary")
	account := pick(a, []string{treasury.Name, poolstate.Name})
	utxo := pick(a, append(e.audit.unspent(account), market.TXO{Value: BTC}))

	const maxPayouts = 20
	if len(e.clients.payouts) == 0 || (len(e.clients.payouts) < maxPayouts && a.chance(8)) {
		e.clients.newPayout(1, BTC/100, byte(a.intN(everybody)))
	}
	payout := pick(a, e.clients.payouts)
	list := payout.list()

	switch a.intN(10) {
	case 0:
		list = must.Get(bitcoin.NewPayoutListWithRest(bitcoin.Regtest, list.PayoutID, list.Payees, thief))
	case 1:
		list.PayoutID = "once more"
	case 2:
		list.Payees = []bitcoin.Payee{{Script: thief, Amount: list.Total()}}
	case 3:
		return openOp(treasury.Name, must.Get(treasury.CancelProposal(payout.ID)))
	case 4:
		return openOp(wallet.Name, wallet.AbandonProposal(wallet.PaymentID(a.intN(len(e.audit.payments)+1))))
	case 5:
		sweep := codec.Write(func(c *codec.Codec) { bitcoin.LayoutOutPoint(c, &utxo.OutPoint) })
		return openOp(treasury.Name, append([]byte{byte(treasury.Sweep), 1}, sweep...))
	}

	// A copy is flagged even if the treasury's version is too old for that. A flagged rest can't be encoded.
	isFlagged := payout.isCopied && !payout.isFlagged() && list.Rest == nil
	return openOp(treasury.Name, must.Get(treasury.PayoutProposal(list, nil, isFlagged)))
}

// Exit withdraws the node's bond and deposits as soon as their delay allows, even while a bond transaction is spending
// them.
var Exit = Tactic{Name: "exit", mine: func(a *agent) {
	if s := a.world.economy.escrow; s != nil {
		for _, tx := range s.exits(a.node) {
			isMined := s.mineAlone(tx)
			if isMined {
				a.world.logf("%v exits in %v", a.node, tx.TxHash())
			}
		}
	}
}}

// SendDust has a third party pay many tiny amounts to the federation's addresses, some below the dust limit.
func (w *World) SendDust(count int) {
	audit := &w.economy.audit
	var outputs []*wire.TxOut
	for range count {
		script := w.addressOf(w.intN(len(audit.keys)))
		if w.economy.Pool && w.chance(count) {
			script = audit.derive(len(audit.keys)-1, bitcoin.Path{Branch: bitcoin.Pool})
		}
		outputs = append(outputs, market.Output(script, bitcoin.Sat(1+w.intN(1000))))
	}

	w.logf("a third party sends %d outputs of dust", count)
	tx := w.Market().PayMany(outputs...)
	w.economy.outsiders.dust[tx.TxHash()] = true
}

// DoubleSpend reverses a third party's confirmed payment with a reorg. It returns false if it can't, for example
// because the payment is final.
func (w *World) DoubleSpend(deposit wire.OutPoint) bool {
	depth := w.Market().Depth(deposit.Hash)
	if depth <= 0 || depth >= chainstate.FinalDepth {
		return false
	}
	return w.Reorg(depth, w.Market().DoubleSpend(deposit.Hash))
}

// SwapAttempt reorgs the chain to replace a confirmed payment's attempt with another signed attempt, which invalidates
// everything that spends the change. It reports whether there was such a payment.
func (w *World) SwapAttempt() bool {
	for _, p := range w.economy.audit.payments {
		mined := p.mined()
		for _, t := range p.attempts {
			if mined == nil || t == mined || t.signed == nil {
				continue
			}
			depth := w.Market().Depth(mined.id)
			if depth >= chainstate.FinalDepth {
				continue
			}

			isSwapped := w.Reorg(depth, t.signed)
			if isSwapped {
				return true
			}
		}
	}
	return false
}
