package node

import (
	"context"
	"fmt"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/legacy/archive"
	"github.com/frostfed/frostfed/internal/legacy/daemon"
	"github.com/frostfed/frostfed/internal/legacy/federation"
	"github.com/frostfed/frostfed/internal/store"
	"github.com/frostfed/frostfed/protocols"
)

// resume has a member whose database is gone, or is from before the founding, begin with the last final epoch that its folder
// proves, or the one before it. Nobody repeats what was said in older ones. A reorganisation may undo younger
// epochs: the others tell how those began, and founders repeat the founding until the next epoch is final.
func resume(ctx context.Context, dir archive.Dir, db *store.Store, cfg *daemon.Config) error {
	count := dir.Count()
	if count < 2 {
		return nil
	}
	newest, err := dir.Proof(count - 1)
	if err != nil {
		return err
	}
	member := newest.Descriptor.MemberByPeer(string(cfg.Core.Self)) >= 0
	known := "" // any record
	if cfg.Core.Charter.Index(cfg.Core.Self) >= 0 {
		known = federation.EpochRecords
	} else if !member {
		return nil // it applies, or has left
	}
	if has, err := db.Has(known); err != nil || has {
		return err
	}
	files, err := dir.Read()
	if err != nil {
		return err
	}
	history, err := archive.Verify(ctx, cfg.Core.Charter.ID(), files, cfg.Chain)
	if err != nil {
		return fmt.Errorf("the database knows no epoch, and those in %s, with the last of which this member would begin, are not verified: %w", dir, err)
	}
	history.Epochs = cfg.Core.Charter.Terms.Lasting(history.Epochs, bitcoin.Height(history.Tip.Height))
	last := history.Last()
	if last.Number == 0 && known != "" {
		return nil
	}
	// The others keep the log of the epoch before for a while. From that this member learns how the current key was made, and gets its
	// share again. If it is too late, it continues with the proofs.
	if n := len(history.Epochs) - 1; n > 0 && bitcoin.Height(history.Tip.Height) < last.Height+bitcoin.Height(cfg.Core.Charter.Terms.MinEpoch)-1 &&
		history.Epochs[n-1].MemberByPeer(string(cfg.Core.Self)) >= 0 {
		history.Epochs = history.Epochs[:n]
		last = history.Last()
	}
	member = last.MemberByPeer(string(cfg.Core.Self)) >= 0
	old, err := db.Load()
	if err != nil {
		return err
	}
	for i := range old {
		old[i].Value = nil
	}
	if err := db.Write(old); err != nil {
		return err
	}
	cfg.Core.Start, cfg.Core.StartHeight = &last.State, last.Height
	cfg.Core.Past = history.Epochs[:len(history.Epochs)-1]
	if member {
		cfg.Log.Warn("the database knows no epoch; this member begins with one that its folder proves, and learns from the others what came after it", "epoch", last.Number)
	} else {
		cfg.Log.Warn("the database knows no epoch, and this node is no longer a member: 'frostfed epoch' says since when, why, and where its bond is", "epoch", last.Number)
	}
	return nil
}

// belongs reports whether the newest epoch of which there is a proof names this member.
func belongs(dir archive.Dir, self protocols.NodeID) bool {
	newest, err := dir.Proof(dir.Count() - 1)
	return err == nil && newest.Descriptor.MemberByPeer(string(self)) >= 0
}
