package sim

import (
	"encoding/binary"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"

	"github.com/btcsuite/btcd/chainhash/v2"
	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/crypto/memberkey"
	"github.com/frostfed/frostfed/internal/legacy/federation"
	"github.com/frostfed/frostfed/internal/legacy/federation/treasury"
	"github.com/frostfed/frostfed/internal/legacy/pool"
	"github.com/frostfed/frostfed/protocols"
)

// In a world with the knob Pool, a mining pool finds some of the blocks. Each coinbase pays the largest miners directly and
// the others through the federation. A coinbase has to mature, so the chain sometimes grows by many blocks at once: members
// read them all, but a day costs little. These invariants hold there:
//
//	P1  The log decides the owners of a coin once, for its whole value. They are the miners who worked for the block. If
//	    members saw different shares, or lied, at most a thousandth of the coin goes to other miners.
//	P2  A transaction that spends coins of the pool pays each owner at most once. A miner gets what it owns, less a fee of
//	    one per cent at most. The change belongs to the miners who wait.
//	P3  In the end all members have the same balances. A miner's balance is what it earned, less its payments and fees.
//
// I3 adds that members sign a payday only if its change has a last will, and I5 that all miners are paid who are worth the fee.

// mining is the pool, with what only the simulator knows: the true shares of each block.
type mining struct {
	w      *world
	rng    *rand.Rand                 // of its own, so that worlds without a pool are as they were
	miners [][]byte                   // scripts
	silent map[int]bool               // members without a pool node; nil until the first block
	found  map[chainhash.Hash]*reward // by block
	paid   map[wire.OutPoint]*reward  // by coin
	hubs   map[string]bool            // the federation's scripts that coinbases paid

	// Read from the logs and disks of the members.
	owners map[wire.OutPoint]treasury.PayloadID
	tables map[treasury.PayloadID]pool.Table
	wills  map[federation.RequestID]bool // last wills that members may sign
	median map[wire.OutPoint]bool        // coins whose owners are the median of different tables

	// What members may state about the balances, see states. A member can be behind with its log and with its chain.
	logs   []map[wire.OutPoint]treasury.PayloadID // owners of coins that some state of the log knew
	tips   []tip
	sheets map[string]bool // what each of logs says about the coins of each of tips

	// Computed from the best chain.
	blocks int                    // blocks that pay the federation
	held   []holding              // unspent coins, in order of the chain
	earned map[string]bitcoin.Sat // by miner: in all credited coins of blocks
	got    map[string]bitcoin.Sat // by miner: from paydays
}

// holding is an unspent coin of the pool.
type holding struct {
	coin  wire.OutPoint
	table pool.Table // its owners; nil: not decided yet
}

// tip is what the chain held for the pool after some block.
type tip struct {
	day   bitcoin.Height  // see pool.StatementBlock
	coins []wire.OutPoint // unspent, in order
}

// reward is a block that pays miners through the federation.
type reward struct {
	weights pool.Weights
	due     pool.Table        // what the block owes miners without an output in its coinbase
	nodes   map[int]*poolNode // by member
}

// poolNode is what a member's pool node reports about a block.
type poolNode struct {
	weights pool.Weights
	at      int64 // it answers from then on
}

const (
	minersCount = 24
	direct      = 3 // miners with an output in the coinbase
)

func newMining(w *world) *mining {
	p := &mining{w: w, rng: rand.New(rand.NewPCG(w.seed, 0x6d696e6572)), found: make(map[chainhash.Hash]*reward), paid: make(map[wire.OutPoint]*reward),
		hubs: make(map[string]bool), owners: make(map[wire.OutPoint]treasury.PayloadID), tables: make(map[treasury.PayloadID]pool.Table),
		wills: make(map[federation.RequestID]bool), median: make(map[wire.OutPoint]bool), sheets: make(map[string]bool)}
	for i := range minersCount {
		p.miners = append(p.miners, append([]byte{0x00, 0x14, 0xfe, byte(i)}, make([]byte, 18)...))
	}
	return p
}

// coinbase lets the pool find one block in eight, until as many pay the federation as the knob says. It adds the
// outputs and returns nil for any other block.
func (p *mining) coinbase(tx *wire.MsgTx) *reward {
	w := p.w
	if p.blocks >= w.knobs.Pool || p.rng.IntN(8) != 0 {
		return nil
	}
	m := w.work.pick()
	if m == nil {
		return nil
	}
	hub, _, err := m.core.PoolAddress()
	if err != nil {
		return nil // there is no key yet
	}
	r := &reward{weights: make(pool.Weights), nodes: make(map[int]*poolNode)}
	for i, script := range p.miners {
		r.weights[string(script)] = uint64(4_000_000/(i+1)/(i+1)) + uint64(p.rng.IntN(100))
	}
	amount := bitcoin.Sat(1_000_000 + p.rng.Int64N(50_000_000))
	r.due = pool.Apportion(amount, r.weights)
	for _, script := range p.miners[:direct] {
		due := r.due.Find(string(script)).Amount
		tx.AddTxOut(wire.NewTxOut(int64(due), script))
		amount -= due
	}
	r.due = slices.DeleteFunc(r.due, func(a pool.Account) bool {
		return slices.ContainsFunc(p.miners[:direct], func(s []byte) bool { return string(s) == a.Script })
	})
	tx.AddTxOut(wire.NewTxOut(int64(amount), hub.Script))
	p.hubs[string(hub.Script)] = true
	p.paid[wire.OutPoint{Hash: tx.TxHash(), Index: uint32(len(tx.TxOut) - 1)}] = r
	return r
}

// night mines up to 48 blocks at once, as soon as a coinbase has paid the federation.
func (p *mining) night() {
	if w := p.w; len(p.hubs) > 0 && !w.idle {
		if !w.calm && p.rng.IntN(4) == 0 {
			w.chain.reorg(1+p.rng.IntN(6), false) // often takes a block of the pool back
		}
		for range 1 + p.rng.IntN(48) {
			w.chain.mine(w.calm)
		}
		w.announceTip()
	}
	p.w.after(k1(p.rng, 12_000), p.night)
}

// node returns what a member's pool node reports about a block. Some nodes lack a few of the newest shares. A
// faulty member triples the work of its miner; members that conspire have the same one.
func (p *mining) node(m *member, r *reward) *poolNode {
	if n := r.nodes[m.index]; n != nil {
		return n
	}
	n := &poolNode{weights: maps.Clone(r.weights), at: p.w.now + 1 + p.rng.Int64N(10_000)}
	if p.rng.IntN(4) == 0 {
		n.at += p.rng.Int64N(60_000)
	}
	if p.rng.IntN(4) == 0 {
		for range 1 + p.rng.IntN(3) {
			n.weights[string(p.miners[p.rng.IntN(len(p.miners))])] -= uint64(1 + p.rng.IntN(40))
		}
	}
	if m.faulty {
		miner := direct
		if !p.w.knobs.Conspire {
			miner += m.index
		}
		n.weights[string(p.miners[miner])] *= 3
	}
	r.nodes[m.index] = n
	return n
}

// ask is a duty of the member's driver: it passes the shares of a block on as soon as the pool node reports them.
func (p *mining) ask(m *member, block chainhash.Hash) {
	r := p.found[block]
	if p.silent == nil {
		p.silence()
	}
	if p.silent[m.index] {
		return
	}
	n, boot := p.node(m, r), m.boot
	p.w.after(max(1, n.at-p.w.now), func() {
		if m.boot != boot {
			return // the next process asks for all open blocks
		}
		m.give(func(now protocols.Time) federation.Effects {
			e, err := m.core.RewardShared(now, block, pool.Shares{Weights: n.weights})
			p.w.trace.add(p.w.now, "shares %d %s: %v", m.index, block.String()[56:], err)
			return e
		})
	})
}

// silence chooses members without a pool node: at most f including the faulty ones, and few enough that the others can
// decide.
func (p *mining) silence() {
	w := p.w
	p.silent = make(map[int]bool)
	var able []int
	for _, m := range w.honest() {
		if m.disk.forgets || !w.work.complete(m) {
			continue
		}
		able = append(able, m.index)
	}
	f := protocols.MaxFaulty(w.knobs.N)
	later := w.knobs.faulty() - (len(w.members) - len(w.honest())) // members that have yet to turn faulty
	spare := min(f-w.knobs.faulty(), len(able)-later-max(w.knobs.T, 2*f+1))
	for _, i := range p.rng.Perm(len(able)) {
		if len(p.silent) < spare && p.rng.IntN(4) != 0 {
			p.silent[able[i]] = true
			w.trace.add(w.now, "member %d has no pool node", able[i])
		}
	}
}

// read collects the tables of owners that members store.
func (p *mining) read(records []protocols.Record) {
	const owners = 6 // the kind of a payload, after the version
	for _, r := range records {
		if len(r.Value) > 3 && strings.HasPrefix(r.Key, "f/l/") && r.Value[1] == owners {
			if table, err := pool.DecodeTable(r.Value[3:]); err == nil {
				p.tables[treasury.OwnersID(table)] = table
			}
		}
	}
}

// willRequest is the ID under which members sign the last will of a coin.
func willRequest(coin wire.OutPoint, owners treasury.PayloadID) federation.RequestID {
	return memberkey.Hash("frostfed/v1/pool/will", fmt.Appendf(nil, "%x/%d", coin.Hash[:], coin.Index), owners[:])
}

// decided reads the owners of coins from a new state of the log, and checks P1.
func (p *mining) decided(s *treasury.State) {
	for _, a := range s.Live() {
		if coin, ok := a.Moved(); ok {
			p.wills[willRequest(coin, a.Left)] = true
		}
	}
	credited := make(map[wire.OutPoint]treasury.PayloadID)
	for _, known := range s.Rewards() {
		if known.Owners != (treasury.PayloadID{}) {
			credited[known.Coin] = known.Owners
		}
	}
	if n := len(p.logs); n == 0 || !maps.Equal(p.logs[n-1], credited) {
		p.logs = append(p.logs, credited)
		p.note(p.logs[n:], p.tips)
	}
	for _, known := range s.Rewards() {
		if known.Fixed != nil {
			p.median[known.Coin] = true
		}
		before, old := p.owners[known.Coin]
		if known.Owners == (treasury.PayloadID{}) || old && before == known.Owners {
			continue
		}
		p.owners[known.Coin] = known.Owners
		p.wills[willRequest(known.Coin, known.Owners)] = true
		r := p.paid[known.Coin]
		if old {
			p.w.fail("P1", "coin %v gets other owners", known.Coin)
		} else if r == nil {
			continue // change of a payday, which payday and final check
		}
		table := p.tables[known.Owners]
		p.w.check.stats.Rewards++
		if p.median[known.Coin] {
			p.w.check.stats.Medians++
		}
		p.w.trace.add(p.w.now, "coin %v has %d owners", known.Coin, len(table))
		// Members accept a thousandth, compared with their own table, which may lack some shares as well.
		if lost, sum := r.due.Differs(table), r.due.Sum(); table.Sum() != sum || lost > sum/1000+sum/5000 {
			p.w.fail("P1", "coin %v has %d sat, its owners have %d, and %d went to the wrong ones", known.Coin, sum, table.Sum(), lost)
		}
	}
}

// chain computes from the best chain what the pool has paid and still owes. It runs after each new block.
func (p *mining) chain() {
	p.w.check.stats.Paydays = 0
	p.blocks, p.held, p.earned, p.got = 0, nil, make(map[string]bitcoin.Sat), make(map[string]bitcoin.Sat)
	for _, block := range p.w.chain.blocks {
		for i, tx := range block.Transactions {
			var spent []pool.Table
			p.held = slices.DeleteFunc(p.held, func(h holding) bool {
				if !slices.ContainsFunc(tx.TxIn, func(in *wire.TxIn) bool { return in.PreviousOutPoint == h.coin }) {
					return false
				}
				spent = append(spent, h.table)
				return true
			})
			var left pool.Table
			if len(spent) > 0 {
				left = p.payday(tx, spent)
				p.w.check.stats.Paydays++
			}
			for j, out := range tx.TxOut {
				if !p.hubs[string(out.PkScript)] {
					continue
				}
				h := holding{wire.OutPoint{Hash: tx.TxHash(), Index: uint32(j)}, left}
				if i == 0 {
					p.blocks++
					h.table = p.tables[p.owners[h.coin]]
					for _, a := range h.table {
						p.earned[a.Script] += a.Amount
					}
				}
				p.held = append(p.held, h)
			}
		}
	}
	now := tip{day: pool.StatementBlock(bitcoin.Height(p.w.chain.height()))}
	for _, h := range p.held {
		now.coins = append(now.coins, h.coin)
	}
	slices.SortFunc(now.coins, bitcoin.CompareOutPoints)
	if n := len(p.tips); n == 0 || p.tips[n-1].day != now.day || !slices.Equal(p.tips[n-1].coins, now.coins) {
		p.tips = append(p.tips, now)
		p.note(p.logs, p.tips[n:])
	}
}

// payday checks P2 for a transaction that spends coins of the pool. It returns the owners of its change.
func (p *mining) payday(tx *wire.MsgTx, spent []pool.Table) (left pool.Table) {
	txid, balance, back := tx.TxHash(), pool.Join(spent...), bitcoin.Sat(0)
	if len(spent) != len(tx.TxIn) || slices.ContainsFunc(spent, func(t pool.Table) bool { return t == nil }) {
		p.w.fail("P2", "transaction %v spends a coin of the pool without owners, or one that is not the pool's", txid)
	}
	paid := make(map[string]bool)
	for _, out := range tx.TxOut {
		script, amount := string(out.PkScript), bitcoin.Sat(out.Value)
		if p.hubs[script] {
			back += amount
			continue
		}
		owed := balance.Find(script).Amount
		if paid[script] || amount > owed || 100*(owed-amount) > owed {
			p.w.fail("P2", "transaction %v pays %d sat to a miner that owns %d", txid, amount, owed)
		}
		paid[script] = true
		p.got[script] += amount
	}
	for _, a := range balance {
		if !paid[a.Script] {
			left = append(left, a)
		}
	}
	if left.Sum() != back {
		p.w.fail("P2", "transaction %v has %d sat of change, and the miners who wait own %d", txid, back, left.Sum())
	}
	return left
}

// missing names the first thing that is still to happen: blocks of the pool, a decision about the owners of a coin, a
// payment, or the last will of a coin. It returns "" if there is none.
func (p *mining) missing() string {
	if p.blocks < p.w.knobs.Pool {
		return fmt.Sprintf("%d blocks paid the pool", p.blocks)
	}
	const size = 11 + 43 + 31 // a transaction with one payee and change, without inputs
	var all []pool.Table
	for _, h := range p.held {
		if h.table == nil {
			return fmt.Sprintf("nobody owns coin %v of the pool", h.coin)
		}
		all = append(all, h.table)
	}
	owed := pool.Join(all...)
	for _, a := range owed {
		// The fee is 1 sat/vB in the calm, and may be one per cent of the balance. A miner that could be paid still waits
		// for the next block of the pool if the others own less than the dust limit: the change could not be made.
		if worth := bitcoin.Sat(100 * (size + 58*len(all))); a.Amount > worth && owed.Sum()-a.Amount >= 330 {
			return fmt.Sprintf("a miner waits for %d sat", a.Amount)
		}
	}
	for _, m := range p.w.honest() {
		for _, h := range p.held {
			if p.w.work.complete(m) && len(m.core.Will(h.coin)) != len(pool.Ladder) {
				return fmt.Sprintf("member %d has no last will of coin %v", m.index, h.coin)
			}
		}
	}
	return ""
}

// final checks P3.
func (p *mining) final() {
	var all []pool.Table
	for _, h := range p.held {
		all = append(all, h.table)
	}
	owed := pool.Join(all...)
	for _, miner := range p.miners {
		earned, got, waits := p.earned[string(miner)], p.got[string(miner)], owed.Find(string(miner)).Amount
		if fee := earned - got - waits; fee < 0 || 99*fee > got {
			p.w.fail("P3", "a miner earned %d sat, got %d and is owed %d", earned, got, waits)
		}
	}
	for _, m := range p.w.honest() {
		if !p.w.work.complete(m) {
			continue
		}
		balances := m.core.Balances()
		if balances.Sum() != owed.Sum() || balances.Differs(owed) != 0 {
			p.w.fail("P3", "member %d owes the miners %d sat, and the chain holds %d; %d are owed to the wrong ones", m.index, balances.Sum(), owed.Sum(), balances.Differs(owed))
		}
	}
}

// keys are the output keys of the pool's addresses: all that blocks paid, and the one that a member names now.
func (p *mining) keys(m *member) (out [][32]byte) {
	for script := range p.hubs {
		out = append(out, [32]byte([]byte(script[2:])))
	}
	if d, _, err := m.core.PoolAddress(); err == nil {
		out = append(out, d.OutputKey)
	}
	return out
}

// certifies reports whether id is the certificate of the pool's address, which members sign by rule.
func (p *mining) certifies(m *member, id federation.RequestID) bool {
	return slices.ContainsFunc(p.keys(m), func(key [32]byte) bool {
		cert := pool.Certificate{Key: key, Until: pool.NoEnd} // these members never change
		message := cert.Message()
		return id == memberkey.Hash("frostfed/v1/pool/certificate", key[:], message[:])
	})
}

// states reports whether id is a true statement of the balances, which members sign by rule too. It need not be about the
// newest block: a member may read several before its signature for an earlier one leaves.
func (p *mining) states(m *member, id federation.RequestID) bool {
	return slices.ContainsFunc(p.keys(m), func(key [32]byte) bool {
		for about := range p.sheets {
			if id == memberkey.Hash("frostfed/v1/pool/statement", key[:], []byte(about)) {
				return true
			}
		}
		return false
	})
}

// note adds to sheets what states of the log say about the coins after some blocks.
func (p *mining) note(logs []map[wire.OutPoint]treasury.PayloadID, tips []tip) {
	for _, owners := range logs {
		for _, t := range tips {
			about := binary.BigEndian.AppendUint32(nil, uint32(t.day))
			for _, coin := range t.coins {
				if id, ok := owners[coin]; ok {
					about = append(binary.BigEndian.AppendUint32(append(about, coin.Hash[:]...), coin.Index), id[:]...)
				}
			}
			p.sheets[string(about)] = true
		}
	}
}

// hasWills reports whether a member has stored the last will for the change of a payday.
func (m *member) hasWills(a *treasury.Attempt) bool {
	return !slices.ContainsFunc(a.Own, func(o treasury.Output) bool {
		return m.disk.records[fmt.Sprintf("f/W/%x/%d", a.TxID[:], o.Index)] == nil
	})
}

// isPayday reports whether an attempt pays the miners of a pool. Members consent to these by rule, never in a command.
func (b *logbook) isPayday(a *treasury.Attempt) bool {
	return a.Payload == treasury.PayloadID(a.Debt) && !b.named[a.Debt]
}
