// Package wiretap observes the signing messages between members in tests, and detects nonce reuse. Its decoder was
// written independently from the documented wire format of protocols/frost/sign, so that it does not share that
// package's bugs.
package wiretap

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"fmt"

	"golang.org/x/crypto/cryptobyte"

	"github.com/frostfed/frostfed/protocols"
)

// Message kinds in protocols/frost/sign, stored in the first byte.
const (
	Ready byte = 1 + iota
	Need
	Sign
	PSig
	Done
)

// Message field sizes, in bytes.
const (
	hashSize      = 32
	signatureSize = 64
)

// purpose identifies the use for which a nonce pair was generated.
type purpose struct {
	process     int
	coordinator protocols.NodeID
	request     [32]byte
	item        uint32
}

// pairs identifies, by hash, the nonces that a member generated for one session.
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

	offered map[pairs]purpose

	// FromStock counts the nonces that have signed for a request other than the one they were offered for.
	FromStock int
}

// NewNonces returns an empty Nonces.
func NewNonces() *Nonces {
	return &Nonces{
		made:    make(map[string]purpose),
		asked:   make(map[[32]byte][32]byte),
		used:    make(map[pairs]answer),
		offered: make(map[pairs]purpose),
	}
}

// Errors from Observe that don't necessarily indicate nonce reuse.
var (
	ErrFormat = errors.New("the message does not have the documented format")
	ErrNoSign = errors.New("a partial signature answers a SIGN that was never observed")
)

// Observe records a signing message from one process of a member. It returns an error if a nonce pair is used for two
// purposes, or yields two different partial signatures. Such reuse can reveal the member's share.
func (n *Nonces) Observe(from protocols.NodeID, process int, to protocols.NodeID, message []byte) error {
	s := cryptobyte.String(message)
	var kind uint8
	of := purpose{process: process, coordinator: to}
	if !s.ReadUint8(&kind) || !s.CopyBytes(of.request[:]) || !s.ReadUint32(&of.item) {
		return ErrFormat
	}

	switch kind {
	case Ready:
		nonces, ok := elements(s, hashSize)
		if !ok {
			return ErrFormat
		}
		n.offered[pairs{from, sha256.Sum256(bytes.Join(nonces, nil))}] = of
		for _, nonce := range nonces {
			name := string(from) + string(nonce)
			if before, known := n.made[name]; known && before != of {
				return fmt.Errorf("one public nonce is used for item %d of %x and for item %d of %x",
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
		if _, ok := elements(s, hashSize+signatureSize); !ok {
			return ErrFormat
		}
		s.CopyBytes(a.question[:])
		a.psigs = sha256.Sum256(s[signatureSize:]) // after the signer's signature on its answer

		ref, known := n.asked[a.question]
		if !known {
			return ErrNoSign
		}

		p := pairs{from, ref}
		if before, known := n.used[p]; known && before != a {
			return fmt.Errorf("the nonces %x are used twice: for the SIGN %x and for %x",
				ref[:4], before.question[:4], a.question[:4])
		}

		offer, isOffered := n.offered[p]
		if isOffered && offer.coordinator != to {
			return fmt.Errorf("the nonces %x sign for a coordinator that they weren't offered to", ref[:4])
		}
		if _, isRepeat := n.used[p]; isOffered && !isRepeat && offer.request != of.request {
			n.FromStock++
		}
		n.used[p] = a
	}
	return nil
}

// elements decodes the list that starts at offset after and runs to the end of the message.
func elements(message []byte, after int) ([][]byte, bool) {
	s := cryptobyte.String(message)
	var k uint8
	var size uint16
	if !s.Skip(after) || !s.ReadUint8(&k) || !s.ReadUint16(&size) || len(s) != int(k)*int(size) {
		return nil, false
	}

	var out [][]byte
	for range k {
		out = append(out, s[:size])
		s = s[size:]
	}
	return out, true
}
