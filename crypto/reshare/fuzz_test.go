//go:build !toygroup

package reshare

import (
	"bytes"
	"slices"
	"testing"

	"github.com/frostfed/frostfed/internal/testutil/must"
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
	for _, v := range readAbsentVectors(f).Sessions {
		f.Add([]byte(v.Bytes))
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
	for _, v := range readAbsentVectors(f).Ceremonies {
		f.Add([]byte(v.Record))
	}
	hostSecret := bytes32("host ", 1)
	f.Fuzz(func(t *testing.T, b []byte) {
		transcript, err := ParseTranscript(b)
		if err != nil {
			if transcript, err = OpenRecord(b); err != nil {
				return
			}
			b = b[:len(b)-AckSize*(len(transcript.Receivers())-len(transcript.Absent()))]
		}
		if again := transcript.encode(); !bytes.Equal(again, b) {
			t.Fatalf("transcript encodes as %x, want %x", again, b)
		}
		if _, shares, err := transcript.Shares(hostSecret); err == nil && len(shares) != len(transcript.Keys()) {
			t.Fatalf("Shares returned %d shares, want %d", len(shares), len(transcript.Keys()))
		}
	})
}

// overwritten returns a copy of b with patch at an offset, which wraps around. Proofs and bundles are too long for the
// fuzzer to mutate well, so their targets describe a change to a valid one.
func overwritten(b []byte, offset uint16, patch []byte) []byte {
	b = slices.Clone(b)
	copy(b[int(offset)%len(b):], patch)
	return b
}

// FuzzEncryption checks that no change to a proof for absent receivers goes unnoticed.
func FuzzEncryption(f *testing.F) {
	ceremonies := readAbsentVectors(f).Ceremonies
	f.Fuzz(func(t *testing.T, ceremony uint8, offset uint16, patch []byte) {
		v := ceremonies[int(ceremony)%len(ceremonies)]
		s := v.session()
		d := must.Get(s.CheckDealing(v.Dealings[0].Dealer, v.Dealings[0].Bytes))
		valid := d.encryption
		d.encryption = overwritten(valid, offset, patch)

		_, err := s.verifyEncryption(d)
		if isSame := bytes.Equal(d.encryption, valid); isSame != (err == nil) {
			t.Fatalf("verifyEncryption = %v, want nil exactly if the proof is unchanged (%t)", err, isSame)
		}
	})
}

// FuzzBundles checks that changed bundles have one encoding, and give an absent receiver its share or an error.
func FuzzBundles(f *testing.F) {
	ceremonies := readAbsentVectors(f).Ceremonies
	f.Fuzz(func(t *testing.T, ceremony uint8, offset uint16, patch []byte) {
		v := ceremonies[int(ceremony)%len(ceremonies)]
		valid := v.Record[:len(v.Record)-AckSize*(len(v.HostSecrets)-len(v.Absent))]
		start := len(valid) - v.OldThreshold*v.session().bundleSize()
		b := slices.Concat(valid[:start], overwritten(valid[start:], offset, patch))

		transcript, err := ParseTranscript(b)
		if err != nil {
			return
		}
		if again := transcript.encode(); !bytes.Equal(again, b) {
			t.Fatalf("transcript encodes as %x, want %x", again, b)
		}
		for _, j := range v.Absent {
			_, shares, err := transcript.Shares(v.HostSecrets[j])
			if err == nil && !bytes.Equal(shares[0], v.Shares[j]) {
				t.Fatalf("share of receiver %d = %x, want %x or an error", j, shares[0], v.Shares[j])
			}
		}
	})
}
