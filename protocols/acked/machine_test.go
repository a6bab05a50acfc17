package acked

import (
	"bytes"
	"cmp"
	"errors"
	"reflect"
	"slices"
	"testing"

	"github.com/frostfed/frostfed/protocols"
)

// maxSegments is the room in a data frame after the largest kind, incarnations, ack, held and seq.
const maxSegments = MaxFrame - (1 + 8 + 9 + 5 + 9)

func TestConfig(t *testing.T) {
	good := Config{Self: "alice", Peers: []protocols.NodeID{"bob"}, Incarnation: 1}
	rows := []struct {
		name   string
		change func(*Config)
	}{
		{"no incarnation", func(c *Config) { c.Incarnation = 0 }},
		{"self among peers", func(c *Config) { c.Peers = append(c.Peers, "alice") }},
		{"peer twice", func(c *Config) { c.Peers = []protocols.NodeID{"bob", "bob"} }},
		{"no protocols", func(c *Config) { c.Protocols = []protocols.Protocol{} }},
		{"protocol twice", func(c *Config) { c.Protocols = []protocols.Protocol{"a", "a"} }},
		{"too many protocols", func(c *Config) { c.Protocols = make([]protocols.Protocol, MaxProtocols+1) }},
	}

	if _, err := New(good); err != nil {
		t.Fatal(err)
	}
	for _, r := range rows {
		c := good
		r.change(&c)
		if _, err := New(c); !errors.Is(err, ErrConfig) {
			t.Errorf("New (%s): error %v, want ErrConfig", r.name, err)
		}
	}
}

// panics reports whether f panics.
func panics(f func()) (did bool) {
	defer func() { did = recover() != nil }()
	f()
	return false
}

func TestSendPanics(t *testing.T) {
	m := mustNew(t, "alice", 1, "bob")
	tests := []struct {
		name     string
		to       protocols.NodeID
		protocol protocols.Protocol
		size     int
		want     bool
	}{
		{name: "empty", to: "bob", protocol: protocols.Echo, size: 0, want: true},
		{name: "too large", to: "bob", protocol: protocols.Echo, size: MaxMessage + 1, want: true},
		{name: "unknown peer", to: "mallory", protocol: protocols.Echo, size: 1, want: true},
		{name: "self", to: "alice", protocol: protocols.Echo, size: 1, want: true},
		{name: "protocol", to: "bob", protocol: "chat/1", size: 1, want: true},
		{name: "largest", to: "bob", protocol: protocols.Echo, size: MaxMessage, want: false},
	}

	for _, r := range tests {
		if panics(func() { m.Send(0, r.to, r.protocol, make([]byte, r.size)) }) != r.want {
			t.Errorf("Send (%s) panics: %v, want %v", r.name, !r.want, r.want)
		}
	}
}

func TestSizes(t *testing.T) {
	for _, size := range []int{
		1, fillBytes - segmentHeader - 1, fillBytes - segmentHeader, fillBytes - segmentHeader + 1, MaxFrame,
		3 * MaxFrame, MaxMessage,
	} {
		p := newPair(t)
		want := make([]byte, size)
		for i := range want {
			want[i] = byte(i * 7 >> 3)
		}

		p.send(p.alice, "bob", bytes.Clone(want))
		p.send(p.alice, "bob", []byte("after"))
		p.Run(0)

		if got := bodies(p.events["bob"]); len(got) != 2 || !bytes.Equal(got[0], want) || string(got[1]) != "after" {
			t.Errorf("size %d: got %d messages", size, len(got))
		}
		if s := p.alice.peers["bob"]; s.bytes != 0 || s.messages != 0 || s.owesResponse() {
			t.Errorf("size %d: outbox not empty: %+v", size, s)
		}
		if len(p.faults) > 0 {
			t.Errorf("size %d: %+v", size, p.faults)
		}
		if d := min(p.alice.Deadline(), p.bob.Deadline()); d != protocols.Never {
			t.Errorf("size %d: deadline %d after all was acknowledged", size, d)
		}
	}
}

// Messages queued together share a frame, and share its acknowledgement.
func TestPacking(t *testing.T) {
	p := newPair(t)
	for i := range 200 {
		p.send(p.alice, "bob", []byte{byte(i), 1, 2, 3})
	}
	p.Run(0)
	if got := bodies(p.events["bob"]); len(got) != 200 {
		t.Fatalf("%d messages arrived, want 200", len(got))
	}
	if want := 200/maxFrameMessages + 1; p.frames != want+1 {
		t.Fatalf("%d frames, want %d with data and one acknowledgement", p.frames, want)
	}
}

// One frame is lost; only that one is sent again.
func TestSelectiveResend(t *testing.T) {
	p := newPair(t)
	lost := false
	p.drop = func(from protocols.NodeID, f frame) bool {
		hit := f.kind == kindData && f.seq == 2 && !lost
		lost = lost || hit
		return hit
	}

	p.send(p.alice, "bob", bytes.Repeat([]byte{1}, 3*fillBytes)) // four frames
	p.Run(0)
	if len(bodies(p.events["bob"])) != 0 {
		t.Fatal("the message was delivered although a frame is missing")
	}

	p.Run(resendMin)
	if len(bodies(p.events["bob"])) != 1 {
		t.Fatal("the message was not delivered after the retransmission")
	}
	if s := p.alice.peers["bob"]; p.resent != 1 || s.attempts != 0 {
		t.Fatalf("%d frames were sent again: %+v", p.resent, s)
	}
}

// The first frame of a stream is lost while traffic continues. Acknowledgements keep restarting the timer, but the
// frame is still resent soon.
func TestLossUnderTraffic(t *testing.T) {
	p := newPair(t)
	p.drop = func(from protocols.NodeID, f frame) bool {
		lost := from == "alice" && f.kind == kindData && f.seq == 0
		if lost {
			p.drop = nil
		}
		return lost
	}

	for i := range 8 {
		p.send(p.alice, "bob", []byte{byte(i)})
		p.Run(0)
		p.Now += resendMin / 2
	}

	if got := len(bodies(p.events["bob"])); got != 8 {
		t.Errorf("%d of 8 messages arrived", got)
	}
	if p.resent != 1 {
		t.Errorf("%d frames were sent again", p.resent)
	}
}

// The backoff doubles up to its cap, and PeerUp resets it.
func TestBackOff(t *testing.T) {
	m := mustNew(t, "alice", 1, "bob")
	m.PeerUp(0, "bob")
	m.Tick(0)
	answerChallenge(m, "bob", 2)
	m.Send(0, "bob", protocols.Sign, []byte("x"))

	var at []protocols.Time
	for now := m.now; now < 130_000; now = m.Deadline() {
		for range m.Tick(now).Send {
			at = append(at, now)
		}
	}
	want := []protocols.Time{0, 1_000, 3_000, 7_000, 15_000, 31_000, 61_000, 91_000, 121_000}
	if !reflect.DeepEqual(at, want) {
		t.Fatalf("sent at %v, want %v", at, want)
	}

	m.PeerDown(121_500, "bob")
	if e := m.Tick(200_000); len(e.Send) != 0 || m.Deadline() != protocols.Never {
		t.Fatal("the machine sends, or has a deadline, while its only peer is down")
	}

	m.PeerUp(200_000, "bob")
	if e := m.Tick(200_000); len(e.Send) != 1 || m.Deadline() != 201_000 {
		t.Fatalf("%d envelopes after PeerUp, next at %d", len(e.Send), m.Deadline())
	}
}

// One stalled member must not block the others. Carol stays silent. Bob is served immediately, Carol is reported as
// stalled, and all her messages arrive when she returns.
func TestStalledPeerDelaysNobody(t *testing.T) {
	p := pairWith(t, mustNew(t, "alice", 3, "bob", "carol"))
	p.alice.PeerUp(0, "carol")
	p.alice.Tick(0)
	answerChallenge(p.alice, "carol", 9)

	for i := range 10 {
		for _, to := range []protocols.NodeID{"carol", "bob"} {
			p.alice.Send(0, to, protocols.Echo, []byte{byte(i)})
		}
		e := p.alice.Tick(0)
		for _, env := range e.Send {
			if env.To == "bob" {
				p.events["bob"] = append(p.events["bob"], p.bob.Step(0, "alice", env.Protocol, env.Body).Out...)
			}
		}
	}
	if got := len(bodies(p.events["bob"])); got != 10 {
		t.Fatalf("bob has %d of 10 messages while carol is silent", got)
	}

	var events []Event
	for now := p.alice.Deadline(); now < carolDown; now = p.alice.Deadline() {
		events = append(events, p.alice.Tick(now).Out...)
	}
	if count[Stalled](events) != 2 { // bob's acknowledgements are not carried back here, either
		t.Fatalf("events = %v, want two Stalled", events)
	}
	if s := p.alice.peers["carol"]; !s.stalled || s.attempts == 0 || s.messages != 10 {
		t.Fatalf("state for carol = %+v, want stalled, with attempts and 10 messages", s)
	}

	e := p.alice.Step(carolDown, "carol", protocols.Echo,
		frame{kind: kindAck, incarnations: incarnationsOf(9, 3), ack: 10}.encode())
	if !reflect.DeepEqual(e.Out, []Event{Recovered{"carol"}}) {
		t.Fatalf("after carol's acknowledgement: %v", e.Out)
	}
	if s := p.alice.peers["carol"]; s.stalled || s.messages != 0 || s.bytes != 0 {
		t.Fatalf("state for carol after her acknowledgement = %+v, want not stalled and nothing queued", s)
	}
}

// Messages that do not fit the outbox of an absent peer are dropped. Once the peer has caught up, Resumed is emitted
// and messages flow again.
func TestOverflow(t *testing.T) {
	rows := []struct {
		name        string
		size, sent  int
		wantArrived int
	}{
		{"messages", 1, MaxOutbox + 10, MaxOutbox},
		{"bytes", 100 << 10, 50, MaxOutboxBytes / (100 << 10)},
		{"exactly full", 1, MaxOutbox, MaxOutbox},
	}

	for _, r := range rows {
		p := newPair(t)
		p.alice.PeerDown(0, "bob")
		for range r.sent {
			p.send(p.alice, "bob", make([]byte, r.size))
		}
		s := p.alice.peers["bob"]
		if over := r.sent > r.wantArrived; s.overflowed != over || s.messages != r.wantArrived {
			t.Errorf("%s: state for bob = %+v, want lost = %v and %d messages", r.name, s, over, r.wantArrived)
		}

		p.alice.PeerUp(0, "bob")
		p.Run(0)
		want := min(1, r.sent-r.wantArrived)
		if n := count[Resumed](p.events["alice"]); n != want {
			t.Errorf("%s: Resumed %d times, want %d", r.name, n, want)
		}
		if n := len(bodies(p.events["bob"])); n != r.wantArrived {
			t.Errorf("%s: %d messages arrived, want %d", r.name, n, r.wantArrived)
		}

		p.send(p.alice, "bob", []byte("again"))
		p.Run(0)
		if got := bodies(p.events["bob"]); string(got[len(got)-1]) != "again" {
			t.Errorf("%s: a message sent after Resumed did not arrive", r.name)
		}
	}
}

// The first frame reveals a restart, even if the connection never broke. Alice gets Resumed, her outbox is dropped, and
// both ends start again at sequence number zero.
func TestRestart(t *testing.T) {
	p := newPair(t)
	p.send(p.alice, "bob", []byte("old"))
	p.Run(0)

	p.Now = 10_000
	p.runBob(3)
	p.events = map[protocols.NodeID][]Event{}
	p.send(p.alice, "bob", []byte("lost"))
	p.Run(0)
	if !reflect.DeepEqual(p.events["alice"], []Event{Resumed{"bob"}}) {
		t.Fatalf("alice got %v, want one Resumed", p.events["alice"])
	}
	if len(p.events["bob"]) != 0 {
		t.Fatalf("bob got %v, want nothing", p.events["bob"])
	}

	p.send(p.alice, "bob", []byte("new"))
	p.send(p.bob, "alice", []byte("hi"))
	p.Run(0)
	if got := bodies(p.events["bob"]); len(got) != 1 || string(got[0]) != "new" {
		t.Fatalf("bob got %q, want only the new message", got)
	}
	if got := bodies(p.events["alice"]); len(got) != 1 || string(got[0]) != "hi" {
		t.Fatalf("alice got %q, want only bob's message", got)
	}
}

// Hellos travel on the first stream, so messages on other streams can overtake them. The clock stands still during each
// handshake here, so delivery can't depend on a retry timer.
func TestMessagesOvertakeHello(t *testing.T) {
	alice := mustNew(t, "alice", 1, "bob")
	alice.LinkUp(0, "bob")

	for restarts := range 3 {
		now := protocols.Time(restarts * resendMin)
		bob := mustNew(t, "bob", uint64(2+restarts), "alice")
		bob.LinkUp(now, "alice")
		bob.SendQuietly(now, "alice", protocols.Log, []byte("vote"))
		bob.Send(now, "alice", protocols.Sign, []byte("request"))

		var got []Event
		for range 3 {
			for _, sent := range slices.Backward(bob.Tick(now).Send) {
				got = append(got, alice.Step(now, "bob", sent.Protocol, sent.Body).Out...)
			}
			for _, sent := range alice.Tick(now).Send {
				bob.Step(now, "alice", sent.Protocol, sent.Body)
			}
		}

		var want []Event
		if restarts > 0 {
			want = append(want, Resumed{"bob"})
		}
		want = append(want,
			Received{From: "bob", Protocol: protocols.Log, Body: []byte("vote")},
			Received{From: "bob", Protocol: protocols.Sign, Body: []byte("request")})
		if !reflect.DeepEqual(got, want) {
			t.Errorf("after %d restarts: alice got %q, want %q", restarts, got, want)
		}
		if deadline := bob.Deadline(); deadline != protocols.Never {
			t.Errorf("after %d restarts: bob will retry at %d, want no timer", restarts, deadline)
		}
	}
}

// When a handshake completes, only the latest early frames are delivered, and only if both incarnations match.
func TestEarlyFrames(t *testing.T) {
	const alice, bob, oldAlice, oldBob = 1, 2, 3, 4
	data := func(from, to uint64, count int) []frame {
		var frames []frame
		for seq := range uint64(count) {
			frames = append(frames, frame{
				kind:         kindData,
				incarnations: incarnationsOf(from, to),
				seq:          seq,
				segments:     []segment{{data: []byte("early")}},
			})
		}
		return frames
	}
	one := data(bob, alice, 1)
	stale := data(oldBob, alice, maxEarlyFrames)
	tests := []struct {
		name   string
		frames []frame
		want   int // messages delivered
	}{
		{name: "full buffer", frames: data(bob, alice, maxEarlyFrames), want: maxEarlyFrames},
		{name: "duplicate", frames: slices.Concat(one, one), want: 1},
		{name: "old sender", frames: stale, want: 0},
		{name: "old receiver", frames: data(bob, oldAlice, 1), want: 0},
		{name: "latest is kept", frames: slices.Concat(stale, one), want: 1},
		{name: "oldest is evicted", frames: slices.Concat(one, stale), want: 0},
	}

	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			m := mustNew(t, "alice", alice, "bob")
			m.LinkUp(0, "bob")
			for _, f := range test.frames {
				if e := m.Step(0, "bob", protocols.Log, f.encode()); len(e.Out) != 0 {
					t.Fatalf("got %q before the handshake, want nothing", e.Out)
				}
			}
			if sent := m.Tick(0).Send; len(sent) != 1 {
				t.Fatalf("sent %d frames before the handshake, want only a hello", len(sent))
			}

			if got := count[Received](answerChallenge(m, "bob", bob)); got != test.want {
				t.Errorf("got %d messages, want %d", got, test.want)
			}
			if deadline := m.Deadline(); deadline != protocols.Never {
				t.Errorf("alice will retry at %d, want no timer", deadline)
			}
			if kept := len(m.peers["bob"].early); kept != 0 {
				t.Errorf("%d frames are still in memory after the handshake, want 0", kept)
			}
		})
	}
}

// Replayed frames of an old incarnation change neither Bob's accepted incarnation nor the delivered messages.
func TestOldIncarnationCannotReturn(t *testing.T) {
	p := newPair(t)
	var old [][]byte
	for i := range uint64(40) {
		old = append(old,
			frame{
				kind: kindData, incarnations: incarnationsOf(2, 1), seq: i, segments: []segment{{false, []byte("old")}},
			}.encode(),
			frame{kind: kindHello, from: 2, to: 1, ping: i + 1, pong: i + 1}.encode())
	}

	p.Now = 10_000
	p.runBob(3)
	p.Run(0)
	if p.alice.peers["bob"].incarnation != 3 {
		t.Fatal("alice did not accept bob's new incarnation")
	}

	challenges := p.alice.peers["bob"].challenges
	p.events = map[protocols.NodeID][]Event{}
	for _, raw := range old[:2*challenges] { // every response that Bob's old incarnation can have sent
		if e := p.alice.Step(p.Now, "bob", protocols.Echo, raw); len(e.Out) != 0 {
			t.Fatalf("old frame had effect: %v", e.Out)
		}
	}
	p.Run(0)
	if b := p.alice.peers["bob"].incarnation; b != 3 {
		t.Fatalf("alice has accepted incarnation %d of bob, want 3", b)
	}

	p.send(p.bob, "alice", []byte("still here"))
	p.Run(0)
	if got := bodies(p.events["alice"]); len(got) != 1 || len(p.events["alice"]) != 1 {
		t.Fatalf("alice: %v", p.events["alice"])
	}
}

// A peer that keeps claiming new incarnations causes at most one Resumed per second. Resumed triggers far more traffic
// than the peer needs to cause it.
func TestRapidRestartsAreRateLimited(t *testing.T) {
	m := mustNew(t, "alice", 1, "mallory")
	m.PeerUp(0, "mallory")
	m.Tick(0)
	answerChallenge(m, "mallory", 2)

	resumed := 0
	const seconds = 10
	for now := protocols.Time(0); now < seconds*1000; now += 10 {
		incarnation := uint64(3 + now)
		m.Step(now, "mallory", protocols.Echo, frame{kind: kindHello, from: incarnation, ping: 1}.encode())
		m.Tick(now)
		resumed += count[Resumed](answerChallenge(m, "mallory", incarnation))
	}

	if resumed != seconds { // The first restart does not wait for a second after the first contact.
		t.Fatalf("Resumed %d times in %d seconds, want %d", resumed, seconds, seconds)
	}
}

func TestFaults(t *testing.T) {
	one := []segment{{false, []byte("x")}}
	data := func(seq uint64, segs []segment) []byte {
		return frame{kind: kindData, incarnations: incarnationsOf(7, 9), seq: seq, segments: segs}.encode()
	}
	half := []segment{{true, make([]byte, maxSegments-segmentHeader)}}
	var oversized [][]byte
	for i := range uint64(18) {
		oversized = append(oversized, data(i, half))
	}

	rows := []struct {
		name     string
		from     protocols.NodeID   // mallory by default
		protocol protocols.Protocol // Echo by default
		frames   [][]byte
		want     string
	}{
		{name: "unknown peer", from: "eve", frames: [][]byte{data(0, one)}, want: FaultNotPeer},
		{name: "protocol", protocol: "chat/1", frames: [][]byte{data(0, one)}, want: FaultUnknownProtocol},
		{name: "garbage", frames: [][]byte{{1, 2, 3}}, want: FaultMalformed},
		{name: "too long", frames: [][]byte{make([]byte, MaxFrame+1)}, want: FaultMalformed},
		{
			name:   "acknowledges an unsent frame",
			frames: [][]byte{frame{kind: kindAck, incarnations: incarnationsOf(7, 9), ack: 1}.encode()},
			want:   FaultBadAck,
		},
		{
			name:   "selectively acknowledges an unsent frame",
			frames: [][]byte{frame{kind: kindAck, incarnations: incarnationsOf(7, 9), held: 1}.encode()},
			want:   FaultBadAck,
		},
		{
			name:   "answers an unsent poll",
			frames: [][]byte{frame{kind: kindReport, incarnations: incarnationsOf(7, 9), poll: 1}.encode()},
			want:   FaultBadAck,
		},
		{name: "beyond the window", frames: [][]byte{data(window, one)}, want: FaultWindow},
		{name: "oversized", frames: oversized, want: FaultOversized},
	}

	for _, r := range rows {
		r.from = cmp.Or(r.from, "mallory")
		r.protocol = cmp.Or(r.protocol, protocols.Echo)
		m := mustNew(t, "alice", 9, "mallory")
		m.PeerUp(0, "mallory")
		m.Tick(0)
		answerChallenge(m, "mallory", 7)

		var faults []protocols.Fault
		for _, f := range r.frames {
			e := m.Step(0, r.from, r.protocol, f)
			faults = append(faults, e.Faults...)
			if len(e.Out) != 0 {
				t.Errorf("%s: delivered %v", r.name, e.Out)
			}
		}

		if len(faults) != 1 || faults[0].Kind != r.want || faults[0].Culprit != r.from {
			t.Errorf("%s: faults = %+v, want one %v of %s", r.name, faults, r.want, r.from)
		}
	}
}

// An oversized message is skipped, and the stream continues with the next message.
func TestOversizedMessageIsSkipped(t *testing.T) {
	m := mustNew(t, "alice", 9, "mallory")
	m.PeerUp(0, "mallory")
	m.Tick(0)
	answerChallenge(m, "mallory", 7)

	var got []Event
	for i := range uint64(20) {
		s := []segment{{i < 18, make([]byte, maxSegments-segmentHeader)}}
		if i == 19 {
			s = []segment{{false, []byte("next")}}
		}
		f := frame{kind: kindData, incarnations: incarnationsOf(7, 9), seq: i, segments: s}
		e := m.Step(0, "mallory", protocols.Echo, f.encode())
		got = append(got, e.Out...)
	}

	if b := bodies(got); len(b) != 1 || string(b[0]) != "next" {
		t.Fatalf("%d messages were delivered, want only the message after the oversized one", len(b))
	}
}

// Out-of-order frames are buffered up to a bound that counts their real memory. Further frames are not acknowledged, so
// they are resent.
func TestOutOfOrderFramesAreBounded(t *testing.T) {
	m := mustNew(t, "alice", 9, "mallory")
	m.PeerUp(0, "mallory")
	m.Tick(0)
	answerChallenge(m, "mallory", 7)
	tiny := make([]segment, maxFrameMessages)
	for i := range tiny {
		tiny[i].data = make([]byte, 1000)
	}

	for _, proto := range m.cfg.Protocols {
		for i := range uint64(window - 1) {
			m.Step(0, "mallory", proto,
				frame{kind: kindData, incarnations: incarnationsOf(7, 9), seq: i + 1, segments: tiny}.encode())
		}
	}

	p := m.peers["mallory"]
	if p.bufferedBytes > maxBufferedBytes || p.bufferedBytes == 0 {
		t.Fatalf("%d bytes held", p.bufferedBytes)
	}

	var bits uint64
	for _, l := range p.streams {
		bits |= l.heldBits()
	}
	if bits != 1<<15-1 {
		t.Fatalf("held %b, want 15 frames: 16 fit only without the overhead of their messages", bits)
	}
}

// TestFrameWithTooManyMessagesIsMalformed checks the bound on the work for one frame (timing-7).
func TestFrameWithTooManyMessagesIsMalformed(t *testing.T) {
	full := frame{kind: kindData, segments: slices.Repeat([]segment{{data: []byte{1}}}, maxFrameMessages)}.encode()
	if _, err := decode(full); err != nil {
		t.Error(err)
	}
	if _, err := decode(append(full, 0, 0, 1, 1)); err == nil {
		t.Error("one more message was accepted")
	}
}

// Round trips are measured on frames that were only sent once, and measured again after PeerUp.
func TestRoundTripTime(t *testing.T) {
	m := mustNew(t, "alice", 1, "bob")
	m.PeerUp(0, "bob")
	m.Tick(0)
	answerChallenge(m, "bob", 2)

	seq := uint64(0)
	trip := func(after protocols.Time, resend bool) Stats {
		m.Send(m.now, "bob", protocols.Sign, []byte("x"))
		m.Tick(m.now)
		if resend {
			m.Tick(m.Deadline())
		}
		seq++
		m.Step(m.now+after, "bob", protocols.Sign,
			frame{kind: kindAck, incarnations: incarnationsOf(2, 1), ack: seq}.encode())
		m.Tick(m.now)
		s, _ := m.Stats("bob")
		return s
	}

	if s, _ := m.Stats("bob"); s.Measured {
		t.Error("the round trip is measured before anything was sent")
	}

	trips := []struct {
		after  protocols.Time
		resend bool
		want   protocols.Time
	}{{80, false, 80}, {160, false, 90}, {5000, true, 90}, {90, false, 90}}
	for _, r := range trips {
		if s := trip(r.after, r.resend); s.RTT != r.want || !s.Measured {
			t.Errorf("after %d ms: %d, want %d", r.after, s.RTT, r.want)
		}
	}

	m.PeerUp(m.now, "bob")
	if s, _ := m.Stats("bob"); s.Measured {
		t.Error("the round trip is still measured after PeerUp")
	}
	if s := trip(7, false); s.RTT != 7 {
		t.Errorf("round trip after PeerUp = %d, want 7", s.RTT)
	}
}

// TestLongRoundTripIsMeasured checks rule timing-1 for a peer that answers after the first timeout. The retransmitted
// frame doesn't yield a measurement, so later frames must get a longer timeout.
func TestLongRoundTripIsMeasured(t *testing.T) {
	const rtt = 3 * resendMin
	m := mustNew(t, "alice", 1, "bob")
	m.PeerUp(0, "bob")
	m.Tick(0)
	answerChallenge(m, "bob", 2)

	for seq := range uint64(8) {
		m.Send(m.now, "bob", protocols.Sign, []byte("x"))
		answerAt := m.now + rtt
		for m.Deadline() < answerAt {
			m.Tick(m.Deadline())
		}
		m.Step(answerAt, "bob", protocols.Sign,
			frame{kind: kindAck, incarnations: incarnationsOf(2, 1), ack: seq + 1}.encode())
	}

	if s, _ := m.Stats("bob"); s.RTT != rtt || s.Owes {
		t.Errorf("estimate after eight round trips of %d ms = %+v, want that time and nothing owed", rtt, s.Estimate)
	}
}

// TestSlowForwarderCannotMakeAPeerLookSilent checks rule timing-4. A forwarder delays frames, then drops their first
// copies, and then drops everything. The caller tries better routes with each timeout, so three must precede Stalled.
func TestSlowForwarderCannotMakeAPeerLookSilent(t *testing.T) {
	for _, rtt := range []protocols.Time{10, 500, 900, 1_700, 3_900} {
		m := mustNew(t, "alice", 1, "bob")
		m.PeerUp(0, "bob")
		m.Tick(0)
		answerChallenge(m, "bob", 2)
		m.peers["bob"].measure(rtt)

		for seq := range uint64(10) {
			m.Send(m.now, "bob", protocols.Sign, []byte("x"))
			want := 1
			if seq == 9 {
				want = 3
			}
			for s, _ := m.Stats("bob"); s.Attempts < want; s, _ = m.Stats("bob") {
				if e := m.Tick(max(m.now, m.Deadline())); len(e.Out) > 0 {
					t.Fatalf("round trip of %d ms: %T after %d timeouts, want %d", rtt, e.Out[0], s.Attempts, want)
				}
			}
			m.Step(m.now, "bob", protocols.Sign,
				frame{kind: kindAck, incarnations: incarnationsOf(2, 1), ack: seq + 1}.encode())
		}
	}
}

// greedy simulates a peer that provokes as much traffic as it can. It acknowledges nothing and reconnects twice a
// second, once as a new process, while its outbox is always full. greedy returns the bytes sent to the peer.
func greedy(t testing.TB, seconds protocols.Time) (bytes int) {
	alice := mustNew(t, "alice", 1, "bob")
	body := make([]byte, 256<<10)
	incarnation := uint64(1)
	alice.PeerUp(0, "bob")

	for now := protocols.Time(0); now < seconds*1_000; now += 100 {
		if now%500 == 0 {
			alice.PeerDown(now, "bob")
			alice.PeerUp(now, "bob")
		}
		if now%1_000 == 0 {
			incarnation++
		}
		alice.Step(now, "bob", protocols.Echo,
			frame{kind: kindHello, from: incarnation, to: 1, pong: alice.peers["bob"].ping}.encode())
		for _, stream := range protocols.Acknowledged() {
			alice.Send(now, "bob", stream, body)
		}
		for _, env := range alice.Tick(now).Send {
			bytes += len(env.Body)
		}
	}
	return bytes
}

// A peer can't saturate an honest member's uplink.
func TestUploadIsBounded(t *testing.T) {
	const seconds = 600
	const want = sendBurst + seconds*sendRate
	got := greedy(t, seconds)
	t.Logf("%d MB in %d s", got>>20, seconds)
	if got > want+want/50 { // hellos and acknowledgements never wait
		t.Errorf("%d bytes in %d s, want at most %d", got, seconds, want)
	}
	if got < want/2 {
		t.Errorf("%d bytes in %d s: the peer is not greedy enough to show a bound", got, seconds)
	}
}

// BenchmarkUpload reports the sustained traffic that one member can make another member send.
func BenchmarkUpload(b *testing.B) {
	const seconds = 600
	for range b.N {
		b.ReportMetric(float64(greedy(b, seconds)-sendBurst)/seconds/1000, "kB/s")
	}
}

// A quiet message doesn't trigger an acknowledgement frame or start a timer. The next frame in the other direction
// acknowledges it.
func TestQuiet(t *testing.T) {
	p := newPair(t)
	p.alice.SendQuietly(p.Now, "bob", protocols.Echo, []byte("x"))
	p.Run(0)
	if got := len(bodies(p.events["bob"])); got != 1 {
		t.Fatalf("%d messages arrived, want 1", got)
	}
	if p.frames != 1 {
		t.Fatalf("the message took %d frames, want 1", p.frames)
	}
	if d := min(p.alice.Deadline(), p.bob.Deadline()); d != protocols.Never {
		t.Fatalf("deadline %d, want none", d)
	}

	p.Now += 2 * stallAfter
	p.send(p.alice, "bob", []byte("y"))
	p.Run(0)
	if count[Stalled](p.events["alice"]) != 0 || p.alice.peers["bob"].messages != 0 {
		t.Errorf("events %v, %d messages are waiting", p.events["alice"], p.alice.peers["bob"].messages)
	}
}

// TestQuietFramesAreNotStuck checks rule timing-4: no acknowledgement is due for quiet frames, so their age doesn't
// count as a timeout.
func TestQuietFramesAreNotStuck(t *testing.T) {
	for _, send := range []func(*Machine, protocols.Time, protocols.NodeID, protocols.Protocol, []byte){
		(*Machine).Send, (*Machine).SendQuietly,
	} {
		p := newPair(t)
		for range 2 {
			p.alice.SendQuietly(p.Now, "bob", protocols.Echo, []byte("x"))
			p.Run(0)
		}
		p.Now += resendMax
		send(p.alice, p.Now, "bob", protocols.Echo, []byte("y"))
		frames := len(p.alice.Tick(p.Now).Send)
		if attempts := p.alice.Attempts("bob", protocols.Echo); frames != 1 || attempts != 0 {
			t.Errorf("a message after a pause took %d frames and counted %d timeouts, want 1 and 0", frames, attempts)
		}
	}
}

// A quiet message that was lost is sent again as soon as a later one arrives.
func TestQuietLost(t *testing.T) {
	p := newPair(t)
	p.drop = func(_ protocols.NodeID, f frame) bool { return f.kind == kindQuiet }
	p.alice.SendQuietly(p.Now, "bob", protocols.Echo, []byte("x"))
	p.Run(0)
	p.send(p.alice, "bob", []byte("y"))
	p.Run(0)
	if got := bodies(p.events["bob"]); len(got) != 2 || string(got[0]) != "x" {
		t.Fatalf("bob got %q", got)
	}
}

// Any number of quiet messages neither fills the outbox nor delays later messages.
func TestQuietBounds(t *testing.T) {
	p := newPair(t)
	for _, size := range []int{1, maxSegments - segmentHeader} {
		for range 3 * window {
			p.alice.SendQuietly(p.Now, "bob", protocols.Echo, make([]byte, size))
			p.Run(0)
		}
		if s := p.alice.peers["bob"]; s.messages > window/2 || s.bytes > maxFlightBytes {
			t.Errorf("size %d: %d messages (%d bytes) are waiting", size, s.messages, s.bytes)
		}
	}
	if got := len(bodies(p.events["bob"])); got != 6*window {
		t.Errorf("%d messages arrived", got)
	}
}

// An overflow of quiet messages is reported like any other overflow.
func TestQuietOverflow(t *testing.T) {
	p := newPair(t)
	p.alice.PeerDown(p.Now, "bob")
	for range MaxOutbox + 1 {
		p.alice.SendQuietly(p.Now, "bob", protocols.Echo, []byte("x"))
	}
	p.alice.PeerUp(p.Now, "bob")
	p.Run(resendMin)
	if got := len(bodies(p.events["bob"])); got != MaxOutbox || count[Resumed](p.events["alice"]) != 1 {
		t.Errorf("%d messages, events %v", got, p.events["alice"])
	}
}

// If the messages that are resent after an overflow overflow the outbox again, the next Resumed is delayed.
func TestRepeatedOverflowDelaysResumed(t *testing.T) {
	p := newPair(t)
	for range 5 {
		for range MaxOutbox + 1 {
			p.alice.Send(p.Now, "bob", protocols.Echo, []byte("x"))
		}
		p.Run(resumeMin / 10)
	}
	if got := count[Resumed](p.events["alice"]); got != 1 {
		t.Errorf("Resumed %d times within resumeMin, want 1", got)
	}

	p.Run(resumeMin)
	if got := count[Resumed](p.events["alice"]); got != 2 {
		t.Errorf("Resumed %d times after resumeMin, want 2", got)
	}
}

// TestMessages extracts messages from frames, as a tool that inspects traffic does.
func TestMessages(t *testing.T) {
	f := frame{
		kind: kindData, incarnations: 1, seq: 300,
		segments: []segment{{data: []byte("one")}, {more: true, data: []byte("begins")}},
	}
	if got := Messages(f.encode()); len(got) != 1 || string(got[0]) != "one" {
		t.Errorf("messages of the frame = %q, want only the complete one", got)
	}
	if got := Messages([]byte{kindData}); got != nil {
		t.Errorf("a malformed frame has %q", got)
	}
}
