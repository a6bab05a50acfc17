package commands

import (
	"context"
	"errors"
	"fmt"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/btcsuite/btcd/chainhash/v2"
	"github.com/btcsuite/btcd/wire/v2"
	"google.golang.org/protobuf/types/known/timestamppb"

	pb "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/cmd/node/internal/cli"
	"github.com/frostfed/frostfed/frostfedtest"
	"github.com/frostfed/frostfed/funds"
	"github.com/frostfed/frostfed/internal/funds/pool/poolsite"
	"github.com/frostfed/frostfed/internal/testutil/kit"
	"github.com/frostfed/frostfed/internal/testutil/level"
	"github.com/frostfed/frostfed/internal/testutil/must"
	"github.com/frostfed/frostfed/internal/testutil/pooltest"
	"github.com/frostfed/frostfed/internal/testutil/thief"
	"github.com/frostfed/frostfed/pool"
)

// awaitSuccess reruns a command until it succeeds and its output matches a pattern.
func awaitSuccess(t *testing.T, dir, pattern string, args ...string) outcome {
	t.Helper()
	var o outcome
	kit.Eventually(t, fmt.Sprintf("%v prints %q", args, pattern), func(context.Context) error {
		o = execute(t, dir, "", args...)
		if o.code != cli.ExitOK || !regexp.MustCompile("(?m)"+pattern).MatchString(o.stdout) {
			return errors.New(o.stdout + o.stderr)
		}
		return nil
	})
	return o
}

func TestOperatorsInspectAndCorrectThePoolsRewards(t *testing.T) {
	level.Need(t, level.CI)
	t.Parallel()
	c := newCluster(t, 2, frostfedtest.WithPool(funds.DefaultPoolTerms()))
	one, two := c.Config("member1").Dir, c.Config("member2").Dir
	status, err := c.Member("member1").Status(t.Context())
	must.Do(t, err)
	files := []string{"--mirror", filepath.Join(one, "public"), "--federation", status.Federation.String()}
	address := strings.TrimSpace(awaitSuccess(t, one, "^bcrt1p", "pool", "address").stdout)

	c.Regtest().SetTime(time.Now()) // or the statement would be too old to give an address
	cay := pooltest.Miner("cay")
	block := c.MineReward(map[string]uint64{annTheMiner + ".rig1": 3, cay + "_rig2": 2, "=cmd\x1b\xff": 1}).String()
	awaitSuccess(t, one, `^provisional +30.00000000 BTC`, "pool", "miner", annTheMiner)
	awaitSuccess(t, "", "^"+address+"$", append([]string{"pool", "address"}, files...)...)
	execute(t, one, "", "pool", "rewards").
		want(t, cli.ExitOK, ` 50.00000000 +provisional .* 833333333 sat \(16.6667%\) `)
	execute(t, one, "", "pool", "rewards", block).want(t, cli.ExitOK,
		`^redistributed +833333333 sat \(16.6667% of the weight\) from logins without a valid address, 0 sat `)
	owners := execute(t, one, "", "pool", "rewards", "--balances", block).want(t, cli.ExitOK,
		`^miner,sat$`, "^"+cay+",2000000000$").stdout

	// A correction needs both operators, but the first doesn't have to wait for the second.
	owners = strings.Replace(owners, cay, benTheMiner, 1)
	execute(t, one, "miner,sat\nben,1\n", "pool", "correct", block, "-").want(t, cli.ExitError, "won't earn anything")
	execute(t, one, "ben,1\n", "pool", "correct", block, "-").want(t, cli.ExitError, `write the header "miner,sat"`)
	execute(t, one, "", "pool", "correct", block).want(t, cli.ExitUsage, "exactly one of")
	execute(t, one, "", "pool", "rewards", "999").want(t, cli.ExitError, "see 'frostfed pool rewards'")
	execute(t, one, "", "pool", "correct", block, "--withdraw").want(t, cli.ExitOK)
	execute(t, one, owners, "pool", "correct", block, "-", "--yes").
		want(t, cli.ExitOK, `^revision +1$`, "^member1", "once a quorum")
	execute(t, two, owners, "pool", "correct", block, "-", "--yes").
		want(t, cli.ExitOK, `^revision +2$`, `^redistributed +unknown, because your node has no record`)
	execute(t, two, "", "pool", "rewards", "--balances", block).want(t, cli.ExitOK, "^"+benTheMiner+",2000000000$")

	// A reward without weights stays undecided.
	unknown := c.MineReward(nil).String()
	awaitSuccess(t, one, `^undecided +50.00000000 BTC; see 'frostfed pool rewards'`, "pool", "status")
	awaitSuccess(t, one, "must check their pool nodes", "status")
	execute(t, one, "", "pool", "status", "--utxos").want(t, cli.ExitOK, ` 50.00000000 +undecided`)
	execute(t, one, "", "pool", "rewards", "--balances", unknown).want(t, cli.ExitNotReady, "no balance table yet")
	execute(t, one, "", "pool", "rewards", unknown).
		want(t, cli.ExitOK, "query their pool nodes again", `frostfed pool correct \w+:0`)
	awaitSuccess(t, "", `^provisional +20.00000000 BTC(.*\n)+undecided +50.00000000 BTC.*\nno fallback +0.00000000`,
		append([]string{"verify", "balance", benTheMiner}, files...)...)

	// The operators can supply a reward's first table too.
	execute(t, one, owners, "pool", "correct", unknown, "-", "--yes").want(t, cli.ExitOK)
	execute(t, two, owners, "pool", "correct", unknown, "-", "--yes").
		want(t, cli.ExitOK, `^revision +1$`, `^redistributed +unknown, because your node has no record`)
}

func TestMinersPaymentIsShownFromApprovalUntilConfirmation(t *testing.T) {
	level.Need(t, level.CI)
	t.Parallel()
	c := newCluster(t, 2, frostfedtest.WithPool(funds.DefaultPoolTerms()))
	dir := c.Config("member1").Dir
	run := func(args ...string) outcome { return execute(t, dir, "", append([]string{"pool"}, args...)...) }
	c.Regtest().SetTime(time.Now()) // or the history would be old
	c.MineReward(map[string]uint64{annTheMiner: 1})
	awaitSuccess(t, dir, `^provisional +50.00000000 BTC(.*\n)+.* 50.00000000 +credit \(provisional\)`,
		"pool", "miner", annTheMiner)
	awaitSuccess(t, dir, "no balance, credits or payments", "pool", "miner", benTheMiner)
	run("miner", "ben").want(t, cli.ExitError, "doesn't start with a regtest address")

	c.Mine(99)
	c.AwaitBroadcast()
	run("miner", annTheMiner).want(t, cli.ExitOK, `^credited +0.00000000`, `^in flight +50.00000000`)
	run("status").want(t, cli.ExitOK, `^credited +0.00000000`, `^in flight +50.00000000`)
	run("rewards").want(t, cli.ExitOK, ` 50.00000000 +paying `)

	c.Mine(1)
	batch := c.AwaitBroadcast()[0]
	c.Mine(1)
	payment := fmt.Sprintf(` %s +payday +%v$`, cli.BTC(batch.TxOut[0].Value), batch.TxHash())
	run("miner", annTheMiner).want(t, cli.ExitOK, `^credited +0.00000000.*\nnext payday `, payment) // none in flight
	payment = fmt.Sprintf(",payday,,%d,,%v,$", batch.TxOut[0].Value, batch.TxHash())
	run("miner", annTheMiner, "--csv").want(t, cli.ExitOK, payment, ",credit,5000000000,")
	run("status", "--json").want(t, cli.ExitOK, `"STATE_PAID"`, `"payeeCount":1`, batch.TxHash().String())
	_, row, _ := strings.Cut(run("rewards").want(t, cli.ExitOK, ` 50.00000000 +paid `).stdout, "\n")
	reward := strings.Fields(row)
	run("rewards", "--balances", reward[0]).want(t, cli.ExitOK, "^"+annTheMiner+",5000000000$")
	run("rewards", "--balances", reward[len(reward)-1]).want(t, cli.ExitOK, "^"+annTheMiner+",5000000000$")
	run("correct", reward[0], "--remove").want(t, cli.ExitError, "its state is paid")
	run("rewards", "--json").want(t, cli.ExitOK, `"history":\{"startHeight":0,"creditsStartHeight":0,"height":[1-9]`)
	awaitSuccess(t, dir, `"fallbacksCurrent":true`, "pool", "status", "--json")
}

func TestPaydayIsOverdueWhilePausedOrHalted(t *testing.T) {
	level.Need(t, level.CI)
	t.Parallel()
	terms := funds.DefaultPoolTerms()
	terms.PaydayEvery = 10
	c := newCluster(t, 2, frostfedtest.WithPool(terms))
	dir := c.Config("member1").Dir
	wantNextPayday := func(pattern string) {
		t.Helper()
		awaitSuccess(t, dir, "^next payday +"+pattern, "pool", "status")
		awaitSuccess(t, dir, "^next payday +"+pattern, "pool", "miner", annTheMiner)
	}
	c.MineReward(map[string]uint64{annTheMiner: 1})
	wantNextPayday(`block \d+ or later$`)

	c.Stop("member2")
	must.Get(c.Regtest().Mine(99+19, nil))
	wantNextPayday("unknown: .* either the federation has halted or this member has fallen behind")
	must.Get(c.Regtest().Mine(1, nil))
	wantNextPayday("overdue: .* either the federation has halted")

	must.Get(c.Member("member1").Pause(t.Context(), ""))
	c.Start("member2")
	wantNextPayday("overdue: too many members are paused")
}

func TestPastRewardsSurviveARestartAndAPayday(t *testing.T) {
	level.Need(t, level.CI)
	t.Parallel()
	c := newCluster(t, 2, frostfedtest.WithPool(funds.DefaultPoolTerms()))
	dir := c.Config("member1").Dir
	weights := map[string]uint64{annTheMiner: 4, "satoshi.bitaxe": 1}
	awaitSaved := func(block chainhash.Hash) {
		awaitSuccess(t, dir, `^redistributed +1000000000 sat`, "pool", "rewards", block.String())
	}
	paid := c.MineReward(weights)
	awaitSaved(paid)
	orphaned := c.MineReward(weights)
	awaitSaved(orphaned)
	must.Do(t, c.Regtest().Invalidate(orphaned))
	c.Mine(2)
	c.Restart("member1")

	c.Mine(99)
	for range 2 {
		c.AwaitBroadcast()
		c.Mine(1)
	}
	c.Mine(101) // so that the replicated state forgets both rewards
	c.Restart("member1")

	awaitSuccess(t, dir, ` paid .* 1000000000 sat .*\n.* orphaned .* 1000000000 sat `, "pool", "rewards")
	awaitSuccess(t, dir, "A reorganization removed this block", "pool", "rewards", orphaned.String())
	awaitSuccess(t, dir, "^"+annTheMiner+",5000000000$", "pool", "rewards", "--balances", paid.String())
	awaitSuccess(t, dir, ` payday .*\n.* 50.00000000 +orphaned .*\n.* 50.00000000 +credit `,
		"pool", "miner", annTheMiner)
}

func TestPoolCommandsReportGapsInTheHistory(t *testing.T) {
	t.Parallel()
	cases := map[string]*pb.PaymentHistory{
		"history is unavailable":                nil,
		"paid before block 120 may be missing":  {StartHeight: 120},
		"earned before block 90 may be missing": {CreditsStartHeight: 90},
	}
	for want, history := range cases {
		m := &fakeMember{inputs: commandInputs{before: responses{
			"GetMiner":    &pb.Miner{History: history},
			"ListRewards": &pb.ListRewardsResponse{History: history},
		}}}
		dir := must.Get(os.MkdirTemp("", "pool")) // t.TempDir is too long for a socket path
		defer os.RemoveAll(dir)
		flags := m.start(t, dir)
		defer m.server.Close()

		for _, args := range [][]string{{"pool", "miner", annTheMiner}, {"pool", "rewards"}, {"pool", "rewards", "7"}} {
			o := execute(t, "", "", append(args, flags...)...)
			if got := o.stdout + o.stderr; !strings.Contains(got, want) {
				t.Errorf("%v printed %q, want it to contain %q", args, got, want)
			}
		}
	}
}

func TestPoolMinerOnlyClaimsWhatTheRecordsCover(t *testing.T) {
	history := &pb.PaymentHistory{}
	dated := &pb.PaymentHistory{Height: 113, BlockTime: timestamppb.Now()}
	old := &pb.PaymentHistory{Height: 113, BlockTime: timestamppb.Now(), Old: true}
	unknown := func(why pb.MinerActivity_Unknown, count int) *pb.Miner {
		amount := &pb.MinerActivity_Unknown_{Unknown: why}
		credit := &pb.MinerActivity{Kind: pb.MinerActivity_KIND_CREDIT, Amount: amount}
		return &pb.Miner{History: history, Activity: slices.Repeat([]*pb.MinerActivity{credit}, count)}
	}
	overdue := &pb.NextPayday{Summary: "overdue", Explanation: "the cause"}
	tests := []struct {
		name  string
		miner *pb.Miner
		want  string
	}{
		{"no records", &pb.Miner{History: history}, `It only records blocks that pay the federation,\n.*the minimum`},
		{"undecided", unknown(pb.MinerActivity_UNKNOWN_UNDECIDED, 1), ` unknown +credit \(undecided\)`},
		{"missing", unknown(pb.MinerActivity_UNKNOWN_MISSING, 1), ` unknown +credit \(missing\).*\n\n.*Another member`},
		{"long", unknown(pb.MinerActivity_UNKNOWN_UNDECIDED, 23), `^Add --csv to see 3 more`},
		{"overdue", &pb.Miner{History: history, NextPayday: overdue}, `^next payday +overdue: the cause$`},
		{"dated", &pb.Miner{History: dated}, `^As of block 113, mined 20\S+\.$`},
		{"old", &pb.Miner{History: old}, `^As of block 113.*\n.*over four hours`},
		{"no history", &pb.Miner{UndecidedSat: 1}, "history is unavailable"},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			member := responses{"GetMiner": test.miner}
			member.execute(t, "", "pool miner "+annTheMiner).want(t, cli.ExitOK, test.want)
		})
	}
}

func TestPoolMinerWarnsOfAStolenRewardAfterTheOperatorsResume(t *testing.T) {
	level.Need(t, level.CI)
	t.Parallel()
	c := newCluster(t, 2, frostfedtest.WithPool(funds.DefaultPoolTerms()))
	all := terminalsOf(t, c)
	dir := all[0].dir
	block := must.Get(c.Regtest().Block(t.Context(), c.MineReward(map[string]uint64{annTheMiner: 1})))
	awaitSuccess(t, dir, `^provisional +50.00000000 BTC`, "pool", "miner", annTheMiner)
	for _, name := range c.Names() {
		must.Get(c.Member(name).Pause(t.Context(), "")) // or a payday would race the thief
	}
	c.Mine(99)

	coinbase := block.Transactions[0]
	reward := wire.OutPoint{Hash: coinbase.TxHash()}
	theft := thief.New(c, c.Names()).StealFrom(t, bitcoin.Pool, reward, coinbase.TxOut[0].Value)
	for _, operator := range all {
		operator.run("admin resume --yes --after "+theft.TxID(), cli.ExitOK)
	}

	height := must.Get(c.Regtest().Tip(t.Context())).Height
	execute(t, dir, "", "pool", "miner", annTheMiner).
		want(t, cli.ExitOK, fmt.Sprintf(`^An unrecognized .* block %d, .* may be lost`, height))
	execute(t, dir, "", "pool", "miner", annTheMiner, "--csv").
		want(t, cli.ExitOK, fmt.Sprintf(`^%d,,warning,.* may be lost`, height))
}

func TestAWatchtowerServesItsCopyWhileItsNodeIsDown(t *testing.T) {
	t.Parallel()
	f := pooltest.New(t)
	f.Publish(f.Add(f.UTXO(map[string]bitcoin.Sat{annTheMiner: 1_000_000}), pool.Carry))
	member := httptest.NewServer(poolsite.Handler(f.Dir))
	defer member.Close()

	listen := kit.FreeAddress(t)
	ctx, stop := context.WithCancel(t.Context())
	var log strings.Builder
	done := make(chan int)
	args := []string{
		"pool", "watchtower", t.TempDir(), "--mirror", member.URL, "--federation", f.ID.String(),
		"--network", "regtest", "--listen", listen, "--chain-url", "http://127.0.0.1:1",
	}
	go func() { done <- runInProcess(ctx, args, noEnv, nil, &log, &log) }()
	defer func() {
		stop()
		if code := <-done; code != cli.ExitOK {
			t.Errorf("watchtower exited with code %d, want 0:\n%s", code, &log)
		}
		if !strings.Contains(log.String(), "/#federation="+f.ID.String()) {
			t.Errorf("watchtower did not log a link to its page:\n%s", &log)
		}
	}()

	awaitSuccess(t, "", `^credited +0.01000000 BTC`,
		"verify", "balance", annTheMiner, "--mirror", "http://"+listen, "--federation", f.ID.String())
}

func TestPoolServicesDoNotGuessTheNetwork(t *testing.T) {
	term := terminal{t, t.TempDir()}
	term.run("pool watchtower files --mirror m --federation f", cli.ExitUsage, "error: .*network")
	term.run("pool track-shares logs files --window 1 --maxdiff 1", cli.ExitUsage, "error: .*network")
}

func TestAWatchtowerThatRunsOnceFailsOnAFork(t *testing.T) {
	t.Parallel()
	f := pooltest.New(t)
	args := []string{
		"pool", "watchtower", t.TempDir(), "--once", "--federation", f.ID.String(), "--network", "regtest",
		"--chain-url", "http://127.0.0.1:1",
	}
	for _, key := range []pooltest.Key{"second", "forged"} {
		args = append(args, "--mirror", newMirror(t, *f, func(f *pooltest.Federation) { f.Rotate(key) }))
	}

	execute(t, "", "", args...).want(t, cli.ExitError, "two conflicting key chains.*--known-address")
}

func TestPoolCommandsExplainAWithheldAddress(t *testing.T) {
	tests := []struct {
		reason pb.ErrorInfo_Reason
		code   int
	}{
		{pb.ErrorInfo_REASON_NOT_READY, cli.ExitNotReady},
		{pb.ErrorInfo_REASON_NOT_MEMBER, cli.ExitError},
	}
	for _, test := range tests {
		why := &pb.Pool_NoAddress{Reason: test.reason, Description: "the cause", Hint: "the next step"}
		member := responses{"GetPool": &pb.Pool{NoAddress: why, AddressWarning: "the warning"}}

		member.execute(t, "", "pool address").want(t, test.code, "the cause", "the next step", "the warning")
		member.execute(t, "", "pool status").
			want(t, cli.ExitOK, "^address +unavailable: the cause; the next step$", "the warning")
	}
}
