package demo

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"

	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed"
	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/frostfedtest"
	"github.com/frostfed/frostfed/funds"
	"github.com/frostfed/frostfed/pool"
	"github.com/frostfed/frostfed/pool/watchtower"
)

const (
	// MaxMiners is the largest pool the demo supports. Up to this size, every miner's share is worth paying.
	MaxMiners = 5000

	coinbaseMaturity = 100

	// maxFeePercent is how much of its share a miner can lose to fees before the demo fails.
	maxFeePercent = 2
)

// poolTerms shortens mainnet's periods from weeks to hours, so that the demo only needs a few hundred blocks.
var poolTerms = funds.PoolTerms{
	PaydayEvery:   20,
	RenewAfter:    150,
	FallbackDelay: 200,
	FeeTierDelay:  10,
	IdleAfter:     10_000,
}

// A miningPool is a federation that holds a mining pool's rewards.
type miningPool struct {
	*stage
	federation frostfed.FederationID
	watchtower *watchtower.Watchtower

	// weights is each miner's weight in every reward, by address. smallest is the miner with the lowest weight.
	weights  map[string]uint64
	smallest string

	// earned is each miner's share of the rewards so far, rounded down. rewards is the number of rewards.
	earned  map[string]bitcoin.Sat
	rewards int

	// paid is the total paid to miners on chain as of the last audit, and payments is the number of transactions.
	paid     bitcoin.Sat
	payments int
}

// Pool runs a demo in which a federation pays a pool's miners, and fallback payouts pay the next reward after every
// member has disappeared. miners must be between 1 and MaxMiners.
func Pool(ctx context.Context, options Options, miners int) error {
	p := &miningPool{
		stage:   newStage(ctx, options),
		weights: make(map[string]uint64),
		earned:  make(map[string]bitcoin.Sat),
	}
	for i := range miners { // a few large miners and many small ones, as in real pools
		p.smallest = minerAddress(i)
		p.weights[p.smallest] = uint64(1_000_000 / (i + 1))
	}

	steps := []func() error{p.createFederation, p.findBlock, p.payday, p.findBlock, p.vanish, p.payByFallbacks}
	p.step("Four members create a federation to hold the rewards of a pool with %d miners", miners)
	return p.play(4, nil, steps,
		frostfedtest.WithNames("alice", "bob", "carol", "dave"), frostfedtest.WithPool(poolTerms))
}

func minerAddress(i int) string { return addressOf(fmt.Sprint("miner ", i)) }

func (p *miningPool) createFederation() error {
	status, err := p.status()
	if err != nil {
		return err
	}
	address, err := funds.PoolOf(p.Member("alice")).Address(p.ctx)
	if err != nil {
		return err
	}
	p.fact("%s: %s", formatThreshold(status), address)
	p.federation = status.Federation
	return nil
}

func (p *miningPool) publicFiles() watchtower.Dir {
	return watchtower.Dir(filepath.Join(p.Config("alice").Dir, "public"))
}

func (p *miningPool) findBlock() error {
	p.step("The pool finds a block whose coinbase has a single output")
	hash := p.MineReward(p.weights)
	block, err := p.Regtest().Block(p.ctx, hash)
	if err != nil {
		return err
	}

	reward := uint64(block.Transactions[0].TxOut[0].Value)
	var total uint64
	for _, weight := range p.weights {
		total += weight
	}
	for miner, weight := range p.weights {
		p.earned[miner] += bitcoin.Sat(reward * weight / total)
	}
	p.rewards++

	part := bitcoin.Sat(reward * p.weights[p.smallest] / total)
	query := pool.Query{Federation: p.federation, Miner: p.smallest, Node: watchtower.Node(p.ctx, p.Regtest())}
	var report *pool.Report
	err = p.await(func() error {
		var err error
		report, err = pool.Check(p.publicFiles(), query)
		if err != nil {
			return err
		}
		if report.Provisional < part || report.Provisional > part+1 || report.Uncovered > 0 {
			return fmt.Errorf("the smallest miner has %s, with %s not covered by a fallback payout; want %s covered",
				btc(report.Provisional), btc(report.Uncovered), btc(part))
		}
		return report.Err()
	})
	if err != nil {
		return err
	}

	p.fact("the members split %s among the miners and presign fallback payouts", btc(bitcoin.Sat(reward)))
	p.fact("the smallest miner uses the public files to verify its %s and fallback payout", btc(report.Provisional))
	return nil
}

func (p *miningPool) payday() error {
	p.step("%d blocks later, the reward has matured and it's payday", coinbaseMaturity)
	p.Mine(coinbaseMaturity - 1)
	for {
		p.AwaitBroadcast()
		p.Mine(1)
		chain, err := p.readBlocks()
		if err != nil {
			return err
		}
		if err := p.audit(chain); err == nil || p.ctx.Err() != nil {
			return err
		}
	}
}

// audit verifies that every miner has been paid its full earnings on chain, minus fees. If so, it reports what was paid
// since the last audit.
func (p *miningPool) audit(chain chainView) error {
	var paid bitcoin.Sat
	for miner, part := range p.earned {
		got := chain.received[miner]
		most := part + bitcoin.Sat(p.rewards) // each share was rounded down by less than a satoshi
		least := part - part*maxFeePercent/100
		if got > most || got < least {
			return fmt.Errorf("the chain shows %s paid to %s, which earned %s", btc(got), miner, btc(part))
		}
		paid += got
	}

	var payments int
	for _, tx := range chain.txs {
		if slices.ContainsFunc(tx.TxOut, p.paysMiner) {
			payments++
		}
	}

	p.fact("%d transactions pay %s, and the chain shows that all %d miners were paid",
		payments-p.payments, btc(paid-p.paid), len(p.earned))
	p.paid = paid
	p.payments = payments
	return nil
}

func (p *miningPool) paysMiner(out *wire.TxOut) bool {
	address, err := bitcoin.EncodeAddress(bitcoin.Regtest, out.PkScript)
	return err == nil && p.weights[address] > 0
}

// vanish stops all the members, leaving only a watchtower with a copy of the public files.
func (p *miningPool) vanish() error {
	p.step("A watchtower with no keys copies the public files, and then every member disappears")
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return err
	}
	server := &http.Server{Handler: p.publicFiles(), ReadHeaderTimeout: stepTimeout}
	go func() { _ = server.Serve(listener) }() // runs until Close; the watchtower reports any earlier failure

	p.watchtower, err = watchtower.New(watchtower.Config{
		Federation: p.federation,
		Mirrors:    []string{"http://" + listener.Addr().String()},
		Dir:        watchtower.Dir(p.Config("watchtower").Dir),
		Backend:    p.Regtest(),
		Timeout:    stepTimeout,
	})
	if err == nil {
		err = p.await(func() error { return p.watchtower.Sync(p.ctx) })
	}
	closeErr := server.Close()
	if err := errors.Join(err, closeErr); err != nil {
		return err
	}

	for _, name := range p.Names() {
		p.Stop(name)
		if err := os.RemoveAll(p.Config(name).Dir); err != nil {
			return err
		}
	}
	p.fact("%s are stopped, and their directories are deleted along with every key share", joinNames(p.Names()))
	return nil
}

func (p *miningPool) payByFallbacks() error {
	delay := poolTerms.FallbackDelay
	p.step("After %d blocks (%d on mainnet), the timelocks expire and the watchtower sends the fallback payouts",
		delay, pool.DefaultTerms().FallbackDelay)
	if err := p.mineAlone(int(delay)); err != nil {
		return err
	}
	for range 2 { // one block for the root transaction that splits the UTXO, and one for the payments to miners
		sendErr := p.watchtower.Send(p.ctx)
		mineErr := p.mineAlone(1)
		if err := errors.Join(sendErr, mineErr); err != nil {
			return err
		}
	}

	chain, err := p.readBlocks()
	if err != nil {
		return err
	}
	return p.audit(chain)
}
