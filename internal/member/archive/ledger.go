package archive

import (
	"fmt"
	"maps"
	"slices"

	"github.com/btcsuite/btcd/chainhash/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/base/codec"
	"github.com/frostfed/frostfed/modules/wallet"
	"github.com/frostfed/frostfed/protocols"
	"github.com/frostfed/frostfed/protocols/module"
)

// MaxPage is the largest number of rows that [Archive.Ledger] returns at once.
const MaxPage = 1000

// A Row is one line of this member's ledger. Rows are only ever appended, so a reader that remembers the last Number
// misses nothing. For each account, the sum of Net over all rows is the value of its unspent outputs.
//
// After a snapshot has skipped entries, a row of the kind wallet.KindOpening brings each account to its balance in the
// snapshot. It stands for all movements that this member has not seen, so it can have an Out instead of an In.
type Row struct {
	// Number counts this member's rows from 1. Members that have skipped different entries have different numbers.
	Number uint64

	wallet.Entry

	// Names holds the names of Entry.Approvers, because the state forgets the cards of former members.
	Names []string

	// IsReversal is true if the row takes the entry back, after a reorganisation. The amounts are those of the entry.
	IsReversal bool

	// ReversedBy is the number of the row that has taken this row back, or 0. It is the only field that can change.
	ReversedBy uint64

	// Reverses is the number of the row that a reversal takes back. It is 0 if an opening balance includes the entry.
	Reverses uint64
}

// Net returns by how much the row changes the balance of its account.
func (r Row) Net() bitcoin.Sat {
	if r.IsReversal {
		return -r.Entry.Net()
	}
	return r.Entry.Net()
}

// A LedgerQuery selects a page of the ledger. The zero value selects the first MaxPage rows.
type LedgerQuery struct {
	// After is the number of the last row that the reader has, or 0. With NewestFirst the page holds older rows than
	// that row, and 0 selects the newest rows.
	After       uint64
	NewestFirst bool

	// Limit is the largest number of rows to return. It is MaxPage if it is 0 or larger.
	Limit int

	// These fields select the rows with the same values, unless they are zero.
	Account, Kind, Reference string
	TxID                     chainhash.Hash
	IsReversal               bool

	// Scripts selects the deposits to any of these scripts, unless it is empty.
	Scripts [][]byte

	// HideReversed leaves out the rows that a reorganisation has taken back, together with their reversals. Pages that
	// were read at different times then need not add up.
	HideReversed bool
}

// A term is the value of one field, under which the ledger indexes rows.
type term struct {
	field byte
	value string
}

// terms returns a term for each field of the query that is not zero, except for Scripts.
func (q LedgerQuery) terms() []term {
	terms := []term{{'a', q.Account}, {'k', q.Kind}, {'r', q.Reference}}
	if q.TxID != (chainhash.Hash{}) {
		terms = append(terms, term{'t', string(q.TxID[:])})
	}
	if q.IsReversal {
		terms = append(terms, term{'v', "true"})
	}
	return slices.DeleteFunc(terms, func(t term) bool { return t.value == "" })
}

func scriptTerm(script []byte) term { return term{'s', string(script)} }

// terms returns all terms under which the row is indexed.
func (r *Row) terms() []term {
	q := LedgerQuery{Account: r.Account, Kind: r.Kind, Reference: r.Reference, TxID: r.TxID, IsReversal: r.IsReversal}
	if len(r.Script) == 0 {
		return q.terms()
	}
	return append(q.terms(), scriptTerm(r.Script))
}

// Ledger returns a page of the ledger, and whether further rows match. The caller must not modify the rows' slices.
//
// It visits only the rows that meet the query's rarest condition, so its time does not grow with the other rows.
func (a *Archive) Ledger(q LedgerQuery) (page []Row, more bool) {
	if q.Limit <= 0 || q.Limit > MaxPage {
		q.Limit = MaxPage
	}
	lists := a.ledger.listsOf(q)
	for _, number := range following(lists[0], q.After, q.NewestFirst) {
		row := a.ledger.rows[number-1]
		lacksRow := func(list []uint64) bool {
			_, found := slices.BinarySearch(list, number)
			return !found
		}
		if slices.ContainsFunc(lists[1:], lacksRow) || q.HideReversed && (row.ReversedBy != 0 || row.Reverses != 0) {
			continue
		}
		if len(page) == q.Limit {
			return page, true
		}
		page = append(page, *row)
	}
	return page, false
}

// listsOf returns the numbers of the rows that meet each condition of a query, with the shortest list first.
func (l *ledger) listsOf(q LedgerQuery) (lists [][]uint64) {
	for _, t := range q.terms() {
		lists = append(lists, l.index[t])
	}
	if len(q.Scripts) == 1 {
		lists = append(lists, l.index[scriptTerm(q.Scripts[0])])
	} else if len(q.Scripts) > 1 {
		var union []uint64
		for _, script := range q.Scripts {
			union = append(union, l.index[scriptTerm(script)]...)
		}
		slices.Sort(union)
		lists = append(lists, slices.Compact(union))
	}
	if len(lists) == 0 {
		return [][]uint64{l.index[term{}]}
	}
	slices.SortFunc(lists, func(x, y []uint64) int { return len(x) - len(y) })
	return lists
}

// Balances returns the sum of the rows of each account that has a row.
func (a *Archive) Balances() map[string]bitcoin.Sat { return maps.Clone(a.ledger.balances) }

// A ledger holds all rows, and what follows from them. Only add changes it.
type ledger struct {
	rows     []*Row // the row with number n is at index n-1
	balances map[string]bitcoin.Sat

	// index holds the numbers of the rows with each term, in ascending order. The zero term has all rows.
	index map[term][]uint64

	// standing holds the rows that a reversal can still take back, by the ID of their entry.
	standing map[string]*Row
}

func newLedger() ledger {
	return ledger{
		balances: make(map[string]bitcoin.Sat), index: make(map[term][]uint64), standing: make(map[string]*Row),
	}
}

// add gives a row the next number, and links it to the row that it reverses.
func (l *ledger) add(r *Row) {
	l.rows = append(l.rows, r)
	r.Number = uint64(len(l.rows))
	l.balances[r.Account] += r.Net()
	for _, t := range append(r.terms(), term{}) {
		l.index[t] = append(l.index[t], r.Number)
	}
	if !r.IsReversal {
		l.standing[r.ID] = r
		return
	}
	// An entry can also have been taken back and booked again, in another block, in entries that a snapshot skipped.
	if booked := l.standing[r.ID]; booked != nil && booked.Height == r.Height && booked.Net() == -r.Net() {
		booked.ReversedBy, r.Reverses = r.Number, booked.Number
	}
	delete(l.standing, r.ID)
}

// restore adds the stored rows.
func (l *ledger) restore(stored map[string]*Row) error {
	for range len(stored) {
		key := rowKey(uint64(len(l.rows) + 1))
		if stored[key] == nil {
			return fmt.Errorf("the record %q is missing", key)
		}
		l.add(stored[key])
	}
	return nil
}

// rowOf returns the row for an event, or nil if the event does not concern the ledger.
func (a *Archive) rowOf(event module.Event) *Row {
	switch e := event.(type) {
	case wallet.Booked:
		return &Row{Entry: e.Entry, Names: protocols.Map(e.Entry.Approvers, a.cfg.Name)}
	case wallet.Unbooked:
		return &Row{Entry: e.Entry, Names: protocols.Map(e.Entry.Approvers, a.cfg.Name), IsReversal: true}
	}
	return nil
}

func (a *Archive) book(r *Row) {
	a.ledger.add(r)
	a.write(rowKey(r.Number), codec.Write(r.form))
}

// openBalances books the difference between the ledger and the snapshot that has just been installed. later holds the
// rest of the batch's events: the state has already applied their entries, and the ledger has not.
func (a *Archive) openBalances(later []module.Event) {
	if a.cfg.OpeningEntries == nil {
		return
	}
	expected := a.Balances()
	for _, event := range later {
		if row := a.rowOf(event); row != nil {
			expected[row.Account] += row.Net()
		}
	}
	for _, entry := range a.cfg.OpeningEntries() {
		if missed := entry.Net() - expected[entry.Account]; missed != 0 {
			entry.In, entry.Out = max(0, missed), max(0, -missed)
			a.book(&Row{Entry: entry})
		}
	}
}

func rowKey(number uint64) string { return fmt.Sprintf("%s%016x", rowPrefix, number) }

// form leaves out the fields that ledger.add computes.
func (r *Row) form(c *codec.Codec) {
	c.Bool(&r.IsReversal)
	codec.List(c, 1, &r.Names, func(name *string) { codec.Bytes(c, 1, name) })
	var entry []byte
	if !c.Reading() {
		entry = r.Encode()
	}
	if c.Rest(&entry); c.Reading() {
		var err error
		r.Entry, err = wallet.DecodeEntry(entry)
		c.Check(err == nil)
	}
}
