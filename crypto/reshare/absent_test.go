//go:build !toygroup

package reshare

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"math/big"
	"slices"
	"sync"
	"testing"

	"github.com/frostfed/frostfed/crypto/internal/secp"
	"github.com/frostfed/frostfed/internal/testutil/level"
	"github.com/frostfed/frostfed/internal/testutil/must"
)

// withAbsent returns a session that moves one key from 3 of 4 to t of n, without the given receivers.
func withAbsent(suite Suite, t, n int, absent ...int) *handover {
	c := newCommittee(suite, 0, 3, 4)
	c.generateKey()
	h := c.handOver(t, n)
	h.params.Absent = absent
	h.Session = must.Get(NewSession(h.params))
	return h
}

// A provenHandover has honest dealings from dealers 0, 1 and 2, and their transcript.
type provenHandover struct {
	*handover
	encoded    [][]byte
	honest     []*Dealing
	transcript *Transcript
}

// absentReceiver is the only absent receiver in oneAbsent.
const absentReceiver = 2

// oneAbsent returns a 3-of-4 session for a Bitcoin key. Proofs are slow, so the tests share it and mustn't modify it.
var oneAbsent = sync.OnceValue(func() provenHandover {
	h := provenHandover{handover: withAbsent(Bitcoin, 3, 4, absentReceiver)}
	for dealer := range 3 {
		h.encoded = append(h.encoded, h.deal(dealer))
		h.honest = append(h.honest, must.Get(h.CheckDealing(dealer, h.encoded[dealer])))
	}
	h.transcript = must.Get(h.Combine(h.honest))
	return h
})

// withProof returns a copy of d with a different proof for the absent receivers.
func withProof(d *Dealing, proof []byte) *Dealing {
	changed := *d
	changed.encryption = proof
	return &changed
}

// absentShares returns the absent receivers' shares in an honest dealing.
func (h *handover) absentShares(d *Dealing) (shares []scalar) {
	for _, j := range h.absent {
		host := must.Get(secp.ParseScalar(h.to.hostSecrets[j]))
		channel := newChannel(h.group, new(secp.ECDH(host, d.nonce)), h.id, d.nonce, d.dealer, j)
		shares = append(shares, h.group.integer(0).add(d.ciphertexts[0][j]).sub(channel.pad(0)))
	}
	return shares
}

// proveWith returns a dealer's proof for the given shares, after change has modified each copy.
func (h *handover) proveWith(dealer int, shares []scalar, change func(r int, c *secretCopy)) []byte {
	label := h.label(h.id, dealer, commitAll(shares))
	var copies [allCopies]secretCopy
	for r := range copies {
		copies[r] = h.newCopy(label, secp.ReduceScalar([32]byte(bytes32("nonce ", r))))
		change(r, &copies[r])
	}
	return prove(label, shares, &copies)
}

// publicNonces returns the nonce of every copy in a dealing.
func (h *handover) publicNonces(d *Dealing) (nonces [][33]byte) {
	r := reader{group: h.group, rest: d.encryption[challengeSize:]}
	for _, secretNonce := range r.openedNonces() {
		nonces = append(nonces, secp.SecretBaseMul(secretNonce).Bytes())
	}
	for _, c := range r.bundle(len(h.absent)).copies {
		nonces = append(nonces, c.nonce.Bytes())
	}
	return nonces
}

func TestThereAreEnoughChallenges(t *testing.T) {
	if bits := new(big.Int).Binomial(allCopies, closedCopies).BitLen(); bits < 130 {
		t.Errorf("there are fewer than 2^%d challenges, want at least 2^129", bits)
	}
}

// TestAbsentReceiversSign checks rule resharing-12 from key generation to a signature that needs the absent receivers'
// shares.
func TestAbsentReceiversSign(t *testing.T) {
	level.Need(t, level.CI)
	eachSuite(t, func(t *testing.T, suite Suite) {
		t.Parallel()
		h := withAbsent(suite, 4, 6, 1, 4)
		c := h.complete(h.dealings(0, 2, 3))
		must.Succeed(t, "sign with the absent receivers", c.sign(0, []int{0, 1, 2, 4}, h.from.keys[0].Public))
	})
}

func TestAbsentReceiversAreLimited(t *testing.T) {
	h := withAbsent(Bitcoin, 2, 9)
	tests := map[string]func(*Params){
		"more than a third":   func(p *Params) { p.Absent = []int{0, 1, 2, 3} },
		"below the threshold": func(p *Params) { p.Absent, p.NewThreshold = []int{0, 1}, 8 },
		"two keys":            func(p *Params) { p.Absent, p.Keys = []int{0}, slices.Repeat(p.Keys, 2) },
		"first unsorted":      func(p *Params) { p.Absent = []int{1, 0, 2} },
		"last unsorted":       func(p *Params) { p.Absent = []int{0, 2, 1} },
		"first repeated":      func(p *Params) { p.Absent = []int{1, 1, 2} },
		"last repeated":       func(p *Params) { p.Absent = []int{0, 1, 1} },
		"negative":            func(p *Params) { p.Absent = []int{-1, 0, 1} },
		"unknown":             func(p *Params) { p.Absent = []int{0, 1, 9} },
	}
	for name, change := range tests {
		params := h.params
		change(&params)
		if _, err := NewSession(params); !errors.Is(err, ErrParams) {
			t.Errorf("%s: NewSession = %v, want ErrParams", name, err)
		}
	}
}

// TestCombineNamesDealersWithInvalidProofs checks rule resharing-12: a transcript can only be built from verified
// dealings.
func TestCombineNamesDealersWithInvalidProofs(t *testing.T) {
	h := oneAbsent()
	for _, cheaters := range [][]int{{0}, {1}, {2}, {0, 1, 2}} {
		dealings := slices.Clone(h.honest)
		for _, i := range cheaters {
			proof := dealings[i].encryption
			dealings[i] = withProof(dealings[i], flipped(proof, len(proof)-1))
		}

		_, err := h.Combine(dealings)
		if invalid, ok := errors.AsType[*EncryptionError](err); !ok || !slices.Equal(invalid.Dealers, cheaters) {
			t.Errorf("Combine = %v, want an EncryptionError for dealers %v", err, cheaters)
		}
	}
}

// TestProofCoversEveryAbsentReceiver checks rule resharing-12 with a dealer that cheats only one of the absent
// receivers.
func TestProofCoversEveryAbsentReceiver(t *testing.T) {
	level.Need(t, level.CI)
	h := withAbsent(Bitcoin, 6, 9, 0, 4, 8)
	d := h.dealings(0)[0]
	one := h.group.integer(1)

	for victim := range h.absent {
		wrongShares := h.absentShares(d)
		wrongShares[victim].add(one)
		proofs := map[string][]byte{
			"wrong share": h.proveWith(0, wrongShares, func(int, *secretCopy) {}),
			"wrong pads":  h.proveWith(0, h.absentShares(d), func(_ int, c *secretCopy) { c.pads[victim].add(one) }),
		}
		for name, proof := range proofs {
			if _, err := h.verifyEncryption(withProof(d, proof)); !errors.Is(err, ErrProof) {
				t.Errorf("%s for absent receiver %d: verifyEncryption = %v, want ErrProof", name, victim, err)
			}
		}
	}
}

// A dealer can make a share or a pad's commitment the identity, which each suite's library handles differently.
func TestIdentityInAProof(t *testing.T) {
	level.Need(t, level.CI)
	eachSuite(t, func(t *testing.T, suite Suite) {
		t.Parallel()
		h := withAbsent(suite, 2, 3, 0)
		share := must.Get(h.parseOldShares(0, h.from.shares[0]))[0]
		polynomial := []scalar{share, h.group.integer(0).sub(share)} // zero for receiver 0
		ordinary := must.Get(h.encrypt(0, secp.ScalarFromUint(12345), [][]scalar{polynomial}))
		proof := must.Get(h.encryptVerifiably(0, polynomial, new([32]byte), [32]byte{}))
		d := must.Get(h.CheckDealing(0, slices.Concat(ordinary, proof)))

		if _, err := h.verifyEncryption(d); err != nil {
			t.Errorf("a share of zero: verifyEncryption = %v, want no error", err)
		}
		clear(d.encryption[len(proof)-scalarSize:])
		if _, err := h.verifyEncryption(d); !errors.Is(err, ErrProof) {
			t.Errorf("a ciphertext equal to the share: verifyEncryption = %v, want ErrProof", err)
		}
	})
}

// TestAbsentReceiverTriesEveryCopy checks rule resharing-12 with only one good copy, in each position of each dealer's
// bundle.
func TestAbsentReceiverTriesEveryCopy(t *testing.T) {
	h := oneAbsent()
	secret := h.to.hostSecrets[absentReceiver]
	_, want, err := h.transcript.Shares(secret)
	must.Do(t, err)

	const none = -1
	for dealer := range h.honest {
		for _, good := range []int{0, closedCopies / 2, closedCopies - 1, none} {
			spoiled := must.Get(ParseTranscript(h.transcript.Bytes()))
			for r, c := range spoiled.bundles[dealer].copies {
				if r != good {
					c.ciphertexts[0].add(h.group.integer(1))
				}
			}

			_, got, err := spoiled.Shares(secret)
			if good == none && !errors.Is(err, ErrShare) {
				t.Errorf("no good copy from dealer %d: Shares = %v, want ErrShare", dealer, err)
			}
			if good != none && (err != nil || !bytes.Equal(got[0], want[0])) {
				t.Errorf("good copy %d from dealer %d: Shares = %x, %v, want %x", good, dealer, got, err, want)
			}
		}
	}
}

func TestBadlyEncodedBundleIsRejectedInAnyPosition(t *testing.T) {
	h := oneAbsent()
	valid := h.transcript.Bytes()
	for dealer := range h.honest {
		start := len(valid) - (len(h.honest)-dealer)*h.bundleSize()
		end := start + h.bundleSize()
		fields := map[string]int{
			"public share":     start,
			"first nonce":      start + secp.PointSize,
			"first ciphertext": start + 2*secp.PointSize,
			"last nonce":       end - scalarSize - secp.PointSize,
			"last ciphertext":  end - scalarSize,
		}
		for name, offset := range fields {
			b := slices.Clone(valid)
			copy(b[offset:], bytes.Repeat([]byte{0xff}, scalarSize))
			if _, err := ParseTranscript(b); !errors.Is(err, ErrEncoding) {
				t.Errorf("%s of dealer %d: ParseTranscript = %v, want ErrEncoding", name, dealer, err)
			}
		}
	}
}

// A caller that counted an absent receiver's acknowledgement could think that a session is complete too early.
func TestAbsentReceiverDoesNotAcknowledge(t *testing.T) {
	h := oneAbsent()
	secret := h.to.hostSecrets[absentReceiver]
	if _, err := h.transcript.Acknowledge(secret, [32]byte{}); !errors.Is(err, ErrAck) {
		t.Errorf("Acknowledge = %v, want ErrAck", err)
	}

	host := must.Get(secp.ParseScalar(secret))
	ack := must.Get(secp.BIP340.Sign(host, h.transcript.ackMessage(absentReceiver), [32]byte{}))
	if h.transcript.VerifyAck(absentReceiver, ack) {
		t.Error("VerifyAck accepted an absent receiver's signature")
	}
}

func TestRecordNeedsEveryPresentReceiver(t *testing.T) {
	h := oneAbsent()
	record := h.record(h.transcript)
	for ack := range 3 {
		if _, err := OpenRecord(flipped(record, len(record)-ack*AckSize-1)); !errors.Is(err, ErrAck) {
			t.Errorf("OpenRecord with acknowledgement %d from the end changed = %v, want ErrAck", ack, err)
		}
	}
}

// TestNoNonceIsUsedTwice checks rule resharing-12 for a dealer that restarts, and deals the same shares with a
// different proof.
func TestNoNonceIsUsedTwice(t *testing.T) {
	h := oneAbsent()
	first := h.encoded[0]
	second := must.Get(h.Deal(0, h.from.hostSecrets[0], h.from.shares[0], [32]byte{1}))
	if ordinary := len(first) - h.EncryptionSize(); !bytes.Equal(first[:ordinary], second[:ordinary]) {
		t.Error("the randomness changed the ordinary dealing")
	}

	seen := make(map[[33]byte]bool)
	for _, d := range append(slices.Clone(h.honest), must.Get(h.CheckDealing(0, second))) {
		for _, nonce := range h.publicNonces(d) {
			if seen[nonce] {
				t.Fatal("a nonce was used twice")
			}
			seen[nonce] = true
		}
	}
}

func TestRelatedHostKeysGetUnrelatedPads(t *testing.T) {
	h := withAbsent(Bitcoin, 4, 6, 0, 1)
	victim := must.Get(secp.ParseScalar(h.to.hostSecrets[0]))
	for _, related := range []secp.Scalar{victim.Add(secp.ScalarFromUint(1)), victim.Add(victim)} {
		h.params.Receivers[1] = secp.SecretBaseMul(related).Bytes()
		pads := must.Get(NewSession(h.params)).newCopy([32]byte{}, secp.ScalarFromUint(7)).pads
		if bytes.Equal(pads[0].publish(), pads[1].publish()) {
			t.Error("two receivers have the same pad")
		}
	}
}

// A complaint reveals a Diffie-Hellman point, so it must never concern the nonce of a closed copy.
func TestDealingCannotReuseAClosedNonce(t *testing.T) {
	h := oneAbsent()
	closedNonce := h.transcript.bundles[0].copies[0].nonce.Bytes()
	b := slices.Clone(h.encoded[1])
	copy(b, closedNonce[:])
	if _, err := h.CheckDealing(1, b); !errors.Is(err, ErrProof) {
		t.Errorf("CheckDealing = %v, want ErrProof", err)
	}
}

// TestCiphertextsCannotMoveToAnotherRecord checks rule resharing-12: an absent receiver's ciphertexts don't decrypt in
// a record that strangers have acknowledged.
func TestCiphertextsCannotMoveToAnotherRecord(t *testing.T) {
	h := oneAbsent()
	strangers := newCommittee(Bitcoin, 100, 3, 4)
	forged := *h.transcript
	forged.hostKeys = strangers.hostKeys()
	forged.hostKeys[absentReceiver] = h.hostKeys[absentReceiver]
	must.Succeed(t, "forge the header", forged.init())
	forged.encoded = forged.encode()
	forged.hash = sha256.Sum256(forged.encoded)

	var acks [][AckSize]byte
	for j, secret := range strangers.hostSecrets {
		host := must.Get(secp.ParseScalar(secret))
		acks = append(acks, must.Get(secp.BIP340.Sign(host, forged.ackMessage(j), [32]byte{})))
	}
	opened := must.Get(OpenRecord(must.Get(forged.Record(acks))))

	if _, _, err := opened.Shares(h.to.hostSecrets[absentReceiver]); !errors.Is(err, ErrShare) {
		t.Errorf("Shares = %v for a record that no real member signed, want ErrShare", err)
	}
}
