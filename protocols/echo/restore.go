package echo

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/frostfed/frostfed/internal/base/codec"
	"github.com/frostfed/frostfed/protocols"
)

// An instance has two records. Their id is the SHA-256 hash of sender u8+bytes | topic u8+bytes.
//
//	v/<hex id>  version u8=1 | sender u8+bytes | topic u8+bytes | set u8 | (hash [32] | sig [64]) for each bit of set
//	p/<hex id>  version u8=1 | payload
//
// The bits of set select the values that follow, in this order: 1 is this member's ECHO, 2 is its READY, and 4 is the
// delivered value. The payload is the delivered payload or, before delivery, the payload that this member has echoed.
// The records are separate so that saving a vote does not rewrite the payload.
const (
	recordVotes   = "v/"
	recordPayload = "p/"
	recordVersion = 1
)

// The positions of the values in a vote record. Value i is present if bit i of set is 1.
const (
	storedEcho = iota
	storedReady
	storedDelivered
	numStored
)

// id returns the part that the keys of an instance's two records have in common.
func (k key) id() string {
	h := sha256.Sum256(codec.Write(func(c *codec.Codec) { layoutInstance(c, &k.sender, &k.topic) }))
	return hex.EncodeToString(h[:])
}

// save persists the records that have changed in this step.
func (in *instance) save(self int, e *Effects) {
	if in.payloadDirty {
		in.payloadDirty = false
		v := append([]byte{recordVersion}, in.payload...)
		e.Persist = append(e.Persist, protocols.Record{Key: recordPayload + in.id(), Value: v})
	}

	if !in.votesDirty {
		return
	}
	in.votesDirty = false

	var own [numStored]*signed
	for i, v := range []int16{in.echoes[self], in.readies[self], in.delivered} {
		if v != none {
			own[i] = &in.values[v].signed
		}
	}
	votes := codec.Write(func(c *codec.Codec) { layoutVotes(c, &in.key, &own) })
	e.Persist = append(e.Persist, protocols.Record{Key: recordVotes + in.id(), Value: votes})
}

func layoutVotes(c *codec.Codec, k *key, own *[numStored]*signed) {
	c.Const(recordVersion)
	layoutInstance(c, &k.sender, &k.topic)

	var set uint8
	for i, v := range own {
		if v != nil {
			set |= 1 << i
		}
	}
	codec.Int(c, 1, &set)
	c.Check(set > 0 && set < 1<<numStored)

	for i := range own {
		if set&(1<<i) != 0 {
			codec.New(c, &own[i]).layout(c)
		}
	}
}

// Restore rebuilds the machine from its records, in any order. The records do not include the votes of other members,
// which send them again by Resync. The effects repeat Delivered for each delivered instance, and report known
// equivocations again. The next Ticks resend this member's votes. It returns ErrRecord if records do not fit together,
// and the errors of New.
func Restore(cfg Config, records []protocols.Record) (*Machine, Effects, error) {
	m, err := New(cfg)
	if err != nil {
		return nil, Effects{}, err
	}

	unread := make(map[string][]byte)
	for _, r := range records {
		unread[r.Key] = r.Value
	}

	var e Effects
	for _, key := range slices.Sorted(maps.Keys(unread)) {
		if id, ok := strings.CutPrefix(key, recordVotes); ok {
			if err := m.restoreInstance(id, unread[key], unread[recordPayload+id], &e); err != nil {
				return nil, Effects{}, fmt.Errorf("echo: restore %q: %w", key, err)
			}
			delete(unread, key)
			delete(unread, recordPayload+id)
		}
	}
	if len(unread) > 0 {
		return nil, Effects{}, fmt.Errorf("echo: restore: %w: unknown key, or payload without votes", ErrRecord)
	}

	// The crash may have come between storing a vote and sending it, so the next Tick starts a replay to every peer.
	if len(m.instances) > 0 {
		for i := range m.replays {
			if i != m.self {
				m.replays[i].at = 0
			}
		}
	}
	return m, e, nil
}

// restoreInstance rebuilds one instance from its vote record and its payload record. stored is nil if there is no
// payload record.
func (m *Machine) restoreInstance(id string, votes, stored []byte, e *Effects) error {
	k, own, err := decodeVotes(votes)
	if err != nil {
		return err
	}
	if _, ok := m.index[k.sender]; !ok || k.id() != id {
		return fmt.Errorf("%w: the votes are stored under the wrong key, or the sender is not a member", ErrRecord)
	}

	in := m.open(k)
	for i, s := range own {
		if s == nil {
			continue
		}
		v := in.find(s.hash)
		if v == none {
			v = int16(len(in.values))
			in.values = append(in.values, value{signed: *s})
			if v == 1 {
				in.reportEquivocation(*s, e) // a second signed hash proves equivocation
			}
		}

		switch i {
		case storedEcho:
			m.count(in, kindEcho, m.self, v)
			in.sendSeen = true
		case storedReady:
			m.count(in, kindReady, m.self, v)
		case storedDelivered:
			in.delivered = v
		}
	}

	// The stored payload must be the delivered one or, before delivery, the echoed one.
	payloadOf := in.delivered
	if payloadOf == none {
		payloadOf = in.echoes[m.self]
	}
	if payloadOf != none {
		if len(stored) == 0 || stored[0] != recordVersion || in.values[payloadOf].hash != HashPayload(stored[1:]) {
			return fmt.Errorf("%w: payload does not match the votes", ErrRecord)
		}
		in.payload = stored[1:]
		in.payloadOf = payloadOf
	} else if stored != nil {
		return fmt.Errorf("%w: the payload was neither echoed nor delivered", ErrRecord)
	}

	if in.delivered != none {
		e.Out = append(e.Out, in.deliveredEvent())
	}
	return nil
}

func decodeVotes(b []byte) (key, [numStored]*signed, error) {
	var k key
	var own [numStored]*signed
	if !codec.Read(b, func(c *codec.Codec) { layoutVotes(c, &k, &own) }) {
		return k, own, fmt.Errorf("%w: malformed votes", ErrRecord)
	}
	return k, own, nil
}
