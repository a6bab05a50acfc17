// Package setup does what comes before and after the life of a running member: it founds or joins a federation, and
// withdraws the member's bond without the federation.
package setup

import (
	"context"
	"fmt"
	"slices"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/funds"
	"github.com/frostfed/frostfed/internal/member"
	"github.com/frostfed/frostfed/internal/member/core"
	"github.com/frostfed/frostfed/protocols/membership"
)

// A Founding is what founders agree on, apart from their cards.
type Founding struct {
	Name, Network string

	// Terms is nil for a federation that holds no bitcoin.
	Terms *funds.Terms
}

// network returns the charter's network. A federation without bitcoin needs it only to spell its keys' addresses.
func (p Founding) network() string {
	if p.Network == "" && p.Terms == nil {
		return bitcoin.Mainnet.String()
	}
	return p.Network
}

// Found makes the member a founder of the federation of these cards. All founders must give the same values.
func Found(ctx context.Context, c funds.Config, p Founding, cards []*membership.Card) error {
	specs, err := moduleSpecs(ctx, c, p)
	if err != nil {
		return err
	}
	charter, err := membership.NewCharter(p.Name, p.network(), cards, specs)
	if err != nil {
		return err
	}
	if err := checkCards(charter.Plan(), charter.Founders...); err != nil {
		return err
	}
	if err := checkAddresses(c, charter.Founders); err != nil {
		return err
	}
	return c.Dir.Found(charter)
}

// Adopt makes the member a founder of a charter that another founder has written.
func Adopt(ctx context.Context, c funds.Config, charter *membership.Charter) error {
	if err := c.CheckModules(charter.Modules); err != nil {
		return err
	}
	if err := checkBirthday(ctx, c.Chain, charter.Plan()); err != nil {
		return err
	}
	if err := checkCards(charter.Plan(), charter.Founders...); err != nil {
		return err
	}
	if err := checkAddresses(c, charter.Founders); err != nil {
		return err
	}
	return c.Dir.Found(charter)
}

// Join makes the member a node of the invitation's federation. Repeating the call does nothing.
func Join(c funds.Config, invitation *membership.Invitation) error {
	if err := c.CheckModules(invitation.Charter.Modules); err != nil {
		return err
	}
	card, err := c.Dir.Card()
	if err != nil {
		return err
	}
	if err := checkCards(invitation.Charter.Plan(), card); err != nil {
		return err
	}
	if old, _ := c.Dir.Invitation(); old != nil && old.String() == invitation.String() {
		return nil
	}
	if err := c.Dir.CheckFresh(invitation, c.RecoveryCopy); err != nil {
		return err
	}
	return c.Dir.Join(invitation)
}

// moduleSpecs lists the modules of a new federation in their newest versions, as its charter names them.
func moduleSpecs(ctx context.Context, c funds.Config, p Founding) ([]membership.ModuleSpec, error) {
	var money []membership.ModuleSpec
	own, err := c.ApplicationSpecs()
	switch {
	case err != nil:
	case p.Terms != nil:
		money, err = moneySpecs(ctx, c.Chain, p.Network, *p.Terms)
	case len(c.WalletModules) > 0:
		err = fmt.Errorf("%w: module %q needs a federation that holds bitcoin",
			member.ErrModules, c.WalletModules[0].Name)
	}
	return slices.Concat(core.BuiltinModules(), money, own), err
}
