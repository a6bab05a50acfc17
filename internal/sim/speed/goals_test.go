package speed

import (
	"fmt"
	"slices"
	"testing"

	"github.com/frostfed/frostfed/internal/member/core"
	"github.com/frostfed/frostfed/internal/modules/keys"
	"github.com/frostfed/frostfed/internal/protocols/replica"
	"github.com/frostfed/frostfed/internal/testutil/level"
	"github.com/frostfed/frostfed/internal/testutil/must"
	"github.com/frostfed/frostfed/protocols"
	"github.com/frostfed/frostfed/protocols/module"
)

// forPublishedSizes runs a test for 5 members, and at level long also for 16.
func forPublishedSizes(t *testing.T, test func(t *testing.T, n int)) {
	for _, n := range []int{5, 16} {
		if n == 5 || level.AtLeast(level.Long) {
			t.Run(fmt.Sprint("n=", n), func(t *testing.T) { test(t, n) })
		}
	}
}

// A trouble is a failure that affects f consecutive leaders.
type trouble struct {
	name  string
	begin func(f *federation, members []int)
}

// slow returns a trouble that makes round trips to the members take rtt.
func slow(rtt protocols.Time) trouble {
	return trouble{fmt.Sprintf("slow=%dms", rtt), func(f *federation, members []int) {
		for _, i := range members {
			f.slowness[i] = (rtt - roundTrip) / 2
		}
	}}
}

var (
	dead   = trouble{"dead", (*federation).kill}
	silent = trouble{"silent", func(f *federation, members []int) { // as after a power cut: the links stay open
		for _, i := range members {
			f.Stop(i)
		}
	}}
)

// TestSlowOrDeadMembersDoNotSetTheTail checks rules timing-3 and consensus-6 with real payouts. It bounds the slowest
// repetition, and so every percentile. Only the first payout may take longer, because members learn of the trouble from
// it.
func TestSlowOrDeadMembersDoNotSetTheTail(t *testing.T) {
	level.Need(t, level.CI)
	const signatureLimit, firstPayoutLimit = 2, 24
	troubles := []struct {
		trouble
		payoutLimit float64
	}{
		{slow(1000), 8}, {dead, 8}, {silent, 8},

		// This case misses the goal of 8. The members are just too fast to be skipped, and so slow that their rounds
		// come close to the timeout.
		{slow(240), 14},
	}
	forPublishedSizes(t, func(t *testing.T, n int) {
		for i, trouble := range troubles {
			if i > 0 && !level.AtLeast(level.Long) {
				break
			}
			t.Run(trouble.name, func(t *testing.T) {
				f := newTreasury(t, n)
				troubled := f.nextLeaders()
				trouble.begin(f, troubled)
				proposer := func() int {
					return slices.DeleteFunc(f.shuffled(), func(i int) bool { return slices.Contains(troubled, i) })[0]
				}

				signatures := []float64{f.sign(proposer())}
				first := f.pay(proposer())
				var payouts []float64
				for range n { // The leader moves on with each entry.
					signatures = append(signatures, f.sign(proposer()))
					payouts = append(payouts, f.pay(proposer()))
				}

				t.Logf("signatures: %v; first payout: %v; payouts: %v", signatures, first, payouts)
				wantAtMost(t, "the slowest signature", slices.Max(signatures), signatureLimit)
				wantAtMost(t, "the first payout", first, firstPayoutLimit)
				wantAtMost(t, "the slowest later payout", slices.Max(payouts), trouble.payoutLimit)
			})
		}
	})
}

// TestSilentLeadersInARowDoNotAddUp checks rules timing-3 and consensus-6: a silent member hasn't acknowledged the
// commands waiting for an entry, so f silent leaders cost no more than one.
func TestSilentLeadersInARowDoNotAddUp(t *testing.T) {
	level.Need(t, level.CI)
	for _, n := range sizes[:3] {
		if n > 7 && !level.AtLeast(level.Long) {
			break
		}
		f := newFederation(t, n, 1, core.Tuning{})
		id := f.open(1)[0]
		silent.begin(f, f.nextLeaders())
		voters := f.living()
		f.vote(id, voters...)
		trips := f.awaitDecision(id)
		t.Logf("n=%d: %v", n, trips)
		wantAtMost(t, fmt.Sprintf("a decision of %d members", n), trips, 5)
	}
}

// TestLogOutlivesASuddenSlowdown checks rules timing-1 and consensus-7: when all round trips suddenly take 30 times
// longer, the timeouts grow until the log decides, and then the estimates catch up.
func TestLogOutlivesASuddenSlowdown(t *testing.T) {
	level.Need(t, level.CI)
	const rtt = 30 * roundTrip
	f := newFederation(t, 4, 1, core.Tuning{})
	proposals := f.open(8)
	slow(rtt).begin(f, f.living())
	var trips float64
	for _, id := range proposals {
		f.vote(id, f.living()...)
		trips = f.awaitDecision(id) * float64(roundTrip) / float64(rtt)
		f.Run(2 * rtt)
	}
	wantAtMost(t, "the last decision", trips, 2)
}

// TestKeyGenerationTakesThreeRoundTrips measures from the dealings to the moment at which a member sends the
// certificate to the log. Each of the two broadcasts takes three message delays.
func TestKeyGenerationTakesThreeRoundTrips(t *testing.T) {
	level.Need(t, level.CI)
	forPublishedSizes(t, func(t *testing.T, n int) {
		f := newFederation(t, n, 1, core.Tuning{})
		f.opened = nil
		second := keys.NewKeyProposal("second", keys.Bitcoin, keys.Options{})
		must.Get(f.operator(0).Open(f.Now, keys.Name, second, replica.OpenOptions{}))
		f.rest()
		f.vote(f.opened[0], f.living()...)

		var isDealing bool
		var created int
		f.onEvent = func(_ int, event module.Event) {
			switch event.(type) {
			case keys.CeremonyStarted:
				isDealing = true
			case keys.KeyCreated:
				created++
			}
		}
		f.await("the ceremony", func() bool { return isDealing })

		var isCertified bool
		f.onSend = func(_ int, frame protocols.Envelope) {
			if frame.Protocol == protocols.Log && len(frame.Body) > 64*n { // only the certificate has n signatures
				isCertified = true
			}
		}
		trips := f.await("the certificate", func() bool { return isCertified })
		logged := trips + f.await("the key", func() bool { return created == n })

		t.Logf("certificate: %v; in the log: %v", trips, logged)
		wantAtMost(t, "the certificate", trips, 3)
		wantAtMost(t, "the key in the log", logged, 5) // the one copy must first reach the leader
	})
}

// TestFramesOfASignatureAreLinear checks rule signer-4: verdicts go to the proposer only. The count includes
// acknowledgements.
func TestFramesOfASignatureAreLinear(t *testing.T) {
	const framesPerPeer = 8
	forPublishedSizes(t, func(t *testing.T, n int) {
		f := newFederation(t, n, 1, core.Tuning{})
		frames := 0
		f.onSend = func(from int, frame protocols.Envelope) {
			if frame.Protocol == protocols.Overlay {
				return // link states, which are periodic
			}
			frames++
			if from != 0 && frame.To != f.Nodes[0].ID {
				t.Errorf("member %d sends on %s to a member that is not the proposer", from, frame.Protocol)
			}
		}
		f.sign(0)
		f.rest()
		t.Logf("%d frames", frames)
		if most := framesPerPeer * (n - 1); frames > most {
			t.Errorf("a signature took %d frames, want at most %d", frames, most)
		}
	})
}

func wantAtMost(t *testing.T, what string, trips, limit float64) {
	t.Helper()
	if trips > limit {
		t.Errorf("%s took %v round trips, want at most %v", what, trips, limit)
	}
}
