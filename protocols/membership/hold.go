package membership

import (
	"errors"
	"fmt"

	"github.com/frostfed/frostfed/protocols/module"
)

// ErrHeld is returned for an automatic change (one without an operator vote) during a hold; see [Module.SetHold].
var ErrHeld = errors.New("automatic membership changes are on hold")

// SetHold makes the module reject new automatic membership changes while reason returns an error (spec membership-10).
// Every change leaves former members with more shares of the old keys, so changes have to wait while funds can't be
// moved off those keys.
//
// The function must read only replicated state. Every member must call SetHold with the same function before the first
// entry is applied.
func (m *Module) SetHold(reason func() error) { m.hold = reason }

// checkHold returns an error wrapping ErrHeld while automatic changes are on hold. The hold is enforced twice: members
// don't vote for the change, and Decide rejects it. Withholding votes isn't enough, because a faulty member could add
// the deciding vote to ones cast before the hold began.
func (m *Module) checkHold() error {
	if m.hold == nil {
		return nil
	}
	if err := m.hold(); err != nil {
		return fmt.Errorf("%w because %w", ErrHeld, err)
	}
	return nil
}

// heldWait returns the wait reason for a change that checkHold rejected with err.
func heldWait(err error) module.Wait {
	return module.Wait{Reason: WaitHeld, Until: "funds can be moved to the current key: " + err.Error()}
}
