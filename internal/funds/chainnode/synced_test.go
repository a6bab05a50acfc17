package chainnode

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/bitcoin/chain"
	"github.com/frostfed/frostfed/internal/funds/chaintest"
	"github.com/frostfed/frostfed/internal/testutil/level"
)

// A slowNode takes 12 seconds for each batch of headers.
type slowNode struct {
	*chaintest.LongChain
	hangsAt int32 // the height from which it never returns headers; 0 for none
	served  int
}

func (n *slowNode) Headers(ctx context.Context, first int32, count int) ([]wire.BlockHeader, error) {
	answer := time.After(12 * time.Second)
	if n.hangsAt != 0 && first >= n.hangsAt {
		answer = nil
	}
	select {
	case <-answer:
		n.served += count
		return n.LongChain.Headers(ctx, first, count)
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

func (n *slowNode) Tip(ctx context.Context) (chain.BlockID, error) {
	if err := ctx.Err(); err != nil {
		return chain.BlockID{}, err
	}
	return n.LongChain.Tip(ctx)
}

func TestSlowNodeWithALongChainIsReadOnce(t *testing.T) {
	level.Need(t, level.CI)
	const tip = 350_123
	node := &slowNode{LongChain: chaintest.NewLongChain(tip)}
	cache := new(Cache)

	synctest.Test(t, func(t *testing.T) {
		for range 2 {
			_, status, err := Synced(t.Context(), node, bitcoin.Regtest, cache)
			if err != nil || status.Height != tip {
				t.Fatalf("Synced = %+v, %v, want height %d", status, err, tip)
			}
		}
	})

	if node.served != tip+1 {
		t.Errorf("read %d headers, want %d", node.served, tip+1)
	}
}

func TestNodeThatHangsIsUnreachable(t *testing.T) {
	long := chaintest.NewLongChain(2*chain.MaxHeaders + 10)
	for _, hangsAt := range []int32{1, chain.MaxHeaders, 2 * chain.MaxHeaders} {
		synctest.Test(t, func(t *testing.T) {
			_, _, err := Synced(t.Context(), &slowNode{LongChain: long, hangsAt: hangsAt}, bitcoin.Regtest, nil)

			if notReady, ok := errors.AsType[*chain.NotReadyError](err); !ok || notReady.Kind != chain.Unreachable {
				t.Errorf("Synced with a node that hangs at header %d = %v, want an unreachable node", hangsAt, err)
			}
		})
	}
}

// Setup checks the node again once the other founders have arrived, which can be an hour later.
func TestLaterCheckSaysWhyTheNodeIsNotReady(t *testing.T) {
	node := &faultyBackend{Backend: chaintest.NewLongChain(1)}
	cache := new(Cache)
	if _, _, err := Synced(t.Context(), node, bitcoin.Regtest, cache); err != nil {
		t.Fatal(err)
	}

	for _, kind := range []chain.ReadyKind{chain.Syncing, chain.OldTip, chain.Unreachable} {
		node.notReady = &chain.NotReadyError{Kind: kind}
		if _, _, err := Synced(t.Context(), node, bitcoin.Regtest, cache); !errors.Is(err, node.notReady) {
			t.Errorf("Synced = %v, want %v", err, node.notReady)
		}
	}
}

func TestCallerCanStopReadingHeaders(t *testing.T) {
	node := &slowNode{LongChain: chaintest.NewLongChain(chain.MaxHeaders)}
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
		defer cancel()

		_, _, err := Synced(ctx, node, bitcoin.Regtest, nil)

		if !errors.Is(err, context.DeadlineExceeded) || errors.Is(err, chain.ErrUnavailable) {
			t.Errorf("Synced = %v, want the caller's own timeout", err)
		}
	})
}

// A changingNode calls onBatch before it serves each batch of headers above the genesis block.
type changingNode struct {
	*chaintest.LongChain
	onBatch  func(n *changingNode)
	notReady error
}

func (n *changingNode) Ready(context.Context) error { return n.notReady }

func (n *changingNode) Headers(ctx context.Context, first int32, count int) ([]wire.BlockHeader, error) {
	if first > 0 {
		n.onBatch(n)
	}
	return n.LongChain.Headers(ctx, first, count)
}

// On testnet4, one block with real work often replaces several easy ones, so the tip can move down.
func TestChainCanChangeWhileItsHeadersAreRead(t *testing.T) {
	const tip = 2*chain.MaxHeaders + 10
	before := chaintest.NewLongChain(tip)
	newTips := map[string]int32{"a longer branch": tip + 3, "a shorter branch": tip - 3, "a reset": 30}

	for name, newTip := range newTips {
		after := chaintest.NewLongChain(newTip)
		node := &changingNode{LongChain: before, onBatch: func(n *changingNode) { n.LongChain = after }}

		_, status, err := Synced(t.Context(), node, bitcoin.Regtest, nil)

		if err != nil || status.Height != bitcoin.Height(newTip) {
			t.Errorf("after %s, Synced = %+v, %v, want height %d", name, status, err, newTip)
		}
	}
}

func TestTipThatGetsOldWhileHeadersAreReadIsNotSyncing(t *testing.T) {
	oldTip := &chain.NotReadyError{Kind: chain.OldTip}
	node := &changingNode{LongChain: chaintest.NewLongChain(10), onBatch: func(n *changingNode) { n.notReady = oldTip }}

	_, _, err := Synced(t.Context(), node, bitcoin.Regtest, nil)

	if !errors.Is(err, oldTip) {
		t.Errorf("Synced = %v, want %v", err, oldTip)
	}
}

func TestPollingMakesProgressOnALongChain(t *testing.T) {
	const tip = 5 * chain.MaxHeaders
	slow := &slowNode{LongChain: chaintest.NewLongChain(tip)}
	synctest.Test(t, func(t *testing.T) {
		node := New(t.Context(), slow, bitcoin.Regtest)

		for _, verified := range []int{2000, 6000} {
			status, err := node.Status()
			want := fmt.Sprintf("verified headers up to block %d of %d", verified, tip)
			if err != nil || status.Progress != want || status.Height != tip {
				t.Errorf("Status = %+v, %v, want height %d and %q", status, err, tip, want)
			}
		}
		if status, err := node.Status(); err != nil || !status.Synced {
			t.Errorf("the last Status = %+v, %v, want a synced node", status, err)
		}
	})
}
