package replica

import (
	"cmp"
	"errors"
	"slices"

	"github.com/frostfed/frostfed/internal/base/xslices"
	"github.com/frostfed/frostfed/protocols"
	"github.com/frostfed/frostfed/protocols/module"
)

// Entries are committed first and applied later. An entry is committed, or appended to the history, as soon as its
// certificate has been verified. Applying it means executing it against the state. That may have to wait, because
// entries only refer to observations by hash, and we may need to fetch their content from a peer first.

// commit appends the next entry to the history. Its certificate must already be verified.
func (r *Replica) commit(entry *Entry, proof []byte, out *Effects) {
	r.history.append(proof, out)
	r.unapplied = append(r.unapplied, entry)
	r.deadline = 0 // Apply the entry on an immediate Tick.
	if r.seat != nil {
		clear(r.seat.resentTo)
	}
}

// queueEntries rebuilds unapplied from the history after the state has been restored.
func (r *Replica) queueEntries() {
	r.unapplied = xslices.Map(r.history.proofs[r.state.slot-r.history.first:], decodeProof)
	r.recheckBelow = r.history.length()
}

// applyEntries applies committed entries until there are none left or a decided observation is missing
// (spec replica-5).
func (r *Replica) applyEntries(now protocols.Time, out *Effects) {
	for len(r.unapplied) > 0 && r.stopErr == nil {
		entry := r.unapplied[0]
		// Only the state's own committee may extend it, because former members can certify a false history
		// (spec replica-11).
		if !r.state.precedes(entry) || !r.isDecidedByItsCommittee() {
			r.stop(ErrDiverged, out)
			return
		}
		r.checkpoint(out)

		decisions := r.state.decisions(entry.Commands)
		if !r.follower.want(decisions) {
			return
		}
		for _, d := range decisions {
			r.history.blobs.pin(r.history.recent, d.observation)
		}

		if err := r.applyEntry(now, entry, out); err != nil {
			r.stop(err, out)
			return
		}
		r.unapplied = r.unapplied[1:]
		r.reconcileAt = 0
	}
}

// applyEntry applies the next entry and passes its commands to the rest of the replica. The blobs of all observations
// decided by the entry must be available locally.
func (r *Replica) applyEntry(now protocols.Time, entry *Entry, out *Effects) error {
	slot := r.state.slot
	committee := r.state.committee // Applying a closing entry replaces it.
	x, err := r.state.apply(entry, r.history.blobs.content)
	if err != nil {
		r.state.slot = slot // Status and Halted report the entry that couldn't be applied.
		return err
	}

	out.Out = append(out.Out, x.events...)
	r.server.announced = 0 // The entry may have readmitted a former member.
	r.isUpgraded = x.upgraded
	if x.upgraded {
		r.state.saveVersions(out)
	}

	for i, cmd := range entry.Commands {
		r.mempool.markApplied(now, &cmd)
		r.onCommandApplied(now, committee.Members[cmd.Author], &cmd, x.receipts[i], out)
	}

	if entry.isClosing() {
		if r.committeeChain.newest().Number == committee.Number { // Otherwise, a peer already sent this succession.
			next := succession{slot: slot, proof: r.history.proof(slot), members: r.state.committee.Members}
			r.committeeChain.add(next, out)
		}
		r.changeCommittee()
	}
	return nil
}

// checkpoint stores a snapshot if one is due and prunes the history (spec replica-9). A state is only stored after the
// next committed entry has confirmed its hash, so a member never restarts from a diverged state.
//
// All members take snapshots at the same slots. There's an extra one after each upgrade, so that later restarts don't
// repeat the conversion. There's also one after each handover, because a joining node can only start from a snapshot
// certified by a recent committee (spec replica-11).
func (r *Replica) checkpoint(out *Effects) {
	slot := r.state.slot
	interval := max(1, r.cfg.KeepEntries/4)
	isDue := r.isUpgraded || slot == r.state.firstSlot || slot%interval == 0
	if isDue && slot > r.history.newest() {
		r.history.addCheckpoint(slot, r.date(), r.state.snapshot(), out)
		r.history.prune(r.date(), r.cfg, out)
	}
}

// date returns the date to record in a checkpoint: the confirmed date if there is one, or else the wall clock. A wrong
// clock does little harm here, because the date alone never causes any of the last Config.KeepEntries entries to be
// pruned.
func (r *Replica) date() protocols.UnixMilli { return cmp.Or(r.cfg.ConfirmedDate(), r.cfg.Date()) }

// installSnapshot replaces the state with a peer's snapshot, if one has finished downloading (spec replica-9).
func (r *Replica) installSnapshot(now protocols.Time, out *Effects) {
	d := r.downloader.takeComplete(now)
	if d == nil || d.slot <= r.state.slot || r.stopErr != nil {
		return
	}
	if !r.acceptCommitteeChain(d, out) {
		r.refuseSnapshot(d, out)
		return
	}

	before := r.state.logState
	versionsBefore := r.state.versions.inForce
	if err := r.state.restore(d.root, d.blobs); err != nil {
		r.state.logState = before
		r.stop(err, out)
		return
	}

	r.history.restart(d.slot, d.proof, r.date(), d.blobs, out)
	if !slices.Equal(r.state.versions.inForce, versionsBefore) {
		r.state.saveVersions(out)
	}
	r.queueEntries()
	r.follower.missing = nil
	r.reconcileAt = 0
	out.Out = append(out.Out, Gap{From: before.slot, To: d.slot})

	// The skipped entries may contain this process's commands or guest operations, and we'll never learn their results.
	// We can only rule that out if both the committee and our sequence number are unchanged.
	self := slices.Index(before.committee.Members, r.cfg.Self)
	isSameCommittee := r.state.committee.ID == before.committee.ID
	if !isSameCommittee || self < 0 || r.state.seqs[self] != before.seqs[self] {
		r.operator.abandon(ErrResultUnknown, out)
		r.relay.sent = nil
		if r.seat != nil {
			r.seat.pending = nil
		}
	}

	if !isSameCommittee {
		r.changeCommittee()
		return
	}
	for author, seq := range r.state.seqs {
		r.mempool[author].advance(seq)
	}
	if r.seat != nil {
		r.handleConsensus(r.seat.consensus.Learn(now, d.slot, d.proof), out)
	}
}

// changeCommittee discards everything that was signed for the previous committee.
func (r *Replica) changeCommittee() {
	r.seat = nil
	r.recheckBelow = r.history.length()
	r.mempool = newMempool(r.state.seqs)
	r.relay.sent = nil
	r.relay.dropBefore(r.state.firstSlot)
	// The old consensus instance is gone, so the server has to announce the closing entry to the old members.
	r.server.announced = 0
}

// stop stops applying entries for the rest of this process's lifetime (spec replica-10).
func (r *Replica) stop(reason error, out *Effects) {
	r.stopErr = reason
	r.seat = nil
	var event module.Event = Halted{Slot: r.state.slot, Err: reason}
	if errors.Is(reason, ErrDiverged) {
		event = Diverged{Slot: r.state.slot}
	}
	out.Out = append(out.Out, event)
	r.operator.abandon(ErrResultUnknown, out)
}
