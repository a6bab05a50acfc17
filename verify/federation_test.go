package verify

import (
	"context"
	"testing"

	"github.com/btcsuite/btcd/btcec/v2"
	"github.com/btcsuite/btcd/chainhash/v2"
	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/bitcoin/bond"
	"github.com/frostfed/frostfed/bitcoin/chain"
	"github.com/frostfed/frostfed/internal/testutil/must"
)

// allSpent is a Bitcoin node without any unspent outputs.
type allSpent struct{ chain.Backend }

func (allSpent) BlockHashAt(context.Context, int32) (chainhash.Hash, error) {
	return chainhash.Hash{}, nil
}

func (allSpent) Output(context.Context, wire.OutPoint) (chain.Output, error) {
	return chain.Output{}, chain.ErrNotFound
}

// TestReleasedBondIsListedUntilItsOwnerExits checks that later bond transactions can't hide a released bond that the
// federation may have spent.
func TestReleasedBondIsListedUntilItsOwnerExits(t *testing.T) {
	key := bitcoin.PublicKey(must.Get(btcec.NewPrivateKey()).PubKey().SerializeCompressed())
	federation := &bond.Federation{Network: bitcoin.Regtest, Terms: bond.Terms{Delay: 20}}
	ann := bond.Bond{Holder: bond.Holder{Name: "ann", BondKey: [32]byte(key[1:])}, Value: 1_000_000}
	state := func(number byte, bonds ...bond.Bond) bond.State {
		return bond.State{TxID: chainhash.Hash{number}, Descriptor: &bond.Descriptor{Key: key, Bonds: bonds}}
	}

	// bondsAfterRelease returns the bonds in a history that locks ann's bond, releases it, and then moves on.
	bondsAfterRelease := func(hasExited bool) []Bond {
		locked := state(1, ann)
		release := bond.Release{Bond: ann, OutPoint: locked.BondOutPoint(0), HasExited: hasExited}
		history := &History{Transactions: []bond.Verified{
			{State: locked},
			{State: state(2), Released: []bond.Release{release}},
			{State: state(3)},
		}}
		must.Do(t, history.locate(t.Context(), federation, allSpent{}))
		return history.Bonds
	}

	if got := bondsAfterRelease(false); len(got) != 1 || !got[0].IsReleased || got[0].IsUnspent {
		t.Errorf("without an exit, bonds = %+v, want one that's released and spent", got)
	}
	if got := bondsAfterRelease(true); len(got) > 0 {
		t.Errorf("after an exit, bonds = %+v, want none", got)
	}
}
