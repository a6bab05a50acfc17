package sim

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/frostfed/frostfed/crypto/chilldkg"
	"github.com/frostfed/frostfed/internal/base/xslices"
	"github.com/frostfed/frostfed/protocols"
	"github.com/frostfed/frostfed/protocols/echo"
	"github.com/frostfed/frostfed/protocols/replica"
	"github.com/frostfed/frostfed/test/testutil/must"
)

// TestRestoredMemberCompletesAKeyGeneration checks that a ceremony ends without the echoes of a restored member, also
// if that member restarts meanwhile.
func TestRestoredMemberCompletesAKeyGeneration(t *testing.T) {
	needFastGroup(t)
	for _, size := range []int{4, 7} {
		t.Run(fmt.Sprint(size), func(t *testing.T) {
			w := found(t, Config{Founders: size, Jobs: Range{3 * Second, 3 * Second}})
			n := w.Nodes[0]
			n.Restore(n.Backup(), true)
			w.Rotate()
			w.Run(Minute)
			for range 3 {
				n.Start()
				w.Run(4 * Second)
				n.Crash()
			}
			n.Start()
			w.Settle()
			if !n.IsMember() || w.Committee().Number != 2 {
				t.Errorf("committee %d is %v, want a rotation with %v", w.Committee().Number, w.Members(), n)
			}
		})
	}
}

// TestExpelledMemberStopsReadingTheLog checks that a member that was voted out does not see proposals weeks later.
func TestExpelledMemberStopsReadingTheLog(t *testing.T) {
	needFastGroup(t)
	_, day, tuning := timeouts()
	w := found(t, Config{Founders: 5, Tuning: tuning})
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
		t.Errorf("%v has not learnt that it may switch off", expelled)
	}
}

// TestHandoverDuringAOneWayDelay checks that the log goes on after a switch at which one member took another for down,
// but not the other way round. The faulty member times the switch, and is silent afterwards.
func TestHandoverDuringAOneWayDelay(t *testing.T) {
	needFastGroup(t)
	for seed := range uint64(3) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			w := found(t, Config{Founders: 4, Seed: seed})
			a, b, faulty, holdsBack := w.Nodes[seed%3], w.Nodes[(seed+1)%3], w.Nodes[3], true
			w.Corrupt(faulty, Tactic{
				Name:      "time the switch",
				statement: func(_ *agent, s *keysStatement) bool { return s.kind != keysAck || !holdsBack },
				send: func(_ *agent, m *message) {
					if l, ok := parseLog(m.protocol, m.body, logAgreement); ok && l.number > 1 {
						m.body = nil
					}
				},
			})
			w.Rotate()
			w.Run(Minute)
			w.Cut(a, b, Second) // The reconnection acknowledges the last votes, which are sent quietly.
			w.Run(Minute)
			w.Stall(a, b, 22*Second)
			w.Sign(a, "k") // any message that needs an acknowledgement
			w.Run(16 * Second)
			holdsBack = false
			w.Stall(w.Nodes[(seed+2)%3], a, 3*Second) // So b reaches the new committee before a.
			w.Stall(faulty, a, 3*Second)
			faulty.agent.sendNextCommand()
			w.Run(Minute)
			w.Post(b, 10)
			w.Settle()
		})
	}
}

// TestDeclaredRestoreCannotConvictAnHonestMember checks that nobody gets a proof of cheating against a member that was
// restored as the guide says.
func TestDeclaredRestoreCannotConvictAnHonestMember(t *testing.T) {
	w := found(t, Config{Founders: 4})
	witness, late, victim, faulty := w.Nodes[0], w.Nodes[1], w.Nodes[2], w.Nodes[3]
	backup := victim.Backup()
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
	a := faulty.agent
	deal := func(variant byte, receivers ...*Node) {
		hostKeys := xslices.Map(w.Members(), func(n *Node) []byte { return n.Card.Host[:] })
		hosts, secret, id := must.Get(chilldkg.NewSessionParams(hostKeys, 3)), faulty.keys.Host.Secret(), a.ceremony().ID()
		b := dealing
		b.payload = must.Get(hosts.Deal(secret[:], hosts.SessionID(id, 0), slices.Repeat([]byte{variant}, 32)))
		b.signature = a.sign(b.preimage(id, faulty.ID))
		hash := echo.HashPayload(b.payload)
		echoed := broadcast{ceremony: b.ceremony, kind: 2, sender: faulty.ID}
		echoed.payload = named(b.topic, hash[:], b.signature[:])
		ready := echoed
		ready.kind = 3
		for _, to := range receivers {
			for _, b := range []broadcast{b, echoed, ready} {
				a.transmit(message{to: to, protocol: protocols.Echo, body: b.encode()})
			}
		}
		w.Run(2 * Second)
	}
	w.Rotate()
	w.Run(Minute)

	late.Stop()
	deal(1, witness, victim) // The victim signs the first sum.
	victim.Restore(backup, true)
	witness.Stop()
	late.Start()
	victim.Start()
	w.Run(Minute)
	deal(2, late, victim) // It must not sign the second sum too.
	witness.Start()
	w.Run(Minute) // The world fails the test if one honest member blames another (S6).
}
