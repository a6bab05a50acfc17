package epoch

import (
	"encoding/hex"
	"fmt"

	"github.com/btcsuite/btcd/chainhash/v2"
	"github.com/btcsuite/btcd/txscript/v2"

	"github.com/frostfed/frostfed/bitcoin"
)

const (
	maxDelay = 65_535 // largest relative lock in blocks (BIP 68)
	// recoveryFactor is how many delays must pass before the recovery key may take
	// the pot: long after every member could have left.
	recoveryFactor = 3

	// refundDelay keeps a refund from being spent before a block holds it. Else a member that
	// leaves could spend it at once by a large child with a low fee, and a transition with a
	// higher fee would have to pay for that child too (BIP 125, rule 3).
	refundDelay = 1
)

// nobody is the point of BIP 341 whose secret key nobody knows: with it as internal key an output
// can be spent by script only.
var nobody = [32]byte{
	0x50, 0x92, 0x9b, 0x74, 0xc1, 0xa0, 0x49, 0x54, 0xb7, 0x8b, 0x4b, 0x60, 0x35, 0xe9, 0x7a, 0x5e,
	0x07, 0x8a, 0x5a, 0x0f, 0x28, 0xec, 0x96, 0xd5, 0x47, 0xbf, 0xee, 0x9a, 0xce, 0x80, 0x3a, 0xc0}

// Paths of an epoch's outputs below its key. Receive and change addresses are
// /0/i and /1/i, as ever; /1/0 is where the transition puts swept coins.
var (
	BondPath    = bitcoin.Path{Branch: bitcoin.Bond}
	DepositPath = bitcoin.Path{Branch: bitcoin.Deposit}
	ThreadPath  = bitcoin.Path{Branch: bitcoin.Reserve}
	SweepPath   = bitcoin.Path{Branch: bitcoin.Change}
)

// Epoch is a checked descriptor with the key that commits to it. Treat it as
// read-only.
type Epoch struct {
	Descriptor
	hash               [32]byte
	key                bitcoin.Key
	bond, deposit, pot bitcoin.Derived // without leaf; derived once, for all members
}

// New checks d and derives its key. Errors are ErrDescriptor.
func New(d Descriptor) (*Epoch, error) {
	if err := d.Check(); err != nil {
		return nil, err
	}
	e := &Epoch{Descriptor: d, hash: d.Hash()}
	var err error
	if e.key, err = bitcoin.NewKey(d.Network, d.Key, ChainCode(d.Key, e.hash)); err != nil {
		return nil, bad("%v", err)
	}
	for _, out := range []struct {
		path bitcoin.Path
		to   *bitcoin.Derived
	}{{BondPath, &e.bond}, {DepositPath, &e.deposit}, {ThreadPath, &e.pot}} {
		if *out.to, err = e.key.Derive(out.path); err != nil {
			return nil, bad("%v", err)
		}
	}
	return e, nil
}

// ChainCode is the commitment: every address below a key with this chain code
// commits to the descriptor with that hash. It costs nothing on chain, and all
// tweaks stay those of BIP 32 and BIP 341.
func ChainCode(key [33]byte, descriptor [32]byte) [32]byte {
	return *chainhash.TaggedHash(tagChainCode, key[:], descriptor[:])
}

// Hash is the hash of the descriptor.
func (e *Epoch) Hash() [32]byte { return e.hash }

// Root is the epoch's key, of which all its addresses are children.
func (e *Epoch) Root() bitcoin.Key { return e.key }

// Output is a Taproot output of an epoch: the threshold key spends it at any time,
// and the holder of one other key when it is Delay blocks old.
type Output struct {
	bitcoin.Derived        // Tweaks commit to Leaf
	Leaf            []byte // <Owner> CHECKSIGVERIFY <Delay> CHECKSEQUENCEVERIFY; nil: key only
	Control         []byte // control block of Leaf
	Owner           [32]byte
	Delay           uint16

	root *bitcoin.Key // of which the internal key is a child; nil: of none
}

// Descriptor returns the output for wallets: tr(xpub/a/i,and_v(v:pk(Owner),older(Delay)))
// with checksum (BIP 380, 386). A wallet that has the secret of Owner puts it in
// the place of the public key and can spend by script.
func (o *Output) Descriptor() string {
	text := hex.EncodeToString(o.InternalKey[:])
	if o.root != nil {
		text = fmt.Sprintf("%s%v", o.root.Xpub(), o.Path)
	}
	if o.Leaf != nil {
		text += fmt.Sprintf(",and_v(v:pk(%x),older(%d))", o.Owner, o.Delay)
	}
	text, err := bitcoin.WithChecksum("tr(" + text + ")")
	if err != nil {
		panic("epoch: " + err.Error()) // it has no other characters
	}
	return text
}

// Bond is the output that locks the value of member i.
func (e *Epoch) Bond(i int) Output {
	return e.output(e.bond, e.Members[i].Bond, e.Terms.Delay)
}

// Deposit is where the applicant with that bond key pays to be admitted by this
// epoch, in the founding by itself. The same key takes it back later. Whether it is a key, its card says.
func (e *Epoch) Deposit(bond [32]byte) Output {
	return e.output(e.deposit, bond, e.Terms.DepositDelay)
}

// Refund is where a transition pays back the member with that bond key when it is gone. Nobody else
// can spend it, and the member not before a block holds the transition.
func Refund(network bitcoin.Network, bond [32]byte) Output {
	return locked(network, bitcoin.Derived{InternalKey: nobody, Tweaks: make([][32]byte, 1), XOnly: make([]bool, 1)}, bond, refundDelay)
}

// Thread is the first output of the epoch's transition: it links the epochs and
// holds the pot that pays for the next one.
func (e *Epoch) Thread() Output {
	if e.Terms.Recovery != ([32]byte{}) {
		return e.output(e.pot, e.Terms.Recovery, e.Terms.Delay*recoveryFactor)
	}
	return Output{Derived: e.pot, root: &e.key}
}

func (e *Epoch) output(internal bitcoin.Derived, owner [32]byte, delay uint16) Output {
	o := locked(e.Network, internal, owner, delay)
	o.root = &e.key
	return o
}

// locked adds the owner's script to an internal key: that of miniscript and_v(v:pk(owner),older(delay)).
func locked(network bitcoin.Network, internal bitcoin.Derived, owner [32]byte, delay uint16) Output {
	leaf, err := txscript.NewScriptBuilder().
		AddData(owner[:]).AddOp(txscript.OP_CHECKSIGVERIFY).
		AddInt64(int64(delay)).AddOp(txscript.OP_CHECKSEQUENCEVERIFY).
		Script()
	if err != nil {
		panic("epoch: " + err.Error()) // it is always as short
	}
	d, control, err := internal.WithLeaf(network, leaf)
	if err != nil {
		panic("epoch: " + err.Error()) // the hash of the script is no tweak, with a chance of 2^-128
	}
	return Output{Derived: d, Leaf: leaf, Control: control, Owner: owner, Delay: delay}
}

// Ripe reports whether a deposit confirmed at height counts when the best block is
// tip: deep enough, and too young for its owner to take it back while a transition
// waits to be confirmed.
func (t *Terms) Ripe(confirmed, tip bitcoin.Height) bool {
	if confirmed > tip {
		return false
	}
	age := tip - confirmed + 1
	return age >= bitcoin.Height(t.Depth) && age < bitcoin.Height(t.DepositDelay)/2
}
