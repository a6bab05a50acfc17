package bonds

import (
	"slices"
	"testing"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/bitcoin/bond"
	"github.com/frostfed/frostfed/internal/base/codec"
	"github.com/frostfed/frostfed/internal/funds/modules/chainstate"
	"github.com/frostfed/frostfed/internal/modules/blobmap"
)

// TestExitDoesNotExcuseOtherInputs checks rule wallet-10. Otherwise, someone who stole the key could avoid the pause by
// adding an expired bond to their transaction.
func TestExitDoesNotExcuseOtherInputs(t *testing.T) {
	m := &Module{history: blobmap.WithLayout(func(**record, *codec.Codec) {})}
	m.params.Delay, m.params.DepositDelay = 100, 10
	output := func(path bitcoin.Path, height bitcoin.Height) chainstate.Output {
		return chainstate.Output{Watch: chainstate.Watch{Owner: Name, Path: path}, Height: height}
	}
	for what, stolen := range map[string]chainstate.Output{
		"a locked bond":    output(bond.BondPath, 101),
		"a locked deposit": output(bond.DepositPath, 191),
		"the state output": output(bond.StatePath, 1),
	} {
		for i := range 3 {
			spends := slices.Repeat([]chainstate.Output{output(bond.BondPath, 100)}, 3)
			spends[i] = stolen
			if _, ok := (owner{m}).Spent(nil, &chainstate.Block{Height: 200}, chainstate.Tx{Spends: spends}); ok {
				t.Errorf("a transaction with %s as input %d counts as an exit", what, i)
			}
		}
	}
}
