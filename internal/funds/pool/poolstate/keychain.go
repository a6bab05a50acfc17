package poolstate

import (
	"fmt"
	"slices"

	"github.com/btcsuite/btcd/txscript/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/base/codec"
	"github.com/frostfed/frostfed/internal/funds/modules/chainstate"
	"github.com/frostfed/frostfed/pool"
	"github.com/frostfed/frostfed/protocols/module"
)

// The pool's address changes with each treasury key, and miners need to verify the new one knowing only the federation
// ID. To allow that, the founders sign the first address's key, and each key signs its successor. These signatures form
// the key chain (spec pool-19).

// poolPath is the BIP 32 path from a treasury key to its pool address.
var poolPath = bitcoin.Path{Branch: bitcoin.Pool}

// A poolKey is the pool's address under one treasury key. Successive poolKeys are called generations.
type poolKey struct {
	treasury bitcoin.PublicKey

	// output is the Taproot output key at poolPath.
	output [32]byte

	// signature is the previous generation's signature on this key. It's zero until the signature appears in the log,
	// and always zero in generation 0.
	signature [64]byte
}

func (k *poolKey) layout(c *codec.Codec) { c.Fixed(k.treasury[:], k.output[:], k.signature[:]) }

func (k poolKey) script() []byte {
	return append([]byte{txscript.OP_1, txscript.OP_DATA_32}, k.output[:]...)
}

// followKey adds a generation when the chain module has a new treasury key (spec pool-19).
func (m *Module) followKey() {
	key, ok := m.chain.CurrentKey()
	if !ok {
		return
	}
	if len(m.keys) > 0 && m.keys[len(m.keys)-1].treasury == key.PublicKey() {
		return
	}

	derived, err := key.Derive(poolPath)
	if err != nil {
		return // Derivation fails with probability 2^-127.
	}
	m.keys = append(m.keys, poolKey{treasury: key.PublicKey(), output: derived.OutputKey})
	m.changed = true
}

// numCertified returns the number of generations that outsiders can verify by following the signatures, starting from
// the founders.
func (m *Module) numCertified() int {
	if len(m.endorsements) < m.founders.Threshold() {
		return 0
	}
	n := 1
	for n < len(m.keys) && m.keys[n].signature != [64]byte{} {
		n++
	}
	return n
}

// hasEndorsed reports whether the state contains founder's endorsement.
func (m *Module) hasEndorsed(founder module.MemberID) bool {
	// A founder's ID is derived from the identity key on its card, so it always contains that key.
	identity, _ := founder.Identity()
	return slices.ContainsFunc(m.endorsements, func(e pool.Endorsement) bool {
		return string(e.Identity[:]) == string(identity)
	})
}

// owesEndorsement reports whether a member is a founder whose endorsement the key chain still needs.
func (m *Module) owesEndorsement(id module.MemberID) bool {
	return len(m.keys) > 0 && m.numCertified() == 0 && m.founders.Has(id) && !m.hasEndorsed(id)
}

func (m *Module) applyEndorsement(env module.Env, from module.MemberID, s *endorsement) error {
	identity, ok := from.Identity()
	if !ok || !m.owesEndorsement(from) {
		return nil
	}
	e := pool.Endorsement{Identity: [32]byte(identity), Signature: s.signature}
	if !e.Valid(m.federation(), m.keys[0].output) {
		return fmt.Errorf("pool: endorsement: %w", module.ErrForged)
	}

	m.endorsements = append(m.endorsements, e)
	m.announceAddress(env)
	return nil
}

func (m *Module) applyCertificate(env module.Env, s *certificate) error {
	if s.generation == 0 || s.generation != m.numCertified() || s.generation >= len(m.keys) {
		return nil // Not a fault: every member sends the certificate, but only the first copy is needed.
	}

	key := &m.keys[s.generation]
	c := pool.Certificate{Key: key.output, Signature: s.signature}
	if !c.Valid(m.federation(), uint32(s.generation), m.keys[s.generation-1].output) {
		return fmt.Errorf("pool: certificate: %w", module.ErrForged)
	}

	key.signature = s.signature
	m.announceAddress(env)
	return nil
}

func (m *Module) announceAddress(env module.Env) {
	if address, ok := m.Address(); ok {
		env.Emit(AddressCertified{Address: address})
		m.changed = true
	}
}

func (m *Module) federation() [32]byte { return m.founders.Federation }

// Address returns the address that the pool's blocks should pay: the latest one certified by [Module.KeyChain]. Older
// addresses keep working.
//
// It returns false until the founders have endorsed the first address. It also returns false while the latest address
// belongs to a retired key, since former members may be able to spend from it.
func (m *Module) Address() (string, bool) {
	n := m.numCertified()
	if n == 0 || m.chain.IsRetired(m.keys[n-1].treasury) {
		return "", false
	}
	address, err := bitcoin.EncodeAddress(m.chain.Network(), m.keys[n-1].script())
	return address, err == nil
}

// oldAddressBlocks is how long the status warns about a reward paid to an old address, unless another reward follows.
const oldAddressBlocks = 1008

// noteAddress updates state.oldAddressPaidAt for a new output.
func (m *Module) noteAddress(output chainstate.Output) {
	if output.Owner != Name || !output.Coinbase {
		return
	}

	m.oldAddressPaidAt = 0
	replaced := m.keys[:max(0, m.numCertified()-1)]
	if slices.ContainsFunc(replaced, func(k poolKey) bool { return k.treasury == output.Key }) {
		m.oldAddressPaidAt = output.Height
	}
}

// KeyChain returns the chain of signatures linking the federation ID to [Module.Address]. It returns false if the pool
// doesn't have an address yet.
func (m *Module) KeyChain() (*pool.KeyChain, bool) {
	n := m.numCertified()
	if n == 0 {
		return nil, false
	}

	chain := &pool.KeyChain{
		Charter:      slices.Clone(m.charter),
		First:        m.keys[0].output,
		Endorsements: slices.Clone(m.endorsements),
	}
	for _, key := range m.keys[1:n] {
		chain.Certificates = append(chain.Certificates, pool.Certificate{Key: key.output, Signature: key.signature})
	}
	return chain, true
}
