package overlay

import (
	"slices"
	"testing"

	"github.com/frostfed/frostfed/protocols"
)

const leastRTT = 100

func batchOf(size int) [][]byte { return [][]byte{make([]byte, size)} }

func TestPacerWindowIsFullAtItsLimit(t *testing.T) {
	var p Pacer
	if p.Spend(0, [][]byte{make([]byte, minWindow-2), {0}}) {
		t.Error("the first window is full one byte early")
	}
	if !p.Spend(0, batchOf(1)) {
		t.Errorf("the first window isn't full after %d bytes", minWindow)
	}

	p.Resume(leastRTT, Feedback{LeastRTT: leastRTT})
	if p.Spend(leastRTT, batchOf(2*minWindow-1)) {
		t.Error("the second window is full one byte early")
	}
	if !p.Spend(leastRTT, batchOf(1)) {
		t.Errorf("the second window isn't full after %d bytes", 2*minWindow)
	}
}

func TestPacerAdaptsToTheRoundTrip(t *testing.T) {
	const size = 100_000
	tests := []struct {
		name       string
		fillTime   protocols.Time // between the window's first and last write
		excess     protocols.Time // round-trip time minus leastRTT
		wantWindow int64
		wantRest   protocols.Time
		wantProbe  bool
	}{
		{name: "prompt pong", wantWindow: 2 * size},
		{name: "faster than ever", excess: -50, wantWindow: 2 * size},
		{name: "half the target", excess: 125, wantWindow: 2 * size, wantRest: 125},
		{name: "on target", excess: 250, wantWindow: size, wantRest: 250, wantProbe: true},
		{name: "slow", excess: 1_000, wantWindow: size / 4, wantRest: 1_000, wantProbe: true},
		{name: "stalled", excess: 50_000, wantWindow: size / 200, wantRest: maxRest, wantProbe: true},
		{name: "light traffic", fillTime: 1_000, wantWindow: size / 4},
	}

	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			const begin = 7_000
			var p Pacer
			p.Spend(begin, batchOf(1))
			p.Spend(begin+test.fillTime, batchOf(size-1))

			rest := p.Resume(begin+test.fillTime+leastRTT+test.excess, Feedback{LeastRTT: leastRTT})

			if p.window != test.wantWindow {
				t.Errorf("window = %d, want %d", p.window, test.wantWindow)
			}
			if rest != test.wantRest {
				t.Errorf("rest = %d, want %d", rest, test.wantRest)
			}
			if got := p.NeedsProbe(); got != test.wantProbe {
				t.Errorf("NeedsProbe = %v, want %v", got, test.wantProbe)
			}

			p.Spend(begin+60_000, batchOf(1))
			if p.NeedsProbe() {
				t.Error("NeedsProbe is true in the middle of a window")
			}
		})
	}
}

// The rest after a window is the part of the delay that the pacer blames on this node's traffic.
func TestPacerSeparatesExternalDelayFromItsOwn(t *testing.T) {
	const size = 10_000
	type window struct {
		fillTime   protocols.Time // between the first and last write
		excess     protocols.Time // round-trip time minus leastRTT
		arrivalGap protocols.Time
		otherBytes int64 // written to other links or protocols
		noProbe    bool
	}
	bloated := window{excess: 1_000, arrivalGap: 10}
	congested := window{excess: 1_000, arrivalGap: 1_000}
	twice := func(w window) []window { return []window{w, w} }

	tests := []struct {
		name     string
		windows  []window
		wantRest protocols.Time // after the last window
	}{
		{"bufferbloat", twice(bloated), 10},
		{"bufferbloat and light traffic", twice(window{fillTime: 500, excess: 1_000, arrivalGap: 510}), 10},
		{"thin link", twice(congested), 1_000},
		{"thin link with bufferbloat", twice(window{excess: 1_600, arrivalGap: 600}), 600},
		{"shared uplink", twice(window{excess: 1_000, arrivalGap: 100, otherBytes: 9 * size}), 1_000},
		{"shared uplink with bufferbloat", twice(window{excess: 1_000, arrivalGap: 10, otherBytes: 9 * size}), 100},
		{"one retransmitted probe", []window{congested, bloated}, 1_000},
		{"two separate retransmitted probes", []window{bloated, congested, bloated}, 1_000},
		{"congestion replaces bufferbloat", []window{bloated, bloated, congested}, 1_000},
		{"unanswered probe", []window{bloated, bloated, {excess: 1_000, noProbe: true}}, 1_000},
		{"severe bufferbloat", twice(window{excess: 5_000, arrivalGap: 10}), 10},
		{"clock jumps back", twice(window{excess: 1_000, arrivalGap: -1 << 48}), 0},
		{"clock jumps ahead", twice(window{excess: 1_000, arrivalGap: 1 << 48, otherBytes: 1 << 15}), 1_000},
		{"neighbor stalls for days", twice(window{excess: 1e8, arrivalGap: 1 << 48, otherBytes: 1e11}), maxRest},
	}

	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			var p Pacer
			var now, rest protocols.Time
			var written int64
			for _, w := range test.windows {
				now += rest
				p.Spend(now, batchOf(1))
				now += w.fillTime
				p.Spend(now, batchOf(size-1))
				written += size + w.otherBytes

				now += leastRTT + w.excess
				rest = p.Resume(now, Feedback{
					LeastRTT:     leastRTT,
					TotalWritten: written,
					HasProbe:     !w.noProbe,
					ArrivalGap:   w.arrivalGap,
				})
			}

			if rest != test.wantRest {
				t.Errorf("rest = %d, want %d", rest, test.wantRest)
			}
		})
	}
}

// The neighbor reports that both pings of every window arrived together, so all delay looks external.
func TestPacerLimitsWhatFalseDatesGain(t *testing.T) {
	tests := []struct {
		name       string
		rate       int64          // in bytes per millisecond
		minExcess  protocols.Time // the neighbor delays faster pongs until then
		wantWindow int64
	}{
		{name: "thin link", rate: 20, minExcess: 10_000, wantWindow: maxDiscountedWindow},
		{name: "fast link keeps its larger window", rate: 10_000, wantWindow: 10_000 * targetDelay},
	}

	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			var p Pacer
			var now protocols.Time
			for range 20 {
				size := max(p.window, minWindow)
				p.Spend(now, batchOf(int(size)))
				now += leastRTT + max(protocols.Time(size/test.rate), test.minExcess)
				now += p.Resume(now, Feedback{LeastRTT: leastRTT, HasProbe: true})
			}

			if off := p.window - test.wantWindow; max(off, -off) > test.wantWindow/100 {
				t.Errorf("window = %d, want about %d", p.window, test.wantWindow)
			}
		})
	}
}

// A sharedUplink models a first-in, first-out bottleneck that all of a node's links pass through.
type sharedUplink struct {
	rate  int64          // in kB/s, which is bytes per millisecond
	links int            // each has an endless backlog
	bloat protocols.Time // external delay on every round trip
	blind bool           // whether the pacers get no probes, and so treat all delay as their own
}

// run simulates a minute. It returns the throughput of the slowest link in kB/s, and the longest time that one of the
// node's own messages would have spent behind forwarded frames.
func (u sharedUplink) run() (slowest int64, longestWait protocols.Time) {
	const duration = 60_000
	type link struct {
		pacer   Pacer
		readyAt protocols.Time
		sent    int64
	}
	links := make([]*link, u.links)
	for i := range links {
		links[i] = &link{readyAt: protocols.Time(37 * i)}
	}

	frame := batchOf(MaxFrame)
	var written int64
	var freeAt protocols.Time // when the uplink's queue will be empty
	for {
		l := slices.MinFunc(links, func(a, b *link) int { return int(a.readyAt - b.readyAt) })
		now := l.readyAt
		if now >= duration {
			break
		}

		hasProbe := l.pacer.NeedsProbe() && !u.blind
		size := int64(MaxFrame)
		for !l.pacer.Spend(now, frame) {
			size += MaxFrame
		}
		sendTime := protocols.Time(size / u.rate)
		freeAt = max(freeAt, now) + sendTime
		longestWait = max(longestWait, freeAt-now)
		l.sent += size
		written += size

		pongAt := freeAt + leastRTT + u.bloat
		feedback := Feedback{LeastRTT: leastRTT, TotalWritten: written, HasProbe: hasProbe, ArrivalGap: sendTime}
		l.readyAt = pongAt + l.pacer.Resume(pongAt, feedback)
	}

	least := slices.MinFunc(links, func(a, b *link) int { return int(a.sent - b.sent) })
	return least.sent / duration, longestWait
}

// Links that share an uplink must not mistake each other's windows for external delay.
func TestProbesDoNotLengthenASharedQueue(t *testing.T) {
	for _, rate := range []int64{32, 125, 1_250, 12_500} {
		for _, links := range []int{1, 2, 6, 15} {
			_, want := sharedUplink{rate: rate, links: links, blind: true}.run()
			_, got := sharedUplink{rate: rate, links: links}.run()
			if got > want {
				t.Errorf("%d links at %d kB/s: queue is %d ms, but %d ms without probes", links, rate, got, want)
			}
		}
	}
}

func TestAllLinksKeepUpOnABloatedUplink(t *testing.T) {
	for _, links := range []int{1, 2, 6, 15} {
		slowest, longestWait := sharedUplink{rate: 12_500, links: links, bloat: 1_000}.run()
		if slowest < 80 {
			t.Errorf("%d links: the slowest carries %d kB/s, want at least 80", links, slowest)
		}
		if longestWait > 2*targetDelay {
			t.Errorf("%d links: own messages wait %d ms, want at most %d", links, longestWait, 2*targetDelay)
		}
	}
}
