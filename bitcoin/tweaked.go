package bitcoin

import (
	"fmt"
	"slices"

	"github.com/btcsuite/btcd/address/v2"
	"github.com/btcsuite/btcd/chainhash/v2"
)

// MaxDepth is the maximum number of steps in a path passed to [Root.Derive].
const MaxDepth = 8

// BIP 445's two tweak modes, as values for [TweakedKey.XOnly].
const (
	plainTweak = false // a BIP 32 step
	xOnlyTweak = true  // the Taproot tweak
)

// A Root is a threshold key and its chain code. Unlike a [Key], it isn't tied to a network and allows any unhardened
// path, since signing doesn't depend on either. Use Key for addresses and descriptors.
type Root struct{ node node }

// NewRoot returns the Root for a compressed public key, or an error if public isn't a point on the curve.
func NewRoot(public PublicKey, chainCode [32]byte) (Root, error) {
	p, err := parsePoint(public)
	if err != nil {
		return Root{}, fmt.Errorf("threshold key: %w", err)
	}
	return Root{node{p, chainCode}}, nil
}

// Fingerprint returns the first 4 bytes of the key's HASH160 (BIP 32), which PSBTs use to identify the root of a
// derivation.
func (r Root) Fingerprint() [4]byte {
	public := r.node.point.bytes()
	return [4]byte(address.Hash160(public[:]))
}

// Derive returns the key at an unhardened BIP 32 path, or the root itself if path is empty. Possible errors are
// [ErrPath] and [ErrIndex].
func (r Root) Derive(path []uint32) (TweakedKey, error) {
	if len(path) > MaxDepth {
		return TweakedKey{}, fmt.Errorf("%w: %d steps, maximum is %d", ErrPath, len(path), MaxDepth)
	}

	key := TweakedKey{point: r.node.point}
	parent := r.node
	for _, index := range path {
		if index >= hardened {
			return TweakedKey{}, fmt.Errorf("%w: threshold keys do not support hardened derivation", ErrPath)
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

	// Applying Tweaks and XOnly in order, as in BIP 445's ApplyTweak, turns the root into this key.
	Tweaks [][32]byte
	XOnly  []bool
}

// PublicKey returns the BIP 340 x-only key.
func (k TweakedKey) PublicKey() [32]byte { return k.point.x() }

// Script returns the scriptPubKey of a Taproot output with output key k.
func (k TweakedKey) Script() []byte { return p2tr(k.PublicKey()) }

// Taproot returns the output key for internal key k (BIP 341). merkleRoot is 32 bytes long, or empty for an output
// without scripts (BIP 86). Possible errors are [ErrFormat] and [ErrIndex].
func (k TweakedKey) Taproot(merkleRoot []byte) (TweakedKey, error) {
	if len(merkleRoot) != 0 && len(merkleRoot) != chainhash.HashSize {
		return TweakedKey{}, fmt.Errorf("%w: wrong Merkle root length (%d bytes)", ErrFormat, len(merkleRoot))
	}
	internal := k.PublicKey()
	tweak := *chainhash.TaggedHash(chainhash.TagTapTweak, internal[:], merkleRoot)
	output, err := k.point.even().addBase(tweak)
	if err != nil {
		return TweakedKey{}, err
	}
	return k.tweaked(output, tweak, xOnlyTweak), nil
}

// tweaked returns k with one more tweak appended. The result doesn't share memory with k.
func (k TweakedKey) tweaked(result point, tweak [32]byte, xOnly bool) TweakedKey {
	return TweakedKey{
		point:  result,
		Tweaks: append(slices.Clip(k.Tweaks), tweak),
		XOnly:  append(slices.Clip(k.XOnly), xOnly),
	}
}
