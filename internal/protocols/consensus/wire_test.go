package consensus

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/frostfed/frostfed/internal/base/xslices"
	"github.com/frostfed/frostfed/internal/testutil/wireformat"
	"github.com/frostfed/frostfed/protocols"
)

// A sample is a message with its encoding in hex. Spaces in the encoding separate the fields.
type sample struct {
	msg     *message
	encoded string
}

// samples returns a message of each layout.
func samples() []sample {
	sig := [SignatureSize]byte(bytes.Repeat([]byte{0x77}, SignatureSize))
	plain, certified := newEntry([]byte("entry")), newEntry([]byte("entry"))
	certified.round = 2
	certified.sigs = slices.Concat(sig[:], sig[:])
	certified.signers.Add(0)
	certified.signers.Add(9)
	prevote := vote{kind: kindPrevote, slot: 258, round: 3, hash: plain.hash, sig: sig}
	precommit := vote{kind: kindPrecommit, slot: 258, round: 3, hash: plain.hash, sig: sig}

	h, s := hex.EncodeToString(plain.hash[:]), hex.EncodeToString(sig[:])
	plainHex := " 00000000 00000000000000000000000000000000 00 656e747279"
	certifiedHex := " 00000002 01020000000000000000000000000000 " + s + s + " 00 656e747279"
	parts := compactEntry{{size: 1, data: []byte{9}}, {size: MinHashedPart, hash: plain.hash}}
	compactHex := " 00000000 00000000000000000000000000000000 01 " + h + " 02 000001 09 000100 " + h
	return []sample{
		{&message{vote: prevote}, "01 8202 03 " + h + s},
		{&message{vote: prevote, entry: plain}, "01 8202 03 " + h + s + plainHex},
		{&message{vote: prevote, entry: certified}, "01 8202 03 " + h + s + certifiedHex},
		{&message{vote: precommit}, "02 8202 03 " + h + s},
		{roundChange(258, 3, nil), "03 8202 03"},
		{roundChange(258, 3, certified), "03 8202 03" + certifiedHex},
		{statusMessage(258, plain.hash, vote{}), "04 8202 " + h},
		{statusMessage(258, plain.hash, precommit), "04 8202 " + h + " 02 0000000000000102 00000003 " + h + s},
		{decision(258, certified), "05 8202" + certifiedHex},
		{&message{vote: prevote, entry: plain, compact: parts}, "01 8202 03 " + h + s + compactHex},
		{wantMessage(plain, plain.hash), "06 00 " + h + " 01 " + h},
		{partMessage(bytes.Repeat(sig[:], 4)), "07 00 " + s + s + s + s},
	}
}

func TestEncodingsAreAsDocumented(t *testing.T) {
	tag := sha256.Sum256([]byte("frostfed/v1/agreement entry"))
	wantHash := sha256.Sum256(slices.Concat(tag[:], tag[:], []byte("entry")))
	if got := hashEntry([]byte("entry")); got != wantHash {
		t.Errorf("hash of an entry = %x, want %x", got, wantHash)
	}

	v := vote{kind: kindPrevote, slot: 258, round: 3, hash: hash{9}}
	want := "\x1afrostfed/v1/agreement vote" + string(logID[:]) + "\x03bob" +
		"\x01" + "\x00\x00\x00\x00\x00\x00\x01\x02" + "\x00\x00\x00\x03" + string(v.hash[:])
	if got := v.preimage(logID, "bob"); string(got) != want {
		t.Errorf("preimage = %x, want %x", got, want)
	}

	for _, s := range samples() {
		raw := s.msg.encode()
		if got, want := hex.EncodeToString(raw), strings.ReplaceAll(s.encoded, " ", ""); got != want {
			t.Errorf("message of kind %d = %s, want %s", s.msg.kind, got, want)
		}
		if _, err := decode(raw); err != nil {
			t.Errorf("decoding %s: %v", s.encoded, err)
		}
	}
}

// TestMalformedMessagesDoNotDecode checks rule consensus-14.
func TestMalformedMessagesDoNotDecode(t *testing.T) {
	encodeCompact := func(parts ...part) []byte {
		msg := proposal(0, 0, 0, entryA)
		msg.compact = parts
		return msg.encode()
	}

	malformed := map[string][]byte{
		"an oversized compact entry":  encodeCompact(part{size: MaxEntry}, part{size: MinHashedPart}),
		"an empty part":               encodeCompact(part{size: MinHashedPart}, part{}),
		"too many parts":              encodeCompact(slices.Repeat([]part{{size: MinHashedPart}}, MaxParts+1)...),
		"nothing":                     nil,
		"an unknown kind":             {9, 0},
		"a prevote for another entry": (&message{vote: vote{kind: kindPrevote}, entry: entryA}).encode(),
		"an empty entry":              proposal(0, 0, 0, newEntry(nil)).encode(),
		"an oversized entry":          proposal(0, 0, 0, newEntry(make([]byte, MaxEntry+1))).encode(),
		"a round without signers":     proposal(0, 0, 2, withCertificate(entryA, kindPrevote, 0, 1)).encode(),
		"an uncertified round change": roundChange(0, 1, entryA).encode(),
		"an uncertified decision":     decision(0, entryA).encode(),
		"a status showing a non-vote": statusMessage(0, hash{}, vote{kind: kindRoundChange}).encode(),
		"a trailing byte":             append(voteMessage(0, kindPrecommit, 0, 0, entryA).encode(), 0),
	}
	for what, raw := range malformed {
		if _, err := decode(raw); !errors.Is(err, errMessage) {
			t.Errorf("decoding %s: %v, want %v", what, err, errMessage)
		}
	}
}

func TestLargestProofDecodes(t *testing.T) {
	proof := encodeProof(forged(newEntry(make([]byte, MaxEntry)), protocols.MaxMembers))
	if _, ok := ProofEntry(proof); !ok {
		t.Errorf("ProofEntry rejected the largest proof (%d bytes)", len(proof))
	}
}

func TestWireFormat(t *testing.T) {
	wireformat.CheckGolden(t, xslices.Map(samples(), func(s sample) []byte { return s.msg.encode() }), protocols.Log)
}
