package protocols

import (
	"errors"
	"fmt"
	"math/bits"
)

// All quorum sizes and thresholds are computed in this file, with integer arithmetic.

// MaxMembers is the size of the largest federation. The security of FROST against adaptive corruption is not proven
// beyond 131 signers, and BIP 445 caps n at 128.
const MaxMembers = 128

// MaxRoster is the largest number of nodes that forward for each other. It leaves room for MaxMembers members and
// applicants, and for the members that have just left.
const MaxRoster = 2 * MaxMembers

// Members is a set of members, by index.
type Members [MaxMembers / 8]byte

// Has reports whether member i is in the set.
func (s *Members) Has(i int) bool { return s[i/8]>>(i%8)&1 == 1 }

// Add puts member i into the set.
func (s *Members) Add(i int) { s[i/8] |= 1 << (i % 8) }

// Remove takes member i out of the set.
func (s *Members) Remove(i int) { s[i/8] &^= 1 << (i % 8) }

// Len counts the members in the set.
func (s *Members) Len() int {
	n := 0
	for _, b := range s {
		n += bits.OnesCount8(b)
	}
	return n
}

// MaxFaulty returns f, the number of Byzantine members that reliable broadcast among n members tolerates. It is the
// largest f with n >= 3f+1 (Bracha 1987).
func MaxFaulty(n int) int { return (n - 1) / 3 }

// EchoQuorum is the number of ECHOs for one value that justify READY: more than
// (n+f)/2, so that any two such quorums share an honest member.
func EchoQuorum(n int) int { return (n+MaxFaulty(n))/2 + 1 }

// ReadyAmplification returns the number of READYs after which a member sends its own READY. It is f+1, so that at least
// one of the senders is honest.
func ReadyAmplification(n int) int { return MaxFaulty(n) + 1 }

// DeliveryQuorum is the number of READYs that justify delivery: 2f+1, of which
// f+1 are honest and will bring every other honest member to READY.
func DeliveryQuorum(n int) int { return 2*MaxFaulty(n) + 1 }

// Threshold is t = ⌈2n/3⌉, the number of members that decide and sign among n. It equals EchoQuorum.
func Threshold(n int) int { return (2*n + 2) / 3 }

// MaxNodeID is the longest NodeID in bytes: a peer ID has 34 to 42.
const MaxNodeID = 64

// A Verify reports whether sig is the signature of member over preimage.
type Verify func(member NodeID, preimage, sig []byte) bool

// Index returns the position of each member, and the position of self. It returns an error if members is empty, is
// longer than MaxMembers, has a duplicate or an ID of invalid length, or does not contain self.
func Index(members []NodeID, self NodeID) (index map[NodeID]int, at int, err error) {
	if len(members) < 1 || len(members) > MaxMembers {
		return nil, 0, fmt.Errorf("%d members", len(members))
	}

	index = make(map[NodeID]int, len(members))
	for i, id := range members {
		if _, isDuplicate := index[id]; isDuplicate || len(id) == 0 || len(id) > MaxNodeID {
			return nil, 0, fmt.Errorf("member %d is listed twice, or has an ID of %d bytes", i, len(id))
		}
		index[id] = i
	}

	at, ok := index[self]
	if !ok {
		return nil, 0, errors.New("this member is not listed")
	}
	return index, at, nil
}

// EncodeSet encodes the indices of members or participants, as one byte each.
func EncodeSet(places []int) []byte {
	raw := make([]byte, len(places))
	for i, place := range places {
		raw[i] = byte(place)
	}
	return raw
}

// DecodeSet decodes the result of EncodeSet. It returns false unless the indices are strictly ascending and below n.
func DecodeSet(raw []byte, n int) (places []int, ok bool) {
	for i, place := range raw {
		if int(place) >= n || (i > 0 && raw[i-1] >= place) {
			return nil, false
		}
		places = append(places, int(place))
	}
	return places, true
}
