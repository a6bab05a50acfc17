package membership

import (
	"errors"
	"fmt"

	"github.com/frostfed/frostfed/protocols/module"
)

// ErrHeld means that the module refuses a change for which no operator has voted; see [Module.SetHold].
var ErrHeld = errors.New("automatic changes of members are on hold")

// SetHold makes the module refuse new automatic changes of members while reason returns an error (M10). Each change
// leaves former members with more shares of the old keys, so the changes must wait while funds cannot leave those keys.
//
// The function must read only replicated state. Call SetHold before the first entry is applied, with the same function
// at every member.
func (m *Module) SetHold(reason func() error) { m.hold = reason }

// checkHold returns an error that wraps ErrHeld while automatic changes must wait. That stops a change in two places:
// members do not vote for it, and Decide refuses it. The second is needed because a faulty member could add the
// deciding vote to votes that were cast before the hold.
func (m *Module) checkHold() error {
	if m.hold == nil {
		return nil
	}
	if err := m.hold(); err != nil {
		return fmt.Errorf("%w, because %w", ErrHeld, err)
	}
	return nil
}

// heldWait returns the wait of a change that checkHold refuses with err.
func heldWait(err error) module.Wait {
	return module.Wait{Reason: WaitHeld, Until: "the funds can move to the current key: " + err.Error()}
}
