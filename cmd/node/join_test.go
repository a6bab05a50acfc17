package main

import (
	"bytes"
	"context"
	"io"
	"strings"
	"testing"

	"github.com/btcsuite/btcd/chainhash/v2"
	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin/chain"
	"github.com/frostfed/frostfed/internal/legacy/archive"
	"github.com/frostfed/frostfed/internal/legacy/archive/archivetest"
	"github.com/frostfed/frostfed/internal/legacy/epoch"
	"github.com/frostfed/frostfed/internal/legacy/node"
	"github.com/frostfed/frostfed/protocols"
)

// An applicant may pay too late, and an epoch may end while it is on the way to pay.
func TestDepositsThatAdmitNobody(t *testing.T) {
	var founders []*archivetest.Person
	for _, name := range []string{"alice", "bob", "carol", "dave"} {
		founders = append(founders, archivetest.Somebody(t, name))
	}
	f := archivetest.New(t, founders...)
	h, err := archive.Verify(t.Context(), f.Archive.Charter.ID(), &f.Archive, f.Chain)
	if err != nil {
		t.Fatal(err)
	}
	erin := archivetest.Somebody(t, "erin")
	var said bytes.Buffer
	j := &joining{app: &app{err: &said}, f: &joinFlags{}, dir: node.Dir(t.TempDir()), cfg: node.DefaultConfig("erin", "regtest"), keys: &node.Keys{Keys: erin.Keys},
		backend: f.Chain, last: h.Last(), value: epoch.MinBond, refund: f.State.Members[0].Refund}
	j.deposit = j.last.Deposit(erin.Bond())
	result := &joinResult{DepositAddress: j.deposit.Address, DepositSat: int64(epoch.MinBond) + 50_000}
	apply := func(want bool) {
		t.Helper()
		result.Applied = false
		if err := j.apply(t.Context(), result); err != nil || result.Applied != want {
			t.Fatalf("applied %v: %v", result.Applied, err)
		}
	}
	apply(false)
	f.Deposit(f.State.Epoch, erin.Bond())
	apply(true)
	f.Mine(int(f.State.Terms.DepositDelay) / 2)
	apply(false)
	if !strings.Contains(said.String(), "12 blocks old: it counts for nothing") {
		t.Errorf("said %q", said.String())
	}
	f.Deposit(f.State.Epoch, erin.Bond())
	apply(true)
	f.Next(nil, nil)
	if err := j.apply(t.Context(), result); err == nil || !strings.Contains(err.Error(), "epoch 0 is over") {
		t.Errorf("after the next epoch began: %v", err)
	}
}

// counting counts the blocks that are read.
type counting struct {
	chain.Backend
	blocks int
}

func (c *counting) Block(ctx context.Context, hash chainhash.Hash) (*wire.MsgBlock, error) {
	c.blocks++
	return c.Backend.Block(ctx, hash)
}

// An applicant that waits for its deposit reads each block once, unless it was replaced.
func TestJoinReadsBlocksOnce(t *testing.T) {
	f := archivetest.New(t, archivetest.Somebody(t, "alice"))
	h, err := archive.Verify(t.Context(), f.Archive.Charter.ID(), &f.Archive, f.Chain)
	if err != nil {
		t.Fatal(err)
	}
	backend := &counting{Backend: f.Chain}
	j := &joining{app: &app{err: io.Discard}, backend: backend, last: h.Last(), deposit: epoch.Output{Owner: archivetest.Somebody(t, "erin").Bond()}}
	result := new(joinResult)
	look := func(want int) {
		t.Helper()
		backend.blocks = 0
		if err := j.look(t.Context(), result); err != nil || backend.blocks != want {
			t.Errorf("%d blocks read, not %d: %v", backend.blocks, want, err)
		}
	}
	since := int(f.Tip()-h.Last().Height) + 1
	look(since)
	look(0)
	f.Mine(2)
	look(2)
	j.seen.Hash[0] ^= 1
	look(since + 2)
}

// A federation that has as many members as it may asks nobody for a deposit.
func TestJoinWhereNobodyCan(t *testing.T) {
	full := &epoch.Epoch{Descriptor: epoch.Descriptor{Members: make([]epoch.Member, protocols.MaxMembers)}}
	j := &joining{last: &epoch.Confirmed{State: epoch.State{Epoch: full}}}
	if _, err := j.prepare(verifyResult{}); err == nil || !strings.Contains(err.Error(), "128 members") {
		t.Error(err)
	}
}
