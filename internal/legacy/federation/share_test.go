//go:build legacy

package federation

import (
	"encoding/hex"
	"fmt"
	"slices"
	"testing"

	"golang.org/x/crypto/cryptobyte"

	"github.com/frostfed/frostfed/crypto/memberkey"
	"github.com/frostfed/frostfed/protocols"
	"github.com/frostfed/frostfed/protocols/acked"
	"github.com/frostfed/frostfed/protocols/echo"
)

// What a member may take up of the others, it must not be able to take up at one of them alone.

// flood is a vote for many broadcasts. Their sender signed them and never sends
// their payload, so whoever gets the votes alone knows of them.
func flood(t testing.TB, e *era, host *memberkey.HostKey, self protocols.NodeID) (out [][]byte) {
	t.Helper()
	short := func(b *cryptobyte.Builder, v string) {
		b.AddUint8LengthPrefixed(func(b *cryptobyte.Builder) { b.AddBytes([]byte(v)) })
	}
	for i := range 512 {
		id := [32]byte{0: byte(i), 1: byte(i >> 8), 31: 0xee}
		topic := "dkg/" + hex.EncodeToString(id[:]) + "/m1"
		hash := echo.HashPayload([]byte("x"))
		pre := cryptobyte.NewBuilder(nil)
		short(pre, "frostfed/v1/echo send")
		pre.AddBytes(e.context[:])
		short(pre, string(self))
		short(pre, topic)
		pre.AddBytes(hash[:])
		sig, err := host.Sign(pre.BytesOrPanic(), [32]byte{1})
		if err != nil {
			t.Fatal(err)
		}
		b := cryptobyte.NewBuilder([]byte{2}) // ECHO
		short(b, string(self))
		short(b, topic)
		b.AddBytes(hash[:])
		b.AddBytes(sig[:])
		out = append(out, b.BytesOrPanic())
	}
	return out
}

// One of four members uses up its share of broadcasts at one victim. The victim still gets its part
// of the key.
func TestFullShareExcludesNobody(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 4, func(_ int, cfg *Config) { cfg.Silence = 5_000 })
	const liar, victim = 3, 2
	from := w.cores[liar]
	for _, body := range flood(t, from.acting, from.acting.host, from.cfg.Self) {
		from.sendIn(w.Now, from.acting, w.configs[victim].Self, protocols.Echo, body)
	}
	w.run()
	w.newKey("main")
	for _, k := range w.cores[0].keys.sorted() {
		if !slices.Contains(k.participants, w.configs[victim].Self) {
			t.Error("the victim has no part of the key")
		}
	}
}

// The same while members with bonds make the key of the next epoch: nobody is expelled.
func TestFullShareCostsNoBond(t *testing.T) {
	t.Parallel()
	w := foundedClub(t, 4)
	liar, victim := w.people[3], w.people[2]
	w.faulty[liar.cfg.Self] = true
	done := make(map[*era]bool)
	w.after = func(p *person, e *Effects) {
		if p != victim || victim.core == nil {
			return
		}
		for o := range victim.core.live() {
			if o.making == nil || o.making.founding || done[o] {
				continue
			}
			done[o] = true // before the liar's first message comes
			host := &keysOf(t, liar.id, o.number).Host
			if host.Public() != o.scope.Members()[o.scope.Index(liar.cfg.Self)].Host {
				t.Fatal("another host key than that of the epoch")
			}
			for _, body := range flood(t, o, host, liar.cfg.Self) {
				victim.core.receive(w.Now, e, acked.Received{From: liar.cfg.Self, Protocol: protocols.Echo, Body: append(o.tag[:], body...)})
			}
		}
	}
	w.do(w.people[0], func(c *Core) (Effects, error) { return c.Renew(w.Now) })
	w.until("epoch 1 acts", 60, func() bool { return w.acts(1) })
	if len(done) == 0 || len(w.members()) != 4 {
		t.Errorf("%d members of epoch 1, %d floods", len(w.members()), len(done))
	}
}

// A member proposes more keys than it may. All members start the same ones.
func TestKeysAtOnce(t *testing.T) {
	if !*full {
		t.Skip("takes long; -full runs it")
	}
	t.Parallel()
	w := newWorld(t, 4, nil)
	from := w.cores[3]
	for i := range MaxKeys/4 + 3 {
		p := &ceremony{Label: fmt.Sprintf("key%d", i), T: from.acting.t, MinMembers: 3, Nonce: [16]byte{byte(i)}, era: from.acting, proposer: from.cfg.Self}
		from.keys.asked[from.acting.proposalID(ceremonyTag, from.cfg.Self, p.encode())] = p
	}
	from.acting.log.outdated = true
	w.run()
	want := w.cores[0].keys.proposals
	if len(want) != MaxKeys/4 {
		t.Errorf("%d keys", len(want))
	}
	for i, core := range w.cores {
		for id := range want {
			if core.keys.proposals[id] == nil {
				t.Errorf("member %d takes no part in a key that others make", i)
			}
		}
	}
}

// Members with proof that another one lied do not let it go with its bond.
func TestLiarLeaves(t *testing.T) {
	t.Parallel()
	w := foundedClub(t, 5)
	liar := w.people[4]
	w.equivocate(liar)
	w.do(liar, func(c *Core) (Effects, error) { return c.Leave(w.Now) })
	w.until("epoch 1 acts", 60, func() bool { return w.acts(1) })
	if got := w.refunded(liar.id); got != 0 || len(w.members()) != 4 {
		t.Errorf("refund of %v, %d members", got, len(w.members()))
	}
}

// A member hears of a key generation when the others have sent all their first messages. It has every one
// of them then, also if it had no room to keep them.
func TestEarlyDealing(t *testing.T) {
	t.Parallel()
	const late = 2
	for _, room := range []bool{true, false} {
		w := newWorld(t, 4, nil)
		w.kill(late)
		w.newKey("main")
		w.start(late)
		e := w.cores[late].acting
		if !room {
			for _, id := range e.members {
				e.earlyBytes[id] = maxEarly
			}
		}
		early := false
		for range 20 {
			w.step()
			early = early || len(e.early) > 0 || e.missed
		}
		if !early {
			t.Errorf("room %v: the first messages did not come early", room)
		}
		w.run()
		for i, core := range w.cores {
			if keys := core.Keys(); len(keys) != 1 || keys[0].Phase != "complete" || keys[0].N != 4 {
				t.Errorf("room %v, member %d: %+v", room, i, keys)
			}
		}
	}
}
