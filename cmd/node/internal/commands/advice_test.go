package commands

import (
	"regexp"
	"strings"
	"testing"

	"github.com/frostfed/frostfed"
	"github.com/frostfed/frostfed/cmd/node/internal/cli"
	"github.com/frostfed/frostfed/frostfedtest"
	"github.com/frostfed/frostfed/internal/member/datadir"
	"github.com/frostfed/frostfed/internal/testutil/level"
	"github.com/frostfed/frostfed/internal/testutil/must"
	"github.com/frostfed/frostfed/protocols/membership"
)

// An adviceTest is a federation of alice, bob, carol and dave. The first three vote, and alice reads the advice.
type adviceTest struct {
	*frostfedtest.Cluster
	alice  terminal
	voters []terminal
	cards  map[string]string // by name
}

func newAdviceTest(t *testing.T) *adviceTest {
	c := newCluster(t, 4, frostfedtest.WithNames("alice", "bob", "carol", "dave"))
	all := terminalsOf(t, c)
	return &adviceTest{Cluster: c, alice: all[0], voters: all[:3], cards: make(map[string]string)}
}

// card returns the card of a joining node, starting the node if necessary.
func (a *adviceTest) card(name string) string {
	if _, ok := a.cards[name]; !ok {
		_, a.cards[name] = a.alice.invite(a.Cluster, name)
	}
	return a.cards[name]
}

// vote has a quorum run a command, and waits until each voter has seen the result.
func (a *adviceTest) vote(line string) {
	a.alice.t.Helper()
	together(a.voters, line)
	together(a.voters, "status --timeout 1m")
}

func (a *adviceTest) stopDave() {
	a.Stop("dave")
	a.alice.until("status", "^NOTICE: dave is not responding")
}

func (a *adviceTest) admitErinWithoutReplace() {
	a.stopDave()
	a.vote("member admit --yes " + a.card("erin"))
}

func (a *adviceTest) admitSpare() {
	a.vote("member admit --yes --spare " + a.card("erin"))
	a.alice.until("member list", "^erin +spare  ")
}

// follow runs the commands in an excerpt from alice's screen. The only placeholder it fills in is CARD, the card of a
// node that hasn't been admitted yet. It returns the number of votes.
func (a *adviceTest) follow(excerpt string) (votes int) {
	a.alice.t.Helper()
	for _, match := range regexp.MustCompile(`frostfed ([^'\n]+)`).FindAllStringSubmatch(excerpt, -1) {
		line := match[1]
		if line == "member invite" {
			a.alice.run(line, cli.ExitOK)
			continue
		}
		if before, after, needsCard := strings.Cut(line, " CARD"); needsCard {
			line = before + " " + a.card("frank") + after
		}
		together(a.voters, line+" --yes")
		votes++
	}
	return votes
}

// An advice returns the part of alice's screen that an operator follows.
type advice func(*adviceTest) string

// onScreen returns the first submatch of a pattern in a command's output.
func onScreen(line, pattern string) advice {
	return func(a *adviceTest) string {
		return a.alice.capture(a.alice.until(line, pattern).stdout, pattern)
	}
}

// noticeOption returns one of the alternatives in the status's notice, counting from 0.
func noticeOption(i int) advice {
	return func(a *adviceTest) string {
		steps := onScreen("status", `^NOTICE: .*((?:\n  .*)+)`)(a)
		options := strings.Split(steps, "\n  Or")
		if len(options) != 2 {
			a.alice.t.Fatalf("the notice has %d options, want 2:%s", len(options), steps)
		}
		return options[i]
	}
}

// TestPrintedAdviceUnblocksTheFederation checks rules membership-9 and replica-10 by running commands exactly as
// they're printed. One vote must be enough.
func TestPrintedAdviceUnblocksTheFederation(t *testing.T) {
	level.Need(t, level.CI)
	type remedy struct {
		advice advice
		want   string // the resulting members
	}
	situations := map[string]struct {
		cause    func(*adviceTest)
		remedies map[string]remedy
	}{
		"a failed member": {
			cause: (*adviceTest).stopDave,
			remedies: map[string]remedy{
				"replace": {noticeOption(0), "alice, bob, carol, frank"},
				"remove":  {noticeOption(1), "alice, bob, carol"},
				"invite's hint": {
					func(a *adviceTest) string {
						return a.alice.capture(a.alice.run("member invite", cli.ExitOK).stderr, "(frostfed member .*)")
					},
					"alice, bob, carol, frank",
				},
				"admit's warning": {
					func(a *adviceTest) string {
						preview := a.alice.run("member admit "+a.card("frank"), cli.ExitError, "not confirmed")
						return a.alice.capture(preview.stderr, "^WARNING: (dave .*)")
					},
					"alice, bob, carol, frank",
				},
			},
		},
		"a pending member that replaces no one": {
			cause: (*adviceTest).admitErinWithoutReplace,
			remedies: map[string]remedy{
				"remove":  {noticeOption(0), "alice, bob, carol, erin"},
				"replace": {noticeOption(1), "alice, bob, carol, erin, frank"},
				"admit's hint": {
					func(a *adviceTest) string {
						refused := a.alice.run("member admit --replace dave "+a.card("erin"), cli.ExitError)
						return a.alice.capture(refused.stderr, "^frostfed: hint: (.*)")
					},
					"alice, bob, carol, erin",
				},
			},
		},
		"a key behind an admission": {
			cause: func(a *adviceTest) {
				a.admitErinWithoutReplace()
				a.vote("key create orders")
			},
			remedies: map[string]remedy{
				"diagnosis": {onScreen("status", "(gone for good.*)"), "alice, bob, carol, erin"},
			},
		},
		"a pending member that replaces someone else": {
			cause: func(a *adviceTest) {
				a.stopDave()
				a.vote("member admit --yes --replace carol " + a.card("erin"))
			},
			remedies: map[string]remedy{
				"replace": {noticeOption(0), "alice, bob, erin, frank"},
				"remove":  {noticeOption(1), "alice, bob, erin"},
			},
		},
		"a pending member that never starts": {
			cause: func(a *adviceTest) {
				erin, card := a.alice.invite(a.Cluster, "erin")
				must.Do(a.alice.t, erin.Close())
				a.vote("member admit --yes " + card)
			},
			remedies: map[string]remedy{
				"diagnosis": {onScreen("status", "(cancel .*)"), "alice, bob, carol, dave"},
			},
		},
		"an idle spare": {
			cause: func(a *adviceTest) {
				a.admitSpare()
				a.stopDave()
			},
			remedies: map[string]remedy{
				"promote": {noticeOption(0), "alice, bob, carol, erin"},
				"remove":  {noticeOption(1), `alice, bob, carol, erin \(spare.*\)`},
			},
		},
		"a spare that was promoted to an additional seat": {
			cause: func(a *adviceTest) {
				a.admitSpare()
				a.admitErinWithoutReplace()
			},
			remedies: map[string]remedy{
				"reassign": {noticeOption(0), "alice, bob, carol, erin"},
				"remove":   {noticeOption(1), "alice, bob, carol, erin"},
			},
		},
		"a departing member": {
			cause: func(a *adviceTest) {
				a.stopDave()
				a.vote("member remove carol --weaken --yes")
			},
			remedies: map[string]remedy{
				"replace": {noticeOption(0), "alice, bob, frank"},
				"remove":  {noticeOption(1), "alice, bob"},
			},
		},
		"a member that's waiting to depart": {
			cause: func(a *adviceTest) {
				terminal{a.alice.t, a.Config("dave").Dir}.run("member leave --yes", cli.ExitOK)
			},
			remedies: map[string]remedy{
				"replace":   {noticeOption(0), "alice, bob, carol, frank"},
				"remove":    {noticeOption(1), "alice, bob, carol"},
				"diagnosis": {onScreen("status", "(the departure of dave .*)"), "alice, bob, carol, frank"},
			},
		},
		"a member that has left and stopped": {
			cause: func(a *adviceTest) {
				terminal{a.alice.t, a.Config("dave").Dir}.run("member leave --yes", cli.ExitOK, "can be shut down")
				a.Stop("dave")
				a.alice.until("status", "dave left and can't be reached")
			},
			remedies: map[string]remedy{
				"replace":   {noticeOption(0), "alice, bob, carol, frank"},
				"remove":    {noticeOption(1), "alice, bob, carol"},
				"diagnosis": {onScreen("status", "(dave left and can't be reached.*)"), "alice, bob, carol, frank"},
			},
		},
	}

	for situation, s := range situations {
		for name, r := range s.remedies {
			t.Run(situation+"/"+name, func(t *testing.T) {
				a := newAdviceTest(t)
				s.cause(a)

				excerpt := r.advice(a)
				if votes := a.follow(excerpt); votes != 1 {
					t.Fatalf("the advice took %d votes, want 1:\n%s", votes, excerpt)
				}

				a.alice.until("status", "(?s)^committee +number 2:.*^members +"+r.want+"$")
				if got := a.alice.run("status --timeout 1m", cli.ExitOK).stdout; strings.Contains(got, "NOTICE") {
					t.Errorf("the status still has a notice:\n%s", got)
				}
			})
		}
	}
}

// TestNoticeRefersToAnOpenReplacement checks rule membership-9.
func TestNoticeRefersToAnOpenReplacement(t *testing.T) {
	level.Need(t, level.CI)
	a := newAdviceTest(t)
	a.stopDave()

	a.voters[1].run("member admit --yes --replace dave "+a.card("erin"), cli.ExitOK)
	const review = `^ +frostfed proposal show (\d+)$`
	screen := a.alice.until("status", review).stdout
	if strings.Contains(screen, "member invite") {
		t.Errorf("the status suggests a second replacement:\n%s", screen)
	}

	a.alice.run("proposal reject "+a.alice.capture(screen, review), cli.ExitOK)
	a.alice.until("status", "frostfed member invite")
}

// TestRemovalPreviewShowsThePendingMember checks rule membership-8.
func TestRemovalPreviewShowsThePendingMember(t *testing.T) {
	level.Need(t, level.CI)
	a := newAdviceTest(t)
	a.admitErinWithoutReplace()

	a.alice.run("member remove dave", cli.ExitUsage, `threshold +2 of 3 can sign \(now 3 of 4\)`,
		"once they join +3 of 4 can sign", "^WARNING: This only weakens .*erin", "hint: .*--weaken")
}

func TestRotationWarnsAboutAnOfflineMember(t *testing.T) {
	level.Need(t, level.CI)
	t.Parallel()
	const warning = "^WARNING: dave isn't responding. Once approved, the rotation blocks new keys"
	c := newCluster(t, 4, frostfedtest.WithNames("alice", "bob", "carol", "dave"))
	all := terminalsOf(t, c)
	alice, bob, carol := all[0], all[1], all[2]

	proposed := alice.run("key rotate", cli.ExitOK)
	if strings.Contains(proposed.stderr, "WARNING") {
		t.Errorf("got a warning although everyone is online:\n%s", proposed.stderr)
	}
	number := alice.proposalOf(proposed)

	c.Stop("dave")
	bob.until("proposal show "+number, warning)
	bob.approve(number, warning)
	carol.until("proposal show "+number, warning)
	carol.run("key rotate", cli.ExitOK, warning)
}

// An invitation doesn't list pending members, so a node can't tell that it was admitted before it was renamed.
func TestNodeGoesByTheNameItWasAdmittedUnder(t *testing.T) {
	level.Need(t, level.CI)
	a := newAdviceTest(t)
	cfg := a.Config("erin")
	admitted := must.Get(frostfed.Init(cfg, "eve"))
	a.vote("member admit --yes --spare " + string(admitted))
	dir := datadir.Dir(cfg.Dir)
	keys := must.Get(dir.Keys(cfg.Passphrase))
	must.Do(t, dir.SaveCard(must.Get(membership.NewCard(keys, "erin", 1, nil, func() [32]byte { return [32]byte{1} }))))

	a.card("erin")

	terminal{t, cfg.Dir}.until("status", `^this node +eve \(spare\)`)
}
