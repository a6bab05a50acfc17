package sealed

import (
	"bytes"
	"crypto/sha256"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/frostfed/frostfed/internal/testutil/level"
	"github.com/frostfed/frostfed/protocols"
)

// Each random seed gives one run of two members that restart. A forwarder between them loses, duplicates, delays,
// reorders, modifies and misdirects packets. Every delivered message must have been sent by its claimed sender, and is
// delivered at most once per session. Once the faults stop, all messages arrive. No member is blamed.
func TestHistories(t *testing.T) {
	for seed := range level.Seeds(level.Pick(1, 3, 12)) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			if a, b := history(t, seed), history(t, seed); a != b {
				t.Fatal("the same seed produced a different history")
			}
		})
	}
}

func history(t *testing.T, seed uint64) [32]byte {
	w := newWorld(t, 3)
	r := rand.New(rand.NewPCG(seed, 1))
	w.Rand = r
	w.Swap = true
	w.Loss = float64(r.IntN(4)) / 12
	w.Repeat = 1.0 / 12
	w.Delay = func(int, int) protocols.Time { return protocols.Time(1 + r.IntN(1<<r.IntN(13))) }
	w.Fault = func(int, protocols.Fault) {} // modified packets cause faults, because no overlay signs them here

	sent := map[string]bool{}
	received := map[string]int{}
	mustArrive := map[string]bool{}
	trace := sha256.New()
	const rounds, calm = 600, 400
	round := 0

	w.Out = func(i int, ev Event) {
		switch ev := ev.(type) {
		case Packet:
			trace.Write(ev.Body)
			to := w.Index(ev.To)
			body := bytes.Clone(ev.Body)
			if round < calm {
				switch r.IntN(12) {
				case 0:
					body[r.IntN(len(body))] ^= 1 << r.IntN(8)
				case 1:
					to = 3 - i - to // the third member
				}
			}
			w.Carry(i, to, body)
		case Opened:
			message := string(ev.Body)
			if want := fmt.Sprintf("%d>%d ", w.Index(ev.From), i); !sent[message] || !strings.HasPrefix(message, want) {
				t.Fatalf("%s got %.40q from %s", names[i], message, ev.From)
			}
			received[message]++
			if received[message] > 1 {
				t.Fatalf("%.40q arrived twice", message)
			}
		}
	}

	for ; round < rounds; round++ {
		if round < calm {
			w.Run([]protocols.Time{1, 50, 2_000, 40_000}[r.IntN(4)])
		} else {
			w.Loss, w.Repeat = 0, 0
			w.Run(1_000)
		}

		from := r.IntN(3)
		to := (from + 1 + r.IntN(2)) % 3
		if r.IntN(3) > 0 && round < rounds-60 {
			size := 1 + r.IntN(40)
			if r.IntN(10) == 0 {
				size = 1 + r.IntN(30_000)
			}
			message := fmt.Sprintf("%d>%d #%d %s", from, to, round, make([]byte, size))
			sent[message] = true
			mustArrive[message] = round > calm+40 // by then the handshakes have finished
			w.Do(from, w.nodes[from].Send(w.Now, names[to], []byte(message), 0))
		}
		if round < calm && r.IntN(40) == 0 {
			w.restart(r.IntN(3))
		}
	}

	for m, isRequired := range mustArrive {
		if isRequired && received[m] != 1 {
			t.Errorf("%.40q did not arrive although the faults had stopped", m)
		}
	}
	return [32]byte(trace.Sum(nil))
}
