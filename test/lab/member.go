package lab

import (
	"encoding/binary"
	"slices"
	"strings"

	"github.com/frostfed/frostfed/protocols"
)

// The layer above the channel mimics package acked: each message is numbered, and resent until it's acknowledged.
//
//	message: 1 | number u64 | copy u16 | name that the sender gives itself [8] | text
//	ack:     2 | number u64
const (
	noteMessage = 1
	noteAck     = 2
	noteHeader  = authorAt + authorSize
	ackSize     = 1 + 8
	authorAt    = 1 + 8 + 2
	authorSize  = 8

	// The time between copies of a note doubles from resendFirst up to resendMax, in milliseconds.
	resendFirst = 600
	resendMax   = 5_000
)

// A note is an application message.
type note struct {
	number uint64
	copy   uint16 // number of earlier transmissions
	author string
	text   string
}

func (n note) encode() []byte {
	b := binary.BigEndian.AppendUint64([]byte{noteMessage}, n.number)
	b = binary.BigEndian.AppendUint16(b, n.copy)
	b = append(b, n.author...)
	b = append(b, strings.Repeat(" ", authorSize-len(n.author))...)
	return append(b, n.text...)
}

func decodeNote(b []byte) (note, bool) {
	if len(b) < noteHeader || b[0] != noteMessage {
		return note{}, false
	}
	return note{
		number: binary.BigEndian.Uint64(b[1:]),
		copy:   binary.BigEndian.Uint16(b[9:]),
		author: strings.TrimRight(string(b[authorAt:noteHeader]), " "),
		text:   string(b[noteHeader:]),
	}, true
}

// handed is a message that a channel has delivered, with the author to which the application attributes it.
type handed struct {
	author string
	note   note
}

// member is an honest endpoint.
type member struct {
	name string
	node node
	// claimed is true if the application takes the author from the message, rather than from the channel.
	claimed bool
	outbox  []*pending
	handed  []handed
	number  uint64 // number of the last note posted
}

// pending is a posted note, which is resent at time next unless it's been acknowledged.
type pending struct {
	to    string
	note  note
	next  protocols.Time
	acked bool
}

// post sends a message.
func (m *member) post(now protocols.Time, to, text string) effects {
	m.number++
	p := &pending{to: to, note: note{number: m.number, author: m.name, text: text}}
	m.outbox = append(m.outbox, p)
	return m.resend(now, p)
}

func (m *member) resend(now protocols.Time, p *pending) effects {
	p.next = now + min(protocols.Time(resendFirst)<<min(p.note.copy, 10), resendMax)
	body := p.note.encode()
	try := int(p.note.copy)
	p.note.copy++
	return m.node.send(now, p.to, body, try)
}

func (m *member) tick(now protocols.Time) effects {
	out := m.node.tick(now)
	for _, p := range m.outbox {
		if !p.acked && now >= p.next {
			out.add(m.resend(now, p))
		}
	}
	return out
}

func (m *member) deadline() protocols.Time {
	d := m.node.deadline()
	for _, p := range m.outbox {
		if !p.acked {
			d = min(d, p.next)
		}
	}
	return d
}

// hand receives decrypted messages. It records and acknowledges notes, and marks its own notes as acknowledged.
func (m *member) hand(now protocols.Time, list []opened) effects {
	var out effects
	for _, o := range list {
		if n, ok := decodeNote(o.body); ok {
			author := o.from
			if m.claimed {
				author = n.author
			}
			m.handed = append(m.handed, handed{author, n})
			ack := binary.BigEndian.AppendUint64([]byte{noteAck}, n.number)
			out.add(m.node.send(now, o.from, ack, 0))
			continue
		}

		if len(o.body) == ackSize && o.body[0] == noteAck {
			number := binary.BigEndian.Uint64(o.body[1:])
			i := slices.IndexFunc(m.outbox, func(p *pending) bool { return p.to == o.from && p.note.number == number })
			if i >= 0 {
				m.outbox[i].acked = true
			}
		}
	}
	return out
}
