package reshare

import (
	"bytes"
	"slices"

	"github.com/frostfed/frostfed/crypto/bip445"
	"github.com/frostfed/frostfed/crypto/chilldkg"
	"github.com/frostfed/frostfed/crypto/rfc9591"
)

// Suite is the kind of a key: [Bitcoin] or a ciphersuite of RFC 9591.
type Suite = rfc9591.Suite

// Bitcoin is the suite of keys that sign by BIP 445.
const Bitcoin Suite = 0

// A Key is the public part of a threshold key. Points have the encoding of their suite: 33 compressed bytes with the
// parity for Bitcoin, and [rfc9591.Suite.PublicKeySize] bytes otherwise. A secret share has 32 bytes in every suite.
type Key struct {
	// Public is the key exactly as signing uses it. For Bitcoin it includes the Taproot tweak of ChillDKG.
	Public []byte

	// PublicShares has one point for each member. Zeros encode the identity, which can only be the public share of a
	// faulty member.
	PublicShares [][]byte
}

// FromChillDKG returns the key of a Bitcoin key generation, and a copy of the secret share if out has one.
func FromChillDKG(out *chilldkg.Output) (key Key, share []byte) {
	key.Public = slices.Clone(out.ThreshPK[:])
	for _, public := range out.PubShares {
		key.PublicShares = append(key.PublicShares, public[:])
	}
	if out.SecShare != nil {
		share = slices.Clone(out.SecShare.Bytes())
	}
	return key, share
}

// FromRFC9591 returns the key of an RFC 9591 key generation, and a copy of the secret share if out has one.
func FromRFC9591(out *rfc9591.Output) (key Key, share []byte) {
	if out.Share != nil {
		share = out.Share.Bytes()
	}
	return Key{Public: out.Key.PublicKey(), PublicShares: out.PublicShares}.clone(), share
}

// BIP445 converts a Bitcoin key with threshold t to the argument of [bip445.NewGroup], which validates it. A secret
// share can be passed to [bip445.NewSigner] unchanged.
func (k Key) BIP445(t int) bip445.ThresholdInfo {
	info := bip445.ThresholdInfo{T: t, PubShares: k.clone().PublicShares}
	copy(info.ThreshPK[:], k.Public)
	for id, public := range info.PubShares {
		if isIdentity(public) {
			info.PubShares[id] = nil
		}
	}
	return info
}

// RFC9591 returns a key of an RFC 9591 suite with threshold t, ready for signing. A secret share goes to
// [rfc9591.Key.NewShare]. The errors are those of [rfc9591.NewKey].
func (k Key) RFC9591(suite Suite, t int) (*rfc9591.Key, error) {
	return rfc9591.NewKey(suite, t, k.Public, k.PublicShares)
}

func (k Key) clone() Key {
	c := Key{Public: slices.Clone(k.Public)}
	for _, public := range k.PublicShares {
		c.PublicShares = append(c.PublicShares, slices.Clone(public))
	}
	return c
}

func cloneKeys(keys []Key) []Key {
	clones := make([]Key, len(keys))
	for k, key := range keys {
		clones[k] = key.clone()
	}
	return clones
}

func isIdentity(encoded []byte) bool { return bytes.Equal(encoded, make([]byte, len(encoded))) }
