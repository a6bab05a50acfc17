package sign

import (
	"slices"
	"testing"

	"github.com/frostfed/frostfed/crypto/rfc9591"
	"github.com/frostfed/frostfed/protocols"
)

// TestStockOnlySignsOneItem tries to use a single stock nonce for more than that.
func TestStockOnlySignsOneItem(t *testing.T) {
	for _, tt := range []struct{ items, sessionNonces int }{{2, 1}, {1, 2}, {2, 2}} {
		tm, sign := newStocked(t, dealBitcoin(1, 2, 3, all(3)), true)
		tm.items = tm.world.items(tt.items)
		tm.approveFor(0)

		sign.list = slices.Repeat(sign.list, tt.sessionNonces)
		if got, _ := tm.ask(0, sign); slices.Contains(kinds(got), kindPSig) {
			t.Errorf("%+v: got a partial signature, want none", tt)
		}
	}
}

// TestStockSessionOnlyBlamesACheater has a signer spoil a fast session, by cheating or by computing other items.
func TestStockSessionOnlyBlamesACheater(t *testing.T) {
	const signer = 1
	for scheme, keys := range keysByScheme(t) {
		for _, isCheating := range []bool{false, true} {
			w := newKeyWorld(t, 1, stocked(keys), withRoundTrip)
			w.Delay = func(int, int) protocols.Time { return trip / 2 }
			w.signBurst(0, 1)
			w.Run(2 * trip)

			id := reqID(1)
			w.asked[id] = w.items(2)[1:] // unlike the first request, it has a tweak if the key allows one
			items := w.asked[id]
			if isCheating {
				w.nodes[signer].tamper = w.byzantine(signer, flip)
			} else {
				items = w.items(1)
				w.nodes[signer].tamper = func(_ int, m *message) []*message { return []*message{m} } // skips watch
			}
			w.Do(0, w.nodes[0].M.Approve(w.Now, id, keys[0].ID, w.asked[id], name(0)))
			b := w.nodes[0].M.requests[id].batches[0]
			w.Do(signer, w.nodes[signer].M.Approve(w.Now, id, keys[0].ID, items, name(0)))
			w.Run(3 * trip)
			if b.fast == nil || !slices.Contains(b.fast.signers, signer) || !b.fast.answered() {
				t.Fatalf("%s: the signer didn't answer in a fast session", scheme)
			}

			w.Do(2, w.nodes[2].M.Approve(w.Now, id, keys[0].ID, w.asked[id], name(0)))
			w.Run(10 * trip)
			w.mustSign(id, 0)
			if isCheating {
				w.mustBlame(FaultBadPartial, signer)
			} else {
				w.mustNotBlame()
			}
		}
	}
}

// TestBackupCoordinatorGetsNoStock has a member ask for nonces in another's request, and use them in its own.
func TestBackupCoordinatorGetsNoStock(t *testing.T) {
	tm := newTwoMembers(t, stocked(dealBitcoin(1, 2, 3, all(3))), 1)
	tm.approveFor(2)
	ready, _ := tm.ask(0, message{kind: kindNeed, batch: batchID{request: tm.id}})

	tm.id = reqID(10)
	tm.approveFor(0)
	ready[0].batch = batchID{request: tm.id}
	if got, _ := tm.ask(0, tm.craft(ready[0])); slices.Contains(kinds(got), kindPSig) {
		t.Error("the nonces signed for another proposer's request")
	}
}

// TestLateReadyIsCheckedBeforeItBecomesStock matters because RFC 9591 nonces are concatenated, so one of the wrong
// length would spoil the other signers' too.
func TestLateReadyIsCheckedBeforeItBecomesStock(t *testing.T) {
	w := newKeyWorld(t, 1, stocked(dealSuite(t, rfc9591.Ed25519, 2, 3)), withRoundTrip)
	w.signBurst(0, 1)
	m := w.nodes[0].M
	f := m.history[0]
	m.DropStock()

	nonce := make([]byte, f.key.nonceSize())
	tests := []struct {
		name   string
		digest [32]byte
		list   [][]byte
		want   int
	}{
		{"wrong digest", [32]byte{}, [][]byte{nonce}, 0},
		{"short nonce", f.digest, [][]byte{nonce[1:]}, 0},
		{"two nonces", f.digest, [][]byte{nonce, nonce}, 0},
		{"new nonce", f.digest, [][]byte{nonce}, 1},
		{"repeated nonce", f.digest, [][]byte{nonce}, 1},
	}
	for _, tt := range tests {
		ready := message{kind: kindReady, batch: f.batch, digest: tt.digest, list: tt.list}
		m.Step(w.Now, name(1), ready.encode())
		if got := len(m.peers[1].supplied); got != tt.want {
			t.Fatalf("%s: %d nonces in stock, want %d", tt.name, got, tt.want)
		}
	}
}
