package fundslog

import (
	"errors"

	"github.com/frostfed/frostfed/internal/modules/keys"
	"github.com/frostfed/frostfed/protocols/module"
)

// A Keyring is a module that changes treasury keys in a way that a replay can follow. Its direct operation is one byte,
// n. That retires the nth key if it exists, and otherwise adds it.
//
// Released logs depend on what it decides, and on its snapshot; see package recording.
type Keyring struct{ Treasury *[]keys.Key }

// Keys implements [chainstate.Keys].
func (k Keyring) Keys() []keys.Key { return *k.Treasury }

// The remaining methods implement [module.Module].

func (k Keyring) Apply(env module.Env, _ module.MemberID, directOp []byte) error {
	n := int(directOp[0])
	if n < len(k.Keys()) {
		keys.MarkRetired(env, k.Keys(), n)
		return nil
	}
	key := Key(n)
	key.Usable = true
	*k.Treasury = append(k.Keys(), key)
	return nil
}

func (Keyring) Name() string                           { return keys.Name }
func (Keyring) Check(module.View, module.Motion) error { return errors.ErrUnsupported }
func (Keyring) Decide(module.Env, module.Motion) error { return errors.ErrUnsupported }
func (Keyring) EndEntry(module.Env)                    {}

// Snapshot has one byte for each key, which is 1 if the key is retired.
func (k Keyring) Snapshot() []byte {
	snapshot := make([]byte, len(k.Keys()))
	for n, key := range k.Keys() {
		if key.Retired {
			snapshot[n] = 1
		}
	}
	return snapshot
}

func (k Keyring) Restore(snapshot []byte) error {
	*k.Treasury = nil
	for n, isRetired := range snapshot {
		key := Key(n)
		key.Usable = true
		key.Retired = isRetired == 1
		*k.Treasury = append(k.Keys(), key)
	}
	return nil
}
