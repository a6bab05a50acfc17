package compat

import (
	"context"
	"encoding/json"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/frostfed/frostfed"
	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/funds"
	"github.com/frostfed/frostfed/internal/base/release"
	"github.com/frostfed/frostfed/internal/testutil/must"
)

const (
	passphrase   = "only for tests"
	keyName      = "orders"
	openPayoutID = "open at the release"
	payeeAmount  = 700_000 // satoshis

	// The payees of the confirmed payout, the open payout, and the payout that a later release adds.
	firstPayee = "bcrt1qw508d6qejxtdg4y5r3zarvary0c5xw7kygt080"
	openPayee  = "bcrt1qrp33g0q5c5txsp9arysrx4k6zdkfs4nce4xj0gdcccefvpysxf3qzf4jry"
	laterPayee = "bcrt1qqqqqp399et2xygdj5xreqhjjvcmzhxw4aywxecjdzew6hylgvseswlauz7"
)

// facts is the content of facts.json. It only uses plain types, so that it doesn't change along with the library.
type facts struct {
	Federation     string
	Members        []string
	ApplicationKey []byte // the Ed25519 public key of keyName
	Ledger         []row
}

// A row is one ledger entry. Amounts are in satoshis.
type row struct {
	TxID         string
	In, Out, Fee int64
}

// eachRelease runs a subtest for each release's directory.
func eachRelease(t *testing.T, test func(t *testing.T, dir string, want facts)) {
	dirs, err := filepath.Glob("testdata/v*")
	must.Succeed(t, "list the releases", err)
	if current := filepath.Join("testdata", "v"+release.Version); !slices.Contains(dirs, current) {
		t.Fatalf("%s does not exist: record it as the package comment describes", current)
	}
	for _, dir := range dirs {
		t.Run(filepath.Base(dir), func(t *testing.T) {
			var want facts
			must.Succeed(t, "parse the facts", json.Unmarshal(read(t, filepath.Join(dir, "facts.json")), &want))
			test(t, dir, want)
		})
	}
}

// ledger returns a member's ledger, which fits on one page.
func ledger(ctx context.Context, t *testing.T, m *frostfed.Member) (rows []row) {
	t.Helper()
	entries, err := funds.WalletOf(m).History(ctx, 0)
	must.Succeed(t, "read the ledger", err)
	for _, e := range entries {
		rows = append(rows, row{TxID: e.TxID.String(), In: int64(e.In), Out: int64(e.Out), Fee: int64(e.Fee)})
	}
	return rows
}

// wireEncodings returns this tree's encoded messages (see package wireformat), keyed by package and file name. It omits
// setup messages, because founders may be required to run the same release.
func wireEncodings(t *testing.T) map[string]string {
	encodings := make(map[string]string)
	for _, top := range []string{"internal", "p2p", "protocols"} {
		err := fs.WalkDir(os.DirFS("../.."), top, func(path string, _ fs.DirEntry, err error) error {
			if strings.Contains(path, "/testdata/wire") && !strings.Contains(path, "/setupcode/") {
				name := strings.NewReplacer("internal/", "", "/testdata/wire", "", "/", "-").Replace(path)
				encodings[name] = string(read(t, filepath.Join("../..", path)))
			}
			return err
		})
		must.Succeed(t, "read the encodings", err)
	}
	return encodings
}

func order(payoutID, payee string) funds.PayoutOrder {
	payees := []funds.Payee{{Address: payee, Amount: bitcoin.Sat(payeeAmount)}}
	return funds.PayoutOrder{PayoutID: payoutID, Payees: payees}
}

func withTimeout(t *testing.T) context.Context {
	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
	t.Cleanup(cancel)
	return ctx
}

func read(t *testing.T, path string) []byte {
	t.Helper()
	data, err := os.ReadFile(path)
	must.Succeed(t, "read a file", err)
	return data
}
