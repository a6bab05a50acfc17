package wallet

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"github.com/btcsuite/btcd/chainhash/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/funds/modules/chainstate"
	"github.com/frostfed/frostfed/internal/modules/pause"
	"github.com/frostfed/frostfed/protocols/module"
)

// maxUnrecognizedSpends is the maximum number of unrecognized spends kept in the state. The ledger has all of them.
const maxUnrecognizedSpends = 16

// TheftWarning is shown with the federation's addresses during the pause after an unrecognized spend.
const TheftWarning = "the federation's keys may be stolen; don't send it any funds until the operators resume"

// Errors that explain why a member isn't voting for or signing spends.
var (
	ErrPaused            = errors.New("this member is paused")
	ErrUnrecognizedSpend = errors.New("an unrecognized transaction spent UTXOs")
)

// An UnrecognizedSpend is a transaction that spent UTXOs without the wallet or their owner expecting it. A key may have
// been stolen, or the log may have lost the record of a payment, whose payees would then be paid again. All members
// stop spending until the operators have investigated (spec wallet-10).
type UnrecognizedSpend struct {
	TxID   chainhash.Hash
	Height bitcoin.Height

	// Key is the name of the newest treasury key that must have signed. It tells the operators who could be behind it.
	Key string
}

// UnrecognizedSpends returns up to 16 unrecognized spends since the last Resume, oldest first. They always include the
// latest one, and one from the newest affected key. All members pause spending while the list isn't empty.
func (m *Module) UnrecognizedSpends() []UnrecognizedSpend { return slices.Clone(m.unrecognized) }

// CheckUnrecognizedSpends returns an error wrapping [ErrUnrecognizedSpend] during the pause after an unrecognized
// spend. No one should be asked to pay the federation during that time, because stolen master seeds also expose its
// newer keys (spec wallet-10).
func (m *Module) CheckUnrecognizedSpends() error {
	if len(m.unrecognized) == 0 {
		return nil
	}
	return fmt.Errorf("%w: %v", ErrUnrecognizedSpend, m.unrecognized[len(m.unrecognized)-1].TxID)
}

// AddressWarning returns the warning to show with addresses that stay visible during the pause after an unrecognized
// spend, such as the pool's. It's empty at other times.
func (m *Module) AddressWarning() string {
	if len(m.unrecognized) == 0 {
		return ""
	}
	return TheftWarning
}

// noteUnrecognizedSpend pauses all members if tx spends an output that only an unretired treasury key can spend (spec
// wallet-10). Retired keys don't count, or former members could stop the federation in every block.
func (m *Module) noteUnrecognizedSpend(env module.Env, tx chainstate.Tx, height bitcoin.Height) {
	// Ignore inputs that didn't need their treasury key. Otherwise former members could make the current key look
	// stolen by adding an unlocked refund to a spend from an old key.
	signed := slices.DeleteFunc(slices.Clone(tx.Spends), func(utxo chainstate.Output) bool {
		owner, ok := m.owners[utxo.Owner].(Exiter)
		return ok && owner.MayExit(utxo, height)
	})

	spend := UnrecognizedSpend{TxID: tx.ID, Height: height, Key: m.chain.NewestKeyOf(signed)}
	if !slices.ContainsFunc(signed, m.isAtTrustedKey) {
		env.Emit(RetiredKeySpent{Spend: spend})
		return
	}

	m.listUnrecognizedSpend(spend)
	env.Emit(UnrecognizedSpendSeen{Spend: spend})
}

// listUnrecognizedSpend adds spend to the list from which the operators decide whether to resume.
func (m *Module) listUnrecognizedSpend(spend UnrecognizedSpend) {
	// A spend that confirms again after a reorg keeps its place. If it moved to the end, an earlier vote to resume
	// would also cover the spends in between.
	if i := slices.IndexFunc(m.unrecognized, func(s UnrecognizedSpend) bool { return s.TxID == spend.TxID }); i >= 0 {
		m.unrecognized[i].Height = spend.Height
		return
	}

	// Evict from the oldest key, so that a thief can't hide the theft of a newer key behind dust spends.
	if len(m.unrecognized) == maxUnrecognizedSpends {
		i := slices.Index(m.unrecognized, slices.MinFunc(m.unrecognized, oldestKeyFirst))
		m.unrecognized = slices.Delete(m.unrecognized, i, i+1)
	}
	m.unrecognized = append(m.unrecognized, spend)
}

// oldestKeyFirst orders spends by the N in their key's name, "treasury/N". A shorter number is a smaller one.
func oldestKeyFirst(a, b UnrecognizedSpend) int {
	return cmp.Or(cmp.Compare(len(a.Key), len(b.Key)), cmp.Compare(a.Key, b.Key))
}

// isAtTrustedKey reports whether utxo is at a treasury key that isn't retired.
func (m *Module) isAtTrustedKey(utxo chainstate.Output) bool {
	_, isOurs := m.chain.Key(utxo.Key)
	return isOurs && !m.chain.IsRetired(utxo.Key)
}

// DescribePause returns a clause giving a paused member's name and reason. It returns false if the member isn't paused.
func (r *Reactor) DescribePause(member module.MemberID) (string, bool) {
	reason, isPaused := r.cfg.Pauses.Of(member)
	if !isPaused {
		return "", false
	}
	var name string
	if r.cfg.Name != nil {
		name = r.cfg.Name(member)
	}
	return pause.Describe(cmp.Or(name, "a member"), reason), true
}

// CheckSpending returns an error if this member must not vote for or sign spends right now. The error wraps
// ErrUnrecognizedSpend, ErrPaused or [chainstate.ErrNotReady]. Only local.Self is used, so any reactor can pass its own
// Local.
func (r *Reactor) CheckSpending(local module.Local) error {
	if err := r.module.CheckUnrecognizedSpends(); err != nil {
		return err
	}
	if _, isPaused := r.cfg.Pauses.Of(local.Self()); isPaused {
		return ErrPaused
	}
	return r.cfg.Chain.Ready()
}

// checkSigning returns an error if this member must not sign p right now, because spending is paused or its view of the
// chain is stale.
func (r *Reactor) checkSigning(local module.Local, p Payment) error {
	if p.Exempt {
		return r.cfg.Chain.Ready()
	}
	if r.IgnoresPauses(p) {
		return nil // It only drops payees, so it's safe without a node, and has to beat the next block (spec chain-6).
	}
	return r.CheckSpending(local)
}

// IgnoresPauses reports whether this member will sign p's newest attempt during a pause (spec signer-17). A pause is
// meant to keep funds from leaving, so it doesn't block payments that protect the funds (Terms.Exempt) or
// cancellations, which don't pay anyone. A replacement that drops only some payees is signed if the rest could get paid
// anyway (spec wallet-16).
func (r *Reactor) IgnoresPauses(p Payment) bool {
	if p.Exempt || p.Newest().Cancels {
		return true
	}
	if !p.isOriginalRevoked() {
		return false
	}

	// The pause can't stop an earlier attempt that's already signed and still has its inputs. So we don't release
	// anything new by signing a replacement that drops some payees and pays the rest no more than that attempt does.
	for i, a := range p.Attempts {
		canConfirm := r.hasSignatures(p, i) && len(r.module.Remaining(a)) == len(a.Inputs)
		if canConfirm && p.isRevoked(i) && !p.Newest().paysMoreThan(a) {
			return true
		}
	}
	return false
}

// paysMoreThan reports whether any payee gets more from a than from earlier.
func (a Attempt) paysMoreThan(earlier Attempt) bool {
	left := make(map[string]int64)
	for _, out := range earlier.Tx.TxOut {
		left[string(out.PkScript)] += out.Value
	}

	for _, out := range a.Tx.TxOut {
		script := string(out.PkScript)
		left[script] -= out.Value
		if left[script] < 0 && !a.IsChange(out.PkScript) {
			return true
		}
	}
	return false
}
