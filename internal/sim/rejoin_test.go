package sim

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/frostfed/frostfed/crypto/chilldkg"
	"github.com/frostfed/frostfed/internal/base/xslices"
	"github.com/frostfed/frostfed/internal/protocols/replica"
	"github.com/frostfed/frostfed/internal/testutil/level"
	"github.com/frostfed/frostfed/internal/testutil/must"
	"github.com/frostfed/frostfed/protocols"
	"github.com/frostfed/frostfed/protocols/echo"
)

// TestRestoredMemberCompletesAKeyGeneration checks that a ceremony finishes without a restored member's echoes, even if
// that member restarts in the meantime.
func TestRestoredMemberCompletesAKeyGeneration(t *testing.T) {
	needMockCrypto(t)
	for _, size := range []int{3, 4, 7} {
		t.Run(fmt.Sprint(size), func(t *testing.T) {
			w := createFederation(t, Config{Founders: size, Jobs: Range{3 * Second, 3 * Second}})
			n := w.Nodes[0]
			n.Restore(n.Backup(), Declared)
			w.Rotate()
			w.Run(Minute)

			for range 3 {
				n.Start()
				w.Run(4 * Second)
				n.Crash()
			}
			n.Start()
			w.Settle()

			if !n.IsMember() {
				t.Errorf("members = %v, want %v among them", w.Members(), n)
			}
			if got := w.Committee().Number; got != 2 {
				t.Errorf("the committee has number %d, want 2 after the rotation", got)
			}
		})
	}
}

// TestExpelledMemberStopsReadingTheLog checks that a member that was voted out does not see proposals weeks later.
func TestExpelledMemberStopsReadingTheLog(t *testing.T) {
	needMockCrypto(t)
	_, day, tuning := timeouts()
	w := createFederation(t, Config{Founders: 5, Tuning: tuning})
	expelled := w.Nodes[4]
	w.Corrupt(expelled) // It follows the protocol, but does not switch off.
	w.Remove(expelled)
	w.Settle()
	w.Run(14 * day)

	seen := collect[replica.Opened](w, expelled)
	w.Post(w.Author(), 10)
	w.Run(Minute)

	if len(*seen) > 0 {
		t.Errorf("two weeks after its removal %v reads proposal %d, want no access", expelled, (*seen)[0].ID)
	}
	if !expelled.Core.Replica.IsReleased() {
		t.Errorf("%v didn't learn that it can shut down", expelled)
	}
}

// TestHandoverDuringAOneWayDelay checks that the log continues after a handover during which one member thought another
// was down, but not vice versa. The faulty member times the handover and then goes silent.
func TestHandoverDuringAOneWayDelay(t *testing.T) {
	needMockCrypto(t)
	for seed := range uint64(3) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			w := createFederation(t, Config{Founders: 4, Seed: seed})
			alice := w.Nodes[seed%3]
			bob := w.Nodes[(seed+1)%3]
			carol := w.Nodes[(seed+2)%3]
			faulty := w.Nodes[3]
			holdsBack := true
			w.Corrupt(faulty, Tactic{
				Name:     "time the handover",
				directOp: func(_ *agent, s *keysOp) bool { return s.kind != keysAck || !holdsBack },
				send: func(_ *agent, m *message) {
					if l, ok := parseLog(m.protocol, m.body, logConsensus); ok && l.number > 1 {
						m.body = nil
					}
				},
			})

			w.Rotate()
			w.Run(Minute)
			w.Cut(alice, bob, Second) // The reconnection acknowledges the last votes, which are sent quietly.
			w.Run(Minute)

			w.Stall(alice, bob, 22*Second)
			w.Sign(alice, "k") // any message that needs an acknowledgement
			w.Run(16 * Second)

			holdsBack = false
			w.Stall(carol, alice, 3*Second) // So bob reaches the new committee before alice.
			w.Stall(faulty, alice, 3*Second)
			faulty.agent.sendNextCommand()
			w.Run(Minute)

			w.Post(bob, 10)
			w.Settle()
		})
	}
}

// TestDeclaredRestoreCannotConvictAnHonestMember checks that no one can get evidence of cheating against a member that
// was restored according to the guide.
func TestDeclaredRestoreCannotConvictAnHonestMember(t *testing.T) {
	level.Need(t, level.CI)
	w := createFederation(t, Config{Founders: 4})
	witness, late, victim, faulty := w.Nodes[0], w.Nodes[1], w.Nodes[2], w.Nodes[3]
	backup := victim.Backup()

	// The faulty member withholds its regular dealing, which the test keeps as a template.
	var dealing broadcast
	w.Corrupt(faulty, Tactic{Name: "deal by hand", send: func(_ *agent, m *message) {
		b, ok := parseBroadcast(m.protocol, m.body)
		if ok && b.kind == echoSend && strings.HasSuffix(b.topic, "/dealing") {
			dealing = b
		}
		isOfSignature := strings.Contains(b.topic+string(b.payload), "/signature")
		if ok && (b.kind == echoSend || b.sender == faulty.ID || isOfSignature) {
			m.body = nil
		}
	}})
	faulty.isReplaced = true

	// deal sends a valid dealing of the faulty member, with its ECHO and READY. Each variant is a different
	// dealing.
	a := faulty.agent
	deal := func(variant byte, receivers ...*Node) {
		hostKeys := xslices.Map(w.Members(), func(n *Node) []byte { return n.Card.Host[:] })
		hosts := must.Get(chilldkg.NewSessionParams(hostKeys, 3))
		secret := faulty.keys.Host.Secret()
		id := a.ceremony().ID()
		b := dealing
		b.payload = must.Get(hosts.Deal(secret[:], sessionOf(b.topic), slices.Repeat([]byte{variant}, 32)))
		b.signature = a.sign(b.preimage(id, faulty.ID))

		const echoEcho, echoReady = 2, 3 // kinds of messages, like echoSend
		hash := echo.HashPayload(b.payload)
		echoed := broadcast{ceremony: b.ceremony, kind: echoEcho, sender: faulty.ID}
		echoed.payload = named(b.topic, hash[:], b.signature[:])
		ready := echoed
		ready.kind = echoReady

		for _, to := range receivers {
			for _, b := range []broadcast{b, echoed, ready} {
				a.transmit(message{to: to, protocol: protocols.Echo, body: b.encode()})
			}
		}
		w.Run(2 * Second)
	}

	w.Rotate()
	w.Run(Minute)

	// The victim gets one dealing before its restore, and another after it has forgotten the first.
	late.Stop()
	deal(1, witness, victim) // The victim signs the first sum.
	victim.Restore(backup, Declared)
	witness.Stop()
	late.Start()
	victim.Start()
	w.Run(Minute)
	deal(2, late, victim) // It must not sign the second sum too.
	witness.Start()
	w.Run(Minute) // The world fails the test if one honest member blames another (S6).
}
