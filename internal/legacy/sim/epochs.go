package sim

import (
	"bytes"
	"strings"

	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/legacy/epoch"
	"github.com/frostfed/frostfed/internal/legacy/federation"
	"github.com/frostfed/frostfed/internal/legacy/federation/ledger"
	"github.com/frostfed/frostfed/internal/legacy/membership"
	"github.com/frostfed/frostfed/protocols"
)

// epochs is what a world with the knob Epochs has and others lack: members lock bonds and
// change, so that it matters who wants to speak with whom, drivers answer questions about
// outputs, and host keys are destroyed. What people do there is in epochs_people.go, what
// must be true in epochs_check.go.
type epochs struct {
	w       *world
	want    [][]bool // who wants to speak with whom
	finding []int    // by member: questions about outputs that are not answered
	people  *people
	check   *epochCheck
	proofs  map[uint32]*epoch.Proof   // that members publish, by epoch
	proved  map[uint32]*wire.MsgBlock // where the epoch begins by that
}

// bonds are the terms of these worlds.
func bonds() membership.Terms {
	return membership.Terms{
		Terms: epoch.Terms{Delay: 900, DepositDelay: 200, Depth: 3, MinBond: epoch.MinBond, EntryFee: 60_000,
			MaxFeeRate: bitcoin.PerVByte(16), Penalties: [3]uint16{500, 2_000, 10_000}},
		Num: 2, Den: 3, Final: 8, MinEpoch: 8, Refresh: 400, Window: 100, Round: 2, Keygen: 20, Bump: 8, Silent: 16,
		Joins: 2, Departs: 1, PotTarget: 150_000,
	}
}

// changing turns what a seed drew into a world whose members change. Each epoch bears f
// faulty members, so there are some more; and these are drawn anew, also from those that
// lie about membership or the founding. Members whose disk forgets, or that miss the end of
// an epoch, are among the f as long as that lasts.
func (k *Knobs) changing(seed uint64) {
	of := func(knob string) dice { return roll(seed, knob) }
	sizes, blocks := []int{4, 5, 5, 7}, int64(60)
	if k.Small {
		sizes, blocks = []int{4, 4, 5, 4}, 30
		k.Intruders = min(k.Intruders, 1)
	}
	k.N = pick(of("N"), sizes...)
	var kinds []string
	r := of("Adversaries")
	for range min(r.IntN(4), protocols.MaxFaulty(k.N)) {
		kinds = append(kinds, pick(r, pick(r, adversaries, changers)...))
	}
	k.Forget, k.Founding, k.Absent = 0, false, of("Absent").rare(4, int(membership.Mined))
	switch spare := protocols.MaxFaulty(k.N) - len(kinds); {
	case k.Absent > 0:
		kinds = kinds[:len(kinds)-max(0, 1-spare)]
	case spare > 0 && of("Forget").one(2):
		k.Forget, k.Unsynced, k.Restored = 1, of("Unsynced").Float64(), of("Restored").Float64()
	case len(kinds) > 0 && of("Founding").one(4):
		k.Founding = true
		if r.one(2) {
			kinds[0] = pick(r, founders...)
		}
	}
	k.Adversaries = strings.Join(kinds, "+")
	k.DeepReorgs, k.DoubleSpends, k.Graph = 0, 0, ""
	k.Reorgs, k.Mutes = min(k.Reorgs, 3), min(k.Mutes, 1)
	k.FaultTime, k.CalmTime = blocks*k.BlockTime, 300*k.BlockTime+600_000
}

func newEpochs(w *world) *epochs {
	e := &epochs{w: w, want: square[bool](len(w.members)), finding: make([]int, len(w.members)),
		proofs: make(map[uint32]*epoch.Proof), proved: make(map[uint32]*wire.MsgBlock)}
	for _, m := range w.members {
		m.cfg.Refund = home(m)
		m.cfg.Admit = func(*membership.Proposal) membership.Verdict { return membership.Approve }
	}
	e.people, e.check = newPeople(e), newEpochCheck(e)
	w.plot, w.watch = e.people, e.check
	return e
}

// transition hands a transaction that ends an epoch to the member's own node.
func (e *epochs) transition(m *member, tx *wire.MsgTx) {
	w := e.w
	e.check.transition(m, tx)
	tx = tx.Copy()
	w.after(1+w.rng.Int64N(1_000), func() {
		err := w.chain.submit(tx)
		w.trace.add(w.now, "transition %d %s: %v", m.index, tx.TxID()[:8], err)
	})
}

// find answers a question about outputs some time later, from the chain as it is then.
func (e *epochs) find(m *member, q federation.FindOutputs) {
	w := e.w
	e.finding[m.index]++
	w.trace.add(w.now, "find %d: %d outputs at %d", m.index, len(q.Outputs), q.At.Height)
	boot := m.boot
	w.after(1+w.rng.Int64N(w.knobs.NodeLag), func() {
		if m.boot != boot {
			return
		}
		e.finding[m.index]--
		if int(q.At.Height) > w.chain.height() || w.chain.blocks[q.At.Height].BlockHash() != q.At.Hash {
			return // a reorg; it asks again
		}
		var found []ledger.Output
		for _, o := range q.Outputs {
			found = append(found, w.chain.output(o.OutPoint, int(q.At.Height)))
		}
		m.give(func(now protocols.Time) federation.Effects { return m.core.OutputsFound(now, q.At, found) })
	})
}

// output is what the chain up to a height says of an output.
func (c *chain) output(op wire.OutPoint, height int) ledger.Output {
	o := ledger.Output{Coin: bitcoin.Coin{OutPoint: op}}
	if at, ok := c.made[op.Hash]; ok && at.height <= height && int(op.Index) < len(at.tx.TxOut) {
		out := at.tx.TxOut[op.Index]
		o.Amount, o.Script, o.Height = bitcoin.Sat(out.Value), out.PkScript, bitcoin.Height(at.height)
	}
	if by, ok := c.spent[op]; ok && by.height <= height {
		o.SpentAt, o.SpentBy = bitcoin.Height(by.height), by.id
	}
	return o
}

func (e *epochs) contacts(m *member, d federation.MembersChanged) {
	w := e.w
	clear(e.want[m.index])
	for _, c := range d.Members {
		if i := w.indexOf(c.ID); i >= 0 {
			e.want[m.index][i] = true
			if m.seen[i] != 0 { // connected before the core knew it
				m.give(func(now protocols.Time) federation.Effects { return m.core.PeerUp(now, c.ID) })
			}
		}
	}
	w.net.refresh()
}

// erase destroys a host key; a crash does not bring it back. A faulty member keeps it.
func (e *epochs) erase(m *member, d federation.EraseHostKey) {
	boot := m.boot
	e.w.after(1+e.w.rng.Int64N(2_000), func() {
		if !m.faulty {
			m.hosts[d.Number] = nil
		}
		if m.boot == boot {
			m.give(func(now protocols.Time) federation.Effects { return m.core.HostKeyErased(now, d.Epoch) })
		}
	})
}

// pays reports whether something in the chain, or on its way there, pays a script; and how
// much, if that is so.
func (c *chain) pays(script []byte) (amount int64, ok bool) {
	for _, tx := range c.transactions() {
		for _, o := range tx.TxOut {
			if bytes.Equal(o.PkScript, script) {
				return o.Value, true
			}
		}
	}
	return 0, false
}
