package signer

import (
	"errors"
	"fmt"
	"slices"
	"testing"

	"github.com/frostfed/frostfed/internal/testutil/must"
	"github.com/frostfed/frostfed/protocols"
	"github.com/frostfed/frostfed/protocols/module"
)

// TestFinishedRequestsUseNoMemoryAndNoQuota checks rule signer-10: finished requests are only kept on disk, without
// their content unless they were signed, and they're all deleted after the retention period.
func TestFinishedRequestsUseNoMemoryAndNoQuota(t *testing.T) {
	const count = maxPruned + 10
	c := newCluster(t, 2, 2)
	setValidators(always(Refuse, "no"), c.nodes...)
	n := c.nodes[0]
	params := hashRequest("a")
	params.Context = make([]byte, 2*MaxOpenBytes/count)

	for i := range count {
		params.IdempotencyKey = fmt.Sprint(i)
		if status := n.wantState(n.propose(params), Refused); status.Context != nil || status.Payload.Data != nil {
			t.Fatal("a refused request still shows content")
		}
	}

	r := n.reactor
	size := 0
	for _, value := range n.disk {
		size += len(value)
	}
	held := len(r.byID) + len(r.open) + len(r.quotas) + len(r.keyQuotas) + len(r.store.byIdempotencyKey)
	loaded := len(n.disk.Records())
	if held != 0 {
		t.Errorf("%d items are in memory, want none", held)
	}
	if loaded != 1 {
		t.Errorf("a start would load %d records, want 1", loaded)
	}
	if size > count<<10 {
		t.Errorf("%d requests take %d bytes, want at most 1 KiB each", count, size)
	}

	c.run(Retention + second)
	if len(n.disk) != 1 {
		t.Errorf("%d records after the retention period, want only the serial number", len(n.disk))
	}
}

// TestPruningIsPacedButKeepsUp checks rule signer-10: a backlog isn't deleted all at once, and shrinks even in a flood.
func TestPruningIsPacedButKeepsUp(t *testing.T) {
	const backlog = 4 * maxPruned
	c := newCluster(t, 2, 2)
	setValidators(hang, c.nodes...)
	n := c.nodes[0]
	add := func(count int) {
		for range count {
			n.cancel(n.propose(hashRequest("a")))
		}
	}
	wantStored := func(when string, want int) {
		t.Helper()
		page, _, err := n.reactor.List(n, Query{})
		if len(page) != want || err != nil {
			t.Fatalf("%s, List = %d requests, %v; want %d", when, len(page), err, want)
		}
	}

	add(backlog)
	c.run(Retention + prunePause - 1)
	wantStored("during the first pause", backlog-maxPruned)

	add(maxPruned) // takes no time
	wantStored("after a flood", backlog-2*maxPruned)

	c.run(second)
	wantStored("in the end", maxPruned)
}

// TestPruningKeepsUpWithLargeBatches checks rule signer-10 when many requests end in one turn of the driver's loop.
func TestPruningKeepsUpWithLargeBatches(t *testing.T) {
	c := newCluster(t, 2, 2)
	setValidators(hang, c.nodes...)
	n := c.nodes[0]
	endAtOnce := func(count int) {
		for range count {
			status, fx, err := n.reactor.Request(n, hashRequest("a"))
			must.Do(t, err)
			n.apply(fx)
			_, fx, err = n.reactor.Cancel(n, status.ID)
			must.Do(t, err)
			n.apply(fx)
		}
		fx, _, _ := n.reactor.Advance(n)
		n.apply(fx)
	}

	endAtOnce(SharedOpen)
	n.skew += Retention
	endAtOnce(SharedOpen)

	if page, _, err := n.reactor.List(n, Query{}); len(page) != SharedOpen || err != nil {
		t.Errorf("List = %d requests, %v; want only the %d new ones", len(page), err, SharedOpen)
	}
}

// TestWhichRequestsAreStored checks rules signer-1, signer-7 and signer-10: only a transient request is lost in a
// crash, or forgotten once it's signed.
func TestWhichRequestsAreStored(t *testing.T) {
	tests := map[string]struct {
		isAwaited, isRefused bool
		idempotencyKey       string
		wantStored           bool
	}{
		"transient":               {isAwaited: true},
		"not awaited":             {wantStored: true},
		"idempotent":              {isAwaited: true, idempotencyKey: "order 17", wantStored: true},
		"refused by the operator": {isAwaited: true, isRefused: true, wantStored: true},
	}
	for name, test := range tests {
		for _, crashes := range []bool{false, true} {
			t.Run(fmt.Sprintf("%s/crashes=%t", name, crashes), func(t *testing.T) {
				c := newCluster(t, 4, 4)
				n := c.nodes[0]
				params := hashRequest("a")
				params.IsAwaited = test.isAwaited
				params.IdempotencyKey = test.idempotencyKey

				id := n.propose(params)
				if test.isRefused {
					n.do(must.Get(n.reactor.Answer(n, id, AnswerParams{Verdict: Verdict{Vote: Refuse}})))
				}
				if crashes {
					n.restart()
				}
				c.run(minute)

				if test.wantStored {
					n.wantState(id, Signed)
				} else {
					n.wantUnknown(id)
				}
				c.nodes[1].wantUnknown(id)
			})
		}
	}
}

// TestSigningDespiteARefusalIsStored checks rule signer-10 for transient requests that are equivalent to a refused one.
// The proposer's approval log has no line for them, so its operator would have no other way to find out.
func TestSigningDespiteARefusalIsStored(t *testing.T) {
	c := newCluster(t, 4, 4)
	n := c.nodes[0]
	params := hashRequest("a")
	params.IsAwaited = true

	earlier := n.propose(params)
	refused := n.propose(params)
	n.do(must.Get(n.reactor.Answer(n, refused, AnswerParams{Verdict: Verdict{Vote: Refuse}})))
	later := n.propose(params)
	c.run(minute)

	n.wantState(earlier, Signed)
	n.wantState(later, Signed)
}

// TestOnlyTheFirstTransientRequestWrites checks rule signer-10.
func TestOnlyTheFirstTransientRequestWrites(t *testing.T) {
	n := newCluster(t, 2, 2).nodes[0]
	params := hashRequest("a")
	params.IsAwaited = true

	for i, want := range []int{1, 0, 0} {
		_, fx, err := n.reactor.Request(n, params)
		must.Do(t, err)
		if len(fx.Persist) != want {
			t.Errorf("request %d writes %d records, want %d", i, len(fx.Persist), want)
		}
	}
}

// TestRetryAfterARequestEnds checks rule signer-9: a retry only opens a new request after a refusal or expiry, and the
// new request's idempotency key outlives the first one's retention period.
func TestRetryAfterARequestEnds(t *testing.T) {
	for _, state := range []State{Expired, Refused, Canceled} {
		c := newCluster(t, 2, 2)
		n := c.nodes[0]
		params := hashRequest("a")
		params.IdempotencyKey = "order 17"
		n.validator = hang
		if state == Refused {
			n.validator = always(Refuse, "no")
		}
		first := n.propose(params)
		if state == Canceled {
			n.cancel(first)
		}
		c.run(hour)
		n.validator = always(Approve, "")
		n.restart()

		other := params
		other.Payload = hashRequest("b").Payload
		if _, _, err := n.reactor.Request(n, other); !errors.Is(err, ErrIdempotency) {
			t.Errorf("%v: retry with another payload = %v, want %v", state, err, ErrIdempotency)
		}
		retry := n.propose(params)
		c.run(second)
		n.wantState(first, state)
		if state == Canceled {
			n.wantState(retry, Canceled)
			continue
		}
		n.wantSignature(n.propose(params))
		c.run(Retention - minute)
		n.wantUnknown(first)
		if again := n.propose(params); again != retry {
			t.Errorf("%v: retrying the signed request opened a new one", state)
		}
	}
}

// TestPageEndsAfterSkippingManyRecords checks rule signer-11: a filter cannot make one call read the whole disk.
func TestPageEndsAfterSkippingManyRecords(t *testing.T) {
	n := newCluster(t, 2, 2).nodes[0]
	n.cancel(n.propose(hashRequest("a")))
	stored := must.Get(n.disk.Seek(lazyRequest))
	n.reactor.store.lazy = func(string) (protocols.Record, error) { return stored, nil } // never ends
	if page, next, err := n.reactor.List(n, Query{State: Signed}); len(page) != 0 || next == 0 || err != nil {
		t.Errorf("List = %d requests, cursor %d, %v; want an empty page with a cursor", len(page), next, err)
	}
}

// TestPageOfLargeRequestsEndsEarly checks rule signer-11: response size is bounded.
func TestPageOfLargeRequestsEndsEarly(t *testing.T) {
	const want = maxPageBytes / MaxContext
	c := newCluster(t, 2, 2)
	setValidators(hang, c.nodes...)
	for i := range want + 1 {
		params := hashRequest(string(rune(i)))
		params.Context = make([]byte, MaxContext)
		c.nodes[i%2].propose(params)
	}
	c.run(hop)
	n := c.nodes[0]
	if page, next, err := n.reactor.List(n, Query{}); len(page) != want || next == 0 || err != nil {
		t.Errorf("List = %d requests, cursor %d, %v; want %d and a cursor", len(page), next, err, want)
	}
}

// TestListNewestFirst pages backward through finished requests, open requests, and the gaps that other members'
// finished requests leave among the lazily loaded records.
func TestListNewestFirst(t *testing.T) {
	// Each character is one request: f is finished, o is open, and a dash is another member's request that has ended.
	for _, history := range []string{"", "f", "o", "-", "fff", "ofoffo", "---f", "f---------", "ff-----f-o--f---fo-"} {
		c := newCluster(t, 2, 2)
		setValidators(hang, c.nodes...)
		alice, bob := c.nodes[0], c.nodes[1]
		var want []module.Hash
		for i, kind := range history {
			request := hashRequest(fmt.Sprint(i))
			if kind == '-' {
				id := bob.propose(request)
				c.run(2 * hop)
				bob.cancel(id)
				c.run(2 * hop)
				continue
			}
			id := alice.propose(request)
			if kind == 'f' {
				alice.cancel(id)
			}
			want = slices.Insert(want, 0, id)
		}

		for _, size := range []int{1, 2, MaxPageSize} {
			var got []module.Hash
			query := Query{NewestFirst: true, PageSize: size}
			for range len(history) + 1 {
				page, next, err := alice.reactor.List(alice, query)
				if err != nil {
					t.Fatal(err)
				}
				for _, status := range page {
					got = append(got, status.ID)
				}
				if next == 0 {
					break
				}
				query.Cursor = next
			}
			if !slices.Equal(got, want) {
				t.Errorf("history %q in pages of %d = %v, want %v", history, size, got, want)
			}
		}
	}
}
