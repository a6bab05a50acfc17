package natlab

import (
	"context"
	"slices"
	"testing"
	"time"

	pb "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/internal/base/repeat"
	"github.com/frostfed/frostfed/internal/testutil/daemons"
	"github.com/frostfed/frostfed/internal/testutil/flood"
	"github.com/frostfed/frostfed/internal/testutil/kit"
	"github.com/frostfed/frostfed/internal/testutil/level"
	"github.com/frostfed/frostfed/internal/testutil/must"
)

// One of seven members sends as many valid frames as the forwarders allow. The others have 1 Mbit/s uplinks. Bob and
// carol have no direct link. Frank doesn't approve anything, so each signature needs all five other honest members.
func TestFloodingMemberDoesLittleHarm(t *testing.T) {
	level.Need(t, level.Long)
	f := newFederation(t, "faulty", false, onServers("alice", "bob", "carol", "dave", "erin", "frank", "mallory"))
	must.Do(f.T, f.lab.Cut("bob", "carol"))
	must.Do(f.T, f.lab.Cut("carol", "bob"))
	f.initSigners()
	for _, m := range f.Members {
		m.Configure("no_relay", "true")
	}
	f.setValidator(f.member("frank"), false)
	f.startSigners()

	mallory := f.member("mallory")
	f.Members = slices.DeleteFunc(f.Members, func(m *daemons.Member) bool { return m == mallory })
	order := f.startFlooder(mallory)
	f.await("only bob-carol is down", func(l link) bool { return l.isUp() != (l.has("bob") && l.has("carol")) })
	for _, m := range f.Members {
		f.shape(m.Name, "1mbit")
	}

	for _, kind := range flood.Kinds() {
		t.Run(string(kind), func(t *testing.T) {
			parent := f.T
			defer func() { f.T = parent }()
			f.T = t
			downs := f.logged("member down")

			order(kind)
			rate := f.meanRate(30 * time.Second)
			t.Logf("a member sent %d kB/s during the flood", rate)
			if kind != flood.LinkStates && rate < 30 { // few link states fit in their source's budget
				t.Error("want the members to forward the flood")
			}
			f.wantSignaturesWithin("alice", 3*time.Second)
			f.wantSignaturesWithin("bob", 5*time.Second)

			order("")
			f.wantQuietWithin(2 * time.Minute)
			f.wantOnlyMalloryBlamed()
			if lost := f.logged("member down") - downs; lost > 0 {
				t.Errorf("%d connections were lost, want none", lost)
			}
		})
	}
}

// meanRate waits, then returns the members' mean send rate over that time, in kB/s.
func (f *federation) meanRate(window time.Duration) int64 {
	sent := func() (bytes int64) {
		for _, m := range f.Members {
			bytes += f.lab.Sent(m.Name)
		}
		return bytes
	}
	before := sent()
	since := time.Now()
	repeat.Pause(f.T.Context(), window)
	return (sent() - before) / int64(len(f.Members)) / time.Since(since).Milliseconds()
}

// wantSignaturesWithin checks a member's median signing time. A single signature may take three times as long, because
// a saturated link drops packets.
func (f *federation) wantSignaturesWithin(proposer string, limit time.Duration) {
	ctx, cancel := context.WithTimeout(f.T.Context(), kit.WaitTimeout)
	defer cancel()
	var times []time.Duration
	for range 7 {
		begin := time.Now()
		if err := sign(ctx, f.member(proposer)); err != nil {
			f.T.Errorf("%s got no signature after those that took %v: %v", proposer, times, err)
			return
		}
		times = append(times, time.Since(begin).Round(10*time.Millisecond))
		f.wantOnlyMalloryBlamed()
	}

	f.T.Logf("%s's signatures took %v", proposer, times)
	slices.Sort(times)
	if times[len(times)/2] > limit || slices.Max(times) > 3*limit {
		f.T.Errorf("want a median of at most %v, and none above %v", limit, 3*limit)
	}
}

// wantQuietWithin waits until the members use less than a twentieth of 1 Mbit/s.
func (f *federation) wantQuietWithin(limit time.Duration) {
	const quietRate = 6
	for begin := time.Now(); time.Since(begin) < limit; {
		waited := time.Since(begin).Round(time.Second)
		if rate := f.meanRate(5 * time.Second); rate < quietRate {
			f.T.Logf("%v after the flood, a member sent %d kB/s", waited, rate)
			return
		}
	}
	f.T.Errorf("%v after the flood, a member still sent over %d kB/s", limit, quietRate)
}

// wantOnlyMalloryBlamed checks the members' warnings and logs.
func (f *federation) wantOnlyMalloryBlamed() {
	isHonest := func(m *pb.MemberRef) bool { return m.DisplayName != "mallory" }
	for _, m := range f.Members {
		status, err := m.API.GetStatus(f.T.Context(), new(pb.GetStatusRequest))
		must.Do(f.T, err)
		for _, d := range status.Diagnoses {
			if d.Level != pb.Diagnosis_LEVEL_OK && slices.ContainsFunc(d.Members, isHonest) {
				f.T.Errorf("%s blamed an honest member: %s: %s", m.Name, d.Kind, d.Cause)
			}
		}
	}
	if faults := f.logged("violated the protocol"); faults > 0 {
		f.T.Errorf("the members logged %d faults, want none, since all frames are valid", faults)
	}
}
