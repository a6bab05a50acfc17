package federation

import (
	"bytes"
	"cmp"
	"maps"
	"slices"

	"github.com/btcsuite/btcd/chainhash/v2"
	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/legacy/dkg"
	"github.com/frostfed/frostfed/internal/legacy/epoch"
	"github.com/frostfed/frostfed/internal/legacy/federation/ledger"
	"github.com/frostfed/frostfed/internal/legacy/federation/treasury"
	"github.com/frostfed/frostfed/internal/legacy/membership"
	"github.com/frostfed/frostfed/protocols"
)

// Membership rests on what became of some outputs: threads, bonds, deposits. The ledger
// follows them with the blocks. Of those that are older than the blocks it saw, or of
// which it learned later, the Core asks the driver.

// OutputQuery names an output that the driver is asked about.
type OutputQuery struct {
	OutPoint wire.OutPoint
	Script   []byte         // that it pays to; nil: not known
	From     bitcoin.Height // no block below made it; 0: not known
	Unspent  bool           // whether it counts only while it is unspent
}

// askOutputs asks the driver for what is not known.
func (b *bonded) askOutputs(out *Effects) {
	q := FindOutputs{At: b.tip().BlockID}
	for _, op := range b.ledger.Ask() {
		q.Outputs = append(q.Outputs, b.query(op))
	}
	if len(q.Outputs) > 0 {
		out.Out = append(out.Out, q)
	}
}

// query returns what is known of an output: its script and birth make it cheap to find for a light client.
func (b *bonded) query(op wire.OutPoint) OutputQuery {
	q := OutputQuery{OutPoint: op}
	for _, e := range b.eras {
		if e.state == nil || e.state.TxID != op.Hash {
			continue
		}
		if q.From = b.startHeight(e); e == b.acting {
			q.From = max(b.since, q.From)
		}
		if op.Index == 0 {
			q.Script = e.state.Thread().Script
		} else if int(op.Index) <= e.n() {
			q.Script = e.state.Bond(int(op.Index) - 1).Script
		}
		return q
	}
	if l := b.spending(op); l != nil { // nothing spends it before the block that its payment names
		for _, a := range l.state.Live() {
			if slices.Contains(a.Inputs, op) {
				q.From = a.LockTime
				return q
			}
		}
	}
	if f := b.founding; f != nil && b.machine == nil {
		for _, named := range f.deposits {
			q.Unspent = q.Unspent || slices.ContainsFunc(named, func(d foundersDeposit) bool { return d.op == op })
		}
		for _, o := range b.tip().Outputs() {
			if o.SpentAt != 0 && o.SpentBy == op.Hash {
				q.From = o.SpentAt // it is of the founding, which spends deposits
			}
		}
		return q
	}
	// A deposit of an applicant: it is for the current epoch.
	if m := b.machine; m != nil && b.acting.state != nil {
		q.From = max(b.since, b.startHeight(b.acting))
		for _, a := range m.Applications() {
			if a.Deposit == op { // or of nobody: a stranger's word must not have members search all blocks
				q.Unspent, q.Script = true, b.acting.state.Deposit(a.Card.Bond).Script
			}
		}
	}
	return q
}

// startHeight returns the height at which the epoch began, if it is the one that this member started with, and
// otherwise 0.
func (b *bonded) startHeight(e *era) bitcoin.Height {
	if b.cfg.Start == nil || e.state == nil || b.cfg.Start.TxID != e.state.TxID {
		return 0
	}
	return b.cfg.StartHeight
}

// OutputsFound answers FindOutputs: what the chain with tip at says of those outputs;
// Height is 0 of one that is not there. An answer for another chain than the one this
// member follows, or for one that it has not reached, is asked for again.
func (c *Core) OutputsFound(now protocols.Time, at ledger.BlockID, outputs []ledger.Output) (out Effects) {
	records := c.ledger.Found(at, outputs)
	if len(records) > 0 {
		c.persistAll(&out, records)
		c.touchLogs()
	}
	if len(records) > 0 || c.tip().BlockID != at {
		c.look()
		c.run(now, &out)
	}
	return out
}

// settledOutputs reports whether all is known without which the machine would take an
// epoch for undone: threads and bonds. Of anything else a stranger could make us wait
// for an answer.
func (b *bonded) settledOutputs() bool {
	return !slices.ContainsFunc(b.ledger.Unknown(), func(op wire.OutPoint) bool {
		return slices.ContainsFunc(b.eras, func(e *era) bool {
			return e.state != nil && e.state.TxID == op.Hash && int(op.Index) <= e.n()
		})
	})
}

// look shows the current chain to the membership machine, or to the founder or applicant that has none yet.
func (c *Core) look() {
	if c.bonded != nil && !slices.Contains(c.queue, occurrence{event: chainSeen{}}) {
		c.post(nil, chainSeen{})
	}
}

func (b *bonded) showChain(now protocols.Time, out *Effects) {
	if _, ok := b.ledger.Tip(); !ok || b.rereading() {
		return
	}
	if b.founding != nil {
		b.foundingStep(now, out)
	}
	if b.applicant != nil {
		b.applicantStep(out)
	}
	b.findVariant(out)
	b.askOutputs(out)
	if b.machine == nil || !b.settledOutputs() {
		return
	}
	chain := b.chainUpTo(b.tip())
	chain.Silent, chain.Missing, chain.Proved = b.silent(chain.Height), b.missing(), b.accusations()
	b.fromMembership(out, b.machine.Tip(chain))
	b.post(nil, chainShown{})
}

// chainWasShown continues with work that had to wait until the machine saw the chain.
func (b *bonded) chainWasShown(now protocols.Time, out *Effects) {
	if b.rereading() {
		return
	}
	b.askOutputs(out)
	b.askWhy(now)
	// A reorganisation may have undone what ended the epoch. If its decision arrives after all,
	// another epoch acts.
	if b.astray && b.acting.state != nil && b.lives(b.acting.state.ThreadOutPoint()) {
		b.astray, b.alive = false, b.machine.View().Alive
	}
	for _, number := range slices.Sorted(maps.Keys(b.due)) {
		b.eraseShares(now, out, number) // its time has come, or it waits for coins
	}
}

// scripts are those of the thread and the bonds with which an epoch begins. They are the same whatever
// fee the transition paid.
func (e *era) scripts() map[string]bool {
	if e.state == nil || e.outputs != nil {
		return e.outputs
	}
	e.outputs = map[string]bool{string(e.state.Thread().Script): true}
	for i := range e.state.Members {
		e.outputs[string(e.state.Bond(i).Script)] = true
	}
	return e.outputs
}

// findVariant looks whether a reorganisation put another variant of a transition into the chain, with
// another fee. The machine knows the variants of those that it saw decided; of the first epoch that it
// knows, the outputs tell, and of the one that an applicant asked.
func (b *bonded) findVariant(out *Effects) {
	e := b.eraWith(func(e *era) bool {
		return e.state != nil && (b.machine == nil && b.applicant != nil || b.machine != nil && b.machine.Knows(e.number))
	})
	if e == nil {
		return
	}
	if _, there := b.tip().Output(e.state.ThreadOutPoint()); there || !b.settledOutputs() {
		return
	}
	for _, o := range b.tip().Outputs() {
		if o.OutPoint.Index != 0 || !e.scripts()[string(o.Script)] {
			continue
		}
		if state, ok := b.outcome(e.state.Epoch, o.OutPoint.Hash); ok {
			e.state = state
			b.saveEra(out, e)
			if b.look(); b.machine != nil {
				b.fromMembership(out, b.machine.Shown(state))
			}
			return
		}
	}
}

// chainUpTo is the chain as the machine takes it.
func (b *bonded) chainUpTo(v ledger.View) membership.Chain {
	chain := membership.Chain{Height: v.Height, Unknown: b.ledger.Unknown()}
	for _, op := range b.watched {
		if o, ok := v.Output(op); ok {
			chain.Outputs = append(chain.Outputs, membership.Output{OutPoint: op, Value: o.Amount, Script: o.Script,
				Height: o.Height, SpentAt: o.SpentAt, SpentBy: o.SpentBy})
		}
	}
	return chain
}

// movable are the coins of a key that may be moved to the next epoch's, the most valuable first. A transition takes only
// what keeps it possible: the next epoch pays from its first block on. Later a payment keeps its coins until it is outlived.
func (v *sight) movable(k *key) []bitcoin.Coin {
	c, l := v.log.core, v.log
	at, deep := treasury.Block{Height: v.chain.Height}, bitcoin.Height(c.terms().Depth)
	var out []bitcoin.Coin
	for _, coin := range v.chain.Coins() {
		depth := at.Height - coin.Height + 1
		switch {
		case coin.Key != k.id, coin.Path == treasury.PoolPath, coin.Coinbase && depth < membership.CoinbaseMaturity:
		case l.era == c.acting && !l.state.Sure(at, v, coin.OutPoint, deep):
		case l.era != c.acting && (depth < deep || l.state.Spends(coin.OutPoint) && l.state.Held(at, v, coin.OutPoint) && !c.outlived(l.era, at.Height)):
		default:
			out = append(out, coin.Coin)
		}
	}
	slices.SortStableFunc(out, func(a, b bitcoin.Coin) int { return -cmp.Compare(a.Amount, b.Amount) })
	return out
}

// start returns the height of the block with which an epoch began, or 0 if the chain does not hold it.
func (c *Core) start(v ledger.View, e *era) bitcoin.Height {
	thread, _ := v.Output(e.state.ThreadOutPoint())
	return thread.Height
}

// outlived reports whether the epoch after an era's is final. A payment of that era had
// that long to be mined; then its coins are moved, before the shares are erased. Else they
// would be lost, and the payout list with them.
func (c *Core) outlived(e *era, tip bitcoin.Height) bool {
	return e.state != nil && c.bonded.alive && (e.number+1 < c.acting.number ||
		e.number < c.acting.number && tip >= c.bonded.since+bitcoin.Height(c.terms().Final))
}

// silent are the members without a sign of life for so many blocks that they may be
// expelled. A member that is cut off counts nobody's silence: it starts counting when it
// hears from as many as it takes to sign.
func (b *bonded) silent(tip bitcoin.Height) []protocols.NodeID {
	limit := bitcoin.Height(b.terms().Silent)
	heard := 1
	for _, id := range b.acting.members {
		if p := b.peers[id]; p != nil && p.heardAt+max(2, limit/2) >= tip {
			heard++
		}
	}
	if heard < b.acting.t || b.acting.index < 0 {
		b.steady = 0
		return nil
	}
	if b.steady == 0 {
		b.steady = tip
	}
	var out []protocols.NodeID
	for _, id := range b.acting.members {
		if p := b.peers[id]; p != nil && tip >= max(p.heardAt, b.steady)+limit {
			out = append(out, id)
		}
	}
	return out
}

// missing are the members for whose part the key of the next epoch waits.
func (b *bonded) missing() (out []protocols.NodeID) {
	for e := range b.live() {
		if e.making == nil || e.number != b.acting.number+1 {
			continue
		}
		out = nil // of the last one: those before were given up
		for _, s := range e.dkg.Sessions() {
			if s.Phase != dkg.PhaseFailed {
				out = s.Waiting
			}
		}
	}
	return out
}

// outcome is the state of an epoch that the transaction with that ID began, as far as
// its outputs show: they pay to scripts that commit to the descriptor.
func (b *bonded) outcome(next *epoch.Epoch, txid chainhash.Hash) (*epoch.State, bool) {
	thread, ok := b.tip().Output(wire.OutPoint{Hash: txid})
	if !ok || !bytes.Equal(thread.Script, next.Thread().Script) {
		return nil, false
	}
	state := &epoch.State{Epoch: next, TxID: txid, Pot: thread.Amount}
	for i, m := range next.Members {
		bond, ok := b.tip().Output(state.BondOutPoint(i))
		if !ok || !bytes.Equal(bond.Script, next.Bond(i).Script) || bond.Amount != m.Value {
			return nil, false
		}
	}
	return state, true
}
