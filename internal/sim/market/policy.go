package market

import (
	"errors"
	"fmt"
	"slices"

	"github.com/btcsuite/btcd/txscript/v2"
	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
)

// Bitcoin Core's mempool limits. Sizes are in vB.
const (
	trucVersion      = 3
	maxTRUCSize      = 10_000
	maxTRUCChildSize = 1_000

	minStrippedSize = 65
	maxStandardSize = 100_000
	maxClusterSize  = 101_000
	maxClusterCount = 64
)

// anchorScript is the pay-to-anchor script, which anyone can spend (BIP 433).
const anchorScript = "\x51\x02\x4e\x73"

// Reasons the mempool rejects a valid transaction. The messages match Bitcoin Core's.
var (
	ErrVersion     = errors.New("version")
	ErrSize        = errors.New("tx-size")
	ErrOutput      = errors.New("scriptpubkey")
	ErrDust        = errors.New("dust")
	ErrBelowFloor  = errors.New("mempool min fee not met")
	ErrReplacement = errors.New("insufficient fee")
	ErrTRUC        = errors.New("TRUC-violation")
	ErrCluster     = errors.New("too-large-cluster")
)

// Submit offers a transaction to the mempool, which keeps a copy. It returns nil if the transaction is accepted or is
// already in the mempool or best chain. Otherwise the error wraps one of this package's errors.
func (m *Market) Submit(tx *wire.MsgTx) error { return m.accept(tx, m.fees.Floor) }

// SubmitPackage offers a parent together with a child that pays for it (CPFP). The parent may be below the floor.
func (m *Market) SubmitPackage(parent, child *wire.MsgTx) error {
	before := m.pool.clone()
	if err := m.acceptPackage(parent, child); err != nil {
		m.pool = before
		return err
	}
	return nil
}

// acceptPackage adds a parent and its child. After an error, the caller must restore the mempool.
func (m *Market) acceptPackage(parent, child *wire.MsgTx) error {
	if err := m.accept(parent, 0); err != nil {
		return err
	}
	if err := m.Submit(child); err != nil {
		return err
	}

	e := m.pool.entries[child.TxHash()] // nil if the child is already confirmed
	if e != nil && !m.pool.withAncestors(e).pays(m.fees.Floor) {
		return ErrBelowFloor
	}
	return nil
}

// accept adds a transaction if it pays at least floor, and removes any that it replaces.
func (m *Market) accept(tx *wire.MsgTx, floor bitcoin.SatPerKWU) error {
	if id := tx.TxHash(); m.InMempool(id) || m.Depth(id) > 0 {
		return nil
	}

	if err := CheckStandard(tx); err != nil {
		return err
	}
	e, err := m.validate(tx, true)
	if err != nil {
		return err
	}
	if !(family{e}).pays(floor) {
		return fmt.Errorf("%w, %d < %d", ErrBelowFloor, e.fee, feeFor(floor, e.size))
	}

	siblings, err := m.checkTRUC(e)
	if err != nil {
		return err
	}
	rivals := m.pool.conflicts(tx).with(siblings...)
	replaced := m.pool.withDescendants(rivals...)
	if err := errors.Join(m.checkReplacement(e, rivals, replaced), m.checkCluster(e, replaced)); err != nil {
		return err
	}
	if err := m.verify(e); err != nil {
		return err
	}

	m.pool.remove(replaced...)
	m.pool.add(e)
	return nil
}

// CheckStandard returns an error if nodes would reject a transaction because of its version, size or outputs.
func CheckStandard(tx *wire.MsgTx) error {
	size := Size(tx)
	if tx.Version < 1 || tx.Version > trucVersion {
		return ErrVersion
	}
	if size > maxStandardSize || tx.SerializeSizeStripped() < minStrippedSize {
		return fmt.Errorf("%w: %d vB", ErrSize, size)
	}
	if tx.Version == trucVersion && size > maxTRUCSize {
		return fmt.Errorf("%w: %d vB is too large", ErrTRUC, size)
	}

	for i, out := range tx.TxOut {
		dust, ok := dustLimit(out.PkScript)
		if !ok {
			return fmt.Errorf("%w: output %d", ErrOutput, i)
		}
		if out.Value < dust {
			return fmt.Errorf("%w: output %d has %d sat, and needs %d", ErrDust, i, out.Value, dust)
		}
	}
	return nil
}

// dustLimit returns the smallest standard amount for a script, or false if the script is nonstandard. It doesn't use
// bitcoin.DustLimit, because that's one of the things the market is meant to test.
func dustLimit(script []byte) (int64, bool) {
	const (
		dustRate     = 3   // sat/vB
		witnessInput = 67  // vB to spend a witness program
		legacyInput  = 148 // vB to spend any other output
	)

	size := int64(8 + 1 + len(script)) // the amount, the script's length and the script
	switch {
	case len(script) > 0 && script[0] == txscript.OP_RETURN:
		return 0, true
	case txscript.IsWitnessProgram(script):
		// Version 0 has only P2WPKH and P2WSH, whose scripts have 22 and 34 bytes.
		isStandard := script[0] != txscript.OP_0 || len(script) == 22 || len(script) == 34
		return dustRate * (size + witnessInput), isStandard
	}
	return dustRate * (size + legacyInput), txscript.GetScriptClass(script) != txscript.NonStandardTy
}

// checkTRUC checks the BIP 431 topology rules. It returns the sibling that the entry would have to evict, if any.
func (m *Market) checkTRUC(e *entry) (family, error) {
	isTRUC := e.tx.Version == trucVersion
	parents := m.pool.parents(e)
	if slices.ContainsFunc(parents, func(p *entry) bool { return (p.tx.Version == trucVersion) != isTRUC }) {
		return nil, fmt.Errorf("%w: only one of parent and child has version 3", ErrTRUC)
	}
	if !isTRUC || len(parents) == 0 {
		return nil, nil
	}

	if len(m.pool.withAncestors(e)) > 2 {
		return nil, fmt.Errorf("%w: too many ancestors", ErrTRUC)
	}
	if e.size > maxTRUCChildSize {
		return nil, fmt.Errorf("%w: a child of %d vB is too large", ErrTRUC, e.size)
	}
	return m.pool.children(parents[0]), nil
}

// checkReplacement checks that an entry pays a higher rate than its rivals, and pays for its own relay on top of the
// fees of everything it replaces (BIP 125).
func (m *Market) checkReplacement(e *entry, rivals, replaced family) error {
	if len(rivals) == 0 {
		return nil
	}

	if slices.ContainsFunc(m.pool.withAncestors(e), func(a *entry) bool { return slices.Contains(replaced, a) }) {
		return fmt.Errorf("%w-spends-conflicting-tx", ErrInvalid)
	}
	for _, rival := range rivals {
		if int64(e.fee)*rival.size <= int64(rival.fee)*e.size {
			return fmt.Errorf("%w, rejecting replacement: no higher rate than %v", ErrReplacement, rival.id)
		}
	}
	if needed := replaced.fee() + feeFor(m.fees.increment(), e.size); e.fee < needed {
		return fmt.Errorf("%w, rejecting replacement: %d < %d", ErrReplacement, e.fee, needed)
	}
	return nil
}

// checkCluster enforces the limits on the cluster that an entry would belong to after replacement.
func (m *Market) checkCluster(e *entry, replaced family) error {
	cluster := family{e}.closure(func(member *entry) family {
		neighbors := m.pool.parents(member).with(m.pool.children(member)...)
		return slices.DeleteFunc(neighbors, func(n *entry) bool { return slices.Contains(replaced, n) })
	})
	if len(cluster) > maxClusterCount || cluster.size() > maxClusterSize {
		return ErrCluster
	}
	return nil
}
