package poolstate

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/btcsuite/btcd/chainhash/v2"
	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/base/codec"
	"github.com/frostfed/frostfed/internal/funds/modules/chainstate"
	"github.com/frostfed/frostfed/pool"
	"github.com/frostfed/frostfed/protocols/module"
)

// MaxRevisions is the maximum number of balance tables that can be decided for one reward.
const MaxRevisions = 255

// A reward is a coinbase output and its balance table. It's kept until the spend of its funds is final. It's identified
// by the coinbase outpoint, even after renewals have moved the funds elsewhere.
type reward struct {
	outPoint wire.OutPoint
	value    bitcoin.Sat
	height   bitcoin.Height

	// block is the block containing the coinbase, or zero for an imported reward.
	block chainhash.Hash

	// outputs lists the original output and those of its renewals, for as long as they have records. At most one of
	// them is unspent.
	outputs []wire.OutPoint

	// revision is the number of tables decided so far, and table is the latest one.
	revision int
	table    module.Hash

	// canceled is the table removed by a cancellation, kept until the next one is decided. Most of the tables in a bad
	// payday are correct, so operators need to be able to read them.
	canceled module.Hash

	// upload tracks the next table while only some of its chunks have been decided. Otherwise it's zero.
	upload upload

	// reports contains the members' reports on the next table, sorted by member.
	reports []Report
}

// An upload tracks a table that's being added to the log one chunk at a time.
type upload struct {
	table module.Hash
	next  module.Hash    // ID of the first missing chunk
	last  pool.AccountID // last account so far

	accounts int         // number of rows so far
	sum      bitcoin.Sat // sum of their amounts
}

// A Problem is the reason a member can't compute a reward's balance table.
type Problem uint8

// Possible problems. Details are in the affected member's own status.
const (
	NoProblem       Problem = iota
	ProblemNoSource         // the member has no pool node
	ProblemSource           // its pool node didn't return any weights
	ProblemBlock            // its Bitcoin node didn't return the block
	ProblemShares           // the pool node's answer is unusable
	ProblemMismatch         // the weights contradict the coinbase
	ProblemTooLarge         // the table has more accounts than the member allows

	retraction // only used in a reportOp, to delete the member's report
)

// String describes the problem as a verb phrase whose subject is the member.
func (p Problem) String() string {
	phrases := [...]string{
		NoProblem:       "has a table",
		ProblemNoSource: "has no pool node",
		ProblemSource:   "could not get weights from its pool node",
		ProblemBlock:    "could not fetch the block",
		ProblemShares:   "got unusable weights",
		ProblemMismatch: "got weights that contradict the coinbase",
		ProblemTooLarge: "got too many accounts",
	}
	return phrases[min(p, ProblemTooLarge)]
}

// A Report announces which balance table a member computed for a reward. It isn't a vote, and the module doesn't act on
// it.
type Report struct {
	Member  module.MemberID
	Problem Problem

	// BalanceTable is the table's hash. It's zero if the member has a problem or is voting to remove the current table.
	BalanceTable module.Hash
}

func (w *reward) layout(c *codec.Codec) {
	bitcoin.LayoutOutPoint(c, &w.outPoint)
	codec.Int(c, 8, &w.value, &w.upload.sum)
	codec.Int(c, 4, &w.height)
	c.Fixed(w.block[:], w.table[:], w.canceled[:], w.upload.table[:], w.upload.next[:])
	layoutOutPoints(c, &w.outputs)
	codec.Int(c, 4, &w.revision, &w.upload.accounts)
	codec.Bytes(c, 1, &w.upload.last)
	codec.List(c, 1, &w.reports, func(r *Report) {
		codec.Bytes(c, 1, &r.Member)
		codec.Int(c, 1, &r.Problem)
		c.Fixed(r.BalanceTable[:])
	})
}

// isAutomatic reports whether members compute the next table from their pool nodes' weights. They only do that for a
// reward's first table, and only if they have a block hash to look up. Operators supply all other tables (spec pool-1,
// pool-6).
func (w reward) isAutomatic() bool { return w.revision == 0 && w.block != chainhash.Hash{} }

func (m *Module) reward(op wire.OutPoint) (reward, bool) { return m.rewards.Get(keyOf(op)) }

func (m *Module) putReward(w reward) { m.rewards.Set(keyOf(w.outPoint), w) }

// receive records output as a reward with no table, unless it already has a record (spec pool-1). block is the hash of
// the block containing the coinbase, or zero for an import.
func (m *Module) receive(output chainstate.Output, block chainhash.Hash) {
	op := output.OutPoint
	if output.Owner != Name {
		return
	}

	if _, known := m.record(op); !known {
		m.putReward(reward{outPoint: op, value: output.Value, outputs: []wire.OutPoint{op}})
		m.putRecord(record{
			outPoint: op,
			value:    output.Value,
			key:      output.Key,
			script:   output.Script,
			state:    pool.Undecided,
			reward:   op,
		})
	}

	if w, ok := m.reward(op); ok { // After a reorg, the same coinbase can appear in a different block.
		w.height = output.Height
		w.block = block
		m.putReward(w)
	}
}

// recordsOf returns the records of a reward's outputs.
func (m *Module) recordsOf(w reward) []record {
	var records []record
	for _, op := range w.outputs {
		if r, ok := m.record(op); ok {
			records = append(records, r)
		}
	}
	return records
}

// isOpen reports whether a reward's funds are in a UTXO whose table hasn't been finalized by a payday.
func (m *Module) isOpen(w reward) bool {
	return slices.ContainsFunc(m.recordsOf(w), func(r record) bool {
		_, exists := m.unspent(r.outPoint)
		return exists && r.state != pool.Carry
	})
}

// openReward returns the reward at op, or an error if it can't take a new table.
func (m *Module) openReward(op wire.OutPoint) (reward, error) {
	w, _ := m.reward(op) // An unknown reward has no outputs, so it isn't open.
	if !m.isOpen(w) {
		return w, fmt.Errorf("%w: %v", ErrFinal, op)
	}
	if w.revision >= MaxRevisions {
		return w, fmt.Errorf("%w: reward %v has already had %d balance tables", ErrLimit, op, w.revision)
	}
	return w, nil
}

func (m *Module) applyReport(from module.MemberID, s *reportOp) error {
	w, ok := m.reward(s.reward)
	if !ok || w.revision != s.revision {
		return ErrStale
	}

	report := Report{Member: from, Problem: s.problem, BalanceTable: s.table}
	i, found := slices.BinarySearchFunc(w.reports, from, func(r Report, id module.MemberID) int {
		return cmp.Compare(r.Member, id)
	})
	w.reports = slices.Clone(w.reports)
	if found {
		w.reports[i] = report
	} else {
		w.reports = slices.Insert(w.reports, i, report)
	}
	if s.problem == retraction {
		w.reports = slices.Delete(w.reports, i, i+1)
	}
	m.putReward(w)
	return nil
}

// A creditStep is the state change made by one credit observation: the chunk to store, and the reward with its upload
// updated.
type creditStep struct {
	reward reward
	id     module.Hash
	chunk  chunk
}

// checkCredit accepts either the next chunk of the table being uploaded or the first chunk of a different table (spec
// pool-4).
func (m *Module) checkCredit(obs *credit) (creditStep, error) {
	w, err := m.openReward(obs.reward)
	if err != nil {
		return creditStep{}, err
	}
	if w.revision != obs.revision || w.table == obs.table {
		return creditStep{}, ErrStale
	}

	// A different table discards the upload in progress, so chunks from two tables are never mixed. w is a copy; the
	// state only changes in decideCredit.
	u := &w.upload
	if u.table != obs.table {
		*u = upload{table: obs.table, next: obs.table}
	}
	if obs.table == noTable {
		return creditStep{reward: w}, nil
	}

	id := chunkID(obs.chunk)
	if id != u.next {
		return creditStep{}, fmt.Errorf("%w: not the next chunk of the balance table", ErrStale)
	}
	c, err := decodeChunk(obs.chunk)
	if err != nil {
		return creditStep{}, err
	}

	if c.rows[0].ID <= u.last {
		return creditStep{}, fmt.Errorf("%w: chunks are out of order", pool.ErrBalanceTable)
	}
	u.sum += c.rows.Sum()
	isComplete := u.sum == w.value
	isLastChunk := c.next == noTable
	if u.sum > w.value || isComplete != isLastChunk {
		return creditStep{}, fmt.Errorf("%w: it does not add up to %v", pool.ErrBalanceTable, w.value)
	}

	u.next = c.next
	u.last = c.rows[len(c.rows)-1].ID
	u.accounts += len(c.rows)
	return creditStep{reward: w, id: id, chunk: c}, nil
}

// decideCredit stores a chunk. After the last chunk, the table takes effect for all of the reward's outputs.
func (m *Module) decideCredit(env module.Env, obs *credit) error {
	s, err := m.checkCredit(obs)
	if err != nil {
		return err
	}

	if obs.table != noTable {
		m.tables.putChunk(s.id, s.chunk)
	}
	w := s.reward
	if w.upload.next != noTable { // More chunks follow.
		m.putReward(w)
		return nil
	}

	env.Emit(BalanceTableDecided{Reward: w.outPoint, Revision: w.revision, Accounts: w.upload.accounts, Value: w.value})
	w.canceled = noTable
	m.setTable(w, w.upload.table)
	return nil
}

// setTable stores a reward's next revision and applies the table to all of its outputs. That includes outputs already
// spent by renewals: a reorg could make one of them unspent again, and that must not bring back the old table.
func (m *Module) setTable(w reward, table module.Hash) {
	w.revision++
	w.table = table
	w.upload = upload{}
	w.reports = nil
	for _, r := range m.recordsOf(w) {
		m.replaceTable(r, w)
	}
	m.putReward(w)
}

// replaceTable gives an output its reward's table, minus the fees for any renewals in between (spec pool-6).
func (m *Module) replaceTable(r record, w reward) {
	if r.table != noTable {
		r.replaced = append(slices.Clip(r.replaced), r.table)
	}

	utxo, exists := m.chain.Output(r.outPoint)
	r.table = w.table
	r.state = pool.Provisional
	r.isLate = w.table != noTable && exists && m.isOld(utxo)
	if w.table == noTable {
		r.state = pool.Undecided
	} else if len(r.fees) > 0 {
		table := m.tables.get(w.table)
		for _, fee := range r.fees {
			table = afterRenewal(table, fee)
		}
		r.table = m.tables.put(table)
	}
	m.putRecord(r)
}

// makeFinal is called for each input of an approved payday. If the input holds a reward, makeFinal prevents further
// corrections by moving all of the reward's outputs to pool.Carry, for which isOpen returns false (spec pool-6).
func (m *Module) makeFinal(input wire.OutPoint) {
	r, _ := m.record(input) // Payday inputs are pool UTXOs, which all have records.
	w, ok := m.reward(r.reward)
	if !ok {
		return
	}

	for _, r := range m.recordsOf(w) {
		r.state = pool.Carry
		m.putRecord(r)
	}
	w.upload = upload{}
	w.reports = nil
	m.putReward(w)
}
