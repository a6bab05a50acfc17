package daemon

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sort"
	"sync"
	"time"

	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/bitcoin/chain"
	"github.com/frostfed/frostfed/internal/hint"
	"github.com/frostfed/frostfed/internal/legacy/federation"
	"github.com/frostfed/frostfed/internal/legacy/federation/ledger"
	"github.com/frostfed/frostfed/internal/policy"
	"github.com/frostfed/frostfed/internal/repeat"
	"github.com/frostfed/frostfed/protocols"
)

const (
	submitTimeout = 20 * time.Second
	readyPeriod   = 5 * time.Second
	readyTimeout  = 10 * time.Second

	// A node that was ready counts as not ready when it said so, or nothing, that many times in
	// a row: a busy one answers the next time, and signing should not stop for it.
	readyTries = 3
	readyAgain = time.Second

	maxTimes = 1 << 16 // a year of blocks, in 4 MB
)

// chainState is what the daemon says of its chain backend.
type chainState struct {
	mu        sync.Mutex
	trouble   error // what Ready or, if that is content, the follower says
	following error // why the follower gets no further
	reached   bool  // the core has every block that the backend had

	times map[bitcoin.Height]time.Time // when blocks were made, as their miners say; at most maxTimes
}

// errBehind is no trouble, but a member that judged by old blocks would take what is over for new.
var errBehind = hint.New("this member still reads the blocks that its Bitcoin node has", "wait until it has read them")

// stuck notes why the follower gets no further, or that it does again.
func (c *chainState) stuck(err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.following = err
}

func (c *chainState) followed() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.following == nil && !c.reached {
		return errBehind
	}
	return c.following
}

// reach notes whether the core has every block, and reports whether that is new.
func (c *chainState) reach(all bool) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	was := c.reached
	c.reached = all
	return was != all
}

func (c *chainState) set(err error) (changed bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	changed = (err == nil) != (c.trouble == nil) || err != nil && err.Error() != c.trouble.Error()
	c.trouble = err
	return changed
}

func (c *chainState) read(height bitcoin.Height, header *wire.BlockHeader) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.times == nil || len(c.times) == maxTimes {
		c.times = make(map[bitcoin.Height]time.Time)
	}
	c.times[height] = header.Timestamp // also of one that takes the place of another
}

// BlockTime returns when the block at a height was made, as its miner says: up to two hours wrong. It is zero
// if this member has not read the block since its start.
func (d *Daemon) BlockTime(height bitcoin.Height) time.Time {
	d.chain.mu.Lock()
	defer d.chain.mu.Unlock()
	return d.chain.times[height]
}

// FindBlockTime is BlockTime also of blocks read before the start: it asks the chain backend for them. It is
// zero if that does not answer before ctx ends.
func (d *Daemon) FindBlockTime(ctx context.Context, height bitcoin.Height) time.Time {
	if made := d.BlockTime(height); !made.IsZero() || ctx.Err() != nil || d.ChainTrouble() != nil {
		return made
	}
	hash, err := d.cfg.Chain.BlockHashAt(ctx, int32(height))
	if err != nil {
		return time.Time{}
	}
	header, err := d.cfg.Chain.Header(ctx, hash)
	if err != nil {
		return time.Time{}
	}
	d.chain.read(height, &header)
	return header.Timestamp
}

// ChainTrouble says why the chain backend cannot be used now, or nil.
func (d *Daemon) ChainTrouble() error {
	d.chain.mu.Lock()
	defer d.chain.mu.Unlock()
	return d.chain.trouble
}

// watchReadiness tells the core whether the chain backend is in sync.
func (d *Daemon) watchReadiness() {
	failures := 0
	for first := true; ; first = false {
		ctx, cancel := context.WithTimeout(d.ctx, readyTimeout)
		err, wait := d.cfg.Chain.Ready(ctx), readyPeriod
		if err == nil { // a backend that lies is content with itself
			err = d.chain.followed()
		}
		if err == nil && d.ChainTrouble() != nil {
			if err = d.caughtUp(ctx); err != nil {
				wait = readyAgain
			}
		}
		cancel()
		if d.ctx.Err() != nil {
			return
		}
		if failures++; err == nil || errors.Is(err, errBehind) {
			failures = 0
		}
		if !first && d.ChainTrouble() == nil && failures > 0 && failures < readyTries {
			wait = readyAgain
		} else if d.chain.set(err) || first {
			if errors.Is(err, errBehind) {
				d.cfg.Log.Info("reading blocks; this member votes for no new payment until it has all")
			} else if err != nil {
				d.cfg.Log.Warn("chain backend is not ready; this member votes for no new payment until it is", "err", err)
			} else {
				d.cfg.Log.Info("chain backend is ready")
			}
			ready := err == nil
			d.enqueue(input{apply: func(now protocols.Time, core *federation.Core) (federation.Effects, error) {
				return core.ChainReady(now, ready), nil
			}})
		}
		select {
		case <-time.After(wait):
		case <-d.reached:
		case <-d.ctx.Done():
			return
		}
	}
}

// caughtUp returns errBehind while the core lacks many blocks of the backend. A node that stood still gets them faster than the
// follower reads them.
func (d *Daemon) caughtUp(ctx context.Context) error {
	tip, err := d.cfg.Chain.Tip(ctx)
	if err != nil {
		return err
	}
	return d.call(ctx, input{reads: true, apply: func(_ protocols.Time, core *federation.Core) (federation.Effects, error) {
		if int32(core.Tip().Height)+startDepth < tip.Height {
			return federation.Effects{}, errBehind
		}
		return federation.Effects{}, nil
	}})
}

// followChain feeds blocks to the core, and begins again after a rescan.
func (d *Daemon) followChain() {
	for d.ctx.Err() == nil {
		ctx, cancel := context.WithCancel(d.ctx)
		watched := make(chan struct{})
		d.wg.Go(func() {
			defer close(watched)
			select {
			case r := <-d.rescans:
				d.cfg.Log.Info("rescanning the chain for new addresses", "from", r.From)
				cancel()
			case <-ctx.Done():
			}
		})
		err := d.follow(ctx)
		cancel()
		<-watched // later it could take a rescan from those who follow next
		if errors.Is(err, chain.ErrTooDeep) {
			d.cfg.Log.Error("reorganisation deeper than the blocks that this member remembers; reading the chain again", "err", err)
			err = d.Do(d.ctx, func(now protocols.Time, core *federation.Core) (federation.Effects, error) {
				return core.ForgetChain(now), nil
			})
		}
		if d.ctx.Err() == nil && err != nil && !errors.Is(err, context.Canceled) {
			d.cfg.Log.Warn("lost the chain backend; reconnecting", "err", err)
			repeat.Pause(d.ctx, readyPeriod)
		}
	}
}

func (d *Daemon) follow(ctx context.Context) error {
	from, begun, err := d.startBlocks(ctx)
	if err != nil {
		return err
	}
	if len(from) > 0 {
		newest := from[len(from)-1]
		if header, err := d.cfg.Chain.Header(ctx, newest.Hash); err == nil { // it may be long until the next one
			d.chain.read(bitcoin.Height(newest.Height), &header)
		}
	}
	d.chain.reach(false)
	var coins received // since the follower last had all blocks: one line of the log for all
	defer coins.write(d)
	reached := func() {
		coins.write(d)
		if d.chain.reach(true) {
			signal(d.reached)
		}
	}
	return chain.Follow(ctx, chain.FollowConfig{Backend: d.cfg.Chain, From: from, Poll: d.cfg.Poll, Trouble: d.chain.stuck, Reached: reached}, func(ev chain.Event) error {
		defer d.look()
		var out []federation.Decision
		err := d.Do(ctx, func(now protocols.Time, core *federation.Core) (e federation.Effects, err error) {
			switch ev := ev.(type) {
			case chain.Connected:
				if begun && len(core.Blocks()) == 0 {
					// The core forgot its blocks since the last one, to read them again. It would take this one
					// as the first, and never see the coins of those between.
					return e, ledger.ErrOrder
				}
				begun = true
				d.chain.read(bitcoin.Height(ev.Height), &ev.Block.Header)
				e, err = core.BlockConnected(now, bitcoin.Height(ev.Height), ev.Block)
				if d.chain.followed() == nil { // else a later block may have moved these coins already
					waiting, small := core.WaitingCoins()
					d.remind(ev.Height, waiting, small, core.Abstentions())
				}
			case chain.Disconnected:
				e, err = core.BlockDisconnected(now, bitcoin.Height(ev.Height), ev.Hash)
			}
			out = e.Out
			return e, err
		})
		again := false
		if err == nil { // else the loop may still write to out
			coins.add(out)
			again = slices.ContainsFunc(out, func(d federation.Decision) bool { _, is := d.(federation.Rescan); return is })
		}
		if again || errors.Is(err, ledger.ErrOrder) {
			return context.Canceled // the next block would not connect: begin where the core stands
		}
		return err
	})
}

// startBlocks says where the core stands: its remembered blocks, or a little
// below the tip if it has none. Then begun is false.
func (d *Daemon) startBlocks(ctx context.Context) (from []chain.BlockID, begun bool, err error) {
	var blocks []chain.BlockID
	var oldest bitcoin.Height
	var keys bool
	var founded uint64
	for {
		err = d.View(ctx, func(_ protocols.Time, core *federation.Core) {
			for _, b := range core.Blocks() {
				blocks = append(blocks, chain.BlockID{Height: int32(b.Height), Hash: b.Hash})
			}
			oldest, keys = core.OldestBirth()
			founded = core.Founded()
		})
		if err != nil {
			return nil, false, err
		}
		if len(blocks) > 0 {
			return blocks, true, nil
		}
		// While the node itself still reads the chain, its last block is an old one, and this member
		// would read all that follow. watchReadiness says what it waits for.
		if d.cfg.Chain.Ready(ctx) == nil {
			break
		}
		if !repeat.Pause(ctx, readyPeriod) {
			return nil, false, ctx.Err()
		}
	}
	tip, err := d.cfg.Chain.Tip(ctx)
	if err != nil {
		return nil, false, err
	}
	height := max(0, tip.Height-startDepth)
	if keys && oldest == 0 && founded != 0 { // it was made before this member had seen a block
		first, err := heightAt(ctx, d.cfg.Chain, tip.Height, time.Unix(int64(min(founded, 1<<40)), 0).Add(-clockMargin))
		if err != nil {
			return nil, false, err
		}
		if first == tip.Height && d.cfg.Core.Charter.Network == bitcoin.Regtest.String() {
			first = 0 // its blocks can have any time, and these are all older than the cards
		}
		height = min(height, first)
	} else if keys {
		height = min(height, int32(oldest))
	}
	hash, err := d.cfg.Chain.BlockHashAt(ctx, height)
	if err != nil {
		return nil, false, err
	}
	return []chain.BlockID{{Height: height, Hash: hash}}, false, nil
}

// NodeRefuses is the rule by which a member refuses what its node would not relay.
const NodeRefuses policy.Rule = "node_refuses"

// Relays asks this member's own node whether it would relay a transaction once that is signed: one
// that no node takes would keep its coins from all other payments. It returns a
// *federation.RefusedError, or nil, also if the node cannot tell.
func (d *Daemon) Relays(ctx context.Context, unsigned *wire.MsgTx) error {
	ctx, cancel := context.WithTimeout(ctx, submitTimeout)
	defer cancel()
	tx := unsigned.Copy()
	for _, in := range tx.TxIn {
		in.Witness = wire.TxWitness{make([]byte, 64)} // as heavy as a signature; nodes verify it last
	}
	var rejected *chain.RejectedError
	if err := d.cfg.Chain.Test(ctx, tx); !errors.As(err, &rejected) {
		return nil
	}
	advice := ""
	switch rejected.Kind {
	case chain.RejectFee:
		advice = "compose it again with another fee rate"
	case chain.RejectConflict:
		advice = "a transaction on its way spends the same coins; to replace it, pay a higher fee"
	case chain.RejectNonstandard:
		advice = "compose it as nodes relay it"
	default: // the signature, or what time may cure; the core judges the coins
		return nil
	}
	return &federation.RefusedError{Verdict: policy.Verdict{Rule: NodeRefuses,
		Reason: "this member's Bitcoin node would not relay it (" + rejected.Reason + "): " + advice}}
}

// clockMargin is by how much the clocks of founders and miners may differ.
const clockMargin = 24 * time.Hour

// heightAt returns the height of the last block before a time, as if their times were in order:
// they are to within two hours. It searches from the tip downwards, because the backend verifies
// all headers between its checkpoint and any older block that it is asked for.
func heightAt(ctx context.Context, backend chain.Backend, tip int32, at time.Time) (int32, error) {
	var failed error
	before := func(depth int) bool {
		if failed != nil {
			return true
		}
		hash, err := backend.BlockHashAt(ctx, tip-int32(depth))
		if err != nil {
			failed = err
			return true
		}
		header, err := backend.Header(ctx, hash)
		failed = err
		return header.Timestamp.Before(at)
	}
	deepest := 1
	for deepest < int(tip) && !before(deepest) {
		deepest *= 2
	}
	depth := sort.Search(min(deepest, int(tip)), before)
	return tip - int32(depth), failed
}

// submission is a signed transaction on its way to the chain backend.
type submission struct {
	request *federation.RequestID // nil: it changes the members
	tx      *wire.MsgTx
}

func (d *Daemon) submit(s submission) {
	select {
	case d.submits <- s:
	default: // it comes again with the next block
	}
}

// maxLogged is how many outcomes submitter remembers.
const maxLogged = 100

// submitter hands signed transactions to the chain backend, one at a time.
func (d *Daemon) submitter() {
	var logged []string // what was said: transactions come again with each block until one holds them
	for {
		select {
		case s := <-d.submits:
			ctx, cancel := context.WithTimeout(d.ctx, submitTimeout)
			err := d.cfg.Chain.Submit(ctx, s.tx)
			caps, unsure := d.cfg.Chain.Capabilities(ctx)
			cancel()
			if d.ctx.Err() != nil {
				return
			}
			txid, what := s.tx.TxHash(), "transition"
			if s.request != nil {
				what = "request " + short(*s.request)
				d.hub.publish(Event{At: time.Now(), Submitted: &Submitted{Request: *s.request, TxID: txid, Err: err}})
			}
			said := fmt.Sprint(txid, err)
			if slices.Contains(logged, said) {
				continue
			}
			logged = append(logged, said)
			logged = logged[max(0, len(logged)-maxLogged):]
			switch {
			case err != nil:
				d.cfg.Log.Warn("the chain backend refused a transaction; it is resent with each block", "what", what, "txid", txid, "err", err)
			case unsure != nil || !caps.Verdict:
				d.cfg.Log.Info("transaction broadcast; peers do not confirm receipt, so it is resent until it is in a block", "what", what, "txid", txid)
			default:
				d.cfg.Log.Info("transaction sent", "what", what, "txid", txid)
			}
		case <-d.ctx.Done():
			return
		}
	}
}

// locate answers FindOutputs beside the loop. While a search is under way others are
// dropped: the core asks again when it has the answer.
func (d *Daemon) locate(q federation.FindOutputs) {
	select {
	case d.locating <- struct{}{}:
	default:
		return
	}
	d.wg.Go(func() {
		wanted := make([]chain.Wanted, len(q.Outputs))
		for i, o := range q.Outputs {
			wanted[i] = chain.Wanted{OutPoint: o.OutPoint, Script: o.Script, First: int32(o.From), Unspent: o.Unspent}
		}
		found, err := chain.Locate(d.ctx, d.cfg.Chain, chain.BlockID{Height: int32(q.At.Height), Hash: q.At.Hash}, wanted)
		<-d.locating // before the answer, which may lead to the next search
		if err != nil {
			if d.ctx.Err() == nil {
				d.cfg.Log.Warn("could not look up the members' bonds; will retry at the next block", "err", err)
			}
			return
		}
		outputs := make([]ledger.Output, len(found))
		for i, o := range found {
			outputs[i] = ledger.Output{Coin: bitcoin.Coin{OutPoint: o.OutPoint, Amount: bitcoin.Sat(o.Value), Height: bitcoin.Height(o.Height)},
				Script: o.PkScript, SpentAt: bitcoin.Height(o.SpentAt), SpentBy: o.SpentBy}
		}
		d.enqueue(input{apply: func(now protocols.Time, core *federation.Core) (federation.Effects, error) {
			return core.OutputsFound(now, q.At, outputs), nil
		}})
	})
}

const (
	feePeriod = 5 * time.Minute
	feeRetry  = 30 * time.Second // after a failure
	feeTarget = 6                // blocks
)

// watchFees passes fee estimates to the core. Without one the core reports the lowest rate
// that nodes relay; the federation pays the median over all members.
func (d *Daemon) watchFees() {
	for {
		ctx, cancel := context.WithTimeout(d.ctx, readyTimeout)
		rate, err := d.cfg.Chain.FeeRate(ctx, feeTarget)
		cancel()
		next := feePeriod
		if err != nil {
			rate, next = 0, feeRetry
		}
		d.enqueue(input{apply: func(now protocols.Time, core *federation.Core) (federation.Effects, error) {
			return core.FeeRate(now, rate), nil
		}})
		if !repeat.Pause(d.ctx, next) {
			return
		}
	}
}
