package daemon

import (
	"cmp"
	"context"
	"crypto/rand"
	"fmt"
	"slices"

	"github.com/btcsuite/btcd/chainhash/v2"
	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/archive"
	"github.com/frostfed/frostfed/modules/chain"
	"github.com/frostfed/frostfed/modules/treasury"
	"github.com/frostfed/frostfed/modules/wallet"
	"github.com/frostfed/frostfed/protocols"
	"github.com/frostfed/frostfed/protocols/replica"
)

// NewAddress reserves a receiving address, and returns it once the log holds the reservation. It first waits until
// this member is ready. Each token reserves one address for this member, for ever; an empty token stands for a random
// token. The errors are those of [treasury.ReserveStatement], treasury.ErrQuota and treasury.ErrTokenUsed.
func (d *Daemon) NewAddress(ctx context.Context, token, label string) (treasury.Address, error) {
	token = cmp.Or(token, rand.Text())
	statement, err := treasury.ReserveStatement(token, label)
	if err != nil {
		return treasury.Address{}, err
	}
	if err := d.readyForMoney(ctx); err != nil {
		return treasury.Address{}, err
	}
	var address treasury.Address
	a := &act{start: func(t turn) (replica.Ticket, error) { return t.Replica.Submit(t.now, treasury.Name, statement) }}
	err = d.perform(ctx, a, func(t turn) (isReserved bool, err error) {
		if address, isReserved = t.Bitcoin.Treasury.Reservation(d.self, token); !isReserved {
			return a.step(t)
		}
		if address.Label != label {
			return true, treasury.ErrTokenUsed
		}
		return true, nil
	})
	if err != nil {
		return treasury.Address{}, err
	}
	return address, nil
}

// Addresses returns the reserved addresses of all members from an index on, in ascending order.
func (d *Daemon) Addresses(ctx context.Context, from uint32, limit int) (Page[treasury.Address], error) {
	return queryMoney(ctx, d, func(t turn) (Page[treasury.Address], error) {
		same := func(a treasury.Address) treasury.Address { return a }
		return pageOf(t.Bitcoin.Treasury.Addresses(from), limit, same), nil
	})
}

// A Balance is what the federation holds at one block.
type Balance struct {
	Height bitcoin.Height

	// Balance divides up the account of the treasury.
	treasury.Balance

	// Accounts holds the value of each module's unspent outputs, by the module's name.
	Accounts map[string]bitcoin.Sat
}

// Balance returns the balances at the state's tip.
func (d *Daemon) Balance(ctx context.Context) (Balance, error) {
	return queryMoney(ctx, d, func(t turn) (Balance, error) {
		b := Balance{Balance: t.Bitcoin.Treasury.Balance(), Accounts: make(map[string]bitcoin.Sat)}
		b.Height, _ = t.Bitcoin.Chain.Tip()
		for _, entry := range t.Bitcoin.Wallet.OpeningEntries() {
			b.Accounts[entry.Account] = entry.Net()
		}
		return b, nil
	})
}

// A UTXO is an unspent output of the federation. The caller must not modify its script.
type UTXO struct {
	chain.Output
	Depth int

	// Payment is the open payment that holds the output, or 0.
	Payment wallet.PaymentID
}

// UTXOs returns the unspent outputs of an account that follow an outpoint, ordered by outpoint. The zero outpoint
// selects the first page.
func (d *Daemon) UTXOs(ctx context.Context, account string, after wire.OutPoint, limit int) (Page[UTXO], error) {
	return queryMoney(ctx, d, func(t turn) (Page[UTXO], error) {
		later := func(yield func(chain.Output) bool) {
			for output := range t.Bitcoin.Chain.Unspent(account) {
				if bitcoin.CompareOutPoints(output.OutPoint, after) > 0 && !yield(output) {
					return
				}
			}
		}
		return pageOf(later, limit, func(output chain.Output) UTXO {
			payment, _ := t.Bitcoin.Wallet.ReservedBy(output.OutPoint)
			return UTXO{Output: output, Depth: t.Bitcoin.Chain.Depth(output.Height), Payment: payment.ID}
		}), nil
	})
}

// A LedgerRow is a row of the ledger, with the address that a deposit has paid.
type LedgerRow struct {
	archive.Row

	// Address is empty unless the row is a deposit. Label is that of a reserved address of the treasury.
	Address, Label string
}

// Ledger returns a page of this member's ledger.
func (d *Daemon) Ledger(ctx context.Context, q archive.LedgerQuery) (Page[LedgerRow], error) {
	return queryMoney(ctx, d, func(t turn) (Page[LedgerRow], error) {
		rows, more := d.archive.Ledger(q)
		return Page[LedgerRow]{More: more, Items: protocols.Map(rows, func(row archive.Row) LedgerRow {
			address, _ := bitcoin.EncodeAddress(t.Bitcoin.Chain.Network(), row.Script) // a spend has no script
			return LedgerRow{Row: row, Address: address, Label: d.label(address)}
		})}, nil
	})
}

// AwaitLedger returns when this member's ledger has a row after the row with a number.
func (d *Daemon) AwaitLedger(ctx context.Context, after uint64) error {
	return d.await(ctx, func(t turn) (bool, error) {
		rows, _ := d.archive.Ledger(archive.LedgerQuery{After: after, Limit: 1})
		return len(rows) > 0, t.checkMoney()
	})
}

// label returns the label of a reserved address. Addresses are numbered from 0 and never change, so the index only
// needs those that are new.
func (d *Daemon) label(address string) string {
	for reserved := range d.core.Bitcoin.Treasury.Addresses(uint32(len(d.labels))) {
		d.labels[reserved.Text] = reserved.Label
	}
	return d.labels[address]
}

// A Payment is a payment of any module, as this member sees it. The caller must not modify its attempts.
type Payment struct {
	wallet.Status

	// Tx is the newest attempt that this member has the signatures of, ready to be broadcast, or nil.
	Tx *wire.MsgTx
}

// Payment returns a payment that has not ended, or wallet.ErrUnknownPayment.
func (d *Daemon) Payment(ctx context.Context, id wallet.PaymentID) (Payment, error) {
	return queryMoney(ctx, d, func(t turn) (Payment, error) {
		if p := t.payment(id); p.ID != 0 {
			return p, nil
		}
		return Payment{}, fmt.Errorf("%w: %d", wallet.ErrUnknownPayment, id)
	})
}

// UnconfirmedPayments returns the payments of all modules that no block has decided, oldest first.
func (d *Daemon) UnconfirmedPayments(ctx context.Context) ([]Payment, error) {
	return queryMoney(ctx, d, func(t turn) ([]Payment, error) {
		withStatus := func(p wallet.Payment) Payment { return t.payment(p.ID) }
		return protocols.Map(t.Bitcoin.Wallet.Unconfirmed(""), withStatus), nil
	})
}

// payment returns the zero value for a payment that is unknown or has ended.
func (t turn) payment(id wallet.PaymentID) Payment {
	status, _ := t.Bitcoin.WalletReactor.Status(t.local(wallet.Name), id)
	tx, _ := t.Bitcoin.WalletReactor.Transaction(id)
	return Payment{Status: status, Tx: tx}
}

// A ChainStatus compares the replicated view of Bitcoin with this member's node.
type ChainStatus struct {
	// Height and Hash name the state's tip.
	Height bitcoin.Height
	Hash   chainhash.Hash

	// FeeRate and FeeMax are those in force. They are 0 until a threshold of members have reported.
	FeeRate, FeeMax bitcoin.SatPerKWU
	RelaysTRUC      bool

	// Node and NodeErr are the answer of this member's node to the last poll.
	Node    chain.NodeStatus
	NodeErr error

	// Held tells why this member spends nothing at present, and is nil if it may spend.
	Held error

	Pauses        []wallet.Pause
	UnknownSpends []wallet.UnknownSpend

	Quota treasury.Quota

	// Keys holds the live treasury keys, oldest first. CurrentKey is zero until the founding is complete.
	Keys       []bitcoin.Key
	CurrentKey [33]byte
}

// ChainStatus returns the present status of the chain and the wallet.
func (d *Daemon) ChainStatus(ctx context.Context) (ChainStatus, error) {
	return queryMoney(ctx, d, func(t turn) (ChainStatus, error) {
		b := t.Bitcoin
		s := ChainStatus{
			FeeMax: b.Chain.FeeMax(), RelaysTRUC: b.Chain.RelaysTRUC(),
			Held:   b.WalletReactor.MaySpend(t.local(wallet.Name)),
			Pauses: b.Wallet.Pauses(), UnknownSpends: b.Wallet.UnknownSpends(), Quota: b.Treasury.Quota(),
		}
		for _, public := range b.Chain.TreasuryKeys() {
			key, _ := b.Chain.Key(public)
			s.Keys = append(s.Keys, key)
		}
		if key, ok := b.Chain.CurrentKey(); ok {
			s.CurrentKey = key.PublicKey()
		}
		s.Height, s.Hash = b.Chain.Tip()
		s.FeeRate, _ = b.Chain.FeeRate()
		s.Node, s.NodeErr = b.ChainReactor.NodeStatus()
		return s, nil
	})
}

// Watch approves raising the limits on addresses to at least a quota, and waits for the decision.
func (d *Daemon) Watch(ctx context.Context, quota treasury.Quota) error {
	request, err := treasury.WatchRequest(quota)
	if err != nil {
		return err
	}
	return d.approveMoney(ctx, treasury.Name, func(t turn) ([]byte, error) {
		if now := t.Bitcoin.Treasury.Quota(); now.Lookahead >= quota.Lookahead && now.Unpaid >= quota.Unpaid {
			return nil, nil
		}
		return request, nil
	})
}

// Import approves tracking outputs that the state has missed, and waits until the members have looked them up. It
// returns, for each import, whether the state tracks the output now. All members must give the same list.
func (d *Daemon) Import(ctx context.Context, imports []chain.Import) (isTracked []bool, err error) {
	if _, err := chain.ParseRequest(chain.ImportRequest(imports)); err != nil {
		return nil, err
	}
	tracks := func(t turn, i chain.Import) bool {
		_, ok := t.Bitcoin.Chain.Output(i.OutPoint)
		return ok
	}
	err = d.approveMoney(ctx, chain.Name, func(t turn) ([]byte, error) {
		isNew := func(i chain.Import) bool { return !tracks(t, i) && !t.Bitcoin.Chain.IsImporting(i.OutPoint) }
		if !slices.ContainsFunc(imports, isNew) {
			return nil, nil
		}
		return chain.ImportRequest(imports), nil
	})
	if err != nil {
		return nil, err
	}
	err = d.await(ctx, func(t turn) (bool, error) {
		isTracked = protocols.Map(imports, func(i chain.Import) bool { return tracks(t, i) })
		isPending := func(i chain.Import) bool { return t.Bitcoin.Chain.IsImporting(i.OutPoint) }
		return !slices.ContainsFunc(imports, isPending), nil
	})
	if err != nil {
		return nil, unknownOutcome(0, d.explain(err))
	}
	return isTracked, nil
}
