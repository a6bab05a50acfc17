package daemon

import (
	"context"
	"errors"
	"time"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/legacy/federation"
	"github.com/frostfed/frostfed/protocols"
)

// addressTimeout is how long NewAddress waits for the other members.
const addressTimeout = 10 * time.Second

// NewAddress hands out the next receive address of a key. If the members have to give this one
// new addresses first, it waits for them, and returns federation.ErrAddressSoon if they do not
// in time.
func (d *Daemon) NewAddress(ctx context.Context, key, label string) (bitcoin.Derived, error) {
	sub := d.Subscribe() // before the first try, so that no event is missed
	defer sub.Close()
	over := time.NewTimer(addressTimeout)
	defer over.Stop()
	for {
		var address bitcoin.Derived
		err := d.Do(ctx, func(now protocols.Time, core *federation.Core) (effects federation.Effects, err error) {
			address, effects, err = core.NewAddress(now, key, label)
			return effects, err
		})
		if !errors.Is(err, federation.ErrAddressSoon) {
			return address, err
		}
		for given := false; !given; {
			select {
			case e := <-sub.C:
				_, given = e.Decision.(federation.AddressesReserved)
			case <-over.C:
				return address, err
			case <-ctx.Done():
				return address, ctx.Err()
			case <-d.ctx.Done():
				return address, ErrStopped
			}
		}
	}
}
