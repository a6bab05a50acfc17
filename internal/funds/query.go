package funds

import (
	"context"

	"github.com/frostfed/frostfed/internal/funds/modules/chainstate"
	"github.com/frostfed/frostfed/internal/member"
	"github.com/frostfed/frostfed/protocols/module"
)

// ErrNoFunds is returned if the charter doesn't include the Bitcoin modules.
var ErrNoFunds = member.ErrNoFunds

// Err returns [ErrNoFunds] in a signing-only federation, and nil otherwise.
func (f *Funds) Err() error {
	if !f.hasFunds {
		return ErrNoFunds
	}
	return nil
}

// checkFunds returns an error unless the state in lc.Bitcoin exists and is safe to show to the caller.
func (lc loopContext) checkFunds() error {
	if lc.Bitcoin == nil {
		return ErrNoFunds
	}
	if !lc.Core.IsTrusted() {
		return member.ErrUnverified
	}
	return nil
}

// queryFunds runs call once on the event loop and returns its result. It fails in a signing-only federation, or if this
// member hasn't verified its state yet.
func queryFunds[T any](ctx context.Context, f *Funds, call func(lc loopContext) (T, error)) (T, error) {
	var result T
	err := f.await(ctx, func(lc loopContext) (bool, error) {
		err := lc.checkFunds()
		if err != nil {
			return true, err
		}
		result, err = call(lc)
		return true, err
	})
	if err != nil {
		var zero T
		return zero, err
	}
	return result, nil
}

// readyForFunds blocks until this member can send commands. It fails immediately in a signing-only federation.
func (f *Funds) readyForFunds(ctx context.Context) error {
	if !f.hasFunds {
		return ErrNoFunds
	}
	return f.member.AwaitSeat(ctx)
}

// callReactor runs input on behalf of a module's reactor, then refreshes the replica so that all reactors can act on
// the change.
func (lc loopContext) callReactor(moduleName string, input func() error) error {
	effects, err := lc.Core.Call(lc.Now, moduleName, func(module.Local) (module.Effects, error) {
		return module.Effects{}, input()
	})
	lc.Effects.Append(effects)
	lc.Core.Replica.Refresh(lc.Now)
	return err
}

// followTips wakes the chain reactor whenever this member's Bitcoin node has a new tip.
func (f *Funds) followTips() {
	for {
		select {
		case <-f.newTips:
		case <-f.member.Done():
			return
		}

		_ = f.await(context.Background(), func(lc loopContext) (bool, error) { // fails only if the member has stopped
			effects, err := lc.Core.Call(lc.Now, chainstate.Name, func(module.Local) (module.Effects, error) {
				lc.Bitcoin.ChainReactor.Wake()
				return module.Effects{}, nil
			})
			lc.Effects.Append(effects)
			return true, err
		})
	}
}
