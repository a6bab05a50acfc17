// Package thief steals from a test federation with a real signature, as anyone with t seeds could.
package thief

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/btcsuite/btcd/btcec/v2"
	"github.com/btcsuite/btcd/txscript/v2"
	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/frostfedtest"
	"github.com/frostfed/frostfed/internal/member/datadir/keystore"
	"github.com/frostfed/frostfed/internal/recovery"
	"github.com/frostfed/frostfed/internal/sim/moduletest"
	"github.com/frostfed/frostfed/internal/testutil/must"
	"github.com/frostfed/frostfed/protocols/module"
)

// A Thief knows the secret of the first treasury key.
type Thief struct {
	cluster *frostfedtest.Cluster
	Root    bitcoin.Key
	secret  btcec.ModNScalar
}

// New reconstructs the key from the data directories of the named members. There must be at least t of them.
func New(c *frostfedtest.Cluster, names []string) *Thief {
	file := must.Get(recovery.Parse(must.Get(os.ReadFile(filepath.Join(c.Config(names[0]).Dir, "recovery.json")))))
	var shares []recovery.Share
	for _, name := range names {
		cfg := c.Config(name)
		seed := must.Get(keystore.Open(filepath.Join(cfg.Dir, "keys"), cfg.Passphrase))
		shares = append(shares, must.Get(file.Shares(seed))[0])
	}

	th := &Thief{cluster: c, Root: must.Get(file.Root(file.Keys[0]))}
	x := func(s recovery.Share) *btcec.ModNScalar { return new(btcec.ModNScalar).SetInt(uint32(s.Index + 1)) }
	for _, share := range shares {
		var term btcec.ModNScalar
		term.SetByteSlice(share.Secret)
		for _, other := range shares {
			if other.Index != share.Index {
				distance := x(share).Negate().Add(x(other))
				term.Mul(x(other)).Mul(distance.InverseNonConst())
			}
		}
		th.secret.Add(&term)
	}
	return th
}

// Steal spends a payment of value satoshis to the key's first receiving address, and mines a block.
func (th *Thief) Steal(t *testing.T, payment wire.OutPoint, value int64) *wire.MsgTx {
	t.Helper()
	return th.StealFrom(t, bitcoin.Receive, payment, value)
}

// StealFrom is like [Thief.Steal], for the first address of any branch.
func (th *Thief) StealFrom(t *testing.T, branch bitcoin.Branch, payment wire.OutPoint, value int64) *wire.MsgTx {
	t.Helper()
	const fee = 300
	tx := wire.NewMsgTx(2)
	tx.AddTxIn(wire.NewTxIn(&payment, nil, nil))
	payee := must.Get(bitcoin.ParseAddress(bitcoin.Regtest, "bcrt1qw508d6qejxtdg4y5r3zarvary0c5xw7kygt080"))
	tx.AddTxOut(wire.NewTxOut(value-fee, payee))

	address := must.Get(th.Root.Derive(bitcoin.Path{Branch: branch}))
	spent := txscript.NewCannedPrevOutputFetcher(address.Script, value)
	hashes := txscript.NewTxSigHashes(tx, spent)
	hash := must.Get(txscript.CalcTaprootSignatureHash(hashes, txscript.SigHashDefault, tx, 0, spent))
	item := module.SigningItem{Message: hash, Tweaks: address.Tweaks, XOnly: address.XOnly}
	tx.TxIn[0].Witness = wire.TxWitness{moduletest.Sign(btcec.PrivKeyFromScalar(&th.secret), item)}

	if err := th.cluster.Regtest().Submit(t.Context(), tx); err != nil {
		t.Fatalf("broadcast the theft: %v", err)
	}
	th.cluster.Mine(1)
	return tx
}
