package sign

import (
	"bytes"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/btcsuite/btcd/btcec/v2"

	"github.com/frostfed/frostfed/crypto/rfc9591"
	"github.com/frostfed/frostfed/internal/testutil/level"
	"github.com/frostfed/frostfed/internal/testutil/must"
	"github.com/frostfed/frostfed/protocols"
)

// impatient makes a coordinator open a session whenever t members are ready, exactly as in the ROAST paper.
func impatient(m *Machine) {
	m.timeouts = func(roundTrip protocols.Time) timeouts {
		return timeouts{session: -1, turn: defaultTimeouts(roundTrip).turn}
	}
}

// A member that sends an invalid partial signature is identified, no other member is blamed, and signing completes.
func TestInvalidPartialSignatureIsAttributed(t *testing.T) {
	attacks := map[string]func(*message){
		"one bit":      func(m *message) { m.list[0][9] ^= 1 },
		"not a scalar": func(m *message) { m.list[1] = bytes.Repeat([]byte{255}, 32) },
		"swapped":      func(m *message) { slices.Reverse(m.list) },
		"one too few":  func(m *message) { m.list = m.list[1:] },
		"too long":     func(m *message) { m.list = [][]byte{make([]byte, 300), make([]byte, 300)} },
		"zero":         func(m *message) { clear(m.list[0]) },
		"negated": func(m *message) {
			s := new(btcec.ModNScalar)
			s.SetByteSlice(m.list[0])
			s.Negate().PutBytesUnchecked(m.list[0])
		},
	}

	for what, attack := range attacks {
		for _, tune := range []func(*Machine){nil, impatient} {
			t.Run(what, func(t *testing.T) {
				w := newWorld(t, 6, 4, 5, tune)
				id := reqID(1)
				culprit := w.ranked(id)[1]
				w.nodes[culprit].tamper = w.byzantine(culprit, func(_ int, m *message) bool {
					attack(m)
					return true
				})
				w.hurry(culprit)

				w.approveAll(id, w.items(2))
				w.Run(30_000)

				w.mustSign(id)
				kind := FaultBadPartial
				if what == "one too few" || what == "too long" {
					kind = FaultBadReply
				}
				w.mustBlame(kind, culprit)
			})
		}
	}
}

// An invalid signature share is also provable in the suites of RFC 9591.
func TestInvalidSignatureShareIsProvable(t *testing.T) {
	for _, suite := range rfc9591.Suites() {
		w := newKeyWorld(t, 3, dealSuite(t, suite, 3, 4), nil)
		id := reqID(1)
		culprit := w.ranked(id)[1]
		w.nodes[culprit].tamper = w.byzantine(culprit, flip)
		w.hurry(culprit)

		w.approveAll(id, w.items(1))
		w.Run(30_000)
		w.mustSign(id)
		w.mustBlame(FaultBadPartial, culprit)
	}
}

// attacks lists the ways in which a Byzantine member replaces an honest message.
var attacks = map[string]func(w *world, from, to int, msg *message) []*message{
	"silent":            func(*world, int, int, *message) []*message { return nil },
	"never answers":     func(_ *world, _, _ int, msg *message) []*message { return drop(msg, kindPSig) },
	"never coordinates": func(_ *world, _, _ int, msg *message) []*message { return drop(msg, kindSign) },
	"keeps the result":  func(_ *world, _, _ int, msg *message) []*message { return drop(msg, kindDone) },
	"cheats some": func(w *world, from, to int, msg *message) []*message {
		cheat := func(to int, msg *message) bool {
			if to%2 != 0 {
				flip(to, msg)
			}
			return true
		}
		return w.byzantine(from, cheat)(to, msg)
	},
	"cheats sometimes": func(w *world, from, to int, msg *message) []*message {
		cheat := func(to int, msg *message) bool {
			if w.rng.Uint64()%2 != 0 {
				flip(to, msg)
			}
			return true
		}
		return w.byzantine(from, cheat)(to, msg)
	},
	"does not attest": func(_ *world, _, _ int, msg *message) []*message {
		if msg.kind == kindPSig {
			msg.list[0][3] ^= 1
		}
		return []*message{msg}
	},
	"bad nonces": func(_ *world, _, _ int, msg *message) []*message {
		if msg.kind == kindReady && len(msg.list) > 0 {
			msg.list[0] = bytes.Repeat([]byte{0xff}, len(msg.list[0]))
		}
		return []*message{msg}
	},
	"too few nonces": func(_ *world, _, _ int, msg *message) []*message {
		if msg.kind == kindReady && len(msg.list) > 0 {
			msg.list = msg.list[1:]
		}
		return []*message{msg}
	},
	"restarts forever": func(w *world, from, to int, msg *message) []*message {
		if msg.kind == kindPSig { // fresh nonces instead of an answer
			m := w.nodes[from].M
			r := m.requests[msg.batch.request]
			msg = &message{kind: kindReady, batch: msg.batch, digest: r.batches[msg.batch.first/maxBatch].digest}
			for _, target := range r.targets {
				_, public, err := target.nonce(w.rng)
				must.Do(w, err)
				msg.list = append(msg.list, public)
			}
		}
		return []*message{msg}
	},
	"false signatures": func(_ *world, _, _ int, msg *message) []*message {
		return []*message{msg, {kind: kindDone, batch: msg.batch, list: [][]byte{make([]byte, 64), make([]byte, 64)}}}
	},
	"unasked answers": func(_ *world, _, _ int, msg *message) []*message {
		return []*message{msg, {kind: kindPSig, batch: msg.batch, ref: [32]byte{1}, list: [][]byte{{1}, {2}}}}
	},
	"other nonces to each": func(w *world, _, to int, msg *message) []*message {
		if msg.kind == kindSign && len(w.pubs) > 3 {
			for _, pubNonces := range w.pubs {
				if len(pubNonces) == len(msg.list) && len(pubNonces[0]) == len(msg.list[0]) {
					msg.list = pubNonces
					break
				}
			}
		}
		return []*message{msg}
	},
	"garbled coordinator": func(_ *world, _, _ int, msg *message) []*message {
		if msg.kind == kindSign {
			msg.list[0] = bytes.Repeat([]byte{0xff}, len(msg.list[0]))
		}
		return []*message{msg}
	},
	"two sessions with the same nonces": func(_ *world, _, _ int, msg *message) []*message {
		if msg.kind != kindSign {
			return []*message{msg}
		}
		other := *msg
		other.list = slices.Clone(msg.list)
		slices.Reverse(other.list)
		return []*message{msg, &other}
	},
	"repeats": func(_ *world, _, _ int, msg *message) []*message { return []*message{msg, msg, msg} },
}

func drop(msg *message, kind byte) []*message {
	if msg.kind == kind {
		return nil
	}
	return []*message{msg}
}

// The maximum tolerated number of members are Byzantine, including the first coordinators. The honest members sign
// within ROAST's bound on sessions, and don't blame each other.
func TestByzantineMembersCannotPreventSigning(t *testing.T) {
	stride := level.Pick[uint64](3, 1, 1)
	for what, attack := range attacks {
		t.Run(what, func(t *testing.T) {
			for seed := uint64(0); seed < 4; seed += stride {
				var tune func(*Machine)
				if seed%2 == 1 {
					tune = impatient
				}
				w := newWorld(t, seed, 3, 5, tune)
				id := reqID(byte(seed))
				culprits := w.ranked(id)[seed%3 : seed%3+2]
				for _, i := range culprits {
					w.nodes[i].tamper = func(to int, msg *message) []*message { return attack(w, i, to, msg) }
				}

				w.approveAll(id, w.items(2))
				w.Run(120_000)
				w.mustSign(id)

				limit := 5 - 3 + 1 // n-t+1
				if what == "restarts forever" {
					limit += maxNonceLosses * len(culprits)
				}
				for i, nd := range w.nodes {
					for _, f := range nd.faults {
						if nd.tamper == nil && !slices.Contains(culprits, index(f.Culprit)) {
							t.Errorf("seed %d: honest member %d is blamed: %s, %s",
								seed, index(f.Culprit), f.Kind, f.Detail)
						}
					}
					if nd.sessions[id] > limit {
						t.Errorf("seed %d: member %d started %d sessions, want at most %d",
							seed, i, nd.sessions[id], limit)
					}
				}
			}
		})
	}
}

// A coordinator identifies a cheating signer and finishes without it, with no help from timeouts or other
// coordinators. It only attaches a proof if a third party would accept it.
func TestCoordinatorRecoversFromCheatingSigner(t *testing.T) {
	const coordinator, culprit = 1, 2 // "cheats some" targets odd-numbered members
	faults := map[string]string{
		"bad nonces":      FaultBadNonce,
		"cheats some":     FaultBadPartial,
		"does not attest": FaultBadReply,
	}
	for attack, fault := range faults {
		for mode, inlineLimit := range map[string]int{"inline": maxInlineCost, "jobs": 0} {
			t.Run(attack+"/"+mode, func(t *testing.T) {
				w := newWorld(t, 1, 3, 4, func(m *Machine) {
					m.timeouts = func(protocols.Time) timeouts { return timeouts{session: 1_000_000, turn: 1_000_000} }
				})
				w.nodes[coordinator].M.inlineLimit = inlineLimit
				w.nodes[culprit].tamper = func(to int, msg *message) []*message {
					return attacks[attack](w, culprit, to, msg)
				}
				w.hurry(culprit)

				w.approveWithCoordinator(reqID(1), w.items(1), coordinator)
				w.Run(5_000)
				w.mustSign(reqID(1), coordinator)
				w.mustBlame(fault, culprit)

				if fault == FaultBadPartial { // A proven cheater is also left out of the next request.
					w.approveWithCoordinator(reqID(2), w.items(1), coordinator)
					w.Run(5_000)
					w.mustSign(reqID(2), coordinator)
				}
				wantFault(t, w.nodes[coordinator].faults, fault)
			})
		}
	}
}

// A signer can't crash the coordinator by answering while a job is still preparing the session.
func TestAnswerBeforeSignIsIgnored(t *testing.T) {
	w := newWorld(t, 1, 2, 2, nil)
	coordinator, signer := w.nodes[0].M, w.nodes[1].M
	id := reqID(1)
	items := w.items(1)
	coordinator.Approve(w.Now, id, w.keys[0].ID, items, name(0))
	coordinator.inlineLimit = 0
	ready := signer.Approve(w.Now, id, w.keys[1].ID, items, name(0)).Send[0]
	preparing := coordinator.Step(w.Now, name(1), ready.Body)

	early := message{kind: kindPSig, batch: batchID{request: id}, list: [][]byte{make([]byte, psigSize)}}
	w.Do(0, coordinator.Step(w.Now, name(1), early.encode()))
	w.Do(0, preparing)
	w.Run(1_000)

	if got := w.nodes[0].signed[id]; len(got) != 1 {
		t.Errorf("got %d signatures, want 1", len(got))
	}
}

// A coordinator opens at most n-t+1 sessions, even without delays between sessions, with Byzantine members, and with
// some honest members that are much slower than the rest.
func TestSessionBound(t *testing.T) {
	for seed := range level.Seeds(level.Pick(18, 40, 40)) {
		n := 3 + int(seed%6)
		threshold := 1 + int(seed/6)%n
		w := newWorld(t, seed, threshold, n, impatient)
		slow := w.Delay
		random := rand.New(w.rng)
		culprits := random.Perm(n)[:random.IntN(n-threshold+1)]
		w.Delay = func(from, to int) protocols.Time {
			if slices.Contains(culprits, from) {
				return 1
			}
			d := slow(from, to)
			return d * d
		}

		for _, i := range culprits {
			isSilentTo := make(map[int]bool)
			tamper := w.byzantine(i, func(to int, m *message) bool {
				if w.rng.Uint64()%2 == 0 {
					return true // an honest answer
				}
				flip(to, m)
				isSilentTo[to] = w.rng.Uint64()%4 == 0 // a quarter of the wrong answers are dropped
				return !isSilentTo[to]
			})

			// New nonces in place of an answer would look like a restart, which may cost another session.
			w.nodes[i].tamper = func(to int, m *message) []*message {
				if isSilentTo[to] {
					return nil
				}
				return tamper(to, m)
			}
		}

		id := reqID(byte(seed))
		w.approveAll(id, w.items(1))
		w.Run(200_000)
		w.mustSign(id)

		for i, nd := range w.nodes {
			if nd.sessions[id] > n-threshold+1 {
				t.Errorf("seed %d, %d of %d, culprits %v: member %d started %d sessions",
					seed, threshold, n, culprits, i, nd.sessions[id])
			}
			for _, f := range nd.faults {
				if !slices.Contains(culprits, index(f.Culprit)) {
					t.Errorf("seed %d: honest member blamed: %s", seed, f.Kind)
				}
			}
		}
	}
}

// A member that computes different items is excluded but not blamed. If too many members do so, the request fails.
func TestInconsistentItems(t *testing.T) {
	for _, odd := range []int{1, 2} {
		w := newWorld(t, 11, 2, 3, nil)
		id := reqID(1)
		items := w.items(2)
		order := w.ranked(id)
		for i, member := range order {
			mine := cloneItems(items)
			if i >= 3-odd {
				mine[1].Message[0] ^= byte(i)
			}
			w.Do(member, w.nodes[member].M.Approve(0, id, w.keys[member].ID, mine, ""))
		}

		w.asked[id] = items
		w.Run(30_000)

		if odd == 1 {
			w.mustSign(id, order[0], order[1])
		}
		if w.nodes[order[2]].signed[id] != nil {
			t.Error("a member has signatures for items that are not its own")
		}
		for i := range 3 - odd {
			if got := w.nodes[order[i]].failed[id]; odd == 2 && got != ReasonInconsistent {
				t.Errorf("member %d: reason of the failure = %q, want inconsistent", order[i], got)
			}
			for _, f := range w.nodes[order[i]].faults {
				t.Errorf("member %d blames %s for %s", order[i], f.Culprit, f.Kind)
			}
		}
	}
}

// A provably faulty member is asked to sign only if the threshold cannot be reached without it.
func TestFaultyMemberIsAskedLast(t *testing.T) {
	w := newWorld(t, 6, 3, 5, nil)
	const culprit = 2
	cheated := 0
	w.nodes[culprit].tamper = w.byzantine(culprit, func(to int, m *message) bool {
		cheated++
		return flip(to, m)
	})
	for i, nd := range w.nodes {
		nd.M.peers[culprit].faulty = i != culprit
	}

	for k := range byte(6) {
		w.approveAll(reqID(k), w.items(1))
		w.Run(1_900) // the coordinator's timeout
		w.mustSign(reqID(k))
	}
	if cheated > 0 {
		t.Errorf("a proven culprit was asked %d times", cheated)
	}

	// With two members down, the threshold needs the culprit.
	w.nodes[culprit].tamper = nil
	w.Stop(0)
	w.Stop(1)
	w.approveAll(reqID(9), w.items(1))
	w.Run(10_000)
	w.mustSign(reqID(9))
}

// The honest members get a thousand signatures even though the first coordinators are Byzantine. Below level long, 10
// members sign twenty items.
func TestThousandSignaturesDespiteByzantineMembers(t *testing.T) {
	level.Need(t, level.CI)
	n := 10
	faulty := 3
	items := 20
	if level.AtLeast(level.Long) {
		n = 50
		faulty = 16
		items = 1000
	}

	w := newWorld(t, 1, protocols.Threshold(n), n, nil)
	id := reqID(1)
	bad := w.ranked(id)[:faulty]
	w.hurry(bad...)
	ways := []string{"silent", "cheats some", "cheats sometimes", "does not attest"}
	for k, i := range bad {
		w.nodes[i].tamper = func(to int, msg *message) []*message {
			if msg.kind == kindSign {
				return nil
			}
			return attacks[ways[k%len(ways)]](w, i, to, msg)
		}
	}

	w.approveAll(id, w.items(items))
	w.Until(3_600_000, func() bool {
		return !slices.ContainsFunc(w.nodes, func(nd *node) bool { return nd.tamper == nil && nd.signed[id] == nil })
	})
	w.mustSign(id)

	named := 0
	for i, nd := range w.nodes {
		for _, f := range nd.faults {
			named++
			if nd.tamper == nil && !slices.Contains(bad, index(f.Culprit)) {
				t.Fatalf("member %d blames the honest member %s: %s", i, f.Culprit, f.Kind)
			}
		}
	}
	if named == 0 {
		t.Error("no culprit was named")
	}
	t.Logf("%d of %d faulty, %d signatures after %d s of the members' clock", faulty, n, items, w.Now/1000)
}

// A member can't make another member verify invalid signatures repeatedly while a request is open.
func TestFalseSignaturesOfAMemberAreVerifiedOnce(t *testing.T) {
	w := newWorld(t, 1, 3, 4, nil)
	id := reqID(1)
	w.approve(0, id, w.items(1))
	w.Run(100)

	done := message{kind: kindDone, batch: batchID{request: id}, list: [][]byte{make([]byte, 64)}}
	for range 10 {
		w.Do(0, w.nodes[0].M.Step(w.Now, name(1), done.encode()))
		w.Run(100)
	}

	if got := len(w.nodes[0].faults); got != 1 {
		t.Errorf("ten false DONE messages were verified %d times, want once", got)
	}
}
