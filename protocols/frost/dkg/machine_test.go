package dkg

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"testing"

	"github.com/frostfed/frostfed/crypto/chilldkg"
	"github.com/frostfed/frostfed/crypto/rfc9591"
	"github.com/frostfed/frostfed/internal/testutil/must"
)

func TestRecordDoesNotDependOnTheOrderOfInputs(t *testing.T) {
	params := testParams(Bitcoin, 4)
	want := newCeremony(t, params, 0).run().wantRecord()
	for seed := range uint64(10) {
		if got := newCeremony(t, params, seed+1).run().wantRecord(); !bytes.Equal(got, want) {
			t.Fatalf("the order from seed %d produced a different record", seed+1)
		}
	}
}

// The ceremony itself fails the test if a restarted node broadcasts anything that differs from its first broadcast.
func TestRestartAtAnyStepLeadsToTheSameRecord(t *testing.T) {
	params := testParams(Bitcoin, 2)
	want := newCeremony(t, params, 0).run().wantRecord()
	running := true
	for steps := 0; running; steps++ {
		c := newCeremony(t, params, 0)
		for range steps {
			running = c.step()
		}

		c.start(0)
		c.run().wantNoFaults()
		if !bytes.Equal(c.wantRecord(), want) {
			t.Fatalf("a restart after %d steps produced a different record", steps)
		}
	}
}

func TestOnlySilentParticipantsAreAwaited(t *testing.T) {
	for _, withheld := range []part{partDealing, partSignature} {
		c := newCeremony(t, testParams(Bitcoin, 7), 1)
		c.replace(1, withheld, silence)
		c.replace(5, withheld, silence)
		c.run().wantBlocked(1, 5)
		c.wantNoFaults()
	}
}

func TestDealingByAnotherProcessIsReported(t *testing.T) {
	eachSuite(t, func(t *testing.T, suite Suite) {
		const victim = 1
		c := newCeremony(t, testParams(suite, 3), 1)
		secret := hostSecret(victim)
		other := must.Get(c.scheme.Deal(secret[:], c.id, bytes.Repeat([]byte{1}, 32)))
		c.replace(victim, partDealing, func([]byte) []byte { return other })

		c.run().wantBlocked(victim)

		for i, nd := range c.nodes {
			var want error
			if i == victim {
				want = chilldkg.ErrOwnMessage
			}
			if err := nd.Err(); !errors.Is(err, want) {
				t.Errorf("node %d: Err = %v, want %v", i, err, want)
			}
		}
	})
}

func TestAllDealingsAreAwaitedAtTheStart(t *testing.T) {
	newCeremony(t, testParams(Bitcoin, 3), 1).wantBlocked(0, 1, 2)
}

func TestLateSignatureCompletesTheCeremony(t *testing.T) {
	c := newCeremony(t, testParams(Bitcoin, 4), 1)
	var late []byte
	c.replace(2, partSignature, func(sig []byte) []byte {
		late = sig
		return nil
	})
	c.run().wantBlocked(2)

	c.broadcast(2, partSignature, late)
	c.run().wantRecord()
}

func TestForeignAndRepeatedInputsAreIgnored(t *testing.T) {
	c := newCeremony(t, testParams(Bitcoin, 3), 1)
	c.replace(1, partSignature, silence)
	m := c.run().nodes[0]

	other := must.Get(newSession(testParams(rfc9591.Ed25519, 3)))
	ignored := map[string]Effects{
		"observer":      m.Delivered(nodeID(3), c.topics[partSignature], nil, [64]byte{}),
		"other suite":   m.Delivered(nodeID(1), other.topics[partSignature], nil, [64]byte{}),
		"unknown topic": m.Delivered(nodeID(1), c.topics[partSignature]+"2", nil, [64]byte{}),
		"repeated":      m.Delivered(nodeID(1), c.topics[partDealing], nil, [64]byte{}),
		"unknown job":   m.Done("dkg/other/deal", 5),
	}

	for name, e := range ignored {
		if len(e.Work)+len(e.Out)+len(e.Faults) > 0 {
			t.Errorf("%s: effects = %+v, want none", name, e)
		}
	}
	c.wantBlocked(1)
}

func TestNewRefusesInvalidConfigurations(t *testing.T) {
	spoilings := map[string]func(*Config){
		"no participants":   func(c *Config) { c.Participants = nil },
		"repeated ID":       func(c *Config) { c.Participants[2].ID = nodeID(1) },
		"repeated host key": func(c *Config) { c.Participants[2].HostKey = member(1).HostKey },
		"invalid host key":  func(c *Config) { c.Participants[2].HostKey = [33]byte{} },
		"threshold above n": func(c *Config) { c.Threshold = 4 },
		"unknown suite":     func(c *Config) { c.Suite = 99 },
		"no verifier":       func(c *Config) { c.Verifier = BroadcastVerifier{} },
		"half a verifier":   func(c *Config) { c.Verifier.Verify = nil },
		"no host secret":    func(c *Config) { c.HostSecret = nil },
		"wrong host secret": func(c *Config) { c.Self = nodeID(1) },
	}

	for name, spoil := range spoilings {
		secret := func() [32]byte { return hostSecret(0) }
		cfg := Config{Params: testParams(Bitcoin, 3), Self: nodeID(0), HostSecret: secret, Verifier: testVerifier}
		spoil(&cfg)
		if _, _, err := New(cfg); !errors.Is(err, ErrParams) {
			t.Errorf("%s: New = %v, want ErrParams", name, err)
		}
	}
}

// FuzzDelivered lets one participant broadcast arbitrary bytes as any part. Either the ceremony completes, or all nodes
// wait for exactly that participant.
func FuzzDelivered(f *testing.F) {
	const mallory = 1
	params := testParams(Bitcoin, 3)
	honest := newCeremony(f, params, 1).run()
	f.Add(uint8(partDealing), honest.payload(mallory, partDealing))
	f.Add(uint8(partSignature), honest.payload(mallory, partSignature))
	f.Add(uint8(partComplaint), honest.accuse(mallory, 2, honest.payload(2, partDealing)))

	f.Fuzz(func(t *testing.T, which uint8, payload []byte) {
		c := newCeremony(t, params, uint64(which))
		p := part(which) % numParts
		withheld := p
		if p == partComplaint {
			withheld = partSignature // a complaint takes the place of the signature
		}
		c.replace(mallory, withheld, silence)
		c.broadcast(mallory, p, append([]byte{}, payload...))
		c.run()

		if c.nodes[0].Record() != nil {
			must.Get(VerifyRecord(params, c.wantRecord()))
			return
		}

		c.wantBlocked(mallory)
		for _, fault := range slices.Concat(c.nodes[0].faults, c.nodes[3].faults) {
			if fault.Culprit != nodeID(mallory) {
				t.Fatalf("an honest participant was blamed: %+v", fault)
			}
		}
	})
}

// BenchmarkDKG measures whole ceremonies in one process, and reports the cost per node.
func BenchmarkDKG(b *testing.B) {
	for _, n := range []int{4, 16, 50} {
		b.Run(fmt.Sprintf("n=%d", n), func(b *testing.B) {
			params := testParams(Bitcoin, n)
			for b.Loop() {
				newCeremony(b, params, 1).run().wantRecord()
			}
			b.ReportMetric(b.Elapsed().Seconds()*1000/float64(b.N*(n+1)), "ms/node")
		})
	}
}
