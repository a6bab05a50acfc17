package commands

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin/chain"
	"github.com/frostfed/frostfed/cmd/node/internal/cli"
	"github.com/frostfed/frostfed/frostfedtest"
	"github.com/frostfed/frostfed/funds"
	"github.com/frostfed/frostfed/internal/testutil/level"
	"github.com/frostfed/frostfed/internal/testutil/must"
	"github.com/frostfed/frostfed/server"
)

const (
	firstPayee  = "bcrt1qw508d6qejxtdg4y5r3zarvary0c5xw7kygt080"
	secondPayee = "bcrt1qrp33g0q5c5txsp9arysrx4k6zdkfs4nce4xj0gdcccefvpysxf3qzf4jry"
)

// list writes a payout list with two amounts in satoshis.
func (term terminal) list(first, second int) string {
	return term.file(fmt.Sprintf("address,sats\n%s,%d\n%s,%d\n", firstPayee, first, secondPayee, second))
}

func TestOperatorsPayAListOnceAndSeeItInTheLedger(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 4, frostfedtest.WithBitcoin())
	all := terminalsOf(t, c)
	alice, bob, carol, dave := all[0], all[1], all[2], all[3]

	address := alice.run("wallet address --label =shop --request-id invoice", cli.ExitOK, `^bcrt1p\w+\n\z`).stdout
	alice.run("wallet address --label =shop --request-id invoice", cli.ExitOK, address)
	other := alice.run("wallet address --label other", cli.ExitOK).stdout
	bob.run("wallet address --label other", cli.ExitOK, other)

	c.Send(strings.TrimSpace(address), 100_000_000)
	c.Mine(6)
	bob.until("status --timeout 1m", `^spendable +1.00000000 BTC`).want(t, cli.ExitOK, "No pending approvals")
	bob.run("wallet address --list", cli.ExitOK, `current +member1 +in block \d+ +=shop`, `not yet +other`)

	// The command returns immediately and says what's missing.
	good := alice.list(25_000_000, 10_000)
	alice.run("payout create "+good, cli.ExitUsage, "has no ID")
	alice.run(`payout create --dry-run --id "week 47" `+good, cli.ExitOK,
		"0.25010000 BTC to 2 addresses", "^estimated fee")
	create := `payout create --id "week 47" ` + good
	number := alice.proposalOf(alice.run(create, cli.ExitOK, "^state +open", "^yes +member1$", "proposal approve"))
	alice.run(create, cli.ExitOK, "^proposal +"+number+":")
	bob.until("status --timeout 1m", "Waiting for your vote").want(t, cli.ExitOK, `pay "week 47": 0.25010000 BTC`)
	bob.run("payout list", cli.ExitOK, `week 47 +proposal \d+, 1 yes +2 +0.25010000`)

	// A cosigner is told how to compare the list with his own file.
	bob.run("proposal show "+number, cli.ExitOK, "own file, run 'frostfed payout create FILE --dry-run --id .week 47")
	bob.run(create+" --dry-run", cli.ExitOK, "^open proposal +"+number+"$")

	// A list with a typo shows the differing row and can't be approved by its payout ID.
	dave.until("proposal list", "to vote")
	typo := dave.run(`payout create --id "week 47" `+dave.list(52_000_000, 10_000), cli.ExitOK,
		firstPayee+" +0.52000000 +0.25000000\n\n", "^Next, .*proposal reject")
	if strings.Contains(typo.stdout, "proposal approve") {
		t.Errorf("the others were told to approve a different list:\n%s", typo.stdout)
	}
	bob.until("proposal list", "DIFFERS from proposal "+number)
	shown := bob.run("proposal show "+number, cli.ExitOK, firstPayee+" +0.25000000 +0.52000000", secondPayee)
	if regexp.MustCompile(secondPayee + ` +\S+ +\S+`).MatchString(shown.stdout) {
		t.Errorf("a row common to both lists was shown as a difference:\n%s", shown.stdout)
	}

	ambiguous := bob.run(`proposal approve "week 47" --yes`, cli.ExitUsage)
	bob.followHint(ambiguous, "week 47")
	noProposal := bob.run("proposal show 999", cli.ExitError)
	bob.followHint(noProposal, "week 47")
	noPayout := bob.run("payout show nothing", cli.ExitError)
	bob.followHint(noPayout, "week 47")

	// Only its author can withdraw the wrong list.
	notAuthor := bob.run("proposal withdraw "+dave.proposalOf(typo), cli.ExitError)
	bob.followHint(notAuthor, "^no +member2")
	dave.run("proposal withdraw "+dave.proposalOf(typo), cli.ExitOK, "withdrawn")
	dave.run("proposal reject "+dave.proposalOf(typo), cli.ExitOK, "withdrawn", "^In force")

	// Approving shows the rows and asks for confirmation.
	bob.run("proposal approve "+number, cli.ExitError, firstPayee, "not confirmed")
	bob.run("proposal list", cli.ExitOK, "to vote")
	bob.exec("y\n", "proposal approve "+number).want(t, cli.ExitOK, firstPayee, "^yes +.*member2")
	txid := carol.capture(carol.run(create+" --wait", cli.ExitOK, "has accepted it").stdout, `^txid +(\w+)`)
	late := dave.run("proposal reject "+number, cli.ExitError, "too late")
	dave.followHint(late, "approved")
	c.Mine(1)
	dave.run(`payout show "week 47" --wait=confirmed`, cli.ExitOK, "^state +confirmed", txid)

	// Resubmitting the list doesn't pay again, and a different list can't reuse the payout ID.
	dave.run(create+" --wait=confirmed", cli.ExitOK, txid)
	taken := dave.run(`payout create --id "week 47" `+dave.list(52_000_000, 10_000),
		cli.ExitPayoutNeedsReview, "different payees or amounts")
	dave.followHint(taken, "^state +confirmed")

	// The ledger doesn't show change as income, or a label as a formula.
	balance := dave.capture(dave.run("wallet balance", cli.ExitOK).stdout, `^spendable +(\S+ BTC)`)
	dave.run("wallet history", cli.ExitOK, `deposit +1.00000000 +- +- .*=shop`,
		`payout +- +0.25010000 +0.0\d+ .*week 47`,
		`^in 1.00000000 - out 0.25010000 - fees \S+ = `+balance)
	dave.run("wallet history --csv", cli.ExitOK, `,deposit,1.00000000,.*,'=shop,`,
		",0.25000000,.*,week 47,,"+firstPayee+","+txid, ",0.00010000,.*,week 47,,"+secondPayee+","+txid)
	dave.run("wallet descriptor", cli.ExitOK, `^tr\(`)
	dave.wantJSON("status", "wallet balance", "wallet address --list", "wallet utxos", "wallet history",
		"wallet limits", "wallet descriptor", "wallet address", "payout list --all", `payout show "week 47"`, create,
		"payout create --dry-run --id other "+good, "proposal list --all", "proposal show "+number)

	// Operators who submit a list at the same time don't split their votes. The list is underfunded and gets canceled.
	large := "payout create --id large " + alice.list(500_000_000, 10_000)
	together(all[:3], large, "The treasury is .* short")
	alice.until("payout show large", "^waiting +until another .* deposited")
	alice.timesOut("payout show large --wait", "stopped waiting")
	tooEarly := alice.run("payout bump large --fee-rate 5", cli.ExitError)
	alice.followHint(tooEarly, "queued")

	number = alice.proposalOf(alice.run("payout cancel large", cli.ExitOK))
	bob.approve(number, `cancel payout "large"`, "5.00010000 BTC")
	carol.approve(number)
	carol.run("payout show large --wait", cli.ExitPayoutCanceled, "was canceled")
	carol.run("payout cancel large --wait", cli.ExitOK, "^state +canceled", "^In force, and final")
	carol.run("payout cancel --payment 1", cli.ExitError, "cancel a payout by its ID")
	carol.run(large, cli.ExitPayoutCanceled)

	// An ID that was never approved can be canceled too, but only on purpose.
	alice.run("payout cancel owed", cli.ExitError, "no payout", "'frostfed payout cancel --unknown owed'")
	number = alice.proposalOf(alice.run("payout cancel --unknown owed", cli.ExitOK, "^Pending: nothing is canceled"))
	bob.approve(number, `cancel payout ID "owed"`, "hasn't seen one approved")
	carol.run("payout cancel --unknown owed --wait", cli.ExitOK, "^state +canceled", "^In force, and final")
	carol.run("payout create --id owed "+good, cli.ExitPayoutCanceled)

	together(all[:3], "wallet watch --gap-limit 4000 --wait", "approved")
	alice.run("wallet watch --gap-limit 4000", cli.ExitOK, "4000 for --gap-limit")
	alice.run("wallet watch --gap-limit 0", cli.ExitUsage)
	alice.run("wallet import --index 3 "+txid+":0", cli.ExitOK, "^state +open")
	notOrphaned := alice.run("wallet abandon -y 1", cli.ExitError, "not orphaned")
	alice.run(alice.hintOf(notOrphaned)+" --timeout 1m", cli.ExitOK)
	alice.run("admin resume --after "+txid, cli.ExitError, "nothing to resume")

	// The change stays at the old key until its sweep confirms.
	alice.run("wallet utxos", cli.ExitOK, ` 1 +current `)
	together(all[:3], "key rotate --wait", "have new shares")
	alice.until("wallet utxos", ` 1 +old `)
}

func TestPayoutToASingleAddress(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 2, frostfedtest.WithBitcoin())
	c.Fund(100_000_000)
	all := terminalsOf(t, c)
	alice, bob := all[0], all[1]
	to := "--to " + firstPayee
	list := alice.file("address,sats\n" + firstPayee + ",25000000\n")

	mistakes := []struct{ args, want string }{
		{"", "nothing to pay"},
		{to, "missing amount"},
		{to + " --amount=", "missing amount"},
		{"--amount 1btc", "missing address"},
		{to + " --amount 0.25", "not an amount with a unit"},
		{to + " --amount 25000", "not an amount with a unit"},
		{to + " --amount 0.25btc sat", "not an amount with a unit"},
		{to + " --amount 0.25 sat", "whole number"},
		{to + " --amount 1 000sat", "combined with a list"},
		{to + " --amount 0btc", "is zero"},
		{to + " --amount 0.000000001btc", "up to 8 decimals"},
		{to + " --amount 600.000sat", "whole number"},
		{to + " --amount 100sat", "--amount: .*dust"},
		{"--to bc1qw508d6qejxtdg4y5r3zarvary0c5xw7kv8f3t4 --amount 1btc", "--to: .* is for mainnet"},
		{to + "x --amount 1btc", "--to: invalid address"},
		{to + " --amount 1btc " + list, "combined with a list"},
		{"--amount 1btc " + list, "combined with a list"},
		{to + " --amount 1btc --to " + secondPayee + " --amount 2btc", "only be used once"},
		{to + " --amount 1btc --id --dry-run", "--id needs a payout ID"},
		{list + " --id --no-vote", "--id needs a payout ID"},
	}
	for _, m := range mistakes {
		alice.run("payout create --id rent "+m.args, cli.ExitUsage, m.want)
		alice.run("payout create --id rent --dry-run "+m.args, cli.ExitUsage, m.want)
	}
	alice.run("payout create --amount 1btc "+to, cli.ExitUsage, "has no ID")
	alice.run("proposal list --all", cli.ExitOK, "No open proposals")

	// Bob's one-row list is a vote for Alice's proposal.
	create := "payout create --id rent --amount 0.25btc " + to
	alice.run(create, cli.ExitOK, "^state +open", "0.25000000 BTC to 1 address")
	txid := bob.capture(bob.run("payout create --id rent --wait "+list, cli.ExitOK).stdout, `^txid +(\w+)`)

	// Repeating the command doesn't pay again, and the ID can't be reused for another amount.
	alice.run(create+" --wait", cli.ExitOK, txid)
	for _, args := range []string{"0.25 btc", "0.25 BTC", "25000000 sat", "25000000 sats", "0.25btc --yes"} {
		alice.run("payout create --id rent --wait "+to+" --amount "+args, cli.ExitOK, txid)
	}
	alice.run("payout create --id rent --amount 0.26btc "+to, cli.ExitPayoutNeedsReview, "different payees or amounts")
}

func TestDryRunFailsLikeTheRealPayout(t *testing.T) {
	t.Parallel()
	listen := frostfedtest.WithServer(func(_ string, cfg *server.Config) { cfg.Listen = "127.0.0.1:0" })
	limit := frostfedtest.WithFunds(func(_ string, cfg *funds.Config) { cfg.Limits.Payee = 50_000 })
	c := newCluster(t, 2, limit, listen)
	c.Fund(1_000_000)
	all := terminalsOf(t, c)
	alice := all[0]
	create := "payout create --to " + firstPayee
	together(all, create+" --id paid --amount 10000sat --wait", "has accepted it")

	url, _ := c.Server("member1").URLs()
	token := filepath.Join(t.TempDir(), "token")
	secret := alice.run("admin token create shop --access propose", cli.ExitOK).stdout
	must.Do(t, os.WriteFile(token, []byte(secret), 0o600))
	asShop := fmt.Sprintf(" --api %s --api-cert %s --token-file %s", url, filepath.Join(alice.dir, "api.crt"), token)
	run := func(line string) outcome {
		if strings.Contains(line, "--api") {
			return execute(t, "", "", strings.Fields(line)...)
		}
		return execute(t, alice.dir, "", strings.Fields(line)...)
	}

	failures := []struct{ args, want string }{
		{" --amount 20000sat", "has no ID"},
		{" --amount 20000sat --id paid", "different payees or amounts"},
		{" --amount 50001sat --id new", "limit"},
		{" --amount 20000sat --id new" + asShop, "requires approve access"},
	}
	for _, f := range failures {
		actual := run(create + f.args)
		if actual.code == cli.ExitOK {
			t.Fatalf("%s succeeded, want an error", create+f.args)
		}
		run(create+f.args+" --dry-run").want(t, actual.code, f.want)
	}

	// A token that may only propose passes with --no-vote. Warnings are shown too.
	run(create+" --amount 10000sat --id new --no-vote --dry-run"+asShop).
		want(t, cli.ExitOK, `"paid" has the same amount`)
	alice.run("proposal list", cli.ExitOK, "No open proposals")

	// The hint suggests --no-vote, but only for commands that have it.
	for _, line := range []string{create + " --amount 20000sat --id new", "key create notes"} {
		run(line+asShop).want(t, cli.ExitError, "hint: .*add --no-vote")
		run(line+" --no-vote"+asShop).want(t, cli.ExitOK)
	}
	run("admin token list"+asShop).want(t, cli.ExitError, "hint: use a token")
}

func TestApproversSeeTheProposersEstimate(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 2, frostfedtest.WithBitcoin())
	c.Fund(1_000_000)
	all := terminalsOf(t, c)
	alice, bob := all[0], all[1]

	for _, amount := range []string{"0.001btc", "5btc"} {
		create := fmt.Sprintf("payout create --to %s --amount %s --id %[2]s", firstPayee, amount)
		check := alice.until(create+" --dry-run", "^estimated fee").stdout
		want := []string{"^estimated fee +" + alice.capture(check, `^estimated fee +(.*)`)}
		isCovered := amount == "0.001btc"
		if !isCovered {
			want = append(want, "WARNING: The treasury is "+alice.capture(check, `^missing funds +(.*)`)+" short")
		}

		number := alice.proposalOf(alice.run(create, cli.ExitOK, want...))
		shown := bob.until("proposal show "+number, "^state +open").want(t, cli.ExitOK, want...).stdout
		if isCovered && strings.Contains(shown, "WARNING") {
			t.Errorf("got a warning for a payout that the treasury covers:\n%s", shown)
		}
		bob.exec("n\n", "proposal approve "+number).want(t, cli.ExitError, want...)
	}
}

// A fullMempool refuses the first transaction that any member sends.
type fullMempool struct {
	chain.Backend
	refused *sync.Map
}

func (m fullMempool) Submit(ctx context.Context, tx *wire.MsgTx) error {
	first, _ := m.refused.LoadOrStore("txid", tx.TxID())
	if first == tx.TxID() {
		return chain.Rejection("mempool min fee not met")
	}
	return m.Backend.Submit(ctx, tx)
}

func TestWaitReportsRefusalsAndFeeBumps(t *testing.T) {
	level.Need(t, level.CI)
	t.Parallel()
	refused := new(sync.Map)
	c := newCluster(t, 2, frostfedtest.WithFunds(func(_ string, cfg *funds.Config) {
		cfg.Chain = fullMempool{cfg.Chain, refused}
		cfg.ChainPoll = 50 * time.Millisecond
	}))
	c.Fund(1_000_000)
	all := terminalsOf(t, c)
	alice, bob := all[0], all[1]

	create := `payout create --id "week 47" ` + alice.list(100_000, 10_000)
	bob.run(create, cli.ExitOK)
	failed := alice.run(create+" --wait", cli.ExitUnknown, `rejected transaction \w+: .*mempool min fee not met`)
	old := alice.capture(failed.stderr, `rejected transaction (\w+)`)
	alice.run("payout list", cli.ExitOK, "paying, REJECTED by your Bitcoin node")
	alice.run(`payout show "week 47" --wait=confirmed`, cli.ExitUnknown, "mempool min fee not met")

	bump := func(rate string) string { return strings.Replace(alice.hintOf(failed), "RATE", rate, 1) }
	for _, rate := range []string{"0", "-1", "NaN", "1e99"} {
		alice.run(bump(rate), cli.ExitUsage, "--fee-rate .* is out of range")
	}
	alice.run(`payout bump "week 47"`, cli.ExitUsage)
	alice.run(bump("501"), cli.ExitError, "above fee_max")

	bob.until(`payout show "week 47"`, old)
	number := bob.proposalOf(bob.run(bump("30"), cli.ExitOK, "30 sat/vB"))
	alice.until("proposal show "+number, `^pays +"week 47"`).want(t, cli.ExitOK, "^current fee", "^new fee +about")
	txid := alice.capture(alice.run(bump("30")+" --wait", cli.ExitOK, "has accepted it").stdout, `^txid +(\w+)`)
	if txid == old {
		t.Fatalf("the bump returned the rejected txid %s, want a new one", old)
	}

	alice.run(bump("30"), cli.ExitOK, "already pays at least 30 sat/vB", txid)
	c.Mine(1)
	bob.run(`payout show "week 47" --wait=confirmed`, cli.ExitOK, txid)
}

func TestAFailedPayoutIsNeverPaidUnlessTheExitCodeSaysUnknown(t *testing.T) {
	level.Need(t, level.CI)
	c := newCluster(t, 4, frostfedtest.WithFunds(func(name string, cfg *funds.Config) {
		switch name {
		case "member1":
			cfg.Limits.Payee = 50_000
		case "member2":
			cfg.Validator = func(context.Context, funds.Spend) error { return errors.New("no such order") }
		}
	}))
	c.Fund(1_000_000)
	all := terminalsOf(t, c)
	limited, validating, carol, dave := all[0], all[1], all[2], all[3]
	list := carol.list(100_000, 10_000)

	// A refusal leaves nothing behind that the other members could approve.
	limited.run("payout create --dry-run --id a "+list, cli.ExitRefused)
	aboveLimit := limited.run("payout create --id a "+list, cli.ExitRefused)
	limited.followHint(aboveLimit, "0.00050000 BTC")
	limited.run("proposal list --all", cli.ExitOK, "No open proposals")
	validating.run("payout create --id a "+list, cli.ExitRefused, "no such order")
	validating.run("proposal list", cli.ExitOK, "No open proposals")

	// While another member proposes the list, it may be paid despite a refusal, so the outcome is unknown.
	carol.until("proposal list --all", "withdrawn|refused")
	validating.run("admin pause --reason audit", cli.ExitOK) // so that it does not vote, and the proposal stays open
	number := carol.proposalOf(carol.run("payout create --id a "+list, cli.ExitOK))
	limited.until("proposal show "+number, "^no +member1")
	uncertain := limited.run("payout create --id a "+list, cli.ExitUnknown)
	limited.followHint(uncertain, "^state +open")
	objection := limited.run("proposal approve --yes "+number, cli.ExitRefused)
	limited.run(limited.hintOf(objection)+" --yes", cli.ExitOK, "^yes +.*member1")

	// A pause delays the vote, and the command says so instead of hanging.
	dave.run("admin pause --reason holiday", cli.ExitOK)
	dave.run("status --timeout 1m", cli.ExitOK, `^paused +member4: "holiday"`, "^health +critical: .*member4 paused")
	dave.run("payout create --id a "+list, cli.ExitOK, "^your vote waits +until this member may spend again")
	dave.run("admin resume --yes", cli.ExitOK)
	dave.run("payout show a --wait", cli.ExitOK, "has accepted it")

	// Without a quorum the outcome is unknown, and repeating the command is safe.
	c.Stop("member1")
	c.Stop("member2")
	create := "payout create --id b " + list
	carol.timesOut(create, "safe to repeat the same command")
	limited.run(create, cli.ExitNotReady, "no daemon is running")
	limited.run("admin pause", cli.ExitOK, "will start paused")
	c.Start("member2")
	carol.run(create+" --timeout 1m", cli.ExitOK, "^yes +member3$")
	carol.until("payout list", `\AID.*\nb +proposal .*\na +paying.*\n\z`)
}

// ListProposals only has the rows that differ for the first few rivals.
func TestEveryReviewOfALateRivalShowsTheRowsThatDiffer(t *testing.T) {
	level.Need(t, level.CI)
	t.Parallel()
	alice := terminalsOf(t, newCluster(t, 2, frostfedtest.WithBitcoin()))[0]
	var last string
	for i := range 6 {
		last = alice.proposalOf(alice.run("payout create --no-vote --id rent "+alice.list(1000+i, 1000), cli.ExitOK))
	}

	difference := firstPayee + " +0.00001005 +0.00001000"
	alice.run("proposal list", cli.ExitOK, "^"+last+" .*DIFFERS from proposal")
	for _, command := range []string{"proposal show " + last, "proposal approve --yes " + last, "payout show rent"} {
		alice.run(command, cli.ExitOK, difference)
	}
}
