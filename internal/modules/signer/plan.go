package signer

import (
	"bytes"
	"errors"
	"fmt"
	"slices"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/crypto/bip445"
	"github.com/frostfed/frostfed/crypto/rfc9591"
	"github.com/frostfed/frostfed/internal/base/codec"
	"github.com/frostfed/frostfed/internal/base/xslices"
	"github.com/frostfed/frostfed/internal/modules/keys"
	"github.com/frostfed/frostfed/protocols/module"
)

const tagDigest = "frostfed/v1/signer/digest"

var errProtectedTweak = errors.New(
	"a key with double-sign protection cannot use a Merkle root, or a path or tweak with a raw hash")

// checkNetwork rejects payloads that involve addresses if the charter doesn't specify a Bitcoin network
// (spec signer-12).
func (r *Reactor) checkNetwork(p Payload) error {
	if r.cfg.NoNetwork && (p.Kind == PSBT || p.Kind == BIP322) {
		return bitcoin.ErrNoNetwork
	}
	return nil
}

// A plan lists the signatures needed for a payload. Each member computes it using only the payload and the key (spec
// signer-12).
type plan struct {
	key   keys.Key
	kind  Kind
	items []module.SigningItem

	digest   module.Hash // see digestOf
	features []string    // those that the payload itself uses; see Features

	signingKey []byte         // public key that the signature verifies under; unused for PSBT
	root       bitcoin.Root   // PSBT only
	packet     *bitcoin.PSBT  // PSBT only
	slots      []bitcoin.Slot // PSBT only; one per item
}

// newPlan returns the plan for a payload that has passed Payload.check. It can take a second for a large PSBT.
func newPlan(key keys.Key, payload Payload) (*plan, error) {
	needsBitcoinKey := payload.Kind != RFC9591
	isBitcoinKey := key.Suite == keys.Bitcoin
	if needsBitcoinKey != isBitcoinKey {
		return nil, fmt.Errorf("this key's suite cannot sign %v payloads", payload.Kind)
	}

	// It's easy for a validator to overlook a tweak. A faulty proposer could exploit that to permanently use up a
	// reference, by binding the right message under a useless key (spec signer-14).
	isDerivedHash := payload.Kind == BIP340 && (payload.Taproot || len(payload.Path) > 0)
	if key.DoubleSignProtection && (isDerivedHash || len(payload.MerkleRoot) > 0) {
		return nil, errProtectedTweak
	}

	p := &plan{key: key, kind: payload.Kind}
	if isDerivedHash {
		p.features = []string{featureRaw}
	}
	if payload.Kind == RFC9591 {
		p.signingKey = key.Public
		p.items = []module.SigningItem{{Message: payload.Data}}
		p.digest = digestOf(p)
		return p, nil
	}

	root, err := bitcoin.NewRoot(bitcoin.PublicKey(key.Public), key.ChainCode)
	if err != nil {
		return nil, err
	}
	if payload.Kind == PSBT {
		err = p.addPSBT(root, payload.Data)
	} else {
		err = p.addMessage(root, payload)
	}
	if err != nil {
		return nil, err
	}
	p.digest = digestOf(p)
	return p, nil
}

// digestOf hashes what a plan signs: the set of messages, each paired with the key its signature verifies under (spec
// signer-14). Digests are stored permanently in bindings, so the result for a given payload must never change.
func digestOf(p *plan) module.Hash {
	pairs := make([][]byte, len(p.items))
	for i, item := range p.items {
		key := p.signingKey
		if p.kind == PSBT {
			public := p.slots[i].Key.PublicKey()
			key = public[:]
		}
		pairs[i] = codec.Write(func(c *codec.Codec) {
			codec.Bytes(c, 1, &key)
			codec.Bytes(c, 4, &item.Message)
		})
	}

	slices.SortFunc(pairs, bytes.Compare)
	return module.Sum(tagDigest, slices.Concat(slices.CompactFunc(pairs, bytes.Equal)...))
}

func (p *plan) addPSBT(root bitcoin.Root, data []byte) error {
	p.root = root
	var err error
	p.packet, err = bitcoin.DecodePSBT(data)
	if err != nil {
		return err
	}
	p.slots, err = p.packet.Slots(root)
	if err != nil {
		return err
	}
	for _, slot := range p.slots {
		p.addItem(slot.Key, slot.Sighash)
	}
	p.features = psbtFeatures(p.packet.Tx(), p.slots)

	// Signatures add fields, which can push the PSBT over the decoder's limits. A protected key would then use up a
	// reference on a result that can't be decoded, so do a dry run with placeholders first (spec signer-12).
	placeholder := bytes.Repeat([]byte{1}, 64)
	result, err := p.result(slices.Repeat([][]byte{placeholder}, len(p.slots)))
	if err != nil {
		return fmt.Errorf("PSBT would be invalid once signed: %w", err)
	}
	if _, err := bitcoin.DecodePSBT(result); err != nil {
		return fmt.Errorf("PSBT would be invalid once signed: %w", err)
	}
	return nil
}

func (p *plan) addMessage(root bitcoin.Root, payload Payload) error {
	key, err := root.Derive(payload.Path)
	if err == nil && payload.isTweaked() {
		key, err = key.Taproot(payload.MerkleRoot)
	}
	if err != nil {
		return err
	}

	var hash [32]byte
	if payload.Kind == BIP340 {
		hash = [32]byte(payload.Data)
	} else {
		hash, err = bitcoin.BIP322Sighash(key.Script(), payload.Data)
		if err != nil {
			return err
		}
	}

	public := key.PublicKey()
	p.signingKey = public[:]
	p.addItem(key, hash)
	return nil
}

func (p *plan) addItem(key bitcoin.TweakedKey, hash [32]byte) {
	p.items = append(p.items, module.SigningItem{Message: hash[:], Tweaks: key.Tweaks, XOnly: key.XOnly})
}

// verify reports whether there's exactly one valid signature per item. It's safe to call from a job.
func (p *plan) verify(signatures [][]byte) bool {
	if len(signatures) != len(p.items) {
		return false
	}
	for i, item := range p.items {
		if !p.verifyItem(item, signatures[i]) {
			return false
		}
	}
	return true
}

func (p *plan) verifyItem(item module.SigningItem, signature []byte) bool {
	if p.kind == RFC9591 {
		return rfc9591.Verify(p.key.Suite, p.key.Public, item.Message, signature)
	}

	key, err := bip445.NewTweakCtx(p.key.Public)
	if err != nil {
		return false
	}
	tweaks := xslices.Map(item.Tweaks, func(t [32]byte) []byte { return t[:] })
	key, err = key.ApplyAll(tweaks, item.XOnly)
	return err == nil && key.Verify(item.Message, signature)
}

// result encodes verified signatures in the result format for the payload's kind.
func (p *plan) result(signatures [][]byte) ([]byte, error) {
	if p.kind == PSBT {
		return p.packet.WithSignatures(p.slots, signatures)
	}
	if p.kind == BIP322 {
		return []byte(bitcoin.EncodeBIP322([64]byte(signatures[0]))), nil
	}
	return signatures[0], nil
}

// cloneSlots returns a deep copy of the slots, so that a validator can't change what gets signed.
func (p *plan) cloneSlots() []bitcoin.Slot {
	return xslices.Map(p.slots, func(s bitcoin.Slot) bitcoin.Slot {
		s.Spent.PkScript = bytes.Clone(s.Spent.PkScript)
		s.Path = slices.Clone(s.Path)
		s.Leaf = bytes.Clone(s.Leaf)
		s.Key.Tweaks = slices.Clone(s.Key.Tweaks)
		s.Key.XOnly = slices.Clone(s.Key.XOnly)
		return s
	})
}
