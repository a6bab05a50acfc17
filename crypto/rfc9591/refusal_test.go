//go:build !toygroup

package rfc9591

import (
	"bytes"
	"slices"
	"testing"

	"github.com/frostfed/frostfed/crypto/chilldkg"
	"github.com/frostfed/frostfed/crypto/internal/secp"
	"github.com/frostfed/frostfed/internal/testutil/dealtest"
	"github.com/frostfed/frostfed/internal/testutil/must"
	"github.com/frostfed/frostfed/internal/testutil/refusal"
)

func TestKeyGenerationRefusesWithTheReason(t *testing.T) {
	f := newFixture(t, Ristretto255, 2, 2)
	dealings := f.dealAll(t)
	round := f.combine(t, dealings)

	combine := func(dealings ...*Dealing) error { return refusal.Of(Combine(dealings)) }
	first := round.dealings[0]
	foreign := func(suite Suite, n int, session chilldkg.SessionID) *Dealing {
		g := newFixture(t, suite, 2, n)
		g.session = session
		return g.combine(t, g.dealAll(t)).dealings[1]
	}

	withSecretKey := func(key uint64) error {
		a, b := f.mallory(0), f.mallory(1)
		b.coeffs[0].SetUInt64(key).Subtract(a.coeffs[0])
		opened, err := dealtest.OpenAll(OpenDealing, f.params, f.session, [][]byte{a.deal(t), b.deal(t)})
		must.Do(t, err)
		return combine(opened...)
	}

	recoverChanged := func(at int, bits byte) error {
		eqInput := bytes.Clone(round.EqInput())
		eqInput[at] ^= bits
		data := bytes.Clone(eqInput)
		for id, key := range f.keys {
			sig, err := secp.BIP340.Sign(mustScalar(t, key), signedBytes(tagCert, id, eqInput), [32]byte{})
			must.Do(t, err)
			data = append(data, sig[:]...)
		}
		return refusal.Of(Recover(f.keys[1], data))
	}

	sig, err := round.Certify(f.keys[0], dealings[0], bytes32("aux"))
	must.Do(t, err)

	refusal.Check(t, refusal.Table{
		{"short randomness", refusal.Of(f.params.Deal(f.keys[0], f.session, []byte{1})), "randomness has 1 bytes"},
		{"a complaint without randomness", refusal.Of(round.Complain(f.keys[0], 1, nil)), "randomness has 0 bytes"},
		{"no dealings", combine(), "0 dealings"},
		{"a missing dealing", combine(first), "1 dealings"},
		{"a dealing twice", combine(first, first), "dealing 1 belongs to participant 0"},
		{"another session", combine(first, foreign(Ristretto255, 2, chilldkg.SessionID{1})), "different session"},
		{"another suite", combine(first, foreign(Ed25519, 2, f.session)), "different session"},
		{"other hosts", combine(first, foreign(Ristretto255, 3, f.session)), "different session"},
		{"the secret key 0", withSecretKey(0), "degenerate key"},
		{"the secret key 1", withSecretKey(1), "degenerate key"},
		{"another host's signature", f.params.VerifyCertSig(1, round.EqInput(), sig[:]),
			"invalid certificate signature"},
		{"an unknown suite", recoverChanged(1, 0x80), "version or suite"},
		{"a certified false share", recoverChanged(len(round.EqInput())-scalarSize, 1), "does not contain participant"},
	})
}

func TestKeysRefuseWithTheReason(t *testing.T) {
	const suite = Ristretto255
	key, shares := newFixture(t, suite, 2, 3).run(t)
	newKey := func(suite Suite, t int, shares [][]byte) error {
		return refusal.Of(NewKey(suite, t, key.PublicKey(), shares))
	}
	parseChanged := func(at int, value byte) error {
		b := key.Encode()
		b[at] = value
		return refusal.Of(ParseKey(b))
	}

	// Neither of these keys has a usable share for participant 2.
	smaller, err := NewKey(suite, 2, key.PublicKey(), key.shares[:2])
	must.Do(t, err)
	b := key.Encode()
	clear(b[len(b)-suite.PublicKeySize():])
	withGap, err := ParseKey(b)
	must.Do(t, err)
	_, commitment, err := key.NewNonce(shares[0], random("nonce"))
	must.Do(t, err)
	commitments := [][]byte{commitment, commitment}
	secret := shares[0].secret
	stuck := bytes.NewReader(make([]byte, 64))

	refusal.Check(t, refusal.Table{
		{"an unknown suite", newKey(0, 2, key.shares), ErrSuite.Error()},
		{"a threshold of 1", newKey(suite, 1, key.shares), "invalid threshold 1 of 3"},
		{"a threshold above n", newKey(suite, 4, key.shares), "invalid threshold 4 of 3"},
		{"too many shares", newKey(suite, 2, make([][]byte, chilldkg.MaxParticipants+1)), "invalid threshold 2 of"},
		{"an empty encoding", refusal.Of(ParseKey(nil)), chilldkg.ErrMalformed.Error()},
		{"an encoded unknown suite", parseChanged(0, 99), chilldkg.ErrMalformed.Error()},
		{"an encoded threshold of 1", parseChanged(1, 1), "1 of 3"},
		{"an encoded threshold above n", parseChanged(1, 4), "4 of 3"},
		{"an invalid encoded public key", parseChanged(3, 1), chilldkg.ErrMalformed.Error()}, // odd values are invalid
		{"an invalid encoded public share", parseChanged(3+suite.PublicKeySize(), 1), chilldkg.ErrMalformed.Error()},
		{"a negative participant", refusal.Of(key.NewShare(-1, secret)), ErrShare.Error()},
		{"an unknown participant", refusal.Of(key.NewShare(3, secret)), ErrShare.Error()},
		{"another participant's secret", refusal.Of(key.NewShare(1, secret)), ErrShare.Error()},
		{"a share of a larger key", refusal.Of(smaller.NewNonce(shares[2], random("nonce"))), ErrShare.Error()},
		{"an unusable share", refusal.Of(withGap.NewNonce(shares[2], random("nonce"))), ErrShare.Error()},
		{"constant randomness", refusal.Of(key.NewNonce(shares[0], stuck)), "repeated output"},
		{"a missing commitment", refusal.Of(key.NewSession([]int{0, 1, 2}, commitments, nil)), ErrSigners.Error()},
		{"an unusable signer", refusal.Of(withGap.NewSession([]int{0, 2}, commitments, nil)), ErrSigners.Error()},
	})
	if Verify(suite, key.PublicKey(), nil, slices.Concat(key.PublicKey(), bytes.Repeat([]byte{0xff}, scalarSize))) {
		t.Error("a signature with an out-of-range scalar verified")
	}
}
