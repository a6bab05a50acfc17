package sealed

import (
	"bytes"
	"io"
	"math"
	"testing"

	"github.com/flynn/noise"

	"github.com/frostfed/frostfed/internal/testutil/must"
)

// These tests document the surprising behaviors of github.com/flynn/noise that this package works around. If a test
// fails after an update of the library, its workaround may no longer be needed.

// pair returns both ends of a handshake with the given pattern and fixed keys.
func pair(t *testing.T, pattern noise.HandshakePattern, prologues ...string) (i, r *noise.HandshakeState) {
	t.Helper()
	key := func(b byte) noise.DHKey {
		return must.Get(suite.GenerateKeypair(bytes.NewReader(bytes.Repeat([]byte{b}, 32))))
	}
	ki, kr := key(1), key(2)

	config := func(initiator bool, own, peer noise.DHKey, prologue string) *noise.HandshakeState {
		cfg := noise.Config{
			CipherSuite:   suite,
			Pattern:       pattern,
			Initiator:     initiator,
			StaticKeypair: own,
			Prologue:      []byte(prologue),
			Random:        bytes.NewReader(bytes.Repeat([]byte{own.Public[0], 7}, 16)),
		}
		if pattern.Name == "KK" {
			cfg.PeerStatic = peer.Public
		}
		return must.Get(noise.NewHandshakeState(cfg))
	}

	prologues = append(prologues, "p", "p")
	return config(true, ki, kr, prologues[0]), config(false, kr, ki, prologues[1])
}

func write(t *testing.T, s *noise.HandshakeState, payload string) ([]byte, *noise.CipherState, *noise.CipherState) {
	t.Helper()
	m, a, b, err := s.WriteMessage(nil, []byte(payload))
	if err != nil {
		t.Fatal(err)
	}
	return m, a, b
}

func read(t *testing.T, s *noise.HandshakeState, m []byte) (*noise.CipherState, *noise.CipherState) {
	t.Helper()
	_, a, b, err := s.ReadMessage(nil, m)
	if err != nil {
		t.Fatal(err)
	}
	return a, b
}

// done returns the cipher states of both ends after a complete KK handshake.
func done(t *testing.T) (i1, i2, r1, r2 *noise.CipherState) {
	t.Helper()
	i, r := pair(t, noise.HandshakeKK)
	m, _, _ := write(t, i, "")
	read(t, r, m)
	m, r1, r2 = write(t, r, "")
	i1, i2 = read(t, i, m)
	return i1, i2, r1, r2
}

// An ephemeral key of low order corrupts the state, so the valid message then fails too. This package builds a new
// state for each answer; see TestBadAnswers.
func TestNoiseZeroEphemeralPoisons(t *testing.T) {
	i, r := pair(t, noise.HandshakeKK)
	m, _, _ := write(t, i, "")
	read(t, r, m)
	genuine, _, _ := write(t, r, "")
	if _, _, _, err := i.ReadMessage(nil, make([]byte, 48)); err == nil {
		t.Fatal("a zero ephemeral key was accepted")
	}
	if _, _, _, err := i.ReadMessage(nil, genuine); err == nil {
		t.Error("the state recovers from a zero ephemeral key, so the workaround may be obsolete")
	}
}

// In XX, a valid static key with a bad payload also corrupts the state.
func TestNoiseRollbackIsPartial(t *testing.T) {
	i, r := pair(t, noise.HandshakeXX)
	m, _, _ := write(t, i, "")
	read(t, r, m)
	m, _, _ = write(t, r, "")
	read(t, i, m)
	genuine, _, _ := write(t, i, "payload")
	bad := bytes.Clone(genuine)
	bad[len(bad)-1] ^= 1
	if _, _, _, err := r.ReadMessage(nil, bad); err == nil {
		t.Fatal("a bad payload was accepted")
	}
	if _, _, _, err := r.ReadMessage(nil, genuine); err == nil {
		t.Error("the state recovers: the rollback restores key and nonce")
	}
}

// The library's implicit counters break a session at the first lost packet. This package uses explicit counters; see
// TestLossRepetitionReordering.
func TestNoiseImplicitNonces(t *testing.T) {
	i1, _, r1, _ := done(t)
	if _, err := i1.Encrypt(nil, nil, []byte("lost")); err != nil {
		t.Fatal(err)
	}
	second, err := i1.Encrypt(nil, nil, []byte("second"))
	if err != nil {
		t.Fatal(err)
	}
	if _, err := r1.Decrypt(nil, nil, second); err == nil {
		t.Error("a frame after a lost one was decrypted")
	}
}

// With explicit counters, the library accepts replays and any counter. This package checks both; see
// TestLossRepetitionReordering and TestLastCounter.
func TestNoiseExplicitNoncesAreUnchecked(t *testing.T) {
	i1, _, r1, _ := done(t)
	seal, open := i1.Cipher(), r1.Cipher()
	for _, n := range []uint64{5, noise.MaxNonce, math.MaxUint64} {
		ct := seal.Encrypt(nil, n, nil, []byte("x"))
		for range 2 {
			if _, err := open.Decrypt(nil, n, nil, ct); err != nil {
				t.Errorf("counter %d: %v", n, err)
			}
		}
	}
}

// Rekey doesn't change the counter or a previously obtained Cipher. This package never calls Rekey, and replaces
// sessions with a new handshake instead.
func TestNoiseRekeyKeepsOldCipher(t *testing.T) {
	i1, _, r1, _ := done(t)
	if _, err := i1.Encrypt(nil, nil, []byte("x")); err != nil {
		t.Fatal(err)
	}
	i1.Rekey()
	if i1.Nonce() != 1 {
		t.Error("the counter is", i1.Nonce())
	}
	old := r1.Cipher()
	ct := old.Encrypt(nil, 1, nil, []byte("x"))
	r1.Rekey()
	if _, err := old.Decrypt(nil, 1, nil, ct); err != nil {
		t.Error("the old cipher changed")
	}
	if _, err := r1.Cipher().Decrypt(nil, 1, nil, ct); err == nil {
		t.Error("the new cipher has the old key")
	}
}

// A CipherState stops working once Cipher has been called. This package only uses the Cipher.
func TestNoiseCipherInvalidatesState(t *testing.T) {
	i1, _, _, _ := done(t)
	i1.Cipher()
	if _, err := i1.Encrypt(nil, nil, []byte("x")); err == nil {
		t.Error("the CipherState still encrypts after Cipher was called")
	}
}

// The library does not enforce Noise's limit of 65,535 bytes. In this package, decodePacket accepts four sizes and Send
// enforces MaxMessage.
func TestNoiseHasNoSizeLimit(t *testing.T) {
	i1, _, _, _ := done(t)
	if ct, err := i1.Encrypt(nil, nil, make([]byte, 100_000)); err != nil || len(ct) != 100_000+tagSize {
		t.Error(len(ct), err)
	}
}

// The library detects missing keys only when it writes a message. In this package, New checks all keys.
func TestNoiseMissingKeysAreFoundLate(t *testing.T) {
	s, err := noise.NewHandshakeState(noise.Config{CipherSuite: suite, Pattern: noise.HandshakeKK, Initiator: true,
		Random: bytes.NewReader(make([]byte, 64))})
	if err != nil {
		t.Fatal("the constructor now rejects missing keys:", err)
	}
	if _, _, _, err := s.WriteMessage(nil, nil); err == nil {
		t.Error("a handshake message was written without keys")
	}
}

// Both ends get the cipher states in the same order, with the direction to the responder first. newSession swaps them
// for the responder.
func TestNoiseCipherOrder(t *testing.T) {
	i1, i2, r1, r2 := done(t)
	if i1.UnsafeKey() != r1.UnsafeKey() || i2.UnsafeKey() != r2.UnsafeKey() || i1.UnsafeKey() == i2.UnsafeKey() {
		t.Error("the order depends on the role")
	}
	w := open(t)
	a, b := w.nodes[alice].peers["bob"].current, w.nodes[bob].peers["alice"].current
	for _, s := range []struct{ seal, open noise.Cipher }{{a.seal, b.open}, {b.seal, a.open}} {
		if _, err := s.open.Decrypt(nil, 77, nil, s.seal.Encrypt(nil, 77, nil, []byte("x"))); err != nil {
			t.Error(err)
		}
	}
	if _, err := a.open.Decrypt(nil, 77, nil, a.seal.Encrypt(nil, 77, nil, nil)); err == nil {
		t.Error("both directions share a key")
	}
}

// The library returns slices of its internal state. This package uses none of them, and clones the peer's key before
// passing it in.
func TestNoiseReturnsInternalSlices(t *testing.T) {
	i, r := pair(t, noise.HandshakeKK)
	m, _, _ := write(t, i, "")
	read(t, r, m)
	r.ChannelBinding()[0] ^= 1
	m, _, _ = write(t, r, "")
	if _, _, _, err := i.ReadMessage(nil, m); err == nil {
		t.Error("ChannelBinding is a copy")
	}
	key := r.PeerStatic()
	key[0] ^= 1
	if r.PeerStatic()[0] != key[0] {
		t.Error("PeerStatic is a copy")
	}
}

// The library only hashes the prologue, and accepts an empty prologue. This package's prologue begins with a constant,
// and TestContext shows that it is bound.
func TestNoisePrologue(t *testing.T) {
	for _, c := range []struct {
		i, r string
		want bool
	}{{"", "", true}, {"a", "a", true}, {"a", "b", false}, {"a", "", false}} {
		i, r := pair(t, noise.HandshakeKK, c.i, c.r)
		m, _, _ := write(t, i, "")
		if _, _, _, err := r.ReadMessage(nil, m); (err == nil) != c.want {
			t.Errorf("prologues %q and %q: %v", c.i, c.r, err)
		}
	}
}

// Without Config.Random, the library draws its own ephemeral key, and the handshake cannot be rebuilt. This package
// always passes exactly the 32 bytes that the library reads.
func TestNoiseRandomIsTheEphemeral(t *testing.T) {
	k, err := suite.GenerateKeypair(io.LimitReader(bytes.NewReader(bytes.Repeat([]byte{9}, 99)), 32))
	if err != nil || !bytes.Equal(k.Private, bytes.Repeat([]byte{9}, 32)) {
		t.Error("the ephemeral secret is not what was read:", err)
	}
	i, _ := pair(t, noise.HandshakeKK)
	j, _ := pair(t, noise.HandshakeKK)
	a, _, _ := write(t, i, "x")
	b, _, _ := write(t, j, "x")
	if !bytes.Equal(a, b) {
		t.Error("the same ephemeral secret gave two different messages")
	}
}

// The first message of KK can be replayed, and an attacker with only the responder's key can decrypt and forge it
// (Noise, section 7.5). So it carries only numbers, and the responder waits for a confirmation.
func TestNoiseFirstMessageIsWeak(t *testing.T) {
	i, r := pair(t, noise.HandshakeKK)
	_, again := pair(t, noise.HandshakeKK)
	m, _, _ := write(t, i, "payload")
	for _, s := range []*noise.HandshakeState{r, again} {
		if payload, _, _, err := s.ReadMessage(nil, m); err != nil || string(payload) != "payload" {
			t.Error("the library refused a replayed first message, want it accepted")
		}
	}
}
