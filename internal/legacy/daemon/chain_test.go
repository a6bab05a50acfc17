package daemon

import (
	"testing"
	"time"

	"github.com/btcsuite/btcd/txscript/v2"

	"github.com/frostfed/frostfed/bitcoin/chain/regtest"
	"github.com/frostfed/frostfed/internal/legacy/federation"
	"github.com/frostfed/frostfed/internal/legacy/federation/ledger"
	"github.com/frostfed/frostfed/protocols"
)

// While a member reads blocks, it has to read them again from further back. The one that is on its way then does
// not become the first that the member knows, which would hide what those before it paid.
func TestNoGapAfterRescan(t *testing.T) {
	inBubble(t, 1, func(t *testing.T, r *rig) {
		if err := r.newKey("main"); err != nil {
			t.Fatal(err)
		}
		for range ledger.Window + 20 { // the blocks since the key are older than those that the member remembers
			r.chain.mine()
		}
		r.pass(time.Minute)
		asked, rescans := 0, 0
		r.chain.asked = func() {
			if asked++; asked%7 != 3 || rescans == 20 {
				return
			}
			rescans++
			if err := r.Do(t.Context(), func(now protocols.Time, core *federation.Core) (federation.Effects, error) {
				return core.ForgetChain(now), nil
			}); err != nil {
				t.Error(err)
			}
		}
		for range 30 {
			r.chain.mine()
		}
		r.pass(time.Minute)
		var blocks []ledger.BlockID
		if err := r.View(t.Context(), func(_ protocols.Time, core *federation.Core) { blocks = core.Blocks() }); err != nil {
			t.Fatal(err)
		}
		if len(blocks) != ledger.Window || blocks[len(blocks)-1].Height != ledger.Window+52 {
			t.Errorf("after %d rescans the member remembers %d blocks up to %v", rescans, len(blocks), blocks[len(blocks)-1])
		}
	})
}

// Also after a restart, when no new block has come, people see how old the newest one is.
func TestBlockTime(t *testing.T) {
	inBubble(t, 1, func(t *testing.T, r *rig) {
		for _, then := range []func(){func() {}, func() { r.chain.mine() }, func() {
			if err := r.Stop(); err != nil {
				t.Fatal(err)
			}
			r.run()
		}} {
			then()
			r.pass(time.Minute)
			tip, err := r.chain.Tip(t.Context())
			if err != nil {
				t.Fatal(err)
			}
			header, err := r.chain.Header(t.Context(), tip.Hash)
			if got := r.BlockTime(r.status().Tip.Height); err != nil || got.IsZero() || !got.Equal(header.Timestamp) {
				t.Errorf("%v, not %v: %v", got, header.Timestamp, err)
			}
		}

		// Of older ones it asks the node.
		tip := r.status().Tip.Height
		before, newest := r.FindBlockTime(t.Context(), tip-1), r.BlockTime(tip)
		if before.IsZero() || !before.Before(newest) || !r.BlockTime(tip-1).Equal(before) || !r.FindBlockTime(t.Context(), tip+1).IsZero() {
			t.Errorf("block %d was made at %v, and the one after it at %v", tip-1, before, newest)
		}
	})
}

// Founders read the chain from the block before their newest card, and not from its beginning.
func TestHeightAt(t *testing.T) {
	c, err := regtest.Open("")
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	if _, err := c.Mine(60, []byte{txscript.OP_TRUE}); err != nil {
		t.Fatal(err)
	}
	timeOf := func(height int32) time.Time {
		hash, err := c.BlockHashAt(t.Context(), height)
		if err != nil {
			t.Fatal(err)
		}
		header, err := c.Header(t.Context(), hash)
		if err != nil {
			t.Fatal(err)
		}
		return header.Timestamp
	}
	for at, want := range map[time.Time]int32{
		timeOf(0).Add(-time.Hour): 0, timeOf(41).Add(time.Second): 41, timeOf(41): 40, timeOf(60).Add(time.Hour): 60,
	} {
		if got, err := heightAt(t.Context(), c, 60, at); err != nil || got != want {
			t.Errorf("%v: block %d, %v; want %d", at, got, err, want)
		}
	}
}
