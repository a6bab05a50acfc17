package e2e

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/btcsuite/btcd/wire/v2"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/frostfed/frostfed"
	"github.com/frostfed/frostfed/api/client"
	pb "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/frostfedtest"
	"github.com/frostfed/frostfed/funds"
	"github.com/frostfed/frostfed/internal/testutil/kit"
	"github.com/frostfed/frostfed/internal/testutil/level"
	"github.com/frostfed/frostfed/internal/testutil/must"
	"github.com/frostfed/frostfed/internal/testutil/rpctest"
	"github.com/frostfed/frostfed/server"
)

const (
	// oldBooks is a dump of the books that 0.3.0's backend.py wrote. It credited ann, ben and a miner's coinbase
	// output, and paid ann's withdrawal, oldOrder.
	oldBooks = "testdata/books-0.3.0.sql"
	oldOrder = "withdraw w1 " + oldPayee + " 250000 --customer ann"
	oldPayee = "bcrt1qw508d6qejxtdg4y5r3zarvary0c5xw7kygt080"
)

// A hotWallet runs the example back end against a federation whose validators approve every spend.
type hotWallet struct {
	*frostfedtest.Cluster
	t     *testing.T
	flags []string
	asked *sync.Map // the funds.Spend that a validator last saw for each payout ID
}

func newHotWallet(t *testing.T, books string) *hotWallet {
	dir := must.Get(os.MkdirTemp(scratch, "books"))
	asked := new(sync.Map)
	c := frostfedtest.NewCluster(t, 2, frostfedtest.WithDir(dir),
		frostfedtest.WithConfig(func(_ string, cfg *frostfed.Config) { cfg.Allow = []string{"batch"} }),
		frostfedtest.WithFunds(func(_ string, cfg *funds.Config) {
			cfg.Validator = func(_ context.Context, spend funds.Spend) error {
				asked.Store(spend.Reference, spend)
				return nil
			}
		}),
		frostfedtest.WithServer(func(_ string, cfg *server.Config) { cfg.Socket, cfg.Listen = true, "127.0.0.1:0" }))

	dir = filepath.Join(dir, "member1")
	admin := must.Get(client.New(client.Target{Address: filepath.Join(dir, client.SocketName)}))
	token := rpctest.Call(t, admin.CreateToken, &pb.CreateTokenRequest{
		Name:        "backend",
		AccessLevel: pb.AccessLevel_ACCESS_LEVEL_PROPOSE,
		Ttl:         durationpb.New(time.Hour),
	})
	tokenFile := filepath.Join(t.TempDir(), "token")
	must.Do(t, os.WriteFile(tokenFile, []byte(token.Secret), 0o600))

	api, _ := c.Server("member1").URLs()
	flags := []string{
		"../../examples/hotwallet/backend.py", "--db", books, "--api", strings.TrimPrefix(api, "https://"),
		"--cert", filepath.Join(dir, "api.crt"), "--token-file", tokenFile,
	}
	return &hotWallet{Cluster: c, t: t, flags: flags, asked: asked}
}

func (w *hotWallet) address(label string) string {
	return must.Get(funds.WalletOf(w.Member("member1")).Address(w.t.Context(), label))
}

// want runs a command, whose output must match pattern. The output of a failed command starts with "failed: ".
func (w *hotWallet) want(command, input, pattern string) {
	w.t.Helper()
	cmd := exec.CommandContext(w.t.Context(), "python3", append(w.flags, strings.Fields(command)...)...)
	cmd.Stdin = strings.NewReader(input)
	output, err := cmd.CombinedOutput()
	if err != nil {
		output = append([]byte("failed: "), output...)
	}
	if !regexp.MustCompile(pattern).Match(output) {
		w.t.Errorf("%s printed\n%s\nwant %s", command, output, pattern)
	}
}

// wantVerdict asks the validator about oldOrder, as this federation would.
func (w *hotWallet) wantVerdict(pattern string) {
	w.t.Helper()
	w.wantVerdictOn("w1", false, pattern)
}

// wantVerdictOn asks the validator about an order with the same payee and amount as oldOrder.
func (w *hotWallet) wantVerdictOn(id string, batch bool, pattern string) {
	w.t.Helper()
	request := map[string]any{
		"kind":         "spend",
		"spend":        "payout",
		"federationId": must.Get(w.Member("member1").Status(w.t.Context())).Federation,
		"reference":    id,
		"outputs":      []any{map[string]any{"address": oldPayee, "amountSat": 250_000}},
	}
	if batch {
		request["batch"] = true // Members leave it out otherwise.
	}
	w.want("validate", string(must.Get(json.Marshal(request))), pattern)
}

// awaitAccepted waits until the members accept a payout, and checks whether it was proposed with the batch flag.
func (w *hotWallet) awaitAccepted(id string, wantBatch bool) {
	w.t.Helper()
	kit.Eventually(w.t, "the members accept "+id, func(ctx context.Context) error {
		_, err := funds.WalletOf(w.Member("member1")).Payout(ctx, id)
		return err
	})
	spend, _ := w.asked.Load(id)
	if got := spend.(funds.Spend).Batch; got != wantBatch {
		w.t.Errorf("%s has Batch %t, want %t", id, got, wantBatch)
	}
}

// loadOldBooks creates the books from oldBooks, with the given outpoints instead of those customers' recorded ones.
func loadOldBooks(t *testing.T, books string, outpoints map[string]wire.OutPoint) {
	dump := string(readFile(t, oldBooks))
	for customer, outpoint := range outpoints {
		row := regexp.MustCompile(`'[0-9a-f]{64}:\d+','` + customer + `'`)
		dump = row.ReplaceAllLiteralString(dump, fmt.Sprintf("'%v','%s'", outpoint, customer))
	}
	runSQL(t, books, dump)
}

func runSQL(t *testing.T, books, script string) {
	t.Helper()
	const run = "import sqlite3, sys; sqlite3.connect(sys.argv[1]).executescript(sys.argv[2])"
	output, err := exec.CommandContext(t.Context(), "python3", "-c", run, books, script).CombinedOutput()
	if err != nil {
		t.Fatalf("change the books: %v\n%s", err, output)
	}
}

func TestOldBooksAreUpgradedWithoutLosingOrRepeatingACredit(t *testing.T) {
	level.Need(t, level.CI)
	t.Parallel()
	books := filepath.Join(t.TempDir(), "books.db")
	w := newHotWallet(t, books)

	// This federation repeats the history that the books record.
	outpoints := map[string]wire.OutPoint{"ann": w.Send(w.address("ann"), 1_000_000)}
	w.Mine(6)
	w.Pay(funds.PayoutOrder{PayoutID: "w1", Payees: []funds.Payee{{Address: oldPayee, Amount: 250_000}}})
	reward := must.Get(w.Regtest().MineTxs(must.Get(bitcoin.ParseAddress(bitcoin.Regtest, w.address("miner")))))
	coinbase := must.Get(w.Regtest().Block(t.Context(), reward)).Transactions[0]
	outpoints["miner"] = wire.OutPoint{Hash: coinbase.TxHash()}
	outpoints["ben"] = w.Send(w.address("ben"), 500_000)
	removed := w.Mine(6)[0]
	loadOldBooks(t, books, outpoints)

	// While the back end is down, a reorg removes ben's deposit, and cat makes one.
	must.Do(t, w.Regtest().Invalidate(removed))
	cat := must.Get(bitcoin.ParseAddress(bitcoin.Regtest, w.address("cat")))
	must.Get(w.Regtest().MineTxs(cat))
	for range 6 {
		must.Get(w.Regtest().MineTxs(payeeScript("rival")))
	}
	w.Sync()

	// Meeting another federation first must not tie the books to it.
	newHotWallet(t, books).want("credit", "", `^failed: the books' federation is unknown`)
	w.wantVerdict(`"retry_later": true`)

	const balances = `^"ann" 750000\n%s"miner" 5000000000\n$`
	w.want("credit", "", fmt.Sprintf(balances, ""))
	w.want(oldOrder, "", `OUTCOME_ACCEPTED`)
	w.wantVerdict(`"allow": true`)

	for range 100 {
		must.Get(w.Regtest().MineTxs(payeeScript("rival")))
	}
	w.Sync()
	w.want("credit", "", fmt.Sprintf(balances, `"cat" \d+\n`))
}

func TestBooksMoveToANewFederationWithoutPayingAgain(t *testing.T) {
	level.Need(t, level.CI)
	t.Parallel()
	books := filepath.Join(t.TempDir(), "books.db")
	loadOldBooks(t, books, nil)

	// The first move is from books that don't name their federation, and the second from books that do.
	for i := range 2 {
		w := newHotWallet(t, books)
		w.Fund(2_000_000) // stands for the rescued funds
		w.Send(w.address("dan"), 100_000)
		w.Mine(6)
		for _, command := range []string{"credit", "address ann", "reconcile", oldOrder} {
			w.want(command, "", `^failed: .*Move to a new federation`)
		}

		balances := fmt.Sprintf(`^"ann" %d\n"ben" 500000\n"dan" %d\n`, 750_000-i*50_000, (i+1)*100_000)
		w.want("move", "", balances)
		w.want(oldOrder, "", `^failed: an earlier federation had that withdrawal`)
		w.wantVerdict(`"allow": false, "reason": ".* another federation"`)

		// Other operators may get a withdrawal accepted before these books have heard of it.
		id := fmt.Sprint("new", i)
		w.Pay(funds.PayoutOrder{PayoutID: id, Payees: []funds.Payee{{Address: oldPayee, Amount: 50_000}}})
		w.want("withdraw "+id+" "+oldPayee+" 50001 --customer ann", "", `^failed: refused: .* different payees`)
		w.want("withdraw "+id+" "+oldPayee+" 50000 --customer ann", "", `^OUTCOME_ACCEPTED`)
		w.want("reconcile", "", `(?s)^customers .*not paid yet +0\n.*difference +0\n$`)
	}
}

func TestBooksFollowTheBatchFlagUntilAWithdrawalIsAccepted(t *testing.T) {
	level.Need(t, level.CI)
	t.Parallel()
	books := filepath.Join(t.TempDir(), "books.db")
	w := newHotWallet(t, books)
	const approved, refused = `"allow": true`, `"allow": false, "reason": ".*batch`

	// 0.3.0 debited oldOrder, which the members haven't accepted yet.
	loadOldBooks(t, books, map[string]wire.OutPoint{"ann": w.Send(w.address("ann"), 1_000_000)})
	runSQL(t, books, "DELETE FROM deposits WHERE customer != 'ann'")
	w.Mine(6)
	w.want("credit", "", `^"ann" 750000\n$`)
	w.wantVerdictOn("w1", false, approved)
	w.wantVerdictOn("w1", true, refused)

	// The validator can't convert books that name their federation but have no flags.
	runSQL(t, books, "ALTER TABLE withdrawals DROP COLUMN batch")
	w.wantVerdictOn("w1", false, approved)
	w.wantVerdictOn("w1", true, refused)

	// Operators who disagreed about the flag settle it by repeating the order with the same arguments.
	w.want(oldOrder+" --batch", "", `OUTCOME_`)
	w.awaitAccepted("w1", true)
	w.wantVerdictOn("w1", false, refused)

	const newOrder = "withdraw w2 " + oldPayee + " 250000 --customer ann"
	w.want(newOrder+" --batch", "", `OUTCOME_`)
	w.awaitAccepted("w2", true)
	w.want(newOrder, "", `OUTCOME_ACCEPTED`)
	w.wantVerdictOn("w2", true, approved)
	w.wantVerdictOn("w2", false, refused)
	w.want("credit", "", `^"ann" 500000\n$`)

	w.want("withdraw cold1 "+oldPayee+" 250000 --cold --batch", "", `^failed: (?s).*can't be batched`)
}
