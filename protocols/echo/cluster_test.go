package echo

import (
	"bytes"
	"testing"

	"github.com/frostfed/frostfed/internal/sim/drivetest"
	"github.com/frostfed/frostfed/internal/testutil/must"
	"github.com/frostfed/frostfed/protocols"
)

var ceremony = [32]byte{1, 2, 3}

var (
	sign   = drivetest.Sign
	verify = drivetest.Verify
)

// signedBy returns the hash of a payload, with the sender's signature.
func signedBy(sender protocols.NodeID, topic, payload string) signed {
	h := HashPayload([]byte(payload))
	return signed{h, [SignatureSize]byte(sign(sender, preimage(ceremony, sender, topic, h)))}
}

// proofOf returns the proof that a sender has signed both payloads a and b for one topic.
func proofOf(sender protocols.NodeID, topic, a, b string) []byte {
	return encodeProof(sender, topic, signedBy(sender, topic, a), signedBy(sender, topic, b))
}

// sendOf returns the encoded SEND with which a sender begins a broadcast.
func sendOf(sender protocols.NodeID, topic, payload string) []byte {
	return message{
		kind:    kindSend,
		topic:   topic,
		sig:     signedBy(sender, topic, payload).sig,
		payload: []byte(payload),
	}.encode()
}

// voteOf returns an encoded ECHO or READY. sender is the author of the broadcast, not the voter.
func voteOf(kind byte, sender protocols.NodeID, topic, payload string) []byte {
	s := signedBy(sender, topic, payload)
	return message{kind: kind, sender: sender, topic: topic, hash: s.hash, sig: s.sig}.encode()
}

var names = []protocols.NodeID{"alice", "bob", "carol", "dave", "erin", "frank", "grace"}

// The indexes of the first members in names, which are also their indexes in a cluster.
const (
	alice = iota
	bob
	carol
	dave
)

// A cluster is n machines whose messages arrive immediately and in order.
type cluster struct {
	*drivetest.World[*Machine, Delivered]
	machines  []*Machine
	delivered [][]Delivered
	faults    []protocols.Fault
	sent      map[byte]int              // the number of messages, by kind
	adjust    func(*Config)             // see reconfigure
	mute      map[protocols.NodeID]bool // messages from or to these members are dropped
}

func config(n int, self protocols.NodeID) Config {
	return Config{
		Ceremony: ceremony,
		Self:     self,
		Members:  names[:n],
		Sign:     func(p []byte) ([64]byte, error) { return [64]byte(sign(self, p)), nil },
		Verify:   verify,
	}
}

// newCluster makes n machines; guests are those whose votes do not count.
func newCluster(t testing.TB, n int, guests ...protocols.NodeID) *cluster {
	t.Helper()
	c := &cluster{
		World:     drivetest.New[*Machine, Delivered](t, 0, names[:n]...),
		machines:  make([]*Machine, n),
		delivered: make([][]Delivered, n),
		sent:      map[byte]int{},
		mute:      map[protocols.NodeID]bool{},
	}

	c.Delay = func(int, int) protocols.Time { return 0 }
	c.Restore = func(i int, records []protocols.Record) (*Machine, Effects) {
		cfg := config(n, names[i])
		cfg.Guests = guests
		if c.adjust != nil {
			c.adjust(&cfg)
		}
		m, e, err := Restore(cfg, records)
		must.Do(c, err)
		c.machines[i] = m
		return m, e
	}
	c.Send = func(from, to int, e protocols.Envelope) {
		if e.Protocol != protocols.Echo {
			c.Fatalf("envelope %+v", e)
		}
		c.sent[e.Body[0]]++
		if !c.mute[names[from]] && !c.mute[names[to]] {
			c.Carry(from, to, e.Body)
		}
	}
	c.Out = func(i int, d Delivered) { c.delivered[i] = append(c.delivered[i], d) }
	c.Fault = func(_ int, f protocols.Fault) { c.faults = append(c.faults, f) }

	for i := range n {
		c.Start(i)
	}
	return c
}

// reconfigure restarts all machines with a changed configuration.
func (c *cluster) reconfigure(adjust func(*Config)) *cluster {
	c.adjust = adjust
	for i := range c.machines {
		c.Start(i)
	}
	return c
}

func bundled(cfg *Config) { cfg.Bundle = true }

func (c *cluster) broadcast(i int, topic, payload string) {
	c.Helper()
	e, err := c.machines[i].Broadcast(c.Now, topic, []byte(payload))
	must.Do(c, err)
	c.Do(i, e)
}

// step hands a message directly to member i, and carries out the effects.
func (c *cluster) step(i int, from protocols.NodeID, body []byte) {
	c.Do(i, c.machines[i].Step(c.Now, from, bytes.Clone(body)))
}

// run delivers all messages without advancing the clock.
func (c *cluster) run() { c.Run(0) }

func (c *cluster) wantDelivered(payload string, who ...int) {
	c.Helper()
	for _, i := range who {
		if len(c.delivered[i]) != 1 || string(c.delivered[i][0].Payload) != payload {
			c.Errorf("%s delivered %q, want once %q", names[i], c.delivered[i], payload)
		}
	}
}

// votes counts the ECHOs and READYs that a machine has for one instance.
func votes(m *Machine, sender protocols.NodeID, topic string) (echoes, readies int) {
	if in := m.instances[key{sender, topic}]; in != nil {
		for i := range m.cfg.Members {
			if in.echoes[i] >= 0 {
				echoes++
			}
			if in.readies[i] >= 0 {
				readies++
			}
		}
	}
	return echoes, readies
}

// kinds returns the kinds of all reported faults, in order.
func (c *cluster) kinds() []string {
	var out []string
	for _, f := range c.faults {
		out = append(out, f.Kind)
	}
	return out
}
