package hub

import (
	"github.com/frostfed/frostfed/internal/base/codec"
	"github.com/frostfed/frostfed/pool"
	"github.com/frostfed/frostfed/protocols/module"
)

// A closeProposal declares that no balance will grow any more, so that paydays stop waiting for that (P8).
type closeProposal struct{}

func (*closeProposal) form(c *codec.Codec) { c.Const(opClose) }

// CloseProposal encodes the proposal to close the pool. All later paydays follow [pool.Terms.Closing].
func CloseProposal() []byte { return encode(new(closeProposal)) }

// IsClosing reports whether the operators have closed the pool.
func (m *Module) IsClosing() bool { return m.closing }

func (m *Module) checkClose() error {
	if m.closing {
		return module.ErrDecided
	}
	return nil
}

// decideClose leaves the time of the next payday alone, because operators may need it for corrections (P21).
func (m *Module) decideClose() error {
	if err := m.checkClose(); err != nil {
		return err
	}
	m.closing, m.changed = true, true
	return nil
}

// paydayTerms returns the terms under which the next payday chooses its payees.
func (m *Module) paydayTerms() pool.Terms {
	if m.closing {
		return m.params.Terms.Closing()
	}
	return m.params.Terms
}
