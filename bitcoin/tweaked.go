package bitcoin

import (
	"fmt"
	"slices"

	"github.com/btcsuite/btcd/address/v2"
	"github.com/btcsuite/btcd/chainhash/v2"
)

// MaxDepth is the largest number of steps in a path given to [Root.Derive].
const MaxDepth = 8

// The two modes of a tweak in BIP 445, as values of [TweakedKey.XOnly].
const (
	plainTweak = false // a step of BIP 32
	xOnlyTweak = true  // the Taproot tweak
)

// A Root is a threshold key with its chain code. Unlike a [Key], it belongs to no network and allows any unhardened
// path, because signatures depend on neither. Use Key for addresses and descriptors.
type Root struct{ node node }

// NewRoot returns the root for a compressed public key. It returns an error if public is not a point of the curve.
func NewRoot(public [33]byte, chainCode [32]byte) (Root, error) {
	p, err := parsePoint(public)
	if err != nil {
		return Root{}, fmt.Errorf("threshold key: %w", err)
	}
	return Root{node{p, chainCode}}, nil
}

// Fingerprint returns the first 4 bytes of the key's HASH160, by which a PSBT identifies the root of a derivation (BIP
// 32).
func (r Root) Fingerprint() [4]byte {
	public := r.node.point.bytes()
	return [4]byte(address.Hash160(public[:]))
}

// Derive returns the key at an unhardened BIP 32 path. The empty path gives the root itself. Errors are ErrPath and
// ErrIndex.
func (r Root) Derive(path []uint32) (TweakedKey, error) {
	if len(path) > MaxDepth {
		return TweakedKey{}, fmt.Errorf("%w: %d steps, at most %d are allowed", ErrPath, len(path), MaxDepth)
	}

	key := TweakedKey{point: r.node.point}
	parent := r.node
	for _, index := range path {
		if index >= hardened {
			return TweakedKey{}, fmt.Errorf("%w: a threshold key has no hardened children", ErrPath)
		}
		child, err := parent.child(index)
		if err != nil {
			return TweakedKey{}, err
		}
		key = key.tweaked(child.point, child.tweak, plainTweak)
		parent = child.node
	}
	return key, nil
}

// A TweakedKey is a key that the holders of a [Root] can sign for.
type TweakedKey struct {
	point point

	// Tweaks and XOnly turn the root into this key when they are applied in order, as in ApplyTweak of BIP 445.
	Tweaks [][32]byte
	XOnly  []bool
}

// PublicKey returns the x-only key of BIP 340.
func (k TweakedKey) PublicKey() [32]byte { return k.point.x() }

// Script returns the scriptPubKey of the Taproot output that has k as its output key.
func (k TweakedKey) Script() []byte { return p2tr(k.PublicKey()) }

// Taproot returns the output key that has k as its internal key (BIP 341). merkleRoot has 32 bytes, or is empty for an
// output without scripts (BIP 86). Errors are ErrFormat and ErrIndex.
func (k TweakedKey) Taproot(merkleRoot []byte) (TweakedKey, error) {
	if len(merkleRoot) != 0 && len(merkleRoot) != chainhash.HashSize {
		return TweakedKey{}, fmt.Errorf("%w: a Merkle root of %d bytes", ErrFormat, len(merkleRoot))
	}
	internal := k.PublicKey()
	tweak := *chainhash.TaggedHash(chainhash.TagTapTweak, internal[:], merkleRoot)
	output, err := k.point.even().addBase(tweak)
	if err != nil {
		return TweakedKey{}, err
	}
	return k.tweaked(output, tweak, xOnlyTweak), nil
}

// tweaked returns the key that is one tweak further from the root. It shares no memory with k.
func (k TweakedKey) tweaked(result point, tweak [32]byte, xOnly bool) TweakedKey {
	return TweakedKey{
		point:  result,
		Tweaks: append(slices.Clip(k.Tweaks), tweak),
		XOnly:  append(slices.Clip(k.XOnly), xOnly),
	}
}
