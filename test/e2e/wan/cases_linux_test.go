package wan

import (
	"fmt"
	"slices"
	"time"

	"github.com/frostfed/frostfed/internal/testutil/daemons"
	"github.com/frostfed/frostfed/internal/testutil/must"
	"github.com/frostfed/frostfed/protocols"
)

// unnoticed is the maximum number of payouts made before every member has noticed the dead ones.
const unnoticed = 12

// measure runs the selected cases. If whileIdle is nil, idle traffic isn't measured. Otherwise, whileIdle is called
// during the first idle window.
func (f *federation) measure(whileIdle func()) {
	if wanted("warm") {
		f.measureWarm()
	}
	if wanted("protected") {
		f.measureProtected()
	}
	f.measureKeys()
	if wanted("healthy") || wanted("slow") || wanted("dead") {
		f.Fund(3*payouts + unnoticed) // one UTXO for each payout
	}
	if wanted("healthy") {
		f.measureMessages(rowMessage, rowMessageBytes, (messages+3)/4)
		f.measurePayouts(rowPayout, rowPayoutBytes, (payouts+3)/4)
	}

	if whileIdle != nil {
		f.measureIdle(rowIdle, whileIdle)
	}
	if wanted("slow") {
		f.measureSlow()
	}
	if wanted("dead") {
		f.measureDead()
		if whileIdle != nil {
			f.measureIdle(rowIdleDead, func() {})
		}
	}
}

// faulty returns f consecutive leaders. The federation's operations never make requests of these members.
func (f *federation) faulty() []*daemons.Member {
	return f.Members[len(f.Members)-protocols.MaxFaulty(len(f.Members)):]
}

func (f *federation) report(r row, cell string) { f.results.set(r, len(f.Members), cell) }

func (f *federation) measureKeys() {
	f.newKey(false) // for the other cases; not timed, because the members are still starting up
	if !wanted("key") {
		return
	}

	recorded, usable := make(samples, keys), make(samples, keys)
	for i := range keys {
		recorded[i], usable[i] = f.newKey(false)
	}
	f.report(rowKeyRecorded, recorded.String())
	f.report(rowKeyUsable, usable.String())
}

// measureProtected measures a key with double-sign protection. Each proposer's first signature is slower and isn't
// counted.
func (f *federation) measureProtected() {
	f.newKey(true)
	for range f.threshold {
		f.sign()
	}
	count := max(messages/4, 1)
	f.measureMessages(rowProtectedMessageBusy, noRow, count)

	// The log needs one more entry for the last votes of each request, which would delay the next one.
	f.repeat(rowProtectedMessage, noRow, count, func(int) time.Duration {
		f.rest()
		f.rest()
		return f.sign()
	})
}

func (f *federation) measureMessages(times, bytes row, count int) {
	f.repeat(times, bytes, count, func(int) time.Duration { return f.sign() })
}

func (f *federation) measurePayouts(times, bytes row, count int) {
	ballots := f.openPayouts(count)
	f.repeat(times, bytes, count, func(i int) time.Duration { return f.pay(ballots[i]) })
}

// repeat runs operations one after another, and reports the time each takes and the total bytes that the members send
// for it.
func (f *federation) repeat(times, bytes row, count int, operation func(i int) time.Duration) {
	before := f.sent()
	took := make(samples, count)
	for i := range took {
		took[i] = operation(i)
	}
	f.rest()

	f.report(times, took.String())
	if bytes != noRow && count > 0 {
		f.report(bytes, fmt.Sprintf("%.0f kB", float64(f.sent()-before)/1e3/float64(count)))
	}
}

func (f *federation) measureSlow() {
	for _, m := range f.faulty() {
		f.lab.Slow(m.Name, (slowRTT-rtt)/2)
		defer f.lab.Slow(m.Name, 0)
	}
	f.measureMessages(rowMessageSlow, noRow, messages)
	f.measurePayouts(rowPayoutSlow, noRow, payouts)
}

// measureDead powers machines off, so that connections aren't closed and dials aren't refused.
func (f *federation) measureDead() {
	ballots := f.openPayouts(min(unnoticed, payouts))
	for _, m := range f.faulty() {
		must.Do(f.T, f.lab.Isolate(m.Name))
		m.Kill()
	}

	var signed, paid samples
	for _, b := range ballots {
		signed = append(signed, f.sign())
		paid = append(paid, f.pay(b))
		if f.checkConnections(f.context(), b.last) == nil {
			break
		}
	}
	f.report(rowMessageUnnoticed, signed.String())
	f.report(rowPayoutUnnoticed, paid.String())

	f.awaitConnections()
	f.measureMessages(rowMessageDead, noRow, messages)
	f.measurePayouts(rowPayoutDead, noRow, payouts)
}

// slice is the heartbeat interval on idle links, so every slice of an idle window has the same number of heartbeats.
const slice = 15 * time.Second

// measureIdle measures what the running members send while idle. It reports the rate over the whole window and over its
// quietest slice. After a start or a death, backed-off retries still dominate a short window.
func (f *federation) measureIdle(r row, meanwhile func()) {
	length := min(slice, *idle)
	done := make(chan struct{})
	result := make(chan []int64, 1)
	go func() {
		var sent []int64 // per slice
		<-time.After(settle)
		tick := time.Tick(length)
		last := f.sent()
		for isDone := false; !isDone || time.Duration(len(sent))*length < *idle; {
			<-tick
			now := f.sent()
			sent = append(sent, now-last)
			last = now
			select {
			case <-done:
				isDone = true
			default:
			}
		}
		result <- sent
	}()

	meanwhile()
	close(done)

	sent := <-result
	sum := int64(0)
	for _, bytes := range sent {
		sum += bytes
	}
	toMB := float64(24*time.Hour) / float64(length) / float64(len(f.Running())) / 1e6 // per member per day
	quietest := float64(slices.Min(sent)) * toMB
	mean := float64(sum) / float64(len(sent)) * toMB
	f.report(r, fmt.Sprintf("%.0f MB in the quietest %.0f s; %.0f MB in all %.0f s",
		quietest, length.Seconds(), mean, length.Seconds()*float64(len(sent))))
}
