package bitcoin

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/btcsuite/btcd/psbt/v2"
	"github.com/btcsuite/btcd/txscript/v2"
)

// searchedAddresses is the number of receiving addresses, and of change addresses, that are recognized without a
// derivation. All of them are derived for a PSBT with a Taproot input of another owner, so the number is small.
const searchedAddresses = 100

// An ownKey is a key of ours that an input may use.
type ownKey struct {
	TweakedKey
	path []uint32
}

// A keySet holds keys of ours by their x-only encoding.
type keySet map[string]ownKey

func (s keySet) add(key ownKey) {
	public := key.PublicKey()
	s[string(public[:])] = key
}

// A keyFinder finds the keys of a root that the inputs of one PSBT use. It derives each key itself, so a false field
// cannot make a key ours.
type keyFinder struct {
	root                 Root
	derivations, guesses int // computed so far

	// searched holds the internal keys of the searched addresses, and byScript holds them by the address's script. Both
	// are nil until they are needed.
	searched keySet
	byScript map[string]ownKey
}

// named returns the root and the keys of ours to which the derivations of an input lead.
func (f *keyFinder) named(in *psbt.PInput) ([]ownKey, error) {
	keys, fingerprint := []ownKey{{TweakedKey: TweakedKey{point: f.root.node.point}}}, f.root.Fingerprint()
	ours := binary.LittleEndian.Uint32(fingerprint[:])
	guess := func(origin uint32, path []uint32) {
		if origin != ours { // a wallet that has imported the xpub may have invented an origin for it
			path = path[max(0, len(path)-2):]
		}
		if f.guesses++; f.guesses > MaxPSBTSignatures {
			return
		}
		if key, err := f.root.Derive(path); err == nil {
			keys = append(keys, ownKey{key, path})
		}
	}
	for _, d := range in.TaprootBip32Derivation {
		if d.MasterKeyFingerprint != ours {
			guess(d.MasterKeyFingerprint, d.Bip32Path)
			continue
		}
		if f.derivations++; f.derivations > MaxPSBTSignatures {
			return nil, fmt.Errorf("more than %d derivations name this key", MaxPSBTSignatures)
		}
		key, err := f.root.Derive(d.Bip32Path)
		if err != nil {
			return nil, err
		}
		if derived := key.PublicKey(); !bytes.Equal(derived[:], d.XOnlyPubKey) {
			return nil, errors.New("a derivation from our key does not give the key that it names")
		}
		keys = append(keys, ownKey{key, d.Bip32Path})
	}
	for _, d := range in.Bip32Derivation {
		guess(d.MasterKeyFingerprint, d.Bip32Path)
	}
	return keys, nil
}

// search returns the keys of the searched addresses that occur in an input. script is that of the spent output.
func (f *keyFinder) search(in *psbt.PInput, script []byte) (keys []ownKey, err error) {
	if !txscript.IsPayToTaproot(script) {
		return nil, nil
	}
	if f.searched == nil {
		f.searched, f.byScript = make(keySet), make(map[string]ownKey)
		if err := errors.Join(f.deriveBranch(Receive), f.deriveBranch(Change)); err != nil {
			return nil, err
		}
	}
	if key, ok := f.byScript[string(script)]; ok {
		keys = append(keys, key)
	}
	if key, ok := f.searched[string(in.TaprootInternalKey)]; ok {
		keys = append(keys, key)
	}
	for _, leaf := range in.TaprootLeafScript {
		keys = append(keys, pushedKeys(leaf.Script, f.searched)...)
	}
	if f.derivations += len(keys); f.derivations > 2*MaxPSBTSignatures {
		return nil, fmt.Errorf("our keys occur more than %d times", 2*MaxPSBTSignatures)
	}
	return keys, nil
}

func (f *keyFinder) deriveBranch(b Branch) error {
	branch, err := f.root.node.child(uint32(b))
	if err != nil {
		return err
	}
	parent := TweakedKey{}.tweaked(branch.point, branch.tweak, false)
	for index := range uint32(searchedAddresses) {
		child, err := branch.child(index)
		if err != nil {
			return err
		}
		key := ownKey{parent.tweaked(child.point, child.tweak, false), []uint32{uint32(b), index}}
		output, err := key.Taproot(nil)
		if err != nil {
			return err
		}
		f.searched.add(key)
		f.byScript[string(output.Script())] = key
	}
	return nil
}

// outputKey returns the output key of script if one of the internal keys gives it with the Merkle root.
func outputKey(script []byte, internal []ownKey, merkleRoot []byte) (ownKey, bool) {
	if !txscript.IsPayToTaproot(script) {
		return ownKey{}, false
	}
	for _, key := range internal {
		if output, err := key.Taproot(merkleRoot); err == nil && bytes.Equal(output.Script(), script) {
			return ownKey{output, key.path}, true
		}
	}
	return ownKey{}, false
}
