package wallet

import (
	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/modules/chain"
	"github.com/frostfed/frostfed/protocols/module"
)

// An Owner is a module that holds funds. Its UTXOs are the outputs whose chain.Watch names it, and they make up its
// account in the ledger.
//
// The methods are part of the replicated state machine. They may read the wallet, but an owner calls [Module.Begin] and
// [Module.AddAttempt] only from its own Decide or EndEntry. The env belongs to another module, so it serves only for
// Emit and Committee.
//
// When a block is connected, the chain's state already includes it. The wallet then calls Confirmed and Spent in the
// order of the block's transactions, before the owner's own chain.Observer sees the block.
type Owner interface {
	// Bump returns the next attempt of a pending payment. It has the payees of p.Newest() and the fee that quote.Fee
	// gives for its weight and the owner's budget, and it may add inputs. Bump must not change any state. An error
	// means that no bump is possible now, and the payment's status shows the error.
	Bump(p Payment, quote Quote) (Attempt, error)

	// Rebuild returns the next attempt of a payment whose newest attempt has lost an input other than the conflict
	// input. See [Module.Remaining]. Rebuild must not change any state. After an error the wallet asks again when its
	// [Module.Revision] has changed.
	Rebuild(p Payment, quote Quote) (Attempt, error)

	// Attempted reports that the wallet has added the result of Bump or Rebuild, which is now p.Newest().
	Attempted(env module.Env, p Payment)

	// Confirmed reports that p.Mined() is in the block at p.Height. It need not be the newest attempt.
	Confirmed(env module.Env, p Payment)

	// Unconfirmed reports that a reorganisation has removed that block. p is as it was passed to Confirmed.
	Unconfirmed(env module.Env, p Payment)

	// Ended reports that p.State is Settled, with p.Mined(), or Dead. The wallet has released the inputs and forgotten
	// the payment. Only after Dead may the owner pay the same payees with a new payment.
	Ended(env module.Env, p Payment)

	// Describe returns what p.Mined() pays, for the ledger. It is called before Confirmed. Each memo becomes one entry.
	Describe(p Payment) []Memo

	// Spent reports a transaction that spends UTXOs of the owner and is not an attempt, such as a will or the exit of a
	// bond. If the owner does not expect the transaction, it returns false, and all members pause. The owner may record
	// the spend, and undoes that in its own chain.Observer.
	Spent(env module.Env, block *chain.Block, tx chain.Tx) (Explanation, bool)
}

// A Memo tells the ledger what a transaction, or a part of it, is for.
type Memo struct {
	// Kind is a word in snake_case, such as "payout" or "sweep". Reference is the owner's name for what is paid, such
	// as a payout's reference, and may be empty. The ledger keeps the first 255 bytes of each.
	Kind, Reference string

	// Amount is what the payees of this part receive. The last memo of a transaction gets all that the other memos
	// leave, so a single memo needs no amount.
	Amount bitcoin.Sat

	// Request and Approvers are the ID and the Voters of the module.Proposal that was decided. Both are zero if a rule
	// made the spend.
	Request   module.RequestID
	Approvers []module.MemberID
}

// An Explanation describes a spend that is not an attempt.
type Explanation struct {
	Memo

	// Fee is the transaction's fee, or 0 if the owner does not know it. The rest of what leaves counts as paid out.
	Fee bitcoin.Sat
}

// AddOwner registers the owner of the UTXOs that are watched under a name, which is the name of its module. All members
// must add the same owners before the log starts.
func (m *Module) AddOwner(name string, owner Owner) { m.owners[name] = owner }
