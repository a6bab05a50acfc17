//nolint:forbidigo // time.Sleep only moves the clock of synctest
package sharelog

import (
	"bytes"
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/btcsuite/btcd/chainhash/v2"
	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/bitcoin/chain"
	"github.com/frostfed/frostfed/internal/member/poolnode"
	"github.com/frostfed/frostfed/pool"
)

const recordedMiner = "bcrt1qz3gua0up8hwez6jgc9wqnjkrnke7faj4u3z3h6"

func must[T any](value T, err error) T {
	check(err)
	return value
}

func check(err error) {
	if err != nil {
		panic(err)
	}
}

func recordedBlock(height int) *wire.MsgBlock {
	b, text := new(wire.MsgBlock), must(os.ReadFile(fmt.Sprintf("testdata/block-%d.hex", height)))
	check(b.Deserialize(hex.NewDecoder(bytes.NewReader(text))))
	return b
}

// A rig is a counter with a log of its own. Its node takes each hash but zero for a block.
type rig struct {
	*Counter
	tb testing.TB
}

func newRig(tb testing.TB, window float64) *rig {
	tb.Helper()
	block := recordedBlock(21)
	r := &rig{tb: tb, Counter: must(Open(Config{
		Logs: tb.TempDir(), Folder: tb.TempDir(), Window: window, Network: bitcoin.Regtest,
		Log: slog.New(slog.DiscardHandler),
		Block: func(_ context.Context, hash chainhash.Hash) (*wire.MsgBlock, error) {
			if hash == (chainhash.Hash{}) {
				return nil, chain.ErrNotFound
			}
			return block, nil
		},
	}))}
	tb.Cleanup(func() { _ = r.Close() })
	return r
}

func (r *rig) restart() {
	check(r.Close())
	r.Counter = must(Open(r.cfg))
}

func (r *rig) path(job int) string {
	return filepath.Join(r.cfg.Logs, fmt.Sprintf("%08x/%x.sharelog", job/20, job))
}

func (r *rig) write(job int, text string) {
	check(os.MkdirAll(filepath.Dir(r.path(job)), 0o700))
	file := must(os.OpenFile(r.path(job), os.O_APPEND|os.O_CREATE|os.O_WRONLY, 0o600))
	must(file.WriteString(text))
	check(file.Close())
}

func (r *rig) wantWeights(block chainhash.Hash, want map[string]uint64) poolnode.Answer {
	r.tb.Helper()
	got := must(poolnode.Parse(must(r.answer(r.tb.Context(), block))))
	if !maps.Equal(got.Weights, want) {
		r.tb.Fatalf("weights of %v = %v, want %v", block, got.Weights, want)
	}
	return got
}

func (r *rig) wantError(block chainhash.Hash, want string) {
	r.tb.Helper()
	if got, err := r.answer(r.tb.Context(), block); err == nil || !strings.Contains(err.Error(), want) {
		r.tb.Fatalf("answer = %s, %v; want an error with %q", got, err, want)
	}
}

func (r *rig) get(path string) string {
	w := httptest.NewRecorder()
	r.Handler().ServeHTTP(w, httptest.NewRequestWithContext(r.tb.Context(), http.MethodGet, path, nil))
	return w.Body.String()
}

func hashOf(n int) chainhash.Hash { return chainhash.HashH(bigEndian(uint64(n))) }

func minerOf(n int) string {
	hash := hashOf(n)
	return must(bitcoin.EncodeAddress(bitcoin.Regtest, append([]byte{0, 20}, hash[:20]...)))
}

// line returns share number n as ckpool logs it. Its time is n milliseconds after the start of synctest's clock.
func line(n int, login string, difficulty float64, isAccepted bool) string {
	return fmt.Sprintf(`{"workinfoid": 7724291127561420802, "clientid": 4, "enonce1": "df31326b", `+
		`"nonce2": "0000000000000000", "nonce": "86ff0100", "ntime": "6b3231fd", "diff": %v, "sdiff": 0.000803670783, `+
		`"hash": "%v", "result": %t, "errn": 0, "createdate": "%d,%d", "createby": "code", `+
		`"createcode": "parse_submit", "createinet": "127.0.0.1:27333", "workername": %q, "username": %[6]q, `+
		`"address": "127.0.0.1", "agent": "cpuminer/2.5.1"}`+"\n",
		difficulty, hashOf(n), isAccepted, 946684800+n/1000, n%1000*1_000_000, login)
}

func plain(n int) string { return line(n, recordedMiner, 1, true) }

func plainWeights(shares uint64) map[string]uint64 {
	return map[string]uint64{recordedMiner: shares * finestScale}
}

func TestRecordingGivesTheRecordedWeightsAndThePage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		time.Sleep(time.Until(time.Unix(1_800_000_000, 0)))
		r := newRig(t, 0.1)
		check(os.CopyFS(r.cfg.Logs, os.DirFS("testdata/sharelog")))
		wantOnPage := []string{"cannot be paid", "nerdminer", "&lt;script&gt;"}
		for _, height := range []int{124, 21, 126} {
			block := recordedBlock(height)
			r.cfg.Block = func(context.Context, chainhash.Hash) (*wire.MsgBlock, error) { return block, nil }
			want := must(poolnode.Parse(must(os.ReadFile(fmt.Sprintf("testdata/answer-%d.json", height)))))
			sums := make(map[string]uint64)
			for login, work := range want.Weights {
				sums[r.addressOf(login)] += work
			}
			got := r.wantWeights(block.BlockHash(), sums)
			reward := pool.Reward{Network: bitcoin.Regtest, Outputs: block.Transactions[0].TxOut}
			table := must(reward.Credit(got.Shares))
			credit := table.Find(pool.ParseAccount(bitcoin.Regtest, recordedMiner)).Amount
			wantOnPage = append(wantOnPage, fmt.Sprint("Block ", height), fmt.Sprintf("%.8f BTC", float64(credit)/1e8))
		}
		r.write(0, strings.Replace(line(0, "<script>", 0.001, true), "946684800", "1799999000", 1))
		check(r.poll(t.Context()))
		r.restart()
		page := r.get("/?login=" + recordedMiner + "_rig2")
		for _, want := range wantOnPage {
			if !strings.Contains(page, want) {
				t.Errorf("the page lacks %q:\n%s", want, page)
			}
		}
		for _, path := range []string{"/", "/?login=<script>", "/00000015/6b3231db00000001.sharelog"} {
			if got := r.get(path); strings.Contains(got, "127.0.0.1") || strings.Contains(got, "<script>") {
				t.Errorf("%s shows an IP address or a script:\n%s", path, got)
			}
		}
	})
}

// The jobs overlap, some shares are rejected, and the counter polls and restarts in between.
func TestSumsEqualACountFromScratch(t *testing.T) {
	const window, batch = 700, pageSize / 3
	r, random := newRig(t, window), rand.New(rand.NewPCG(1, 2))
	var logins []string
	var work []uint64
	for job := range 4 {
		var texts [2]strings.Builder
		for range batch {
			login, difficulty := minerOf(random.IntN(9)), random.Uint64N(6)
			texts[random.IntN(2)].WriteString(line(len(work), login, float64(max(1, difficulty)), difficulty > 0))
			logins, work = append(logins, login), append(work, difficulty*finestScale)
		}
		r.write(job, texts[0].String())
		r.write(job+1, texts[1].String())
		for _, n := range []int{len(work) - 1, 20 + job, random.IntN(len(work)), random.IntN(len(work))} {
			want := make(map[string]uint64)
			for i, left := n, uint64(window*finestScale); i >= 0; i-- {
				if part := min(left, work[i]); part > 0 {
					want[logins[i]] += part
					left -= part
				}
			}
			r.wantWeights(hashOf(n), want)
		}
		if job%2 == 1 {
			r.restart()
		}
	}
}

func TestWindowOfMainnetDoesNotOverflow(t *testing.T) {
	r := newRig(t, 1e15)
	r.write(0, line(0, recordedMiner, 1e300, true)+line(1, "b", 1e14, true))
	r.wantWeights(hashOf(1), map[string]uint64{recordedMiner: 9e17, "": 1e17})
}

// An answer is stored for good, so one that is too large for the members would never be credited.
func TestMinerCannotInflateAnAnswer(t *testing.T) {
	r, padding := newRig(t, 99), strings.Repeat("<", 80)
	r.write(0, plain(0)+line(1, recordedMiner+padding, 2, true)+line(2, padding, 1, true)+line(3, "a", 1, true)+
		line(4, minerOf(0), 1, true))
	r.wantWeights(hashOf(4), map[string]uint64{recordedMiner: 3e6, "": 2e6, minerOf(0): 1e6})
	if got := r.byAddress(&r.window, 1); !maps.Equal(got, plainWeights(3)) {
		t.Errorf("byAddress = %v, want only the largest sum", got)
	}
}

func TestShareWithoutWorkDoesNotStopTheCount(t *testing.T) {
	r := newRig(t, 9)
	r.write(0, line(0, "a", 0, true)+plain(1))
	r.wantWeights(hashOf(1), plainWeights(1))
}

func TestTornLineIsReportedAfterTheClockWentBack(t *testing.T) {
	r := newRig(t, 9)
	r.write(0, plain(0)[:99])
	check(os.Chtimes(r.path(0), time.Time{}, time.Now().Add(time.Hour)))
	r.wantError(hashOf(0), "is truncated")
}

func TestCopiedFileDoesNotCountTwice(t *testing.T) {
	r := newRig(t, 9)
	r.write(0, plain(0)+plain(1))
	r.write(1, plain(0))
	r.wantError(hashOf(1), "repeats")
	check(os.Remove(r.path(1)))
	r.wantWeights(hashOf(1), plainWeights(2))
}

func TestDamagedLogGivesAReasonAndNoWeights(t *testing.T) {
	intact := plain(0) + plain(1)
	for reason, content := range map[string]string{
		"was truncated":  plain(0),
		"was rewritten":  plain(0) + line(1, recordedMiner, 9, true),
		"was deleted":    "",
		"is truncated":   intact + plain(2)[:99],
		"is not a share": intact + "127.0.0.1\n",
		"has gained":     intact + plain(2),
	} {
		t.Run(reason, func(t *testing.T) {
			r := newRig(t, 10)
			r.write(0, intact)
			r.write(1, plain(99_000))
			r.wantWeights(hashOf(1), plainWeights(2))
			check(os.Remove(r.path(0)))
			if content != "" {
				r.write(0, content)
				check(os.Chtimes(r.path(0), time.Time{}, time.Now().Add(-maxDelay)))
			}
			r.wantError(hashOf(99_000), reason)
			r.restart()
			r.wantError(hashOf(99_000), reason)
			r.wantWeights(hashOf(1), plainWeights(2))

			server := httptest.NewServer(r.Handler())
			defer server.Close()
			probed := fmt.Sprint(must(poolnode.HTTP(server.URL + "/weights/{block}")).Probe(t.Context()))
			for _, got := range []string{probed, r.get("/")} {
				if !strings.Contains(got, "0.sharelog "+reason) || strings.Contains(got, "127.0.0.1") {
					t.Errorf("a member or a miner sees %q, want the file and the reason, and nothing of the log", got)
				}
			}
			check(os.WriteFile(r.path(0), []byte(intact), 0o600))
			r.wantWeights(hashOf(99_000), plainWeights(3))
		})
	}
}

func TestEarlierSharesAreAwaited(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, 10)
		r.write(1, line(2, recordedMiner, 1, false)) // a stale share that is a block
		r.wantError(hashOf(2), errUnknown.Error())
		r.write(0, plain(0)+plain(1)[:99])
		check(os.Chtimes(r.path(0), time.Time{}, time.Now())) // The file system has the real clock.
		time.Sleep(2 * settleTime)
		r.wantError(hashOf(2), errUnknown.Error())
		r.write(0, plain(1)[99:])
		r.wantWeights(hashOf(2), plainWeights(2))
		r.write(2, plain(999_000))
		r.wantError(hashOf(1), "from the future")
	})
}

func TestAnswersOutliveTheLogTheWindowAndTheJournal(t *testing.T) {
	r := newRig(t, 2)
	r.write(0, plain(0))
	r.write(1, plain(1)+plain(2)+plain(3))
	r.wantWeights(hashOf(1), plainWeights(2))
	check(os.Remove(r.path(0))) // It has left the window.
	r.wantWeights(hashOf(2), plainWeights(2))
	if _, err := Open(r.cfg); err == nil {
		t.Fatal("a second counter has opened the folder")
	}
	check(r.Close())
	path := filepath.Join(r.cfg.Folder, journalName)
	check(os.WriteFile(path, make([]byte, 4*recordSize), 0o600))
	if _, err := Open(r.cfg); err == nil {
		t.Fatal("a damaged journal was accepted")
	}
	check(os.Remove(path))
	r.cfg.Window = 9
	r.Counter = must(Open(r.cfg))
	r.wantWeights(hashOf(1), plainWeights(2))
	r.wantWeights(hashOf(3), plainWeights(3))
}

func TestOnlyABlockGetsAnAnswer(t *testing.T) {
	r := newRig(t, 2)
	r.write(0, plain(0))
	for fromNode, want := range map[error]error{chain.ErrNotFound: errUnknown, errors.New("down"): errNode} {
		r.cfg.Block = func(context.Context, chainhash.Hash) (*wire.MsgBlock, error) { return nil, fromNode }
		r.wantError(hashOf(0), want.Error())
	}
}

func FuzzParseShare(f *testing.F) {
	f.Add([]byte(plain(0)))
	f.Add([]byte(line(0, "a", -1, true)))
	f.Fuzz(func(t *testing.T, data []byte) {
		if s, ok := parseShare(data); ok && (s.difficulty < 0 || s.difficulty > 0 && s.hashText == "") {
			t.Errorf("parseShare = %+v, want no negative work and no work without a hash", s)
		}
	})
}
