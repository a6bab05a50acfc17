package demo

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"time"

	"github.com/btcsuite/btcd/chainhash/v2"
	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/api/client"
	pb "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/bitcoin/chain/regtest"
	"github.com/frostfed/frostfed/funds"
	"github.com/frostfed/frostfed/internal/funds/chaintest"
)

const (
	// WeightsPath is the route of [LivePool.ServeWeights], and the path in the members' pool.url.
	WeightsPath = "/weights/{block}"

	// liveBlockInterval is slow enough to keep the rewards worth paying for hours, even though regtest halves the
	// subsidy every 150 blocks.
	liveBlockInterval = 10 * time.Second

	// paydayPause is how long mining stops when a payday goes in flight, so that there's time to look at it.
	paydayPause = 30 * time.Second

	// The pool finds one in every rewardEvery blocks. Its first reward matures two blocks after Start, which leaves
	// time to open the pages before the first payday.
	rewardEvery = 6
	firstReward = 4
	startHeight = coinbaseMaturity + 1

	livePaydayEvery = 12 // blocks
	liveMiners      = 4

	// askTimeout stops a frozen member from holding up mining.
	askTimeout = 2 * time.Second
)

// LivePoolTerms returns the terms for a [LivePool]'s federation.
func LivePoolTerms() *funds.PoolTerms {
	terms := funds.DefaultPoolTerms()
	terms.PaydayEvery = livePaydayEvery
	return &terms
}

// A LivePool plays the mining pool in 'frostfed demo local --pool'. It mines the chain, acts as the members' pool node,
// and announces rewards and paydays. Everything it needs is on the chain, so it can resume after a restart.
//
// ServeWeights is safe for concurrent use, but the other methods aren't.
type LivePool struct {
	chain *regtest.Chain
	out   io.Writer

	// members is set by Start, and script is the pool's address as last reported by one of them.
	members []*client.Client
	script  []byte

	nextBlock   time.Time
	wasInFlight bool
}

// NewLivePool returns a pool that mines on chain and writes its announcements to out.
func NewLivePool(chain *regtest.Chain, out io.Writer) *LivePool {
	return &LivePool{chain: chain, out: out}
}

// Miners returns the sample miners' addresses, largest first.
func (*LivePool) Miners() []string {
	addresses := make([]string, liveMiners)
	for i := range addresses {
		addresses[i] = minerAddress(i)
	}
	return addresses
}

// Summary describes the pool's schedule.
func (*LivePool) Summary() string {
	return fmt.Sprintf("A block is mined every %v, and the pool finds one in %d. Paydays are %d blocks apart and are\n"+
		"announced below. A new pool's first payday confirms in about a minute.",
		liveBlockInterval, rewardEvery, livePaydayEvery)
}

// ServeWeights answers the members' queries. The weights vary from block to block but only depend on its hash, so every
// member gets the same answer.
func (p *LivePool) ServeWeights(w http.ResponseWriter, r *http.Request) {
	var block chainhash.Hash
	if err := chainhash.Decode(&block, r.PathValue("block")); err != nil {
		http.Error(w, "invalid block hash", http.StatusBadRequest)
		return
	}
	if _, err := p.chain.Header(r.Context(), block); err != nil {
		http.Error(w, "unknown block", http.StatusAccepted)
		return
	}

	weights := make(map[string]int)
	for i, address := range p.Miners() {
		weights[address+".rig1"] = (1000 + int(block[i])) / (i + 1)
	}
	_ = json.NewEncoder(w).Encode(map[string]any{"version": 1, "weights": weights}) // if this fails, the member retries
}

// Start mines until the pool's first reward has nearly matured, or one block if the chain is already that long. It
// fails if the members don't have an address yet, and can be called again.
func (p *LivePool) Start(ctx context.Context, members []*client.Client) error {
	p.members = members
	p.updateAddress(p.status(ctx).GetAddress())
	if p.script == nil {
		return errors.New("the pool has no address yet")
	}

	for {
		height, _, err := p.mine(ctx)
		if err != nil {
			return err
		}
		if height >= startHeight {
			p.nextBlock = time.Now().Add(liveBlockInterval)
			return nil
		}
	}
}

// Tick announces any new payday, and mines a block if one is due. Call it about once a second after Start.
func (p *LivePool) Tick(ctx context.Context) error {
	if status := p.status(ctx); status != nil { // If no member answers, the old address still works.
		p.updateAddress(status.Address)
		p.watchPayday(status.InFlightSat > 0)
	}
	if time.Now().Before(p.nextBlock) {
		return nil
	}
	p.nextBlock = time.Now().Add(liveBlockInterval)

	height, block, err := p.mine(ctx)
	if err != nil {
		return err
	}
	if isPoolBlock(height) {
		reward := bitcoin.Sat(block.Transactions[0].TxOut[0].Value)
		fmt.Fprintf(p.out, "Block %d: the pool found a block and earned %s.\n", height, btc(reward))
	}
	for _, tx := range block.Transactions {
		if count, total := p.paidBy(tx); count > 0 {
			fmt.Fprintf(p.out, "Block %d: payday confirmed. %d miners received %s in %v.\n",
				height, count, btc(total), tx.TxHash())
		}
	}
	return nil
}

func isPoolBlock(height int32) bool { return height%rewardEvery == firstReward }

// mine adds one block to the chain.
func (p *LivePool) mine(ctx context.Context) (height int32, block *wire.MsgBlock, err error) {
	tip, err := p.chain.Tip(ctx)
	if err != nil {
		return 0, nil, err
	}
	height = tip.Height + 1

	// Miners are warned about a statement whose block is old or in the future, so follow the real clock.
	blocksEarly := max(0, startHeight-height)
	p.chain.SetTime(time.Now().Add(-time.Duration(blocksEarly) * liveBlockInterval))

	payTo := chaintest.Script()
	if isPoolBlock(height) {
		payTo = p.script
	}
	hashes, err := p.chain.Mine(1, payTo)
	if err != nil {
		return 0, nil, err
	}
	block, err = p.chain.Block(ctx, hashes[0])
	return height, block, err
}

// paidBy returns how many of the miners tx pays, and how much.
func (p *LivePool) paidBy(tx *wire.MsgTx) (count int, total bitcoin.Sat) {
	for _, out := range tx.TxOut {
		address, err := bitcoin.EncodeAddress(bitcoin.Regtest, out.PkScript)
		if err == nil && slices.Contains(p.Miners(), address) {
			count++
			total += bitcoin.Sat(out.Value)
		}
	}
	return count, total
}

// updateAddress follows the pool's address across membership changes.
func (p *LivePool) updateAddress(address string) {
	script, err := bitcoin.ParseAddress(bitcoin.Regtest, address)
	if err != nil {
		return // There's no address yet.
	}

	if p.script != nil && !slices.Equal(script, p.script) {
		fmt.Fprintf(p.out, "The pool now mines to its new address, %s.\n", address)
	}
	p.script = script
}

// watchPayday announces a payday when it goes in flight.
func (p *LivePool) watchPayday(isInFlight bool) {
	if isInFlight && !p.wasInFlight {
		fmt.Fprintf(p.out, "A payday is in flight. Mining pauses for %v so that you can look at it.\n", paydayPause)
		p.nextBlock = time.Now().Add(paydayPause)
	}
	p.wasInFlight = isInFlight
}

// status returns the pool's status from the first member that answers, or nil. The user is free to stop any of them.
func (p *LivePool) status(ctx context.Context) *pb.Pool {
	for _, member := range p.members {
		ctx, cancel := context.WithTimeout(ctx, askTimeout)
		status, err := member.GetPool(ctx, &pb.GetPoolRequest{})
		cancel()
		if err == nil {
			return status
		}
	}
	return nil
}
