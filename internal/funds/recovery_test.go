package funds

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"testing"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/funds/modules/treasury"
	"github.com/frostfed/frostfed/internal/recovery"
	"github.com/frostfed/frostfed/internal/testutil/must"
)

// A recoveryLog records every recovery file that a member saves.
type recoveryLog struct {
	mu    sync.Mutex
	files []*recovery.File
}

func (l *recoveryLog) Save(file *recovery.File) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.files = append(l.files, file)
	return nil
}

func (l *recoveryLog) all() []*recovery.File {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Clone(l.files)
}

// receivingCounts describes each key of a file by its number of receiving addresses.
func receivingCounts(file *recovery.File) []string {
	var counts []string
	for _, key := range file.Keys {
		i := slices.IndexFunc(key.Branches, func(b recovery.Branch) bool { return b.Number == bitcoin.Receive })
		count := fmt.Sprint(key.Branches[i].Count)
		if key.Superseded {
			count += " superseded"
		}
		counts = append(counts, count)
	}
	return counts
}

func TestRecoveryFileListsTheAddressesOfEachKey(t *testing.T) {
	var saved recoveryLog
	var firstMember sync.Once
	configure := func(cfg *nodeConfig) { firstMember.Do(func() { cfg.Recovery = &saved }) }

	inBank(t, nil, configure, func(t *testing.T, b *bank) {
		// The gap limit is 20, so each member can reserve 5 addresses per block.
		reserve := func(blocks int) {
			for range blocks {
				for _, n := range b.founders {
					for range 5 {
						must.Get(n.Wallet().NewAddress(b.context(), "", ""))
					}
				}
				b.mine(1)
			}
		}
		rotate := func(committee uint32) {
			b.each(b.founders, func(ctx context.Context, n *testNode) error {
				return n.Members().Rotate(ctx, committee)
			})
			b.settle()
		}

		reserve(3)
		rotate(1)
		reserve(1)
		rotate(2)
		b.decide(treasury.Name, must.Get(treasury.WatchProposal(treasury.Quota{GapLimit: 200, Unpaid: 1000})))
		b.settle()

		want := [][]string{
			{"32"},
			{"64"},
			{"128"},
			{"128", "32"}, // the new key isn't usable yet
			{"128 superseded", "32"},
			{"128 superseded", "64"}, // saved although the busiest key hasn't changed
			{"128 superseded", "64", "32"},
			{"128 superseded", "64 superseded", "32"},
			{"256 superseded", "256 superseded", "256"}, // an external wallet may have used any key
		}
		files := saved.all()
		var got [][]string
		for _, file := range files {
			got = append(got, receivingCounts(file))
		}
		if got = slices.CompactFunc(got, slices.Equal); !slices.EqualFunc(got, want, slices.Equal) {
			t.Errorf("the saved files list %q, want %q", got, want)
		}

		for i, file := range files[1:] {
			if err := file.Covers(files[i]); err != nil || file.Serial <= files[i].Serial {
				t.Errorf("serial %d follows %d (err = %v), want a later version", file.Serial, files[i].Serial, err)
			}
		}

		parsed := must.Get(recovery.Parse(must.Get(files[len(files)-1].Encode())))
		if got, want := receivingCounts(parsed), want[len(want)-1]; !slices.Equal(got, want) {
			t.Errorf("the parsed file lists %q, want %q", got, want)
		}
	})
}
