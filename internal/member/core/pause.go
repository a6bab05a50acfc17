package core

import (
	"slices"

	"github.com/frostfed/frostfed/modules/bonds"
	"github.com/frostfed/frostfed/modules/hub"
	"github.com/frostfed/frostfed/modules/treasury"
	"github.com/frostfed/frostfed/protocols/module"
)

// isHeld reports whether this member's pause forbids a signing task (G17). Every task passes this check before it
// reaches the key shares. The exemptions are listed here, so that no module can claim one.
func (c *Core) isHeld(r *reactor, task module.SigningTask) bool {
	if _, isPaused := c.Pauses.Of(c.self); !isPaused {
		return false
	}
	switch b := c.Bitcoin; {
	case r.signer == c.keysReactor: // the proofs of new keys (K6)
		return false
	case b != nil && r.signer == b.HubReactor: // last wills, statements and key certificates (P14)
		return false
	case b != nil && r.signer == b.WalletReactor:
		p, _ := b.WalletReactor.PaymentOf(task.ID)
		isOwn := slices.Contains([]string{treasury.Name, bonds.Name, hub.Name}, p.Owner)
		return !isOwn || !p.Exempt && !p.Newest().Cancels
	}
	return true
}
