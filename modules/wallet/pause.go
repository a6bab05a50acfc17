package wallet

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/btcsuite/btcd/chainhash/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/base/codec"
	"github.com/frostfed/frostfed/protocols/module"
)

// MaxReasonSize is the size in bytes of the longest reason for a pause.
const MaxReasonSize = 200

// maxUnknownSpends is the number of unknown spends that the state lists. The ledger has all of them.
const maxUnknownSpends = 16

// Errors that explain why a member neither votes for spends nor signs them.
var (
	ErrPaused       = errors.New("wallet: this member is paused")
	ErrUnknownSpend = errors.New("wallet: an unknown transaction has spent UTXOs")
	ErrChainBehind  = errors.New("wallet: the state or this member's node is behind the chain")
)

// ErrReason is returned for a reason that is too long or not printable.
var ErrReason = errors.New("wallet: invalid reason")

// A Pause is a member's statement that it will neither vote for spends nor sign them (W11).
type Pause struct {
	Member module.MemberID
	Reason string
}

// An UnknownSpend is a transaction that spent UTXOs although neither the wallet nor their owner expected it (W10).
type UnknownSpend struct {
	TxID   chainhash.Hash
	Height bitcoin.Height
}

// Pauses returns the paused members, sorted by ID.
func (m *Module) Pauses() []Pause { return slices.Clone(m.pauses) }

// UnknownSpends returns the newest unknown spends since the last Resume, oldest first. While the list is not empty, all
// members behave as if they were paused.
func (m *Module) UnknownSpends() []UnknownSpend { return slices.Clone(m.unknown) }

func (m *Module) checkUnknownSpends() error {
	if len(m.unknown) == 0 {
		return nil
	}
	return fmt.Errorf("%w: %v", ErrUnknownSpend, m.unknown[len(m.unknown)-1].TxID)
}

func (m *Module) noteUnknownSpend(env module.Env, spend UnknownSpend) {
	m.unknown = append(m.unknown[max(0, len(m.unknown)+1-maxUnknownSpends):], spend)
	env.Emit(UnknownSpendSeen{Spend: spend})
}

// A pauseStatement sets whether its sender is paused. The reason is empty if the sender is not paused.
type pauseStatement struct {
	paused bool
	reason string
}

func (s *pauseStatement) form(c *codec.Codec) {
	c.Bool(&s.paused)
	codec.Bytes(c, 1, &s.reason)
	c.Check(isReason(s.reason) && (s.paused || s.reason == ""))
}

// isReason reports whether a text is safe to show in other operators' terminals.
func isReason(text string) bool { return len(text) <= MaxReasonSize && module.IsPlainText(text) }

func (m *Module) findPause(member module.MemberID) (int, bool) {
	return slices.BinarySearchFunc(m.pauses, member, func(p Pause, id module.MemberID) int {
		return strings.Compare(string(p.Member), string(id))
	})
}

// pauseOf returns the statement of a member that the state reflects.
func (m *Module) pauseOf(member module.MemberID) pauseStatement {
	if i, ok := m.findPause(member); ok {
		return pauseStatement{true, m.pauses[i].Reason}
	}
	return pauseStatement{}
}

// Apply executes the module's only statement, which sets whether the sender is paused.
func (m *Module) Apply(env module.Env, from module.MemberID, raw []byte) error {
	var s pauseStatement
	if !codec.Read(raw, s.form) {
		return ErrMalformed
	}
	if s == m.pauseOf(from) {
		return nil
	}
	i, wasPaused := m.findPause(from)
	if wasPaused {
		m.pauses = slices.Delete(m.pauses, i, i+1)
	}
	if s.paused {
		m.pauses = slices.Insert(m.pauses, i, Pause{from, s.reason})
	}
	env.Emit(PauseChanged{Member: from, Paused: s.paused, Reason: s.reason})
	return nil
}

// Switch forgets the pauses of departed members.
func (m *Module) Switch(env module.Env) {
	m.pauses = slices.DeleteFunc(m.pauses, func(p Pause) bool { return !env.Committee().Has(p.Member) })
}

// Pause stops this member at once from voting for spends and from signing them. The pause survives a restart as soon
// as [Module.Pauses] shows it. The error is ErrReason.
func (r *Reactor) Pause(reason string) error {
	if !isReason(reason) {
		return fmt.Errorf("%w: it may have at most %d bytes of printable text", ErrReason, MaxReasonSize)
	}
	r.ordered = &pauseStatement{true, reason}
	return nil
}

// Unpause ends this member's pause. It takes effect once the log has applied it, which [Module.Pauses] then shows.
func (r *Reactor) Unpause() { r.ordered = &pauseStatement{} }

// MaySpend returns why this member must neither vote for a spend nor sign one now, or nil. The error wraps
// ErrUnknownSpend, ErrPaused or ErrChainBehind. Only local.Self is used, so any module's reactor may pass its Local.
func (r *Reactor) MaySpend(local module.Local) error {
	if err := r.module.checkUnknownSpends(); err != nil {
		return err
	}
	if r.module.pauseOf(local.Self()).paused || r.ordered != nil && r.ordered.paused {
		return ErrPaused
	}
	return r.MaySpendExempt()
}

// MaySpendExempt is like MaySpend, but for a payment with Terms.Exempt, to which pauses do not apply. The error wraps
// ErrChainBehind.
func (r *Reactor) MaySpendExempt() error {
	if err := r.cfg.Chain.Ready(); err != nil {
		return fmt.Errorf("%w: %w", ErrChainBehind, err)
	}
	return nil
}

func (r *Reactor) maySign(local module.Local, p Payment) error {
	if p.Exempt {
		return r.MaySpendExempt()
	}
	return r.MaySpend(local)
}
