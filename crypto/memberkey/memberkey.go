// Package memberkey derives the keys of one federation member from one seed,
// and signs and verifies with the host key.
//
// The keys serve different masters and must be replaceable one by one, so they
// are distinct although one backup of the seed restores them all: the libp2p
// identity (Ed25519), the host key (secp256k1: DKG encryption, certificates,
// signed broadcasts), the overlay key (X25519: sessions across other members)
// and the bond key (secp256k1, x-only). A member card binds them together.
package memberkey

import (
	"crypto/ed25519"
	"crypto/hkdf"
	"crypto/sha256"
	"crypto/subtle"
	"errors"
	"fmt"
	"strconv"

	"golang.org/x/crypto/curve25519"

	"github.com/frostfed/frostfed/crypto/internal/secp"
)

// SeedSize is the length of a member's seed in bytes.
const SeedSize = 32

// ErrSeed reports a seed of the wrong length or without entropy.
var ErrSeed = errors.New("a seed is 32 random bytes")

// ErrSecret is the answer to whoever wants to encode secret keys.
var ErrSecret = errors.New("member keys are not encoded")

// Keys are the derived keys of one member. It has no encoder, on purpose.
type Keys struct {
	Identity   ed25519.PrivateKey // libp2p identity, 64 bytes
	Host       HostKey
	Bond       HostKey // x-only on chain; same curve and signature scheme
	overlay    [32]byte
	overlayPub [32]byte
}

// Derive computes the keys of a member from its seed of 32 bytes. Epoch numbers
// the host key. Members use only epoch 0, so a backup of the seed never goes stale.
func Derive(seed []byte, epoch uint32) (*Keys, error) {
	if len(seed) != SeedSize || allZero(seed) {
		return nil, ErrSeed
	}
	k := new(Keys)
	id, err := expand(seed, "identity")
	if err != nil {
		return nil, err
	}
	k.Identity = ed25519.NewKeyFromSeed(id)
	clear(id)
	if k.Host, err = deriveScalar(seed, "host/"+strconv.FormatUint(uint64(epoch), 10)); err != nil {
		return nil, err
	}
	if k.Bond, err = deriveScalar(seed, "bond"); err != nil {
		return nil, err
	}
	overlay, err := expand(seed, "overlay")
	if err != nil {
		return nil, err
	}
	defer clear(overlay)
	copy(k.overlay[:], overlay)
	pub, err := curve25519.X25519(overlay, curve25519.Basepoint)
	if err != nil {
		return nil, fmt.Errorf("derive overlay key: %w", err)
	}
	copy(k.overlayPub[:], pub)
	return k, nil
}

// DeriveHost computes only the host key of epoch 0, which is all that opening a member's shares needs.
func DeriveHost(seed []byte) (HostKey, error) {
	if len(seed) != SeedSize || allZero(seed) {
		return HostKey{}, ErrSeed
	}
	return deriveScalar(seed, "host/0")
}

// Format keeps the keys out of logs and errors, whatever the verb.
func (k Keys) Format(f fmt.State, _ rune) { fmt.Fprint(f, "(member keys)") }

// MarshalJSON refuses: no key leaves by reflection.
func (k Keys) MarshalJSON() ([]byte, error) { return nil, ErrSecret }

// Format keeps the secret out of logs and errors, whatever the verb.
func (h HostKey) Format(f fmt.State, _ rune) { fmt.Fprint(f, "(host key)") }

// OverlayPublic returns the X25519 public key.
func (k *Keys) OverlayPublic() [32]byte { return k.overlayPub }

// OverlaySecret returns a copy of the X25519 secret key. The caller wipes it.
func (k *Keys) OverlaySecret() [32]byte { return k.overlay }

// HostKey is a secp256k1 secret key that signs messages of any length (BIP 340).
type HostKey struct {
	secret secp.Scalar
	point  secp.Point
	public [33]byte // point encoded
}

// Public returns the compressed public key, 33 bytes.
func (h *HostKey) Public() [33]byte { return h.public }

// Secret returns a copy of the 32-byte secret. The caller wipes it.
func (h *HostKey) Secret() [32]byte { return h.secret.Bytes() }

// Sign signs msg (any length) with BIP 340. aux is 32 bytes of fresh randomness
// that hedges the nonce.
func (h *HostKey) Sign(msg []byte, aux [32]byte) ([64]byte, error) {
	return secp.BIP340.SignAs(h.point, h.secret, msg, aux)
}

// Wipe destroys the secret.
func (h *HostKey) Wipe() { h.secret.Wipe() }

// Verify checks a BIP 340 signature (64 bytes) on msg under a compressed public
// key (33 bytes), whose parity it ignores.
func Verify(public, msg, sig []byte) bool {
	return len(public) == 33 && len(sig) == 64 && secp.BIP340.Verify(public[1:], msg, sig)
}

// Signed is a BIP 340 signature (64 bytes) on a message under an x-only public key.
type Signed struct {
	Key      [32]byte
	Msg, Sig []byte
}

// VerifyAll reports whether all signatures are valid. A hundred take half of the time that they take one by one, and less if
// neighbours have the same key. Source: BIP 340, Batch Verification.
func VerifyAll(list []Signed) bool {
	items := make([]secp.BatchItem, len(list))
	var key secp.Point
	for i, s := range list {
		if i == 0 || s.Key != list[i-1].Key {
			var err error
			if key, err = secp.LiftX(s.Key[:]); err != nil {
				return false
			}
		}
		items[i] = secp.BatchItem{Pubkey: key, Msg: s.Msg, Sig: s.Sig}
	}
	return secp.BIP340.VerifyBatch(items)
}

// Verifier is Verify for a member that signs often. After its first signatures it keeps a
// table of 27 kB, with which each takes about half the time. It is not for concurrent use.
type Verifier struct {
	public [33]byte
	checks int
	key    *secp.Verifier
}

// tableAfter is how many signatures a key has to make before a table for it is worth making.
const tableAfter = 10

// NewVerifier takes a compressed public key.
func NewVerifier(public [33]byte) Verifier { return Verifier{public: public} }

// Verify checks a BIP 340 signature (64 bytes) on msg, as the function of this name does.
func (v *Verifier) Verify(msg, sig []byte) bool {
	if v.key != nil {
		return secp.BIP340.VerifyWith(v.key, msg, sig)
	}
	if v.checks++; v.checks == tableAfter {
		v.key, _ = secp.NewVerifier(v.public[1:]) // nil if this is no key, under which nothing verifies
	}
	return Verify(v.public[:], msg, sig)
}

// Hash is the tagged hash of BIP 340 over the concatenated parts; callers
// length-prefix what varies.
func Hash(tag string, parts ...[]byte) [32]byte { return secp.NewTag(tag).Hash(parts...) }

// ValidPublic reports whether b is a compressed public key (33 bytes) on the curve.
func ValidPublic(b []byte) bool {
	_, err := secp.ParsePoint(b)
	return err == nil
}

func expand(seed []byte, label string) ([]byte, error) {
	out, err := hkdf.Key(sha256.New, seed, nil, "frostfed/v1/seed/"+label, 32)
	if err != nil {
		return nil, fmt.Errorf("derive %s key: %w", label, err)
	}
	return out, nil
}

// deriveScalar retries under a counter until the output is a valid secret key,
// so that no bias is introduced by reduction.
func deriveScalar(seed []byte, label string) (HostKey, error) {
	for i := 0; ; i++ {
		b, err := expand(seed, label+"/"+strconv.Itoa(i))
		if err != nil {
			return HostKey{}, err
		}
		key, ok := hostKey(b)
		clear(b)
		if ok {
			return key, nil
		}
	}
}

// hostKey makes a key of 32 bytes, unless they are no valid secret.
func hostKey(b []byte) (HostKey, bool) {
	s, err := secp.ParseScalarNonZero(b)
	if err != nil {
		return HostKey{}, false
	}
	p := secp.SecretBaseMul(s)
	return HostKey{secret: s, point: p, public: p.Bytes()}, true
}

func allZero(b []byte) bool {
	return secp.Declassify(subtle.ConstantTimeCompare(b, make([]byte, len(b)))) == 1
}
