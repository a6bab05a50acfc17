package commands

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/btcsuite/btcd/chainhash/v2"

	pb "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/cmd/node/internal/cli"
	"github.com/frostfed/frostfed/internal/funds/pool/history"
	"github.com/frostfed/frostfed/internal/funds/pool/poolsite"
	"github.com/frostfed/frostfed/internal/testutil/browser"
	"github.com/frostfed/frostfed/internal/testutil/level"
	"github.com/frostfed/frostfed/internal/testutil/must"
	"github.com/frostfed/frostfed/internal/testutil/pooltest"
	"github.com/frostfed/frostfed/pool"
)

// TestMinersPageAgreesWithTheCLIInEveryState fails for a new value of any of these enums until it's added here.
func TestMinersPageAgreesWithTheCLIInEveryState(t *testing.T) {
	level.Need(t, level.CI)
	t.Parallel()
	ann := pooltest.Miner("ann")
	f := pooltest.New(t)
	owe := func(amount bitcoin.Sat, state pool.State) pool.Entry {
		return f.Add(f.UTXO(map[string]bitcoin.Sat{ann: amount}), state)
	}
	f.Publish(
		owe(11_000, pool.Provisional), owe(22_000, pool.Carry), owe(44_000, pool.Batch), owe(88_000, pool.Undecided))
	miner := &pb.Miner{ProvisionalSat: 11_000, CreditedSat: 22_000, InFlightSat: 44_000, UndecidedSat: 88_000}
	titles := addEveryActivity(t, miner)
	b := browser.New(t)

	eachValue(t, map[pb.NextPayday_State]string{
		pb.NextPayday_STATE_NONE:      "not scheduled",
		pb.NextPayday_STATE_SCHEDULED: "block 200 or later",
		pb.NextPayday_STATE_DUE:       "due now",
		pb.NextPayday_STATE_HELD:      "on hold",
		pb.NextPayday_STATE_OVERDUE:   "overdue",
		pb.NextPayday_STATE_UNKNOWN:   "unknown",
	}, func(state pb.NextPayday_State, summary string) {
		miner.NextPayday = &pb.NextPayday{State: state, Summary: summary, Explanation: "its reason"}
		printed := responses{"GetMiner": miner}.execute(t, "", "pool miner "+ann).stdout

		b.Open(serveMinersPage(t, f, miner) + "&miner=" + ann)
		b.AwaitText("Show older activity")
		b.Click("Show older activity")
		browser.Eval[bool](b, `document.querySelector('.proofs').open = true`)

		// Each pattern picks out of the CLI's output what one element of the page must contain.
		agree := func(element, pattern string, more ...string) {
			match := regexp.MustCompile("(?m)" + pattern).FindStringSubmatch(printed)
			if match == nil {
				t.Fatalf("the CLI prints nothing like %s:\n%s", pattern, printed)
			}
			shown := browser.Eval[string](b, element+`?.innerText.replace(/\s+/g, ' ') ?? ''`)
			for _, phrase := range append(match[1:], more...) {
				if !hasPhrase(shown, phrase) {
					t.Errorf("the CLI prints %q, but the page shows %q, which lacks %q", match[0], shown, phrase)
				}
			}
		}
		agree(`document.querySelector('.payday')`, `^next payday +(.+): (.+)$`)
		agree(`document.querySelector('.owed .warn')`, `^(undecided) +(\S+ BTC)`)
		for i, state := range []string{"provisional", "credited", "in flight"} {
			agree(fmt.Sprintf(`document.querySelectorAll('.sums > div')[%d]`, i), `^(`+state+`) +(\S+ BTC)`)
		}
		for i, item := range miner.Activity {
			row := fmt.Sprintf(`document.querySelectorAll('.payments li')[%d]`, i)
			agree(row, fmt.Sprintf(` (%d) +(\S+) +\w+(?: \((provisional)\))?`, item.Height), titles[i])
		}
	})
}

// addEveryActivity gives a miner each kind of activity, and returns the phrase that the page must show for each.
func addEveryActivity(t *testing.T, miner *pb.Miner) []string {
	var phrases []string
	add := func(kind pb.MinerActivity_Kind, phrase string) *pb.MinerActivity {
		height := int32(900 - len(phrases))
		item := &pb.MinerActivity{
			Kind:   kind,
			Height: height,
			Txid:   strings.Repeat("5e", 32),
			Amount: &pb.MinerActivity_AmountSat{AmountSat: 10 * int64(height)},
		}
		miner.Activity = append(miner.Activity, item)
		phrases = append(phrases, phrase)
		return item
	}

	eachValue(t, map[pb.MinerActivity_Kind]string{
		pb.MinerActivity_KIND_CREDIT:   "Block reward",
		pb.MinerActivity_KIND_COINBASE: "Paid in the coinbase",
		pb.MinerActivity_KIND_PAYDAY:   "Paid, after fees",
		pb.MinerActivity_KIND_FALLBACK: "Fallback payout",
		pb.MinerActivity_KIND_ORPHANED: "Orphaned block",
	}, func(kind pb.MinerActivity_Kind, phrase string) { add(kind, phrase) })
	eachValue(t, map[pb.MinerActivity_Unknown]string{
		pb.MinerActivity_UNKNOWN_UNDECIDED: "haven't divided this reward",
		pb.MinerActivity_UNKNOWN_MISSING:   "doesn't have the record",
	}, func(reason pb.MinerActivity_Unknown, phrase string) {
		add(pb.MinerActivity_KIND_CREDIT, phrase).Amount = &pb.MinerActivity_Unknown_{Unknown: reason}
	})
	add(pb.MinerActivity_KIND_CREDIT, "provisional").Provisional = true
	return phrases
}

// serveMinersPage serves a pool's files with a history that says the same as miner, and returns the page's link.
func serveMinersPage(t *testing.T, f *pooltest.Federation, miner *pb.Miner) string {
	var activity []history.Activity
	for _, item := range miner.Activity {
		a := history.Activity{
			Kind:          history.Kind(cli.EnumText(item.Kind, "KIND_")),
			Height:        bitcoin.Height(item.Height),
			TxID:          *must.Get(chainhash.NewHashFromStr(item.Txid)),
			Amount:        bitcoin.Sat(item.GetAmountSat()),
			IsProvisional: item.Provisional,
		}
		if a.Amount == 0 {
			a.Unknown = history.Unknown(cli.EnumText(item.GetUnknown(), "UNKNOWN_"))
		}
		activity = append(activity, a)
	}
	next := history.NextPayday{
		State:       history.Timing(cli.EnumText(miner.NextPayday.State, "STATE_")),
		Summary:     miner.NextPayday.Summary,
		Explanation: miner.NextPayday.Explanation,
	}
	body := must.Get(json.Marshal(map[string]any{
		"status": "ok", "height": f.Height, "time": time.Now().Unix(), "startHeight": 0, "creditsStartHeight": 0,
		"inFlightSat": "0", "nextPayday": next, "activity": activity,
	}))

	mux := http.NewServeMux()
	mux.Handle("/", poolsite.Handler(f.Dir))
	mux.HandleFunc("/history/", func(w http.ResponseWriter, _ *http.Request) {
		_, _ = w.Write(body) // the page reports a broken connection
	})
	server := httptest.NewServer(mux)
	t.Cleanup(server.Close)
	return poolsite.Link(server.Listener.Addr(), f.ID)
}
