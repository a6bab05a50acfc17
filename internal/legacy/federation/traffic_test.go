//go:build legacy

package federation

import (
	"fmt"
	"testing"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/protocols"
)

// traffic counts what the members send, acknowledgements included.
type traffic struct {
	frames, bytes [5]int // by place in channels
}

var channels = [...]protocols.Protocol{protocols.Echo, protocols.Sign, protocols.Federation, protocols.Log, protocols.Treasury}

func (tr *traffic) add(env protocols.Envelope) {
	for i, p := range channels {
		if p == env.Protocol {
			tr.frames[i]++
			tr.bytes[i] += len(env.Body)
		}
	}
}

// report reports what all members sent together.
func (tr *traffic) report(b *testing.B, what string) {
	frames, bytes := 0, 0
	for i, p := range channels {
		frames += tr.frames[i]
		bytes += tr.bytes[i]
		if tr.frames[i] > 0 {
			b.Logf("%s: %s: %d frames, %.1f kB", what, p, tr.frames[i], float64(tr.bytes[i])/1000)
		}
	}
	b.ReportMetric(float64(frames), what+"-frames")
	b.ReportMetric(float64(bytes)/1000, what+"-kB")
}

// BenchmarkTraffic counts messages and bytes of all members together: of a key generation, until addresses
// are given out; of a payout of one coin to 20 miners to which all operators consent at the same moment, until
// everybody has the signature; and of one that lacked a single consent. Of payouts it also counts the delays:
// how many messages follow one another until the first member has the signature, and until all have it that
// consent. Time is that of all members on one thread.
//
//	go test ./internal/legacy/federation -run '^$' -bench Traffic -benchtime 1x -v -timeout 1h
func BenchmarkTraffic(b *testing.B) {
	for _, n := range []int{4, 7, 16, 50, 100} {
		b.Run(fmt.Sprintf("n=%d", n), func(b *testing.B) {
			for range b.N {
				b.StopTimer()
				w := newWorld(b, n, nil)
				members := make([]int, n)
				for i := range members {
					members[i] = i
				}
				var keygen traffic
				b.StartTimer()
				w.sent = keygen.add
				w.newKey("main")
				b.StopTimer()
				w.sent = nil
				keygen.report(b, "keygen")
				w.fund("main", 100_000_000)
				w.fund("main", 100_000_000)
				w.payment("all", payouts(b, "week 1", 20, 100_000), members, members)
				list, last := payouts(b, "week 2", 20, 100_000), w.charter.Threshold-1
				w.addList(list, members[:last]...)
				w.payment("last", list, members[last:last+1], members[:last+1])
			}
		})
	}
}

// payment has some operators consent to a list at the same moment, while each message takes as long as any
// other, and reports what follows until those who want it have it signed.
func (w *world) payment(what string, list bitcoin.PayoutList, consent, wants []int) {
	b := w.TB.(*testing.B)
	usual := w.Delay
	w.Delay = func(from, to int) protocols.Time { return 10 * usual(from, to) }
	var sent traffic
	w.sent = sent.add
	var id RequestID
	for _, i := range consent {
		id = w.add(i, list)
	}
	first, last := 0, 0
	for passed := 0; last == 0; passed++ {
		signed := 0
		for _, i := range wants {
			if w.state(i, id) == StateSigned {
				signed++
			}
		}
		if signed > 0 && first == 0 {
			first = passed
		}
		if signed == len(wants) {
			last = passed
		}
		if passed > 100 {
			b.Fatalf("%d members have the payment", signed)
		}
		w.Run(50)
	}
	w.Delay = usual
	w.run() // what is still on its way
	w.sent = nil
	sent.report(b, what)
	b.ReportMetric(float64(first), what+"-delays-first")
	b.ReportMetric(float64(last), what+"-delays")
}
