//go:build !toygroup

package reshare

import (
	"bytes"
	"encoding/binary"
	"errors"
	"slices"
	"testing"

	"github.com/frostfed/frostfed/crypto/rfc9591"
	"github.com/frostfed/frostfed/internal/base/codec"
	"github.com/frostfed/frostfed/internal/testutil/level"
	"github.com/frostfed/frostfed/internal/testutil/must"
)

func (h *handover) changedParams(change func(*Params)) Params {
	p := h.params
	p.Keys = cloneKeys(p.Keys)
	p.Receivers = slices.Clone(p.Receivers)
	change(&p)
	return p
}

// TestDealingIsBoundToEveryParameter checks rule resharing-1: a change of any parameter changes the session ID, and the
// old session's dealings are refused.
func TestDealingIsBoundToEveryParameter(t *testing.T) {
	h := newHandover(Bitcoin)
	dealing := h.deal(0)
	for name, change := range map[string]func(*Params){
		"suite":              func(p *Params) { p.Suite = rfc9591.Secp256k1 },
		"federation":         func(p *Params) { p.Federation[31]++ },
		"ceremony":           func(p *Params) { p.Ceremony++ },
		"old threshold":      func(p *Params) { p.OldThreshold++ },
		"new threshold":      func(p *Params) { p.NewThreshold++ },
		"key":                func(p *Params) { p.Keys[1].Public[0] ^= 1 },
		"order of keys":      func(p *Params) { slices.Reverse(p.Keys) },
		"public share":       func(p *Params) { p.Keys[1].PublicShares[2][0] ^= 1 },
		"host key":           func(p *Params) { p.Receivers[3][0] ^= 1 },
		"order of receivers": func(p *Params) { slices.Reverse(p.Receivers) },
	} {
		other := must.Get(NewSession(h.changedParams(change)))
		if _, err := other.CheckDealing(0, dealing); other.ID() == h.ID() || err == nil {
			t.Errorf("another %s: ID = %x, CheckDealing = %v, want another ID and an error", name, other.ID(), err)
		}
	}
}

// TestInvalidParametersAreRefused checks the limits of rule resharing-1.
func TestInvalidParametersAreRefused(t *testing.T) {
	h := newHandover(Bitcoin)

	changes := map[string]func(*Params){
		"unknown suite":           func(p *Params) { p.Suite = 5 },
		"points of another suite": func(p *Params) { p.Suite = rfc9591.Ed25519 },
		"old threshold 0":         func(p *Params) { p.OldThreshold = 0 },
		"old threshold above n":   func(p *Params) { p.OldThreshold = 4 },
		"new threshold 1":         func(p *Params) { p.NewThreshold = 1 },
		"new threshold above n":   func(p *Params) { p.NewThreshold = 5 },
		"no key":                  func(p *Params) { p.Keys = nil },
		"too many keys":           func(p *Params) { p.Keys = slices.Repeat(p.Keys[:1], MaxKeys+1) },
		"the identity as key":     func(p *Params) { clear(p.Keys[0].Public) },
		"a missing public share":  func(p *Params) { p.Keys[1].PublicShares[0] = nil },
		"keys of two committees":  func(p *Params) { p.Keys[1].PublicShares = p.Keys[1].PublicShares[:2] },
		"an invalid host key":     func(p *Params) { p.Receivers[0][0] = 4 },
		"a negated host key": func(p *Params) {
			p.Receivers[1] = p.Receivers[0]
			p.Receivers[1][0] ^= 1
		},
		"too many dealers": func(p *Params) {
			p.Keys = []Key{{p.Keys[0].Public, slices.Repeat(p.Keys[0].PublicShares[:1], MaxMembers+1)}}
		},
	}
	for name, change := range changes {
		if _, err := NewSession(h.changedParams(change)); !errors.Is(err, ErrParams) {
			t.Errorf("NewSession with %s = %v, want ErrParams", name, err)
		}
	}
}

// TestDealingIsDeterministic checks rule resharing-2: a restart gives the same dealing, and a new session gives new
// polynomials.
func TestDealingIsDeterministic(t *testing.T) {
	eachSuite(t, func(t *testing.T, suite Suite) {
		h := newHandover(suite)
		first := h.deal(0)
		before := h.dealings(0)[0]
		h.Session = must.Get(ParseSession(h.Bytes()))
		if again := h.deal(0); !bytes.Equal(again, first) {
			t.Errorf("dealing after a restart = %x, want %x", again, first)
		}

		h.Session = must.Get(NewSession(h.changedParams(func(p *Params) { p.Ceremony++ })))
		seen := make(map[string]bool)
		for _, d := range []*Dealing{before, h.dealings(0)[0]} {
			for _, commitments := range d.commitments {
				for _, commitment := range commitments[1:] {
					seen[string(commitment.encode())] = true
				}
			}
		}
		if len(seen) != 8 {
			t.Errorf("2 sessions with 2 keys and 2 coefficients have %d distinct commitments, want 8", len(seen))
		}
	})
}

// TestDealerChecksItsShares checks rule resharing-2: a member with a wrong share returns an error instead of convicting
// itself.
func TestDealerChecksItsShares(t *testing.T) {
	eachSuite(t, func(t *testing.T, suite Suite) {
		h := newHandover(suite)
		host := h.from.hostSecrets[0]
		own := h.from.shares[0]

		tests := map[string]struct {
			dealer int
			host   []byte
			shares [][]byte
			want   error
		}{
			"another member's share": {0, host, [][]byte{own[0], h.from.shares[1][1]}, ErrShare},
			"too few shares":         {0, host, own[:1], ErrShare},
			"a short share":          {0, host, [][]byte{own[0], own[1][1:]}, ErrShare},
			"a negative index":       {-1, host, own, ErrDealer},
			"an index too large":     {3, host, own, ErrDealer},
			"a zero host key":        {0, make([]byte, 32), own, ErrHostKey},
		}
		for name, row := range tests {
			if _, err := h.Deal(row.dealer, row.host, row.shares, [32]byte{}); !errors.Is(err, row.want) {
				t.Errorf("Deal with %s = %v, want %v", name, err, row.want)
			}
		}
	})
}

// TestChangedDealingIsRefused checks rule resharing-4: a dealing passes only unchanged and under its dealer's index.
func TestChangedDealingIsRefused(t *testing.T) {
	eachSuite(t, func(t *testing.T, suite Suite) {
		h := newHandover(suite)
		dealing := h.deal(0)
		for i := 0; i < len(dealing); i += level.Pick(5, 1, 1) {
			if _, err := h.CheckDealing(0, flipped(dealing, i)); err == nil {
				t.Fatalf("CheckDealing accepted a change of byte %d, want an error", i)
			}
		}
		if _, err := h.CheckDealing(1, dealing); !errors.Is(err, ErrProof) {
			t.Errorf("CheckDealing of another dealer's dealing = %v, want ErrProof", err)
		}
		if _, err := h.CheckDealing(0, append(dealing, 0)); !errors.Is(err, ErrLength) {
			t.Errorf("CheckDealing of a longer dealing = %v, want ErrLength", err)
		}
	})
}

// TestTranscriptNeedsExactlyTDealers checks rule resharing-5.
func TestTranscriptNeedsExactlyTDealers(t *testing.T) {
	h := newHandover(Bitcoin)
	if a, b := must.Get(h.Combine(h.dealings(0, 2))), must.Get(h.Combine(h.dealings(2, 0))); a.hash != b.hash {
		t.Errorf("the two orders of the dealings give transcripts %x and %x, want the same", a.hash, b.hash)
	}
	for name, dealings := range map[string][]*Dealing{
		"too few":         h.dealings(0),
		"too many":        h.dealings(0, 1, 2),
		"one twice":       h.dealings(1, 1),
		"another session": append(h.dealings(0), h.from.handOver(2, 4).dealings(1)...),
	} {
		if _, err := h.Combine(dealings); !errors.Is(err, ErrDealer) {
			t.Errorf("Combine of %s = %v, want ErrDealer", name, err)
		}
	}
}

// TestAckIsBoundToReceiverAndTranscript checks rule resharing-6.
func TestAckIsBoundToReceiverAndTranscript(t *testing.T) {
	h := newHandover(Bitcoin)
	transcript, other := must.Get(h.Combine(h.dealings(0, 1))), must.Get(h.Combine(h.dealings(0, 2)))
	ack := must.Get(transcript.Acknowledge(h.to.hostSecrets[1], [32]byte{7}))
	for receiver := -1; receiver <= 4; receiver++ {
		if got, want := transcript.VerifyAck(receiver, ack), receiver == 1; got != want {
			t.Errorf("VerifyAck of receiver 1's acknowledgement as receiver %d = %t, want %t", receiver, got, want)
		}
	}
	if other.VerifyAck(1, ack) {
		t.Error("the acknowledgement is valid for another transcript, want it invalid")
	}
	if _, err := transcript.Acknowledge(bytes32("outsider"), [32]byte{}); !errors.Is(err, ErrHostKey) {
		t.Errorf("Acknowledge by an outsider = %v, want ErrHostKey", err)
	}
	if _, err := h.Complain(nil, bytes32("outsider"), [32]byte{}); !errors.Is(err, ErrHostKey) {
		t.Errorf("Complain by an outsider = %v, want ErrHostKey", err)
	}
}

// TestRecordNeedsEveryReceiver checks rule resharing-9: all receivers must acknowledge, and no byte of a record can
// change.
func TestRecordNeedsEveryReceiver(t *testing.T) {
	h := newHandover(Bitcoin)
	transcript := must.Get(h.Combine(h.dealings(0, 1)))
	ack := must.Get(transcript.Acknowledge(h.to.hostSecrets[0], [32]byte{}))
	for _, acks := range [][][AckSize]byte{{ack}, {ack, ack, ack, ack}} {
		if _, err := transcript.Record(acks); !errors.Is(err, ErrAck) {
			t.Errorf("Record of %d copies of one acknowledgement = %v, want ErrAck", len(acks), err)
		}
	}
	record := h.record(transcript)
	for i := range record {
		if _, err := OpenRecord(flipped(record, i)); err == nil {
			t.Fatalf("OpenRecord accepted a change of byte %d, want an error", i)
		}
	}
}

func TestSessionOfAnotherLengthIsRefused(t *testing.T) {
	b := newHandover(Bitcoin).Bytes()
	for _, changed := range [][]byte{b[:len(b)-1], append(b, 0)} {
		if _, err := ParseSession(changed); !errors.Is(err, ErrLength) {
			t.Errorf("ParseSession of %d bytes in place of %d = %v, want ErrLength", len(changed), len(b), err)
		}
	}
}

func TestDecodersAllowExactlyMaxMembers(t *testing.T) {
	for n, want := range map[int]bool{MaxMembers: true, MaxMembers + 1: false} {
		r := reader{rest: binary.BigEndian.AppendUint32(nil, uint32(n-1))}
		r.index()
		if (r.err == nil) != want {
			t.Errorf("the last index of %d members: error %v, want it accepted: %t", n, r.err, want)
		}
		raw := codec.Write(new(header).layout)
		binary.BigEndian.PutUint32(raw[len(raw)-8:], uint32(n))
		if got := codec.Read(append(raw, make([]byte, 33*n)...), new(header).layout); got != want {
			t.Errorf("a header of %d members decodes: %t, want %t", n, got, want)
		}
	}
}
