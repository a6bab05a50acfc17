package dkg

import (
	"encoding/hex"
	"strings"
)

// SessionID names one attempt at one ceremony: a hash of the parameters (t and
// every host key, in order), the ceremony and the attempt. Every topic carries it.
type SessionID [32]byte

// String returns the session ID in lower-case hex.
func (id SessionID) String() string { return hex.EncodeToString(id[:]) }

// What a participant broadcasts in a session, each at most once.
const (
	PartM1        = "m1"        // its first message
	PartSignature = "signature" // its signature on what the session agreed on
	PartComplaint = "complaint" // instead of that: proofs against dealers
)

// Topic is the topic under which each participant broadcasts a part of a session.
func Topic(id SessionID, part string) string { return "dkg/" + id.String() + "/" + part }

// ParseTopic is the inverse of Topic. Only the one spelling
// is accepted, so that nothing can be broadcast twice under two topics.
func ParseTopic(topic string) (id SessionID, part string, ok bool) {
	parts := strings.Split(topic, "/")
	if len(parts) != 3 || len(parts[1]) != hex.EncodedLen(len(id)) {
		return id, "", false
	}
	_, err := hex.Decode(id[:], []byte(parts[1]))
	part = parts[2]
	return id, part, err == nil && topic == Topic(id, part) && (part == PartM1 || part == PartSignature || part == PartComplaint)
}
