package bitcoin

import (
	"crypto/hmac"
	"crypto/sha512"
	"encoding/binary"
	"errors"
	"fmt"
	"sync"

	"github.com/btcsuite/btcd/address/v2"
	"github.com/btcsuite/btcd/btcutil/v2/hdkeychain"
	"github.com/btcsuite/btcd/chainhash/v2"
)

// A Branch is the first step of a [Path]. It identifies the purpose of an address.
type Branch uint32

// The branches of a federation's key. Bond and deposit outputs also have a script path, so [Key.Derive] provides only
// their internal keys.
const (
	Receive Branch = iota // /0/i, addresses given to payers
	Change                // /1/i, change of our own transactions
	Bond                  // /2/0
	Deposit               // /3/i
	Reserve               // /4/i, the fee reserve of the bonds
	Pool                  // /5/0, a mining pool's rewards and change
)

// Branches is the number of branches of a key.
const Branches = Pool + 1

const hardened = 1 << 31 // first hardened index of BIP 32

const evenYPrefix = 0x02 // first byte of a compressed point whose y coordinate is even

// Path is an unhardened derivation path of two steps.
type Path struct {
	Branch Branch
	Index  uint32 // < 2^31
}

// ErrPath means that a derivation path is not allowed: it is hardened, is too long, or has an unknown branch.
var ErrPath = errors.New("bad derivation path")

// ErrIndex means that BIP 32 defines no key for an index, which happens with a probability of about 2^-127. Use the
// next index instead.
var ErrIndex = errors.New("derivation index has no key")

func (p Path) String() string { return fmt.Sprintf("/%d/%d", p.Branch, p.Index) }

func (p Path) check() error {
	if p.Branch >= Branches || p.Index >= hardened {
		return fmt.Errorf("%w %v", ErrPath, p)
	}
	return nil
}

// A Key is a threshold public key from which the addresses of one network are derived (BIP 32, unhardened). It is
// immutable and safe for concurrent use.
type Key struct {
	network Network
	root    node
	// branches derive each branch at most once. That saves a third of Derive, and most callers use only one branch.
	branches [Branches]func() (step, error)
}

// A step is a child key, together with the tweak that derives it from its parent.
type step struct {
	node
	tweak [32]byte
}

// node is an extended public key: a point and its chain code.
type node struct {
	point point
	chain [32]byte
}

// ChainCode returns the BIP 32 chain code of a federation's key, which is the tagged hash of the federation's ID and
// the key. Two federations therefore have different addresses even if they hold the same key. This commitment takes no
// space on the chain.
func ChainCode(federation [32]byte, key [33]byte) [32]byte {
	return *chainhash.TaggedHash([]byte("frostfed/v1/chain code"), federation[:], key[:])
}

// NewKey returns the Key for the compressed threshold public key pub. It returns an error if the network is unknown or
// pub is not a point on the curve.
func NewKey(network Network, pub [33]byte, chainCode [32]byte) (Key, error) {
	if network == 0 {
		return Key{}, ErrNoNetwork
	}
	if !network.Valid() {
		return Key{}, fmt.Errorf("threshold key: %v is unknown", network)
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

// Network returns the network of the key's addresses.
func (k Key) Network() Network { return k.network }

// PublicKey returns the compressed threshold public key, without any tweak.
func (k Key) PublicKey() [33]byte { return k.root.point.bytes() }

// Xpub returns the BIP 32 serialization of the key. Its depth, parent fingerprint and child number are 0 (BIP 328).
func (k Key) Xpub() string {
	pub := k.PublicKey()
	version := k.network.Params().HDPublicKeyID
	return hdkeychain.NewExtendedKey(version[:], pub[:], k.root.chain[:], make([]byte, 4), 0, 0, false).String()
}

// Fingerprint returns the first 4 bytes of the key's HASH160, by which wallets identify the key (BIP 32).
func (k Key) Fingerprint() [4]byte {
	pub := k.PublicKey()
	return [4]byte(address.Hash160(pub[:]))
}

// Derived describes one Taproot output that is derived from a [Key].
type Derived struct {
	Path        Path
	InternalKey [32]byte // x-only
	OutputKey   [32]byte // x-only, after the Taproot tweak
	Script      []byte   // scriptPubKey: OP_1 <OutputKey>
	Address     string   // bech32m

	// Tweaks and XOnly are the tweak lists of BIP 445 that turn the threshold
	// key into OutputKey, in order of application.
	Tweaks [][32]byte
	XOnly  []bool
}

// Derive returns the key-path-only Taproot output at p. Errors are ErrPath and
// ErrIndex.
func (k Key) Derive(p Path) (Derived, error) {
	if err := p.check(); err != nil {
		return Derived{}, err
	}
	if k.branches[p.Branch] == nil {
		return Derived{}, fmt.Errorf("%w %v: the key is empty", ErrPath, p)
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
	// The internal key is tweaked even though there is no script tree. BIP 341 recommends this, because an untweaked
	// key could hide a script path.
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

// child implements CKDpub of BIP 32. It returns the child (I_L*G + K, I_R) and the tweak I_L.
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

// taproot implements taproot_tweak_pubkey of BIP 341. It returns the tweak t = TapTweak(P || root) and the output key Q
// = even(P) + t*G. Q is compressed, so its first byte holds the parity that a control block needs. root is empty for an
// output without scripts.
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
