package member

import (
	"context"
	"slices"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/member/archive"
	"github.com/frostfed/frostfed/protocols"
)

// A Ledger reads this member's record of all movements of money.
type Ledger struct{ m *Member }

// Ledger returns the ledger. In a federation without bitcoin, its methods return ErrNoBitcoin.
func (m *Member) Ledger() Ledger { return Ledger{m} }

// A LedgerQuery selects a page of the ledger.
type LedgerQuery struct {
	archive.LedgerQuery

	// Address and Label select the deposits to an address, and to the addresses with a label, unless they are empty.
	// They take the place of Scripts.
	Address, Label string
}

// A LedgerRow is a row of the ledger, with the address that a deposit has paid.
type LedgerRow struct {
	archive.Row

	// Address is empty unless the row is a deposit. Label is that of a reserved address of the treasury.
	Address, Label string
}

// Rows returns a page of the ledger.
func (l Ledger) Rows(ctx context.Context, q LedgerQuery) (Page[LedgerRow], error) {
	return queryMoney(ctx, l.m, func(t turn) (Page[LedgerRow], error) {
		network, index := t.Bitcoin.Chain.Network(), &l.m.labels
		index.update(t)
		if q.Address != "" || q.Label != "" {
			if q.Scripts = index.scripts(network, q.Address, q.Label); len(q.Scripts) == 0 {
				return Page[LedgerRow]{}, nil
			}
		}
		rows, more := l.m.archive.Ledger(q.LedgerQuery)
		return Page[LedgerRow]{More: more, Items: protocols.Map(rows, func(row archive.Row) LedgerRow {
			address, _ := bitcoin.EncodeAddress(network, row.Script) // a spend has no script
			return LedgerRow{Row: row, Address: address, Label: index.labels[address]}
		})}, nil
	})
}

// Await returns when the ledger has a row after the row with a number.
func (l Ledger) Await(ctx context.Context, after uint64) error {
	return l.m.await(ctx, func(t turn) (bool, error) {
		rows, _ := l.m.archive.Ledger(archive.LedgerQuery{After: after, Limit: 1})
		return len(rows) > 0, t.checkMoney()
	})
}

// An addressIndex holds the labels of the reserved addresses.
type addressIndex struct {
	labels    map[string]string   // by address; has an element for each address that update has seen
	addresses map[string][]string // by label, except for the empty label
}

func newAddressIndex() addressIndex {
	return addressIndex{labels: make(map[string]string), addresses: make(map[string][]string)}
}

// update adds the new addresses. Addresses are numbered from 0, and their labels never change.
func (x *addressIndex) update(t turn) {
	for a := range t.Bitcoin.Treasury.Addresses(uint32(len(x.labels))) {
		if x.labels[a.Text] = a.Label; a.Label != "" {
			x.addresses[a.Label] = append(x.addresses[a.Label], a.Text)
		}
	}
}

// scripts returns the scripts of the addresses that match an address and a label, of which one may be empty.
func (x *addressIndex) scripts(network bitcoin.Network, address, label string) (scripts [][]byte) {
	addresses := x.addresses[label]
	if address != "" {
		if label != "" && !slices.Contains(addresses, address) {
			return nil
		}
		addresses = []string{address}
	}
	for _, text := range addresses {
		if script, err := bitcoin.ParseAddress(network, text); err == nil {
			scripts = append(scripts, script)
		}
	}
	return scripts
}
