package policy

import (
	"bytes"
	"strings"
	"testing"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/codec"
	_ "github.com/frostfed/frostfed/test/fixed"

	"pgregory.net/rapid"
)

func TestWindow(t *testing.T) {
	cfg := Config{DailyLimit: 100_000}
	const first, second bitcoin.Sat = 60_000, 40_001
	purpose := map[bitcoin.Sat]Purpose{first: {1}, second: {2}}
	w := Window{}.Add(1000, first, Purpose{1})
	rows := []struct {
		name string
		tip  bitcoin.Height
		s    bitcoin.Sat
		cfg  Config
		want Rule
	}{
		{"together one satoshi too much", 1000, second, cfg, DailyLimit},
		{"still in the window", 1000 + DayBlocks - 1, second, cfg, DailyLimit},
		{"window has passed", 1000 + DayBlocks, second, cfg, Allowed},
		{"after a reorganisation to a shorter chain", 990, second, cfg, DailyLimit},
		{"just fits", 1000, second, Config{DailyLimit: 100_001}, Allowed},
		{"retry counts once", 1001, first, Config{DailyLimit: 60_000}, Allowed},
		{"one alone is too much", 5000, first, Config{DailyLimit: 59_999}, DailyLimit},
		{"no limit", 1000, second, Config{}, Allowed},
	}
	for _, r := range rows {
		t.Run(r.name, func(t *testing.T) {
			if v := w.Check(r.cfg, r.tip, r.s, purpose[r.s]); v.Rule != r.want || v.Allow != (r.want == Allowed) {
				t.Errorf("got %v, want %s", v, r.want)
			}
		})
	}
	if got := w.Add(1001, first, Purpose{1}).Spent(1001); got != 60_000 {
		t.Errorf("added twice: %v", got)
	}
	if got := w.Add(1001, second, Purpose{1}).Spent(1001); got != 60_000 {
		t.Errorf("of two for one purpose, at most %v leave", got)
	}
	if got := w.Add(1000+DayBlocks, second, Purpose{2}); len(got.spendings) != 1 {
		t.Errorf("%d spendings kept", len(got.spendings))
	}
	if w.Spent(1000) != 60_000 {
		t.Error("Add changed its receiver")
	}
}

// Any number of small transactions neither fill the window nor keep a large one out, and all of them count.
func TestWindowIsBounded(t *testing.T) {
	var w Window
	const many = 2 * maxSpendings
	for i := range bitcoin.Height(many) {
		w = w.Add(1000+i/(many/4), 12, Purpose(blockHash(i))) // in four blocks
	}
	if n, spent := len(w.spendings), w.Spent(1003); n != maxSpendings+2 || spent != 12*many {
		t.Errorf("%d spendings of %v", n, spent)
	}
	if spent := w.Spent(1002 + DayBlocks); spent != 12*many/4 {
		t.Errorf("%v count when only the last block is in the window", spent)
	}
	if v := w.Check(Config{DailyLimit: 12*many + 60_000}, 1003, 60_000, Purpose{2}); !v.Allow {
		t.Error(v)
	}
}

func TestOthersGetHalf(t *testing.T) {
	for leaving, want := range map[bitcoin.Sat]bool{50_000: true, 50_001: false} {
		if v := (Window{}).CheckOthers(Config{DailyLimit: 100_000}, 1000, leaving, Purpose{1}); v.Allow != want || !want && !strings.Contains(v.Reason, "half of daily_limit") {
			t.Errorf("%v: %v", leaving, v)
		}
	}
}

// Whatever was checked before it was added, no window of DayBlocks exceeds the limit.
func TestWindowHoldsTheLimit(t *testing.T) {
	var spends []bitcoin.Sat
	for i := range 8 {
		spends = append(spends, bitcoin.Sat(10_000+7_000*i))
	}
	rapid.Check(t, func(r *rapid.T) {
		cfg := Config{DailyLimit: bitcoin.Sat(rapid.IntRange(20_000, 150_000).Draw(r, "limit"))}
		var w Window
		agreed := map[int]bitcoin.Height{}
		tip := bitcoin.Height(100)
		for range 20 {
			tip += bitcoin.Height(rapid.IntRange(0, 60).Draw(r, "blocks"))
			i := rapid.IntRange(0, len(spends)-1).Draw(r, "spend")
			if !w.Check(cfg, tip, spends[i], Purpose{1, byte(i)}).Allow {
				continue
			}
			w = w.Add(tip, spends[i], Purpose{1, byte(i)})
			agreed[i] = tip
			var total bitcoin.Sat
			for j, h := range agreed {
				if h+DayBlocks > tip {
					total += spends[j]
				}
			}
			if total > cfg.DailyLimit || w.Spent(tip) != total {
				r.Fatalf("%v in a day, counted %v, limit %v", total, w.Spent(tip), cfg.DailyLimit)
			}
			var back Window
			if raw := codec.Write(w.Form); !codec.Read(raw, back.Form) || !bytes.Equal(codec.Write(back.Form), raw) || back.Spent(tip) != total {
				r.Fatalf("read back: %v", back)
			}
		}
	})
}

func TestWindowRefusesBytes(t *testing.T) {
	w := Window{}.Add(10, 60_000, Purpose{1}).Add(11, 60_000, Purpose{2})
	two := codec.Write(w.Form)
	swapped := append(append([]byte{1}, two[45:]...), two[1:45]...)
	twice := append(bytes.Clone(two[:45]), two[1:45]...)
	huge := bytes.Clone(two)
	huge[5] = 0xff
	for name, data := range map[string][]byte{
		"empty": nil, "version": append([]byte{2}, two[1:]...), "cut short": two[:len(two)-1],
		"unsorted": swapped, "twice": twice, "more than all bitcoin": huge,
	} {
		if codec.Read(data, new(Window).Form) {
			t.Errorf("%s: read", name)
		}
	}
}
