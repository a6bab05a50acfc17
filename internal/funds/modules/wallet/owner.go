package wallet

import (
	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/funds/modules/chainstate"
	"github.com/frostfed/frostfed/protocols/module"
)

// An Owner is a module that holds funds. Its UTXOs are the outputs whose chainstate.Watch has its name, and they make
// up its ledger account.
//
// The methods run as part of the replicated state machine. They may read from the wallet, but an owner may only call
// [Module.Begin] and [Module.AddAttempt] from its own Decide or EndEntry. The env passed to them belongs to another
// module, so only use it for Emit and Committee.
//
// When a block is connected, the chain state is updated first. The wallet then calls Confirmed and Spent in transaction
// order, before the owner's own chainstate.Observer sees the block.
type Owner interface {
	// Bump returns the next attempt for a pending payment. The attempt must have the same payees as p.Newest() and pay
	// the fee that quote.Fee returns for its weight and the owner's budget. It may add or drop inputs. Bump must not
	// change any state. An error means that a bump isn't possible right now, and is shown in the payment's status.
	Bump(p Payment, quote Quote) (Attempt, error)

	// Rebuild returns the next attempt for a payment whose newest attempt lost an input other than the conflict input.
	// See [Module.Remaining]. Rebuild must not change any state. If it fails, the wallet retries once [Module.Revision]
	// changes.
	Rebuild(p Payment, quote Quote) (Attempt, error)

	// Attempted is called after the wallet adds the result of Bump or Rebuild, which is now p.Newest().
	Attempted(env module.Env, p Payment)

	// Confirmed is called when p.Mined() confirms in the block at p.Height. It isn't necessarily the newest attempt.
	Confirmed(env module.Env, p Payment)

	// Unconfirmed is called when a reorg removes that block. p is the same as it was for Confirmed.
	Unconfirmed(env module.Env, p Payment)

	// Ended is called when p becomes Settled (by p.Mined()) or Dead. The wallet has already released the inputs and
	// forgotten the payment. The owner may only pay the same payees with a new payment after Dead.
	Ended(env module.Env, p Payment)

	// Describe explains what the transaction p.Mined() was for. Each memo becomes one ledger entry. Describe is called
	// before Confirmed.
	Describe(p Payment) []Memo

	// Spent is called for a transaction that spends the owner's UTXOs but isn't an attempt, such as a pool's presigned
	// fallback payout or a member's withdrawal of its bond. If the owner doesn't expect the transaction, it returns
	// false and all members pause spending. An owner that records the spend must undo that in its own
	// chainstate.Observer after a reorg.
	Spent(env module.Env, block *chainstate.Block, tx chainstate.Tx) (Explanation, bool)
}

// A PayoutNamer is an Owner whose payments are known to operators by what they pay, rather than by their numbers.
type PayoutNamer interface {
	// Payouts names each payout that an attempt pays, such as `payout "week-47"`. It must not change any state.
	Payouts(a Attempt) []string

	// PayoutOf returns the ID of an uncanceled payout for which the attempt pays payee. It must not change any state.
	PayoutOf(a Attempt, payee bitcoin.Payee) (id string, ok bool)
}

// A DepositNamer is an Owner that knows whose deposits an address receives.
type DepositNamer interface {
	// Depositor returns the Entry.Reference for a payment to script, or "". It must not change any state.
	Depositor(script []byte) string
}

// An Exiter is an Owner with outputs that can be spent without a treasury key, such as timelocked bonds.
type Exiter interface {
	// MayExit reports whether output can be spent that way at the given height. It must not change any state.
	MayExit(output chainstate.Output, height bitcoin.Height) bool
}

// A DepositLabeler is an Owner that attributes deposits to labels.
type DepositLabeler interface {
	// DepositLabel returns the Entry.Label for an output, or "". It must not change any state. If a reorg removes the
	// output, DepositLabel is called again for the reversal and must return the same label.
	DepositLabel(output chainstate.Output) string
}

// A Memo describes the purpose of all or part of a transaction for the ledger.
type Memo struct {
	// Kind is a snake_case word, such as "payout" or "sweep". Reference is the owner's identifier for the payment, such
	// as a payout ID, and may be empty. The ledger truncates each field to 255 bytes.
	Kind, Reference string

	// Amount is the total paid to this part's payees. A transaction's last memo is assigned whatever the others don't
	// cover, so a lone memo doesn't need an amount.
	Amount bitcoin.Sat

	// Proposal and Approvers are the ID and Voters of the module.Motion that authorized the spend. Both are zero if the
	// spend came from a fixed rule rather than a proposal.
	Proposal  module.ProposalID
	Approvers []module.MemberID
}

// An Explanation describes a spend that isn't an attempt.
type Explanation struct {
	Memo

	// Fee is the transaction's fee, or 0 if the owner doesn't know it. The rest of the amount leaving the account is
	// recorded as Entry.Out.
	Fee bitcoin.Sat
}

// AddOwner registers the owner of the UTXOs watched under name, which is its module name. All members must add the same
// owners before the log starts.
func (m *Module) AddOwner(name string, owner Owner) { m.owners[name] = owner }
