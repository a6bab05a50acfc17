package api

import (
	"crypto/rand"
	"encoding/hex"
	"fmt"
	"strconv"
	"strings"

	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/frostfed/frostfed/internal/archive"
	"github.com/frostfed/frostfed/protocols/module"
)

// The name of a resource is its collection followed by its ID (AIP-122).
const (
	memberCollection   = "members/"
	proposalCollection = "proposals/"
	keyCollection      = "keys/"
	signingCollection  = "signingRequests/"
	evidenceCollection = "evidence/"
)

// memberName returns the name of a node. It holds the peer ID, because the name on a card can be used again.
func memberName(id module.MemberID) string { return memberCollection + peer.ID(id).String() }

func proposalName(id module.RequestID) string { return fmt.Sprintf("%s%d", proposalCollection, id) }

func memberID(name string) (module.MemberID, error) {
	text, ok := strings.CutPrefix(name, memberCollection)
	id, err := peer.Decode(text)
	if !ok || err != nil || len(id) > 255 {
		return "", badName(name, memberCollection+"{peer ID}")
	}
	return module.MemberID(id), nil
}

func proposalID(name string) (module.RequestID, error) {
	text, ok := strings.CutPrefix(name, proposalCollection)
	id, err := strconv.ParseUint(text, 10, 64)
	if !ok || err != nil {
		return 0, badName(name, proposalCollection+"{number}")
	}
	return module.RequestID(id), nil
}

func keyID(name string) (string, error) {
	id, ok := strings.CutPrefix(name, keyCollection)
	if !ok || id == "" {
		return "", badName(name, keyCollection+"{key ID}")
	}
	return id, nil
}

// hashID returns the ID in the name of a signing request or of evidence.
func hashID(collection, name string) (module.Hash, error) {
	text, ok := strings.CutPrefix(name, collection)
	id, err := hex.DecodeString(text)
	if !ok || err != nil || len(id) != len(module.Hash{}) {
		return module.Hash{}, badName(name, collection+"{64 hexadecimal digits}")
	}
	return module.Hash(id), nil
}

func badName(name, pattern string) error {
	return invalid("the name %.100q does not have the form %s", name, pattern)
}

// requestID checks the request_id of a Create call (AIP-155), and chooses one if it is empty. So every answer about an
// unknown outcome can tell the caller how to repeat the call safely.
func requestID(given string) (string, error) {
	switch {
	case given == "":
		return rand.Text(), nil
	case len(given) > archive.MaxRequestID || given != printable(given):
		return "", invalid("request_id must be printable text of at most %d bytes", archive.MaxRequestID)
	}
	return given, nil
}
