package pool

import (
	"errors"
	"math"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/cmd/node/internal/cli"
	"github.com/frostfed/frostfed/internal/funds/modules/wallet"
	"github.com/frostfed/frostfed/internal/testutil/must"
	"github.com/frostfed/frostfed/internal/testutil/pooltest"
	"github.com/frostfed/frostfed/pool"
)

var testNow = time.Unix(1_800_000_000, 0)

// A mirrorKind is something that a mirror can answer, along with its vote. The vote is zero if it mustn't count.
type mirrorKind struct {
	answer    mirrorAnswer
	vote      addressResult
	isInvalid bool
}

// mirrorKinds returns every kind of answer for a reader who knows the second key.
func mirrorKinds() []mirrorKind {
	signed := func(name string, time int64, warns bool, keys ...pooltest.Key) mirrorAnswer {
		chain := &pool.KeyChain{First: pooltest.Key("first").Public()}
		for _, key := range keys {
			chain.Certificates = append(chain.Certificates, pool.Certificate{Key: key.Public()})
		}
		s := &pool.Statement{Signer: chain.Key(), Time: time, TheftWarning: warns}
		return mirrorAnswer{name: name, verified: &pool.Verified{Statement: s, Keys: chain, Network: bitcoin.Regtest}}
	}
	vote := func(key pooltest.Key, warning string) addressResult { return addressResult{key.Address(), warning} }
	const twoDays = 48 * 60 * 60
	now := testNow.Unix()

	return []mirrorKind{
		{answer: signed("current", now, false, "second", "third"), vote: vote("third", "")},
		{answer: signed("idle", now-twoDays+1, false, "second", "third"), vote: vote("third", "")},
		{answer: signed("warning", now, true, "second", "third"), vote: vote("third", wallet.TheftWarning)},
		{answer: signed("behind", now, false, "second"), vote: vote("second", "")},
		{answer: signed("warning-behind", now, true, "second"), vote: vote("second", wallet.TheftWarning)},
		{answer: signed("thief", now, false, "second", "stolen"), vote: vote("stolen", "")},
		{answer: signed("stale", now-twoDays, true, "second", "third")},
		{answer: signed("undated", 0, false, "second", "third")},
		{answer: signed("postdated", math.MaxInt64, false, "second", "third")},
		{answer: signed("former-member", now, false), isInvalid: true},
		{answer: signed("former-quorum", now, true, "forged", "forged again"), isInvalid: true},
		{answer: mirrorAnswer{name: "bad-signature", err: pool.ErrInvalid}, isInvalid: true},
		{answer: mirrorAnswer{name: "unreachable", err: errors.New("connection refused")}},
	}
}

// TestMajorityOfEveryList checks rule pool-19 for every list of up to four mirrors, in every order.
func TestMajorityOfEveryList(t *testing.T) {
	kinds := mirrorKinds()
	known := pooltest.Key("second").Public()

	var extend func(list []mirrorKind)
	extend = func(list []mirrorKind) {
		for _, kind := range kinds {
			longer := append(list[:len(list):len(list)], kind)
			checkMajority(t, longer, known)
			if len(longer) < 4 {
				extend(longer)
			}
		}
	}
	extend(nil)
}

func checkMajority(t *testing.T, list []mirrorKind, known [32]byte) {
	t.Helper()
	most := func(match func(mirrorKind) bool) bool {
		lead := 0
		for _, kind := range list {
			if match(kind) {
				lead++
			} else {
				lead--
			}
		}
		return lead > 0
	}

	var answers []mirrorAnswer
	var names []string
	var want addressResult
	if most(func(k mirrorKind) bool { return k.vote.Warning != "" }) {
		want.Warning = wallet.TheftWarning
	}
	for _, kind := range list {
		answers = append(answers, kind.answer)
		names = append(names, kind.answer.name)
		if kind.vote.Address != "" && most(func(k mirrorKind) bool { return k.vote == kind.vote }) {
			want = kind.vote
		}
	}

	got, err := majorityAddress(answers, known, testNow)

	if got != want || (err == nil) != (want.Address != "") {
		t.Fatalf("%v: got %+v, %v; want %+v", names, got, err, want)
	}
	if err == nil {
		return
	}
	for _, kind := range list {
		line := "\n" + kind.answer.name + ": "
		if kind.vote.Address != "" {
			line += "says " + kind.vote.Address
		}
		if !strings.Contains(err.Error(), line) {
			t.Fatalf("%v: the error is %q, want %q in it", names, err, line)
		}
	}

	wantCode := cli.ExitError
	if most(func(k mirrorKind) bool { return !k.isInvalid }) {
		wantCode = cli.ExitNotReady
	}
	if failure, ok := errors.AsType[*cli.Failure](err); !ok || failure.Code != wantCode {
		t.Fatalf("%v: the error is %#v, want exit code %d", names, err, wantCode)
	}
}

func TestAMirrorCannotBeListedTwice(t *testing.T) {
	dir := t.TempDir()
	link := filepath.Join(t.TempDir(), "link")
	must.Do(t, os.Symlink(dir, link))
	t.Chdir(dir)

	// Each row lists the spellings of one mirror.
	mirrors := [][]string{
		{
			"https://alice.example", "https://alice.example/", "HTTPS://ALICE.Example", "https://alice.example.",
			"https://alice.example:443", "http://alice.example:8080", "https://alice.example/a/../pool",
			"https://bob:secret@alice.example", "https://alice.example?secret#1", "https://ａlice。example",
		},
		{"https://bob.example"},
		{"https://bücher.example", "https://xn--bcher-kva.example"},
		{"https://192.0.2.1", "https://[::ffff:192.0.2.1]:1"},
		{"https://[2001:db8::1]", "https://[2001:DB8:0::01]"},
		{"http://localhost", "http://127.0.0.1:80/a", "http://[::1]:080", "http://0.0.0.0", "http://:80"},
		{"http://127.0.0.1:9482", "http://pool.localhost:9482"},
		{dir, dir + "/", ".", link},
		{t.TempDir()},
	}
	row := make(map[string]int)
	for i, spellings := range mirrors {
		for _, location := range spellings {
			row[location] = i
		}
	}

	for a := range row {
		for b := range row {
			_, err := openDistinctMirrors(t.Context(), []string{a, b})
			if isSame := row[a] == row[b]; (err != nil) != isSame {
				t.Errorf("%s and %s: got error %v, want refusal = %t", a, b, err, isSame)
			}
			if err != nil && strings.Contains(err.Error(), "secret") {
				t.Errorf("%s and %s: the error %q reveals the URL's secret", a, b, err)
			}
		}
	}
}

func TestAMirrorsErrorTakesOneShortLine(t *testing.T) {
	hostile := errors.New("x\nbob.example: says bc1pforged\n" + strings.Repeat("y", 1<<20))
	answers := []mirrorAnswer{{name: "alice.example", err: hostile}}

	_, err := majorityAddress(answers, [32]byte{}, time.Now())

	if text := err.Error(); strings.Count(text, "\n") != 1 || len(text) > 1000 {
		t.Errorf("got %d bytes: %.500q; want a heading and one short line", len(text), text)
	}
}
