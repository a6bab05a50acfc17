package bitcoin

import (
	"crypto/hmac"
	"crypto/sha512"
	"encoding/binary"
	"errors"
	"fmt"
	"sync"

	"github.com/btcsuite/btcd/btcutil/v2/hdkeychain"
	"github.com/btcsuite/btcd/chainhash/v2"
)

// A Branch is the first step of a [Path]. It identifies the purpose of an address.
type Branch uint32

// Branches of a federation's key. Bond and deposit outputs also have a script path, so [Key.Derive] only provides their
// internal keys.
const (
	Receive Branch = iota // /0/i, addresses given to payers
	Change                // /1/i, change from our own transactions
	Bond                  // /2/0
	Deposit               // /3/i
	Reserve               // /4/i, the fee reserve for bonds
	Pool                  // /5/0, a mining pool's rewards and change
)

// Branches is the number of branches in a key.
const Branches = Pool + 1

const hardened = 1 << 31 // first hardened BIP 32 index

const evenYPrefix = 0x02 // first byte of a compressed point with even y

// A Path is a two-step unhardened derivation path.
type Path struct {
	Branch Branch
	Index  uint32 // < 2^31
}

// ErrPath means a derivation path is hardened, too long or on an unknown branch.
var ErrPath = errors.New("invalid derivation path")

// ErrIndex means BIP 32 doesn't define a key for an index, which happens with probability about 2^-127. Use the next
// index instead.
var ErrIndex = errors.New("derivation index has no key")

func (p Path) String() string { return fmt.Sprintf("/%d/%d", p.Branch, p.Index) }

func (p Path) check() error {
	if p.Branch >= Branches || p.Index >= hardened {
		return fmt.Errorf("%w %v", ErrPath, p)
	}
	return nil
}

// A PublicKey is a compressed secp256k1 public key.
type PublicKey [33]byte

// A Key is a threshold public key that derives addresses for one network using unhardened BIP 32 derivation. It's
// immutable and safe for concurrent use.
type Key struct {
	network Network
	root    node
	// branches are derived lazily and cached. Caching saves a third of Derive's work, and most callers only use one.
	branches [Branches]func() (step, error)
}

// A step is a child key and the tweak that derives it from its parent.
type step struct {
	node
	tweak [32]byte
}

// node is an extended public key: a point and its chain code.
type node struct {
	point point
	chain [32]byte
}

// ChainCode returns the BIP 32 chain code for a federation's key: the tagged hash of the federation ID and the key.
// This gives two federations different addresses even if they hold the same key, without using any space on chain.
func ChainCode(federation [32]byte, key PublicKey) [32]byte {
	return *chainhash.TaggedHash([]byte("frostfed/v1/chain code"), federation[:], key[:])
}

// NewKey returns the Key for a threshold public key, or an error if the network is unknown or pub isn't on the curve.
func NewKey(network Network, pub PublicKey, chainCode [32]byte) (Key, error) {
	if network == 0 {
		return Key{}, ErrNoNetwork
	}
	if !network.Valid() {
		return Key{}, fmt.Errorf("threshold key: unknown %v", network)
	}
	root, err := parsePoint(pub)
	if err != nil {
		return Key{}, fmt.Errorf("threshold key: %w", err)
	}

	k := Key{network: network, root: node{root, chainCode}}
	for i := range k.branches {
		k.branches[i] = sync.OnceValues(func() (step, error) { return k.root.child(uint32(i)) })
	}
	return k, nil
}

// PublicKey returns the untweaked threshold public key.
func (k Key) PublicKey() PublicKey { return k.root.point.bytes() }

// Xpub returns the BIP 32 serialization of the key. Its depth, parent fingerprint and child number are 0 (BIP 328).
func (k Key) Xpub() string {
	pub := k.PublicKey()
	version := k.network.Params().HDPublicKeyID
	return hdkeychain.NewExtendedKey(version[:], pub[:], k.root.chain[:], make([]byte, 4), 0, 0, false).String()
}

// Fingerprint returns the first 4 bytes of the key's HASH160, which wallets use to identify it (BIP 32).
func (k Key) Fingerprint() [4]byte {
	return Root{k.root}.Fingerprint()
}

// Derived describes a Taproot output derived from a [Key].
type Derived struct {
	Path        Path
	InternalKey [32]byte // x-only
	OutputKey   [32]byte // x-only, after the Taproot tweak
	Script      []byte   // scriptPubKey: OP_1 <OutputKey>
	Address     string   // bech32m

	// Tweaks and XOnly are the BIP 445 tweak lists that turn the threshold key into OutputKey, in the order they're
	// applied.
	Tweaks [][32]byte
	XOnly  []bool
}

// Derive returns the key-path-only Taproot output at p. Possible errors are [ErrPath] and [ErrIndex].
func (k Key) Derive(p Path) (Derived, error) {
	if err := p.check(); err != nil {
		return Derived{}, err
	}
	if k.branches[p.Branch] == nil {
		return Derived{}, fmt.Errorf("%w %v: key is empty", ErrPath, p)
	}

	branch, err := k.branches[p.Branch]()
	if err != nil {
		return Derived{}, err
	}
	leaf, err := branch.child(p.Index)
	if err != nil {
		return Derived{}, err
	}

	d := Derived{Path: p, InternalKey: leaf.point.x()}
	// Tweak the internal key even though there's no script tree. BIP 341 recommends this because an untweaked key could
	// hide a script path.
	tapTweak := *chainhash.TaggedHash(chainhash.TagTapTweak, d.InternalKey[:])
	out, err := leaf.point.even().addBase(tapTweak)
	if err != nil {
		return Derived{}, err
	}

	d.OutputKey = out.x()
	d.Script = p2tr(d.OutputKey)
	d.Tweaks = [][32]byte{branch.tweak, leaf.tweak, tapTweak}
	d.XOnly = []bool{plainTweak, plainTweak, xOnlyTweak}
	d.Address, err = EncodeAddress(k.network, d.Script)
	if err != nil {
		return Derived{}, err
	}
	return d, nil
}

// child implements BIP 32's CKDpub. It returns the child (I_L*G + K, I_R) and the tweak I_L.
func (n node) child(index uint32) (step, error) {
	mac := hmac.New(sha512.New, n.chain[:])
	parent := n.point.bytes()
	mac.Write(parent[:])
	mac.Write(binary.BigEndian.AppendUint32(nil, index))
	i := mac.Sum(nil)

	tweak := [32]byte(i[:32])
	child, err := n.point.addBase(tweak)
	return step{node: node{point: child, chain: [32]byte(i[32:])}, tweak: tweak}, err
}

// taproot implements BIP 341's taproot_tweak_pubkey. It returns the output key Q = even(P) + t*G and the tweak t =
// TapTweak(P || root). Q is compressed, so its first byte has the parity needed for a control block. root is empty for
// an output without scripts.
func taproot(internal [32]byte, root []byte) (out [33]byte, tweak [32]byte, err error) {
	tweak = *chainhash.TaggedHash(chainhash.TagTapTweak, internal[:], root)
	even, err := parsePoint([33]byte(append([]byte{evenYPrefix}, internal[:]...)))
	if err != nil {
		return [33]byte{}, tweak, err
	}
	q, err := even.addBase(tweak)
	if err != nil {
		return [33]byte{}, tweak, err
	}
	return q.bytes(), tweak, nil
}
