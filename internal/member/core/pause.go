package core

import (
	"github.com/frostfed/frostfed/protocols/module"
)

// isBlockedByPause reports whether this member's pause forbids a signing task (G17). Every task passes this check
// before it reaches the key shares.
func (c *Core) isBlockedByPause(r *reactor, task module.SigningTask) bool {
	if !c.isPaused() {
		return false
	}
	// The reactor of the keys is exempt. It signs only the proofs that make new keys usable (K6).
	return r.signer != c.keysReactor && !c.cfg.Extension.IsExempt(r.signer, task)
}

func (c *Core) isPaused() bool {
	_, isPaused := c.Pauses.Of(c.self)
	return isPaused
}
