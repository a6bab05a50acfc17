package sim

import (
	"fmt"
	"slices"

	"github.com/btcsuite/btcd/chainhash/v2"
	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/base/codec"
	"github.com/frostfed/frostfed/internal/base/xslices"
	"github.com/frostfed/frostfed/internal/funds/modules/chainstate"
	"github.com/frostfed/frostfed/internal/funds/modules/treasury"
	"github.com/frostfed/frostfed/internal/funds/modules/wallet"
	"github.com/frostfed/frostfed/internal/funds/pool/poolstate"
	"github.com/frostfed/frostfed/internal/funds/wiring"
	"github.com/frostfed/frostfed/internal/modules/keys"
	"github.com/frostfed/frostfed/internal/protocols/replica"
	"github.com/frostfed/frostfed/internal/sim/market"
	"github.com/frostfed/frostfed/internal/testutil/must"
	"github.com/frostfed/frostfed/protocols/module"
)

// worthSweeping is a value above which a UTXO is worth the fee to sweep it in any simulated market.
const worthSweeping = BTC / 20

// fullBatch is the most blocks that one observation can contain (spec chain-2).
const fullBatch = 64

// An audit checks what happens to the federation's funds. It uses the log to learn which transactions exist, and gets
// everything else from the chain and the clients' requests. It derives the federation's scripts independently.
type audit struct {
	*economy

	// keys lists the treasury keys, oldest first. scripts contains the treasury and pool addresses.
	keys    []bitcoin.Key
	scripts map[string]address
	ours    []address // the values of scripts, in a fixed order

	// blocks contains the hash of every block that has ever been in the best chain.
	blocks map[chainhash.Hash]bool

	// tip is the replicated state's chain tip. checkedTip is the tip at which the ledger was last reconciled with the
	// chain.
	tip, checkedTip chainhash.Hash

	// receipts contains each payout's receipts at checkedTip. checkedNodes lists the nodes that were checked there.
	receipts     [][]treasury.Receipt
	checkedNodes []*Node

	// height is the height of tip, and tickHeight was its height at the economy's last tick.
	height, tickHeight bitcoin.Height

	// posted is the sum of the ledger entries for each account.
	posted map[string]bitcoin.Sat

	// reports contains each honest member's latest fee estimate. lowRate and highRate bound the state's fee rate.
	reports           map[*Node]bitcoin.SatPerKWU
	lowRate, highRate bitcoin.SatPerKWU

	// lowRates and highRates contain those bounds as of when the state connected each block.
	lowRates, highRates rateHistory

	// cancelsNext is set by CancelNextSystemPayment and cleared when a sweep or payday starts.
	cancelsNext bool

	payments []*payment // by number
	attempts map[chainhash.Hash]*attempt
}

// An address is one of the federation's scripts.
type address struct {
	script  []byte
	account string
	key     int // index into audit.keys
}

func newAudit(e *economy) audit {
	height, genesis := e.market.Tip()
	return audit{
		economy:    e,
		tip:        genesis,
		height:     height,
		tickHeight: height,
		scripts:    make(map[string]address),
		blocks:     make(map[chainhash.Hash]bool),
		posted:     make(map[string]bitcoin.Sat),
		reports:    make(map[*Node]bitcoin.SatPerKWU),
		attempts:   make(map[chainhash.Hash]*attempt),
	}
}

func (a *audit) isAtTip() bool {
	_, tip := a.market.Tip()
	return a.tip == tip
}

// isCatchingUp reports whether the state has read at least a full batch since the last tick. A long backlog takes many
// entries, however well the federation works.
func (a *audit) isCatchingUp() bool { return a.height >= a.tickHeight+fullBatch }

// record processes an event from the latest entry.
func (a *audit) record(event module.Event) {
	w := a.world
	switch event := event.(type) {
	case keys.KeyUsable:
		if event.Key.Kind == keys.Treasury {
			a.addKey(event.Key)
		}
	case chainstate.Extended:
		if !a.blocks[event.Hash] {
			w.failf("S2: the state connected block %d, which no honest node has seen", event.Height)
		}
		a.boundRate()
		a.lowRates.record(a.height, event.Height, a.lowRate)
		a.highRates.record(a.height, event.Height, a.highRate)
		a.tip = event.Hash
		a.height = event.Height
	case chainstate.Rewound:
		a.tip = event.Hash
		a.height = event.Height
	case wallet.LedgerPosted:
		a.posted[event.Entry.Account] += event.Entry.Net()
	case wallet.LedgerReverted:
		a.posted[event.Entry.Account] -= event.Entry.Net()
	case wallet.AttemptAdded:
		a.addAttempt(event.Payment)
	case wallet.StateChanged:
		p := a.payments[event.Payment.ID-1]
		p.state = event.Payment.State
		p.height = event.Payment.Height
		p.isBeforeReceipts = p.state == wallet.Settled && w.ledger.versions[treasury.Name] < 3
		w.logf("slot %d: %v is %v", w.Entries()-1, p, p.state)
	}
}

// addKey derives the addresses of a new key. The UTXOs of all older keys must now be swept (L4).
func (a *audit) addKey(key keys.Key) {
	a.keys = append(a.keys, must.Get(bitcoin.NewKey(bitcoin.Regtest, bitcoin.PublicKey(key.Public), key.ChainCode)))
	for _, utxo := range a.unspent(treasury.Name) {
		a.requireSweep(utxo.OutPoint, utxo.Value)
	}

	for index := range uint32(treasury.ChangeAddresses) {
		a.derive(len(a.keys)-1, bitcoin.Path{Branch: bitcoin.Change, Index: index})
	}
	a.derive(len(a.keys)-1, bitcoin.Path{Branch: bitcoin.Pool})
}

// derive returns an address's script. From then on, UTXOs paying that script count as the federation's.
func (a *audit) derive(key int, path bitcoin.Path) []byte {
	added := address{script: must.Get(a.keys[key].Derive(path)).Script, account: treasury.Name, key: key}
	if path.Branch == bitcoin.Pool {
		added.account = poolstate.Name
	}
	if _, isKnown := a.scripts[string(added.script)]; !isKnown {
		a.scripts[string(added.script)] = added
		a.ours = append(a.ours, added)
	}
	return added.script
}

// unspent returns an account's UTXOs in the best chain, excluding dust.
func (a *audit) unspent(account string) []market.TXO {
	var utxos []market.TXO
	for _, address := range a.ours {
		for _, utxo := range a.outputsTo(address.script) {
			if a.ownerOf(utxo.OutPoint, address) == account {
				utxos = append(utxos, utxo)
			}
		}
	}
	return filter(utxos, func(utxo market.TXO) bool { return utxo.SpentAt == 0 && utxo.Value >= chainstate.DustLimit })
}

// ownerOf returns the account that owns an output paying the given address.
func (a *audit) ownerOf(outpoint wire.OutPoint, to address) string {
	if a.outsiders.dust[outpoint.Hash] {
		return treasury.Name
	}
	return to.account
}

func (a *audit) requireSweep(outpoint wire.OutPoint, value bitcoin.Sat) {
	if value >= worthSweeping {
		what := fmt.Sprintf("UTXO %v is swept from its old key (L4)", outpoint)
		r := a.require(what, paymentLimit, func() bool { return !a.isUnspent(outpoint) })
		r.isExcused = func() bool { return a.isLeftReserved(outpoint) }
	}
}

// isLeftReserved reports whether a UTXO is an input of an attempt whose payment confirmed without it. It can't be spent
// until that payment is final, unless it's at a retired treasury or pool address (spec wallet-2).
func (a *audit) isLeftReserved(outpoint wire.OutPoint) bool {
	utxo, _ := a.market.TXO(outpoint)
	if to, ok := a.scripts[string(utxo.Script)]; ok && a.outsiders.retiredIn[to.key] > 0 {
		return false
	}

	isInput := func(in *wire.TxIn) bool { return in.PreviousOutPoint == outpoint }
	spendsIt := func(at *attempt) bool { return slices.ContainsFunc(at.tx.TxIn, isInput) }
	return slices.ContainsFunc(a.payments, func(p *payment) bool {
		return p.state == wallet.Confirmed && slices.ContainsFunc(p.attempts, spendsIt)
	})
}

// checkMined checks a transaction in a new block.
func (a *audit) checkMined(tx *wire.MsgTx, id chainhash.Hash) {
	for i, out := range tx.TxOut {
		if to, ok := a.scripts[string(out.PkScript)]; ok && to.account == treasury.Name && to.key < len(a.keys)-1 {
			a.requireSweep(outPoint(id, i), bitcoin.Sat(out.Value))
		}
		if r := a.clients.rows[string(out.PkScript)]; r != nil && len(a.outputsTo(out.PkScript)) > 1+len(r.twins) {
			a.world.failf("S3: transaction %v paid a row for the second time", id)
		}
	}

	mined := a.attempts[id]
	if mined != nil && mined.payment.wait == 0 {
		mined.payment.wait = int(a.market.Height() - mined.payment.begunAt)
	}
	if mined != nil && len(mined.payees) > 0 {
		a.clients.checkDailyLimit()
	}
}

// A feeReport is package chainstate's direct operation.
type feeReport struct {
	rate, feeMax bitcoin.SatPerKWU
	relaysTRUC   bool
}

func (r *feeReport) layout(c *codec.Codec) {
	codec.Int(c, 4, &r.rate, &r.feeMax)
	c.Bool(&r.relaysTRUC)
}

// recordOp processes an operation in the latest entry. It runs before the entry's events are recorded.
func (a *audit) recordOp(author *Node, op replica.Op) {
	raw, ok := directOpOf(op, chainstate.Name)
	if !ok || !author.IsHonest() {
		return
	}
	var report feeReport
	if !codec.Read(raw, report.layout) {
		return
	}

	if report.rate != 0 && !a.estimates[report.rate] {
		a.world.failf("I4: %v reported a fee rate of %v, which the market has never estimated", author, report.rate)
	}
	a.reports[author] = report.rate
	if a.tip == a.market.BlockAt(0).BlockHash() {
		a.boundRate() // The state sets its first fee rate without waiting for a block.
	}
}

// boundRate updates the range of honest estimates whenever the state sets its fee rate. If too few members have
// reported, the state keeps its old rate, so in that case the range is only widened.
func (a *audit) boundRate() {
	var rates []bitcoin.SatPerKWU
	for _, n := range filter(a.world.Members(), (*Node).isCorrect) {
		if rate, ok := a.reports[n]; ok {
			rates = append(rates, max(rate, bitcoin.MinFeeRate)) // A node without an estimate reports 0.
		}
	}

	if len(rates) < a.world.Committee().Threshold() && a.highRate > 0 {
		rates = append(rates, a.lowRate, a.highRate)
	}
	if len(rates) > 0 {
		a.lowRate, a.highRate = slices.Min(rates), slices.Max(rates)
	}
}

// checkState checks the state of an honest node that has applied the whole log. Most checks only run on the first
// node that reaches each best-chain tip.
func (a *audit) checkState(n *Node) {
	if !a.isAtTip() {
		return
	}
	if a.checkedTip == a.tip {
		if !slices.Contains(a.checkedNodes, n) {
			a.checkedNodes = append(a.checkedNodes, n)
			a.checkAgreement(n)
			a.clients.checkExemptions(n)
		}
		return
	}
	a.checkedTip = a.tip
	a.checkedNodes = []*Node{n}

	w := a.world
	modules := wiring.Of(n.Core)
	if rate := modules.Chain.MarketRate(); rate != 0 && (rate < a.lowRate || rate > a.highRate) {
		w.failf("I4: the fee rate is %v, but honest members estimate %v to %v", rate, a.lowRate, a.highRate)
	}

	for _, account := range []string{treasury.Name, poolstate.Name} {
		var balance bitcoin.Sat
		for _, utxo := range a.unspent(account) {
			balance += utxo.Value
		}
		if a.posted[account] != balance {
			w.failf("the %s ledger adds up to %v, but the on-chain balance is %v", account, a.posted[account], balance)
		}
	}

	for _, p := range filter(a.payments, (*payment).isUnconfirmed) {
		if status, _ := modules.WalletReactor.Status(n.local(wallet.Name), p.id); status.Wait.Reason == "" {
			w.failf("I5: %v doesn't show a wait reason for %v", n, p)
		}
	}
	for _, p := range a.clients.payouts {
		isWaiting := p.State == treasury.Queued || p.State == treasury.Paying
		if isWaiting && len(modules.TreasuryReactor.PayoutWaits(n.local(treasury.Name), p.ID)) == 0 {
			w.failf("I5: %v doesn't show a wait reason for payout %q", n, p.ID)
		}
	}

	a.checkFeeAlerts(n)
	a.checkCancellations(n)
	a.checkReceipts(n)
	a.clients.checkExemptions(n)
	a.pool.checkAccounts(n)
}

func (n *Node) local(name string) module.Local { return n.Core.Replica.Local(n.Now(), name) }

// blocksToFinality returns the number of blocks until every conflicted payment is dead for good and every canceled
// sweep or payday has released its inputs.
func (a *audit) blocksToFinality() int {
	blocks := 0
	for _, p := range a.payments {
		if depth := max(p.conflictDepth(), p.cancellationDepth()); depth > 0 {
			// The deepest conflict may be a double spend of a deposit. The wallet only counts conflicts over the
			// federation's own outputs (spec wallet-8), so it may have to wait longer.
			if p.state == wallet.Conflicted && p.height <= a.market.Height() {
				depth = min(depth, int(a.market.Height()-p.height)+1)
			}
			blocks = max(blocks, chainstate.FinalDepth-depth)
		}
	}
	return blocks
}

// ConfirmationWaits returns the number of blocks each confirmed payment took, counting from its first attempt.
func (w *World) ConfirmationWaits() []int {
	waits := xslices.Map(w.economy.audit.payments, func(p *payment) int { return p.wait })
	return filter(waits, func(wait int) bool { return wait > 0 })
}
