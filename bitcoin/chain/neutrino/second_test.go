package neutrino

import (
	"errors"
	"testing"

	"github.com/frostfed/frostfed/bitcoin/chain"
	"github.com/frostfed/frostfed/bitcoin/chain/rpc"
	"github.com/frostfed/frostfed/test/kit"
)

// TestSecondOpinion: a light client beside a full node, first on the same chain,
// then on another.
func TestSecondOpinion(t *testing.T) {
	t.Parallel()
	one, two := startBtcd(t), startBtcd(t)
	full, err := rpc.New(rpc.Config{URL: "http://" + one.Addr, Params: regtest, User: kit.RPCUser, PasswordFile: one.PasswordFile()})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = full.Close() }) // never fails
	same := open(t, Config{Params: regtest, Peers: []string{one.Peer}})
	other := open(t, Config{Params: regtest, Peers: []string{two.Peer}})
	first, second := one.mine(t, 12), two.mine(t, 10)
	if err := errors.Join(awaitTip(t, same, first[11]), awaitTip(t, other, second[9])); err != nil {
		t.Fatal(err)
	}
	// A light client may lose its peer for a moment.
	await := func(what string, second *Client, want chain.ReadyKind) {
		t.Helper()
		var last error
		if err := eventually(t.Context(), func() (bool, error) {
			last = chain.CrossCheck(full, second).Ready(t.Context())
			why := new(chain.NotReadyError)
			return errors.As(last, &why) && why.Kind == want || last == nil && want == 0, nil
		}); err != nil {
			t.Errorf("%s: %v", what, last)
		}
	}
	await("in agreement", same, 0)
	await("on two chains", other, chain.Disputed)
	two.process.Kill(t)
	await("the second opinion is gone", other, chain.Unreachable)
}
