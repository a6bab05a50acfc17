package federation

import (
	"encoding/hex"

	"github.com/btcsuite/btcd/chainhash/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/codec"
	"github.com/frostfed/frostfed/internal/legacy/federation/treasury"
	"github.com/frostfed/frostfed/internal/legacy/pool"
)

// MinerPayments is what this member remembers of the payments to one miner in blocks.
type MinerPayments struct {
	Paid    bitcoin.Sat
	Times   int
	Last    bitcoin.Height // block of the last one; LastSum and LastTx are its too
	LastSum bitcoin.Sat
	LastTx  chainhash.Hash
}

// paydayVersion is that of records of paydays: the fee in 8 bytes, then the table.
const paydayVersion = 2

// bookPayday remembers whom a payday paid, when it is settled.
func (l *log) bookPayday(out *Effects, s treasury.Settled) {
	p := l.payments[s.TxID]
	if p == nil || p.spend == nil {
		return // this member was away, and has the sum only
	}
	l.core.book(out, p.spend, s.Height)
}

// opened calls pay for each transaction of the last will that spent a coin, if one did.
func (c *Core) opened(w *will, pay func(treasury.Bequest, bitcoin.Height)) {
	coin, _ := c.tip().Output(w.coin)
	if !coin.Spent() || c.attempted(coin.SpentBy) {
		return
	}
	w.spends = c.bequests(w) // they are needed with each block now
	for _, rung := range w.spends {
		if rung[0].TxID() == coin.SpentBy {
			for _, b := range rung {
				pay(b, coin.SpentAt)
			}
		}
	}
}

// attempted reports whether a transaction is one of a log, like a payday.
func (c *Core) attempted(txid chainhash.Hash) bool {
	return c.logWith(func(l *log) bool { return l.payments[txid] != nil }) != nil
}

// payees lists whom a transaction pays that a block holds.
func payees(spend *bitcoin.Spend, height bitcoin.Height) (paid pool.Table) {
	for i, o := range spend.Tx.TxOut {
		if spend.Own[i] == nil {
			paid = append(paid, pool.Account{Script: string(o.PkScript), Amount: bitcoin.Sat(o.Value), Credited: height})
		}
	}
	return paid
}

// book remembers whom a transaction paid.
func (c *Core) book(out *Effects, spend *bitcoin.Spend, height bitcoin.Height) {
	paid := payees(spend, height)
	if len(paid) == 0 {
		return // it splits a coin
	}
	txid, fee := spend.TxID(), spend.Fee()
	c.fees[txid] = fee
	table := paid.Encode()
	c.save(out, "P/"+hex.EncodeToString(txid[:]), formPayday(&fee, &table))
	c.countPayday(txid, paid)
}

func (c *Core) countPayday(txid chainhash.Hash, paid pool.Table) {
	for _, a := range paid {
		c.miners[a.Script] = c.miners[a.Script].plus(a, txid)
	}
}

func (m MinerPayments) plus(a pool.Account, txid chainhash.Hash) MinerPayments {
	m.Paid += a.Amount
	m.Times++
	if a.Credited > m.Last {
		m.Last, m.LastSum, m.LastTx = a.Credited, a.Amount, txid
	}
	return m
}

// paidTo is what a miner got in blocks, also in the newest ones, which a reorganisation could undo: nothing of
// these is booked yet.
func (c *Core) paidTo(script string) MinerPayments {
	m := c.miners[script]
	add := func(spend *bitcoin.Spend, height bitcoin.Height) {
		for _, a := range payees(spend, height) {
			if a.Script == script {
				m = m.plus(a, spend.TxID())
			}
		}
	}
	for l := range c.logs() {
		for _, a := range l.state.Live() {
			if p, at := l.payments[a.TxID], l.confirmedAt(a); at != 0 && l.state.Debt(a.Debt).Kind == treasury.Payday && p != nil && p.spend != nil {
				add(p.spend, at)
			}
		}
		for _, r := range l.state.Rewards() {
			if w := c.wills[r.Coin]; w != nil {
				c.opened(w, func(b treasury.Bequest, height bitcoin.Height) { add(b.Spend, height) })
			}
		}
	}
	return m
}

func (c *Core) loadPayday(txid chainhash.Hash, value []byte) error {
	var fee bitcoin.Sat
	var table []byte
	if !codec.Read(value, formPayday(&fee, &table)) {
		return errRecord
	}
	c.fees[txid] = fee
	paid, err := pool.DecodeTable(table)
	if err == nil {
		c.countPayday(txid, paid)
	}
	return err
}

func formPayday(fee *bitcoin.Sat, table *[]byte) func(*codec.Codec) {
	return func(f *codec.Codec) {
		f.Const(paydayVersion)
		codec.Int(f, 8, fee)
		f.Rest(table)
	}
}
