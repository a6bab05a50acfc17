//go:build !toygroup

package reshare

import (
	"bytes"
	"crypto/rand"
	"errors"
	"testing"

	"github.com/btcsuite/btcd/btcec/v2/schnorr"

	"github.com/frostfed/frostfed/crypto/bip445"
	"github.com/frostfed/frostfed/crypto/rfc9591"
	"github.com/frostfed/frostfed/internal/testutil/level"
	"github.com/frostfed/frostfed/internal/testutil/must"
)

var errSignature = errors.New("the signature is invalid under the original key")

// sign signs with the given members' shares of key k, and verifies the signature under the given public key.
func (c *committee) sign(k int, signers []int, public []byte) error {
	if c.suite == Bitcoin {
		return c.signBitcoin(k, signers, public)
	}
	key := must.Get(c.keys[k].RFC9591(c.suite, c.t))
	message := []byte("message")
	shares := make([]*rfc9591.Share, len(signers))
	nonces := make([]*rfc9591.Nonce, len(signers))
	commitments := make([][]byte, len(signers))
	partials := make([][]byte, len(signers))
	for i, id := range signers {
		var err error
		if shares[i], err = key.NewShare(id, c.shares[id][k]); err != nil {
			return err
		}
		if nonces[i], commitments[i], err = key.NewNonce(shares[i], rand.Reader); err != nil {
			return err
		}
	}

	session := must.Get(key.NewSession(signers, commitments, message))
	for i := range signers {
		partials[i] = must.Get(session.Sign(shares[i], nonces[i]))
	}
	if !rfc9591.Verify(c.suite, public, message, must.Get(session.Aggregate(partials))) {
		return errSignature
	}
	return nil
}

// signBitcoin verifies with btcec.
func (c *committee) signBitcoin(k int, signers []int, public []byte) error {
	group := must.Get(bip445.NewGroup(c.keys[k].BIP445(c.t)))
	message := bytes32("message")
	set, err := group.SignerSet(signers)
	if err != nil {
		return err
	}

	secretNonces := make([]*bip445.SecNonce, len(signers))
	nonces := make([]bip445.PubNonce, len(signers))
	for i := range signers {
		if secretNonces[i], nonces[i], err = bip445.NonceGen(rand.Reader, bip445.NonceInput{}); err != nil {
			return err
		}
	}

	session := must.Get(bip445.NewSession(set, group.TweakCtx(), bip445.NonceAgg(nonces), message))
	partials := make([][bip445.PartialSigSize]byte, len(signers))
	for i, id := range signers {
		signer := must.Get(bip445.NewSigner(id, c.shares[id][k]))
		if partials[i], err = signer.Sign(&session, secretNonces[i]); err != nil {
			return err
		}
	}

	sig := must.Get(session.PartialSigAgg(partials))
	if !must.Get(schnorr.ParseSignature(sig[:])).Verify(message, must.Get(schnorr.ParsePubKey(public[1:]))) {
		return errSignature
	}
	return nil
}

// TestKeysSignAfterRepeatedResharing checks rules resharing-5 and resharing-10: in every suite, keys from key
// generation sign under their first public key while the committee grows, shrinks and changes its threshold.
func TestKeysSignAfterRepeatedResharing(t *testing.T) {
	level.Need(t, level.CI)
	eachSuite(t, func(t *testing.T, suite Suite) {
		c := newCommittee(suite, 0, 3, 4)
		var public [][]byte
		for _, size := range []struct{ t, n int }{{4, 5}, {2, 2}, {5, 7}, {3, 4}} {
			c.generateKey()
			public = append(public, c.keys[len(public)].Public)
			old := c
			h := c.handOver(size.t, size.n)
			c = h.complete(h.dealings(last(old.t, len(old.hostSecrets))...))
			for k := range public {
				for _, signers := range [][]int{last(c.t, c.t), last(c.t, size.n)} {
					if err := c.sign(k, signers, public[k]); err != nil {
						t.Fatalf("committee %d, key %d, signers %v: %v, want a signature", c.number, k, signers, err)
					}
				}
			}

			own := c.shares[0][0]
			c.shares[0][0] = old.shares[0][0]
			if c.sign(0, last(c.t, c.t), public[0]) == nil {
				t.Fatalf("committee %d signed with a share from the previous committee, want an error", c.number)
			}
			c.shares[0][0] = own
		}
	})
}

// TestZeroShareHarmsOnlyItsOwner checks rule resharing-10: a member that is both dealer and receiver can make its own
// new share zero. The others sign without it, and it can deal in the next resharing.
func TestZeroShareHarmsOnlyItsOwner(t *testing.T) {
	eachSuite(t, func(t *testing.T, suite Suite) {
		h := newHandover(suite)
		const receiver = 0 // its coordinate is 1, so its share is the sum of the coefficients
		honest := h.dealings(1)[0]
		first := must.Get(h.Combine([]*Dealing{h.dealPolynomials(0, func([][]scalar) {}), honest}))
		_, shares, err := first.Shares(h.to.hostSecrets[receiver])
		must.Do(t, err)
		excess := must.Get(h.group.parseScalar(shares[0]))
		// Dealer 0 has weight 2 among dealers 0 and 1, and lagrange({0, 2})[1] is -1/2.
		correction := excess.mul(h.group.lagrange([]int{0, 2})[1])
		faulty := h.dealPolynomials(0, func(polynomials [][]scalar) { polynomials[0][1].add(correction) })

		c := h.complete([]*Dealing{faulty, honest})
		public := h.from.keys[0].Public
		if share := c.shares[receiver][0]; !bytes.Equal(share, make([]byte, scalarSize)) {
			t.Fatalf("the faulty member's share = %x, want zero", share)
		}
		if err := c.sign(0, []int{1, 2, 3}, public); err != nil {
			t.Errorf("signing without the zero share: %v, want a signature", err)
		}
		if c.sign(0, []int{0, 1, 2}, public) == nil {
			t.Error("signing with the zero share succeeded, want an error")
		}

		next := c.handOver(2, 3)
		if err := next.complete(next.dealings(0, 1, 2)).sign(0, []int{0, 1}, public); err != nil {
			t.Errorf("signing after the zero share was dealt: %v, want a signature", err)
		}
	})
}
