package reshare

import (
	"fmt"
	"slices"

	"github.com/frostfed/frostfed/crypto/internal/secp"
	"github.com/frostfed/frostfed/internal/base/codec"
)

var tagSession = secp.NewTag("frostfed/v1/reshare session")

// Params are the public parameters of a session. Dealers are indexed by their position in [Key.PublicShares] and
// receivers by their position in Receivers, both starting at 0.
type Params struct {
	Suite      Suite
	Federation [32]byte

	// Ceremony must increase every time resharing starts or restarts, so that a session is never repeated.
	Ceremony uint32

	// OldThreshold is the threshold of Keys, from 1 to the size of the old committee.
	OldThreshold int

	// Keys contains 1 to MaxKeys keys in Suite, all held by the same committee of at most MaxMembers members.
	Keys []Key

	// NewThreshold is from 2 to len(Receivers).
	NewThreshold int

	// Receivers contains the new committee's compressed host public keys. There can be at most MaxMembers, and their x
	// coordinates must be distinct.
	Receivers [][33]byte

	// Absent lists, in ascending order, the receivers that get a share without acknowledging it. If there are any, the
	// session must have a single key, and both NewThreshold and two-thirds of the receivers must be present.
	Absent []int
}

// A Session is a single resharing of several keys in the same suite.
type Session struct {
	header
	id   [32]byte
	keys []Key
}

// NewSession validates and copies the parameters. Errors wrap ErrParams.
//
// Decoding all the old public shares up front would be slow, so Deal, CheckDealing and Combine validate them on use.
func NewSession(p Params) (*Session, error) {
	s := &Session{
		keys: cloneKeys(p.Keys),
		header: header{
			suite:      p.Suite,
			federation: p.Federation,
			ceremony:   p.Ceremony,
			oldT:       p.OldThreshold,
			newT:       p.NewThreshold,
			keyCount:   len(p.Keys),
			hostKeys:   slices.Clone(p.Receivers),
			absent:     slices.Clone(p.Absent),
		},
	}
	if err := s.init(); err != nil {
		return nil, err
	}
	return s.complete()
}

// ParseSession is the inverse of [Session.Bytes]. Errors wrap ErrParams or ErrLength.
func ParseSession(b []byte) (*Session, error) {
	s := new(Session)
	rest, err := s.parse(slices.Clone(b))
	if err != nil {
		return nil, err
	}
	if !codec.Read(rest, s.layoutKeys) {
		return nil, fmt.Errorf("%w: session keys", ErrLength)
	}
	return s.complete()
}

// complete validates the session's keys and computes its ID. The header must already be valid.
func (s *Session) complete() (*Session, error) {
	n := s.dealerCount()
	if n < s.oldT || n > MaxMembers {
		return nil, fmt.Errorf("%w: old committee is %d of %d", ErrParams, s.oldT, n)
	}

	wrongSize := func(b []byte) bool { return len(b) != s.group.pointSize() }
	for k, key := range s.keys {
		if _, err := s.group.parsePoint(key.Public); err != nil || isIdentity(key.Public) {
			return nil, fmt.Errorf("%w: key %d is not a valid point for the suite", ErrParams, k)
		}
		if len(key.PublicShares) != n || slices.ContainsFunc(key.PublicShares, wrongSize) {
			return nil, fmt.Errorf("%w: key %d does not have %d public shares for the suite", ErrParams, k, n)
		}
	}

	s.id = tagSession.Hash(s.Bytes())
	return s, nil
}

// layoutKeys is n 4 | for each key: public key | n public shares.
func (s *Session) layoutKeys(c *codec.Codec) {
	var n int
	if !c.Reading() {
		n = s.dealerCount()
	}
	codec.Int(c, 4, &n)
	layoutPoint := func(b *[]byte) { c.Next(s.group.pointSize(), b) }
	codec.Repeat(c, s.keyCount, &s.keys, func(key *Key) {
		layoutPoint(&key.Public)
		codec.Repeat(c, n, &key.PublicShares, layoutPoint)
	})
}

// Bytes returns the canonical encoding of all parameters.
func (s *Session) Bytes() []byte { return codec.Append(codec.Write(s.layout), s.layoutKeys) }

// ID returns the tagged hash of [Session.Bytes]. Every dealing, complaint and acknowledgement is bound to it.
func (s *Session) ID() [32]byte { return s.id }

func (s *Session) dealerCount() int { return len(s.keys[0].PublicShares) }

// oldPublicShares decodes a dealer's public shares, indexed by key.
func (s *Session) oldPublicShares(dealer int) ([]point, error) {
	if dealer < 0 || dealer >= s.dealerCount() {
		return nil, fmt.Errorf("%w: index %d in a committee of %d", ErrDealer, dealer, s.dealerCount())
	}

	shares := make([]point, len(s.keys))
	for k, key := range s.keys {
		var err error
		if shares[k], err = s.group.parsePoint(key.PublicShares[dealer]); err != nil {
			return nil, fmt.Errorf("%w: public share %d of key %d: %w", ErrParams, dealer, k, err)
		}
	}
	return shares, nil
}
