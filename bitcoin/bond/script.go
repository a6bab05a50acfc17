package bond

import (
	"fmt"

	"github.com/btcsuite/btcd/txscript/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/crypto/memberkey"
	"github.com/frostfed/frostfed/internal/base/codec"
)

const tagChainCode = "frostfed/v1/bond/chain code"

// Derivation paths from a treasury key to the internal keys of this package's outputs.
var (
	BondPath     = bitcoin.Path{Branch: bitcoin.Bond}
	DepositPath  = bitcoin.Path{Branch: bitcoin.Deposit}
	DonationPath = bitcoin.Path{Branch: bitcoin.Reserve}
	StatePath    = bitcoin.Path{Branch: bitcoin.Reserve, Index: 1}
)

// A Lock describes the spending conditions of a Taproot output.
type Lock struct {
	Network bitcoin.Network

	// Key is the treasury key, which can spend the output at any time. The output's internal key is derived from Key,
	// ChainCode and Path.
	Key       bitcoin.PublicKey
	ChainCode [32]byte
	Path      bitcoin.Path

	// Owner is the x-only bond key that can spend the output once it's Delay blocks old. Both fields are zero for state
	// outputs and donations.
	Owner [32]byte
	Delay uint16
}

// DepositLock returns the lock for a deposit, given the treasury key and the owner's bond key.
func (f *Federation) DepositLock(key bitcoin.PublicKey, owner [32]byte) Lock {
	return Lock{
		Network:   f.Network,
		Key:       key,
		ChainCode: bitcoin.ChainCode(f.ID, key),
		Path:      DepositPath,
		Owner:     owner,
		Delay:     f.Terms.DepositDelay,
	}
}

// DonationLock returns the lock that anyone can pay to top up the fee reserve.
func (f *Federation) DonationLock(key bitcoin.PublicKey) Lock {
	return Lock{Network: f.Network, Key: key, ChainCode: bitcoin.ChainCode(f.ID, key), Path: DonationPath}
}

// stateLock returns the lock for a descriptor's state output.
func (f *Federation) stateLock(d *Descriptor) Lock {
	hash := d.Hash()
	chainCode := memberkey.Hash(tagChainCode, d.Key[:], hash[:])
	return Lock{Network: f.Network, Key: d.Key, ChainCode: chainCode, Path: StatePath}
}

// bondLock returns the lock for an owner's bond or refund. state is the lock for the same transaction's state output.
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

// An Output contains a [Lock]'s script and the public data that the federation or owner needs to spend it.
type Output struct {
	Lock Lock

	// Derived contains the scriptPubKey, the address and the tweaks for signing with the treasury key.
	bitcoin.Derived

	// Leaf is the owner's script and Control is its control block. Both are nil if the lock has no owner.
	Leaf, Control []byte

	root *bitcoin.Key
}

// Output derives the script. It returns an error if the network is unknown or a key is not on the curve.
func (l Lock) Output() (Output, error) { return make(deriver).output(l) }

// Derive is like [Lock.Output], but faster for many locks, since a transaction's bonds share an internal key.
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

// Descriptor returns a checksummed output descriptor (BIP 380 and 386) that a wallet can import. With the owner's
// public key replaced by the secret key, the wallet can spend the output once its delay has passed.
func (o Output) Descriptor() string {
	text := o.root.Xpub() + o.Path.String()
	if o.Leaf != nil {
		text += fmt.Sprintf(",and_v(v:pk(%x),older(%d))", o.Lock.Owner, o.Lock.Delay)
	}
	text, _ = bitcoin.WithChecksum("tr(" + text + ")") // only fails on characters that can't appear here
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

// A deriver derives and caches outputs. All the bonds in a bond transaction share an internal key, so that's cached
// too, under the same lock with the owner removed.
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

// internal returns the key-path-only output for a lock without an owner.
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
