package consensus

import (
	"maps"
	"slices"
	"testing"

	"github.com/frostfed/frostfed/protocols"
)

// corruptions lists the ways in which a vote can be damaged before its sender hands it to the transport.
var corruptions = map[string]func(*vote){
	"slot":      func(v *vote) { v.slot ^= 1 << 40 },
	"next slot": func(v *vote) { v.slot++ },
	"round":     func(v *vote) { v.round ^= 1 << 20 },
	"hash":      func(v *vote) { v.hash[0] ^= 1 },
	"signature": func(v *vote) { v.sig[0] ^= 1 },
}

// sendCorrupted delivers a corrupted prevote for the open slot to the sender's running peers. From then on, the sender
// is the only member that may be blamed.
func (w *world) sendCorrupted(sender *node, corrupt func(*vote)) {
	w.onFault = func(by *node, f protocols.Fault) {
		if f.Culprit != sender.ID || f.Kind != FaultBadSignature {
			w.Errorf("%s reports %+v, want only a bad signature by %s", by.ID, f, sender.ID)
		}
	}

	msg := voteMessage(sender.i, kindPrevote, sender.M.slot, 0, entryA)
	corrupt(&msg.vote)
	for _, n := range w.honest() {
		n.do(n.M.Step(w.Now, sender.ID, msg.encode()))
	}
}

// TestCorruptedVoteDoesNotSilenceItsSender checks rule consensus-10 after all members have restarted, so the peers have
// loaded the corrupted vote from their records.
func TestCorruptedVoteDoesNotSilenceItsSender(t *testing.T) {
	for title, corrupt := range corruptions {
		t.Run(title, func(t *testing.T) {
			w := newWorld(t, 1, 4).start()
			sender := w.nodes[2]
			w.sendCorrupted(sender, corrupt)
			sender.kill()
			w.decide(1, 5000)

			for _, n := range w.nodes {
				n.stop()
			}
			w.start()
			wantAbstains(t, sender, "after a restart", nil)

			w.nodes[3].kill() // Now the sender's vote is needed.
			w.decide(1, 5000)
			w.wantAllApplied()
		})
	}
}

// TestCorruptedVoteDoesNotHideAForgottenVote checks rule consensus-10. If corrupted votes displaced the lock that the
// member has lost, or kept its peers from recording it, the member would help fork the log.
func TestCorruptedVoteDoesNotHideAForgottenVote(t *testing.T) {
	tests := map[string]struct {
		before, after int // number of corrupted votes on each side of the lock
		peerRestarts  bool
	}{
		"one before the lock":          {before: 1},
		"two before the lock":          {before: 2},
		"one after the lock":           {after: 1},
		"two after the lock":           {after: 2},
		"many after the lock":          {after: 100},
		"one before a restart":         {after: 1, peerRestarts: true},
		"two on each side and restart": {before: 2, after: 2, peerRestarts: true},
	}
	for title, test := range tests {
		t.Run(title, func(t *testing.T) {
			w := scripted(t, 3)
			n := w.nodes[2]
			backup := maps.Clone(n.Disk)
			corrupt := func(count int) {
				for i := range uint64(count) {
					w.sendCorrupted(n, func(v *vote) { v.slot += 1<<40 + i })
				}
			}

			corrupt(test.before)
			w.decideAtOneMember(true)
			corrupt(test.after)
			if test.peerRestarts {
				w.nodes[1].restartWithLatestVotes()
				w.nodes[1].M.PeerUp(w.Now, name(0))
				w.inject(1, statusMessage(3, hash{}, vote{}))
			}

			n.rollBack(backup)
			n.start()
			n.M.PeerUp(w.Now, name(0))
			w.inject(2, statusMessage(3, hash{}, vote{}))
			w.Run(50)
			wantAbstains(t, n, "in the slot of the forgotten vote", ErrMissingVote)

			w.proposeAnotherEntry()
			w.reconnect()
			w.wantAllApplied()
		})
	}
}

// restartWithLatestVotes restarts a node after a write, which also stores its peers' latest votes.
func (n *node) restartWithLatestVotes() {
	var out Effects
	n.M.saveGuard(&out)
	n.M.saveLatestVotes(&out)
	n.do(out)
	n.stop()
	n.start()
}

// TestStatusWithACorruptedVoteDoesNotCount checks rule consensus-10 with peers that send votes back unverified. They
// may have dropped a forgotten vote in favor of the corrupted one.
func TestStatusWithACorruptedVoteDoesNotCount(t *testing.T) {
	corrupted := signed(1, kindPrevote, 0, 0, entryA.hash)
	corruptions["slot"](&corrupted)
	n := newWorld(t, 1, 4).nodes[1]
	n.start()

	n.receive(0, statusMessage(0, hash{}, vote{}))
	n.receive(2, statusMessage(0, hash{}, corrupted))
	wantAbstains(t, n, "after a status message with a corrupted vote", ErrAwaitingPeers)
	n.receive(3, statusMessage(0, hash{}, vote{}))
	wantAbstains(t, n, "after two valid status messages", nil)
}

// TestOnlyValidVotesAreShown checks rules consensus-10 and consensus-14 for every sequence of up to three votes from a
// peer. No vote is checked twice.
func TestOnlyValidVotesAreShown(t *testing.T) {
	valid := []vote{signed(3, kindPrevote, 0, 0, entryA.hash), signed(3, kindPrecommit, 0, 0, entryA.hash)}
	votes := slices.Clone(valid)
	for _, corrupt := range corruptions {
		v := valid[0]
		corrupt(&v)
		votes = append(votes, v)
	}

	isCorrupted := func(v vote) bool { return v.exists() && !slices.Contains(valid, v) }

	var check func(sent []vote)
	check = func(sent []vote) {
		n := alone(t)
		var out Effects
		var want vote
		for _, v := range sent {
			out.Append(n.receive(3, &message{vote: v}))
			if !isCorrupted(v) && want.before(&v) {
				want = v
			}
		}
		for range 10 {
			out.Append(n.M.PeerUp(0, name(3)))
		}

		shown := shownVotes(t, out)
		if slices.ContainsFunc(shown, isCorrupted) {
			t.Fatalf("after %v: shown votes = %v, want only valid ones", sent, shown)
		}
		if last := shown[len(shown)-1]; last != want {
			t.Fatalf("after %v: shown vote = %v, want %v", sent, last, want)
		}
		if n.checks > len(sent) {
			t.Fatalf("after %v: %d signature checks, want at most %d", sent, n.checks, len(sent))
		}

		if len(sent) < 3 {
			for _, v := range votes {
				check(append(slices.Clone(sent), v))
			}
		}
	}
	check(nil)
}

// TestBadVotesCostBoundedChecks checks rule consensus-14, and that the peer's votes count again afterward.
func TestBadVotesCostBoundedChecks(t *testing.T) {
	resets := map[string]func(*node){
		"new round":    func(n *node) { n.enter(2) },
		"new slot":     func(n *node) { n.learn(0) },
		"reconnection": func(n *node) { n.M.PeerUp(0, name(3)) },
	}
	for title, reset := range resets {
		n := alone(t)
		for slot := range uint64(100) {
			n.receive(3, &message{vote: vote{kind: kindPrevote, slot: slot}})
		}
		if n.checks != maxBadVotes {
			t.Errorf("%d signature checks, want %d", n.checks, maxBadVotes)
		}

		reset(n)
		want := signed(3, kindPrevote, 1, 0, entryA.hash)
		n.receive(3, &message{vote: want})
		if got := n.M.peers[3].latest.vote; got != want {
			t.Errorf("after a %s: latest vote = %v, want %v", title, got, want)
		}
	}
}

// TestVoteThatIsNotRememberedDoesNotCount checks rule consensus-10. If a vote counted without being kept as its
// sender's latest, we couldn't show it to the sender after a rollback.
func TestVoteThatIsNotRememberedDoesNotCount(t *testing.T) {
	for _, bad := range []int{maxBadVotes - 1, maxBadVotes} {
		n := alone(t)
		for i := range uint64(bad) {
			n.receive(3, &message{vote: vote{kind: kindPrevote, slot: 1<<40 + i}})
		}
		lock := signed(3, kindPrecommit, 0, 0, entryA.hash)

		n.receive(3, &message{vote: lock})

		want := bad < maxBadVotes
		if counts := n.M.ballots[0][3].precommit.vote == lock; counts != want {
			t.Errorf("after %d bad votes, the lock counts = %t, want %t", bad, counts, want)
		}
		if isKept := n.M.peers[3].latest.vote == lock; isKept != want {
			t.Errorf("after %d bad votes, the lock is kept = %t, want %t", bad, isKept, want)
		}
	}
}

// TestCorruptedStoredVoteIsNotTrusted checks rule consensus-10 with a record from a release that didn't verify votes.
// The vote may have displaced a lock, so it's still shown, which makes the peer ignore the status message.
func TestCorruptedStoredVoteIsNotTrusted(t *testing.T) {
	corrupted := signed(3, kindPrecommit, 0, 0, entryA.hash)
	corruptions["signature"](&corrupted)
	n := alone(t)
	n.do(Effects{Persist: []protocols.Record{record(peerKey(keyLatest, 3), corrupted.layout)}})
	n.restartAlone()

	if f := n.receive(3, &message{vote: corrupted}).Faults; len(f) != 1 || f[0].Kind != FaultBadSignature {
		t.Errorf("faults = %+v, want one %s", f, FaultBadSignature)
	}
	if got := shownVotes(t, n.M.PeerUp(0, name(3))); !slices.Equal(got, []vote{corrupted}) {
		t.Errorf("shown votes = %v, want %v", got, corrupted)
	}
}
