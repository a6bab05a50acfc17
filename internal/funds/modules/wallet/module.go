package wallet

import (
	"fmt"
	"iter"
	"maps"
	"slices"

	"github.com/btcsuite/btcd/chainhash/v2"
	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/base/codec"
	"github.com/frostfed/frostfed/internal/funds/modules/chainstate"
	"github.com/frostfed/frostfed/internal/modules/blobmap"
	"github.com/frostfed/frostfed/protocols/module"
)

// Module is the wallet's replicated state. In the module list, it must come after the chain and before its owners.
type Module struct {
	chain  *chainstate.Module
	owners map[string]Owner
	name   func(module.MemberID) string // see SetNames

	state
	index

	// payments contains the open payments, keyed by ID. Only put and end modify it. A payment's attempts can add up to
	// more than a blob, so they're stored separately in attempts, keyed by attemptKey.
	payments *blobmap.Map[*Payment]
	attempts *blobmap.Map[Attempt]

	// posted contains the ledger entries for spends and retired-key deposits in the last FinalDepth blocks, keyed by
	// entryKey. This lets a reorg remove exactly the entries that were added.
	posted *blobmap.Map[Entry]
}

var _ interface {
	module.Module
	module.BlobCache
} = (*Module)(nil)

// state is the part of a Module that's stored directly in a snapshot.
type state struct {
	// lastID is the number of payments that have begun.
	lastID PaymentID

	// head commits to all ledger rows. Only addRow modifies it.
	head Head

	// revision counts changes; see Revision. rebuiltRevision is its value when EndEntry last tried to rebuild payments.
	revision, rebuiltRevision uint64

	// rate and feeMax are the chain's values as of the end of the last entry.
	rate, feeMax bitcoin.SatPerKWU

	// recent contains the rates used to compute BaselineRate. Each connected block records one.
	recent recentRates

	// unrecognized lists the latest unrecognized spends. Only Resume clears it.
	unrecognized []UnrecognizedSpend

	// outflow contains the cost of the payments confirmed in each of the last OutflowBlocks blocks, in ascending order
	// of height. Blocks without such payments are omitted.
	outflow []blockOutflow
}

// An index provides constant-time payment lookups. It's derived from the open payments, so Load rebuilds it.
type index struct {
	// reserved maps every attempt's inputs to the sorted list of open payments that use them. Normally there's just
	// one. There can only be several if the input is at a retired key and was released early (see releasesEarly and
	// spec wallet-2).
	reserved map[wire.OutPoint][]PaymentID

	// unconfirmed is sorted, and unconfirmedOf counts its elements by owner.
	unconfirmed   []PaymentID
	unconfirmedOf map[string]int

	// inBlock lists the confirmed and conflicted payments by Height. Each list is sorted.
	inBlock map[bitcoin.Height][]PaymentID

	// mined indexes the confirmed payments by the txid of their mined attempt.
	mined map[chainhash.Hash]PaymentID
}

func newIndex() index {
	return index{
		reserved:      make(map[wire.OutPoint][]PaymentID),
		unconfirmedOf: make(map[string]int),
		inBlock:       make(map[bitcoin.Height][]PaymentID),
		mined:         make(map[chainhash.Hash]PaymentID),
	}
}

// New returns an empty wallet and registers it with the chain.
func New(chain *chainstate.Module) *Module {
	m := &Module{
		chain:    chain,
		owners:   make(map[string]Owner),
		index:    newIndex(),
		name:     func(module.MemberID) string { return "" },
		payments: blobmap.New(encodePayment, decodePayment),
		attempts: blobmap.New(encodeAttempt, decodeAttempt),
		posted:   blobmap.New(Entry.Encode, DecodeEntry),
	}
	chain.AddObserver(observer{m})
	chain.ExemptFromMinimum(m.concernsPayment)
	return m
}

// Name returns "wallet".
func (m *Module) Name() string { return Name }

// Apply implements [module.Module]. The wallet has no direct operations.
func (m *Module) Apply(module.Env, module.MemberID, []byte) error { return ErrMalformed }

// Payment returns the open payment with the given ID.
func (m *Module) Payment(id PaymentID) (Payment, bool) {
	if p, ok := m.payments.Get(id.key()); ok {
		return *p, true
	}
	return Payment{}, false
}

// Payments returns all open payments, oldest first. There can be thousands.
func (m *Module) Payments() iter.Seq[Payment] {
	return func(yield func(Payment) bool) {
		for _, p := range m.payments.All() {
			if !yield(*p) {
				return
			}
		}
	}
}

// allOwners can be passed instead of an owner's name to select every owner's payments.
const allOwners = ""

// AllUnconfirmed returns the unconfirmed payments of all owners, oldest first.
func (m *Module) AllUnconfirmed() []Payment { return m.Unconfirmed(allOwners) }

// Unconfirmed returns owner's unconfirmed payments, oldest first.
func (m *Module) Unconfirmed(owner string) []Payment {
	var list []Payment
	for _, id := range m.unconfirmed {
		// A payment leaves this index before it is deleted (see end).
		if p, _ := m.Payment(id); owner == allOwners || p.Owner == owner {
			list = append(list, p)
		}
	}
	return list
}

// Revision changes whenever a block, an import, the fee rate, a payment or an unrecognized spend changes. It's part of
// the replicated state. An owner that couldn't begin a payment doesn't need to retry until Revision changes.
func (m *Module) Revision() uint64 { return m.revision }

// accounts returns the owners' names, sorted.
func (m *Module) accounts() []string { return slices.Sorted(maps.Keys(m.owners)) }

// put stores a new or changed payment.
func (m *Module) put(p Payment) {
	if old, ok := m.Payment(p.ID); ok {
		m.unlist(old)
	}
	m.payments.Set(p.ID.key(), &p)
	m.list(p)
	m.revision++
}

func (x *index) list(p Payment) {
	if p.State.IsUnconfirmed() {
		x.unconfirmed = withID(x.unconfirmed, p.ID)
		x.unconfirmedOf[p.Owner]++
		return
	}
	x.inBlock[p.Height] = withID(x.inBlock[p.Height], p.ID)
	if p.State == Confirmed {
		x.mined[p.Mined().TxID] = p.ID
	}
}

func (x *index) unlist(p Payment) {
	if p.State.IsUnconfirmed() {
		x.unconfirmed = withoutID(x.unconfirmed, p.ID)
		x.unconfirmedOf[p.Owner]--
		return
	}
	x.inBlock[p.Height] = withoutID(x.inBlock[p.Height], p.ID)
	if len(x.inBlock[p.Height]) == 0 {
		delete(x.inBlock, p.Height)
	}
	if p.State == Confirmed {
		delete(x.mined, p.Mined().TxID)
	}
}

func (x *index) reserve(id PaymentID, a Attempt) {
	for _, in := range a.Inputs {
		if ids := x.reserved[in.OutPoint]; !slices.Contains(ids, id) {
			x.reserved[in.OutPoint] = withID(ids, id)
		}
	}
}

func (x *index) release(id PaymentID, a Attempt) {
	for _, in := range a.Inputs {
		ids := slices.DeleteFunc(x.reserved[in.OutPoint], func(other PaymentID) bool { return other == id })
		x.reserved[in.OutPoint] = ids
		if len(ids) == 0 {
			delete(x.reserved, in.OutPoint)
		}
	}
}

// withID inserts id into a sorted list, which must not already contain it.
func withID(sorted []PaymentID, id PaymentID) []PaymentID {
	i, _ := slices.BinarySearch(sorted, id)
	return slices.Insert(sorted, i, id)
}

// withoutID deletes id from a sorted list, which must contain it. unlist satisfies this because its argument has the
// same state and height that the payment was listed with.
func withoutID(sorted []PaymentID, id PaymentID) []PaymentID {
	i, _ := slices.BinarySearch(sorted, id)
	return slices.Delete(sorted, i, i+1)
}

// EndEntry tries to build new attempts for payments that lost an input (state Broken) or were canceled while orphaned.
// It only does so if the wallet has changed since the last try.
func (m *Module) EndEntry(env module.Env) {
	// The rate is 0 until members report one, so the first rate also counts as a change.
	if rate := m.chain.FeeRate(); rate != m.rate || m.chain.FeeMax() != m.feeMax {
		m.rate = rate
		m.feeMax = m.chain.FeeMax()
		m.revision++
	}

	if m.rebuiltRevision == m.revision {
		return
	}

	for _, p := range m.AllUnconfirmed() {
		switch {
		case p.needsCancellation():
			m.resumeCancellation(env, p)
		case p.State == Broken:
			// On error, the payment stays broken and its status shows why.
			if next, err := m.rebuild(p); err == nil {
				m.addAndNotify(env, p, next)
			}
		}
	}
	m.rebuiltRevision = m.revision
}

// Store writes the current entry's changes to blobs.
func (m *Module) Store(env module.Env) {
	m.payments.Store(env)
	m.attempts.Store(env)
	m.posted.Store(env)
}

// Blobs returns the hashes of the blobs that store payments and recent ledger entries.
func (m *Module) Blobs() []module.Hash {
	return slices.Concat(m.payments.Blobs(), m.attempts.Blobs(), m.posted.Blobs())
}

// Snapshot encodes the state, excluding blob contents.
func (m *Module) Snapshot() []byte {
	s := snapshot{state: m.state, payments: m.payments.Blobs(), attempts: m.attempts.Blobs(), posted: m.posted.Blobs()}
	return codec.Write(s.layout)
}

// Restore replaces the state with a snapshot. The caller must call Load next.
func (m *Module) Restore(raw []byte) error {
	var s snapshot
	if err := codec.Parse(raw, s.layout); err != nil {
		return fmt.Errorf("wallet: snapshot: %w", err)
	}

	m.state = s.state
	m.index = newIndex()
	m.payments.Restore(s.payments)
	m.attempts.Restore(s.attempts)
	m.posted.Restore(s.posted)
	return nil
}

// Load reads the blobs of a restored snapshot.
func (m *Module) Load(view module.View) error {
	for _, load := range []func(module.View) error{m.payments.Load, m.attempts.Load, m.posted.Load} {
		if err := load(view); err != nil {
			return fmt.Errorf("wallet: %w", err)
		}
	}

	m.index = newIndex()
	for key, p := range m.payments.All() {
		p.Attempts = nil
		for _, a := range m.attempts.Prefix(key) {
			p.Attempts = append(p.Attempts, a)
			m.reserve(p.ID, a)
		}
		if p.MinedIndex >= len(p.Attempts) || m.owners[p.Owner] == nil {
			return fmt.Errorf("wallet: payment %d is missing its attempts or its owner %q", p.ID, p.Owner)
		}
		m.list(*p)
	}
	return nil
}
