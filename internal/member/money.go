package member

import (
	"context"
	"errors"
	"fmt"
	"iter"

	"github.com/frostfed/frostfed/modules/chain"
	"github.com/frostfed/frostfed/protocols/module"
)

// MaxPage is the largest number of elements in a page of addresses, UTXOs, payouts or accounts. It is also the size of
// a page whose limit is 0.
const MaxPage = 1000

// Errors of the operations on money.
var (
	// ErrNoBitcoin means that the charter does not list the modules for money.
	ErrNoBitcoin = errors.New("the federation holds no bitcoin")

	// ErrUnverified means that a newcomer has not yet verified the federation's history. Until then former members may
	// have forged the state, including every address in it.
	ErrUnverified = fmt.Errorf("%w, and has not verified the federation's history yet", ErrNotMember)
)

// checkMoney returns an error unless t.Bitcoin may be shown to the caller.
func (t turn) checkMoney() error {
	switch {
	case t.Bitcoin == nil:
		return ErrNoBitcoin
	case !t.IsTrusted():
		return ErrUnverified
	}
	return nil
}

// queryMoney is query for a function that needs t.Bitcoin.
func queryMoney[T any](ctx context.Context, m *Member, f func(t turn) (T, error)) (T, error) {
	return query(ctx, m, func(t turn) (T, error) {
		if err := t.checkMoney(); err != nil {
			return *new(T), err
		}
		return f(t)
	})
}

// readyForMoney waits until this member can send commands, but fails at once in a federation without bitcoin.
func (m *Member) readyForMoney(ctx context.Context) error {
	if m.core.Bitcoin == nil { // the field never changes, so any goroutine may read it
		return ErrNoBitcoin
	}
	return m.awaitMember(ctx, view.isSeated)
}

// callReactor gives an input to the reactor of a module, and has all reactors asked again.
func (t turn) callReactor(moduleName string, input func() error) error {
	effects, err := t.Call(t.now, moduleName, func(module.Local) (module.Effects, error) {
		return module.Effects{}, input()
	})
	t.effects.Append(effects)
	t.Replica.Refresh(t.now)
	return err
}

// wakeChain notifies the chain module's reactor that this member's Bitcoin node has a new tip.
func (m *Member) wakeChain() {
	// The call fails only if the replica has stopped, which stops the member too.
	effects, _ := m.core.Call(m.now(), chain.Name, func(module.Local) (module.Effects, error) {
		m.core.Bitcoin.ChainReactor.Wake()
		return module.Effects{}, nil
	})
	m.batch.Append(effects)
}

// A Page is a part of a list.
type Page[T any] struct {
	Items []T

	// More is true if further elements follow.
	More bool
}

// pageOf returns the first elements of a sequence: at most limit, and at most MaxPage.
func pageOf[S, T any](all iter.Seq[S], limit int, convert func(S) T) (page Page[T]) {
	if limit <= 0 || limit > MaxPage {
		limit = MaxPage
	}
	for element := range all {
		if page.More = len(page.Items) == limit; page.More {
			break
		}
		page.Items = append(page.Items, convert(element))
	}
	return page
}
