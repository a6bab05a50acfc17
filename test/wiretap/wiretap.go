// Package wiretap observes the signing messages between members in tests, and detects nonce reuse. Its decoder was
// written independently from the documented wire formats of protocols/acked and protocols/frost/sign, so that it does
// not share their bugs.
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

// purpose identifies the use for which a nonce pair was generated.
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

// answer records how nonces were used: the hashes of the SIGN message and of the partial signatures.
type answer struct{ question, psigs [32]byte }

// Nonces records how members have used their nonces.
type Nonces struct {
	made  map[string]purpose    // by signer and public nonce
	asked map[[32]byte][32]byte // SIGN by hash -> hash of the nonces that it asks for
	used  map[pairs]answer
}

// NewNonces returns an empty Nonces.
func NewNonces() *Nonces {
	return &Nonces{made: make(map[string]purpose), asked: make(map[[32]byte][32]byte), used: make(map[pairs]answer)}
}

// Errors of Hear that do not necessarily indicate nonce reuse.
var (
	ErrUnread  = errors.New("a message does not fit the documents")
	ErrUnheard = errors.New("an answer to a SIGN that nobody was heard to send")
)

// Hear records a signing message from one process of a member. It returns an error if a nonce pair is used for two
// purposes, or yields two different partial signatures. Such reuse can reveal the member's share.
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
				return fmt.Errorf("one public nonce for item %d of %x and for item %d of %x",
					before.item, before.request, of.item, of.request)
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
			return fmt.Errorf("the nonces %x are used twice: for the SIGN %x and for %x",
				ref[:4], before.question[:4], a.question[:4])
		}
		n.used[p] = a
	}
	return nil
}

// Elements decodes the list that begins at the offset after and ends the message.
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

// epochTagSize is the length of the prefix that identifies a message's epoch. Notices have no such prefix.
const epochTagSize = 8

// Tap observes the frames of a running federation. Its methods may be called from any goroutine.
type Tap struct {
	// Signs, if set, is called whenever a member sends a partial signature for a request. It must not call the Tap.
	Signs func(signer protocols.NodeID, request [32]byte)

	mu     sync.Mutex
	nonces *Nonces
	wrong  []error
}

// New returns a Tap that has observed nothing.
func New() *Tap { return &Tap{nonces: NewNonces()} }

// Err returns all misuses of nonces that the Tap has observed, or nil.
func (t *Tap) Err() error {
	t.mu.Lock()
	defer t.mu.Unlock()
	return errors.Join(t.wrong...)
}

// Frame records a frame that a member sends or receives. The same frame may be recorded more than once.
func (t *Tap) Frame(from, to protocols.NodeID, p protocols.Protocol, frame []byte) {
	if p != protocols.Sign {
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, msg := range acked.Messages(frame) {
		if len(msg) <= epochTagSize+32 {
			continue
		}
		msg = msg[epochTagSize:]
		if msg[0] == PSig && t.Signs != nil {
			t.Signs(from, [32]byte(msg[1:]))
		}
		if err := t.nonces.Hear(from, 0, to, msg); err != nil && !errors.Is(err, ErrUnread) {
			t.wrong = append(t.wrong, fmt.Errorf("%x: %w", from, err))
		}
	}
}
