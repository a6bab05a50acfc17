package dkg

import (
	"bytes"
	"errors"
	"slices"
	"testing"

	"github.com/frostfed/frostfed/crypto/chilldkg"
	"github.com/frostfed/frostfed/internal/base/codec"
	"github.com/frostfed/frostfed/internal/testutil/must"
)

// dealBadShare returns a well-formed dealing whose share for the victim is encrypted to another host key.
func (c *ceremony) dealBadShare(dealer, victim int) []byte {
	params := c.Params
	params.Participants = slices.Clone(params.Participants)
	params.Participants[victim].HostKey = member(99).HostKey
	secret := hostSecret(dealer)
	return must.Get(must.Get(newSession(params)).scheme.Deal(secret[:], c.id, secret[:]))
}

// accuse returns a well-formed complaint about a dealing, with an invalid proof of decryption.
func (c *ceremony) accuse(author, accused int, dealing []byte) []byte {
	body := make([]byte, chilldkg.ComplaintSize)
	// The body begins with the indices of both parties, as four bytes each. A point follows.
	body[3], body[7] = byte(author), byte(accused)
	copy(body[8:], c.Participants[0].HostKey[:])
	a := accusation{body: body, dealing: testVerifier.Hash(dealing)}
	return codec.Write(a.layout)
}

func TestMalformedDealingConvictsItsSender(t *testing.T) {
	const mallory = 2
	eachSuite(t, func(t *testing.T, suite Suite) {
		params, earlier := testParams(suite, 4), testParams(suite, 4)
		earlier.Ceremony[0]++
		honest := newCeremony(t, params, 1).run()
		old := newCeremony(t, earlier, 1).run()
		size := len(honest.payload(mallory, partDealing))

		spoilings := map[string]func([]byte) []byte{
			"empty":            func([]byte) []byte { return []byte{} },
			"short":            func(d []byte) []byte { return d[:size-1] },
			"long":             func(d []byte) []byte { return append(bytes.Clone(d), 0) },
			"zeros":            func([]byte) []byte { return make([]byte, size) },
			"commitment":       flip(5),
			"encrypted share":  flip(size - 70),
			"proof of nonce":   flip(size - 1),
			"another's":        func([]byte) []byte { return honest.payload(0, partDealing) },
			"earlier ceremony": func([]byte) []byte { return old.payload(mallory, partDealing) },
		}

		for name, spoil := range spoilings {
			t.Run(name, func(t *testing.T) {
				c := newCeremony(t, params, 2)
				c.replace(mallory, partDealing, spoil)
				c.run().wantBlocked(mallory)
				c.wantFault(mallory, FaultDealing, true)
			})
		}
	})
}

func TestSilentAccompliceDoesNotDelayAConviction(t *testing.T) {
	c := newCeremony(t, testParams(Bitcoin, 7), 1)
	c.replace(1, partDealing, flip(5))
	c.replace(5, partDealing, silence)
	c.run().wantBlocked(1, 5)
	c.wantFault(1, FaultDealing, true)
}

func TestBadShareConvictsTheDealerAndNotTheVictim(t *testing.T) {
	const mallory, victim = 1, 2
	eachSuite(t, func(t *testing.T, suite Suite) {
		c := newCeremony(t, testParams(suite, 4), 1)
		c.replace(mallory, partDealing, func([]byte) []byte { return c.dealBadShare(mallory, victim) })
		c.run().wantBlocked(mallory)

		c.start(victim)
		c.run().wantBlocked(mallory)
		c.wantFault(mallory, FaultShare, true)
		if c.payload(victim, partSignature) != nil {
			t.Error("the victim signed after its restart, although it had complained")
		}
	})
}

// A dealer can sign the same dealing twice. If the complaint included that signature, a victim that lost its disk could
// be tricked into broadcasting two different complaints, which is provable cheating.
func TestComplaintDoesNotDependOnTheDealersSignature(t *testing.T) {
	const mallory, victim = 1, 2
	c := newCeremony(t, testParams(Bitcoin, 4), 1)
	c.replace(mallory, partDealing, func([]byte) []byte { return c.dealBadShare(mallory, victim) })
	first := c.run().payload(victim, partComplaint)

	// The victim loses its disk, and receives only the dealings again.
	sent := c.sent
	c.sent = nil
	c.start(victim)
	for _, msg := range sent {
		if msg.part != partDealing {
			continue
		}
		b := c.sign(msg.sender, partDealing, msg.payload)
		if msg.sender == mallory {
			b.sig[0] ^= 1 // stands for a second valid signature
		}
		c.handle(victim, c.nodes[victim].Delivered(nodeID(msg.sender), c.topics[partDealing], b.payload, b.sig))
	}

	second := c.run().payload(victim, partComplaint)
	if first == nil {
		t.Fatal("the victim did not complain")
	}
	if !bytes.Equal(second, first) {
		t.Errorf("complaint after the loss of the disk = %x, want the first complaint %x", second, first)
	}
}

func TestOneComplaintConvictsSeveralDealers(t *testing.T) {
	c := newCeremony(t, testParams(Bitcoin, 7), 1)
	for _, dealer := range []int{1, 5} {
		c.replace(dealer, partDealing, func([]byte) []byte { return c.dealBadShare(dealer, 0) })
	}
	c.run().wantBlocked(1, 5)
}

func TestFalseComplaintConvictsItsAuthor(t *testing.T) {
	const mallory = 1
	eachSuite(t, func(t *testing.T, suite Suite) {
		params := testParams(suite, 4)
		honest := newCeremony(t, params, 1).run()
		about := func(accused int) []byte {
			return honest.accuse(mallory, accused, honest.payload(accused, partDealing))
		}

		const undelivered = "undelivered dealing"
		complaints := map[string][]byte{
			"unfounded":         about(2),
			"empty":             {},
			"short":             about(2)[1:],
			"about itself":      about(mallory),
			"repeated":          slices.Concat(about(2), about(2)),
			"descending":        slices.Concat(about(3), about(2)),
			"in another's name": honest.accuse(0, 2, honest.payload(2, partDealing)),
			undelivered:         honest.accuse(mallory, 2, honest.dealBadShare(2, mallory)),
		}

		for name, complaint := range complaints {
			t.Run(name, func(t *testing.T) {
				c := newCeremony(t, params, 2)
				c.replace(mallory, partSignature, silence)
				c.broadcast(mallory, partComplaint, complaint)
				c.run().wantBlocked(mallory)
				c.wantFault(mallory, FaultComplaint, name != undelivered)
			})
		}
	})
}

func TestInvalidSignatureConvictsItsSender(t *testing.T) {
	eachSuite(t, func(t *testing.T, suite Suite) {
		for _, spoil := range []func([]byte) []byte{flip(40), func(sig []byte) []byte { return sig[:0] }} {
			c := newCeremony(t, testParams(suite, 4), 1)
			c.replace(3, partSignature, spoil)
			c.run().wantBlocked(3)
			c.wantFault(3, FaultSignature, false)
		}
	})
}

func TestComplaintAfterASignatureConvictsButLeavesTheRecord(t *testing.T) {
	c := newCeremony(t, testParams(Bitcoin, 4), 1).run()
	c.broadcast(1, partComplaint, c.accuse(1, 2, c.payload(2, partDealing)))
	c.run().wantFault(1, FaultSigned, true)
	c.wantRecord()
}

// steeredScheme reports participant 1's public share as unusable. The cryptographic packages test how a cheater can
// cause that.
type steeredScheme struct{ scheme }

type steeredRound struct{ round }

func (s steeredScheme) combine(dealings []openedDealing) (round, []byte, error) {
	r, binding, err := s.scheme.combine(dealings)
	return steeredRound{r}, binding, err
}

func (steeredRound) UnusableShares() []int { return []int{1} }

func TestOnlyTheOwnerOfAnUnusableShareIsAwaited(t *testing.T) {
	c := newCeremony(t, testParams(Bitcoin, 4), 1)
	for _, nd := range c.nodes {
		nd.session.scheme = steeredScheme{nd.session.scheme}
	}

	c.run().wantBlocked(1)
	c.wantNoFaults()
	if slices.ContainsFunc(c.sent, func(msg message) bool { return msg.part == partSignature }) {
		t.Error("a participant signed a key with an unusable share")
	}

	// Even if they all sign, nobody accepts the key.
	for i := range 4 {
		secret := hostSecret(i)
		total := c.nodes[i].sum
		sig := must.Get(total.round.Certify(secret[:], c.payload(i, partDealing), make([]byte, 32)))
		c.broadcast(i, partSignature, sig[:])
	}
	c.run().wantBlocked(1)
}

// genuineProofs returns a ceremony in which participant 1 deals a bad share to participant 2, and a proof of each claim
// against participant 1.
func genuineProofs(tb testing.TB) (*ceremony, [][]byte) {
	c := newCeremony(tb, testParams(Bitcoin, 3), 1)
	c.replace(1, partDealing, func([]byte) []byte { return c.dealBadShare(1, 2) })
	c.run()

	junk := []byte("junk")
	complaint := c.sign(1, partComplaint, junk)
	signature := testVerifier.receipt(c.sign(1, partSignature, junk))
	return c, [][]byte{
		c.nodes[0].faults[0].Proof,
		c.encodeProof(proof{claim: claimDealing, sender: 1, broadcast: c.sign(1, partDealing, junk)}),
		c.encodeProof(proof{claim: claimComplaint, sender: 1, broadcast: complaint}),
		c.encodeProof(proof{claim: claimSigned, sender: 1, broadcast: complaint, signature: signature}),
	}
}

func TestChangedProofIsRefused(t *testing.T) {
	c, proofs := genuineProofs(t)
	for i, genuine := range proofs {
		if got, err := c.judge(genuine); got.Culprit != nodeID(1) {
			t.Fatalf("proof %d convicts %q (%v), want node1", i, got.Culprit, err)
		}
		for at := range genuine {
			if _, err := c.judge(flip(at)(genuine)); !errors.Is(err, ErrProof) {
				t.Fatalf("VerifyProof of proof %d with byte %d changed = %v, want ErrProof", i, at, err)
			}
		}
	}
}

func TestHonestBroadcastsProveNothing(t *testing.T) {
	c, _ := genuineProofs(t)
	dealing := c.sign(2, partDealing, c.payload(2, partDealing))
	complaint := c.sign(2, partComplaint, c.payload(2, partComplaint))
	secret := hostSecret(1)
	second := c.sign(1, partDealing, must.Get(c.scheme.Deal(secret[:], c.id, secret[:])))
	receipt := testVerifier.receipt(dealing)

	proofs := map[string]proof{
		"dealing":                    {claim: claimDealing, broadcast: dealing},
		"complaint":                  {claim: claimComplaint, broadcast: complaint},
		"complaint as dealing":       {claim: claimDealing, broadcast: complaint},
		"dealing as signature":       {claim: claimSigned, broadcast: complaint, signature: receipt},
		"the cheat's second dealing": {claim: claimAccusation, broadcast: complaint, accused: 1, dealing: second},
	}

	for name, p := range proofs {
		p.sender = 2
		if got, err := c.judge(c.encodeProof(p)); !errors.Is(err, ErrProof) {
			t.Errorf("%s: VerifyProof = %+v, %v; want ErrProof", name, got, err)
		}
	}
}

func FuzzVerifyProof(f *testing.F) {
	c, proofs := genuineProofs(f)
	for _, genuine := range proofs {
		f.Add(genuine)
	}
	f.Fuzz(func(t *testing.T, encoded []byte) {
		if got, err := VerifyProof(c.Participants, testVerifier, encoded); err == nil && got.Culprit != nodeID(1) {
			t.Fatalf("a proof convicts the honest participant %s", got.Culprit)
		}
	})
}
