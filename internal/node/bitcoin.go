package node

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/frostfed/frostfed/bitcoin"
	backend "github.com/frostfed/frostfed/bitcoin/chain"
	"github.com/frostfed/frostfed/internal/base/hint"
	"github.com/frostfed/frostfed/internal/member"
	"github.com/frostfed/frostfed/internal/member/chainnode"
	"github.com/frostfed/frostfed/internal/member/core"
	"github.com/frostfed/frostfed/modules/approval"
	"github.com/frostfed/frostfed/modules/bonds"
	"github.com/frostfed/frostfed/modules/chain"
	"github.com/frostfed/frostfed/modules/hub"
	"github.com/frostfed/frostfed/modules/treasury"
	"github.com/frostfed/frostfed/modules/wallet"
	"github.com/frostfed/frostfed/protocols"
	"github.com/frostfed/frostfed/protocols/membership"
	"github.com/frostfed/frostfed/protocols/module"
)

// Errors about a federation that holds bitcoin.
var (
	ErrNoChain  = hint.New(core.ErrNoNode.Error(), "set Config.Chain")
	ErrBirthday = errors.New("invalid birthday")
)

// moneyModules names the modules that package core creates if a charter lists them.
var moneyModules = []string{chain.Name, wallet.Name, approval.Name, treasury.Name, bonds.Name, hub.Name}

// Bitcoin holds a member's own settings for a federation that holds bitcoin. Package frostfed documents the fields.
type Bitcoin struct {
	Chain  backend.Backend
	Poll   time.Duration
	FeeMax bitcoin.SatPerKWU

	// Limits.Allowed is ignored. It follows from the addresses in AllowedPayees.
	Limits        approval.Limits
	AllowedPayees []string

	Validator member.SpendValidator
	Pool      Pool
	Modules   []WalletModule
}

// A WalletModule is a module of the application that builds on the modules for money.
type WalletModule struct {
	Name    string
	Version uint32
	New     func(*membership.Charter, chain.Node, *core.Bitcoin) module.Instance
}

// Terms are what the founders of a federation that holds bitcoin agree on. Package frostfed documents the fields.
type Terms struct {
	Birthday bitcoin.Height
	Margin   uint32
	Bonds    *bonds.Params
	Pool     *hub.Params
}

// TermsOf returns the terms in a charter's list of modules, or nil if the federation holds no bitcoin.
func TermsOf(specs []membership.ModuleSpec) (*Terms, error) {
	params, err := paramsOf(specs, chain.Name, chain.DecodeParams)
	if params == nil {
		return nil, err
	}
	terms := &Terms{Birthday: params.Birthday, Margin: params.Margin}
	if terms.Bonds, err = paramsOf(specs, bonds.Name, bonds.DecodeParams); err != nil {
		return nil, err
	}
	if terms.Pool, err = paramsOf(specs, hub.Name, hub.DecodeParams); err != nil {
		return nil, err
	}
	return terms, nil
}

// paramsOf returns the settings of a module, or nil if the list lacks that module.
func paramsOf[P any](specs []membership.ModuleSpec, name string, decode func([]byte) (P, error)) (*P, error) {
	i := slices.IndexFunc(specs, func(spec membership.ModuleSpec) bool { return spec.Name == name })
	if i < 0 {
		return nil, nil
	}
	params, err := decode(specs[i].Params)
	if err != nil {
		return nil, fmt.Errorf("the settings of module %q: %w", name, err)
	}
	return &params, nil
}

// specs lists the project's modules for a federation with these terms. It asks the node for the birthday's hash.
func (b Bitcoin) specs(ctx context.Context, network string, terms Terms) ([]membership.ModuleSpec, error) {
	params, err := b.chainParams(ctx, network, terms)
	if err != nil {
		return nil, err
	}
	specs := core.BitcoinModules(params)
	if terms.Bonds != nil {
		specs = append(specs, membership.ModuleSpec{Name: bonds.Name, Version: 1, Params: terms.Bonds.Encode()})
	}
	if terms.Pool != nil {
		if err := terms.Pool.Validate(); err != nil { // first, because an overlong script has no encoding
			return nil, err
		}
		specs = append(specs, membership.ModuleSpec{Name: hub.Name, Version: 1, Params: terms.Pool.Encode()})
	}
	_, err = TermsOf(specs) // so that no charter is written that Open would refuse
	return specs, err
}

// chainParams returns the settings of module chain, with the birthday that this member's node has at that height. The
// state can never disconnect its birthday, so the block must be final.
func (b Bitcoin) chainParams(ctx context.Context, networkName string, terms Terms) (chain.Params, error) {
	params := chain.Params{Birthday: terms.Birthday, Margin: terms.Margin}
	if b.Chain == nil {
		return params, ErrNoChain
	}
	network, err := bitcoin.ParseNetwork(networkName)
	if err != nil {
		return params, err
	}
	// The network comes first, because the later checks would blame the node's chain or the birthday.
	if genesis, err := b.Chain.BlockHashAt(ctx, 0); err != nil {
		return params, fmt.Errorf("ask the Bitcoin node: %w", err)
	} else if genesis != *network.Params().GenesisHash {
		return params, fmt.Errorf("the Bitcoin node is not on the network %v", network)
	}
	node := chainnode.New(ctx, b.Chain, network)
	status, err := node.Status()
	if err != nil {
		return params, fmt.Errorf("ask the Bitcoin node: %w", err)
	}
	newest := status.Height - min(status.Height, chain.FinalDepth-1)
	switch {
	case !status.Synced:
		return params, fmt.Errorf("the Bitcoin node is still syncing, at block %d", status.Height)
	case terms.Birthday > newest:
		return params, fmt.Errorf("%w: block %d needs %d confirmations; the newest such block is %d",
			ErrBirthday, terms.Birthday, chain.FinalDepth, newest)
	case terms.Birthday == 0 && network != bitcoin.Regtest:
		return params, fmt.Errorf("%w: the members would read the whole chain; choose block %d", ErrBirthday, newest)
	}
	if params.BirthdayHash, err = node.BlockHash(terms.Birthday); err != nil {
		return params, fmt.Errorf("ask the Bitcoin node for block %d: %w", terms.Birthday, err)
	}
	return params, nil
}

// checkBirthday returns an error unless this member's node has the birthday that another founder has chosen.
func (b Bitcoin) checkBirthday(ctx context.Context, plan membership.Plan) error {
	chosen, err := paramsOf(plan.Modules, chain.Name, chain.DecodeParams)
	if chosen == nil {
		return err
	}
	own, err := b.chainParams(ctx, plan.Network, Terms{Birthday: chosen.Birthday})
	if err == nil && own.BirthdayHash != chosen.BirthdayHash {
		err = fmt.Errorf("%w: this member's node has another block at height %d", ErrBirthday, chosen.Birthday)
	}
	return err
}

// connect completes the daemon's configuration for a federation that holds bitcoin, and does nothing for any other
// federation. The calls to the Bitcoin node end with ctx.
func (c Config) connect(ctx context.Context, charter *membership.Charter, cfg *member.Config) error {
	terms, err := TermsOf(charter.Modules)
	if terms == nil {
		return err
	}
	b := c.Bitcoin
	if b.Chain == nil {
		return ErrNoChain
	}
	network, err := bitcoin.ParseNetwork(charter.Network)
	if err != nil {
		return err
	}
	if b.Poll < 0 || b.FeeMax != 0 && (b.FeeMax < bitcoin.LowestFeeRate || b.FeeMax > bitcoin.MaxFeeRate) {
		return fmt.Errorf("the poll interval %v or the highest fee rate %v is out of range", b.Poll, b.FeeMax)
	}
	if b.Limits, err = b.limits(network); err != nil {
		return err
	}
	node := chainnode.New(ctx, b.Chain, network)
	newTips, unsubscribe := node.Subscribe()
	context.AfterFunc(ctx, unsubscribe)
	cfg.NewTips, cfg.SpendValidator, cfg.SaveClaims = newTips, b.Validator, c.Dir.saveClaims
	cfg.Core.Bitcoin = &core.BitcoinConfig{
		Node:         &loggedNode{Node: node, lifetime: ctx, log: c.Log},
		FeeMax:       b.FeeMax,
		Poll:         milliseconds(b.Poll),
		Limits:       b.Limits,
		HasValidator: b.Validator != nil,
		Modules: func(below *core.Bitcoin) []module.Instance {
			create := func(m WalletModule) module.Instance { return m.New(charter, node, below) }
			return protocols.Map(b.Modules, create)
		},
	}
	if terms.Pool != nil {
		cfg.Core.Bitcoin.Pool, err = b.Pool.config(ctx, c.Dir, c.Log)
	}
	return err
}

// limits returns the limits with the scripts of the allowed payees.
func (b Bitcoin) limits(network bitcoin.Network) (_ approval.Limits, err error) {
	b.Limits.Allowed = make([][]byte, len(b.AllowedPayees))
	for i, address := range b.AllowedPayees {
		if b.Limits.Allowed[i], err = bitcoin.ParseAddress(network, address); err != nil {
			return approval.Limits{}, fmt.Errorf("the allowed payee %q: %w", address, err)
		}
	}
	return b.Limits, nil
}

// SetLimits gives the running member the limits and the allowed payees of b.
func (n *Node) SetLimits(ctx context.Context, b Bitcoin) error {
	network, err := bitcoin.ParseNetwork(n.Charter.Network)
	if err != nil {
		return err
	}
	limits, err := b.limits(network)
	if err != nil {
		return err
	}
	return n.Policy().SetLimits(ctx, limits)
}

// milliseconds rounds up, because zero selects a default.
func milliseconds(d time.Duration) protocols.Time {
	return protocols.Time((d + time.Millisecond - 1).Milliseconds())
}
