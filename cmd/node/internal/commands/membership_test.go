package commands

import (
	"strings"
	"testing"

	"github.com/frostfed/frostfed"
	"github.com/frostfed/frostfed/cmd/node/internal/cli"
	"github.com/frostfed/frostfed/frostfedtest"
	"github.com/frostfed/frostfed/funds"
	"github.com/frostfed/frostfed/funds/service"
	"github.com/frostfed/frostfed/internal/testutil/level"
	"github.com/frostfed/frostfed/internal/testutil/must"
	"github.com/frostfed/frostfed/server"
)

// invite starts a joining node with the code that a member prints, and returns the node and its card.
func (term terminal) invite(c *frostfedtest.Cluster, name string) (*frostfed.Member, string) {
	t := term.t
	cfg := c.Config(name)
	t.Helper()
	card, err := frostfed.Init(cfg, name)
	must.Do(t, err)
	code := strings.TrimSpace(term.run("member invite", cli.ExitOK).stdout)
	must.Do(t, frostfed.Join(cfg, frostfed.Invitation(code)))

	m, err := frostfed.Open(t.Context(), cfg)
	must.Do(t, err)
	t.Cleanup(func() { m.Close() })
	if _, err := server.Start(m, server.Config{Socket: true, Funds: service.New()}); err != nil {
		t.Fatal(err)
	}
	return m, string(card)
}

func TestOperatorsAdmitReplaceAndRemoveMembers(t *testing.T) {
	level.Need(t, level.CI)
	c := newCluster(t, 4)
	all := terminalsOf(t, c)
	alice, bob, carol, dave := all[0], all[1], all[2], all[3]

	_, card := alice.invite(c, "erin")
	erin := terminal{t, c.Config("erin").Dir}
	erin.run("status --timeout 200ms", cli.ExitNotReady, `erin \(outsider\)`, "^health +waiting: .*admin card'")
	notMember := erin.run("key rotate", cli.ExitError)
	erin.run(erin.hintOf(notMember)+" --timeout 200ms", cli.ExitNotReady, "outsider")
	alice.run("member admit frostcard1:AAAA", cli.ExitError, "hint: ask the card's owner")
	unknownName := alice.run("member admit --replace nobody "+card, cli.ExitError)
	alice.followHint(unknownName, "member4")

	// Three votes admit Erin, whether they come from the same command or from an approval.
	alice.run("member admit "+card, cli.ExitError, "joining +erin", `4 of 5 can sign \(now 3 of 4\)`, "not confirmed")
	admitted := alice.run("member admit --yes "+alice.file(card+"\n"), cli.ExitOK)
	fingerprint := alice.capture(admitted.stderr, `fingerprint ([0-9a-f ]+)\.`)
	bob.approve(alice.proposalOf(admitted), "^fingerprint +"+fingerprint, "^new member +erin", card)
	carol.run("member admit --yes --wait "+card, cli.ExitOK, "erin is a member")
	dave.until("member list", "^erin +member .*"+fingerprint)
	dave.run("member admit "+card, cli.ExitOK, "erin is a member")
	erin.until("status --timeout 1s", "^health +ok").want(t, cli.ExitOK, "4 of 5 must approve")

	// Every way of voting for a removal shows the same preview and requires the flag.
	preview := []string{
		"staying +erin, member2, member3, member4$", `3 of 4 can sign \(now 4 of 5\)`, `1 malicious \(now 1\)`,
		"member1 is online", "hint: .*--weaken",
	}
	erin.run("member remove member1 --yes", cli.ExitUsage, preview...)
	erin.run("proposal list", cli.ExitOK, "No open proposals")
	number := erin.proposalOf(erin.run("member remove member1 --yes --weaken", cli.ExitOK))
	erin.run("proposal approve --yes "+number, cli.ExitUsage, preview...)

	// Enough votes against a proposal end it, and the command waiting on it fails.
	for _, term := range all[:2] {
		term.until("proposal show "+number, "^removes +member1, 12D3")
		term.run("proposal reject "+number, cli.ExitOK)
	}
	carol.until("proposal show "+number, "^state +refused")
	tooLate := carol.run("proposal approve --yes "+number, cli.ExitRefused)
	carol.followHint(tooLate, "^no +member")

	dave.run("member leave", cli.ExitError, "departing +member4", "not confirmed")
	dave.run("member leave --yes --wait", cli.ExitOK, "can be shut down")
	dave.run("status --timeout 200ms", cli.ExitNotReady, "^health +halted: .* has left", "'frostfed admin stop'")
	alice.until("member history", `^3 .* 3 of 4 +- +member4`).want(t, cli.ExitOK, `^2 .* 4 of 5 +erin +-`)

	// With four members, a departing member keeps its seat, and every inbox says what to do.
	erin.run("member leave --yes", cli.ExitOK, "waiting to depart +erin")
	for _, term := range all[:3] {
		term.until("proposal list", "^NOTICE: erin has asked to leave").
			want(t, cli.ExitOK, "No open proposals", "(?s)admit CARD --replace erin.*member remove erin")
	}
	alice.until("member list", "^erin +member, asked to leave")

	_, card = alice.invite(c, "frank")
	together(all[:3], "member admit --yes --wait --replace erin "+card, "frank is a member")
	together(all[:3], "member remove --yes --weaken --wait frank", "frank has departed")
	alice.run("status --timeout 1m", cli.ExitOK, "^members +member1, member2, member3$")
	alice.wantJSON("member list", "member history", "member invite", "member remove frank")
}

// With only two members staying, the dead one can't be removed, so the operators have to redo the admission.
func TestAdmissionThatForgetsToReplaceADeadMemberIsRepaired(t *testing.T) {
	level.Need(t, level.CI)
	c := newCluster(t, 3)
	voters := terminalsOf(t, c)[:2]
	alice := voters[0]
	c.Stop("member3")
	alice.until("status", "^NOTICE: member3 is not responding")
	together(voters, "member remove member2 --weaken --yes")

	_, card := alice.invite(c, "erin")
	alice.run("member admit "+card, cli.ExitError, "^WARNING: member3 is staying but isn't responding")
	together(voters, "member admit --yes "+card, "erin")
	for _, term := range voters {
		term.until("member list", "^erin +pending")
	}

	replace := "member admit --yes --wait --replace member3 " + card
	cancel := alice.hintOf(alice.run(replace, cli.ExitError, "not in place of member3"))
	together(voters, cancel+" --yes --wait", "erin has departed")
	together(voters, replace, "erin is a member")
}

func TestAccompliceCannotWithdrawTheVotesForARemoval(t *testing.T) {
	level.Need(t, level.CI)
	t.Parallel()
	all := terminalsOf(t, newCluster(t, 3))
	alice, mallory := all[0], all[1]
	const remove = "member remove member3 --weaken --yes"
	bait := mallory.proposalOf(mallory.run(remove+" --no-vote", cli.ExitOK))
	alice.run(remove, cli.ExitOK, "^proposal +"+bait+":")

	reject := mallory.hintOf(mallory.run("proposal withdraw "+bait, cli.ExitError, "another member has approved"))
	mallory.run(reject, cli.ExitOK, "^state +open", "^yes +member1$")
}

func TestCommandAndLibraryVoteForTheSameSlashing(t *testing.T) {
	level.Need(t, level.CI)
	c := newCluster(t, 3, frostfedtest.WithBonds(funds.DefaultBondTerms(1_000_000)))
	alice := terminalsOf(t, c)[0]
	c.Stop("member3")
	alice.until("status", "--replace member3")

	alice.run("member remove member3 --slash --weaken --yes", cli.ExitOK, "penalty +5% of the bond",
		"all funds will be lost", "member3's bond is returned to "+c.FundsConfig("member3").RefundAddress)
	must.Do(t, funds.BondsOf(c.Member("member2")).RemoveAndSlash(t.Context(), 1, "member3"))

	c.AwaitDeparture("member3")
	alice.until("bond status", `^member3 .*0\.00050000`)
	alice.run("member remove member3 --slash --weaken --yes", cli.ExitOK, "member3 has departed") // a late vote is fine
}

// TestDepositAddressIsShownOnlyAfterTheAdmission checks rule bonds-1.
func TestDepositAddressIsShownOnlyAfterTheAdmission(t *testing.T) {
	level.Need(t, level.CI)
	c := newCluster(t, 2, frostfedtest.WithBonds(funds.DefaultBondTerms(1_000_000)))
	all := terminalsOf(t, c)
	erin, card := all[0].invite(c, "erin")
	show := func() outcome { return execute(t, c.Config("erin").Dir, "", "bond", "status") }

	show().want(t, cli.ExitNotReady, "don't pay yet")

	all[0].run("member admit --yes "+card, cli.ExitOK, c.FundsConfig("erin").RefundAddress)
	all[1].run("member admit --yes "+card, cli.ExitOK, "its operator must pay the deposit")
	deposit, err := funds.BondsOf(erin).DepositAddress(t.Context())
	must.Do(t, err)
	show().want(t, cli.ExitOK, "^pay to +"+deposit.Address)
}
