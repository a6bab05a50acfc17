//go:build !toygroup

package reshare

import (
	"bytes"
	"testing"

	"github.com/frostfed/frostfed/test/testutil/must"
)

func handovers() (list []*handover) {
	for _, suite := range allSuites {
		list = append(list, newHandover(suite))
	}
	return list
}

// FuzzParseSession checks that a session has one encoding, and that a parsed session can be used without a panic.
func FuzzParseSession(f *testing.F) {
	for _, h := range handovers() {
		f.Add(h.Bytes())
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		s, err := ParseSession(b)
		if err != nil {
			return
		}
		if again := s.Bytes(); !bytes.Equal(again, b) {
			t.Fatalf("session encodes as %x, want %x", again, b)
		}
		if _, err := s.CheckDealing(0, make([]byte, s.DealingSize())); err == nil {
			t.Fatal("CheckDealing accepted zeros, want an error")
		}
	})
}

// FuzzDealing checks that only the honest dealing passes, and that no complaint convicts its dealer.
func FuzzDealing(f *testing.F) {
	sessions := handovers()
	for i, h := range sessions {
		complaint := must.Get(h.Complain([]*Dealing{h.dealBadShare(0, 1, 0)}, h.to.hostSecrets[1], [32]byte{}))
		f.Add(uint8(i), 0, h.deal(0), complaint)
	}
	f.Fuzz(func(t *testing.T, suite uint8, dealer int, dealing, complaint []byte) {
		h := sessions[int(suite)%len(sessions)]
		d, err := h.CheckDealing(dealer, dealing)
		if err != nil {
			return
		}
		if want := h.deal(dealer); !bytes.Equal(dealing, want) {
			t.Fatalf("CheckDealing accepted %x, want only %x", dealing, want)
		}
		if h.VerifyComplaint(d, complaint) == nil {
			t.Fatalf("complaint %x convicts an honest dealer, want an error", complaint)
		}
	})
}

// FuzzTranscript checks that a transcript has one encoding, and that parsed transcripts can be used without a panic.
func FuzzTranscript(f *testing.F) {
	for _, h := range handovers() {
		transcript := must.Get(h.Combine(h.dealings(0, 1)))
		f.Add(transcript.Bytes())
		f.Add(h.record(transcript))
	}
	hostSecret := bytes32("host ", 1)
	f.Fuzz(func(t *testing.T, b []byte) {
		transcript, err := ParseTranscript(b)
		if err != nil {
			if transcript, err = OpenRecord(b); err != nil {
				return
			}
			b = b[:len(b)-AckSize*len(transcript.Receivers())]
		}
		if again := transcript.encode(); !bytes.Equal(again, b) {
			t.Fatalf("transcript encodes as %x, want %x", again, b)
		}
		if _, shares, err := transcript.Shares(hostSecret); err == nil && len(shares) != len(transcript.Keys()) {
			t.Fatalf("Shares returned %d shares, want %d", len(shares), len(transcript.Keys()))
		}
	})
}
