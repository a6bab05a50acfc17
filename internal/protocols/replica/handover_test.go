package replica

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"slices"
	"testing"

	"github.com/frostfed/frostfed/internal/base/codec"
	"github.com/frostfed/frostfed/internal/base/xslices"
	"github.com/frostfed/frostfed/internal/protocols/consensus"
	"github.com/frostfed/frostfed/internal/sim/drivetest"
	"github.com/frostfed/frostfed/internal/testutil/level"
	"github.com/frostfed/frostfed/protocols"
	"github.com/frostfed/frostfed/protocols/module"
)

// addPendingMember starts a new node with an empty disk, whose Bitcoin node has the same blocks as that of another
// member.
func (c *cluster) addPendingMember(like int) int {
	i := c.addNode()
	c.members[i].node.blocks = slices.Clone(c.members[like].node.blocks)
	c.start(i)
	return i
}

// addStuckPendingMember admits a node to four members, and returns its index.
func (c *cluster) addStuckPendingMember() int {
	c.Helper()
	c.faulty[3] = true // It blocks the ceremony, so the new node stays pending.
	pendingMember := c.addPendingMember(0)
	c.change(admitProposal(idOf(pendingMember), ""), 0, 1, 2)
	c.waitFor("the admission", func(m *member) bool { return m.roster.IsGuest(idOf(pendingMember)) })
	return pendingMember
}

// change has the first of the voters open a proposal to the roster, and all of them vote for it.
func (c *cluster) change(proposal []byte, voters ...int) {
	c.Helper()
	c.vote(c.open(voters[0], rosterName, proposal), true, voters...)
}

// leave has a node's operator ask to leave.
func (c *cluster) leave(i int) Ticket {
	c.Helper()
	return c.must(c.Nodes[i].M.Submit(c.Now, rosterName, c.members[i].roster.Leave(idOf(i))))
}

// hasCommittee reports whether each of the honest members sees exactly them as the committee.
func (c *cluster) hasCommittee(members ...int) bool {
	want := xslices.Map(members, idOf)
	return !slices.ContainsFunc(members, func(i int) bool {
		return !c.faulty[i] && !(c.Up(i) && slices.Equal(c.Nodes[i].M.state.committee.Members, want))
	})
}

func (c *cluster) waitCommittee(members ...int) {
	c.Helper()
	c.Until(ackTimeout+timeLimit, func() bool { return c.hasCommittee(members...) })
	if !c.hasCommittee(members...) {
		c.Fatalf("committee = %q, want members %v", c.Nodes[members[0]].M.state.committee.Members, members)
	}
}

// TestReplaceAllFounders checks rules membership-6 and membership-7: the log outlives all its founders. Each new member
// starts with an empty disk and follows the log through all earlier committees, whose members are gone. A block and a
// payout race each handover, and in half of the runs members crash at random points.
func TestReplaceAllFounders(t *testing.T) {
	for _, n := range append(sizes(), 2) {
		for seed := range seeds(2) {
			t.Run(fmt.Sprintf("n=%d/seed=%d", n, seed), func(t *testing.T) {
				c := newCluster(t, n, seed)
				c.startAll()
				for founder := range n {
					acting := indexes(founder, founder+n)
					joiner := c.addPendingMember(founder)
					c.change(admitProposal(idOf(joiner), idOf(founder)), acting...)
					c.waitFor("the admission", func(m *member) bool {
						return m.roster.IsGuest(idOf(joiner)) || c.hasCommittee(indexes(founder+1, joiner+1)...)
					})

					c.Run(protocols.Time(c.Rand.IntN(1000)))
					for _, i := range indexes(founder, joiner+1) {
						if c.Up(i) {
							c.showBlocks(i, "main", 1)
						} else {
							c.members[i].node.blocks = nil
						}
					}
					reference := fmt.Sprint("payout ", founder)
					c.submit(founder+1, payoutName, newList(t, reference, 1, 100))
					if seed%2 == 1 {
						c.crashOnce(slices.DeleteFunc(indexes(founder, joiner+1), func(i int) bool {
							return i == founder+1 // It would forget its operator's proposal.
						}))
					}

					c.waitCommittee(indexes(founder+1, joiner+1)...)
					c.waitPaid(reference)
					c.waitHeight(2 + founder)
					c.waitIdle()
					c.Crash = nil
					if !c.members[founder].isReleased || c.Up(founder) {
						t.Fatalf("founder %d is still running, want it released", founder)
					}
				}
			})
		}
	}
}

// crashOnce makes one of the candidates crash at a random point of a batch of effects, and restart soon after.
func (c *cluster) crashOnce(candidates []int) {
	victim := candidates[c.Rand.IntN(len(candidates))]
	c.Crash = func(i int, effects Effects) int {
		if i != victim || len(effects.Persist) == 0 || c.Rand.IntN(4) > 0 {
			return -1
		}
		c.After(second/2, -1, func() { c.start(victim) })
		c.Crash = nil
		return c.Rand.IntN(4)
	}
}

// TestClosingCertificateShownToLeaverOnly checks rule membership-7: the log only continues if the leaving member stays
// until it's released. One honest member is cut off during the vote on the closing entry, and the faulty member shows
// its precommit only to the leaving member. The faulty member then goes silent, so no other honest member has the
// closing certificate.
func TestClosingCertificateShownToLeaverOnly(t *testing.T) {
	const leaver, bad, informed, cutOff = 0, 1, 2, 3
	const prevote, roundChange = 1, 3 // first bytes of these consensus messages
	tests := []struct {
		name            string
		stopsAtHandover bool
		wantProgress    bool
	}{
		{"leaver stays until it is released", false, true},
		{"leaver stops at the handover, against membership-7", true, false},
	}

	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			c := newCluster(t, 4, 1)
			c.startAll()
			joiner := c.addPendingMember(0)

			isClosing := func(i int) bool { return c.Up(i) && c.Nodes[i].M.state.isClosing() }
			hasHandedOver := func(i int) bool { return c.Nodes[i].M.state.committee.Number == 1 }
			c.drop = func(from, to int, m message) bool {
				switch {
				case hasHandedOver(from):
					return true // The network delays these messages, and PeerUp repeats them below.
				case !isClosing(from) || m.kind != msgConsensus:
					return false
				case from == bad && to != leaver && m.body[0] != prevote && m.body[0] != roundChange:
					return true
				}
				return to == cutOff
			}

			c.change(admitProposal(idOf(joiner), idOf(leaver)), 0, 1, 2)
			c.Until(timeLimit, func() bool { return hasHandedOver(leaver) })
			c.faulty[bad] = true
			c.stop(bad)
			c.Run(minute)
			if !hasHandedOver(leaver) || hasHandedOver(informed) || hasHandedOver(cutOff) || hasHandedOver(joiner) {
				t.Fatal("the attack failed: want only the leaving member to have handed over")
			}

			c.drop = nil
			if tt.stopsAtHandover {
				c.stop(leaver)
			}
			c.reconnect()
			c.submit(informed, payoutName, newList(t, "rent", 1, 100))
			c.Run(timeLimit)

			if _, got := c.members[joiner].paid["rent"]; got != tt.wantProgress {
				t.Errorf("paid under the new committee = %t, want %t", got, tt.wantProgress)
			}
			if got := c.members[leaver].isReleased; got != tt.wantProgress {
				t.Errorf("leaver released = %t, want %t", got, tt.wantProgress)
			}
		})
	}
}

// reconnect tells all running nodes that messages between them were lost.
func (c *cluster) reconnect() {
	for i := range c.Nodes {
		for j := range c.Nodes {
			if i != j && c.Up(i) && c.Up(j) {
				c.Do(i, c.Nodes[i].M.PeerUp(c.Now, idOf(j)))
			}
		}
	}
}

// TestProposalsSurviveHandover checks rule membership-6: open proposals are counted again under the new committee. Five
// members become four, so the threshold drops from four to three.
func TestProposalsSurviveHandover(t *testing.T) {
	const leaver = 0
	tests := []struct {
		name    string
		author  int
		yes, no []int
		want    Outcome
	}{
		{name: "enough votes for the new threshold", author: 1, yes: []int{1, 2, 3}, want: Approved},
		{name: "the leaver's yes is dropped", author: 1, yes: []int{leaver, 1, 2}, want: stillOpen},
		{name: "the leaver's no is dropped", author: 1, no: []int{leaver}, want: stillOpen},
		{name: "the leaver's proposal is dropped", author: leaver, yes: []int{1, 2, 3}, want: Orphaned},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			c := newCluster(t, 5, 1)
			c.startAll()
			id := c.pay(tt.author, "rent", 5*autoLimit)
			c.vote(id, true, tt.yes...)
			c.vote(id, false, tt.no...)
			c.waitIdle()

			c.leave(leaver)
			c.waitCommittee(1, 2, 3, 4)
			c.waitIdle()
			if got := c.members[1].ended[id]; got != tt.want {
				t.Fatalf("outcome after the handover = %q, want %q", got, tt.want)
			}

			if tt.want == stillOpen {
				c.vote(id, false, 4)
				c.waitIdle()
				c.vote(id, true, 1, 2, 3)
				c.waitPaid("rent")
			}
		})
	}
}

// TestHandoverUnderAttack checks rule membership-6: the handover happens while faulty members attack the log. The
// faulty members keep attacking and never acknowledge the ceremony. They must be voted out without any operator.
func TestHandoverUnderAttack(t *testing.T) {
	level.Need(t, level.CI)
	for _, attack := range attacks {
		t.Run(attack.name, func(t *testing.T) {
			c := newCluster(t, 7, 1)
			c.ackTimeout = 10 * second
			c.startAll()
			attack.begin(c, indexes(5, 7))
			joiner := c.addPendingMember(0)
			c.change(admitProposal(idOf(joiner), idOf(0)), indexes(0, 5)...)
			c.waitCommittee(1, 2, 3, 4, joiner)
			c.pay(joiner, "rent", 100)
			c.waitPaid("rent")
		})
	}
}

// TestRefreshWakesAnIdleLog checks rule replica-6: a module's reactor is asked again after a refresh. Here it drops a
// pending member that never starts.
func TestRefreshWakesAnIdleLog(t *testing.T) {
	c := newCluster(t, 4, 1)
	c.startAll()
	c.change(admitProposal(idOf(c.addNode()), idOf(0)), 1, 2, 3)
	c.Run(ackTimeout + second)
	for _, n := range c.Nodes[:4] {
		n.M.Refresh(c.Now)
	}
	c.Run(timeLimit)
	want := module.Committee{Number: 1, Members: c.founders.Members}
	if got := c.Nodes[0].M.state.committee; got.Number != want.Number || !slices.Equal(got.Members, want.Members) {
		t.Errorf("committee %d = %q, want committee %d = %q", got.Number, got.Members, want.Number, want.Members)
	}
	c.waitIdle()
}

// TestGuestOpIsRelayed checks rules replica-3 and replica-6: members relay a guest's direct operation, and the guest
// learns the result.
func TestGuestOpIsRelayed(t *testing.T) {
	c := newCluster(t, 4, 1)
	c.startAll()
	pendingMember := c.addStuckPendingMember()
	ticket := c.leave(pendingMember)
	c.waitFor("the pending member to go", func(m *member) bool { return !m.roster.IsGuest(idOf(pendingMember)) })
	if err := c.confirmed(pendingMember, ticket).Err; err != nil {
		t.Errorf("result of the guest's direct operation = %v, want nil", err)
	}
}

// TestRestoreAcrossHandovers checks rule membership-6: a restored member counts as restored in each committee that it
// opens. Member 3 is restored from a disk that's two handovers old. It must find the current committee and vote in it
// again.
func TestRestoreAcrossHandovers(t *testing.T) {
	for seed := range seeds(2) {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			c := newCluster(t, 4, seed)
			c.startAll()
			backup := maps.Clone(c.Nodes[3].Disk)
			for founder := range 2 {
				joiner := c.addPendingMember(3)
				c.change(admitProposal(idOf(joiner), idOf(founder)), indexes(founder, founder+4)...)
				c.waitCommittee(indexes(founder+1, founder+5)...)
				c.waitIdle()
			}

			c.restore(3, backup)
			c.waitCommittee(2, 3, 4, 5)
			c.Until(timeLimit, func() bool { return c.Nodes[3].M.seat != nil })
			if !c.Nodes[3].M.seat.consensus.View().Restored {
				t.Error("consensus of the current committee: Restored = false, want true")
			}

			c.waitIdle()
			if err := c.Nodes[3].M.seat.consensus.View().Abstains; err != nil {
				t.Fatalf("restored member abstains: %v", err)
			}

			c.stop(2)
			c.pay(3, "rent", 100)
			c.waitPaid("rent")
		})
	}
}

// TestFollowerChecksCertificates checks rule replica-9: an entry from a peer needs the certificate of its committee. A
// faulty member serves a new node an entry that only the faulty member has signed, under the names of a quorum.
func TestFollowerChecksCertificates(t *testing.T) {
	const bad = 3
	c := newCluster(t, 4, 1)
	c.startAll()
	follower := c.addNode()
	c.Start(follower)

	forged := bytes.Clone(c.Nodes[bad].M.history.proof(0))
	forged[len(forged)-1]++
	proofs := byteList{forged}
	answer := message{kind: msgEntries, body: codec.Write(proofs.layout)}
	effects := c.Nodes[follower].M.Step(c.Now, idOf(bad), encode(answer))
	if got := effects.Faults; len(got) != 1 || got[0].Kind != consensus.FaultBadCertificate {
		t.Errorf("faults = %v, want %s", got, consensus.FaultBadCertificate)
	}
	if got := c.Nodes[follower].M.history.length(); got != 0 {
		t.Errorf("length of the log = %d, want 0", got)
	}
}

// TestClosingEntryCannotBePutOff checks rules replica-2 and membership-6: once the next committee is ready, only its
// closing entry is valid.
func TestClosingEntryCannotBePutOff(t *testing.T) {
	s := newTestState(t)
	yes := []Op{proposalOp(OpYes, 1)}
	apply(t, s, opsByAuthor{0: {openOp(rosterName, admitProposal(idOf(4), ""))}})
	apply(t, s, opsByAuthor{0: yes, 1: yes, 2: yes})

	ack := newDirectOp(rosterName, rosterMessage{op: opAck, occasion: 1}.encode())
	relay := func(signer int) Op {
		g := guestOp{guest: idOf(4), payload: []byte(ack.Body)}
		g.signature = signature(drivetest.Sign(idOf(signer), g.preimage(s.committee.ID)))
		return Op{Kind: OpRelay, Body: string(codec.Write(g.layout))}
	}
	apply(t, s, opsByAuthor{0: {ack}, 1: {ack}, 2: {ack}, 3: {ack, relay(3), relay(4)}})
	if got := s.next.Members; got != nil {
		t.Fatalf("next committee after a forged acknowledgement = %q, want none", got)
	}
	apply(t, s, opsByAuthor{0: {relay(4)}})

	withCommand := nextEntry(s, opsByAuthor{0: nil})
	if got := s.validate(withCommand); !errors.Is(got, errCommandCount) {
		t.Errorf("Validate(closing entry with a command) = %v, want %v", got, errCommandCount)
	}
	withCommand.NextCommittee = module.Hash{}
	if got := s.validate(withCommand); !errors.Is(got, errWrongHash) {
		t.Errorf("Validate(entry that puts off the handover) = %v, want %v", got, errWrongHash)
	}

	old := sign(s.committee, Command{Seq: 1})
	apply(t, s, opsByAuthor{})
	if got := s.validate(&Entry{PrevState: s.hash, Commands: []Command{old}}); !errors.Is(got, errBadSignature) {
		t.Errorf("Validate(command for the old committee) = %v, want %v", got, errBadSignature)
	}
}
