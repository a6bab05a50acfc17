package consensus

import (
	"crypto/ed25519"
	"fmt"
	"testing"

	"github.com/frostfed/frostfed/internal/testutil/must"
	"github.com/frostfed/frostfed/protocols"
)

// A keyedCommittee has real keys. Unlike in a daemon, no signature is cached.
type keyedCommittee struct {
	keys    []ed25519.PrivateKey
	members []protocols.NodeID
	checks  int
}

func newKeyedCommittee(n int) *keyedCommittee {
	c := new(keyedCommittee)
	for i := range n {
		key := ed25519.NewKeyFromSeed(fmt.Appendf(nil, "%32d", i))
		c.keys = append(c.keys, key)
		c.members = append(c.members, protocols.IDOf(key.Public().(ed25519.PublicKey)))
	}
	return c
}

// start returns member 1 in slot 0, ready to vote.
func (c *keyedCommittee) start(b *testing.B) *Machine {
	cfg := Config{Self: c.members[1], Members: c.members, Log: logID, Entries: anyEntry{}}
	cfg.Sign = func(p []byte) ([64]byte, error) { return [64]byte(ed25519.Sign(c.keys[1], p)), nil }
	cfg.Verify = func(id protocols.NodeID, p, sig []byte) bool {
		c.checks++
		return protocols.VerifyIdentity(id, p, sig)
	}
	m, _, err := New(cfg, 0, nil, nil)
	must.Do(b, err)

	for _, id := range c.members {
		m.PeerUp(0, id)
		m.Step(0, id, statusMessage(0, hash{}, vote{}).encode())
	}
	return m
}

// vote returns member i's vote for entry A in round 0.
func (c *keyedCommittee) vote(i int, kind kind, slot uint64) vote {
	v := vote{kind: kind, slot: slot, hash: entryA.hash}
	v.sig = [SignatureSize]byte(ed25519.Sign(c.keys[i], v.preimage(logID, c.members[i])))
	return v
}

// certified returns entry A with a certificate for slot 0, whose last signature is for lastSlot.
func (c *keyedCommittee) certified(kind kind, lastSlot uint64) *entry {
	x := newEntry(entryA.data)
	quorum := protocols.Threshold(len(c.members))
	for i := range quorum {
		v := c.vote(i, kind, 0)
		if i == quorum-1 {
			v = c.vote(i, kind, lastSlot)
		}
		x.signers.Add(i)
		x.sigs = append(x.sigs, v.sig[:]...)
	}
	return x
}

// BenchmarkFaultyPeer measures what each repetition of a message costs its receiver. A forged certificate has only one
// bad signature, which comes last.
func BenchmarkFaultyPeer(b *testing.B) {
	for _, n := range []int{4, protocols.MaxMembers} {
		c := newKeyedCommittee(n)
		forgedVote := c.vote(0, kindPrevote, 1)
		forgedVote.slot = 0
		tests := []struct {
			name string
			msg  *message
		}{
			{"forged vote", &message{vote: forgedVote}},
			{"forged lock", roundChange(0, 1, c.certified(kindPrevote, 1))},
			{"forged decision", decision(0, c.certified(kindPrecommit, 1))},
			{"valid vote", &message{vote: c.vote(0, kindPrevote, 0)}},
			{"valid vote in a distant slot", &message{vote: c.vote(0, kindPrevote, 1000)}},
			{"valid lock", roundChange(0, 1, c.certified(kindPrevote, 0))},
			{"valid decision", decision(0, c.certified(kindPrecommit, 0))},
		}

		for _, test := range tests {
			b.Run(fmt.Sprintf("members=%d/%s", n, test.name), func(b *testing.B) {
				m := c.start(b)
				raw := test.msg.encode()
				m.Step(0, c.members[0], raw)

				c.checks = 0
				faults := 0
				for b.Loop() {
					faults += len(m.Step(0, c.members[0], raw).Faults)
				}
				b.ReportMetric(float64(c.checks)/float64(b.N), "checks/op")
				b.ReportMetric(float64(faults)/float64(b.N), "faults/op")
			})
		}
	}
}

// BenchmarkEntry measures what it costs one member to start and decide an entry when no one is faulty.
func BenchmarkEntry(b *testing.B) {
	for _, n := range []int{4, protocols.MaxMembers} {
		c := newKeyedCommittee(n)
		var votes [][]byte
		for _, kind := range []kind{kindPrevote, kindPrecommit} {
			for i := range n {
				votes = append(votes, (&message{vote: c.vote(i, kind, 0)}).encode())
			}
		}
		votes[0] = (&message{vote: c.vote(0, kindPrevote, 0), entry: entryA}).encode()

		b.Run(fmt.Sprint("members=", n), func(b *testing.B) {
			c.checks = 0
			for b.Loop() {
				m := c.start(b)
				for i, raw := range votes {
					m.Step(0, c.members[i%n], raw)
					m.Tick(0)
				}
				if m.slot != 1 {
					b.Fatalf("open slot = %d, want 1", m.slot)
				}
			}
			b.ReportMetric(float64(c.checks)/float64(b.N), "checks/op")
		})
	}
}
