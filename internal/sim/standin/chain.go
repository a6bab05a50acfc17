package standin

import (
	"fmt"
	"iter"
	"slices"

	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/base/codec"
	"github.com/frostfed/frostfed/internal/funds/modules/chainstate"
	"github.com/frostfed/frostfed/protocols/module"
)

// A ChainUser stands in for the modules that use the chain module. Its state is a hash of everything that it's told,
// and of the answers to the queries that those modules base their decisions on.
type ChainUser struct {
	inert
	chain *chainstate.Module
	seen  transcript
}

// NewChainUser registers two observers with chain. It exempts the even outputs of a transaction that spends a tracked
// output from the minimum value, and restricts the owners "pool" and "bonds" to even outputs.
func NewChainUser(chain *chainstate.Module) *ChainUser {
	u := &ChainUser{chain: chain}
	chain.AddObserver(observer{u, "first"})
	chain.AddObserver(observer{u, "second"})
	chain.ExemptFromMinimum(func(tx chainstate.Tx, output wire.OutPoint) bool {
		return len(tx.Spends) > 0 && output.Index%2 == 0
	})
	for _, owner := range []string{"pool", "bonds"} {
		chain.Restrict(owner, func(tx chainstate.Tx) (claimed []wire.OutPoint) {
			u.noteTx(tx)
			for _, output := range tx.Creates {
				if output.OutPoint.Index%2 == 0 {
					claimed = append(claimed, output.OutPoint)
				}
			}
			return claimed
		})
	}
	return u
}

// Name implements [module.Module].
func (*ChainUser) Name() string { return "user" }

// Snapshot implements [module.Module].
func (u *ChainUser) Snapshot() []byte { return u.seen[:] }

// Restore implements [module.Module].
func (u *ChainUser) Restore(snapshot []byte) error {
	return codec.Parse(snapshot, func(c *codec.Codec) { c.Fixed(u.seen[:]) })
}

// Apply executes an operation of the form METHOD "DATA" "OWNER" "KEY" BRANCH NUMBER.
func (u *ChainUser) Apply(_ module.Env, _ module.MemberID, directOp []byte) error {
	var method, owner string
	var data, key []byte
	var path bitcoin.Path
	_, err := fmt.Sscanf(string(directOp), "%s %q %q %q %d %d", &method, &data, &owner, &key, &path.Branch, &path.Index)
	if err != nil {
		return err
	}

	switch method {
	case "WatchBranch":
		u.chain.WatchBranch(owner, path.Branch, path.Index)
	case "ExtendBranch":
		u.chain.ExtendBranch(path.Branch, path.Index)
	case "WatchScript":
		w := chainstate.Watch{Script: data, Owner: owner, Path: path}
		copy(w.Key[:], key)
		u.chain.WatchScript(w)
	case "UnwatchScript":
		u.chain.UnwatchScript(data)
	case "DecodeParams":
		params, err := chainstate.DecodeParams(data)
		if err != nil {
			return err
		}
		fresh := chainstate.New(nil, bitcoin.Regtest, params)
		u.seen.note(fresh.GapLimit(), fresh.Snapshot())
	default:
		return errUnsupported
	}
	return nil
}

// EndEntry queries the chain module. It notes plain numbers, since releases are free to change String methods.
func (u *ChainUser) EndEntry(module.Env) {
	c := u.chain
	tip, hash := c.Tip()
	u.seen.note(int(tip), hash[0], int(c.MaxHeight()), c.Revision(), int64(c.MinValue()), c.GapLimit())
	u.seen.note(c.HasFeeRate(), int(c.FeeRate()), int(c.MarketRate()), int(c.FeeMax()), c.RelaysTRUC())
	for _, height := range []bitcoin.Height{0, tip - min(tip, 100), tip - min(tip, 99), tip, tip + 1, tip + 2} {
		hash, time, ok := c.Header(height)
		u.seen.note(hash[0], time, ok, c.Depth(height))
	}

	current, hasCurrent := c.CurrentKey()
	newest, hasNewest := c.NewestKey()
	u.seen.note(hasCurrent, hasNewest, newest.Name, c.Watched(bitcoin.Receive), c.Watched(bitcoin.Pool))
	if hasCurrent {
		u.seen.note(slices.Index(c.TreasuryKeys(), current.PublicKey()))
	}
	for _, name := range []string{"1", "2", "3", "4"} {
		u.seen.note(c.IsOldAndUnretired(name))
	}

	for _, owner := range []string{"treasury", "pool"} {
		u.seen.note(c.NewestKeyOf(u.noteOrder(c.Recent(owner))))
		for group := range c.ByAddress(owner) {
			u.noteOrder(group)
		}
		for _, key := range append(c.TreasuryKeys(), bitcoin.PublicKey{}) {
			count, sum := c.Total(owner, key, 1000)
			u.seen.note(count, int64(sum), c.IsRetired(key), c.NewestKeyOf(u.noteOrder(c.Largest(owner, key))))
		}
	}
}

// noteOrder notes the order of up to 50 outputs, and returns them.
func (u *ChainUser) noteOrder(outputs iter.Seq[chainstate.Output]) (first []chainstate.Output) {
	var order []byte
	for output := range outputs {
		order = append(order, output.OutPoint.Hash[0], byte(output.OutPoint.Index), byte(output.SpentAt))
		if first = append(first, output); len(first) == 50 {
			break
		}
	}
	u.seen.note(string(order))
	return first
}

func (u *ChainUser) noteTx(tx chainstate.Tx) {
	u.seen.note(string(tx.ID[:]), tx.Coinbase, len(tx.Spends))
	for _, output := range slices.Concat(tx.Spends, tx.Creates) {
		u.noteOutput(output)
	}
}

func (u *ChainUser) noteOutput(o chainstate.Output) {
	stored, isTracked := u.chain.Output(o.OutPoint)
	u.seen.note(o.OutPoint.Hash[0], o.OutPoint.Index, int64(o.Value), o.Owner, int(o.Height), o.Coinbase,
		o.SpentBy[0], int(o.SpentAt), isTracked, stored.IsSpent())
}

type observer struct {
	*ChainUser
	name string
}

// Connected watches a new script if the block's timestamp is 1.
func (o observer) Connected(_ module.Env, b *chainstate.Block) {
	o.noteBlock(b)
	if b.Time == 1 {
		o.chain.WatchScript(chainstate.Watch{Script: b.Hash[:], Owner: o.name})
	}
}

func (o observer) Disconnected(_ module.Env, b *chainstate.Block) { o.noteBlock(b) }

func (o observer) Imported(_ module.Env, output chainstate.Output) {
	o.seen.note(o.name, o.chain.Revision())
	o.noteOutput(output)
}

func (o observer) noteBlock(b *chainstate.Block) {
	o.seen.note(o.name, int(b.Height), b.Hash[0], b.Time, o.chain.Depth(b.Height), int(o.chain.MaxHeight()),
		int(o.chain.FeeRate()), o.chain.Revision())
	if o.name == "first" {
		for _, tx := range b.Txs {
			o.noteTx(tx)
		}
	}
}
