package sign

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/frostfed/frostfed/internal/testutil/must"
	"github.com/frostfed/frostfed/protocols"
)

// The machine answers messages about a finished request with its signatures, and does not sign it again.
func TestHistory(t *testing.T) {
	w := newWorld(t, 16, 2, 3, nil)
	id := reqID(4)
	items := w.items(1)
	w.approveAll(id, items)
	w.Run(20_000)

	m := w.nodes[0].M
	w.nodes[0].signed = make(map[requestID][][]byte)
	fx := m.Approve(w.Now, id, w.keys[0].ID, items, "")
	if len(fx.Send) != 0 {
		t.Errorf("%d messages for a finished request", len(fx.Send))
	}
	w.Do(0, fx)
	w.mustSign(id, 0)

	// Approving the same request ID with different items fails.
	fx = m.Approve(w.Now, id, w.keys[0].ID, w.items(1), "")
	if f, ok := fx.Out[0].(Failed); !ok || f.Reason != ReasonInconsistent {
		t.Errorf("events = %+v, want Failed as inconsistent", fx.Out)
	}

	// A peer gets a limited number of answers, and Resync resets the limit.
	ask := message{kind: kindReady, batch: batchID{request: id}}
	for range 2 {
		served := 0
		for range 10 {
			served += len(m.Step(w.Now, name(1), ask.encode()).Send)
		}
		if served != maxServed {
			t.Errorf("the signatures were sent %d times, want %d", served, maxServed)
		}
		w.Do(0, m.Resync(w.Now, name(1)))
	}

	for i := range maxHistory {
		m.remember(&finishedBatch{batch: batchID{request: requestID{1, byte(i), byte(i >> 8)}}})
	}
	if len(m.finished) != maxHistory || len(m.history) != maxHistory {
		t.Errorf("%d batches are kept and %d are listed, want %d", len(m.finished), len(m.history), maxHistory)
	}
	if m.finished[batchID{request: id}] != nil {
		t.Error("the oldest batch was kept, want it dropped")
	}
}

// After all signers have restarted, a late member gets the signatures that their callers have stored.
func TestLateMemberGetsStoredSignatures(t *testing.T) {
	w := newWorld(t, 17, 2, 4, nil)
	id := reqID(1)
	items := w.items(70)
	w.Stop(3)
	w.approveAll(id, items)
	w.Run(60_000)

	for i := range 3 {
		w.Stop(i)
		w.Start(i)
	}

	w.Start(3)
	w.approve(3, id, items)
	w.Run(20_000)
	w.mustSign(id)
	w.mustNotBlame()
}

// A member that lost everything but its approvals gets the signatures from the others.
func TestServed(t *testing.T) {
	w := newWorld(t, 9, 2, 4, nil)
	id := reqID(1)
	items := w.items(70)
	order := w.ranked(id)
	w.Stop(order[3])
	w.approveAll(id, items)
	w.Run(60_000)

	w.Start(order[3])
	w.approve(order[3], id, items)
	w.Run(4_000)
	w.mustSign(id)
	w.mustNotBlame()
}

// The first approval fixes a request's items, even if a second one arrives before it's signed.
func TestSecondApprovalDoesNotReplaceItems(t *testing.T) {
	w := newWorld(t, 1, 2, 2, nil)
	id := reqID(1)
	w.asked[id] = w.items(1)

	for _, items := range [][]Item{w.asked[id], w.items(1)} {
		for i, nd := range w.nodes {
			w.Do(i, nd.M.Approve(w.Now, id, w.keys[i].ID, items, ""))
		}
	}
	w.Run(1_000)

	w.mustSign(id)
}

// Concurrent requests for the same message under two keys each get a signature by their own key.
func TestConcurrentRequestsUseTheirOwnKeys(t *testing.T) {
	w := newWorld(t, 1, 2, 2, nil)
	items := w.items(1)
	otherKeys := dealBitcoin(2, 2, 2, all(2))

	w.approveAll(reqID(1), items)
	for i, key := range otherKeys {
		key.ID = [32]byte{42}
		must.Do(t, w.nodes[i].M.AddKey(key))
		w.Do(i, w.nodes[i].M.Approve(w.Now, reqID(2), key.ID, items, ""))
	}
	w.Run(1_000)

	w.mustSign(reqID(1))
	if got := w.nodes[0].signed[reqID(2)]; len(got) != 1 || !valid(otherKeys[0], items[0], got[0]) {
		t.Errorf("signatures = %x, want one that verifies under the second key", got)
	}
}

// Cancel withholds a partial signature that is still being computed, in any batch, even if the request is approved
// again before the job finishes.
func TestCancelDiscardsRunningSignature(t *testing.T) {
	for _, first := range []int{0, maxBatch} {
		tm := newTwoMembers(t, dealBitcoin(1, 2, 3, all(3)), 1)
		items := slices.Repeat(tm.items, first+1)
		tm.signer.Approve(tm.Now, tm.id, tm.keys[1].ID, items, name(0))
		ready, _ := tm.ask(0, message{kind: kindNeed, batch: batchID{tm.id, first}})
		tm.signer.inlineLimit = 0
		msg := tm.craft(ready[0])
		signing := tm.signer.Step(tm.Now, name(0), msg.encode())
		if len(signing.Work) != 1 {
			t.Fatalf("SIGN started %d jobs, want 1", len(signing.Work))
		}

		tm.signer.Cancel(tm.Now, tm.id)
		tm.signer.Approve(tm.Now, tm.id, tm.keys[1].ID, items, name(0))

		if got, _ := tm.answers(0, signing); len(got) > 0 {
			t.Errorf("batch at item %d: answers = %v, want none", first, kinds(got))
		}
	}
}

// Batches finish in any order, so Cancel must also stop the ones that follow a signed batch.
func TestCancelAfterASignedBatchDiscardsRunningSignature(t *testing.T) {
	tm := newTwoMembers(t, dealBitcoin(1, 2, 3, all(3)), 1)
	w := newKeyWorld(t, 1, tm.keys, nil)
	w.approveAll(reqID(9), tm.items)
	w.Run(1_000)
	signatures := slices.Repeat(w.nodes[0].signed[reqID(9)], maxBatch)

	// The first of two batches is signed.
	tm.signer.inlineLimit = 1 << 20
	tm.signer.Approve(tm.Now, tm.id, tm.keys[1].ID, slices.Repeat(tm.items, maxBatch+1), name(0))
	tm.ask(0, message{kind: kindDone, batch: batchID{tm.id, 0}, list: signatures})
	if left := tm.signer.requests[tm.id].left; left != 1 {
		t.Fatalf("%d batches are left, want 1", left)
	}

	// The second one's partial signature is still being computed.
	ready, _ := tm.ask(0, message{kind: kindNeed, batch: batchID{tm.id, maxBatch}})
	tm.signer.inlineLimit = 0
	msg := tm.craft(ready[0])
	signing := tm.signer.Step(tm.Now, name(0), msg.encode())
	if len(signing.Work) != 1 {
		t.Fatalf("SIGN started %d jobs, want 1", len(signing.Work))
	}

	tm.signer.Cancel(tm.Now, tm.id)

	if got, _ := tm.answers(0, signing); len(got) > 0 {
		t.Errorf("answers = %v, want none", kinds(got))
	}
}

// A batch that was signed before a cancellation isn't signed again after a new approval. If it counted twice, the
// request would complete with signatures missing.
func TestNewApprovalSkipsSignedBatches(t *testing.T) {
	w := newWorld(t, 1, 2, 2, nil)
	item := w.items(1)
	w.approveAll(reqID(1), item)
	w.Run(1_000)

	m := w.nodes[0].M
	id := reqID(2)
	items := slices.Repeat(item, maxBatch+1)
	m.Approve(w.Now, id, w.keys[0].ID, items, name(1))
	done := message{kind: kindDone, batch: batchID{id, maxBatch}, list: w.nodes[0].signed[reqID(1)]}
	m.Step(w.Now, name(1), done.encode())
	m.Cancel(w.Now, id)

	m.inlineLimit = 0
	if fx := m.Approve(w.Now, id, w.keys[0].ID, items, name(1)); len(fx.Work) != 1 {
		t.Errorf("got %d nonce jobs, want 1 for the unsigned batch", len(fx.Work))
	}
}

// Approve reports why it rejects a request.
func TestApproveRefuses(t *testing.T) {
	w := newWorld(t, 18, 1, 2, nil)
	m := w.nodes[0].M
	key := w.keys[0].ID
	good := w.items(1)
	change := func(f func(*Item)) []Item {
		items := cloneItems(good)
		f(&items[0])
		return items
	}

	tests := map[string]struct {
		key    [32]byte
		items  []Item
		reason string
	}{
		"no such key":    {[32]byte{1}, good, ReasonUnknownKey},
		"no items":       {key, nil, ReasonInvalid},
		"too many items": {key, slices.Repeat(good, maxItems+1), ReasonInvalid},
		"message":        {key, change(func(it *Item) { it.Message = []byte("hello") }), ReasonInvalid},
		"tweak range": {key, change(func(it *Item) {
			it.Tweaks = [][32]byte{[32]byte(bytes.Repeat([]byte{255}, 32))}
			it.XOnly = []bool{false}
		}), ReasonInvalid},
		"tweak modes": {key, change(func(it *Item) { it.XOnly = []bool{true} }), ReasonInvalid},
	}

	for what, row := range tests {
		fx := m.Approve(w.Now, reqID(1), row.key, row.items, "")
		if f, ok := fx.Out[0].(Failed); !ok || f.Reason != row.reason {
			t.Errorf("Approve (%s): events %+v, want Failed as %s", what, fx.Out, row.reason)
		}
	}
}

// AddKey rejects a key that is inconsistent, or whose share belongs to another member.
func TestAddKeyRefuses(t *testing.T) {
	w := newKeyWorld(t, 20, dealBitcoin(20, 2, 4, []int{0, 1, 3}), nil)
	foreign := w.keys[1].Share.(BitcoinShare).SecShare
	changes := map[string]func(*Key, *BitcoinShare){
		"negated":       func(_ *Key, s *BitcoinShare) { s.ThreshPK[0] ^= 1 },
		"foreign share": func(_ *Key, s *BitcoinShare) { s.SecShare = foreign },
		"zero share":    func(_ *Key, s *BitcoinShare) { s.SecShare = make([]byte, 32) },
		"short share":   func(_ *Key, s *BitcoinShare) { s.SecShare = s.SecShare[1:] },
		"fewer shares":  func(_ *Key, s *BitcoinShare) { s.PubShares = s.PubShares[:2] },
		"threshold":     func(_ *Key, s *BitcoinShare) { s.T = 4 },
		"not in order":  func(k *Key, _ *BitcoinShare) { slices.Reverse(k.Participants) },
		"twice":         func(k *Key, _ *BitcoinShare) { k.Participants[2] = k.Participants[1] },
		"non-member":    func(k *Key, _ *BitcoinShare) { k.Participants[2] = "mallory" },
		"without me": func(k *Key, _ *BitcoinShare) {
			k.Participants = []protocols.NodeID{name(1), name(2), name(3)}
		},
		"nobody": func(k *Key, _ *BitcoinShare) { k.Participants = nil },
		"another's place": func(k *Key, s *BitcoinShare) {
			k.Participants = k.Participants[:2]
			s.SecShare = foreign
		},
	}

	for what, change := range changes {
		k := w.keys[0]
		share := k.Share.(BitcoinShare)
		k.ID = [32]byte{42}
		k.Participants = slices.Clone(k.Participants)
		change(&k, &share)
		k.Share = share

		if err := w.nodes[0].M.AddKey(k); err == nil {
			t.Errorf("AddKey (%s) succeeded, want an error", what)
		}
	}

	s := fmt.Sprintf("%v %+v %#v", w.keys[0], w.keys[0], w.keys[0])
	secret := w.keys[0].Share.(BitcoinShare).SecShare
	for _, verb := range []string{"%v", "%x", "%#v"} {
		digits := strings.TrimPrefix(fmt.Sprintf(verb, secret), "[]byte") // a field prints its type as []uint8
		if strings.Contains(s, digits) {
			t.Errorf("a key prints its secret share in the format %s: %s", verb, s)
		}
	}
	if len(s) > 1000 {
		t.Errorf("a key prints as %s", s)
	}
}

// delta is the coordinator's timeout for a small request at a member that has no estimates.
const delta = 4 * protocols.InitialBound

func TestConfig(t *testing.T) {
	w := newWorld(t, 7, 2, 2, nil)
	changes := map[string]func(*Config){
		"non-member":    func(c *Config) { c.Self = "z" },
		"twice":         func(c *Config) { c.Members[1] = c.Members[0] },
		"nobody":        func(c *Config) { c.Members = nil },
		"crowd":         func(c *Config) { c.Members = make([]protocols.NodeID, protocols.MaxMembers+1) },
		"no randomness": func(c *Config) { c.Rand = nil },
		"no signature":  func(c *Config) { c.Sign = nil },
		"no verifier":   func(c *Config) { c.Verify = nil },
		"long name":     func(c *Config) { c.Members[1] = protocols.NodeID(make([]byte, protocols.MaxNodeID+1)) },
	}

	for what, change := range changes {
		cfg := w.config(0)
		change(&cfg)
		if _, err := New(cfg); !errors.Is(err, ErrConfig) {
			t.Errorf("New (%s): error %v, want ErrConfig", what, err)
		}
	}
}
