//go:build legacy

package treasury

import (
	"bytes"
	"testing"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/crypto/memberkey"
	"github.com/frostfed/frostfed/internal/legacy/pool"
)

// address makes the key of a pool's address.
func address(t testing.TB, seed byte) *memberkey.HostKey {
	t.Helper()
	keys, err := memberkey.Derive(bytes.Repeat([]byte{seed}, memberkey.SeedSize), 0)
	if err != nil {
		t.Fatal(err)
	}
	return &keys.Host
}

// hub returns the output key of the pool's address.
func hub(k *memberkey.HostKey) [32]byte {
	public := k.Public()
	return [32]byte(public[1:])
}

func certificate(t testing.TB, signer, key *memberkey.HostKey, until bitcoin.Height) Certify {
	t.Helper()
	from, to := signer.Public(), key.Public()
	c := pool.Certificate{Signer: [32]byte(from[1:]), Key: [32]byte(to[1:]), Until: until}
	message := c.Message()
	var err error
	if c.Sig, err = signer.Sign(message[:], [32]byte{1}); err != nil {
		t.Fatal(err)
	}
	return Certify{c}
}

// TestCertificates: members agree on the certificates of the pool's addresses, and each epoch hands them on.
func TestCertificates(t *testing.T) {
	w := funded(t, 4, 3, 1)
	first, second, thief := address(t, 1), address(t, 2), address(t, 3)
	w.hub = hub(first)
	// says has a member say it, and another one, who has a copy of the State, fold what the members decide.
	says := func(o Certify, want int) {
		t.Helper()
		other, err := Restore(w.rules, w.state.log, w.state.Snapshot())
		if err != nil {
			t.Fatal(err)
		}
		w.say(o, 1)
		for e := w.decide(); e != nil; e = w.decide() {
			if other, err = other.Fold(e.encode()); err != nil {
				t.Fatal(err)
			}
		}
		if clear(w.said); other.Hash() != w.state.Hash() || len(w.state.Certificates()) != want {
			t.Fatalf("%d certificates, want %d; the members agree: %v", len(w.state.Certificates()), want, other.Hash() == w.state.Hash())
		}
	}
	says(certificate(t, first, first, 100), 1)
	says(certificate(t, first, first, 90), 1)
	if until := w.state.Certificates()[0].Until; until != 100 {
		t.Errorf("a shorter certificate replaced a longer one: %d", until)
	}
	says(certificate(t, first, first, 200), 1)
	if until := w.state.Certificates()[0].Until; until != 200 {
		t.Errorf("a longer certificate does not count: %d", until)
	}
	forged := certificate(t, thief, first, 300)
	forged.Signer = hub(first)
	says(forged, 1)
	says(certificate(t, thief, first, 300), 1)  // nobody knows that signer
	says(certificate(t, first, second, 300), 1) // that is not the pool's address yet

	w.succeed()
	w.hub = hub(second)
	says(certificate(t, first, second, 300), 2)
	says(certificate(t, second, second, 350), 3)
	if key, until, err := pool.Follow(hub(first), w.state.Certificates(), pool.NoEnd); err != nil || key != hub(second) || until != 350 {
		t.Errorf("until %d, %v", until, err)
	}
}

// TestCertificateOfTheLastEpoch: the pool's first reward paid the address of the epoch before. Its key certifies that one, and from
// there certificates lead on. A member that joined cannot judge it, and does not hold up the others.
func TestCertificateOfTheLastEpoch(t *testing.T) {
	first, second, thief := address(t, 1), address(t, 2), address(t, 3)
	for joined, totals := range map[bool][]int{false: {0, 0, 1, 2}, true: {0, 1, 2, 3}} {
		w := funded(t, 4, 3, 1)
		w.hub, w.formerHub, w.joined = hub(second), hub(first), joined
		for i, o := range []Certify{
			certificate(t, first, second, 300), // nothing leads to the signer yet
			certificate(t, thief, thief, 300),
			certificate(t, first, first, 143),
			certificate(t, first, second, 300),
		} {
			w.say(o, 1)
			for w.decide() != nil {
			}
			if clear(w.said); len(w.state.Certificates()) != totals[i] {
				t.Errorf("joined %v: %d certificates after the one at %d, want %d", joined, len(w.state.Certificates()), i, totals[i])
			}
		}
	}
}
