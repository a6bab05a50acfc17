package bond

import (
	"fmt"

	"github.com/btcsuite/btcd/txscript/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/crypto/memberkey"
	"github.com/frostfed/frostfed/internal/base/codec"
)

const tagChainCode = "frostfed/v1/bond/chain code"

// The derivation paths from a treasury key to the internal keys of this package's outputs.
var (
	BondPath     = bitcoin.Path{Branch: bitcoin.Bond}
	DepositPath  = bitcoin.Path{Branch: bitcoin.Deposit}
	DonationPath = bitcoin.Path{Branch: bitcoin.Reserve}
	StatePath    = bitcoin.Path{Branch: bitcoin.Reserve, Index: 1}
)

// A Lock holds the spending conditions of a Taproot output.
type Lock struct {
	Network bitcoin.Network

	// Key is the treasury key that can spend the output at any time. The internal key of the output is derived from
	// Key, ChainCode and Path.
	Key       [33]byte
	ChainCode [32]byte
	Path      bitcoin.Path

	// Owner is the x-only bond key that can spend the output once it is Delay blocks old. Both fields are zero for a
	// state output and a donation.
	Owner [32]byte
	Delay uint16
}

// DepositLock returns the lock to which the owner of a bond key pays a deposit under a treasury key.
func (f *Federation) DepositLock(key [33]byte, owner [32]byte) Lock {
	return Lock{
		Network:   f.Network,
		Key:       key,
		ChainCode: bitcoin.ChainCode(f.ID, key),
		Path:      DepositPath,
		Owner:     owner,
		Delay:     f.Terms.DepositDelay,
	}
}

// DonationLock returns the lock of the outputs through which anybody can add to the fee reserve.
func (f *Federation) DonationLock(key [33]byte) Lock {
	return Lock{Network: f.Network, Key: key, ChainCode: bitcoin.ChainCode(f.ID, key), Path: DonationPath}
}

// stateLock returns the lock of a descriptor's state output.
func (f *Federation) stateLock(d *Descriptor) Lock {
	hash := d.Hash()
	chainCode := memberkey.Hash(tagChainCode, d.Key[:], hash[:])
	return Lock{Network: f.Network, Key: d.Key, ChainCode: chainCode, Path: StatePath}
}

// bondLock returns the lock of an owner's bond or refund. state is the lock of the same transition's state output.
func (f *Federation) bondLock(state Lock, owner [32]byte) Lock {
	return Lock{
		Network:   f.Network,
		Key:       state.Key,
		ChainCode: state.ChainCode,
		Path:      BondPath,
		Owner:     owner,
		Delay:     f.Terms.Delay,
	}
}

func (l *Lock) layout(c *codec.Codec) {
	codec.Int(c, 1, &l.Network)
	c.Fixed(l.Key[:], l.ChainCode[:], l.Owner[:])
	codec.Int(c, 1, &l.Path.Branch)
	codec.Int(c, 4, &l.Path.Index)
	codec.Int(c, 2, &l.Delay)
	c.Check(l.Network.Valid())
}

// An Output holds the script of a [Lock], and the public data that the federation or the owner needs to spend it.
type Output struct {
	Lock Lock

	// Derived has the scriptPubKey, the address, and the tweaks with which the treasury key signs.
	bitcoin.Derived

	// Leaf is the owner's script and Control is its control block. Both are nil if the lock has no owner.
	Leaf, Control []byte

	root *bitcoin.Key
}

// Output derives the script. It returns an error if the network is unknown or a key is not on the curve.
func (l Lock) Output() (Output, error) { return make(deriver).output(l) }

// Derive is [Lock.Output] for many locks. It is faster, because the bonds of a transition share their internal key.
func Derive(locks []Lock) ([]Output, error) {
	outputs := make([]Output, len(locks))
	cache := make(deriver)
	for i, l := range locks {
		output, err := cache.output(l)
		if err != nil {
			return nil, err
		}
		outputs[i] = output
	}
	return outputs, nil
}

// Descriptor returns the output descriptor with its checksum (BIP 380 and 386), which a wallet can import. A wallet
// that replaces the owner's public key by the secret key can spend the output after its delay.
func (o Output) Descriptor() string {
	text := o.root.Xpub() + o.Path.String()
	if o.Leaf != nil {
		text += fmt.Sprintf(",and_v(v:pk(%x),older(%d))", o.Lock.Owner, o.Lock.Delay)
	}
	text, _ = bitcoin.WithChecksum("tr(" + text + ")") // it fails only for characters that this text cannot have
	return text
}

// OwnerLeaf returns the script and_v(v:pk(owner),older(delay)). It returns an error if the delay is 0, or if the x-only
// key is not on the curve.
func OwnerLeaf(owner [32]byte, delay uint16) ([]byte, error) {
	if delay == 0 || !isXOnly(owner) {
		return nil, fmt.Errorf("%x cannot own an output with a delay of %d blocks", owner, delay)
	}
	return txscript.NewScriptBuilder().
		AddData(owner[:]).AddOp(txscript.OP_CHECKSIGVERIFY).
		AddInt64(int64(delay)).AddOp(txscript.OP_CHECKSEQUENCEVERIFY).
		Script()
}

// A deriver derives outputs and caches them. All bonds of a transition share one internal key, so it also caches each
// internal key, under the same lock without an owner.
type deriver map[Lock]Output

func (d deriver) output(l Lock) (Output, error) {
	if o, ok := d[l]; ok {
		return o, nil
	}

	o, err := d.internal(Lock{Network: l.Network, Key: l.Key, ChainCode: l.ChainCode, Path: l.Path})
	if err != nil || l.Delay == 0 {
		return o, err
	}

	o.Lock = l
	o.Leaf, err = OwnerLeaf(l.Owner, l.Delay)
	if err != nil {
		return Output{}, err
	}
	o.Derived, o.Control, err = o.WithLeaf(l.Network, o.Leaf)
	if err != nil {
		return Output{}, err
	}
	d[l] = o
	return o, nil
}

// internal returns the key-path-only output of a lock that has no owner.
func (d deriver) internal(l Lock) (Output, error) {
	if o, ok := d[l]; ok {
		return o, nil
	}

	root, err := bitcoin.NewKey(l.Network, l.Key, l.ChainCode)
	if err != nil {
		return Output{}, err
	}
	derived, err := root.Derive(l.Path)
	if err != nil {
		return Output{}, err
	}
	d[l] = Output{Lock: l, Derived: derived, root: &root}
	return d[l], nil
}

// isXOnly reports whether key is the x coordinate of a point on the curve.
func isXOnly(key [32]byte) bool {
	const evenYPrefix = 0x02
	return memberkey.ValidPublic(append([]byte{evenYPrefix}, key[:]...))
}
