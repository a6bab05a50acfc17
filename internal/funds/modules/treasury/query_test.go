package treasury

import (
	"fmt"
	"slices"
	"testing"

	"github.com/frostfed/frostfed/protocols/module"
)

// withHistory returns a treasury whose payouts have passed through the queue. Payouts 1 to 10 were canceled, the last
// 10 are still queued, and the others were paid. Five authors take turns.
func withHistory(count int) *Module {
	m := &Module{payouts: newPayoutStore()}
	for i := 1; i <= count; i++ {
		p := &payout{
			number:    uint64(i),
			id:        fmt.Sprint(i),
			author:    module.MemberID(fmt.Sprint(i % 5)),
			fixedRows: 1,
			queued:    []span{{0, 1}},
		}
		m.payouts.put(p)
		if i > count-10 {
			continue
		}

		p = p.clone()
		p.queued = nil
		p.parts = []Part{{To: 1, State: Paid}}
		if i <= 10 {
			p.parts[0].State = Canceled
		}
		m.payouts.put(p)
	}
	return m
}

var queries = []struct {
	name string
	Query
}{
	{"oldest", Query{}},
	{"newest", Query{NewestFirst: true}},
	{"not ended", Query{Selects: func(c Class) bool { return c.Final == 0 }}},
	{"canceled", Query{NewestFirst: true, Selects: func(c Class) bool { return c.Final == Canceled }}},
	{"one author", Query{Selects: func(c Class) bool { return c.Author == "3" }}},
}

func TestSelectAgreesWithAScan(t *testing.T) {
	m := withHistory(40)
	for _, q := range queries {
		for q.After = 0; q.After <= 41; q.After++ {
			var got, want []uint64
			for _, record := range m.payouts.all {
				p := m.status(record)
				class := Class{Author: p.Author}
				if p.State.IsFinal() {
					class.Final = p.State
				}
				follows := q.After == 0 || (p.Number != q.After && (p.Number < q.After) == q.NewestFirst)
				if follows && (q.Selects == nil || q.Selects(class)) {
					want = append(want, p.Number)
				}
			}
			if q.NewestFirst {
				slices.Reverse(want)
			}

			for p := range m.Select(q.Query) {
				got = append(got, p.Number)
			}
			if !slices.Equal(got, want) {
				t.Errorf("%s after %d = %v, want %v", q.name, q.After, got, want)
			}
		}
	}
}
