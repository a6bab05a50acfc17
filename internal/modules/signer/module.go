package signer

import (
	"bytes"
	"cmp"
	"errors"

	"github.com/frostfed/frostfed/internal/base/codec"
	"github.com/frostfed/frostfed/protocols/module"
)

// Name identifies the module in the log.
const Name = "signer"

var errNotBinding = errors.New("the signer module only accepts proposals to bind a reference")

// Module is the signer's replicated state. It stores the bindings for keys with double-sign protection
// (spec signer-14).
type Module struct {
	keys     Keys
	window   int
	bindings bindingTable
}

// New returns a Module with no bindings. window is the number of bindings to retain per series, or 0 for the standard
// 100,000 (spec signer-22). Only tests change it. All members must use the same value, or their states will diverge.
func New(keys Keys, window int) *Module {
	return &Module{keys: keys, window: cmp.Or(window, keptBindings), bindings: newBindingTable()}
}

// Name implements [module.Module].
func (*Module) Name() string { return Name }

// Automatic implements [module.Automatic]. Operators don't vote on bindings, since they can't check a digest (spec
// signer-15).
func (*Module) Automatic() {}

// Apply implements [module.Module].
func (*Module) Apply(module.Env, module.MemberID, []byte) error { return errNotBinding }

// Check implements [module.Module]. It leaves checking the payload and digest to the voters, because PSBT decoding is
// slow and may vary between releases.
func (m *Module) Check(_ module.View, motion module.Motion) error {
	_, err := m.checkProposal(motion)
	return err
}

// Decide implements [module.Module].
func (m *Module) Decide(_ module.Env, motion module.Motion) error {
	p, err := m.checkProposal(motion)
	if err != nil {
		return err
	}
	m.bindings.bind(p, m.window)
	return nil
}

// checkProposal decodes a proposal and returns an error if it can't currently bind its reference.
func (m *Module) checkProposal(motion module.Motion) (bindProposal, error) {
	var p bindProposal
	if motion.Kind != module.Proposal || !codec.Read(motion.Body, p.layout) {
		return p, errNotBinding
	}
	key, ok := m.keys.Key(p.key)
	if !ok || !key.Usable || !key.DoubleSignProtection || !bytes.Equal(key.Public, p.publicKey) {
		return p, ErrUnknownKey
	}

	// Validators may approve several payloads for the same reference, so only the first decision counts
	// (spec signer-15).
	if _, isBound := m.bindings.get(p.key, p.reference); isBound {
		return p, errBound
	}
	return p, checkReference(key, p.reference)
}

// EndEntry implements [module.Module].
func (*Module) EndEntry(module.Env) {}

// Snapshot implements [module.Module].
func (m *Module) Snapshot() []byte { return codec.Write(m.bindings.layout) }

// Restore implements [module.Module].
func (m *Module) Restore(snapshot []byte) error {
	restored := newBindingTable()
	if err := codec.Parse(snapshot, restored.layout); err != nil {
		return err
	}
	m.bindings = restored
	return nil
}

// Blobs implements [module.BlobOwner].
func (m *Module) Blobs() []module.Hash {
	var blobs []module.Hash
	for _, stored := range m.bindings.maps() {
		blobs = append(blobs, stored.Blobs()...)
	}
	return blobs
}

// Load implements [module.BlobCache].
func (m *Module) Load(view module.View) error {
	for _, stored := range m.bindings.maps() {
		if err := stored.Load(view); err != nil {
			return err
		}
	}
	return nil
}

// Store implements [module.BlobCache].
func (m *Module) Store(env module.Env) {
	for _, stored := range m.bindings.maps() {
		stored.Store(env)
	}
}
