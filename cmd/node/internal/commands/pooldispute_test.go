package commands

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/frostfed/frostfed/cmd/node/internal/cli"
	"github.com/frostfed/frostfed/frostfedtest"
	"github.com/frostfed/frostfed/funds"
	"github.com/frostfed/frostfed/internal/testutil/level"
	"github.com/frostfed/frostfed/internal/testutil/must"
)

func TestDisputeHoldsAPaydayUntilTheOthersReviewIt(t *testing.T) {
	level.Need(t, level.CI)
	t.Parallel()
	c := newCluster(t, 2, frostfedtest.WithPool(funds.DefaultPoolTerms()))
	one, two := c.Config("member1").Dir, c.Config("member2").Dir
	block := c.MineReward(map[string]uint64{annTheMiner: 1}).String()
	awaitSuccess(t, one, `^provisional +50.00000000 BTC`, "pool", "miner", annTheMiner)
	changes := []string{
		"^" + annTheMiner + " +50.00000000 +0.00000000 ",
		"^" + benTheMiner + " +0.00000000 +50.00000000 ",
	}

	// The login mentions ann, but pays ben.
	owners := "miner,sat\n" + strings.ToUpper(benTheMiner) + "." + annTheMiner + ",5000000000\n"
	execute(t, one, owners, "pool", "correct", block, "-").want(t, cli.ExitError, append(changes, "pass --yes")...)
	execute(t, one, "", "pool", "rewards", block).want(t, cli.ExitOK, `^state +provisional$`)
	execute(t, one, owners, "pool", "correct", block, "-", "--yes").want(t, cli.ExitOK, changes...)

	c.Restart("member1")
	c.Mine(99)
	awaitSuccess(t, two, "an operator disputes", "status")
	awaitSuccess(t, two, `\(correction pending`, "pool", "rewards")
	awaitSuccess(t, one, `provisional \(your correction pending`, "pool", "rewards")
	awaitSuccess(t, one, "^Your vote stands.*--withdraw", "pool", "rewards", block)
	awaitSuccess(t, two, "^"+annTheMiner+" +50.00000000\n(.*\n)*.*An operator disputes", "proposal", "show", "1")
	awaitSuccess(t, one, "waiting: correction", "proposal", "list")

	must.Get(c.Member("member2").Pause(t.Context(), "")) // or the next payday would make the new table final at once
	reward := execute(t, two, "", "pool", "rewards", block).want(t, cli.ExitOK, "--table TABLE")
	table := regexp.MustCompile(`(?m)^member1 +(\w+)`).FindStringSubmatch(reward.stdout)[1]
	execute(t, two, "y\n", "pool", "correct", block, "--table", "none").want(t, cli.ExitError, "doesn't identify one")
	execute(t, two, "n\n", "pool", "correct", block, "--table", table).want(t, cli.ExitError, changes...)
	execute(t, two, "y\n", "pool", "correct", block, "--table", table).want(t, cli.ExitOK, `^revision +2$`)
	execute(t, two, "y\n", "pool", "correct", block, "--table", table).want(t, cli.ExitOK, "Balances changed: 0")
	awaitSuccess(t, one, `^provisional +(50|49\.9)`, "pool", "miner", benTheMiner)
}

func TestOnlyAWithdrawalEndsADisputeThatTheNodeHasLost(t *testing.T) {
	level.Need(t, level.CI)
	t.Parallel()
	c := newCluster(t, 2, frostfedtest.WithPool(funds.DefaultPoolTerms()))
	one := c.Config("member1").Dir
	block := c.MineReward(map[string]uint64{annTheMiner: 1}).String()
	awaitSuccess(t, one, `^provisional +50.00000000 BTC`, "pool", "miner", annTheMiner)
	execute(t, one, "", "pool", "correct", block, "--remove", "--yes").want(t, cli.ExitOK)

	must.Do(t, os.Remove(filepath.Join(one, "corrections.bin")))
	c.Restart("member1")
	awaitSuccess(t, one, "^problem +your vote stands.*--withdraw", "pool", "rewards", block)

	// The command only succeeds once the log has the withdrawal, so a restart can't undo it.
	execute(t, one, "", "pool", "correct", block, "--withdraw").want(t, cli.ExitOK)
	execute(t, one, "", "pool", "rewards", block).want(t, cli.ExitOK, `^state +provisional$`)
	c.Restart("member1")
	c.Mine(99)
	c.AwaitBroadcast()
}

func TestPaydayPromptsNameTheirSideEffects(t *testing.T) {
	level.Need(t, level.CI)
	t.Parallel()
	terms := funds.DefaultPoolTerms()
	terms.PaydayEvery = 10
	c := newCluster(t, 2, frostfedtest.WithPool(terms))
	one, two := c.Config("member1").Dir, c.Config("member2").Dir
	block := c.MineReward(map[string]uint64{annTheMiner: 1}).String()
	awaitSuccess(t, one, `^provisional +50.00000000 BTC`, "pool", "miner", annTheMiner)
	must.Get(c.Member("member1").Pause(t.Context(), ""))
	c.Mine(99)
	if first := awaitSuccess(t, one, "payday", "proposal", "show", "1"); strings.Contains(first.stdout, "earlier") {
		t.Errorf("the first payday mentions an earlier one:\n%s", first.stdout)
	}
	execute(t, one, "y\n", "proposal", "reject", "1").want(t, cli.ExitOK)
	execute(t, one, "", "admin", "resume", "--yes").want(t, cli.ExitOK)

	c.Mine(10)
	for _, dir := range []string{one, two} {
		awaitSuccess(t, dir, "payday", "proposal", "show", "2")
		execute(t, dir, "y\n", "proposal", "approve", "2").
			want(t, cli.ExitOK, "^"+annTheMiner+" +50.00000000$", "earlier payday was refused.*may pay the same")
	}

	c.AwaitBroadcast()
	execute(t, one, "", "payout", "list").want(t, cli.ExitOK, "^- +payday 2: ")
	execute(t, one, "", "payout", "cancel", "--payday", "1").want(t, cli.ExitError, `know of a payday "1"`)
	execute(t, one, "", "payout", "bump", "--payday", "2", "--fee-rate", "20").want(t, cli.ExitOK, "The miners pay")
	execute(t, one, "", "payout", "cancel", "--payday", "2").want(t, cli.ExitOK, "erases the balance tables")
	execute(t, one, "", "payout", "cancel", "--payment", "1").want(t, cli.ExitOK, "^proposal +4: cancel payday 2: ")
	awaitSuccess(t, two, "cancel payday 2", "proposal", "show", "4")
	execute(t, two, "n\n", "proposal", "approve", "3").want(t, cli.ExitError, "The miners pay")
	execute(t, two, "n\n", "proposal", "approve", "4").want(t, cli.ExitError, "erases the balance tables")

	// The erased table can be restored with only the commands on the screen.
	execute(t, two, "y\n", "proposal", "approve", "4").want(t, cli.ExitOK)
	shown := awaitSuccess(t, one, "payday was canceled", "pool", "rewards", block)
	export := regexp.MustCompile(`'frostfed (pool rewards --balances \S+)'`).FindStringSubmatch(shown.stdout)
	if export == nil {
		t.Fatalf("the reward doesn't say where to get its old table:\n%s", shown.stdout)
	}
	old := execute(t, one, "", strings.Fields(export[1])...).want(t, cli.ExitOK, "^"+annTheMiner+",5000000000$")
	execute(t, one, old.stdout, "pool", "correct", block, "-", "--yes").
		want(t, cli.ExitOK, `^state +undecided \(your correction pending`)
	shown = awaitSuccess(t, two, "--table TABLE", "pool", "rewards", block)
	table := regexp.MustCompile(`(?m)^member1 +(\w+)`).FindStringSubmatch(shown.stdout)[1]
	execute(t, two, "y\n", "pool", "correct", block, "--table", table).want(t, cli.ExitOK, `^state +provisional$`)
}
