package daemon

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/bitcoin/chain"
	"github.com/frostfed/frostfed/internal/legacy/epoch"
	"github.com/frostfed/frostfed/internal/legacy/federation"
	"github.com/frostfed/frostfed/internal/legacy/federation/ledger"
	"github.com/frostfed/frostfed/internal/legacy/membership"
	"github.com/frostfed/frostfed/protocols"
)

// Archive keeps what outsiders need to follow the epochs (package archive).
type Archive interface {
	PutFounding(signatures [][64]byte) error
	PutDescriptor(d *epoch.Descriptor) error
	PutProof(p *epoch.Proof) error
	// Height of the block in the proof of an epoch; 0 without one.
	Height(number uint32) bitcoin.Height
	// Count is the number of proofs from the founding on, without gaps.
	Count() int
}

const (
	// archiveTimeout bounds the fetching of the few blocks that one look takes.
	archiveTimeout = 2 * time.Minute
	// archiveAgain is the pause after a failure. It doubles up to archiveTimeout.
	archiveAgain = 5 * time.Second
)

// archivist keeps the archive in step with the core: founding and descriptors as soon as
// they are fixed, a proof when its epoch is deep enough, and another if a reorganisation
// moved it. It looks at the start and after each block.
func (d *Daemon) archivist() {
	kept := archivist{descriptors: make(map[[32]byte]bool)}
	d.look()
	d.insist(d.news, "could not save epoch proofs; will retry", func(ctx context.Context) error {
		defer signal(d.archived)
		ctx, cancel := context.WithTimeout(ctx, archiveTimeout)
		defer cancel()
		return d.archive(ctx, &kept)
	})
}

// collector gets from others what this member cannot prove itself. It is apart from the
// archivist: somebody who answers slowly holds up no proof of our own.
func (d *Daemon) collector() {
	d.insist(d.archived, "could not fetch missing epoch proofs; will retry", d.catchUp)
}

// insist calls do after each signal, and again some time after a failure: the next block may
// be far, and others may have read the last one only a moment later.
func (d *Daemon) insist(signals <-chan struct{}, failed string, do func(context.Context) error) {
	var again <-chan time.Time
	for pause := archiveAgain; ; {
		select {
		case <-signals:
		case <-again:
		case <-d.ctx.Done():
			return
		}
		again = nil
		if err := do(d.ctx); err == nil {
			pause = archiveAgain
		} else if d.ctx.Err() == nil {
			d.cfg.Log.Warn(failed, "in", pause, "err", err)
			again = time.After(pause)
			pause = min(2*pause, archiveTimeout)
		}
	}
}

// catchUp gets the epochs before this member joined, and those that it missed because it
// was away for too long. Then it goes on from the last. Missed bounds the time.
//
// A founder asks as well: its database may be from before the founding, and the others have forgotten that when the next epoch is
// final.
func (d *Daemon) catchUp(ctx context.Context) error {
	var members []protocols.NodeID
	var behind, founding bool
	var tip ledger.BlockID
	err := d.View(ctx, func(_ protocols.Time, core *federation.Core) {
		v, _ := core.Membership()
		blocks := core.Blocks()
		behind = core.Behind()
		h, _ := core.History()
		if founding = core.Founding(); founding {
			members = d.cfg.Core.Charter.Members()
		} else if v.State != nil && (behind || v.Alive && !provable(h, d.cfg.Archive.Count(), v.Epoch)) {
			members = protocols.Map(v.State.Members, func(m epoch.Member) protocols.NodeID { return protocols.NodeID(m.Peer) })
		}
		if members == nil || len(blocks) == 0 {
			members = nil
			return
		}
		tip = blocks[len(blocks)-1]
		if !behind && !founding && tip.Height+1 < v.Since+bitcoin.Height(v.State.Terms.Depth) {
			members = nil // nobody can prove the newest epoch yet
		}
	})
	if err != nil || members == nil || d.cfg.Missed == nil {
		return err
	}
	// It reads the chain first: then it knows with whom it had to do until now.
	if best, err := d.cfg.Chain.Tip(ctx); err != nil || best.Height > int32(tip.Height) {
		return err
	}
	epochs, err := d.cfg.Missed(ctx, members)
	if founding && len(epochs) < 2 {
		return nil // in most foundings there is nothing to get yet
	}
	if err != nil || !behind && !founding {
		return err
	}
	outside := false
	err = d.Do(ctx, func(now protocols.Time, core *federation.Core) (federation.Effects, error) {
		fx, err := core.LeapTo(now, epochs)
		v, _ := core.Membership()
		outside = v.Role == federation.RoleOutsider
		return fx, err
	})
	if errors.Is(err, federation.ErrNotBehind) {
		return nil // the others told after all
	}
	if err == nil {
		d.cfg.Log.Info("caught up from published proofs", "epoch", epochs[len(epochs)-1].Number)
		if outside {
			d.cfg.Log.Warn("this node is no longer a member: 'frostfed epoch' says since when, why, and where its bond is")
		}
	}
	return err
}

// provable reports whether this member saw all epochs from number first to last begin: it
// proves them itself, once they are deep enough.
func provable(h federation.History, first int, last uint32) bool {
	for number := first; number <= int(last); number++ {
		if number == 0 && h.Founding != nil {
			continue
		}
		if !slices.ContainsFunc(h.Begun, func(b membership.Begun) bool { return int(b.Transition.Next.Number) == number }) {
			return false
		}
	}
	return true
}

// look makes the archivist look again.
func (d *Daemon) look() { signal(d.news) }

// archivist remembers what was written in this run.
type archivist struct {
	founding    bool
	descriptors map[[32]byte]bool
}

func (d *Daemon) archive(ctx context.Context, kept *archivist) error {
	var h federation.History
	err := d.View(ctx, func(_ protocols.Time, core *federation.Core) { h, _ = core.History() })
	if err != nil {
		return err
	}
	pending := h.Pending
	if f := h.Founding; f != nil {
		if !kept.founding {
			if err := d.cfg.Archive.PutFounding(f.Signatures); err != nil {
				return err
			}
			kept.founding = true
		}
		if d.cfg.Archive.Height(0) == 0 {
			pending = append(slices.Clone(pending), f.Descriptor)
		}
	}
	for _, desc := range pending {
		if hash := desc.Hash(); !kept.descriptors[hash] && d.cfg.Archive.Height(desc.Number) == 0 {
			if err := d.cfg.Archive.PutDescriptor(desc); err != nil {
				return err
			}
			kept.descriptors[hash] = true
		}
	}
	if f := h.Founding; f != nil && f.Height != 0 && f.Depth >= bitcoin.Height(f.Descriptor.Terms.Depth) && d.cfg.Archive.Height(0) != f.Height {
		if err := d.proveFounding(ctx, f); err != nil {
			return err
		}
	}
	for _, b := range h.Begun {
		next := b.Transition.Next
		if b.Depth < bitcoin.Height(next.Terms.Depth) || d.cfg.Archive.Height(next.Number) == b.Height {
			continue
		}
		if err := d.prove(ctx, b); err != nil {
			return fmt.Errorf("epoch %d: %w", next.Number, err)
		}
	}
	return nil
}

func (d *Daemon) proveFounding(ctx context.Context, f *federation.FoundingHistory) error {
	founding, err := epoch.New(*f.Descriptor)
	if err != nil {
		return err
	}
	block, err := d.blockAt(ctx, f.Height)
	if err != nil {
		return err
	}
	proof, err := epoch.NewFoundingProof(founding, block, f.Height, f.TxID)
	if err != nil {
		return fmt.Errorf("founding: %w", err)
	}
	return d.cfg.Archive.PutProof(proof)
}

func (d *Daemon) prove(ctx context.Context, b membership.Begun) error {
	block, err := d.blockAt(ctx, b.Height)
	if err != nil {
		return err
	}
	var exits []*epoch.ExitProof
	for _, x := range b.Exits {
		block, err := d.blockAt(ctx, x.Height)
		if err != nil {
			return err
		}
		proof, err := epoch.NewExitProof(block, x.Height, x.Bond)
		if err != nil {
			return err
		}
		exits = append(exits, proof)
	}
	proof, err := epoch.NewProof(b.Transition, block, b.Height, exits)
	if err != nil {
		return err
	}
	return d.cfg.Archive.PutProof(proof)
}

func (d *Daemon) blockAt(ctx context.Context, height bitcoin.Height) (*wire.MsgBlock, error) {
	hash, err := d.cfg.Chain.BlockHashAt(ctx, int32(height))
	if err != nil {
		return nil, err
	}
	block, err := d.cfg.Chain.Block(ctx, hash)
	if err != nil {
		return nil, err
	}
	return block, chain.CheckBlock(hash, block)
}
