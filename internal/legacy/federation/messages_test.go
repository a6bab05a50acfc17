//go:build legacy

package federation

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/frostfed/frostfed/internal/policy"
)

// One member asks for more signatures than it may: the others take the first ones, and those of
// other members. What nobody signs expires, and the oldest are forgotten, from disk too.
func TestMessagesAreBounded(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 4, nil)
	w.newKey("main")
	w.bury(1)
	core, mallory := w.cores[0], w.configs[1].Self
	k, err := core.keys.find("main")
	w.must(err)
	ask := func(n int) {
		var out Effects
		m := message{key: k.id, body: fmt.Append(nil, "message ", n)}
		w.must(core.takeMessage(w.Now, &out, core.acting, mallory, m.content()))
		w.settle(0, out)
	}
	for n := range maxMessages + 5 {
		ask(n)
	}
	if n := len(core.messages); n != maxMessages {
		t.Fatalf("%d messages", n)
	}
	sign := func() error {
		_, e, err := core.SignMessage(w.Now, "main", []byte("another member's"), true)
		w.settle(0, e)
		return err
	}
	if err := sign(); err != nil {
		t.Errorf("another member has no room: %v", err)
	}
	w.Queue = nil
	w.bury(expiry + 1)
	ask(maxMessages + 5)
	onDisk := 0
	for key := range w.Nodes[0].Disk {
		if strings.HasPrefix(key, "f/r/") {
			onDisk++
		}
	}
	if want := keepMessages + 2; len(core.messages) != want || onDisk != want {
		t.Errorf("%d messages, %d on disk, want %d", len(core.messages), onDisk, want)
	}
	for n := range maxMessages {
		core.messages[RequestID{byte(n), byte(n >> 8)}] = &message{proposer: core.cfg.Self, since: core.height()}
	}
	if err := sign(); !errors.Is(err, ErrTooManyOpen) {
		t.Errorf("one more of its own: %v", err)
	}
}

// One member has many messages judged by a slow command. A payout does not wait for them, and
// another member's message only for its turn.
func TestCommandTakesTurns(t *testing.T) {
	t.Parallel()
	w := treasured(t, 4, 1, judgedByCommand)
	core := w.cores[0]
	k, err := core.keys.find("main")
	if err != nil {
		t.Fatal(err)
	}
	send := func(from int, text string) (id RequestID) {
		var out Effects
		m := message{key: k.id, body: []byte(text)}
		if err := core.takeMessage(w.Now, &out, core.acting, w.configs[from].Self, m.content()); err != nil {
			t.Fatal(err)
		}
		w.settle(0, out)
		return RequestID(core.acting.proposalID(requestTag, w.configs[from].Self, m.content()))
	}
	for n := range 64 {
		send(1, fmt.Sprint("message ", n))
	}
	if n := len(decisionsOf[AskExternal](w, 0)); n != maxAsked-1 {
		t.Errorf("the command judges %d messages at once, want %d", n, maxAsked-1)
	}
	list := payouts(t, "week 1", 3, 10_000)
	w.addList(list, 0)
	asked := decisionsOf[AskExternal](w, 0)
	if last := asked[len(asked)-1]; last.Request != RequestID(list.ID()) {
		t.Error("the payout waits for messages")
	}
	other := send(2, "another member's")
	for _, ask := range asked[:2] { // the payout keeps its place
		w.settle(0, core.ExternalVerdict(w.Now, ask.Request, policy.Verdict{Rule: policy.ExternalTimeout}))
	}
	if asked = decisionsOf[AskExternal](w, 0); len(asked) != maxAsked+1 || asked[maxAsked].Request != other {
		t.Errorf("%d questions; the next one is not about the other member's message", len(asked))
	}
}

// Nobody signs a message that has expired: neither members that approved it in time, nor one whose
// command answers late.
func TestExpiredIsNotSigned(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 4, judgedByCommand)
	w.newKey("main")
	w.bury(1)
	id := w.signs(0, "main", "hello")
	allow := func(i int) {
		w.settle(i, w.cores[i].ExternalVerdict(w.Now, id, policy.Verdict{Allow: true, Rule: policy.Allowed}))
		w.run()
	}
	allow(0)
	w.bury(expiry + 1)
	for _, i := range []int{1, 2, 3} {
		allow(i)
	}
	for i, core := range w.cores {
		if r, err := core.Request(id.String()); err != nil || len(r.Signatures) > 0 {
			t.Errorf("member %d: %s, %d signatures, %v", i, r.State, len(r.Signatures), err)
		}
	}
}

// A member that is cut off wants a message signed. The others get it when they hear each other again, and sign it unless it has
// expired meanwhile.
func TestMessageThatComesLate(t *testing.T) {
	t.Parallel()
	for away, signatures := range map[int]int{1: 1, expiry + 1: 0} {
		w := newWorld(t, 4, judgedByCommand)
		w.newKey("main")
		w.bury(1)
		w.deliver = func(p packet) bool { return p.from == 0 || p.to == 0 }
		id := w.signs(0, "main", "hello")
		w.bury(away)
		w.deliver = nil
		w.run()
		w.answer()
		for i, core := range w.cores {
			if r, err := core.Request(id.String()); err != nil || len(r.Signatures) != signatures {
				t.Errorf("%d blocks later: member %d: %s, %d signatures, %v", away, i, r.State, len(r.Signatures), err)
			}
		}
	}
}

// All members restart before a message has enough approvals. They judge and sign it when they have read the blocks since then, unless
// it expired meanwhile.
func TestMessageWhileAllAreAway(t *testing.T) {
	t.Parallel()
	for away, signatures := range map[int]int{1: 1, expiry + 1: 0} {
		w := newWorld(t, 4, judgedByCommand)
		w.newKey("main")
		w.bury(1)
		id := w.signs(0, "main", "hello")
		allow := func(members ...int) {
			for _, i := range members {
				w.settle(i, w.cores[i].ExternalVerdict(w.Now, id, policy.Verdict{Allow: true, Rule: policy.Allowed}))
			}
			w.run()
		}
		want := func(when string, signatures int) {
			for i, core := range w.cores {
				if r, err := core.Request(id.String()); err != nil || len(r.Signatures) != signatures {
					t.Errorf("%d blocks later, %s: member %d: %s, %d signatures, %v", away, when, i, r.State, len(r.Signatures), err)
				}
			}
		}
		allow(0, 1)
		for i := range w.cores {
			w.kill(i)
		}
		w.bury(away)
		for i := range w.cores {
			w.Start(i)
		}
		w.Run(0)
		for i, core := range w.cores {
			for j, other := range w.configs {
				if i != j {
					w.settle(i, core.PeerUp(w.Now, other.Self))
				}
			}
		}
		allow(2, 3)
		want("before they read blocks", 0)
		for i, core := range w.cores {
			w.follow(i)
			w.settle(i, core.ChainReady(w.Now, true))
		}
		allow(2, 3)
		want("with all blocks", signatures)
	}
}

// Blocks that a member reads late do not let a message expire: it came when they were old already.
func TestMessageWhileBlocksAreRead(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 4, judgedByCommand)
	w.newKey("main")
	w.bury(1)
	w.settle(0, w.cores[0].ChainReady(w.Now, false))
	id := w.signs(0, "main", "hello")
	w.bury(expiry + 1)
	for _, core := range w.cores[1:] {
		core.messages[id].since = core.height() // these had read them before
	}
	w.settle(0, w.cores[0].ChainReady(w.Now, true))
	for i, core := range w.cores[:3] {
		w.settle(i, core.ExternalVerdict(w.Now, id, policy.Verdict{Allow: true, Rule: policy.Allowed}))
	}
	w.run()
	for i, core := range w.cores[:3] {
		if r, err := core.Request(id.String()); err != nil || len(r.Signatures) != 1 {
			t.Errorf("member %d: %s, %d signatures, %v", i, r.State, len(r.Signatures), err)
		}
	}
}

// A member that has left still speaks with the others in its old epoch. It cannot ask there for a signature with the new key.
func TestFormerMemberAsksForSignature(t *testing.T) {
	t.Parallel()
	w := foundedClub(t, 5)
	left, c := w.people[4], w.people[0].core
	w.do(left, func(c *Core) (Effects, error) { return c.Leave(w.Now) })
	w.until("epoch 1 acts with four", 60, func() bool { return w.acts(1) && len(w.members()) == 4 })
	w.mine(2)
	for number, want := range []policy.Rule{policy.KeyUnknown, MessagesOff} {
		m := &message{era: c.eraOfEpoch(uint32(number)), key: c.bonded.keyMade(w.state().Key).id, body: []byte("x")}
		if v := c.judgeMessage(m); v.Rule != want {
			t.Errorf("asked in epoch %d: %+v", number, v)
		}
	}
}
