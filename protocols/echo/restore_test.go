package echo

import (
	"errors"
	"fmt"
	"reflect"
	"slices"
	"testing"

	"github.com/frostfed/frostfed/internal/testutil/must"
	"github.com/frostfed/frostfed/protocols"
)

func TestRestore(t *testing.T) {
	c := newCluster(t, 4)
	c.broadcast(alice, "mine", "one")
	c.broadcast(bob, "other", "two")
	c.run()
	c.step(alice, "carol", sendOf("carol", "open", "three")) // not delivered

	m, e, err := Restore(c.machines[alice].cfg, c.Nodes[alice].Disk.Records())
	must.Do(t, err)

	want := []string{"alice mine one", "bob other two"}
	var got []string
	for _, d := range e.Out {
		got = append(got, fmt.Sprintf("%s %s %s", d.Sender, d.Topic, d.Payload))
	}
	slices.Sort(got)
	if !slices.Equal(got, want) {
		t.Fatalf("restoring delivers %v, want %v", got, want)
	}
	if len(e.Persist) != 0 || len(e.Faults) != 0 {
		t.Fatalf("restoring has the effects %+v, want no records or faults", e)
	}
	if !reflect.DeepEqual(durable(m), durable(c.machines[alice])) || len(durable(m)) != 3 {
		t.Fatalf("restored state = %v, want the 3 entries of %v", durable(m), durable(c.machines[alice]))
	}

	// Alice repeats all her votes, and the SEND of her own broadcast.
	sent := map[byte]int{}
	for _, env := range m.Tick(0).Send {
		sent[env.Body[0]]++
	}
	if sent[kindSend] != 3 || sent[kindEcho] != 9 || sent[kindReady] != 6 {
		t.Fatalf("messages by kind = %v, want 3 SENDs, 9 ECHOs and 6 READYs", sent)
	}
	if m.Deadline() != protocols.Never {
		t.Fatalf("deadline after the replay = %d, want Never", m.Deadline())
	}

	if e, err := m.Broadcast(0, "mine", []byte("one")); err != nil || len(e.Send) != 0 {
		t.Fatalf("repeating a broadcast after the restore = %+v, %v; want nothing sent and no error", e, err)
	}
	if _, err := m.Broadcast(0, "mine", []byte("changed")); !errors.Is(err, ErrConflict) {
		t.Fatalf("broadcasting another payload after a restart: %v, want ErrConflict", err)
	}
}

// A sender loses its disk when only one other member has its payload. The sender pulls the payload from that member and
// sends it to all members again.
func TestForgottenBroadcast(t *testing.T) {
	c := newCluster(t, 4)
	c.Stop(carol)
	c.Stop(dave)
	c.broadcast(alice, "t", "one")
	c.run()

	c.Stop(alice)
	clear(c.Nodes[alice].Disk)
	for _, i := range []int{0, 2, 3} {
		c.Start(i)
	}
	for i, m := range c.machines {
		for _, peer := range names[:4] {
			c.Do(i, m.Resync(c.Now, peer))
		}
	}
	c.run()

	if _, err := c.machines[alice].Broadcast(c.Now, "t", []byte("two")); !errors.Is(err, ErrConflict) {
		t.Errorf("broadcasting another payload for the topic: %v, want ErrConflict", err)
	}
	c.wantDelivered("one", alice, bob, carol, dave)
}

func TestRestoreErrors(t *testing.T) {
	rows := []struct {
		name   string
		change func(votes, payload *protocols.Record)
	}{
		{"unknown key", func(v, _ *protocols.Record) { v.Key = "x/1" }},
		{"other instance's key", func(v, _ *protocols.Record) { v.Key += "0" }},
		{"votes version", func(v, _ *protocols.Record) { v.Value[0]++ }},
		{"payload version", func(_, p *protocols.Record) { p.Value[0]++ }},
		{"votes cut", func(v, _ *protocols.Record) { v.Value = v.Value[:len(v.Value)-1] }},
		{"votes long", func(v, _ *protocols.Record) { v.Value = append(v.Value, 0) }},
		{"payload changed", func(_, p *protocols.Record) { p.Value[1] ^= 1 }},
		{"payload of nothing", func(_, p *protocols.Record) { p.Key += "0" }},
		{"empty value", func(_, p *protocols.Record) { p.Value = nil }},
		{"payload with only a READY", func(v, _ *protocols.Record) {
			c := newCluster(t, 4)
			c.step(alice, "bob", voteOf(kindReady, "alice", "t", "payload"))
			c.step(alice, "carol", voteOf(kindReady, "alice", "t", "payload"))
			*v = c.Nodes[alice].Disk.Records()[0]
		}},
	}

	for _, r := range rows {
		c := newCluster(t, 4)
		c.broadcast(alice, "t", "payload")
		records := c.Nodes[alice].Disk.Records()
		// Descending order puts the vote record before the payload record.
		slices.SortFunc(records, func(a, b protocols.Record) int { return int(b.Key[0]) - int(a.Key[0]) })
		r.change(&records[0], &records[1])
		if _, _, err := Restore(c.machines[alice].cfg, records); !errors.Is(err, ErrRecord) {
			t.Errorf("Restore (%s): error %v, want ErrRecord", r.name, err)
		}
	}

	c := newCluster(t, 5)
	c.broadcast(4, "t", "x")
	c.run()
	if _, _, err := Restore(config(4, "alice"), c.Nodes[alice].Disk.Records()); !errors.Is(err, ErrRecord) {
		t.Errorf("a sender that is not a member: %v", err)
	}
	if _, _, err := Restore(Config{}, nil); !errors.Is(err, ErrConfig) {
		t.Errorf("bad config: %v", err)
	}
}

// Dave made alice deliver one payload with help from carol, who has since lost her records. A second echo from carol
// would make bob deliver a different payload.
func TestMemberThatLostStateDoesNotEchoASecondPayload(t *testing.T) {
	c := newCluster(t, 4)
	deal := func(payload string, receivers ...int) {
		for _, i := range receivers {
			c.step(i, "dave", sendOf("dave", "topic", payload))
			c.step(i, "dave", voteOf(kindEcho, "dave", "topic", payload))
			c.step(i, "dave", voteOf(kindReady, "dave", "topic", payload))
		}
		c.run()
	}

	c.mute["dave"] = true
	c.mute["bob"] = true
	deal("one", alice, carol)
	c.wantDelivered("one", alice)

	c.Stop(carol)
	clear(c.Nodes[carol].Disk)
	c.Start(carol)
	c.machines[carol].cfg.MayHaveLostState = true
	c.mute["alice"] = true
	c.mute["bob"] = false
	deal("two", bob, carol)
	if len(c.delivered[bob]) > 0 {
		t.Errorf("bob delivered %q after alice delivered %q", c.delivered[bob][0].Payload, "one")
	}
}

func TestMemberThatLostStateSendsAndDelivers(t *testing.T) {
	for sender := range 2 {
		c := newCluster(t, 4)
		c.machines[alice].cfg.MayHaveLostState = true
		c.broadcast(sender, "topic", "one")
		c.Run(10_000)
		c.wantDelivered("one", alice, bob, carol, dave)
	}
}

// Dave withholds his payload from carol, and his own echo from everyone. A member that lost its state still echoes its
// own payload, so claiming that must not excuse him.
func TestSenderIsNotHeldUpByItself(t *testing.T) {
	c := newCluster(t, 4)
	c.mute["dave"] = true
	for i := range 2 {
		c.step(i, "dave", sendOf("dave", "topic", "one"))
	}
	c.Run(10_000)

	for i, m := range c.machines[:3] {
		for lostState, want := range map[protocols.NodeID]int{"carol": 1, "dave": 0} {
			if got := m.HeldUpBy([]protocols.NodeID{lostState}); len(got) != want {
				t.Errorf("member %d: %s holds up %q, want %d senders", i, string(lostState), got, want)
			}
		}
	}
}

// Dave's broadcast is one echo short of a quorum. Erin is a guest, so her echo wouldn't help, and neither would that of
// mallory, who isn't a member.
func TestSenderIsOnlyHeldUpByVoters(t *testing.T) {
	c := newCluster(t, 5, "erin")
	c.mute["dave"] = true
	for _, i := range []int{bob, carol} {
		c.step(i, "dave", sendOf("dave", "topic", "one"))
	}
	c.Run(10_000)

	for lostState, want := range map[protocols.NodeID]int{"alice": 1, "erin": 0, "mallory": 0} {
		if got := c.machines[bob].HeldUpBy([]protocols.NodeID{lostState}); len(got) != want {
			t.Errorf("%s holds up %q, want %d senders", string(lostState), got, want)
		}
	}
}
