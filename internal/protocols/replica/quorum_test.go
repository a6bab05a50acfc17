package replica

import (
	"slices"
	"testing"

	"github.com/frostfed/frostfed/internal/base/codec"
	"github.com/frostfed/frostfed/protocols/module"
)

// quorums has sizes at which t differs from 2f+1, and f+1 from n-t+1 or from a half.
var quorums = []struct{ n, t, f int }{{4, 3, 1}, {5, 4, 1}, {6, 4, 1}, {7, 5, 2}}

// TestUpgradeQuorumsAtEverySize checks rule upgrades-2.
func TestUpgradeQuorumsAtEverySize(t *testing.T) {
	a := announcement{{name: vaultName, oldest: 1, newest: 2}}
	upgrade := UpgradeProposal(ModuleVersion{vaultName, 2})

	for _, q := range quorums {
		r, _ := newCluster(t, q.n, 1).newReplica(0, nil)
		for i := range q.n {
			apply(t, r.state, opsByAuthor{i: {newDirectOp(Name, codec.Write(a.layout))}})
			for kind, needed := range map[module.Kind]int{module.Proposal: q.t, module.Observation: q.n} {
				err := r.state.check(Name, module.Motion{Kind: kind, Body: upgrade})
				if (err == nil) != (i+1 >= needed) {
					t.Errorf("%d of %d announcements: error %v, want that %d are needed", i+1, q.n, err, needed)
				}
			}
		}
	}
}

// TestLargeCommandNeedsTHoldersAtEverySize checks rule replica-8. The author counts once, even if it sends a notice.
func TestLargeCommandNeedsTHoldersAtEverySize(t *testing.T) {
	const author = 1
	for _, q := range quorums {
		c := newCluster(t, q.n, 1)
		r, _ := c.newReplica(0, nil)
		r.Tick(c.Now)
		cmd := sign(c.founders, Command{Author: author, Seq: 1, Ops: []Op{openOp(vaultName, make([]byte, largeSize))}})
		c.stepWith(r, author, r.seat.message(msgCommand, codec.Write(cmd.layout)))
		notice := holdNotice{author: author, hash: r.mempool[author].held.current.hash}
		for i := author; i < q.n; i++ {
			c.stepWith(r, i, r.seat.message(msgHold, codec.Write(notice.layout)))
			if got, want := r.mempool.proposable(author) != nil, i+1 >= q.t; got != want {
				t.Errorf("proposable with %d of %d holders = %t, want %t", i+1, q.n, got, want)
			}
		}
	}
}

// TestPruningNeedsMoreThanFReportsAtEverySize checks rule replica-9: until then, the download waits and the status
// doesn't report it.
func TestPruningNeedsMoreThanFReportsAtEverySize(t *testing.T) {
	isSnapshot := func(w module.Wait) bool { return w.Reason == WaitSnapshot }
	for _, q := range quorums {
		c := newCluster(t, q.n, 1)
		r, _ := c.newReplica(0, nil)
		for i := 1; i < q.n; i++ {
			r.PeerUp(c.Now, idOf(i))
			c.stepWith(r, i, message{kind: msgExtent, body: codec.Write((&extent{12, 20}).layout)})
			isReported := slices.ContainsFunc(r.catchUpWaits(), isSnapshot)

			dl := &download{slot: 12, missing: []module.Hash{{1}}, startAt: c.Now + second, giveUpAt: c.Now + minute}
			r.downloader.downloads[idOf(i)] = dl
			r.downloader.request(c.Now, 0, new(Effects))
			clear(r.downloader.downloads)
			if hasBegun, want := dl.asked == dl.missing[0], i > q.f; hasBegun != want || isReported != want {
				t.Errorf("%d of %d have pruned: download %t, wait %t; want %t", i, q.n, hasBegun, isReported, want)
			}
		}
	}
}
