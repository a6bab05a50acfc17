//go:build legacy

package dkg

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"testing"

	"github.com/frostfed/frostfed/protocols"
)

func TestWholeSessions(t *testing.T) {
	for n := 1; n <= 7; n++ {
		for _, threshold := range slices.Compact([]int{1, protocols.DefaultThreshold(n), n}) {
			t.Run(fmt.Sprintf("%dof%d", threshold, n), func(t *testing.T) {
				w := newNetwork(t, n, uint64(n))
				c := testCeremony("main", threshold)
				w.generate(c)
				w.requireKey(c)
				w.requireNoFaults()
				for i, nd := range w.nodes {
					if v := w.view(i, c); v.Phase != PhaseComplete || v.Waiting != nil {
						t.Fatalf("node %d: %+v", i, v)
					}
					if nd.M.Deadline() != protocols.Never {
						t.Fatalf("node %d still waits for something", i)
					}
					if got := len(all[KeyActive](nd)); got != 1 {
						t.Fatalf("node %d: %d KeyActive", i, got)
					}
				}
			})
		}
	}
}

func TestStartIsIdempotent(t *testing.T) {
	w := newNetwork(t, 3, 1)
	c := testCeremony("main", 2)
	w.start(c)
	w.generate(c)
	w.generate(c)
	w.requireKey(c)
	for i, nd := range w.nodes {
		if len(nd.M.Sessions()) != 1 || len(all[Broadcast](nd)) != 2 {
			t.Fatalf("node %d started twice", i)
		}
	}
}

func TestTwoSessionsInParallel(t *testing.T) {
	w := newNetwork(t, 4, 2)
	a, b := testCeremony("a", 3), testCeremony("b", 2)
	w.start(a)
	w.generate(b)
	w.requireKey(a)
	w.requireKey(b)
	w.requireNoFaults()
	if w.key(0, a).ThreshPK == w.key(0, b).ThreshPK {
		t.Fatal("two sessions made one key")
	}
}

// A second key generation must not trip over what is left of the first, nor a
// third over a failed attempt.
func TestNextSession(t *testing.T) {
	w := newNetwork(t, 4, 3)
	first := testCeremony("first", 3)
	w.generate(first)

	failing := testCeremony("second", 3)
	w.tamper = func(from int, _ string, payload []byte) []byte {
		if from == 2 {
			return payload[1:]
		}
		return payload
	}
	w.generate(failing)
	w.tamper = nil
	if v := w.view(0, failing); v.Phase != PhaseFailed {
		t.Fatalf("%+v", v)
	}

	retry := testCeremony("third", 3)
	w.generate(retry)
	w.requireKey(retry)
	if w.key(1, first).ThreshPK == w.key(1, retry).ThreshPK {
		t.Fatal("the second key is the first")
	}
	w.requireKeyOf(failing, []int{0, 1, 3}) // without the culprit
	if got := len(w.nodes[1].keys()); got != 3 {
		t.Fatalf("%d keys, want 3", got)
	}
}

func TestEarlyFirstMessages(t *testing.T) {
	w, c := threeOfFour(t, 4)
	// Node 3 learns of the ceremony when everybody else has broadcast.
	for i := range 3 {
		w.begin(i, c)
	}
	w.settle()
	if v := w.view(0, c); v.Phase != PhaseSharing || !slices.Equal(v.Waiting, []protocols.NodeID{nodeID(3)}) {
		t.Fatalf("%+v", v)
	}
	w.restart(3)
	w.begin(3, c)
	w.settle()
	w.requireKey(c)
	w.requireNoFaults()
}

func TestInvalidCeremonies(t *testing.T) {
	w := newNetwork(t, 3, 8)
	for _, c := range []Ceremony{{T: 0}, {T: -1}, {T: 4}, {T: 2, Label: string(make([]byte, MaxLabel+1))}, {T: 2, Least: 4}} {
		e := w.nodes[0].M.Start(c)
		if len(e.Persist)+len(e.Work) != 0 || len(e.Out) != 1 || e.Out[0].(Failed).Reason != ReasonInvalid {
			t.Fatalf("%+v: %+v", c, e)
		}
	}
}

func TestNewRejects(t *testing.T) {
	good := configs(t, 3)[0]
	for name, spoil := range map[string]func(*Config){
		"no secret":    func(c *Config) { c.HostSecret = nil },
		"no notary":    func(c *Config) { c.Notary = Notary{} },
		"stranger":     func(c *Config) { c.Self = "mallory" },
		"wrong secret": func(c *Config) { c.HostSecret = func() [32]byte { return hostSecret(1) } },
		"zero secret":  func(c *Config) { c.HostSecret = func() [32]byte { return [32]byte{} } },
		"no members":   func(c *Config) { c.Members = nil },
		"twice":        func(c *Config) { c.Members[2].ID = c.Members[1].ID },
		"same key":     func(c *Config) { c.Members[2].HostKey = c.Members[1].HostKey },
		"same x":       func(c *Config) { c.Members[2].HostKey = c.Members[1].HostKey; c.Members[2].HostKey[0] ^= 1 },
		"no point":     func(c *Config) { c.Members[2].HostKey = [33]byte{} },
		"too many": func(c *Config) {
			c.Members = append(c.Members, make([]Member, protocols.MaxMembers)...)
			for i := range c.Members {
				c.Members[i].ID = nodeID(i)
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			cfg := good
			cfg.Members = slices.Clone(good.Members)
			spoil(&cfg)
			if _, err := New(cfg); !errors.Is(err, ErrConfig) {
				t.Fatalf("got %v", err)
			}
		})
	}
	if _, err := New(good); err != nil {
		t.Fatal(err)
	}
}

// The secret share must not reach a log by accident.
func TestSecretsDoNotPrint(t *testing.T) {
	w := newNetwork(t, 3, 9)
	c := testCeremony("main", 2)
	w.generate(c)
	k := w.key(0, c)
	share := k.SecShare.Bytes()
	for _, verb := range []string{"%v", "%+v", "%#v", "%x", "%s"} {
		out := fmt.Sprintf(verb, k)
		if bytes.Contains([]byte(out), share) || bytes.Contains([]byte(out), fmt.Appendf(nil, "%x", share)) {
			t.Errorf("%s prints the share", verb)
		}
	}
}

func TestProgressNamesTheMissing(t *testing.T) {
	w, c := threeOfFour(t, 10)
	w.Stop(2)
	w.generate(c)
	p := all[Progress](w.nodes[0])
	last := p[len(p)-1]
	if last.Phase != PhaseSharing || last.Have != 3 || last.Need != 4 || !slices.Equal(last.Waiting, []protocols.NodeID{nodeID(2)}) {
		t.Fatalf("%+v", last)
	}
	w.restart(2)
	w.settle()
	w.requireKey(c)
}

func TestNames(t *testing.T) {
	if got := fmt.Sprint(PhaseSharing, PhaseFailed, Phase(0), Phase(9)); got != "sharing failed unknown (0) unknown (9)" {
		t.Error(got)
	}
}
