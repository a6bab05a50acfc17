package sim

import (
	"bytes"
	"fmt"
	"slices"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/crypto/rfc9591"
	"github.com/frostfed/frostfed/internal/legacy/federation"
	"github.com/frostfed/frostfed/protocols"
)

// workload is what operators and payers want of a federation whose members do not change: keys,
// coins, payouts, signed messages.
type workload struct {
	w        *world
	keys     []*wantedKey
	releases *wantedKey // outside Bitcoin, or nil
	messages []string
	last     bool // the last bill is written: it wants all that is left
	finished bool
}

// wantedKey is a key that operators want.
type wantedKey struct {
	label   string
	asked   int64            // when somebody first asked for it
	id      federation.KeyID // once some member has it
	ready   map[int]bool     // members that have it
	scripts [][]byte         // addresses given out
}

func newWorkload(w *world) *workload {
	return &workload{w: w}
}

func (wl *workload) schedule() {
	w, k := wl.w, wl.w.knobs
	for i := range k.Keys {
		key := &wantedKey{label: fmt.Sprintf("key%d", i), ready: make(map[int]bool)}
		wl.keys = append(wl.keys, key)
		w.after(3_000+w.rng.Int64N(5_000), func() { wl.makeKey(key) })
	}
	for range k.Lists {
		w.bill(1 + w.rng.IntN(12))
	}
	// Without keys most worlds are dull, so the adversary mostly waits for them;
	// see keyReady.
	if k.Early && !k.Adaptive {
		w.after(1_000, func() { w.turnFaulty(int(w.seed % 7)) })
	}
	wl.scheduleSuite()
	if k.Versions > 0 {
		wallet := newWallet(wl)
		w.spent = []*bill{wallet.bill}
		w.after(20_000, wallet.turn)
	}
	w.after(5_000, wl.review)
}

// pick returns a random running honest member, or nil.
func (wl *workload) pick() *member {
	var up []*member
	for _, m := range wl.w.honest() {
		if m.core != nil {
			up = append(up, m)
		}
	}
	if len(up) == 0 {
		return nil
	}
	return up[wl.w.rng.IntN(len(up))]
}

// makeKey asks for a key as long as no honest member has it or knows of a ceremony
// that may still make it. A command may be lost with the process that was given
// it, and a ceremony may fail with too many members excluded.
func (wl *workload) makeKey(key *wantedKey) {
	w := wl.w
	if len(key.ready) > 0 {
		return
	}
	for _, m := range w.honest() {
		if m.core != nil && slices.ContainsFunc(m.core.Keys(), func(v federation.KeyView) bool {
			return v.Label == key.label && v.Phase != "failed"
		}) {
			w.after(20_000, func() { wl.makeKey(key) })
			return
		}
	}
	if m := wl.pick(); m != nil {
		m.give(func(now protocols.Time) federation.Effects {
			var suite rfc9591.Suite
			if key == wl.releases {
				suite = w.suite()
			}
			_, e, err := m.core.NewSuiteKey(now, key.label, suite)
			w.trace.add(w.now, "new key %d %s: %v", m.index, key.label, err)
			if err == nil && key.asked == 0 {
				key.asked = w.now
			}
			return e
		})
	}
	w.after(20_000, func() { wl.makeKey(key) })
}

// keyReady notes that a member may use a key, and begins to fund it.
func (wl *workload) keyReady(m *member, d federation.KeyReady) {
	wl.releasesReady(m, d)
	for _, key := range wl.keys {
		if key.label != d.Label {
			continue
		}
		if len(key.ready) == 0 {
			key.id = d.Key
			for range wl.w.knobs.Fundings {
				wl.w.after(wl.w.rng.Int64N(30_000), func() { wl.fund(key) })
			}
		}
		if key.id == d.Key {
			key.ready[m.index] = true
			wl.w.check.stats.KeyTime = max(wl.w.check.stats.KeyTime, wl.w.now-key.asked)
		}
	}
	w := wl.w
	for _, key := range wl.keys {
		if len(key.ready) < w.knobs.N {
			return
		}
	}
	if !w.knobs.Early && !w.knobs.Adaptive {
		w.after(1+w.rng.Int64N(20_000), func() { w.turnFaulty(int(w.seed % 7)) })
	}
}

// fund pays to a fresh address of some member. Payers ask again until they get one: the log may
// have to give it first, and a process may die with the question.
func (wl *workload) fund(key *wantedKey) {
	w, paid := wl.w, false
	if m := wl.pick(); m != nil {
		m.give(func(now protocols.Time) federation.Effects {
			d, fx, err := m.core.NewAddress(now, key.id.String(), "")
			w.trace.add(w.now, "address %d: %s %v", m.index, d.Address, err)
			if paid = err == nil; paid {
				key.scripts = append(key.scripts, d.Script)
				amount := 200_000 + w.rng.Int64N(600_000)
				w.after(1_000, func() { w.chain.fund(d.Script, amount) }) // people need a moment to copy it
			}
			return fx
		})
	}
	w.after(3_000, func() {
		if !paid {
			wl.fund(key)
		}
	})
}

// stolen has payers that took a payment back make another one.
func (wl *workload) stolen(script []byte) {
	for _, key := range wl.keys {
		if slices.ContainsFunc(key.scripts, func(s []byte) bool { return bytes.Equal(s, script) }) {
			wl.w.after(10_000+wl.w.rng.Int64N(20_000), func() { wl.fund(key) })
		}
	}
}

// review looks now and then whether all is done. Then operators want the rest of the money to be
// paid: a coin that something freezes would be missed. After that no more blocks are needed, and
// everybody can catch up with the tip.
func (wl *workload) review() {
	w := wl.w
	if w.calm && !wl.last && wl.missing() == "" {
		wl.last = true
		wl.clear()
	}
	w.idle = wl.last && wl.missing() == ""
	if w.idle && wl.caughtUp() {
		w.trace.add(w.now, "done")
		wl.finished = true
		w.check.final()
		return
	}
	w.after(5_000, wl.review)
}

// clear has all operators want nearly everything to be paid that the richest key has.
func (wl *workload) clear() {
	w := wl.w
	var most bitcoin.Sat
	for _, m := range w.honest() {
		for _, v := range m.core.Keys() {
			most = max(most, v.Balance)
		}
	}
	if most < 50_000 {
		return
	}
	b := newBill(w, most-most/10)
	w.check.proposed[b.request()] = w.now
	for _, m := range w.members {
		w.want(m, b, 0)
	}
}

// caughtUp says that all honest members know the tip.
func (wl *workload) caughtUp() bool {
	return !slices.ContainsFunc(wl.w.honest(), func(m *member) bool {
		known := m.core.Blocks()
		return len(known) == 0 || known[len(known)-1].Hash != wl.w.chain.tip()
	})
}

// missing names the first thing that every honest member should have by now.
func (wl *workload) missing() string {
	w := wl.w
	for _, m := range w.honest() {
		if m.core == nil {
			return fmt.Sprintf("member %d is down", m.index)
		}
		if known := m.core.Blocks(); len(known) == 0 || !w.chain.holds(known[len(known)-1]) {
			return fmt.Sprintf("member %d has not seen a reorganisation", m.index) // which may undo payments
		}
	}
	for _, key := range wl.ceremonies() {
		for _, m := range w.honest() {
			if what := wl.missingKey(key, m); what != "" {
				return what
			}
		}
	}
	for _, msg := range wl.messages {
		if what := wl.missingMessage(msg); what != "" {
			return what
		}
	}
	for _, b := range w.bills {
		for _, m := range w.honest() {
			if what := wl.missingPayout(b, m); what != "" {
				return what
			}
		}
	}
	if w.mining != nil {
		return w.mining.missing()
	}
	return ""
}

// missingKey says what is missing of a key at a member. A member that was excluded
// while it was made has no part of it.
func (wl *workload) missingKey(key *wantedKey, m *member) string {
	if wl.w.check.excluded(key.label, m.index) {
		return ""
	}
	for _, v := range m.core.Keys() {
		if v.ID == key.id && v.ID != (federation.KeyID{}) && (v.Phase == "complete" || wl.w.knobs.faulty() > 0) {
			return ""
		}
	}
	return fmt.Sprintf("%s is not complete at member %d", key.label, m.index)
}

// missingPayout says how far a payment is at a member. One that has no part in some key does not see
// what that key pays.
func (wl *workload) missingPayout(b *bill, m *member) string {
	r, err := m.core.Request(b.request().String())
	if err == nil && r.State == federation.StateConfirmed || !wl.complete(m) {
		return ""
	}
	return fmt.Sprintf("%s at member %d is %q, waits for %q (%v)", b.lists[0].Reference, m.index, r.State, r.Waits, err)
}

// complete reports whether a member has a share of all Bitcoin keys.
func (wl *workload) complete(m *member) bool {
	return !slices.ContainsFunc(wl.keys, func(key *wantedKey) bool { return !key.ready[m.index] })
}

// overdue ends a world whose calm did not suffice.
func (wl *workload) overdue() {
	if what := wl.missing(); what != "" {
		wl.w.check.stuck(what)
	} else if !wl.caughtUp() {
		wl.w.check.stuck("some members do not know the tip")
	} else if !wl.last {
		wl.w.check.stuck("there was no time for the last bill")
	}
	wl.finished = true
}

func (wl *workload) over() bool { return wl.finished }
func (wl *workload) room() int  { return wl.w.knobs.N }
