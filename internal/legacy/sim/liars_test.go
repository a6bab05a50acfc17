//go:build legacy

package sim

import (
	"strings"
	"testing"
	"time"

	"github.com/frostfed/frostfed/protocols/frost/sign"
)

// As many liars as there may be, of many kinds, from before the first key on: the
// honest members make the key and pay, and nobody honest is blamed.
func TestMostLiars(t *testing.T) {
	kinds := []string{"badshare", "badpsig", "mute", "coordinator", "lastmover", "equivocator", "complainer", "voter",
		"withholder", "badm1", "unsolicited", "replayer", "drainer", "liar", "slow", "crash"}
	for _, test := range []struct {
		name, size string
		liars      int
		long       bool
	}{
		{"3 of 10", "N=10,T=7", 3, false},
		{"5 of 16", "N=16,T=11", 5, true},
		{"16 of 50", "N=50,T=34", 16, true},
	} {
		t.Run(test.name, func(t *testing.T) {
			if test.long && !*full {
				t.Skip("takes minutes; -full runs it")
			}
			begin := time.Now()
			r := Run(1, Options{Knobs: small + ",Fundings=4,Lists=3,Early=true," + test.size + ",Adversaries=" + strings.Join(kinds[:test.liars], "+")})
			if r.Err != nil {
				t.Fatalf("%v\nknobs %v", r.Err, r.Knobs)
			}
			if r.Stats.Keys == 0 || r.Stats.Paid != 4 {
				t.Fatalf("%+v", r.Stats)
			}
			t.Logf("%v: %d events, %d frames, %+v", time.Since(begin).Round(time.Millisecond), r.Events, r.Stats.Frames, r.Stats)
		})
	}
}

// A puppet signs with the keys of its member. So a member that vouches for a wrong partial signature is proved to lie.
func TestBadPartialIsProved(t *testing.T) {
	for seed := range uint64(40) {
		r := Run(seed, Options{Full: true, Knobs: small + ",Lists=4,Early=true,Adversaries=badpsig"})
		if r.Err != nil {
			t.Fatalf("seed %d: %v", seed, r.Err)
		}
		if strings.Contains(strings.Join(r.Trace, "\n"), sign.FaultBadPartial) {
			return
		}
	}
	t.Error("no world has a proof of a wrong partial signature")
}

// Must-test M3: a hundred members over links of 100 ms on average that lose one frame
// in fifty make a key and pay in good time. A job takes up to a second.
func TestM3Hundred(t *testing.T) {
	for _, test := range []struct {
		name, size string
		long       bool
	}{
		{"10", "N=10,T=7", false},
		{"100", "N=100,T=67", true},
	} {
		t.Run(test.name, func(t *testing.T) {
			if test.long && !*full {
				t.Skip("takes minutes; -full runs it, with -tags exponents sooner")
			}
			r := Run(1, Options{Knobs: small + ",Latency=200,Jitter=20,Loss=0.02,JobTime=1000," + test.size})
			if r.Err != nil {
				t.Fatalf("%v\nknobs %v", r.Err, r.Knobs)
			}
			t.Logf("a key after %d ms, a payout signed after %d ms; %d frames", r.Stats.KeyTime, r.Stats.SignTime, r.Stats.Frames)
			if r.Stats.Keys != 1 || r.Stats.Paid != 2 || r.Stats.KeyTime > 120_000 || r.Stats.SignTime > 5_000 {
				t.Errorf("%+v", r.Stats)
			}
		})
	}
}
