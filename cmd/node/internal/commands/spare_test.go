package commands

import (
	"errors"
	"strings"
	"testing"

	"github.com/frostfed/frostfed"
	pb "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/cmd/node/internal/cli"
	"github.com/frostfed/frostfed/frostfedtest"
	"github.com/frostfed/frostfed/funds"
	"github.com/frostfed/frostfed/internal/testutil/level"
	"github.com/frostfed/frostfed/internal/testutil/must"
)

// admitSpare starts a joining node and has the voters admit it as a spare. It returns the spare's terminal and card.
func admitSpare(c *frostfedtest.Cluster, voters []terminal, name string) (terminal, string) {
	_, card := voters[0].invite(c, name)
	together(voters, "member admit --spare --yes --wait "+card, name+" is admitted as a spare")
	return terminal{voters[0].t, c.Config(name).Dir}, card
}

// TestSparesAreSeatedAndReported follows three spares through previews, statuses and events.
// It checks rules membership-8 and membership-11.
func TestSparesAreSeatedAndReported(t *testing.T) {
	level.Need(t, level.CI)
	c := newCluster(t, 4)
	c.EnsureKey("orders")
	newSafe(t, c.Config("member1")) // so that Alice's status has no backup warning
	all := terminalsOf(t, c)
	alice := all[0]
	voters := all[:3]

	events, err := c.Server("member1").Client().StreamEvents(t.Context(), new(pb.StreamEventsRequest))
	must.Do(t, err)
	defer events.Close()
	wantEvent := func(kind pb.Event_Type, text string) {
		t.Helper()
		for events.Receive() {
			if events.Msg().Type == kind {
				break
			}
		}
		if got := events.Msg().GetDescription(); !strings.Contains(got, text) {
			t.Errorf("the event %v says %q, want %q", kind, got, text)
		}
	}
	wantEvent(pb.Event_TYPE_STARTED, "")

	// An idle spare is healthy.
	erin, _ := admitSpare(c, voters, "erin")
	erin.until("status", "^health +ok: this node is a spare").want(t, cli.ExitOK, `erin \(spare\)`, "^validator ")
	alice.until("member list", "^erin +spare  ")
	alice.until("status", "^health +ok: ").want(t, cli.ExitOK, "3 of 4 must approve")

	// It takes the seat of a member that leaves, but not of one that is removed.
	alice.run("member remove member4", cli.ExitUsage, "doesn't promote a spare")
	all[3].run("member leave --yes --wait", cli.ExitOK, "spares +erin", "until a ready spare", "can be shut down")
	wantEvent(pb.Event_TYPE_SPARE_SEATED, "erin joined the committee; spares left: 0")
	for _, voter := range voters {
		voter.until("member list", "^erin +member")
	}

	// Another spare pauses, and leaves.
	_, card := admitSpare(c, voters, "frank")
	graceNode, graceCard := alice.invite(c, "grace")
	grace := terminal{t, c.Config("grace").Dir}
	together(voters, "member admit --spare --yes --wait "+graceCard, "grace is admitted as a spare")
	grace.until("status", "^health +ok")
	grace.until("member list", "^frank +spare  ")

	grace.run("admin pause", cli.ExitOK)
	grace.run("status", cli.ExitNotReady, "^health +waiting: this spare is paused")
	grace.run("member leave --yes --wait", cli.ExitOK, `spares +frank\n`, "can be shut down")
	wantEvent(pb.Event_TYPE_SPARE_DROPPED, "grace is no longer a spare; spares left: 1")
	grace.until("status", "this node has left the federation")
	if err := graceNode.Ready(t.Context()); !errors.Is(err, frostfed.ErrNotMember) {
		t.Errorf("Ready on a dropped spare = %v, want ErrNotMember", err)
	}

	// A new vote readmits it while it's offline. Its old state must not make it give up.
	must.Do(t, graceNode.Close())
	for _, voter := range voters {
		voter.until("member list", "^grace +departed")
	}
	together(voters, "member admit --spare --yes --wait "+graceCard, "grace is admitted as a spare")
	knowsRole := func(s frostfed.Status) bool { return s.Role != frostfed.RoleOutsider }
	s, err := c.Start("grace").Await(t.Context(), knowsRole)
	must.Do(t, err)
	if s.Role != frostfed.RolePending {
		t.Errorf("readmitted spare has role %q, want a pending member", s.Role)
	}

	// A second, manual replacement exposes the key.
	c.Stop("member3")
	alice.until("status", `promote \w+:\n +frostfed member admit frostcard\S+ --replace member3`)
	together([]terminal{alice, all[1], erin}, "member admit --yes --wait --replace member3 "+card, "frank is a member")
	wantEvent(pb.Event_TYPE_SPARE_SEATED, "these application keys: orders")
	alice.until("status", "old shares put application keys at risk: orders")
	together([]terminal{alice, all[1], erin}, "key retire --yes --wait orders", "")
	alice.until("status", "^health +ok: ")
}

// TestPreviewsAndStatusOfAnUnpaidSpare checks rules membership-8 and membership-11.
func TestPreviewsAndStatusOfAnUnpaidSpare(t *testing.T) {
	level.Need(t, level.CI)
	c := newCluster(t, 2,
		frostfedtest.WithBonds(funds.DefaultBondTerms(1_000_000)),
		frostfedtest.WithConfig(func(_ string, cfg *frostfed.Config) { cfg.Validator = nil }),
		frostfedtest.WithFunds(func(_ string, cfg *funds.Config) {
			cfg.Limits = funds.Limits{Daily: 50_000_000, Cold: []string{firstPayee}}
		}))
	all := terminalsOf(t, c)
	alice := all[0]
	_, card := alice.invite(c, "erin")
	erin := terminal{t, c.Config("erin").Dir}

	alice.run("member admit --spare --replace member2 "+card, cli.ExitUsage, "--replace")
	alice.run("member admit --spare "+card, cli.ExitError, `2 of 2 can sign \(now 2 of 2\)`, "spares +erin",
		"Vet a spare as carefully as a member", "Once 2 members of one committee", "not confirmed")
	together(all, "member admit --spare --yes --wait "+card, "its operator must pay the deposit")

	policy := []string{"validator:? +NONE", `spend limits:? +0\.50000000 BTC per 144 blocks; exempt cold addresses: 1`}
	alice.run("wallet limits", cli.ExitOK, "^cold address +"+firstPayee, `of the 2 .* at most 0\.50000000 BTC`)
	erin.until("status", "no confirmed deposit for erin").want(t, cli.ExitNotReady, policy...)
	for _, line := range policy {
		erin.until("doctor", line)
	}
	erin.until("doctor", "(?i)^warning +validator")
	alice.until("doctor", "^ok +spare erin")

	erin.run("wallet address", cli.ExitError, "it is a spare")
	alice.run("member list", cli.ExitOK, "^erin +spare, not ready")
	alice.run("member admit --replace member2 "+card, cli.ExitError,
		"doesn't pay a second deposit", "Spare erin isn't ready")
	alice.run("member admit --replace erin "+card, cli.ExitError, "erin cannot be replaced: .* not in the committee")
}

// TestRestoredSpareIsToldToStartAfresh checks rule membership-11, and follows the advice.
func TestRestoredSpareIsToldToStartAfresh(t *testing.T) {
	level.Need(t, level.CI)
	c := newCluster(t, 3)
	all := terminalsOf(t, c)
	alice := all[0]
	erin := terminal{t, c.Config("erin").Dir}
	spare, card := alice.invite(c, "erin")
	together(all, "member admit --spare --yes --wait "+card, "erin is admitted")
	erin.until("status", "^health +ok")

	invitation := frostfed.Invitation(alice.run("member invite", cli.ExitOK).stdout)
	must.Do(t, spare.Close())
	must.Do(t, frostfed.Rejoin(c.Config("erin"), invitation))
	c.Start("erin")

	status := erin.until("status", "^health +halted: this spare was restored").want(t, cli.ExitNotReady, "new identity")
	if strings.Contains(status.stdout, "force-voting") {
		t.Errorf("status suggested forced voting:\n%s", status.stdout)
	}

	together(all, "member remove --yes --wait erin", "erin has departed")
	successor, _ := admitSpare(c, all, "frank")
	successor.until("status", "^health +ok")
}

// TestSeatedRestoredSparesAreNotToldToForceVoting checks rule membership-11. The operators ignore the warnings in the
// previews and give two of three seats to restored spares, which stalls the log.
func TestSeatedRestoredSparesAreNotToldToForceVoting(t *testing.T) {
	level.Need(t, level.Long)
	c := newCluster(t, 3)
	all := terminalsOf(t, c)
	alice := all[0]
	seats := map[string]string{"erin": "member2", "frank": "member3"}
	for name, seat := range seats {
		spare, card := alice.invite(c, name)
		together(all, "member admit --spare --yes --wait "+card, name+" is admitted")
		invitation := frostfed.Invitation(alice.run("member invite", cli.ExitOK).stdout)
		must.Do(t, spare.Close())
		must.Do(t, frostfed.Rejoin(c.Config(name), invitation))
		together(all, "member admit --yes --replace "+seat+" "+card, "")
	}

	for name := range seats {
		c.Start(name)
	}

	erin := terminal{t, c.Config("erin").Dir}
	erin.until("status --timeout 300ms", "^health +halted: this node was restored as a spare")
}

func TestRestoredSpareIsNotAskedForDeposit(t *testing.T) {
	level.Need(t, level.CI)
	c := newCluster(t, 3, frostfedtest.WithBonds(funds.DefaultBondTerms(1_000_000)))
	all := terminalsOf(t, c)
	erin := terminal{t, c.Config("erin").Dir}
	spare, card := all[0].invite(c, "erin")
	together(all, "member admit --spare --yes "+card)
	deposit := must.Get(funds.BondsOf(spare).DepositAddress(t.Context()))

	invitation := frostfed.Invitation(all[0].run("member invite", cli.ExitOK).stdout)
	must.Do(t, spare.Close())
	must.Do(t, frostfed.Rejoin(c.Config("erin"), invitation))
	spare = c.Start("erin")
	erin.until("status", "this spare was restored")

	if _, err := funds.BondsOf(spare).DepositAddress(t.Context()); !errors.Is(err, funds.ErrNoDepositDue) {
		t.Errorf("DepositAddress = %v, want ErrNoDepositDue", err)
	}
	if got := erin.run("bond status --json", cli.ExitOK).stdout; strings.Contains(got, deposit.Address) {
		t.Errorf("the API returned the deposit address:\n%s", got)
	}
	erin.run("bond status", cli.ExitOK, "^Don't pay a deposit: a restored spare")
}
