//go:build !toygroup

package rfc9591

import (
	"bytes"
	"crypto/ed25519"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"reflect"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/bytemare/ecc"

	"github.com/frostfed/frostfed/internal/testutil/must"
)

func random(seed string) *rand.ChaCha8 { return rand.NewChaCha8([32]byte(bytes32("%s", seed))) }

// signed signs with the given shares, verifies the result, and returns the session, signature shares and signature.
func signed(t testing.TB, key *Key, shares []*Share, message []byte) (*Session, [][]byte, []byte) {
	t.Helper()
	var ids []int
	var nonces []*Nonce
	var coms [][]byte
	for _, s := range shares {
		nonce, com, err := key.NewNonce(s, random(fmt.Sprint("nonce ", s.id)))
		must.Do(t, err)
		ids = append(ids, s.id)
		nonces = append(nonces, nonce)
		coms = append(coms, com)
	}
	session, err := key.NewSession(ids, coms, message)
	must.Do(t, err)

	var sigs [][]byte
	for i, s := range shares {
		sig, err := session.Sign(s, nonces[i])
		must.Do(t, err)
		if !session.Verify(s.id, sig) {
			t.Errorf("the signature share of participant %d is invalid, want it valid", s.id)
		}
		if other := (s.id + 1) % key.N(); session.Verify(other, sig) {
			t.Errorf("the signature share of participant %d is valid for %d, want it invalid", s.id, other)
		}
		sigs = append(sigs, sig)
	}

	sig, err := session.Aggregate(sigs)
	must.Do(t, err)
	if !Verify(key.Suite(), key.PublicKey(), message, sig) {
		t.Error("signature does not verify")
	}
	return session, sigs, sig
}

// Any t or more participants can sign, in any order, and the signature is valid only for its message and key.
func TestSign(t *testing.T) {
	eachSuite(t, func(t *testing.T, suite Suite) {
		f := newFixture(t, suite, 2, 4)
		key, shares := f.run(t)
		message := []byte("transfer nothing to nobody")
		for _, set := range [][]int{{0, 1}, {0, 3}, {1, 2, 3}, {0, 1, 2, 3}} {
			var who []*Share
			for _, id := range set {
				who = append(who, shares[id])
			}
			_, _, sig := signed(t, key, who, message)
			for name, ok := range map[string]bool{
				"another message": Verify(suite, key.PublicKey(), append(message, '!'), sig),
				"another key":     Verify(suite, key.PublicShare(1), message, sig),
				"no suite":        Verify(0, key.PublicKey(), message, sig),
				"longer":          Verify(suite, key.PublicKey(), message, append(bytes.Clone(sig), 0)),
				"zeros":           Verify(suite, key.PublicKey(), message, make([]byte, len(sig))),
				"no R": Verify(suite, key.PublicKey(), message,
					append(make([]byte, suite.PublicKeySize()), sig[suite.PublicKeySize():]...)),
			} {
				if ok {
					t.Errorf("the signature verifies with %s, want it invalid", name)
				}
			}
			if suite == Ed25519 {
				if !ed25519.Verify(key.PublicKey(), message, sig) {
					t.Error("crypto/ed25519 rejected the signature")
				}
			}
		}
	})
}

// A nonce signs only once, even if several goroutines try at the same time.
func TestNonceSignsOnce(t *testing.T) {
	f := newFixture(t, Ed25519, 2, 3)
	key, shares := f.run(t)
	nonce, com, err := key.NewNonce(shares[0], random("a"))
	must.Do(t, err)
	foreign, other, err := key.NewNonce(shares[1], random("b"))
	must.Do(t, err)
	_, unknown, err := key.NewNonce(shares[0], random("c"))
	must.Do(t, err)
	session, err := key.NewSession([]int{1, 0}, [][]byte{other, com}, []byte("one"))
	must.Do(t, err)
	elsewhere, err := key.NewSession([]int{1, 0}, [][]byte{other, unknown}, []byte("two"))
	must.Do(t, err)

	if _, err := session.Sign(shares[2], foreign); !errors.Is(err, ErrNonce) {
		t.Errorf("signer outside the session: %v", err)
	}

	_, err = session.Sign(shares[0], nonce)
	must.Do(t, err)
	for _, s := range []*Session{session, elsewhere} {
		if _, err := s.Sign(shares[0], nonce); !errors.Is(err, ErrNonce) {
			t.Errorf("second signature with a nonce: %v", err)
		}
	}

	// A rejected session also consumes the nonce.
	fresh, _, err := key.NewNonce(shares[0], random("d"))
	must.Do(t, err)
	if _, err := session.Sign(shares[0], fresh); !errors.Is(err, ErrNonce) {
		t.Errorf("nonce of no session: %v", err)
	}
	if fresh.nonce != nil {
		t.Error("the nonce was not erased")
	}

	// Only one of several concurrent callers gets a signature.
	nonce, com, err = key.NewNonce(shares[0], random("e"))
	must.Do(t, err)
	var signatures atomic.Int32
	var group sync.WaitGroup
	for i := range 8 {
		session, err := key.NewSession([]int{1, 0}, [][]byte{other, com}, fmt.Append(nil, i))
		must.Do(t, err)
		group.Go(func() {
			if _, err := session.Sign(shares[0], nonce); err == nil {
				signatures.Add(1)
			}
		})
	}
	group.Wait()
	if n := signatures.Load(); n != 1 {
		t.Errorf("%d signatures with one nonce", n)
	}
}

// Invalid sets of signers, invalid commitments and invalid signature shares are rejected.
func TestSessionGuards(t *testing.T) {
	eachSuite(t, func(t *testing.T, suite Suite) {
		f := newFixture(t, suite, 2, 3)
		key, shares := f.run(t)
		session, sigs, _ := signed(t, key, shares[:2], []byte("m"))
		var coms [][]byte
		for i, s := range shares {
			_, com, err := key.NewNonce(s, random(fmt.Sprint(i)))
			must.Do(t, err)
			coms = append(coms, com)
		}

		badSigners := map[string][]int{
			"too few":  {0},
			"twice":    {1, 1},
			"negative": {-1, 0},
			"beyond":   {0, 3},
			"too many": {0, 1, 2, 0},
		}
		for name, ids := range badSigners {
			if _, err := key.NewSession(ids, slices.Repeat(coms[:1], len(ids)), nil); !errors.Is(err, ErrSigners) {
				t.Errorf("NewSession (%s): error %v, want ErrSigners", name, err)
			}
		}

		size := suite.PublicKeySize()
		base := suite.group().Base().Encode()
		badCommitments := map[string][]byte{
			"empty":       nil,
			"short":       coms[1][1:],
			"identity":    append(make([]byte, size), coms[1][size:]...),
			"second half": append(bytes.Clone(coms[1][:size]), bytes.Repeat([]byte{0xff}, size)...),
			"generator":   append(bytes.Clone(base), coms[1][size:]...),
		}
		for name, bad := range badCommitments {
			_, err := key.NewSession([]int{0, 1}, [][]byte{coms[0], bad}, nil)
			if e := new(CommitmentError); !errors.As(err, &e) || e.Index != 1 || key.CheckCommitment(bad) {
				t.Errorf("NewSession (%s): error %v, want a CommitmentError at index 1", name, err)
			}
		}

		badShares := map[string][]byte{
			"zero":       make([]byte, 32),
			"short":      sigs[0][1:],
			"too large":  bytes.Repeat([]byte{0xff}, 32),
			"of another": sigs[0],
		}
		for name, bad := range badShares {
			if session.Verify(1, bad) {
				t.Errorf("the signature share (%s) verifies, want it invalid", name)
			}
			if _, err := session.Aggregate([][]byte{sigs[0], bad}); !errors.Is(err, ErrAggregate) {
				t.Errorf("Aggregate (%s): error %v, want ErrAggregate", name, err)
			}
		}
		if _, err := session.Aggregate(sigs[:1]); !errors.Is(err, ErrAggregate) {
			t.Errorf("one share: got %v", err)
		}
	})
}

// A share can only sign for its own suite and key.
func TestForeignShares(t *testing.T) {
	keys, shares := make(map[Suite]*Key), make(map[Suite][]*Share)
	for _, suite := range Suites() {
		keys[suite], shares[suite] = newFixture(t, suite, 2, 3).run(t)
	}
	for _, a := range Suites() {
		for _, b := range Suites() {
			if _, _, err := keys[a].NewNonce(shares[b][0], random("x")); (err == nil) != (a == b) {
				t.Errorf("share of %v, key of %v: %v", b, a, err)
			}
		}
	}
	bigger, _ := newFixture(t, Ed25519, 2, 4).run(t)
	if _, _, err := bigger.NewNonce(shares[Ed25519][0], random("x")); !errors.Is(err, ErrShare) {
		t.Errorf("share of another key: %v", err)
	}
	wiped := shares[Ed25519][2]
	wiped.Wipe()
	if _, _, err := keys[Ed25519].NewNonce(wiped, random("x")); !errors.Is(err, ErrShare) {
		t.Errorf("NewNonce with a wiped share: error %v, want ErrShare", err)
	}
}

// Bytes is the only way to get a share's secret. Fields, logs and JSON don't expose it.
func TestShareSecretsAreNotExposed(t *testing.T) {
	_, shares := newFixture(t, Ed25519, 2, 3).run(t)
	typ := reflect.TypeFor[*Share]()
	for i := range typ.Elem().NumField() {
		if typ.Elem().Field(i).IsExported() {
			t.Errorf("field %s is exported", typ.Elem().Field(i).Name)
		}
	}

	var methods []string
	for i := range typ.NumMethod() {
		methods = append(methods, typ.Method(i).Name)
	}
	if want := []string{"Bytes", "Format", "ID", "MarshalJSON", "Wipe"}; !slices.Equal(methods, want) {
		t.Errorf("methods = %v, but the reviewed ones are %v", methods, want)
	}

	if _, err := json.Marshal(shares[0]); !errors.Is(err, ErrSecret) {
		t.Errorf("JSON of a share: %v", err)
	}

	secret := shares[0].secret
	key, otherShares := newFixture(t, Ed25519, 2, 3).run(t)
	nonce, _, err := key.NewNonce(otherShares[0], random("x"))
	must.Do(t, err)
	for _, verb := range []string{"%v", "%+v", "%#v", "%s", "%x", "%d"} {
		if out := fmt.Sprintf(verb, shares[0]); out != "(secret share)" ||
			strings.Contains(out, fmt.Sprintf("%x", secret)) {
			t.Errorf("%s prints the share as %s, want no secret", verb, out)
		}
		if out := fmt.Sprintf(verb, nonce); out != "(secret nonce)" {
			t.Errorf("%s prints the nonce as %s, want no secret", verb, out)
		}
	}
}

// Concurrent calls must not use the library's shared hash states at the same time. The race detector notices a
// violation even if the results are correct.
func TestConcurrentCalls(t *testing.T) {
	eachSuite(t, func(t *testing.T, suite Suite) {
		f := newFixture(t, suite, 2, 3)
		dealings := f.dealAll(t)
		key, shares := f.run(t)
		var group sync.WaitGroup
		for i := range 6 {
			group.Go(func() {
				signed(t, key, []*Share{shares[i%3], shares[(i+1)%3]}, fmt.Append(nil, i))
				if !bytes.Equal(f.deal(t, i%3), dealings[i%3]) {
					t.Error("a dealing changed under concurrent calls")
				}
			})
		}
		group.Wait()
	})
}

// Encodings that lax decoders accept are rejected.
func TestStrictElements(t *testing.T) {
	bad := map[Suite][][]byte{
		Ed25519: {
			append([]byte{1}, make([]byte, 31)...), // the identity
			make([]byte, 32),                       // order 4
			append([]byte{0xec}, append(bytes.Repeat([]byte{0xff}, 30), 0x7f)...), // order 2
			append([]byte{0xee}, append(bytes.Repeat([]byte{0xff}, 30), 0x7f)...), // y = p+1
			append([]byte{1}, append(make([]byte, 30), 0x80)...),                  // -0
		},
		Ristretto255: {make([]byte, 32), append([]byte{1}, make([]byte, 31)...)},
		P256:         {{0}, make([]byte, 33), append([]byte{4}, make([]byte, 64)...)},
		Secp256k1:    {{0}, make([]byte, 33), append([]byte{4}, make([]byte, 64)...)},
	}
	// A group element plus a point of order 2 is on the curve, but not in the group.
	twisted := ecc.Edwards25519Sha512.NewElement()
	must.Do(t, twisted.Decode(bad[Ed25519][2]))
	bad[Ed25519] = append(bad[Ed25519], twisted.Add(ecc.Edwards25519Sha512.Base()).Encode())
	for suite, encodings := range bad {
		good := suite.group().Base().Encode()
		if _, err := suite.element(good); err != nil {
			t.Errorf("%v: the generator: %v", suite, err)
		}
		encodings = append(encodings, good[1:], append(bytes.Clone(good), 0), nil)
		if size := suite.PublicKeySize(); size == 33 {
			for _, first := range []byte{0, 1, 4, 6, 7} {
				encodings = append(encodings, append([]byte{first}, good[1:]...))
			}
		}
		for _, b := range encodings {
			if _, err := suite.element(b); err == nil {
				t.Errorf("%v: accepted element %x, want an error", suite, b)
			}
		}
	}
}
