package keys

import (
	"bytes"
	"fmt"
	"slices"

	"github.com/frostfed/frostfed/crypto/memberkey"
	"github.com/frostfed/frostfed/crypto/rfc9591"
	"github.com/frostfed/frostfed/internal/base/codec"
	"github.com/frostfed/frostfed/protocols/module"
)

// This file implements key proofs for both the module and the reactor. A new key becomes usable once the log contains a
// signature from it (spec keys-6).

const tagChallenge = "frostfed/v1/keys/proof"

// challenge returns the message that a key signs to prove it works. It doubles as the signing task's ID.
func (k *Key) challenge(view module.View) module.Hash {
	federation := view.Committee().Federation
	return module.Sum(tagChallenge, codec.Write(func(c *codec.Codec) {
		c.Fixed(federation[:])
		codec.Int(c, 1, &k.Suite)
		c.Fixed(k.Public)
	}))
}

// verify reports whether signature is valid for message under the untweaked key.
func (k *Key) verify(message, signature []byte) bool {
	if k.Suite == Bitcoin {
		return memberkey.Verify(k.Public, message, signature)
	}
	return rfc9591.Verify(k.Suite, k.Public, message, signature)
}

// unprovenKey returns the key that's waiting for a signature on challenge, or nil.
func (m *Module) unprovenKey(view module.View, challenge module.Hash) *Key {
	i := slices.IndexFunc(m.keys, func(key Key) bool { return !key.Usable && key.challenge(view) == challenge })
	if i < 0 {
		return nil
	}
	return &m.keys[i]
}

func (m *Module) applyKeyProof(env module.Env, s directOp) error {
	key := m.unprovenKey(env, s.subject)
	if key == nil {
		return nil // Every member submits the proof, so duplicates are normal.
	}
	if !key.verify(s.subject[:], s.body) {
		return fmt.Errorf("keys: verify key proof: %w", module.ErrForged)
	}

	key.Usable = true
	env.Emit(KeyUsable{Key: key.clone()})
	return nil
}

// Signing returns a signing task for each key that isn't usable yet, once this member has its share.
func (r *Reactor) Signing(local module.Local) []module.SigningTask {
	var tasks []module.SigningTask
	for _, key := range r.state.keys {
		if key.Usable || r.shareSet(key) == nil {
			continue
		}
		if challenge := key.challenge(local); r.proofs[challenge] == nil {
			items := []module.SigningItem{{Message: challenge[:]}}
			tasks = append(tasks, module.SigningTask{ID: challenge, Key: bytes.Clone(key.Public), Items: items})
		}
	}
	return tasks
}

// Signed receives a new key's signature on its challenge, which the member then submits to the log.
func (r *Reactor) Signed(_ module.Local, task module.Hash, signatures [][]byte) module.Effects {
	r.proofs[task] = signatures[0]
	r.changed = true
	return module.Effects{}
}

// Signatures returns a new key's signature on its challenge, or nil. The reactor only keeps the signature until it
// appears in the log.
func (r *Reactor) Signatures(task module.Hash) [][]byte {
	if signature := r.proofs[task]; signature != nil {
		return [][]byte{signature}
	}
	return nil
}

// proofOps returns this member's key proofs that aren't in the state yet.
func (r *Reactor) proofOps(view module.View) (directOps [][]byte) {
	for _, key := range r.state.keys {
		if key.Usable {
			continue
		}
		challenge := key.challenge(view)
		if signature := r.proofs[challenge]; signature != nil {
			directOps = append(directOps, directOp{op: opKeyProof, subject: challenge, body: signature}.encode())
		}
	}
	return directOps
}
