package bitcoin

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/frostfed/frostfed/internal/testutil/must"
)

// withPayees replaces <a> and <b> in a file with two addresses.
func withPayees(t *testing.T, file string) []byte {
	return []byte(strings.NewReplacer("<a>", testAddress(t, 0), "<b>", testAddress(t, 4)).Replace(file))
}

func problemsOf(t *testing.T, file []byte) []ListProblem {
	t.Helper()
	list, err := ParseList(Regtest, "f", file)
	var bad *ListError
	if !errors.As(err, &bad) {
		t.Fatalf("ParseList(%q) = a list of %v, %v; want a ListError", file, list.Total(), err)
	}
	if !strings.HasSuffix(err.Error(), ": "+bad.Hint()) {
		t.Errorf("error %q does not end in its hint %q", err, bad.Hint())
	}
	return bad.Problems
}

func TestOtherWalletFormatsParseToSameList(t *testing.T) {
	for id, files := range map[string][]string{
		"": {
			"<a>, 0.00001500\n<b>, 2.00000000\n",
			"<a>,0.00001500\r\n\r\n<b>,2.00000000",
			"address,mBTC\n<a>, 0.015\n<b>, 2000\n",
			"Address, bits\n<a>, 15\n<b>, 2000000.00\n",
			"address,sat\n<a>, 1500\n<b>, 200000000\n",
			`{"<a>": 0.000015, "<b>": 2.0}`,
			`{"<a>": 1.5e-05, "<b>": "2.00000000"}`,
			`[["<a>", 0.000015], ["<b>", "2.0"]]`,
		},
		"week 47": {
			"id,week 47\n<a>, 0.00001500\n<b>, 2.00000000\n",
			`{"<a>": 0.000015, "id": "week 47", "<b>": 2.0}`,
		},
	} {
		want, err := NewPayoutList(Regtest, id,
			[]Payee{{Script: testScript(0), Amount: 1500}, {Script: testScript(4), Amount: 200_000_000}})
		if err != nil {
			t.Fatal(err)
		}
		for _, file := range files {
			if got, err := ParseList(Regtest, "f", withPayees(t, file)); err != nil || got.Hash() != want.Hash() {
				t.Errorf("ParseList(%q) = %+v, %v; want %+v", file, got, err, want)
			}
		}
	}
}

func TestUnitIsNeverGuessed(t *testing.T) {
	for file, fix := range map[string]string{
		"<a>, 1000\n<b>, 2000\n":        `"address,sats"`,
		"<a>, 1.5\n<b>, 0.25\n":         "mBTC by default",
		"<a>, 0.00001500\n<b>, 1.50000": `"address,btc"`,
		"<a>, 1.500000\n<b>, 0.3333333": "mBTC by default", // %f prints 6 decimals in any unit
		`{"<a>": 1000, "<b>": 2000}`:    `"address,sats"`,
		`{"<a>": 0.5, "<b>": "2"}`:      "like 2.0",
		`[["<a>", 1000]]`:               `"address,sats"`,
	} {
		got := problemsOf(t, withPayees(t, file))
		if len(got) != 1 || !errors.Is(got[0].Err, ErrAmount) || !strings.Contains(got[0].Fix, fix) {
			t.Errorf("problems of %q = %v, want one ErrAmount whose fix has %q", file, got, fix)
		}
	}
}

func TestLabelCannotSwallowAmountOrPayee(t *testing.T) {
	for _, file := range []string{
		"address,sats,label\n<a>,600,000,\n<b>,1000,\n",
		"address,btc,label,\n<a>,1,5,alice\n<b>,2,bob,\n",
		"address,btc,label,\n<a>,1,5,,\n<b>,2,bob,\n",
		"address,sats,label\n<a>,1000,\"alice\n<b>,2000,bob\"\n",
	} {
		if got := problemsOf(t, withPayees(t, file)); len(got) != 1 || got[0].Line != 2 ||
			!errors.Is(got[0].Err, ErrFormat) {
			t.Errorf("problems of %q = %v, want one ErrFormat in line 2", file, got)
		}
	}
}

func TestOnlyALabelThatCouldContinueTheAmountIsRefused(t *testing.T) {
	tests := []struct {
		unit, row string
		want      Sat // 0 if the row is refused
	}{
		{"sats", "600,000", 0},
		{"sats", "600, 250", 0},
		{"sats", "600,000.00", 0},
		{"sats", "600,000 sats", 0},
		{"sats", "1500,000", 0},
		{"btc", "1,5", 0},
		{"btc", "1,5 BTC", 0},
		{"btc", "1,5E-05", 0},
		{"mbtc", "1,250.5", 0},
		{"mbtc", "1.250,50", 0},
		{"bits", "600,25", 0},
		{"sats", "600,42", 600},
		{"sats", "600,1042", 600},
		{"sats", "250000,101", 250_000},
		{"sats", "600,#000", 600},
		{"sats", "600,100 chairs", 600},
		{"btc", "0.125,1042", 12_500_000},
		{"btc", "1,2027-01-05", 100_000_000},
		{"btc", "1,123456789", 100_000_000},
		{"btc", "1,btc", 100_000_000},
		{"bits", "600,1042", 60_000},
	}

	for _, test := range tests {
		list, err := ParseList(Regtest, "f", withPayees(t, "address,"+test.unit+",label\n<a>,"+test.row))
		if list.Total() != test.want || errors.Is(err, ErrFormat) != (test.want == 0) {
			t.Errorf("%q in %s pays %d (error: %v), want %d", test.row, test.unit, list.Total(), err, test.want)
		}
	}
}

func TestListCannotHideARow(t *testing.T) {
	for _, file := range []string{
		"address,sats,label\n<a>,1000,rent\r<b>\n",
		"{\n\"<a>\": 0.1,\r\"<b>\": 0.2}",
	} {
		got := problemsOf(t, withPayees(t, file))
		if len(got) != 1 || got[0].Line != 2 || !strings.Contains(got[0].Err.Error(), "U+000D") {
			t.Errorf("problems of %q = %v, want the carriage return in line 2", file, got)
		}
	}
}

func TestAllProblemsOfAListAreReported(t *testing.T) {
	type problem struct {
		line int
		err  error
	}
	for file, want := range map[string][]problem{
		"address,sats\nx,1.5\n<a>,100\n<b>\n<b>,1\"\n<a>,1000\n": {
			{2, ErrAmount}, {2, ErrAddress}, {3, ErrDust}, {4, ErrFormat}, {5, ErrAmount}, {6, ErrDuplicatePayee},
		},
		"<a>, 1\nsp1qq, 2\n<b>, !":                     {{1, ErrAmount}, {2, ErrAddress}, {3, ErrAmount}},
		"address,amount\n<a>,1":                        {{1, ErrFormat}},
		"{\"<a>\": 0.1,\n\"<b>\": 0.1,\n\"<a>\": 0.2}": {{3, ErrDuplicatePayee}},
		"{\"<a>\": 1e3,\n\"<b>\": [[1]],\n\"x\": 0.1}": {{1, ErrAmount}, {2, ErrFormat}, {3, ErrAddress}},
		`{"<a>": 0.30000000000000004}`:                 {{1, ErrAmount}},
		`{"<a>": 1.5e-08, "<b>": -0.1}`:                {{1, ErrAmount}, {1, ErrAmount}},
		`{"<a>": 0.1, "payouts": []}`:                  {{1, ErrFormat}},
		`{"reference": "week 47", "payouts": []}`:      {{1, ErrFormat}},
		`{"payouts": [], "<a>": 0.1}`:                  {{1, ErrFormat}},
		"[[\"<a>\"],\n[\"<b>\", 0.1, 1],\n[1, 0.1]]":   {{1, ErrFormat}, {2, ErrFormat}, {3, ErrFormat}},
		`{"payouts": [{"address": "<a>", "address": "<b>", "sats": 1000},
			{"address": "x", "sats": -1},
			{"sats": 1000}, {`: {{1, ErrFormat}, {2, ErrAmount}, {2, ErrAddress}, {3, ErrFormat}, {3, ErrFormat}},
	} {
		got := problemsOf(t, withPayees(t, file))
		same := len(got) == len(want)
		for i := 0; same && i < len(got); i++ {
			same = got[i].Line == want[i].line && errors.Is(got[i].Err, want[i].err) && got[i].Fix != ""
		}
		if !same {
			t.Errorf("problems of %q = %v, want %v", file, got, want)
		}
	}
}

func TestProblemsOfAListAreBounded(t *testing.T) {
	row := strings.Repeat("\u200b", 160) + ",x\n"
	_, err := ParseList(Regtest, "f", []byte("address,sats\n"+strings.Repeat(row, 2000)))
	want := fmt.Sprintf("stopped reading after %d problems", MaxListProblems)
	if err == nil || len(err.Error()) > 32<<10 || !strings.Contains(err.Error(), want) {
		t.Errorf("2000 bad rows gave %.200v..., want at most 32 KiB with %q", err, want)
	}
}

func TestExactAmountsAreReadInEveryFormat(t *testing.T) {
	parse := func(file string) (PayoutList, error) {
		return ParseList(Regtest, "f", []byte(strings.ReplaceAll(file, "<a>", testAddress(t, 4))))
	}
	want := must.Get(parse("address,sats\n<a>,5000"))
	for _, file := range []string{
		"address,btc\n<a>,5e-05", "address,btc\n<a>,5.000000E-05", "address,btc\n<a>,0.000050000000",
		"address,mbtc\n<a>,5e-2", "address,sats\n<a>,5000.0", `{"<a>": 0.000050000000}`,
		`{"payouts": [{"address": "<a>", "sats": 5000.0}]}`,
	} {
		if got, err := parse(file); err != nil || got.Hash() != want.Hash() {
			t.Errorf("%q: error %v, want a payment of 5000 sat", file, err)
		}
	}
	for _, file := range []string{
		"address,btc\n<a>,5.0001e-05", "address,btc\n<a>,0.000050000001", "address,btc\n<a>,5.e-05",
		"address,sats\n<a>,600.000", "address,bits\n<a>,12.500", // the point may separate thousands
		"<a>,5e-05", "<a>,5.0000e-05", "<a>,0.000050000000", // the unit is unknown
	} {
		if _, err := parse(file); !errors.Is(err, ErrAmount) {
			t.Errorf("%q: error %v, want %v", file, err, ErrAmount)
		}
	}
}
