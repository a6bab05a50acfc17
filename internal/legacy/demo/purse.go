package demo

import (
	"context"
	"crypto/sha256"
	"fmt"

	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin/chain/regtest"
)

// purse is one coin, from which everybody in the demo pays. Anybody could spend it, but nobody else is on this chain.
type purse struct {
	chain *regtest.Chain
	coin  wire.OutPoint
	value int64
}

// purseScript pays to the hash of burn (P2WSH): nodes relay that, and not burn itself.
func purseScript() []byte {
	hash := sha256.Sum256(burn)
	return append([]byte{0x00, 0x20}, hash[:]...)
}

// newPurse mines the coin and lets it mature.
func newPurse(ctx context.Context, chain *regtest.Chain) (*purse, error) {
	hashes, err := chain.Mine(1, purseScript())
	if err != nil {
		return nil, err
	}
	block, err := chain.Block(ctx, hashes[0])
	if err != nil {
		return nil, err
	}
	coinbase := block.Transactions[0]
	_, err = chain.Mine(100, burn)
	return &purse{chain, wire.OutPoint{Hash: coinbase.TxHash()}, coinbase.TxOut[0].Value}, err
}

const purseFee = 10_000

// pay sends outputs and hands the transaction to the pool.
func (p *purse) pay(ctx context.Context, outs ...*wire.TxOut) (*wire.MsgTx, error) {
	tx := wire.NewMsgTx(2)
	tx.AddTxIn(wire.NewTxIn(&p.coin, nil, wire.TxWitness{burn}))
	rest := p.value - purseFee
	for _, out := range outs {
		tx.AddTxOut(out)
		rest -= out.Value
	}
	tx.AddTxOut(wire.NewTxOut(rest, purseScript()))
	if err := p.chain.Submit(ctx, tx); err != nil {
		return nil, fmt.Errorf("pay from the purse: %w", err)
	}
	p.coin, p.value = wire.OutPoint{Hash: tx.TxHash(), Index: uint32(len(outs))}, rest
	return tx, nil
}
