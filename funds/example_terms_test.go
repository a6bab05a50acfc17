package funds_test

import (
	"context"
	"fmt"
	"log"

	"github.com/btcsuite/btcd/chainhash/v2"

	"github.com/frostfed/frostfed"
	"github.com/frostfed/frostfed/funds"
	"github.com/frostfed/frostfed/pool"
)

func ExampleBonds_DepositAddress() {
	var ctx context.Context
	var joiner, member *frostfed.Member
	var card frostfed.Card
	var committee uint32 // from Status.Committee
	var pay func(funds.Payee)

	// On a quorum of members:
	if err := member.Admit(ctx, committee, card); err != nil {
		log.Fatal(err)
	}

	// On the new member, after Join and Open:
	deposit, err := funds.BondsOf(joiner).DepositAddress(ctx)
	if err != nil {
		log.Fatal(err)
	}
	pay(deposit) // from any wallet
}

func ExampleExit() {
	var ctx context.Context
	var cfg frostfed.Config
	var ownAddress string

	exits, err := funds.Exit(ctx, cfg, funds.BondExitOptions{To: ownAddress})
	if err != nil {
		log.Fatal(err)
	}
	for _, exit := range exits {
		if exit.Err != nil {
			log.Print(exit.Err) // such as ErrTooEarly, with the first block that can include the transaction
		} else {
			fmt.Println("sent", exit.Tx.TxID())
		}
	}
}

func ExamplePoolConfig() {
	var cfg funds.Config
	var weightsOf func(context.Context, chainhash.Hash) (map[string]uint64, error)

	cfg.Terms.Pool = new(funds.DefaultPoolTerms())           // for the founders
	cfg.Terms.Bonds = new(funds.DefaultBondTerms(5_000_000)) // a pool can have bonds too
	cfg.Pool = funds.PoolConfig{
		Dir: "/var/www/pool",
		Shares: func(ctx context.Context, block chainhash.Hash) (pool.Shares, error) {
			weights, err := weightsOf(ctx, block) // from this member's own pool node
			return pool.Shares{Weights: weights}, err
		},
	}
}
