package natlab

import (
	"fmt"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/frostfed/frostfed/internal/testutil/must"
	"github.com/frostfed/frostfed/internal/testutil/natlab"
)

// Four of five members are behind four kinds of NAT. The fifth is public, but doesn't act as a relay.
func TestFederationBehindNATsSurvivesCutsAndTheLossOfItsRelay(t *testing.T) {
	t.Parallel()
	f := newFederation(t, "v4", false, map[string]natlab.Access{
		"alice": natlab.Public, "bob": natlab.Preserving, "carol": natlab.Remapping,
		"dave": natlab.Symmetric, "erin": natlab.FullCone, relaySite: natlab.Public,
	})
	alice, dave := f.member("alice"), f.member("dave")
	seed := f.startRelay()
	f.relay.Kill()
	f.init(seed)
	alice.Configure("no_relay", "true")
	f.startRelay("--charter", f.CreateByFiles())
	f.Start()
	f.await("all are connected", link.isUp)
	f.awaitPunching("each pair is direct that can be", f.isBest)
	f.AwaitHealth()
	f.Fund(5)
	f.Pay("first")

	must.Do(f.T, f.lab.Cut("erin", "carol"))
	f.await("erin's packets to carol are lost, and they meet through a relay", func(l link) bool {
		return l.isUp() && (l.isRelayed() || !l.has("erin") || !l.has("carol"))
	})
	f.Pay("during-a-cut")
	must.Do(f.T, f.lab.Heal())

	must.Do(f.T, f.lab.Isolate("dave"))
	dave.Kill()
	must.Do(f.T, f.lab.Heal())
	restarted := time.Now()
	dave.Start()
	f.await("dave is back after a power failure that nobody has noticed", func(l link) bool {
		return l.isUp() && (l.seenAfter(restarted) || !l.has("dave"))
	})

	must.Do(f.T, f.lab.Renumber("bob"))
	renumbered := time.Now()
	address := "/" + f.lab.Outside("bob", f.v6).String() + "/"
	f.await("bob is back at the new address of his NAT", func(l link) bool {
		isNew := l.to != "bob" || l.isRelayed() || strings.Contains(l.GetAddress(), address)
		return l.isUp() && (!l.has("bob") || (l.seenAfter(renumbered.Add(oneWay)) && isNew))
	})
	f.awaitPunching("each pair is direct again that can be", f.isBest)
	f.Pay("after-renumbering")

	lostRelay := seed[strings.LastIndex(seed, "/"):]
	alice.Kill()
	f.relay.Kill()
	f.await("the members are connected without alice and the relay", func(l link) bool {
		return l.to == "alice" || (l.isUp() && !strings.Contains(l.GetAddress(), lostRelay))
	})
	f.Pay("four-of-five")
	alice.Start()
	f.awaitPunching("alice is back, and each pair is direct that can be", f.isBest)
	f.Pay("last")
}

// QUIC is allowed, but UDP is blocked at carol, and TCP is blocked between alice and bob.
func TestFederationOverIPv6AndQUICSurvivesBadLinks(t *testing.T) {
	t.Parallel()
	f := newFederation(t, "v6", true, map[string]natlab.Access{
		"alice": natlab.Public, "bob": natlab.Public, "carol": natlab.Preserving,
		"dave": natlab.Symmetric, "erin": natlab.Firewall,
	})
	f.init()
	for _, m := range f.Members {
		tcp, quic := f.addresses(m.Name)
		m.Configure("quic", "true")
		m.Configure("listen", fmt.Sprintf("['%s', '%s']", tcp, quic))
	}
	f.CreateByFiles()
	must.Do(f.T, f.lab.BlockUDP("carol"))
	must.Do(f.T, f.lab.CutTCP("alice", "bob"))
	f.Start()
	f.awaitPunching("each pair is direct that can be, by the transport that works", func(l link) bool {
		needsQUIC := l.has("alice") && l.has("bob")
		return f.isBest(l) && (l.isQUIC() || !needsQUIC) && (!l.isQUIC() || !l.has("carol"))
	})
	f.AwaitHealth()
	f.Fund(4)

	must.Do(f.T, f.lab.Narrow("carol"))
	f.Pay("large-packets-of-carol-vanish")
	must.Do(f.T, f.lab.Lossy("erin", 5))
	f.Pay("every-fifth-packet-of-erin-is-lost")
	if n, err := f.lab.Lost(); err != nil || n == 0 {
		t.Errorf("lost packets = %d, %v; want some", n, err)
	}

	bob := f.member("bob")
	suspended := bob.Process
	must.Do(f.T, suspended.Cmd.Process.Signal(syscall.SIGSTOP))
	bob.Process = nil
	f.await("the members notice that bob's laptop is closed", func(l link) bool { return !l.isUp() || l.to != "bob" })
	f.Pay("four-of-five")
	must.Do(f.T, suspended.Cmd.Process.Signal(syscall.SIGCONT))
	bob.Process = suspended
	resumed := time.Now()
	f.await("bob is back", func(l link) bool { return l.isUp() && (l.to != "bob" || l.seenAfter(resumed)) })
	f.Pay("last")
}

func TestFoundersThatNobodyCanDialMeetThroughARelay(t *testing.T) {
	t.Parallel()
	f := newFederation(t, "create", false, map[string]natlab.Access{
		"alice": natlab.Remapping, "bob": natlab.Symmetric, "carol": natlab.Preserving, relaySite: natlab.Public,
	})
	f.init(f.startRelay())
	if code := f.CreateByCode(); strings.Contains(code, "@") {
		t.Errorf("the code is %s, want no address in it, because nobody can dial the first founder", code)
	}
}
