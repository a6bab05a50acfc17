package sign

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"slices"

	"github.com/frostfed/frostfed/internal/codec"
	"github.com/frostfed/frostfed/protocols"
)

// Wire form, all integers big-endian. The first byte is the kind.
//
//	READY 1 | lot | digest 32 | list of public nonces, or an empty one
//	NEED  2 | lot
//	SIGN  3 | lot | ref 32 | u 1 | u * place 1 | list of gathered nonces
//	PSIG  4 | lot | ref 32 | vouch 64 | list of partial signatures
//	DONE  5 | lot | list of signatures
//	lot   request 32 | first item 4
//	list  k 1 | size 2 | k * size
//
// A list has one element per item of the lot. Decoding accepts exactly what encoding produces: places ascend, counts
// are within limits, nothing trails. What the elements mean is checked when the key is known.
const (
	kindReady byte = 1 + iota
	kindNeed
	kindSign
	kindPSig
	kindDone
)

const (
	maxLot   = 64                        // items in one lot: READY, SIGN and PSIG of a Bitcoin key stay under 5 KiB
	maxItems = 8192                      // items in one request
	maxSize  = 66 * protocols.MaxMembers // bytes of an element: the nonces of all signers, for one item
)

// requestID names a request: the composer's hash of what is to be signed.
type requestID = [32]byte

// lotName names a lot by its request and first item.
type lotName struct {
	request requestID
	first   int
}

// message is any message. Which fields it has depends on its kind.
type message struct {
	kind    byte
	lot     lotName
	digest  [32]byte // READY: of the items, see digestItems
	ref     [32]byte // SIGN: hash of the receiver's public nonces, which names them; PSIG: hash of the SIGN
	signers []int    // SIGN: places, ascending
	vouch   [64]byte // PSIG: host-key signature, see statement; zero to oneself
	list    [][]byte
}

// ErrMalformed is wrapped by every decoding error.
var ErrMalformed = errors.New("malformed message")

func malformed(what string) error { return fmt.Errorf("%w: %s", ErrMalformed, what) }

// holds reports whether a message has k elements of a size.
func (m *message) holds(k, size int) bool { return len(m.list) == k && len(m.list[0]) == size }

// hash names a message.
func (m *message) hash() [32]byte { return sha256.Sum256(m.encode()) }

// encode cannot fail: the machine builds messages within the limits only.
func (m *message) encode() []byte { return codec.Write(m.form) }

// decode parses a message, which keeps parts of raw.
func decode(raw []byte) (message, error) {
	var m message
	if !codec.Read(raw, m.form) {
		return m, malformed(fmt.Sprintf("kind %d of %d bytes", m.kind, len(raw)))
	}
	return m, nil
}

func (m *message) form(c *codec.Codec) {
	codec.Int(c, 1, &m.kind)
	c.Check(m.kind >= kindReady && m.kind <= kindDone)
	m.lot.form(c)
	switch m.kind {
	case kindReady:
		c.Fixed(m.digest[:])
	case kindNeed:
		return
	case kindSign:
		c.Fixed(m.ref[:])
		formPlaces(c, &m.signers)
	case kindPSig:
		c.Fixed(m.ref[:], m.vouch[:])
	}
	formList(c, &m.list)
	c.Check(len(m.list) > 0 || m.kind == kindReady)
}

func (l *lotName) form(c *codec.Codec) {
	c.Fixed(l.request[:])
	codec.Int(c, 4, &l.first)
	c.Check(l.first < maxItems && l.first%maxLot == 0)
}

// formPlaces is a set of participants.
func formPlaces(c *codec.Codec, places *[]int) {
	raw := protocols.EncodeSet(*places)
	if codec.Bytes(c, 1, &raw); c.Reading() {
		var ok bool
		*places, ok = protocols.DecodeSet(raw, protocols.MaxMembers)
		c.Check(ok && len(raw) > 0)
	}
}

// formList is elements of one size. An empty list has size 0.
func formList(c *codec.Codec, list *[][]byte) {
	k, size := len(*list), 0
	if k > 0 {
		size = len((*list)[0])
	}
	codec.Int(c, 1, &k)
	codec.Int(c, 2, &size)
	c.Check(k <= maxLot && size <= maxSize && (k == 0) == (size == 0))
	all := slices.Concat(*list...)
	if c.Next(k*size, &all); c.Reading() && len(all) > 0 {
		*list = slices.Collect(slices.Chunk(all, size))
	}
}
