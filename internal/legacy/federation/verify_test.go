//go:build legacy

package federation

import (
	"errors"
	"fmt"
	"slices"
	"testing"

	"github.com/btcsuite/btcd/btcec/v2"
	"github.com/btcsuite/btcd/btcec/v2/schnorr"
)

// until steps until a member sees the phase of the one key there is.
func (w *world) until(member int, phase string) {
	w.Helper()
	for range 2000 {
		if core := w.cores[member]; core != nil {
			if keys := core.Keys(); len(keys) == 1 && keys[0].Phase == phase {
				return
			}
		}
		w.step()
	}
	w.Fatalf("member %d never sees the key %s", member, phase)
}

func (w *world) propose(label string) {
	w.Helper()
	_, e, err := w.cores[0].NewKey(w.Now, label)
	w.must(err)
	w.settle(0, e)
}

// mustBeVerified checks the key's signature as btcec does, and that addresses are
// given out.
func (w *world) mustBeVerified(members ...int) {
	w.Helper()
	for _, i := range members {
		core := w.cores[i]
		v := core.Keys()[0]
		if v.Phase != "complete" {
			w.Errorf("member %d: the key is %s", i, v.Phase)
			continue
		}
		pub, err := btcec.ParsePubKey(v.PublicKey)
		w.must(err)
		sig, err := schnorr.ParseSignature(v.Verification[:])
		message := core.keys.keys[v.ID].verification.message
		if err != nil || !sig.Verify(message[:], pub) {
			w.Errorf("member %d: no verification signature", i)
		}
		if other := w.cores[members[0]].keys.keys[v.ID].verification.message; message != other {
			w.Errorf("member %d means another message", i)
		}
		w.address(i, "main")
	}
}

// ready counts the events by which a member says that a key may be used.
func (w *world) ready(i int) (fresh, again int) {
	for _, d := range w.out[i] {
		if r, ok := d.(KeyReady); ok && r.Fresh {
			fresh++
		} else if ok {
			again++
		}
	}
	return fresh, again
}

// No address before the members have signed with the key: not while it is
// generated, not while it is verified.
func TestNoAddressBeforeVerification(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 4, nil)
	w.propose("main")
	seen, got := make([]bool, 4), make([]bool, 4)
	for range 60 {
		w.step()
		for i, core := range w.cores {
			if got[i] {
				continue
			}
			_, _, err := core.NewAddress(w.Now, "main", "")
			got[i] = err == nil || errors.Is(err, ErrAddressSoon)
			fresh, _ := w.ready(i)
			if keys := core.Keys(); len(keys) == 1 && keys[0].Phase == PhaseVerifying {
				seen[i] = true
				if core.Status().Keys != 0 {
					t.Fatal("a key in verification is counted as usable")
				}
			}
			if got[i] != (fresh == 1) {
				t.Fatalf("member %d: ready %d times, NewAddress: %v", i, fresh, err)
			}
			if !got[i] && !errors.Is(err, ErrKeyNotReady) && !errors.Is(err, ErrKeyUnknown) {
				t.Fatal(err)
			}
		}
	}
	w.mustBeVerified(0, 1, 2, 3)
	if slices.Contains(seen, false) {
		t.Errorf("verifying was seen by %v", seen)
	}
}

// f members fall silent when the key is there and before it is verified; one of
// them comes back when no process is left that took part in the signature.
func TestVerificationOutlivesSilence(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 7, nil)
	w.propose("main")
	w.until(5, PhaseVerifying)
	w.kill(5)
	w.kill(6)
	w.run()
	w.mustBeVerified(0, 1, 2, 3, 4)
	for i := range 5 {
		w.kill(i)
		w.start(i)
	}
	w.run()
	w.start(5)
	w.run()
	w.mustBeVerified(0, 5)
	if fresh, _ := w.ready(5); fresh != 1 {
		t.Errorf("member 5 said %d times that the key is new", fresh)
	}
}

// Whenever members crash, all of them or one, the key is verified in the end, once,
// and stays so.
func TestVerificationAndCrashes(t *testing.T) {
	t.Parallel()
	step := 8
	if *full {
		step = 1
	}
	for after := 0; after < 10; after += step {
		for _, victims := range [][]int{{0, 1, 2, 3}, {2}} {
			t.Run(fmt.Sprint(after, victims), func(t *testing.T) {
				w := newWorld(t, 4, nil)
				w.propose("main")
				w.until(2, PhaseVerifying)
				for range after {
					w.step()
				}
				for _, i := range victims {
					w.kill(i)
				}
				w.Lose(func(int, int) bool { return true })
				for _, i := range victims {
					w.start(i)
				}
				w.run()
				w.mustBeVerified(0, 1, 2, 3)
				for i := range 4 {
					before := w.cores[i].Keys()[0].Verification
					w.kill(i)
					w.out[i] = nil
					w.start(i)
					w.run()
					if fresh, again := w.ready(i); fresh != 0 || again != 1 || w.cores[i].Keys()[0].Verification != before {
						t.Errorf("member %d after another start: %d new, %d again", i, fresh, again)
					}
				}
			})
		}
	}
}
