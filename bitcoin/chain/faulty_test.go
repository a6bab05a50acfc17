package chain_test

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/btcsuite/btcd/chainhash/v2"

	"github.com/frostfed/frostfed/bitcoin/chain"
	"github.com/frostfed/frostfed/bitcoin/chain/chaintest"
	"github.com/frostfed/frostfed/bitcoin/chain/regtest"
)

// noNotice hides that a backend is a chain.Notifier.
type noNotice struct{ chain.Backend }

func newChain(t *testing.T, blocks int) *regtest.Chain {
	t.Helper()
	c, err := regtest.Open("")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = c.Close() })
	mine(t, c, blocks)
	return c
}

func mine(t *testing.T, c *regtest.Chain, n int) []chainhash.Hash {
	t.Helper()
	hashes, err := c.Mine(n, chaintest.Script())
	if err != nil {
		t.Fatal(err)
	}
	return hashes
}

func set(t *testing.T, f *chaintest.Faulty, fault chaintest.Fault) {
	t.Helper()
	if err := f.Set(t.Context(), fault); err != nil {
		t.Fatal(err)
	}
}

// TestFaultyBackend: whatever a backend does, the consumer sees no block that is
// not in the good chain, loses none, hears why nothing comes, and goes on when the
// backend is well again.
func TestFaultyBackend(t *testing.T) {
	reasons := map[chaintest.Fault]error{
		chaintest.Hang: chain.ErrUnavailable, chaintest.LessWork: chain.ErrLessWork,
		chaintest.MissingBlock: chain.ErrNotFound, chaintest.OtherBlock: chain.ErrCorrupt, chaintest.ForgedBlock: chain.ErrCorrupt,
		chaintest.NoWitness: chain.ErrCorrupt, chaintest.NoWork: chain.ErrCorrupt,
		chaintest.StaleTip: nil, // nothing tells it from a chain without blocks but time
	}
	for _, fault := range chaintest.Faults {
		t.Run(string(fault), func(t *testing.T) {
			good := newChain(t, 10)
			synctest.Test(t, func(t *testing.T) { followFaulty(t, good, fault, reasons) })
		})
	}
}

// followFaulty follows good through a backend that fails for a while. In virtual time
// no answer is late but one that never comes.
func followFaulty(t *testing.T, good *regtest.Chain, fault chaintest.Fault, reasons map[chaintest.Fault]error) {
	faulty := chaintest.NewFaulty(noNotice{good})
	events, troubles, looks := make(chan chain.Event), make(chan error, 1), make(chan time.Time)
	ended := make(chan error, 1)
	ctx, cancel := context.WithCancel(t.Context())
	go func() {
		ended <- chain.Follow(ctx, chain.FollowConfig{
			Backend: faulty, Poll: time.Second, Timeout: 200 * time.Millisecond,
			After:   func(time.Duration) <-chan time.Time { return looks },
			Trouble: func(err error) { troubles <- err },
		}, func(e chain.Event) error {
			select {
			case events <- e:
				return nil
			case <-ctx.Done():
				return ctx.Err()
			}
		})
	}()
	defer func() {
		cancel()
		if err := <-ended; !errors.Is(err, context.Canceled) {
			t.Errorf("follow ended with %v", err)
		}
	}()
	connected := func(hash chainhash.Hash) {
		t.Helper()
		if e, ok := (<-events).(chain.Connected); !ok || e.Hash != hash {
			t.Fatalf("got %+v, want block %v connected", e, hash)
		}
	}
	for h := range int32(11) {
		hash, err := good.BlockHashAt(ctx, h)
		if err != nil {
			t.Fatal(err)
		}
		connected(hash)
	}
	set(t, faulty, fault)
	fresh := mine(t, good, 2)
	looks <- time.Time{}
	if want, known := reasons[fault]; want != nil || !known {
		err := <-troubles
		var notReady *chain.NotReadyError
		switch {
		case fault == chaintest.WrongNetwork && errors.As(err, &notReady) && notReady.Kind == chain.WrongNetwork:
		case want == nil || !errors.Is(err, want):
			t.Errorf("trouble: %v, want %v", err, want)
		}
	} else {
		looks <- time.Time{} // taken only when the look before has ended
	}
	set(t, faulty, chaintest.Healthy)
	go func() { // the look before may be at work still, and see the good chain
		select {
		case looks <- time.Time{}:
		case <-ctx.Done():
		}
	}()
	for _, hash := range fresh {
		connected(hash)
	}
	if _, known := reasons[fault]; !known || reasons[fault] != nil {
		if err := <-troubles; err != nil {
			t.Errorf("still in trouble: %v", err)
		}
	}
}
