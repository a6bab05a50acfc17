package federation

import (
	"fmt"
	"slices"

	"github.com/btcsuite/btcd/chainhash/v2"
	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/codec"
	"github.com/frostfed/frostfed/internal/legacy/federation/ledger"
	"github.com/frostfed/frostfed/internal/legacy/federation/treasury"
	"github.com/frostfed/frostfed/protocols"
)

// ChainReady reports whether the chain backend is in sync; while it is not, this
// member judges nothing that depends on the chain.
func (c *Core) ChainReady(now protocols.Time, ready bool) (out Effects) {
	if c.chainReady == ready {
		return out
	}
	c.chainReady = ready
	if ready && !c.inStep {
		c.inStep = true
		c.resumeMessages(now, &out)
	}
	c.chainChanged(now, &out)
	c.run(now, &out)
	return out
}

// FeeRate brings an estimate of the fee rate; 0 means that there is none.
func (c *Core) FeeRate(_ protocols.Time, rate bitcoin.SatPerKWU) Effects {
	c.feeRate = rate
	c.changedWishes()
	return Effects{}
}

// chainChanged has everything judged again that depends on the chain.
func (c *Core) chainChanged(now protocols.Time, out *Effects) {
	c.touchLogs()
	c.changedWishes()
	c.expireWishes(out)
	c.judgeWishes(now, out)
	c.judgeMessages(now, out)
	for l := range c.logs() {
		l.pursue(now, out)
	}
}

// tip is the chain view as it is.
func (c *Core) tip() ledger.View {
	tip, _ := c.ledger.Tip()
	return tip
}

func (c *Core) height() bitcoin.Height { return c.tip().Height }

// confirmations counts the block of height h as one; 0 is no block.
func (c *Core) confirmations(h bitcoin.Height) int {
	if tip := c.height(); h != 0 && h <= tip {
		return int(tip-h) + 1
	}
	return 0
}

// final reports whether the block of height h is so deep that the members expect no reorganisation to undo it.
func (c *Core) final(h bitcoin.Height) bool { return c.confirmations(h) >= int(c.terms().Final) }

// needs is the ledger's question: which outputs must it know, apart from coins that may be
// spent and what is watched? What live payments spend, what pays founders' deposits, and how epochs begin.
func (c *Core) needs(o wire.OutPoint, script []byte) bool {
	_, deposit := c.depositScripts()[string(script)]
	return deposit || c.rewarded(o) || c.spending(o) != nil || c.bonded != nil && slices.ContainsFunc(c.eras, func(e *era) bool { return e.scripts()[string(script)] })
}

// spending returns the log with a live payment that spends an output, or nil.
func (c *Core) spending(o wire.OutPoint) *log {
	return c.logWith(func(l *log) bool { return l.state.Spends(o) })
}

// logWith returns the oldest log that fits, or nil.
func (c *Core) logWith(fits func(*log) bool) *log {
	for l := range c.logs() {
		if fits(l) {
			return l
		}
	}
	return nil
}

// BlockConnected takes the next block of this member's chain view. It returns an error
// if the block does not follow the tip: then the driver follows the chain from
// Blocks again.
func (c *Core) BlockConnected(now protocols.Time, height bitcoin.Height, block *wire.MsgBlock) (out Effects, _ error) {
	if err := c.ledger.Follows(height, block); err != nil {
		return out, err
	}
	// A block may pay an address that is watched only because of another payment
	// in it, when a reorg puts into one block what was in two.
	for c.watchFurther(&out, block) {
	}
	c.persistAll(&out, c.ledger.Connect(height, block))
	if !c.rereading() {
		c.reread(&out, 0)
	}
	c.comparePaid(&out, height, block)
	for _, tx := range block.Transactions {
		txid := tx.TxHash()
		for _, o := range tx.TxOut {
			if key, path, ours := c.owner(o); ours {
				out.Out = append(out.Out, CoinReceived{Key: key, Change: path.Branch == bitcoin.Change,
					Amount: bitcoin.Sat(o.Value), Height: height, TxID: txid})
			}
		}
	}
	c.lateOutputs(&out, height, block)
	c.findRewards(&out, height, block)
	out.Out = append(out.Out, TipChanged{Block: c.tip().BlockID})
	c.chainChanged(now, &out)
	for l := range c.logs() {
		l.newBlock(&out)
	}
	if c.bonded != nil {
		c.bonded.submitFounding(&out)
		c.look()
		c.run(now, &out)
		c.bonded.sweepLate(now, &out)
	}
	c.run(now, &out)
	return out, nil
}

// watchFurther notes what the block pays, and reports whether more is watched now.
func (c *Core) watchFurther(out *Effects, block *wire.MsgBlock) (more bool) {
	for _, tx := range block.Transactions {
		for _, o := range tx.TxOut {
			id, path, ours := c.owner(o)
			if !ours || path == treasury.PoolPath || path.Index < c.keys.keys[id].paid[path.Branch] {
				continue
			}
			k := c.keys.keys[id]
			k.paid[path.Branch], more = path.Index+1, true
			c.watchAhead(k)
			c.saveKey(out, k)
		}
	}
	return more
}

// BlockDisconnected takes the tip away again after a reorg.
func (c *Core) BlockDisconnected(now protocols.Time, height bitcoin.Height, hash chainhash.Hash) (out Effects, _ error) {
	if tip, ok := c.ledger.Tip(); !ok || tip.BlockID != (ledger.BlockID{Height: height, Hash: hash}) {
		return out, fmt.Errorf("%w: disconnecting %d", ledger.ErrOrder, height)
	}
	c.disconnect(&out, height)
	out.Out = append(out.Out, TipChanged{Block: c.tip().BlockID, Reorg: true})
	c.reread(&out, 0)
	if c.bonded != nil {
		c.look()
		c.run(now, &out)
	}
	c.chainChanged(now, &out)
	for l := range c.logs() {
		l.submit(&out)
	}
	c.run(now, &out)
	return out, nil
}

// ForgetChain drops the chain view, after a reorg below the blocks it remembers.
// The driver then follows the chain from OldestBirth, and everything the chain
// says is found again.
func (c *Core) ForgetChain(protocols.Time) (out Effects) {
	c.reread(&out, max(c.rereadTo, c.height()))
	c.disconnect(&out, 0)
	c.persistAll(&out, c.ledger.Forget())
	from, _ := c.OldestBirth()
	out.Out = append(out.Out, Rescan{From: from})
	return out
}

// rereading reports whether blocks are read again for the coins of a key. Until that is done
// the ledger lacks what came later, so nothing is concluded from it.
func (c *Core) rereading() bool { return c.height() < c.rereadTo }

// reread notes up to which height blocks are read again, 0 if none are. The next process has to know, too.
func (c *Core) reread(out *Effects, until bitcoin.Height) {
	if c.rereadTo == until {
		return
	}
	if c.rereadTo = until; until == 0 {
		c.persist(out, rereadKey, nil)
	} else {
		c.save(out, rereadKey, c.formReread)
	}
}

func (c *Core) formReread(f *codec.Codec) {
	f.Const(recordVersion)
	codec.Int(f, 4, &c.rereadTo)
}

// disconnect undoes the blocks from a height on.
func (c *Core) disconnect(out *Effects, from bitcoin.Height) {
	blocks := c.ledger.Blocks()
	if len(blocks) == 0 {
		return
	}
	c.touchLogs()
	c.noteOrphans(out, from)
	c.persistAll(out, c.ledger.Disconnect(from))
	c.loseRewards(out, from)
	if c.bonded != nil {
		c.bonded.undoLate(out, from)
	}
	from = max(from, blocks[0].Height) // what older blocks settled stays
	// The blocks that come instead may pay a key below the height at which this member heard of it. Its addresses may not be
	// watched yet, or the blocks may be read again later.
	for _, s := range c.sessions() {
		if p := c.keys.proposals[s.CeremonyID]; p != nil && p.since >= from {
			p.since = from - min(from, 1)
			c.saveCeremony(out, s.CeremonyID, p)
		}
	}
}

// Blocks returns the remembered blocks of the chain view, oldest first: where to
// follow the chain from. It is empty before the first block.
func (c *Core) Blocks() []ledger.BlockID { return c.ledger.Blocks() }
