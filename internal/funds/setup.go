package funds

import (
	"context"
	"errors"
	"fmt"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/funds/chainnode"
	"github.com/frostfed/frostfed/internal/funds/modules/bonds"
	"github.com/frostfed/frostfed/internal/funds/modules/chainstate"
	"github.com/frostfed/frostfed/internal/funds/pool/poolstate"
	"github.com/frostfed/frostfed/internal/funds/wiring"
	"github.com/frostfed/frostfed/protocols/membership"
)

// ErrBirthday is returned if the birthday isn't a final block according to this member's Bitcoin node.
var ErrBirthday = errors.New("invalid birthday")

// maxFullScan is the longest chain on which the birthday may be the genesis block. A new private signet has no other
// final block, and may grow before the last founder checks the charter.
const maxFullScan = 1000

// RefundAddress implements [member.Funds].
func (c Config) RefundAddress() string { return c.Refund }

// Modules implements [member.Funds]. It gets the birthday's block hash from the Bitcoin node.
func (c Config) Modules(ctx context.Context, network string) ([]membership.ModuleSpec, error) {
	terms := c.Terms
	params, err := c.chainParams(ctx, network, terms)
	if err != nil {
		return nil, err
	}

	specs := wiring.BitcoinModules(params)
	if terms.Bonds != nil {
		specs = append(specs, membership.NewModuleSpec(new(bonds.Module), terms.Bonds.Encode()))
	}
	if terms.Pool != nil {
		if err := terms.Pool.Validate(); err != nil { // before Encode, which can't handle an overlong script
			return nil, err
		}
		specs = append(specs, membership.NewModuleSpec(new(poolstate.Module), terms.Pool.Encode()))
	}

	_, err = TermsOf(specs) // never write a charter that Open would reject
	return specs, err
}

// chainParams returns the chain module's settings, taking the birthday's hash from this member's Bitcoin node. The
// birthday must be final, because the replicated state can never disconnect that block.
func (c Config) chainParams(ctx context.Context, networkName string, terms Terms) (chainstate.Params, error) {
	params := chainstate.Params{Birthday: terms.Birthday, GapLimit: terms.GapLimit}
	if c.Chain == nil {
		return params, ErrNoChain
	}
	network, err := bitcoin.ParseNetwork(networkName)
	if err != nil {
		return params, err
	}

	// Check the network first. With a node on the wrong network, the later checks would give misleading errors about
	// its chain or the birthday.
	genesis, err := c.Chain.BlockHashAt(ctx, 0)
	if err != nil {
		return params, fmt.Errorf("query the Bitcoin node: %w", err)
	}
	if genesis != *network.Params().GenesisHash {
		return params, fmt.Errorf("the Bitcoin node is not on %v", network)
	}

	node, status, err := chainnode.Synced(ctx, c.Chain, network, c.Headers)
	if err != nil {
		return params, fmt.Errorf("query the Bitcoin node: %w", err)
	}

	newest := status.Height - min(status.Height, chainstate.FinalDepth-1)
	if terms.Birthday > newest {
		return params, fmt.Errorf("%w: block %d needs %d confirmations; the latest eligible block is %d",
			ErrBirthday, terms.Birthday, chainstate.FinalDepth, newest)
	}
	if terms.Birthday == 0 && status.Height > maxFullScan && network != bitcoin.Regtest {
		return params, fmt.Errorf("%w: the members would have to scan the whole chain; use block %d",
			ErrBirthday, newest)
	}

	params.BirthdayHash, err = node.BlockHash(terms.Birthday)
	if err != nil {
		return params, fmt.Errorf("query the Bitcoin node for block %d: %w", terms.Birthday, err)
	}
	return params, nil
}

// CheckBirthday implements [member.Funds].
func (c Config) CheckBirthday(ctx context.Context, plan membership.Plan) error {
	chosen, err := wiring.ParamsOf(plan.Modules, chainstate.Name, chainstate.DecodeParams)
	if chosen == nil {
		return err
	}
	own, err := c.chainParams(ctx, plan.Network, Terms{Birthday: chosen.Birthday})
	if err == nil && own.BirthdayHash != chosen.BirthdayHash {
		err = fmt.Errorf("%w: this member's Bitcoin node has a different block at height %d",
			ErrBirthday, chosen.Birthday)
	}
	return err
}

// CheckCards implements [member.Funds].
func (Config) CheckCards(plan membership.Plan, cards ...*membership.Card) error {
	if terms, err := wiring.ParamsOf(plan.Modules, bonds.Name, bonds.DecodeParams); terms == nil {
		return err // nil in a federation without bonds
	}
	network, err := bitcoin.ParseNetwork(plan.Network)
	if err != nil {
		return err
	}

	var problems []error
	for _, card := range cards {
		problems = append(problems, bonds.CheckCard(network, card))
	}
	return errors.Join(problems...)
}
