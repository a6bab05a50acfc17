package pool

import (
	"cmp"
	"errors"
	"fmt"
	"math"

	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/base/codec"
)

const (
	// watchtowerStateName is the name of the watchtower's state file, which isn't published.
	watchtowerStateName = "watchtower-state"

	// finalDepth is the depth at which a block is considered safe from reorgs.
	finalDepth = 100
)

// A Watchtower stores one federation's fallback payouts and decides which transactions to broadcast. It doesn't have a
// key or trust any mirror. One honest watchtower is enough for all miners.
//
// The caller polls each mirror with [FetchLatest] and [FetchStatement], passes the result to [Watchtower.Adopt], and
// calls [Copy] with [Watchtower.Entries]. After each block, it broadcasts the result of [Watchtower.Due] and calls
// [Watchtower.Prune].
//
// A Watchtower is not safe for concurrent use. Its methods never call a mirror, so a slow mirror can't hold them up.
type Watchtower struct {
	store Store
	state watchtowerState // always equal to the stored state
}

type watchtowerState struct {
	federation [32]byte

	// latest is the ID of the adopted statement, or zero. We also keep the previous statement's file, for readers that
	// fetched LatestName just before it changed.
	latest, previous Hash

	// signer, number and height are copied from the adopted statement.
	signer [32]byte
	number uint64
	height bitcoin.Height

	// kept holds the adopted statement's entries, followed by older entries that may still matter, newest first.
	kept []keptEntry
}

type keptEntry struct {
	Entry

	// listedAt is the height of the first statement that included this entry.
	listedAt bitcoin.Height

	// droppedAt is the height of the first later statement that omitted this entry, or 0 while it's still listed.
	droppedAt bitcoin.Height

	// superseded is true if a later statement corrected the UTXO, giving it a different balance table or fallback
	// payout.
	superseded bool

	// goneAt is the height since which the node hasn't reported any output that the fallback payout can spend, or 0.
	// Only Prune sets it, and only for dropped entries.
	goneAt bitcoin.Height
}

func (s *watchtowerState) layout(c *codec.Codec) {
	c.Const(1)
	c.Fixed(s.federation[:], s.latest[:], s.previous[:], s.signer[:])
	codec.Int(c, 8, &s.number)
	codec.Int(c, 4, &s.height)
	codec.List(c, 4, &s.kept, func(e *keptEntry) {
		e.Entry.layout(c)
		codec.Int(c, 4, &e.listedAt, &e.droppedAt, &e.goneAt)
		c.Bool(&e.superseded)
	})
}

// NewWatchtower returns a Watchtower for the federation, resuming from any state saved in store.
func NewWatchtower(federation [32]byte, store Store) (*Watchtower, error) {
	wt := &Watchtower{store: store, state: watchtowerState{federation: federation}}
	has, err := store.Has(watchtowerStateName)
	if err != nil {
		return nil, err
	}
	if !has {
		return wt, nil
	}

	data, err := store.Fetch(watchtowerStateName, math.MaxInt32)
	if err != nil {
		return nil, err
	}
	if err := codec.Parse(data, wt.state.layout); err != nil {
		return nil, fmt.Errorf("%s is damaged: %w", watchtowerStateName, err)
	}
	if wt.state.federation != federation {
		return nil, fmt.Errorf("the store belongs to federation %x", wt.state.federation)
	}
	return wt, nil
}

func (wt *Watchtower) save(next watchtowerState) error {
	if err := wt.store.Put(File{watchtowerStateName, codec.Write(next.layout)}); err != nil {
		return err
	}
	wt.state = next
	return nil
}

// Latest returns the adopted statement's ID and height. Both are zero until a statement has been adopted.
func (wt *Watchtower) Latest() (Hash, bitcoin.Height) { return wt.state.latest, wt.state.height }

// Entries returns the entries whose files the watchtower needs: those in the adopted statement, followed by older ones
// whose fallback payouts may still confirm.
func (wt *Watchtower) Entries() []Entry {
	entries := make([]Entry, len(wt.state.kept))
	for i, e := range wt.state.kept {
		entries[i] = e.Entry
	}
	return entries
}

// Missing returns the number of UTXOs in the adopted statement whose fallback payout or balance table isn't in the
// store.
func (wt *Watchtower) Missing() (int, error) {
	count := 0
	for _, e := range wt.state.kept {
		if e.droppedAt > 0 {
			continue
		}

		// Copy writes a table's index and a fallback payout's root file last, so if they exist, their directories are
		// complete.
		has, err := wt.store.Has(indexName(e.Index))
		if has && e.Fallback != (Hash{}) {
			has, err = wt.store.Has(rootName(e.Fallback))
		}
		if err != nil {
			return 0, err
		}
		if !has {
			count++
		}
	}
	return count, nil
}

// ErrStale indicates that a statement is authentic but older than the one the watchtower has adopted.
var ErrStale = errors.New("stale statement")

// ErrFork indicates that neither a statement's key chain nor the watchtower's extends the other. The files alone don't
// show which one is real.
var ErrFork = errors.New("key chain conflicts with the watchtower's, so one of them is forged")

// Refusal explains why the watchtower won't adopt a statement. It returns nil if the statement is newer or already
// adopted. The error wraps [ErrStale] for an older statement, and [ErrInvalid] and [ErrFork] for a conflicting one.
//
// A statement is newer if its key descends from the adopted statement's key, or if it has the same key and a higher
// number or height. This stops stale mirrors and former members from rolling the watchtower back to an older statement.
func (wt *Watchtower) Refusal(v *Verified) error {
	s := v.Statement
	own := wt.state
	if s.Federation != own.federation {
		return invalidf("statement belongs to federation %x", s.Federation)
	}
	if own.latest == (Hash{}) || own.latest == s.ID() {
		return nil
	}

	isLater := s.Number > own.number || (s.Number == own.number && s.Height > own.height)
	if s.Signer == own.signer && !isLater {
		return fmt.Errorf("%w: got number %d, but the watchtower already has %d", ErrStale, s.Number, own.number)
	}
	if v.Keys.Contains(own.signer) {
		return nil
	}

	// The statement's key doesn't descend from the adopted key, so it's either an ancestor or on a fork.
	keys, _, err := fetch(wt.store, keyChainName(own.signer), maxKeyChainSize, DecodeKeyChain)
	if err != nil {
		return err
	}
	if keys.Contains(s.Signer) {
		return fmt.Errorf("%w: signed by an earlier federation key", ErrStale)
	}
	return invalidf("%w", ErrFork)
}

// Adopt makes v the watchtower's latest statement if it's newer, storing the statement, its key chain and the
// [LatestName] file. Otherwise v is ignored; call [Watchtower.Refusal] to find out why. Errors come from the store.
func (wt *Watchtower) Adopt(v *Verified) (adopted bool, err error) {
	s := v.Statement
	old := wt.state
	if s.ID() == old.latest || wt.Refusal(v) != nil {
		return false, nil
	}

	files := s.Files()
	statement, pointer := files[0], files[1]
	for _, file := range []File{v.Keys.File(), statement} {
		if err := wt.putOnce(file); err != nil {
			return false, err
		}
	}

	// Write the published files before the watchtower's state. If we crash in between, the statement will be adopted
	// again.
	if err := wt.store.Put(pointer); err != nil {
		return false, err
	}
	next := watchtowerState{
		federation: old.federation,
		latest:     s.ID(),
		previous:   old.latest,
		signer:     s.Signer,
		number:     s.Number,
		height:     s.Height,
		kept:       merge(old.kept, s),
	}
	if err := wt.save(next); err != nil {
		return false, err
	}

	if old.previous == (Hash{}) {
		return true, nil
	}
	return true, wt.store.Remove(StatementName(old.previous))
}

func (wt *Watchtower) putOnce(file File) error {
	if has, err := wt.store.Has(file.Name); has || err != nil {
		return err
	}
	return wt.store.Put(file)
}

// merge returns the entries in s that have files, followed by the old entries that s doesn't repeat.
func merge(old []keptEntry, s *Statement) []keptEntry {
	var listed, dropped []keptEntry
	inStatement := make(map[wire.OutPoint]bool)
	position := make(map[wire.OutPoint]int) // index in listed, which omits undecided UTXOs
	for _, e := range s.Entries {
		inStatement[e.OutPoint] = true
		if e.State != Undecided {
			position[e.OutPoint] = len(listed)
			listed = append(listed, keptEntry{Entry: e, listedAt: s.Height})
		}
	}

	for _, e := range old {
		if i, ok := position[e.OutPoint]; ok && listed[i].continues(e.Entry) {
			listed[i].Fallback = cmp.Or(listed[i].Fallback, e.Fallback)
			listed[i].listedAt = min(e.listedAt, s.Height)
			continue
		}

		if inStatement[e.OutPoint] {
			e.superseded = true
		}
		if e.droppedAt == 0 {
			e.droppedAt = max(s.Height, 1) // 0 would mean that the entry is still listed
		}
		dropped = append(dropped, e)
	}
	return append(listed, dropped...)
}

// continues reports whether e has the same balance table as an earlier entry for its UTXO, and doesn't specify a
// different fallback payout. A fallback payout remains valid if a statement merely omits it.
func (e Entry) continues(earlier Entry) bool {
	fallbacksDiffer := e.Fallback != Hash{} && earlier.Fallback != Hash{} && e.Fallback != earlier.Fallback
	return e.Index == earlier.Index && !fallbacksDiffer
}

// Due returns the signed transactions to broadcast at the given chain height and fee estimate. That includes every root
// and branch transaction whose timelock has expired (see [FallbackPayout]). For each batch output, Due considers the
// fee tiers whose timelocks have expired and picks the cheapest one that meets rate, or the most expensive if none
// does. A rate of 0 always selects the cheapest.
//
// Due won't start a fallback payout that was superseded by a correction, but will finish one if someone else broadcast
// its first transaction. An error in one UTXO's fallback payouts doesn't affect the other UTXOs, so broadcast the
// returned transactions even if there's an error.
func (wt *Watchtower) Due(node Node, tip bitcoin.Height, rate bitcoin.SatPerKWU) ([]*wire.MsgTx, error) {
	var due []*wire.MsgTx
	var failures []error
	// A root transaction doesn't identify any miners, so the fallback payouts from before and after a correction share
	// it if their batch outputs have the same values. Both then spend the same outpoints. kept lists the newest first,
	// and handled stops the older one from double-spending its payments.
	handled := make(map[wire.OutPoint]bool)

	// After a failed lookup, handled may be incomplete, so that UTXO's older fallback payouts have to wait too.
	unanswered := make(map[wire.OutPoint]bool)
	for _, e := range wt.state.kept {
		if unanswered[e.OutPoint] {
			continue
		}

		watched := &watchedNode{node: node}
		err := wt.eachUnspent(watched, tip, e, func(ref partRef, p *part, out *Unspent) {
			startsOldFallback := e.superseded && ref.spends == e.OutPoint
			if handled[ref.spends] || startsOldFallback {
				return
			}
			handled[ref.spends] = true
			if tx := chooseOpen(ref, p, out.Confirmations, rate); tx != nil {
				due = append(due, tx)
			}
		})
		failures = append(failures, err)
		unanswered[e.OutPoint] = watched.hasFailed
	}
	return due, errors.Join(failures...)
}

// A watchedNode remembers whether a lookup has failed.
type watchedNode struct {
	node      Node
	hasFailed bool
}

func (n *watchedNode) Output(outpoint wire.OutPoint) (*Unspent, error) {
	out, err := n.node.Output(outpoint)
	if err != nil {
		n.hasFailed = true
	}
	return out, err
}

// chooseOpen returns the transaction in p to broadcast, or nil if BIP 68 doesn't allow any of them in the next block.
func chooseOpen(ref partRef, p *part, confirmations uint32, rate bitcoin.SatPerKWU) *wire.MsgTx {
	var chosen *wire.MsgTx
	for _, tx := range p.txs { // in order of increasing fee
		if tx.TxIn[0].Sequence > confirmations {
			continue
		}
		chosen = tx
		if ref.fee(tx) >= rate.Fee(bitcoin.SignedWeight(tx)) {
			break
		}
	}
	return chosen
}

// eachUnspent calls visit for each part of e's fallback payout whose input is unspent according to node.
func (wt *Watchtower) eachUnspent(
	node Node, tip bitcoin.Height, e keptEntry, visit func(partRef, *part, *Unspent),
) error {
	if e.Fallback == (Hash{}) {
		return nil
	}
	root := e.rootRef()
	if has, err := wt.store.Has(root.name); !has {
		return err // Copy reports missing fallback payouts.
	}

	// If the UTXO is spent, its fallback payout may have started, so we have to look up that payout's outputs. However,
	// nearly every UTXO is spent by a payday long before the timelock expires, and we can skip those lookups until
	// then. The timelock counts from the UTXO's confirmation, which a reorg can move to an earlier block, so earliest
	// allows for the deepest possible reorg.
	earliest := int64(cmp.Or(e.Height, e.listedAt)) - finalDepth
	var walk func(ref partRef) error
	walk = func(ref partRef) error {
		out, err := node.Output(ref.spends)
		if err != nil {
			return err
		}
		if out == nil && ref.maxLevel == 0 {
			return nil // A leaf has no children to check.
		}
		p, _, err := fetch(wt.store, ref.name, maxPartSize, ref.decode)
		if err != nil {
			return err
		}

		if out != nil {
			visit(ref, p, out)
			return nil
		}
		relativeLock := int64(p.txs[0].TxIn[0].Sequence)
		if int64(tip) < earliest+relativeLock {
			return nil // The transaction can't have confirmed yet, so its outputs don't exist.
		}
		for i := range p.children {
			if err := walk(ref.child(p, i)); err != nil {
				return err
			}
		}
		return nil
	}
	return walk(root)
}

// Prune deletes fallback payouts and balance tables that are no longer needed.
//
// An entry is only deleted once a statement has dropped it and, for 100 blocks after that statement, the node hasn't
// reported the UTXO or any of its fallback payout's batch outputs as unspent. Neither a false statement nor a lagging
// node is enough on its own to make the watchtower delete a fallback payout that's still needed.
func (wt *Watchtower) Prune(node Node, tip bitcoin.Height) error {
	next := wt.state
	next.kept = nil
	var expired []Entry
	changed := false
	for _, e := range wt.state.kept {
		if e.droppedAt > 0 {
			live, err := wt.isLive(node, tip, e)
			if err != nil {
				return err
			}
			before := e.goneAt
			if live || tip < e.droppedAt {
				e.goneAt = 0
			} else if e.goneAt == 0 {
				e.goneAt = tip
			}
			changed = changed || e.goneAt != before
		}

		if e.goneAt > 0 && uint64(tip) >= uint64(e.goneAt)+finalDepth {
			expired = append(expired, e.Entry)
		} else {
			next.kept = append(next.kept, e)
		}
	}
	if !changed && len(expired) == 0 {
		return nil
	}

	// Save the state before deleting files. A crash may then leave unused files behind, but the state will never list a
	// partially deleted fallback payout.
	if err := wt.save(next); err != nil {
		return err
	}
	return wt.removeFiles(expired)
}

// isLive reports whether node shows e's UTXO, or any other output its fallback payout can spend, as unspent.
func (wt *Watchtower) isLive(node Node, tip bitcoin.Height, e keptEntry) (bool, error) {
	out, err := node.Output(e.OutPoint)
	if err != nil {
		return false, err
	}
	live := out != nil
	err = wt.eachUnspent(node, tip, e, func(partRef, *part, *Unspent) { live = true })
	return live, err
}

// removeFiles deletes the entries' directories, except for those shared with a kept entry.
func (wt *Watchtower) removeFiles(entries []Entry) error {
	dirs := func(e Entry) []string { return []string{BalanceTableDir(e.Index), FallbackDir(e.Fallback)} }
	needed := make(map[string]bool)
	for _, e := range wt.state.kept {
		for _, dir := range dirs(e.Entry) {
			needed[dir] = true
		}
	}

	var failures []error
	for _, e := range entries {
		for _, dir := range dirs(e) {
			if !needed[dir] {
				failures = append(failures, wt.store.Remove(dir))
			}
		}
	}
	return errors.Join(failures...)
}
