// Package answers stores what a member's operator has said about signing requests (spec signer-18).
//
// An [Answer] is a verdict on one request. It stands in for the validator's verdict and ends with the request. A block
// is a refusal of everything with the same [Subject]. It lasts until the operator lifts it.
package answers

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"

	"github.com/frostfed/frostfed/internal/base/codec"
	"github.com/frostfed/frostfed/protocols"
	"github.com/frostfed/frostfed/protocols/module"
)

// Prefix starts the key of every record that [Book.Load] accepts.
const Prefix = "answer/"

// A Subject identifies what a request would sign. Two requests are equivalent if they have the same subject, even if
// their proposers, contexts or deadlines differ.
type Subject struct {
	Key, Reference string
	Digest         module.Hash
}

// HasDigest is false until the payload has been decoded.
func (s Subject) HasDigest() bool { return s.Digest != module.Hash{} }

func (s *Subject) layout(c *codec.Codec) {
	codec.Bytes(c, 1, &s.Key)
	codec.Bytes(c, 1, &s.Reference)
	c.Fixed(s.Digest[:])
}

// An Answer is the operator's verdict on a request.
type Answer struct {
	Subject
	Request  module.Hash
	Proposer module.MemberID
	Deadline protocols.UnixMilli // the request's deadline

	IsApproval  bool
	Reason      string
	Credential  string // the caller that gave the answer
	PauseSerial uint64 // number of the latest pause or resume instruction when the answer was given
}

func (a *Answer) layout(c *codec.Codec) {
	a.Subject.layout(c)
	c.Fixed(a.Request[:])
	codec.Bytes(c, 1, &a.Proposer)
	codec.Int(c, 8, &a.Deadline)
	c.Bool(&a.IsApproval)
	codec.Bytes(c, 2, &a.Reason)
	codec.Bytes(c, 1, &a.Credential)
	codec.Int(c, 8, &a.PauseSerial)
}

// A Book holds one member's answers and blocks. None of its writes are deferred, so a crash can't bring back an
// approval that was revoked.
type Book struct {
	byRequest map[module.Hash]Answer

	// Blocks are loaded lazily. Since they don't use memory, they don't need an expiration time or a limit that a
	// proposer could exhaust.
	lazy       protocols.LazyRecords
	lazyPrefix string
}

// New returns an empty Book that keeps its blocks under lazyPrefix.
func New(lazy protocols.LazyRecords, lazyPrefix string) *Book {
	return &Book{byRequest: make(map[module.Hash]Answer), lazy: lazy, lazyPrefix: lazyPrefix}
}

// Load loads an answer from its record.
func (b *Book) Load(record protocols.Record) error {
	var a Answer
	if err := codec.Parse(record.Value, a.layout); err != nil {
		return fmt.Errorf("signer: parse record %q: %w", record.Key, err)
	}
	b.byRequest[a.Request] = a
	return nil
}

// Get returns the answer to a request.
func (b *Book) Get(request module.Hash) (Answer, bool) {
	a, ok := b.byRequest[request]
	return a, ok
}

// All returns the answers, sorted by deadline.
func (b *Book) All() []Answer {
	return slices.SortedFunc(maps.Values(b.byRequest), func(x, y Answer) int {
		return cmp.Or(cmp.Compare(x.Deadline, y.Deadline), bytes.Compare(x.Request[:], y.Request[:]))
	})
}

// FirstDeadline returns the earliest deadline of any answer, or math.MaxInt64 if there are none.
func (b *Book) FirstDeadline() protocols.UnixMilli {
	first := int64(math.MaxInt64)
	for _, a := range b.byRequest {
		first = min(first, a.Deadline)
	}
	return first
}

// Put stores an answer, replacing any earlier answer to the same request.
func (b *Book) Put(fx *module.Effects, a Answer) {
	b.byRequest[a.Request] = a
	write(fx, Prefix+a.Request.String(), codec.Write(a.layout))
}

// Delete deletes the answer to a request, if there is one.
func (b *Book) Delete(fx *module.Effects, request module.Hash) {
	if _, ok := b.byRequest[request]; ok {
		delete(b.byRequest, request)
		write(fx, Prefix+request.String(), nil)
	}
}

// Block stores a refusal under its request ID and, if the digest is known, under its subject.
func (b *Book) Block(fx *module.Effects, a Answer) {
	write(fx, b.requestKey(a.Request), codec.Write(a.layout))
	if a.HasDigest() {
		write(fx, b.subjectKey(a.Subject), codec.Write(a.layout))
	}
}

// Unblock lifts a block. The record under the request ID stays if it only maps the ID to its subject.
func (b *Book) Unblock(fx *module.Effects, request module.Hash, s Subject) {
	write(fx, b.subjectKey(s), nil)
	if !s.HasDigest() {
		write(fx, b.requestKey(request), nil)
	}
}

// BlockOf returns the refusal that blocks a subject.
func (b *Book) BlockOf(fx *module.Effects, s Subject) (Answer, bool) {
	return b.read(fx, b.subjectKey(s))
}

// Blocks returns up to limit refusals that block a subject, in no particular order.
func (b *Book) Blocks(limit int) ([]Answer, error) {
	prefix := b.lazyPrefix + "n/"
	var list []Answer
	for from := ""; len(list) < limit; {
		record, err := b.lazy.First(prefix, from)
		if record.Value == nil {
			return list, err
		}

		var a Answer
		if err := codec.Parse(record.Value, a.layout); err != nil {
			return nil, fmt.Errorf("signer: parse record %q: %w", record.Key, err)
		}
		list = append(list, a)
		from = strings.TrimPrefix(record.Key, prefix) + "\x00" // the lowest key after this one
	}
	return list, nil
}

// RefusalOf returns the refusal that was given for a request ID, even after the request has ended.
func (b *Book) RefusalOf(fx *module.Effects, request module.Hash) (Answer, bool) {
	return b.read(fx, b.requestKey(request))
}

func (b *Book) subjectKey(s Subject) string {
	return fmt.Sprintf("%sn/%x", b.lazyPrefix, sha256.Sum256(codec.Write(s.layout)))
}

func (b *Book) requestKey(request module.Hash) string { return b.lazyPrefix + "o/" + request.String() }

// read returns the refusal stored under key, including any writes in fx that lazy reads can't see yet. An unreadable
// record counts as a refusal, so that a failing disk can't lift one.
func (b *Book) read(fx *module.Effects, key string) (Answer, bool) {
	record, err := b.lazy.First(key, "")
	for _, written := range fx.Persist {
		if written.Key == key {
			record = written
		}
	}
	if err == nil && record.Value == nil {
		return Answer{}, false
	}

	var a Answer
	if err == nil {
		err = codec.Parse(record.Value, a.layout)
	}
	if err != nil {
		return Answer{Reason: "this member cannot read its operator's refusals"}, true
	}
	return a, true
}

func write(fx *module.Effects, key string, value []byte) {
	fx.Persist = append(fx.Persist, protocols.Record{Key: key, Value: value})
}
