// Package setup creates or joins a federation, which has to happen before a member can run.
//
// See docs/spec/membership.md for the protocol rules.
package setup

import (
	"cmp"
	"context"

	"github.com/frostfed/frostfed/internal/member"
	"github.com/frostfed/frostfed/internal/member/core"
	"github.com/frostfed/frostfed/protocols/membership"
)

// newPlan returns the plan for a new federation, using the latest version of each module.
func newPlan(ctx context.Context, c member.Config, name, network string, founders int) (membership.Plan, error) {
	plan := membership.Plan{Name: name, Network: network, Founders: founders, Modules: core.BuiltinModules()}
	if c.Funds == nil {
		return plan, nil
	}
	fundsModules, err := c.Funds.Modules(ctx, network)
	plan.Modules = append(plan.Modules, fundsModules...)
	return plan, err
}

// NewCharter returns the charter of a federation with the given founders. All of them must pass the same values.
func NewCharter(
	ctx context.Context, c member.Config, name, network string, cards []*membership.Card,
) (*membership.Charter, error) {
	// A repeated call reuses the stored modules. A new plan would need the Bitcoin node, and would have different
	// versions after an upgrade.
	if stored, err := c.Dir.Charter(); err == nil && (c.Funds == nil || c.Funds.HasTerms(stored.Modules)) {
		return membership.NewCharter(name, network, cards, stored.Modules)
	}

	plan, err := newPlan(ctx, c, name, network, len(cards))
	if err != nil {
		return nil, err
	}
	return membership.NewCharter(plan.Name, plan.Network, cards, plan.Modules)
}

// Adopt makes the member a founder of the charter's federation. It's idempotent.
func Adopt(ctx context.Context, c member.Config, charter *membership.Charter) error {
	hasCharter, err := c.Dir.HasCharter(charter)
	if err != nil {
		return err
	}
	if hasCharter {
		err = c.CheckModules(charter.Modules)
	} else {
		err = cmp.Or(checkPlan(ctx, c, charter.Plan(), charter.Founders...), checkAddresses(c, charter.Founders))
	}
	if err != nil {
		return err
	}

	if err := checkPassphrase(c); err != nil {
		return err
	}
	return c.Dir.AdoptCharter(charter)
}

// Join makes the member a node of the invitation's federation. It's idempotent.
func Join(c member.Config, invitation *membership.Invitation) error {
	if err := c.CheckModules(invitation.Charter.Modules); err != nil {
		return err
	}
	card, err := c.Dir.Card()
	if err != nil {
		return err
	}
	if c.Funds != nil {
		if err := c.Funds.CheckSettings(invitation.Charter.Network); err != nil {
			return err
		}
		if err := c.Funds.CheckCards(invitation.Charter.Plan(), card); err != nil {
			return err
		}
	}
	if err := checkPassphrase(c); err != nil {
		return err
	}

	// The charter is written last, so a crash can leave an invitation without one.
	hasCharter, err := c.Dir.HasCharter(invitation.Charter)
	if err != nil {
		return err
	}
	if c.Funds != nil && !hasCharter {
		if err := c.Funds.CheckTerms(invitation.Charter.Modules); err != nil {
			return err
		}
	}
	old, _ := c.Dir.Invitation() // A damaged invitation will be replaced.
	if hasCharter && old != nil && old.String() == invitation.String() {
		return nil
	}

	if err := c.Dir.CheckFresh(invitation, c.RecoveryCopy); err != nil {
		return err
	}
	return c.Dir.Join(invitation)
}

// checkPassphrase verifies the passphrase and the card, if the caller provided a passphrase. Storing a charter doesn't
// require any keys, but the others would be left waiting for a member that can't start.
func checkPassphrase(c member.Config) error {
	if len(c.Passphrase) == 0 {
		return nil
	}
	_, err := c.Dir.Unlock(c.Passphrase)
	return err
}

// checkPlan checks that this member can create the planned federation with the owners of these cards.
func checkPlan(ctx context.Context, c member.Config, plan membership.Plan, cards ...*membership.Card) error {
	if err := c.CheckModules(plan.Modules); err != nil {
		return err
	}
	if c.Funds == nil {
		return nil
	}

	if err := cmp.Or(c.Funds.CheckSettings(plan.Network), c.Funds.CheckTerms(plan.Modules)); err != nil {
		return err
	}
	if err := c.Funds.CheckBirthday(ctx, plan); err != nil {
		return err
	}
	return c.Funds.CheckCards(plan, cards...)
}
