// Package wiretap is for tests: it reads what members say to each other when they
// sign and finds a pair of nonces that is used twice. It has a decoder of its own,
// written from the wire forms in the documents of protocols/acked and
// protocols/frost/sign, so that it does not share their mistakes.
package wiretap

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"sync"

	"golang.org/x/crypto/cryptobyte"

	"github.com/frostfed/frostfed/protocols"
	"github.com/frostfed/frostfed/protocols/acked"
)

// Kinds of messages of protocols/frost/sign, the first byte of each.
const (
	Ready byte = 1 + iota
	Need
	Sign
	PSig
	Done
)

// purpose is what a pair of nonces is made for.
type purpose struct {
	process     int
	coordinator protocols.NodeID
	request     [32]byte
	item        uint32
}

// pairs are the nonces that a member made for one session, named by their hash.
type pairs struct {
	signer protocols.NodeID
	hash   [32]byte
}

// answer is how they were used: for which SIGN, and with which result.
type answer struct{ question, psigs [32]byte }

// Nonces remembers what members did with their nonces.
type Nonces struct {
	made  map[string]purpose    // by signer and public nonce
	asked map[[32]byte][32]byte // SIGN by hash -> hash of the nonces that it asks for
	used  map[pairs]answer
}

// NewNonces returns a Nonces that has heard nothing.
func NewNonces() *Nonces {
	return &Nonces{made: make(map[string]purpose), asked: make(map[[32]byte][32]byte), used: make(map[pairs]answer)}
}

// Errors of Hear that may have an innocent reason.
var (
	ErrUnread  = errors.New("a message does not fit the documents")
	ErrUnheard = errors.New("an answer to a SIGN that nobody was heard to send")
)

// Hear takes a message of signing from a process of a member. It returns an error if a pair of nonces is used for two
// purposes, or answers twice with different results: two equations in the same nonces give the share away.
func (n *Nonces) Hear(from protocols.NodeID, process int, to protocols.NodeID, message []byte) error {
	s := cryptobyte.String(message)
	var kind uint8
	of := purpose{process: process, coordinator: to}
	if !s.ReadUint8(&kind) || !s.CopyBytes(of.request[:]) || !s.ReadUint32(&of.item) {
		return ErrUnread
	}
	switch kind {
	case Ready:
		nonces, ok := Elements(s, 32)
		if !ok {
			return ErrUnread
		}
		for _, nonce := range nonces {
			name := string(from) + string(nonce)
			if before, known := n.made[name]; known && before != of {
				return fmt.Errorf("one public nonce for item %d of %x and for item %d of %x", before.item, before.request, of.item, of.request)
			}
			n.made[name] = of
			of.item++
		}
	case Sign:
		var ref [32]byte
		s.CopyBytes(ref[:])
		n.asked[sha256.Sum256(message)] = ref
	case PSig:
		var a answer
		if _, ok := Elements(s, 32+64); !ok {
			return ErrUnread
		}
		s.CopyBytes(a.question[:])
		a.psigs = sha256.Sum256(s[64:]) // after the signer's signature on its answer
		ref, heard := n.asked[a.question]
		if !heard {
			return ErrUnheard
		}
		p := pairs{from, ref}
		if before, known := n.used[p]; known && before != a {
			return fmt.Errorf("the nonces %x are used twice: for the SIGN %x and for %x", ref[:4], before.question[:4], a.question[:4])
		}
		n.used[p] = a
	}
	return nil
}

// Elements reads the list at the end of a message, after so many other bytes.
func Elements(message []byte, after int) (out [][]byte, ok bool) {
	s := cryptobyte.String(message)
	var k uint8
	var size uint16
	if !s.Skip(after) || !s.ReadUint8(&k) || !s.ReadUint16(&size) || len(s) != int(k)*int(size) {
		return nil, false
	}
	for range k {
		out = append(out, s[:size])
		s = s[size:]
	}
	return out, true
}

// eraTag is what stands in front of each message but notices: which era it belongs
// to.
const eraTag = 8

// Kinds returns the first byte of each message that a frame of a protocol holds
// whole.
func Kinds(p protocols.Protocol, frame []byte) (out []byte) {
	tag := eraTag
	if p == protocols.Federation {
		tag = 0
	}
	for _, msg := range acked.Messages(frame) {
		if len(msg) > tag {
			out = append(out, msg[tag])
		}
	}
	return out
}

// Tap hears frames of a running federation. Its methods may be called from any goroutine.
type Tap struct {
	// Signs, if set, is told of each request for which a member lets a partial
	// signature go. It must not call the Tap.
	Signs func(signer protocols.NodeID, request [32]byte)

	mu     sync.Mutex
	nonces *Nonces
	wrong  []error
}

// New returns a Tap that has heard nothing.
func New() *Tap { return &Tap{nonces: NewNonces()} }

// Err tells every use of a pair that must not be, or nil.
func (t *Tap) Err() error {
	t.mu.Lock()
	defer t.mu.Unlock()
	return errors.Join(t.wrong...)
}

// Answers is how often a member was seen to sign, in any of its lives.
func (t *Tap) Answers(signer protocols.NodeID) (count int) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for p := range t.nonces.used {
		if p.signer == signer {
			count++
		}
	}
	return count
}

// Frame takes a frame as one member gives it to its network, or gets it. Frames
// may come more than once.
func (t *Tap) Frame(from, to protocols.NodeID, p protocols.Protocol, frame []byte) {
	if p != protocols.Sign {
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, msg := range acked.Messages(frame) {
		if len(msg) <= eraTag+32 {
			continue
		}
		msg = msg[eraTag:]
		if msg[0] == PSig && t.Signs != nil {
			t.Signs(from, [32]byte(msg[1:]))
		}
		if err := t.nonces.Hear(from, 0, to, msg); err != nil && !errors.Is(err, ErrUnread) {
			t.wrong = append(t.wrong, fmt.Errorf("%x: %w", from, err))
		}
	}
}
