package natlab

import (
	"strings"
	"testing"

	"github.com/frostfed/frostfed/internal/testutil/level"
	"github.com/frostfed/frostfed/internal/testutil/natlab"
)

// TestSpareBehindANATTakesTheSeatOfADeadMember checks rule membership-11. Hole punching can't get through the spare's
// NAT, so its reports and key ceremony go through a relay.
func TestSpareBehindANATTakesTheSeatOfADeadMember(t *testing.T) {
	t.Parallel()
	level.Need(t, level.Long)
	f := newFederation(t, "spare", false, map[string]natlab.Access{
		"alice": natlab.Symmetric, "bob": natlab.Remapping, "carol": natlab.Symmetric,
		"dave": natlab.Symmetric, "erin": natlab.Symmetric,
		relaySite: natlab.Public,
	})
	f.init(f.startRelay())
	all := f.Members
	alice, bob, dave, erin := f.member("alice"), f.member("bob"), f.member("dave"), f.member("erin")
	for _, m := range all {
		m.Configure("member_timeout", `"30s"`)
	}
	f.Members = all[:4]
	f.CreateByFiles()
	f.Start()
	f.AwaitHealth()

	f.step("the spare is ready", func() {
		erin.Run("join", strings.TrimSpace(alice.Run("member", "invite")))
		erin.Start()
		for _, m := range f.Members {
			m.Run("member", "admit", "--spare", "--yes", erin.Card().String())
		}
		alice.Await(`^erin +spare +relayed`, "member", "list")
		erin.Await(`erin \(spare\)`, "status")
	})

	f.Members = all
	f.step("it takes the seat", func() {
		dave.Kill()
		erin.Await(`erin \(member\)`, "status")
		alice.Await(`^dave +departed, replaced`, "member", "list")
		alice.Await(`^treasury/2 .*usable`, "key", "list")
	})

	f.step("it signs a payout that needs it", func() {
		bob.Kill()
		f.AwaitHealth()
		f.Fund(1)
		f.Pay("after the call")
	})
}
