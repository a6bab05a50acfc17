package setup

import (
	"errors"
	"fmt"
	"math"
	"slices"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/cmd/node/internal/cli"
	"github.com/frostfed/frostfed/cmd/node/internal/config"
	"github.com/frostfed/frostfed/funds"
)

// termFlags holds the 'frostfed create' flags that set the charter's terms.
type termFlags struct {
	hasPool  bool
	birthday uint32

	bond, entryFee string
	penalties      []uint
	bonds          funds.BondTerms

	feeAddress, minCredit string
	pool                  funds.PoolTerms
}

// Flag names, grouped by the section of the terms they configure.
var (
	bitcoinFlagNames = []string{"birthday", "bonds", "pool"}
	bondFlagNames    = []string{
		"entry-fee", "exit-delay", "deposit-delay", "bond-renewal", "leave-timeout", "penalties",
	}
	poolFlagNames = []string{
		"payday-every", "pool-renewal", "fallback-delay", "fee-tier-delay",
		"federation-fee", "federation-fee-address", "min-credit",
	}
)

func (t *termFlags) add(cmd *cobra.Command) {
	t.bonds = funds.DefaultBondTerms(0)
	t.pool = funds.DefaultPoolTerms()

	flags := cmd.Flags()
	blocks := func(field *uint16, name, usage string) { flags.Uint16Var(field, name, *field, usage) }
	flags.Uint32Var(&t.birthday, "birthday", 0,
		"`height` after which members scan the chain (default a recent final block from your node)")

	b := &t.bonds
	penalties := []uint{uint(b.Penalties.Downtime), uint(b.Penalties.Fault), uint(b.Penalties.Equivocation)}
	flags.StringVar(&t.bond, "bonds", "", "require each member to lock at least this `amount`, such as 0.1btc")
	flags.StringVar(&t.entryFee, "entry-fee", fmt.Sprintf("%dsat", b.EntryFee),
		"`amount` that each deposit adds to the fee reserve")
	blocks(&b.Delay, "exit-delay", "`blocks` until a member can withdraw its bond unilaterally")
	blocks(&b.DepositDelay, "deposit-delay", "`blocks` until a pending member can reclaim its deposit")
	blocks(&b.Renewal, "bond-renewal", "`blocks` until bonds are renewed, which resets their exit delay")
	blocks(&b.LeaveTimeout, "leave-timeout", "`blocks` until a member that asked to leave is refunded")
	flags.UintSliceVar(&t.penalties, "penalties", penalties,
		"penalties for downtime, a fault and equivocation, in basis `points` of the bond")

	p := &t.pool
	flags.BoolVar(&t.hasPool, "pool", false, "hold a mining pool's rewards and pay its miners")
	blocks(&p.PaydayEvery, "payday-every", "minimum number of `blocks` between paydays")
	blocks(&p.RenewAfter, "pool-renewal", "`blocks` until a UTXO is renewed, which resets its fallback delay")
	blocks(&p.FallbackDelay, "fallback-delay", "`blocks` until a fallback payout can be broadcast")
	blocks(&p.FeeTierDelay, "fee-tier-delay", "`blocks` between the fee tiers of a fallback payout")
	flags.Uint16Var(&p.FederationFee.BasisPoints, "federation-fee", 0,
		"the federation's fee on each reward, in basis `points`")
	flags.StringVar(&t.feeAddress, "federation-fee-address", "",
		"`address` that receives the federation fee")
	flags.StringVar(&t.minCredit, "min-credit", fmt.Sprintf("%dsat", p.MinCredit),
		"`amount` from one block that always opens an account; less has a proportional chance")
	cmd.MarkFlagsRequiredTogether("federation-fee", "federation-fee-address")
	cmd.SetUsageFunc(groupedUsage)
}

// groupedUsage prints the bond and pool tuning flags under separate headings, since few founders need them.
func groupedUsage(cmd *cobra.Command) error {
	// moveOut hides the named flags from the main list and returns their usage text.
	moveOut := func(names []string) string {
		group := new(pflag.FlagSet)
		for _, name := range names {
			shown := *cmd.Flag(name)
			shown.Hidden = false
			group.AddFlag(&shown)
			cmd.Flag(name).Hidden = true
		}
		return group.FlagUsages()
	}
	bondFlags := moveOut(bondFlagNames)
	poolFlags := moveOut(poolFlagNames)

	if err := cmd.Root().UsageFunc()(cmd); err != nil {
		return err
	}
	cmd.Printf("\nWith --bonds:\n%s\nWith --pool:\n%s", bondFlags, poolFlags)
	return nil
}

// given returns the names of the term flags that were set on the command line.
func (t *termFlags) given(cmd *cobra.Command) []string {
	return changedFlags(cmd, bitcoinFlagNames, bondFlagNames, poolFlagNames)
}

func changedFlags(cmd *cobra.Command, names ...[]string) []string {
	return slices.DeleteFunc(slices.Concat(names...), func(name string) bool { return !cmd.Flags().Changed(name) })
}

// terms builds the charter terms from the flags. It returns nil if network is empty.
func (t *termFlags) terms(cmd *cobra.Command, network string) (*funds.Terms, error) {
	hasBonds := cmd.Flags().Changed("bonds")
	if given := changedFlags(cmd, bitcoinFlagNames); network == "" && len(given) > 0 {
		err := fmt.Errorf("--%s requires a federation that holds bitcoin", given[0])
		return nil, cli.Usage(err, "choose a network with 'frostfed init --network NETWORK'")
	}
	if given := changedFlags(cmd, bondFlagNames); !hasBonds && len(given) > 0 {
		return nil, cli.Usage(fmt.Errorf("--%s only applies to bonds", given[0]), "add --bonds")
	}
	if given := changedFlags(cmd, poolFlagNames); !t.hasPool && len(given) > 0 {
		return nil, cli.Usage(fmt.Errorf("--%s only applies to pools", given[0]), "add --pool")
	}
	if network == "" {
		return nil, nil
	}

	terms := &funds.Terms{Birthday: bitcoin.Height(t.birthday)}
	var err error
	if hasBonds {
		if terms.Bonds, err = t.bondTerms(); err != nil {
			return nil, cli.Usage(err, "")
		}
	}
	if t.hasPool {
		if terms.Pool, err = t.poolTerms(network); err != nil {
			return nil, cli.Usage(err, "")
		}
	}
	return terms, nil
}

func (t *termFlags) bondTerms() (*funds.BondTerms, error) {
	p := t.bonds
	var err error
	if p.Amount, err = config.Amount(t.bond).Sat(); err != nil {
		return nil, fmt.Errorf("--bonds: %w", err)
	}
	if p.EntryFee, err = config.Amount(t.entryFee).Sat(); err != nil {
		return nil, fmt.Errorf("--entry-fee: %w", err)
	}

	if len(t.penalties) != 3 || slices.Max(t.penalties) > math.MaxUint16 {
		return nil, errors.New("--penalties needs three numbers up to 10000, such as 500,2000,10000")
	}
	p.Penalties.Downtime = uint16(t.penalties[0])
	p.Penalties.Fault = uint16(t.penalties[1])
	p.Penalties.Equivocation = uint16(t.penalties[2])
	return &p, p.Check()
}

func (t *termFlags) poolTerms(networkName string) (*funds.PoolTerms, error) {
	p := t.pool
	network, err := bitcoin.ParseNetwork(networkName)
	if err == nil && t.feeAddress != "" {
		p.FederationFee.Script, err = bitcoin.ParseAddress(network, t.feeAddress)
	}
	if err != nil {
		return nil, fmt.Errorf("--federation-fee-address: %w", err)
	}
	if p.MinCredit, err = config.Amount(t.minCredit).Sat(); err != nil {
		return nil, fmt.Errorf("--min-credit: %w", err)
	}
	return &p, p.Check()
}
