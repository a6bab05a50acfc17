package bonds

import (
	"fmt"
	"slices"

	"github.com/frostfed/frostfed/bitcoin/bond"
	"github.com/frostfed/frostfed/internal/base/codec"
	"github.com/frostfed/frostfed/protocols/module"
)

// An endorsement is a founder's signature on the first bond transaction's descriptor, and is this module's only direct
// operation. The charter predates every treasury key, so it can't specify one. Without endorsements, anyone could start
// a chain of bond transactions under their own key and pass it off as this federation's history (spec bonds-7).
type endorsement struct {
	descriptor module.Hash
	signature  [64]byte
}

func (e *endorsement) layout(c *codec.Codec) { c.Fixed(e.descriptor[:], e.signature[:]) }

func endorsementKey(descriptor module.Hash, founder int) string {
	return string(append(descriptor[:], byte(founder)))
}

// Apply stores a founder's endorsement (spec bonds-7).
func (m *Module) Apply(_ module.Env, from module.MemberID, directOp []byte) error {
	var e endorsement
	founder := slices.Index(m.founders, from)
	if !codec.Read(directOp, e.layout) || founder < 0 {
		return ErrMalformed
	}
	if !slices.Contains(m.firstDescriptors, e.descriptor) {
		return ErrStale
	}
	if m.hasEndorsed(e.descriptor, founder) {
		return nil
	}

	signed := bond.Endorsement{Founder: founder, Signature: e.signature}
	if !m.federation.IsEndorsed(e.descriptor, signed) {
		return fmt.Errorf("bonds: endorsement: %w", module.ErrForged)
	}
	m.endorsements.Set(endorsementKey(e.descriptor, founder), signed)
	return nil
}

func (m *Module) hasEndorsed(descriptor module.Hash, founder int) bool {
	_, ok := m.endorsements.Get(endorsementKey(descriptor, founder))
	return ok
}

// endorsementsOf returns a descriptor's endorsements in founder order.
func (m *Module) endorsementsOf(descriptor module.Hash) []bond.Endorsement {
	var list []bond.Endorsement
	for _, e := range m.endorsements.Prefix(string(descriptor[:])) {
		list = append(list, e)
	}
	return list
}

// dropEndorsements deletes the endorsements of every candidate first descriptor that didn't confirm. It's called when
// the payment for a first bond transaction ends.
func (m *Module) dropEndorsements() {
	first := m.record(0)
	m.firstDescriptors = slices.DeleteFunc(m.firstDescriptors, func(hash module.Hash) bool {
		if first != nil && hash == first.Descriptor.Hash() {
			return false
		}
		for key := range m.endorsements.Prefix(string(hash[:])) {
			m.endorsements.Delete(key)
		}
		return true
	})
}
