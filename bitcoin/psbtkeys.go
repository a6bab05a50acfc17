package bitcoin

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/btcsuite/btcd/address/v2"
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

// A keySet holds keys of ours by their x-only encoding, and by its HASH160, which pkh() pushes.
type keySet map[string]ownKey

func (s keySet) add(key ownKey) {
	public := key.PublicKey()
	s[string(public[:])] = key
	s[string(address.Hash160(public[:]))] = key
}

// A keyFinder finds the keys of a root that the inputs of one PSBT use. Wallets may omit or misstate BIP 32
// derivations, so there are two ways: following the derivations that an input has, and trying the root's first
// addresses. Each key is derived from the root, so a false field cannot make a key ours.
type keyFinder struct {
	root Root

	// These counters bound the curve arithmetic that an untrusted PSBT can cause.
	derivations int // derivations with our fingerprint, and keys of the first addresses; too many are an error
	guesses     int // all other derivations; those beyond the limit are ignored
	retries     int // shorter suffixes of paths; those beyond the limit are ignored

	// searched holds the internal keys of the searched addresses, and byScript holds them by the scripts of tr() and
	// rawtr(). Both are nil until they are needed.
	searched keySet
	byScript map[string]ownKey
}

// fromDerivations returns the root and the keys of ours to which the derivations of an input lead.
func (f *keyFinder) fromDerivations(in *psbt.PInput) ([]ownKey, error) {
	keys := []ownKey{{TweakedKey: TweakedKey{point: f.root.node.point}}}
	fingerprint := f.root.Fingerprint()
	ours := binary.LittleEndian.Uint32(fingerprint[:])

	// guess follows a derivation that may belong to another owner, so a mismatch is not an error.
	guess := func(path []uint32, public []byte) {
		f.guesses++
		if f.guesses <= MaxPSBTSignatures {
			tried, _ := f.follow(path, public)
			keys = append(keys, tried...)
		}
	}

	for _, d := range in.TaprootBip32Derivation {
		if d.MasterKeyFingerprint != ours {
			guess(d.Bip32Path, d.XOnlyPubKey)
			continue
		}

		f.derivations++
		if f.derivations > MaxPSBTSignatures {
			return nil, fmt.Errorf("more than %d derivations name this key", MaxPSBTSignatures)
		}
		tried, ok := f.follow(d.Bip32Path, d.XOnlyPubKey)
		if !ok {
			return nil, errors.New("a derivation from our key does not give the key that it names")
		}
		keys = append(keys, tried...)
	}

	for _, d := range in.Bip32Derivation {
		guess(d.Bip32Path, d.PubKey)
	}
	return keys, nil
}

// follow derives the unhardened suffixes of a path, longest first, because a wallet may have put an invented origin
// before the root. If one gives public, which is x-only or compressed, it returns that key and true. Otherwise it
// returns all keys that it has tried, except the root.
func (f *keyFinder) follow(path []uint32, public []byte) (tried []ownKey, ok bool) {
	start := len(path)
	for start > max(0, len(path)-MaxDepth) && path[start-1] < hardened {
		start--
	}

	for ; start <= len(path); start++ {
		// The caller has counted the first suffix, and the empty suffix is the root, which needs no derivation.
		if len(tried) > 0 && start < len(path) {
			f.retries++
			if f.retries > MaxPSBTSignatures {
				continue
			}
		}

		derived, err := f.root.Derive(path[start:])
		if err != nil {
			break
		}
		key := ownKey{derived, path[start:]}
		if x := key.PublicKey(); bytes.HasSuffix(public, x[:]) {
			return []ownKey{key}, true
		}
		if len(key.path) > 0 {
			tried = append(tried, key)
		}
	}
	return tried, false
}

// fromFirstAddresses returns the keys of the searched addresses that occur in an input. script is that of the spent
// output.
func (f *keyFinder) fromFirstAddresses(in *psbt.PInput, script []byte) ([]ownKey, error) {
	if !txscript.IsPayToTaproot(script) {
		return nil, nil
	}
	if f.searched == nil {
		f.searched = make(keySet)
		f.byScript = make(map[string]ownKey)
		if err := errors.Join(f.deriveBranch(Receive), f.deriveBranch(Change)); err != nil {
			return nil, err
		}
	}

	var keys []ownKey
	if key, ok := f.byScript[string(script)]; ok {
		keys = append(keys, key)
	}
	if key, ok := f.searched[string(in.TaprootInternalKey)]; ok {
		keys = append(keys, key)
	}
	for _, leaf := range in.TaprootLeafScript {
		keys = append(keys, pushedKeys(leaf.Script, f.searched)...)
	}

	f.derivations += len(keys)
	if f.derivations > 2*MaxPSBTSignatures {
		return nil, fmt.Errorf("our keys occur more than %d times", 2*MaxPSBTSignatures)
	}
	return keys, nil
}

// deriveBranch adds the first searchedAddresses keys of a branch to f.searched and f.byScript.
func (f *keyFinder) deriveBranch(b Branch) error {
	branch, err := f.root.node.child(uint32(b))
	if err != nil {
		return err
	}
	parent := TweakedKey{}.tweaked(branch.point, branch.tweak, plainTweak)

	for index := range uint32(searchedAddresses) {
		child, err := branch.child(index)
		if err != nil {
			return err
		}
		key := ownKey{parent.tweaked(child.point, child.tweak, plainTweak), []uint32{uint32(b), index}}
		output, err := key.Taproot(nil)
		if err != nil {
			return err
		}

		f.searched.add(key)
		f.byScript[string(output.Script())] = key
		f.byScript[string(key.Script())] = key
	}
	return nil
}

// outputKey returns the output key of script if one of the internal keys gives it with the Merkle root, or without
// a tweak, as in rawtr().
func outputKey(script []byte, internal []ownKey, merkleRoot []byte) (ownKey, bool) {
	if !txscript.IsPayToTaproot(script) {
		return ownKey{}, false
	}
	for _, key := range internal {
		if bytes.Equal(key.Script(), script) {
			return key, true
		}
		if output, err := key.Taproot(merkleRoot); err == nil && bytes.Equal(output.Script(), script) {
			return ownKey{output, key.path}, true
		}
	}
	return ownKey{}, false
}
