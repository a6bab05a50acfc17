//go:build legacy

package federation

import (
	"bytes"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/codec"
	"github.com/frostfed/frostfed/internal/legacy/federation/treasury"
	"github.com/frostfed/frostfed/internal/policy"
	"github.com/frostfed/frostfed/protocols"
	"github.com/frostfed/frostfed/protocols/acked"
	_ "github.com/frostfed/frostfed/test/fixed"
)

// What any member says about a request, every member can read.
func TestTextsOfHonestMembersAreReadable(t *testing.T) {
	t.Parallel()
	form := func(s *string) func(*codec.Codec) { return func(f *codec.Codec) { text(f, s) } }
	rapid.Check(t, func(t *rapid.T) {
		said := string(rapid.SliceOfN(rapid.Byte(), 0, 2*maxText).Draw(t, "bytes"))
		if rapid.Bool().Draw(t, "unicode") {
			said = rapid.StringN(0, -1, 2*maxText).Draw(t, "text")
		}
		if got := ""; !codec.Read(codec.Write(form(&said)), form(&got)) {
			t.Fatalf("%q is not readable", said)
		}
	})
	long, got := strings.Repeat("€", maxText), ""
	if !codec.Read(codec.Write(form(&long)), form(&got)) || got != strings.Repeat("€", maxText/3) {
		t.Errorf("cut to %q", got)
	}
}

func TestNotices(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 4, nil)
	core, from := w.cores[0], w.configs[1].Self
	text := func(s string) []byte {
		return append([]byte{byte(len(s) >> 8), byte(len(s))}, s...)
	}
	verdict := func(allow byte, rule, reason string) []byte {
		return bytes.Join([][]byte{{noticeVerdict}, make([]byte, 32), {allow}, text(rule), text(reason)}, nil)
	}
	hello := func(version string) []byte {
		return bytes.Join([][]byte{{noticeHello}, text(version), make([]byte, 4+32)}, nil)
	}
	for name, r := range map[string]struct {
		body []byte
		ok   bool
	}{
		"hello":           {hello("1.0"), true},
		"verdict":         {verdict(1, "allowed", ""), true},
		"empty":           {nil, false},
		"unknown kind":    {[]byte{99}, false},
		"only with bonds": {[]byte{noticeNext}, false},
		"truncated":       {hello("1.0")[:20], false},
		"trailing byte":   {append(hello("1.0"), 0), false},
		"allow is 2":      {verdict(2, "allowed", ""), false},
		"escape":          {verdict(0, "x", "\x1b[2J"), false},
		"newline":         {verdict(0, "x", "a\nb"), false},
		"right to left":   {verdict(0, "x", "a\u202eb"), false},
		"line break":      {verdict(0, "x", "a\u2028b"), false},
		"not UTF-8":       {hello("\xff"), false},
		"too long":        {hello(strings.Repeat("x", maxText+1)), false},
	} {
		var out Effects
		core.fromPeer(w.Now, &out, from, r.body)
		if (len(out.Faults) == 0) != r.ok {
			t.Errorf("%s: faults %v", name, out.Faults)
		}
	}
	for i := range 2 * maxVerdicts {
		core.noteVerdict(w.Now, new(Effects), from, RequestID{byte(i), byte(i >> 8)}, policy.Verdict{})
	}
	if held := len(core.peers[from].judged); held != maxVerdicts {
		t.Errorf("verdicts on %d requests are held", held)
	}
}

// Checking a signature takes longer than sending a wrong one. A member that sends nothing else is
// listened to less and less on that channel, and on others as before.
func TestWrongMessagesHaveAPrice(t *testing.T) {
	t.Parallel()
	w := treasured(t, 4, 1, nil)
	liar := w.cores[3]
	w.faulty[liar.cfg.Self] = true
	wrong := (&treasury.Command{Author: 3, Counter: 1000, Ops: []treasury.Op{treasury.Withdraw{}}}).Encode()
	sent := 0
	start := w.Now
	for w.Now < start+40_000 {
		for range 8 {
			liar.sendIn(w.Now, liar.acting, w.configs[0].Self, protocols.Treasury, slices.Concat([]byte{treasuryCommand}, wrong))
			sent++
		}
		w.step()
	}
	// What fits into the frames on their way comes on top.
	if most := int((since(w.Now-start)+credit)/wrongPrice) + acked.MaxOutbox; len(w.faults) > most || len(w.faults) < 10 {
		t.Errorf("%d of %d wrong messages were checked, want at most %d", len(w.faults), sent, most)
	}
	t.Logf("%d of %d wrong messages were checked", len(w.faults), sent)
	if got := w.state(0, w.addList(payouts(t, "week 1", 3, 10_000), 0, 1, 2)); got != StateSigned {
		t.Errorf("meanwhile the others' payment is %s", got)
	}
	for paid := since(w.Now) + acked.MaxOutbox*wrongPrice + credit; since(w.Now) < paid; { // what is left of them still comes
		w.step()
	}
	w.kill(1)
	w.wantState(w.addList(payouts(t, "week 2", 3, 10_000), 0, 2, 3), StateSigned) // nothing else was lost
}

// TestAnotherChain: when the nodes of members follow different chains permanently, all members see
// which ones are on the other chain, and the larger group goes on paying.
func TestAnotherChain(t *testing.T) {
	t.Parallel()
	w := treasured(t, 4, 1, nil)
	common := len(w.blocks)
	for range deep + 2 {
		w.mine(nil, 1)
	}
	for i, core := range w.cores {
		if got := core.Status().Elsewhere; len(got) != 0 {
			t.Fatalf("member %d sees others on another chain: %v", i, got)
		}
	}
	// The node of the last member goes over to a branch.
	lost := w.cores[3]
	for h := len(w.blocks) - 1; h >= common; h-- {
		e, err := lost.BlockDisconnected(w.Now, bitcoin.Height(h), w.blocks[h].BlockHash())
		if err != nil {
			t.Fatal(err)
		}
		w.settle(3, e)
	}
	parent := w.blocks[common-1]
	for h := common; h < len(w.blocks); h++ {
		block := *w.blocks[h]
		block.Header.PrevBlock, block.Header.Version = parent.BlockHash(), 2
		e, err := lost.BlockConnected(w.Now, bitcoin.Height(h), &block)
		if err != nil {
			t.Fatal(err)
		}
		w.settle(3, e)
		parent = &block
	}
	w.run()
	for i, core := range w.cores {
		var want []string
		for j, card := range w.charter.Cards {
			if (i == 3) != (j == 3) {
				want = append(want, card.Name)
			}
		}
		if got := core.Status().Elsewhere; !slices.Equal(got, want) {
			t.Errorf("member %d sees %v on another chain, want %v", i, got, want)
		}
	}
	if got := w.state(0, w.addList(payouts(t, "week 47", 3, 10_000), 0, 1, 2)); got != StateSigned {
		t.Errorf("a payment of those on one chain is %s", got)
	}
}

// A chain that split off gets few blocks, or none. Its member hears of that, though it has no block to compare. One that
// reads many blocks a moment later than the others does not.
func TestSlowerChain(t *testing.T) {
	t.Parallel()
	w := treasured(t, 4, 1, nil)
	slow := w.cores[3]
	mine := func(blocks int) []string {
		w.cores[3] = nil // it gets none of them
		w.bury(blocks)
		w.cores[3] = slow
		w.run()
		return slow.Status().Ahead
	}
	for range 2 {
		if ahead := mine(40); len(ahead) != 0 {
			t.Errorf("at once: %v", ahead)
		}
		w.follow(3)
		w.Run(patience)
	}
	mine(int(deep) + 1)
	w.Run(patience)
	if ahead := mine(1); len(ahead) != 3 || len(w.cores[0].Status().Ahead) != 0 {
		t.Errorf("a minute later: %v", ahead)
	}
	if w.follow(3); len(slow.Status().Ahead) != 0 {
		t.Errorf("with all blocks: %v", slow.Status().Ahead)
	}
}

func (c *Core) fromPeer(now protocols.Time, out *Effects, from protocols.NodeID, notice []byte) {
	c.receive(now, out, acked.Received{From: from, Protocol: protocols.Federation, Body: notice})
}
