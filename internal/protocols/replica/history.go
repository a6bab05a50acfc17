package replica

import (
	"slices"

	"github.com/frostfed/frostfed/internal/base/codec"
	"github.com/frostfed/frostfed/internal/base/xslices"
	"github.com/frostfed/frostfed/internal/protocols/consensus"
	"github.com/frostfed/frostfed/protocols"
	"github.com/frostfed/frostfed/protocols/module"
)

// maxKeptSize limits the total size of the entries we keep, in bytes. Once the entries after a checkpoint reach this
// size, everything before that checkpoint is deleted, no matter how recent. We need a limit because entries are held in
// memory, and faulty leaders can propose maximum-size entries.
const maxKeptSize = 64 << 20

// probesPerEntry is how many probe-only entries count as one entry toward Config.KeepEntries. If they counted in full,
// monitoring would push every real entry out of an idle log within hours. They still have to count for something, since
// they use memory.
const probesPerEntry = 10

// A history is the recent part of the log that this node keeps, in memory and on disk (spec replica-9).
type history struct {
	// proofs holds the committed entries and their certificates, starting at slot first. All of them are decodable.
	proofs [][]byte
	first  uint64

	// checkpoints holds the snapshots, oldest first. The entry that certifies each checkpoint is in proofs. Unless
	// first is 0, the oldest checkpoint is at slot first.
	checkpoints []checkpoint

	// recent pins the observations decided since the newest checkpoint.
	recent pinSet

	blobs *blobStore
}

// A checkpoint is a stored snapshot.
type checkpoint struct {
	slot uint64              // slot of the entry that follows and certifies the snapshot
	date protocols.UnixMilli // when this node took the snapshot

	// blobs pins the snapshot, plus the observations decided between the previous checkpoint and this one.
	blobs pinSet
}

func (cp *checkpoint) layout(c *codec.Codec) {
	codec.Int(c, 8, &cp.date)
	hashes := xslices.SortedIDs(cp.blobs)
	hashesLayout(c, 4, &hashes)
	if c.Reading() {
		cp.blobs = make(pinSet)
		for _, hash := range hashes {
			cp.blobs[hash] = true
		}
	}
}

func newHistory() *history { return &history{recent: make(pinSet), blobs: newBlobStore()} }

// decodeProof returns the entry in a proof without verifying its certificate, or nil if it's malformed.
func decodeProof(proof []byte) *Entry {
	data, ok := consensus.ProofEntry(proof)
	if !ok {
		return nil
	}
	entry := new(Entry)
	if !codec.Read(data, entry.layout) {
		return nil
	}
	return entry
}

// loadEntry loads the next entry record and reports whether it's well formed.
func (h *history) loadEntry(slot uint64, proof []byte) bool {
	if len(h.proofs) == 0 {
		h.first = slot
	}
	h.proofs = append(h.proofs, proof)
	return slot+1 == h.length() && decodeProof(proof) != nil
}

// loadCheckpoint loads the next checkpoint record and reports whether it's well formed and complete. Entries and blobs
// must be loaded first.
func (h *history) loadCheckpoint(slot uint64, value []byte) bool {
	cp := checkpoint{slot: slot}
	if !codec.Read(value, cp.layout) || slot < h.first || slot >= h.length() {
		return false
	}

	for hash := range cp.blobs {
		if !h.blobs.content.has(hash) {
			return false
		}
		h.blobs.pins[hash]++
	}
	h.checkpoints = append(h.checkpoints, cp)
	return true
}

// length returns the number of committed entries, including deleted ones.
func (h *history) length() uint64 { return h.first + uint64(len(h.proofs)) }

// proof returns a slot's entry with its certificate. The slot must be in the history.
func (h *history) proof(slot uint64) []byte { return h.proofs[slot-h.first] }

// append adds the next entry. The write is deferred, since peers will resend an entry that's lost in a crash.
func (h *history) append(proof []byte, out *Effects) {
	saveLater(out, numberedKey(recordEntry, h.length()), proof)
	h.proofs = append(h.proofs, proof)
}

// newest returns the slot of the newest checkpoint, or 0 if there is none.
func (h *history) newest() uint64 {
	if len(h.checkpoints) == 0 {
		return 0
	}
	return h.checkpoints[len(h.checkpoints)-1].slot
}

// addCheckpoint stores a snapshot of the state before slot, which must be in the history and later than the newest
// checkpoint.
func (h *history) addCheckpoint(slot uint64, date protocols.UnixMilli, snapshot blobSet, out *Effects) {
	cp := checkpoint{slot: slot, date: date, blobs: h.recent}
	h.recent = make(pinSet)
	for _, hash := range xslices.SortedIDs(snapshot) {
		h.blobs.put(cp.blobs, hash, snapshot[hash], out)
	}
	h.checkpoints = append(h.checkpoints, cp)
	saveLater(out, numberedKey(recordCheckpoint, slot), codec.Write(cp.layout))
}

// prune deletes everything before the newest checkpoint that's old enough. A checkpoint is old enough if it's followed
// by maxKeptSize bytes of entries, or if it's past both cfg.KeepEntries and cfg.KeepTime.
func (h *history) prune(date protocols.UnixMilli, cfg Config, out *Effects) {
	probe := newDirectOp(cfg.ProbeModule, cfg.Probe)
	slot := h.length()
	var size int      // total bytes of the entries from slot onward
	var weight uint64 // total weight of those entries, in probes
	for _, cp := range slices.Backward(h.checkpoints) {
		for ; slot > cp.slot; slot-- {
			size += len(h.proof(slot - 1))
			weight += weightOf(h.proof(slot-1), probe)
		}

		isOld := weight/probesPerEntry >= cfg.KeepEntries && protocols.Time(date-cp.date) >= cfg.KeepTime
		if size >= maxKeptSize || isOld {
			h.deleteBefore(cp.slot, out)
			return
		}
	}
}

// weightOf returns an entry's weight, measured in probes.
func weightOf(proof []byte, probe Op) uint64 {
	isOther := func(cmd Command) bool { return !slices.Equal(cmd.Ops, []Op{probe}) }
	if e := decodeProof(proof); e == nil || e.isClosing() || slices.ContainsFunc(e.Commands, isOther) {
		return probesPerEntry
	}
	return 1
}

// deleteBefore deletes the checkpoints and entries before slot, which may be past the last entry.
func (h *history) deleteBefore(slot uint64, out *Effects) {
	for len(h.checkpoints) > 0 && h.checkpoints[0].slot < slot {
		saveLater(out, numberedKey(recordCheckpoint, h.checkpoints[0].slot), nil)
		h.blobs.unpin(h.checkpoints[0].blobs, nil, out)
		h.checkpoints = slices.Delete(h.checkpoints, 0, 1)
	}

	count := min(slot, h.length()) - h.first
	for i := range count {
		saveLater(out, numberedKey(recordEntry, h.first+i), nil)
	}
	h.proofs = slices.Delete(h.proofs, 0, int(count))
	h.first = slot
}

// restart replaces the history before slot with a peer's snapshot. proof is the certified entry for that slot.
func (h *history) restart(slot uint64, proof []byte, date protocols.UnixMilli, snapshot blobSet, out *Effects) {
	h.deleteBefore(slot, out)
	if h.length() == slot {
		h.append(proof, out)
	}
	h.addCheckpoint(slot, date, snapshot, out)
}

// keepObservation stores a decided observation for as long as its entry is kept.
func (h *history) keepObservation(hash module.Hash, blob []byte, out *Effects) {
	h.blobs.put(h.recent, hash, blob, out)
}
