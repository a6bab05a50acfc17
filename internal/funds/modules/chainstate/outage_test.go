package chainstate

import (
	"bytes"
	"iter"
	"slices"
	"testing"

	"github.com/frostfed/frostfed/internal/testutil/level"
	"github.com/frostfed/frostfed/internal/testutil/wireformat"
	"github.com/frostfed/frostfed/protocols"
	"github.com/frostfed/frostfed/protocols/module"
)

// TestOutageIsAboutTheMembersOwnNode checks rule chain-13 for each way that a node can differ from the state.
func TestOutageIsAboutTheMembersOwnNode(t *testing.T) {
	cases := map[string]struct {
		change func(n *fakeNode)
		want   Outage
	}{
		"at the tip":        {func(*fakeNode) {}, NoOutage},
		"far ahead":         {func(n *fakeNode) { n.chain = n.chain.mineEmpty(10) }, NoOutage},
		"a block behind":    {func(n *fakeNode) { n.chain = n.chain[:2] }, NodeBehind},
		"unreadable block":  {func(n *fakeNode) { n.chain, n.lacksBlocks = n.chain.mine(), true }, NodeBehind},
		"down":              {func(n *fakeNode) { n.isDown = true }, NodeUnusable},
		"syncing":           {func(n *fakeNode) { n.isSyncing = true }, NodeUnusable},
		"on another branch": {func(n *fakeNode) { n.chain = n.chain[:2].mine() }, NodeUnusable},
	}
	for name, test := range cases {
		c := newCluster(t)
		c.show(c.chain.mineEmpty(2))
		m := c.members[0]

		test.change(m.fakeNode)
		m.Wake()
		m.work()

		if got := m.outage(); got != test.want {
			t.Errorf("%s: outage = %d, want %d", name, got, test.want)
		}
	}
}

// sequences returns every sequence of events with the given length. The slice is reused.
func sequences(events []string, length int) iter.Seq[[]string] {
	return func(yield func([]string) bool) {
		var extend func(prefix []string) bool
		extend = func(prefix []string) bool {
			if len(prefix) == length {
				return yield(prefix)
			}
			return !slices.ContainsFunc(events, func(event string) bool { return !extend(append(prefix, event)) })
		}
		extend(make([]string, 0, length))
	}
}

// An outageRig is Alice's service, in a committee that she and Bob can leave and rejoin.
type outageRig struct {
	*OutageService
	env *fakeEnv
}

func newOutageRig(c *cluster) outageRig {
	chain := &Reactor{state: c.Module}
	rig := outageRig{NewOutageService(chain), &fakeEnv{committee: c.env.committee, self: "alice"}}
	rig.setNode(NoOutage)
	return rig
}

func (r outageRig) setNode(outage Outage) {
	r.chain.node = nodeView{NodeStatus: NodeStatus{Synced: outage != NodeUnusable, Height: r.chain.state.tip().height}}
	if outage == NodeBehind {
		r.chain.node.Height--
	}
}

func (r outageRig) toggleSeat(id module.MemberID) {
	members := slices.DeleteFunc(slices.Clone(r.env.committee.Members), func(m module.MemberID) bool { return m == id })
	if !r.env.committee.Has(id) {
		members = append(members, id)
		slices.Sort(members)
	}
	r.env.committee.Members = members
}

var outageEvents = map[string]Outage{"working": NoOutage, "behind": NodeBehind, "unusable": NodeUnusable}

// A senderModel says what Alice should send Bob according to rule chain-13.
type senderModel struct {
	node, told  Outage
	outageAge   protocols.Time
	silence     protocols.Time // time since the last message
	hasLeft     bool
	isBobUp     bool
	hasReported bool
}

// step applies an event, and returns the report that's due, or nil.
func (m *senderModel) step(event string, elapsed protocols.Time) []byte {
	m.silence += elapsed
	m.outageAge += elapsed
	if m.node == NoOutage {
		m.outageAge = 0
	}
	switch event {
	case "working", "behind", "unusable":
		m.node = outageEvents[event]
	case "up", "down":
		m.isBobUp = event == "up"
	case "handover":
		m.hasLeft = !m.hasLeft
	}

	report := NoOutage
	if m.outageAge >= 30_000 && !m.hasLeft {
		report = m.node
	}
	m.hasReported = m.hasReported || report != NoOutage
	isDue := report != m.told || (event == "up" && m.hasReported) || (report != NoOutage && m.silence >= 20_000)
	m.told = report
	if !isDue || !m.isBobUp {
		return nil
	}
	m.silence = 0
	return []byte{byte(report)}
}

// TestOutageSenderMatchesItsModel checks rule chain-13 for every short sequence of events, both from startup and during
// an outage. While time passes, the service only runs at the deadlines it asks for.
func TestOutageSenderMatchesItsModel(t *testing.T) {
	level.Need(t, level.CI)
	c := newCluster(t)
	c.mine()
	events := []string{"working", "behind", "unusable", "up", "down", "handover", "wait", "bob reports"}
	starts := [][]string{nil, {"up", "behind", "wait", "wait"}}

	for _, start := range starts {
		for rest := range sequences(events, 5) {
			checkSender(t, newOutageRig(c), slices.Concat(start, rest))
		}
	}
}

func checkSender(t *testing.T, rig outageRig, events []string) {
	var model senderModel
	deadline := protocols.Never
	for i, event := range events {
		var elapsed protocols.Time
		var out module.Effects
		switch event {
		case "working", "behind", "unusable":
			rig.setNode(outageEvents[event])
		case "up":
			out = rig.Handle(rig.env, module.PeerUp{Peer: "bob"})
		case "down":
			out = rig.Handle(rig.env, module.PeerDown{Peer: "bob"})
		case "bob reports":
			out = rig.Handle(rig.env, module.Message{From: "bob", Body: NodeUnusable.encode()})
		case "handover":
			rig.toggleSeat("alice")
		case "wait":
			elapsed = 10_000
		}

		rig.env.now += elapsed
		if event != "wait" || deadline <= rig.env.now {
			var advanced module.Effects
			advanced, _, deadline = rig.Advance(rig.env)
			out.Append(advanced)
		}

		var sent []byte
		for _, message := range out.Send {
			sent = append(sent, message.Body...)
		}
		if want := model.step(event, elapsed); !bytes.Equal(sent, want) {
			t.Fatalf("after %q, Alice sent %v, want %v", events[:i+1], sent, want)
		}
		if deadline <= rig.env.now {
			t.Fatalf("after %q, the deadline is %d, want it to be after %d", events[:i+1], deadline, rig.env.now)
		}
	}
}

// TestOutageReceiverMatchesItsModel checks rule chain-13 for every short sequence of events involving Bob.
func TestOutageReceiverMatchesItsModel(t *testing.T) {
	level.Need(t, level.CI)
	c := newCluster(t)
	events := []string{"working", "behind", "unusable", "junk", "up", "restart", "down", "handover", "wait"}

	for sequence := range sequences(events, 5) {
		checkReceiver(t, newOutageRig(c), sequence)
	}
}

func checkReceiver(t *testing.T, rig outageRig, events []string) {
	var report Outage
	var age protocols.Time
	for i, event := range events {
		var out module.Effects
		switch event {
		case "working", "behind", "unusable":
			out = rig.Handle(rig.env, module.Message{From: "bob", Body: outageEvents[event].encode()})
			report = outageEvents[event]
			age = 0
			if !rig.env.committee.Has("bob") {
				report = NoOutage
			}
		case "junk":
			out = rig.Handle(rig.env, module.Message{From: "bob", Body: []byte{3}})
		case "up":
			out = rig.Handle(rig.env, module.PeerUp{Peer: "bob", Intact: true})
		case "restart":
			out = rig.Handle(rig.env, module.PeerUp{Peer: "bob"})
			report = NoOutage
		case "down":
			out = rig.Handle(rig.env, module.PeerDown{Peer: "bob"})
			report = NoOutage
		case "handover":
			rig.toggleSeat("bob")
		case "wait":
			rig.env.now += 30_000
			age += 30_000
		}
		if age >= 60_000 {
			report = NoOutage
		}

		// This comes before Advance, which isn't called while a member is catching up.
		want := report
		if !rig.env.committee.Has("bob") {
			want = NoOutage
		}
		if got := rig.Of(rig.env, "bob"); got != want {
			t.Fatalf("after %q, Bob's outage = %d, want %d", events[:i+1], got, want)
		}
		if rig.Of(rig.env, "alice") != NoOutage || rig.Of(rig.env, "carol") != NoOutage {
			t.Fatalf("after %q, someone other than Bob has an outage", events[:i+1])
		}

		advanced, _, _ := rig.Advance(rig.env)
		out.Append(advanced)
		if len(out.Send)+len(out.Out)+len(out.Persist) > 0 || (len(out.Faults) == 1) != (event == "junk") {
			t.Fatalf("after %q, the effects are %+v, want only a fault for junk", events[:i+1], out)
		}
		if report == NoOutage && len(rig.received) > 0 {
			t.Fatalf("after %q, Alice still stores %v", events[:i+1], rig.received)
		}
	}
}

func TestOutageReportsKeepTheirEncoding(t *testing.T) {
	reports := [][]byte{NoOutage.encode(), NodeBehind.encode(), NodeUnusable.encode()}
	wireformat.CheckGolden(t, reports, protocols.Module)
}

// FuzzOutageReport checks that any message is either a report, or a fault that leaves the previous report in place.
func FuzzOutageReport(f *testing.F) {
	c := newCluster(f)
	f.Add(NoOutage.encode())
	f.Fuzz(func(t *testing.T, body []byte) {
		rig := newOutageRig(c)
		rig.Handle(rig.env, module.Message{From: "bob", Body: NodeBehind.encode()})

		out := rig.Handle(rig.env, module.Message{From: "bob", Body: body})

		want := body
		if len(out.Faults) > 0 {
			want = NodeBehind.encode()
		}
		if got := rig.Of(rig.env, "bob"); got > NodeUnusable || !bytes.Equal(got.encode(), want) {
			t.Fatalf("after %x, Bob's outage = %d, with the faults %v", body, got, out.Faults)
		}
	})
}
