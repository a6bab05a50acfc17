//go:build !toygroup

package reshare

import (
	"errors"
	"testing"

	"github.com/frostfed/frostfed/crypto/internal/complaint"
	"github.com/frostfed/frostfed/crypto/internal/secp"
	"github.com/frostfed/frostfed/internal/testutil/must"
)

// TestBadShareConvictsItsDealer checks rules resharing-6 and resharing-7: the victim does not acknowledge, its
// complaint names the right dealer, and the session completes with the next dealing.
func TestBadShareConvictsItsDealer(t *testing.T) {
	const dealer, victim = 2, 3
	eachSuite(t, func(t *testing.T, suite Suite) {
		h := newHandover(suite)
		for k := range h.keys {
			dealings := append(h.dealings(0), h.dealBadShare(dealer, victim, k))
			transcript := must.Get(h.Combine(dealings))

			for j, secret := range h.to.hostSecrets {
				if _, err := transcript.Acknowledge(secret, [32]byte{}); errors.Is(err, ErrShare) != (j == victim) {
					t.Errorf("key %d: Acknowledge by receiver %d = %v, want ErrShare for the victim only", k, j, err)
				}
			}

			b := must.Get(h.Complain(dealings, h.to.hostSecrets[victim], [32]byte{}))
			if by, about, ok := h.ComplaintParties(b); !ok || by != victim || about != dealer {
				t.Errorf("key %d: ComplaintParties = %d, %d, %t, want %d, %d, true", k, by, about, ok, victim, dealer)
			}
			if err := h.VerifyComplaint(dealings[1], b); err != nil {
				t.Errorf("key %d: VerifyComplaint about the bad dealing = %v, want nil", k, err)
			}
			for _, honest := range h.dealings(0, dealer) {
				if err := h.VerifyComplaint(honest, b); !errors.Is(err, ErrComplaint) {
					t.Errorf("key %d: VerifyComplaint about an honest dealing = %v, want ErrComplaint", k, err)
				}
			}
		}

		if err := h.complete(h.dealings(0, 1)).sign(0, []int{1, 2, 3}, h.from.keys[0].Public); err != nil {
			t.Errorf("signing after the next dealing: %v, want a signature", err)
		}
	})
}

// TestWrongConstantTermIsABadShareForAll checks rule resharing-3: a dealer that shares anything but its old share is
// convicted by every receiver.
func TestWrongConstantTermIsABadShareForAll(t *testing.T) {
	eachSuite(t, func(t *testing.T, suite Suite) {
		h := newHandover(suite)
		d := h.dealPolynomials(0, func(polynomials [][]scalar) { polynomials[1][0].add(h.group.integer(1)) })
		for j, secret := range h.to.hostSecrets {
			b, err := h.Complain([]*Dealing{d}, secret, [32]byte{})
			if err != nil || h.VerifyComplaint(d, b) != nil {
				t.Errorf("Complain by receiver %d = %x, %v, want a valid complaint", j, b, err)
			}
		}
	})
}

// TestFalseComplaintConvictsNobody checks rule resharing-7 for a complaint with a true proof about good shares, for a
// true complaint with a changed byte, and for a true complaint in a later session.
func TestFalseComplaintConvictsNobody(t *testing.T) {
	h := newHandover(Bitcoin)
	honest := h.dealings(0)[0]
	host := must.Get(secp.ParseScalar(h.to.hostSecrets[1]))
	unfounded := must.Get(complaint.Make(host, h.ID(), 1, len(h.hostKeys), honest.nonce, [32]byte{}))
	if err := h.VerifyComplaint(honest, unfounded); !errors.Is(err, ErrComplaint) {
		t.Errorf("VerifyComplaint about good shares = %v, want ErrComplaint", err)
	}

	bad := h.dealBadShare(0, 1, 0)
	b := must.Get(h.Complain([]*Dealing{bad}, h.to.hostSecrets[1], [32]byte{}))
	for i := range b {
		if err := h.VerifyComplaint(bad, flipped(b, i)); !errors.Is(err, ErrComplaint) {
			t.Fatalf("VerifyComplaint with a change of byte %d = %v, want ErrComplaint", i, err)
		}
	}

	for role, first := range map[string]int{"receivers": 0, "dealers": len(h.hostKeys)} {
		between := must.Get(complaint.Make(host, h.ID(), first+1, first, bad.nonce, [32]byte{}))
		if receiver, dealer, ok := h.ComplaintParties(between); ok {
			t.Errorf("a complaint between two %s names receiver %d and dealer %d, want nobody", role, receiver, dealer)
		}
	}

	h.Session = must.Get(NewSession(h.changedParams(func(p *Params) { p.Ceremony++ })))
	if err := h.VerifyComplaint(h.dealings(0)[0], b); !errors.Is(err, ErrComplaint) {
		t.Errorf("VerifyComplaint in a later session = %v, want ErrComplaint", err)
	}
	if _, err := h.Complain([]*Dealing{bad}, h.to.hostSecrets[1], [32]byte{}); !errors.Is(err, errOtherSession) {
		t.Errorf("Complain about an earlier session's dealing = %v, want %v", err, errOtherSession)
	}
	if err := h.VerifyComplaint(bad, b); !errors.Is(err, ErrDealer) {
		t.Errorf("VerifyComplaint about an earlier session's dealing = %v, want ErrDealer", err)
	}
}

// TestComplaintRevealsNoGoodDealing checks rule resharing-8: a receiver never publishes the key of a good dealing, and
// a faulty dealer cannot obtain that key by copying the good dealing's nonce.
func TestComplaintRevealsNoGoodDealing(t *testing.T) {
	h := newHandover(Bitcoin)
	b, err := h.Complain(h.dealings(0, 1), h.to.hostSecrets[0], [32]byte{})
	if b != nil || !errors.Is(err, ErrComplaint) {
		t.Errorf("Complain about good dealings = %x, %v, want nothing and ErrComplaint", b, err)
	}

	// The faulty dealer does not know the copied nonce, so it can only sign with another one.
	own := h.deal(1)
	body := own[:len(own)-secp.SignatureSize]
	copy(body, h.deal(0)[:secp.PointSize])
	proof := must.Get(nonceProof.Sign(secp.ScalarFromUint(9), h.proofMessage(1, body), [32]byte{}))
	if _, err := h.CheckDealing(1, append(body, proof[:]...)); !errors.Is(err, ErrProof) {
		t.Errorf("CheckDealing with a copied nonce = %v, want ErrProof", err)
	}
}
