package member

import (
	"context"

	"github.com/frostfed/frostfed/modules/pause"
	"github.com/frostfed/frostfed/protocols/module"
)

// Pause stops this member from signing, and from voting for spends (G17). It returns when the pause is on this member's
// disk. An invalid reason gives pause.ErrReason.
func (m *Member) Pause(ctx context.Context, reason string) error {
	return m.orderPause(ctx, func(t Turn, local module.Local) (module.Effects, error) {
		return t.Pauses.Pause(local, reason)
	})
}

// Resume ends this member's pause, and returns when that is on its disk.
func (m *Member) Resume(ctx context.Context) error {
	return m.orderPause(ctx, func(t Turn, local module.Local) (module.Effects, error) {
		return t.Pauses.Resume(local), nil
	})
}

func (m *Member) orderPause(ctx context.Context, order func(Turn, module.Local) (module.Effects, error)) error {
	var isOrdered bool
	err := m.do(ctx, func(t Turn) error {
		effects, err := t.Call(t.Now, pause.Name, func(l module.Local) (module.Effects, error) { return order(t, l) })
		t.Effects.Append(effects)
		isOrdered = err == nil
		return err
	})
	if err != nil && isOrdered {
		return unknownOutcome(0, err)
	}
	return err
}

// withPauses adds the pauses of the members that a wait depends on to its text.
func (v view) withPauses(wait module.Wait) module.Wait {
	for _, id := range wait.Members {
		if reason, isPaused := v.Pauses.Of(id); isPaused {
			wait.Until += "; " + pause.Describe(v.Name(id), reason)
		}
	}
	return wait
}
