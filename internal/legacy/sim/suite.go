package sim

import (
	"fmt"
	"slices"

	"github.com/frostfed/frostfed/crypto/rfc9591"
	"github.com/frostfed/frostfed/internal/legacy/federation"
	"github.com/frostfed/frostfed/internal/policy"
	"github.com/frostfed/frostfed/protocols"
)

// Some worlds also have a key outside Bitcoin, of a suite that follows from the seed, with
// which operators sign messages.

const suiteLabel = "releases"

func (w *world) suite() rfc9591.Suite {
	return rfc9591.Suites()[w.seed%uint64(len(rfc9591.Suites()))]
}

func (wl *workload) scheduleSuite() {
	w := wl.w
	if w.knobs.Messages == 0 || w.knobs.T < 2 { // with a threshold of 1 the key would be everybody's
		return
	}
	wl.releases = &wantedKey{label: suiteLabel, ready: make(map[int]bool)}
	w.after(3_000+w.rng.Int64N(5_000), func() { wl.makeKey(wl.releases) })
	for i := range w.knobs.Messages {
		wl.messages = append(wl.messages, fmt.Sprintf("release %d", i))
	}
}

// ceremonies are the keys that operators want, of any kind.
func (wl *workload) ceremonies() []*wantedKey {
	if wl.releases == nil {
		return wl.keys
	}
	return append(slices.Clip(wl.keys), wl.releases)
}

func (wl *workload) releasesReady(m *member, d federation.KeyReady) {
	key := wl.releases
	if key == nil || d.Label != key.label {
		return
	}
	if len(key.ready) == 0 {
		if m.faulty {
			return // it may be alone with the key of an attempt that it stopped
		}
		key.id = d.Key
		for _, msg := range wl.messages {
			wl.w.after(wl.w.rng.Int64N(60_000), func() { wl.sign(msg) })
		}
	}
	if key.id == d.Key {
		key.ready[m.index] = true
	}
}

// sign lets an operator propose a message; when nothing came of it, or somebody forgot the
// signature, another one does.
func (wl *workload) sign(msg string) {
	w := wl.w
	if m := wl.pick(); m != nil && wl.releases.ready[m.index] && wl.missingMessage(msg) != "" {
		m.give(func(now protocols.Time) federation.Effects {
			id, e, err := m.core.SignMessage(now, wl.releases.id.String(), []byte(msg), false)
			w.trace.add(w.now, "sign %d %q: request %s %v", m.index, msg, id.String()[:8], err)
			return e
		})
	}
	w.after(60_000, func() { wl.sign(msg) })
}

// missingMessage says who lacks a signature of a message, of those with a share of the key.
func (wl *workload) missingMessage(msg string) string {
	found := false
	for _, m := range wl.w.honest() {
		if m.core == nil || !wl.releases.ready[m.index] {
			continue
		}
		if !slices.ContainsFunc(m.core.Requests(), func(r federation.RequestView) bool {
			return string(r.Message) == msg && len(r.Signatures) == 1
		}) {
			return fmt.Sprintf("%q is not signed at member %d", msg, m.index)
		}
		found = true
	}
	if !found {
		return fmt.Sprintf("nobody who could sign %q runs", msg)
	}
	return ""
}

// answerExternal is the operators' command, which is asked of everything in a world with messages.
func (m *member) answerExternal(id federation.RequestID) {
	m.w.after(1+m.w.rng.Int64N(3_000), func() {
		m.give(func(now protocols.Time) federation.Effects {
			return m.core.ExternalVerdict(now, id, policy.Verdict{Allow: true, Rule: policy.Allowed})
		})
	})
}

// messageSigned is I3: a stranger's verifier accepts what members believe to be signed.
func (c *checker) messageSigned(m *member, id federation.RequestID) {
	r, err := m.core.Request(id.String())
	if err != nil || r.Kind != federation.KindMessage {
		return
	}
	if !rfc9591.Verify(r.Suite, r.PublicKey, rfc9591.SignedBytes(r.Message), r.Signatures[0]) {
		c.w.fail("I3", "member %d holds a signature of %q that does not verify", m.index, r.Message)
	}
}
