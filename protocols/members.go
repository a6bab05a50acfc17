package protocols

import (
	"errors"
	"fmt"
	"math/bits"
)

// All quorum sizes and thresholds are computed in this file, using integer arithmetic.

// MaxMembers is the maximum size of a federation. FROST hasn't been proven secure against adaptive corruption beyond
// 131 signers, and BIP 445 caps n at 128.
const MaxMembers = 128

// MaxRoster is the maximum number of nodes that forward messages for each other. It leaves room for MaxMembers current
// and pending members, plus those that recently left.
const MaxRoster = 2 * MaxMembers

// Members is a bit set of member indices.
type Members [MaxMembers / 8]byte

// Has reports whether member i is in the set.
func (s *Members) Has(i int) bool { return s[i/8]>>(i%8)&1 == 1 }

// Add adds member i to the set.
func (s *Members) Add(i int) { s[i/8] |= 1 << (i % 8) }

// Len returns the number of members in the set.
func (s *Members) Len() int {
	n := 0
	for _, b := range s {
		n += bits.OnesCount8(b)
	}
	return n
}

// MaxFaulty returns f, the number of Byzantine members that reliable broadcast can tolerate out of n. It's the largest
// f such that n >= 3f+1 (Bracha 1987).
func MaxFaulty(n int) int { return (n - 1) / 3 }

// EchoQuorum returns the number of ECHOs for the same value needed to send READY. It's more than (n+f)/2, so any two
// such quorums have an honest member in common.
func EchoQuorum(n int) int { return (n+MaxFaulty(n))/2 + 1 }

// ReadyAmplification returns the number of READYs after which a member sends its own READY. It's f+1, so at least one
// of the senders is honest.
func ReadyAmplification(n int) int { return MaxFaulty(n) + 1 }

// DeliveryQuorum returns the number of READYs needed to deliver a value. It's 2f+1, so f+1 of them come from honest
// members and will cause every other honest member to send READY too.
func DeliveryQuorum(n int) int { return 2*MaxFaulty(n) + 1 }

// Threshold returns t = ⌈2n/3⌉, the number of members out of n needed to decide or sign. It equals EchoQuorum.
func Threshold(n int) int { return (2*n + 2) / 3 }

// MaxNodeID is the maximum length of a NodeID in bytes. Peer IDs are 34 to 42 bytes long.
const MaxNodeID = 64

// A Verify function reports whether sig is member's signature over preimage.
type Verify func(member NodeID, preimage, sig []byte) bool

// Index returns the position of each member and the position of self. It returns an error if members is empty, is
// longer than MaxMembers, contains a duplicate or an ID of invalid length, or doesn't include self.
func Index(members []NodeID, self NodeID) (index map[NodeID]int, at int, err error) {
	if len(members) < 1 || len(members) > MaxMembers {
		return nil, 0, fmt.Errorf("invalid number of members: %d", len(members))
	}

	index = make(map[NodeID]int, len(members))
	for i, id := range members {
		if _, isDuplicate := index[id]; isDuplicate || len(id) == 0 || len(id) > MaxNodeID {
			return nil, 0, fmt.Errorf("member %d is listed twice or has an invalid ID (%d bytes)", i, len(id))
		}
		index[id] = i
	}

	at, ok := index[self]
	if !ok {
		return nil, 0, errors.New("this node is not in the member list")
	}
	return index, at, nil
}

// EncodeSet encodes member or participant indices as one byte each.
func EncodeSet(indices []int) []byte {
	raw := make([]byte, len(indices))
	for i, index := range indices {
		raw[i] = byte(index)
	}
	return raw
}

// DecodeSet is the inverse of EncodeSet. It returns false unless the indices are strictly ascending and below n.
func DecodeSet(raw []byte, n int) (indices []int, ok bool) {
	for i, index := range raw {
		if int(index) >= n || (i > 0 && raw[i-1] >= index) {
			return nil, false
		}
		indices = append(indices, int(index))
	}
	return indices, true
}
