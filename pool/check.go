package pool

import (
	"bytes"
	"errors"
	"fmt"
	"slices"

	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
)

// A Node is the caller's own, trusted Bitcoin node.
type Node interface {
	// Output returns an unspent output in the best chain, or nil if there is none. It ignores the mempool.
	Output(outpoint wire.OutPoint) (*Unspent, error)
}

// An Unspent is an unspent output in the best chain.
type Unspent struct {
	Value         bitcoin.Sat
	Script        []byte
	Confirmations uint32 // 1 if the output is in the tip block
}

// A Query holds the arguments to [Check].
type Query struct {
	// Federation is the federation ID. It must come from a source other than the mirror.
	Federation [32]byte

	// Miner is the miner's login; see [ParseAccount].
	Miner string

	// KnownKey is the signer of a statement verified in an earlier check, or zero. It protects against forgeries by
	// former members; see [KeyChain.Contains].
	KnownKey [32]byte

	// Node is optional, but without it Check can't verify that the UTXOs exist.
	Node Node
}

// A Verdict is the result of one check.
type Verdict uint8

// The possible verdicts. The zero value is NotChecked.
const (
	NotChecked Verdict = iota // a file or the node was unavailable
	Passed
	Failed
	Absent // nothing to check: no balance table, no fallback payout to the miner, or no confirmed UTXO yet
)

func (v Verdict) String() string {
	if v > Absent {
		return fmt.Sprintf("verdict %d", uint8(v))
	}
	return [...]string{"not checked", "passed", "failed", "absent"}[v]
}

// A Report describes what [Check] verified about one account.
//
// It doesn't prove that the pool counted the miner's shares correctly, that the members won't steal, that anyone will
// broadcast a fallback payout, or that the statement is the latest. Display the statement's height and time alongside
// it.
type Report struct {
	// Verified holds the statement: the list of UTXOs that the federation signed, as of the statement's block.
	Verified

	Account AccountID

	// UTXOs has one result per statement entry.
	UTXOs []UTXOReport

	// Provisional, Credited and InFlight are the account's verified totals in rewards, carries and batch outputs,
	// respectively. They exclude unconfirmed outputs, and UTXOs that the node doesn't have or that have a different
	// value or script there.
	Provisional, Credited, InFlight bitcoin.Sat

	// Uncovered is the portion of those three totals that has no verified fallback payout.
	Uncovered bitcoin.Sat

	// Unknown is the full value of the UTXOs whose balance tables are undecided or unverified. The account may own part
	// of it.
	Unknown bitcoin.Sat

	// Undecided is the portion of Unknown that doesn't have a balance table yet.
	Undecided bitcoin.Sat
}

// A UTXOReport describes what [Check] verified about one UTXO.
type UTXOReport struct {
	Entry Entry

	// BalanceTable is [Passed] if the shards add up to the UTXO's value and the account owns Amount, which may be 0.
	BalanceTable Verdict
	Amount       bitcoin.Sat

	// Fallback is [Passed] if the fallback payout has valid signatures and pays the account from the outpoint, value
	// and script in the statement. TierAmounts then lists what the account receives in each fee tier, from the lowest
	// fee rate to the highest.
	Fallback    Verdict
	TierAmounts []bitcoin.Sat

	// Opens is the height of the first block that can include the fallback payout's first transaction. It's 0 unless
	// Fallback is [Passed] and the UTXO is confirmed.
	Opens bitcoin.Height

	// Unspent is [Passed] if the Bitcoin node has the UTXO with this value and script. [Failed] means that the
	// statement is false or out of date, or that the node is behind.
	Unspent Verdict

	// Err explains why a check failed or why a requested check couldn't be performed.
	Err error
}

// Check verifies a miner's balances and fallback payouts against a mirror's latest statement. For each UTXO, it fetches
// the balance table's index, one shard, and the fallback payout files on the path to the miner's payment.
//
// It returns an error only if the statement itself can't be verified. Other problems are reported in [UTXOReport.Err]
// and collected by [Report.Err].
func Check(m Mirror, q Query) (*Report, error) {
	id, err := FetchLatest(m)
	if err != nil {
		return nil, err
	}
	v, err := FetchStatement(m, q.Federation, id)
	if err != nil {
		return nil, err
	}
	if q.KnownKey != [32]byte{} && !v.Keys.Contains(q.KnownKey) {
		return nil, invalidf("the statement's key does not descend from the known key, so it is old or forged")
	}

	r := &Report{Verified: *v, Account: ParseAccount(v.Network, q.Miner)}
	for _, e := range v.Statement.Entries {
		u := UTXOReport{Entry: e}
		filesErr := u.checkFiles(m, r.Account)
		nodeErr := u.checkNode(q.Node)
		if err := errors.Join(filesErr, nodeErr); err != nil {
			u.Err = fmt.Errorf("UTXO %v: %w", e.OutPoint, err)
		}
		r.add(u)
	}
	return r, nil
}

// Err joins the errors from all UTXOs.
func (r *Report) Err() error {
	var all []error
	for _, u := range r.UTXOs {
		all = append(all, u.Err)
	}
	return errors.Join(all...)
}

// add appends the result for one UTXO and updates the report's totals.
func (r *Report) add(u UTXOReport) {
	r.UTXOs = append(r.UTXOs, u)

	// An entry without a height is an output of an unconfirmed transaction. The statement also lists that transaction's
	// inputs, so including it would count the same funds twice.
	if u.Entry.Height == 0 || u.Unspent == Failed {
		return
	}
	if u.BalanceTable != Passed {
		r.Unknown += u.Entry.Value
		if u.Entry.State == Undecided {
			r.Undecided += u.Entry.Value
		}
		return
	}

	switch u.Entry.State {
	case Provisional:
		r.Provisional += u.Amount
	case Carry:
		r.Credited += u.Amount
	case Batch:
		r.InFlight += u.Amount
	case Undecided: // Unreachable, since there's no balance table to verify.
	}
	if u.Fallback != Passed {
		r.Uncovered += u.Amount
	}
}

func verdictOf(err error) Verdict {
	switch {
	case err == nil:
		return Passed
	case errors.Is(err, ErrInvalid):
		return Failed
	}
	return NotChecked
}

// checkFiles verifies the account's balance table row and its fallback payment, and records both verdicts in u.
func (u *UTXOReport) checkFiles(m Mirror, id AccountID) error {
	if u.Entry.State == Undecided {
		u.BalanceTable, u.Fallback = Absent, Absent
		return nil
	}

	r, err := findRow(m, u.Entry, id)
	u.BalanceTable = verdictOf(err)
	if err != nil {
		return err
	}
	u.Amount = r.Amount

	if r.route == noRoute || u.Entry.Fallback == (Hash{}) {
		u.Fallback = Absent
		return nil
	}
	amounts, lock, err := findTierAmounts(m, u.Entry, r)
	u.Fallback = verdictOf(err)
	u.TierAmounts = amounts
	if err == nil && u.Entry.Height > 0 {
		u.Opens = u.Entry.Height + lock
	}
	return err
}

// findRow returns an account's row. If the table proves that there isn't one, the result has no amount or route.
func findRow(m Mirror, e Entry, id AccountID) (row, error) {
	x, _, err := fetchIndex(m, e)
	if err != nil {
		return row{}, err
	}
	s, _, err := x.fetchShard(m, e.Index, x.shardOf(id))
	if err != nil {
		return row{}, err
	}
	if i := slices.IndexFunc(s, func(r row) bool { return r.ID == id }); i >= 0 {
		return s[i], nil
	}
	return row{route: noRoute}, nil
}

// findTierAmounts follows r's route through the fallback payout and returns what the account receives in each fee tier,
// along with the first transaction's relative timelock.
func findTierAmounts(m Mirror, e Entry, r row) ([]bitcoin.Sat, bitcoin.Height, error) {
	ref := e.rootRef()
	p, _, err := ref.fetch(m)
	if err != nil {
		return nil, 0, err
	}
	lock := bitcoin.Height(p.txs[0].TxIn[0].Sequence)

	for step := 0; p.level > 0; step++ {
		output := int(r.route[step])
		if output >= len(p.children) {
			return nil, 0, invalidf("the fallback payout is missing the batch output listed in the balance table")
		}
		ref = ref.child(p, output)
		p, _, err = ref.fetch(m)
		if err != nil {
			return nil, 0, err
		}
	}

	var amounts []bitcoin.Sat
	script := r.ID.Script()
	for _, tx := range p.txs {
		i := slices.IndexFunc(tx.TxOut, func(out *wire.TxOut) bool { return bytes.Equal(out.PkScript, script) })
		if i < 0 || script == nil {
			return nil, 0, invalidf("%s does not pay the account, contradicting the balance table", ref.name)
		}
		amounts = append(amounts, bitcoin.Sat(tx.TxOut[i].Value))
	}
	return amounts, lock, nil
}

// checkNode compares the entry with node's UTXO set and records the verdict in u. node may be nil.
func (u *UTXOReport) checkNode(node Node) error {
	if node == nil {
		return nil
	}

	out, err := node.Output(u.Entry.OutPoint)
	if err != nil {
		return err
	}

	switch {
	case out == nil && u.Entry.Height == 0:
		u.Unspent = Absent
	case out == nil:
		u.Unspent = Failed
		return errors.New("not in the node's UTXO set: it was spent or never existed, or the node is behind; " +
			"a fallback payout may have paid it out")
	case out.Value != u.Entry.Value || !bytes.Equal(out.Script, u.Entry.Script):
		u.Unspent = Failed
		return errors.New("value or script differs between the node and the statement")
	default:
		u.Unspent = Passed
	}
	return nil
}
