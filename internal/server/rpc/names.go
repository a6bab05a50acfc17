package rpc

import (
	"crypto/rand"
	"encoding/hex"
	"fmt"
	"strconv"
	"strings"

	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/frostfed/frostfed/internal/base/visible"
	"github.com/frostfed/frostfed/internal/member/archive"
	"github.com/frostfed/frostfed/protocols/module"
)

// A resource name is a collection prefix followed by an ID (AIP-122).
const (
	MemberCollection   = "members/"
	ProposalCollection = "proposals/"
	KeyCollection      = "keys/"
	SigningCollection  = "signingRequests/"
	EvidenceCollection = "evidence/"

	AddressCollection = "receivingAddresses/"
	PayoutCollection  = "payouts/"
	PaymentCollection = "payments/"
	RewardCollection  = "rewards/"
)

// MemberName returns a node's resource name. It uses the peer ID, because the name on a card can be reused.
func MemberName(id module.MemberID) string { return MemberCollection + peer.ID(id).String() }

// ProposalName returns a proposal's resource name, or "" if id is 0.
func ProposalName(id module.ProposalID) string { return NumberedName(ProposalCollection, uint64(id)) }

// NumberedName returns the resource name in a collection that's numbered from 1, or "" if number is 0.
func NumberedName(collection string, number uint64) string {
	if number == 0 {
		return ""
	}
	return fmt.Sprintf("%s%d", collection, number)
}

// MemberID is the inverse of [MemberName].
func MemberID(name string) (module.MemberID, error) {
	text, ok := strings.CutPrefix(name, MemberCollection)
	id, err := peer.Decode(text)
	if !ok || err != nil || len(id) > 255 {
		return "", BadName(name, MemberCollection+"{peer ID}")
	}
	return module.MemberID(id), nil
}

// ProposalID is the inverse of [ProposalName].
func ProposalID(name string) (module.ProposalID, error) {
	id, err := NumberID(ProposalCollection, name, 64)
	return module.ProposalID(id), err
}

// NumberID parses the number in a resource name. It must fit in the given number of bits.
func NumberID(collection, name string, bits int) (uint64, error) {
	text, ok := strings.CutPrefix(name, collection)
	id, err := strconv.ParseUint(text, 10, bits)
	if !ok || err != nil {
		return 0, BadName(name, collection+"{number}")
	}
	return id, nil
}

// KeyID extracts the ID from a key's resource name.
func KeyID(name string) (string, error) {
	id, ok := strings.CutPrefix(name, KeyCollection)
	if !ok || id == "" {
		return "", BadName(name, KeyCollection+"{key ID}")
	}
	return id, nil
}

// HashID extracts the ID from a signing request or evidence resource name.
func HashID(collection, name string) (module.Hash, error) {
	text, ok := strings.CutPrefix(name, collection)
	id, err := hex.DecodeString(text)
	if !ok || err != nil || len(id) != len(module.Hash{}) {
		return module.Hash{}, BadName(name, collection+"{64 hexadecimal digits}")
	}
	return module.Hash(id), nil
}

// BadName returns the error for a name that doesn't match a pattern.
func BadName(name, pattern string) error {
	return Invalid("malformed name %.100q, expected %s", name, pattern)
}

// RequestID validates a Create call's request_id (AIP-155), or generates one if it's empty. That way, every
// unknown-outcome error can include an ID that the caller can safely retry with.
func RequestID(given string) (string, error) {
	if given == "" {
		return rand.Text(), nil
	}
	if len(given) > archive.MaxRequestID || given != visible.Printable(given) {
		return "", Invalid("request_id must be printable text of at most %d bytes", archive.MaxRequestID)
	}
	return given, nil
}
