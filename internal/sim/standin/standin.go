// Package standin has modules that take the place of a module's neighbors in recorded tests (see package recording).
//
// Released logs are replayed with these same modules, so what they do with an existing operation must never change.
// Operations are text: a verb followed by its arguments.
package standin

import (
	"crypto/sha256"
	"errors"
	"fmt"

	"github.com/frostfed/frostfed/internal/base/codec"
	"github.com/frostfed/frostfed/internal/modules/keys"
	"github.com/frostfed/frostfed/protocols/module"
)

var errUnsupported = errors.New("unsupported operation")

// inert has the methods that a stand-in doesn't need.
type inert struct{}

func (inert) Apply(module.Env, module.MemberID, []byte) error { return errUnsupported }
func (inert) Check(module.View, module.Motion) error          { return errUnsupported }
func (inert) Decide(module.Env, module.Motion) error          { return errUnsupported }
func (inert) EndEntry(module.Env)                             {}

// A transcript is a running hash of what a stand-in has seen, which turns it into replicated state.
type transcript [sha256.Size]byte

func (t *transcript) note(values ...any) {
	*t = sha256.Sum256(fmt.Appendln(t[:len(t):len(t)], values...))
}

// Keys stands in for the keys module. Tests change the list by hand between entries.
type Keys struct {
	inert
	Live *[]keys.Key
}

// Name implements [module.Module].
func (Keys) Name() string { return "keys" }

// Keys returns the live keys.
func (k Keys) Keys() []keys.Key { return *k.Live }

// Key returns the live key with the given name.
func (k Keys) Key(name string) (keys.Key, bool) {
	for _, key := range *k.Live {
		if key.Name == name {
			return key, true
		}
	}
	return keys.Key{}, false
}

// Snapshot implements [module.Module].
func (k Keys) Snapshot() []byte { return codec.Write(k.layout) }

// Restore implements [module.Module].
func (k Keys) Restore(snapshot []byte) error { return codec.Parse(snapshot, k.layout) }

func (k Keys) layout(c *codec.Codec) {
	codec.List(c, 1, k.Live, func(key *keys.Key) {
		codec.Bytes(c, 1, &key.Name)
		codec.Int(c, 1, &key.Kind)
		codec.Int(c, 1, &key.Suite)
		codec.Bytes(c, 1, &key.Public)
		c.Fixed(key.ChainCode[:])
		c.Bool(&key.Usable)
		c.Bool(&key.Retired)
		c.Bool(&key.DoubleSignProtection)
	})
}
