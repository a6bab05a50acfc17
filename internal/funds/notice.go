package funds

import (
	"cmp"
	"fmt"
	"log/slog"

	"github.com/frostfed/frostfed/internal/funds/modules/bonds"
	"github.com/frostfed/frostfed/internal/funds/modules/chainstate"
	"github.com/frostfed/frostfed/internal/funds/modules/treasury"
	"github.com/frostfed/frostfed/internal/funds/modules/wallet"
	"github.com/frostfed/frostfed/internal/funds/pool/poolstate"
	"github.com/frostfed/frostfed/internal/member"
	"github.com/frostfed/frostfed/pool"
	"github.com/frostfed/frostfed/protocols/module"
)

// Notice constructors, one per log level.
var (
	detail  = member.NoticeAt(slog.LevelDebug)
	info    = member.NoticeAt(slog.LevelInfo)
	warning = member.NoticeAt(slog.LevelWarn)
	alarm   = member.NoticeAt(slog.LevelError)
)

var noSubject member.Subject

// logOnly is the type of notices that aren't shown in the API.
const logOnly = ""

// paymentSubject returns the subject for a payment. Payments are numbered from 1, so 0 means no subject.
func paymentSubject(id wallet.PaymentID) member.Subject {
	if id == 0 {
		return noSubject
	}
	return member.Subject{Kind: member.SubjectPayment, ID: fmt.Sprint(uint64(id))}
}

// paymentLabel names a payment along with all of its payouts, so that searching the log for a payout ID finds it.
func (h *hooks) paymentLabel(p wallet.Payment) string {
	about := p.Owner
	if p.Owner == treasury.Name {
		about = cmp.Or(h.b.Wallet.AllPayouts(p), about)
	}
	return fmt.Sprintf("payment %d (%s)", p.ID, about)
}

func (h *hooks) Describe(event module.Event) member.Notice {
	switch e := event.(type) {
	case chainstate.Extended:
		return detail("blocks_read", noSubject, "chain tip is now block %d (%v)", e.Height, e.Hash)
	case chainstate.Rewound:
		return warning("chain_reorganized", noSubject,
			"a reorg removed blocks %d to %d", e.Height+1, e.From)
	case chainstate.ImportEnded:
		if !e.Found {
			return info("import_ended", member.ProposalSubject(e.Proposal),
				"%v is already spent or does not pay that address", e.OutPoint)
		}
		return info("import_ended", member.ProposalSubject(e.Proposal), "imported %v", e.OutPoint)
	case chainstate.OutputsIgnored:
		return warning("outputs_ignored", noSubject,
			"ignored %d small payments totaling %v in block %d during a flood", e.Count, e.Total, e.Height)
	case wallet.LedgerPosted:
		return detail("ledger_changed", noSubject,
			"%s account: posted ledger entry %s", e.Entry.Account, e.Entry.ID)
	case wallet.LedgerReverted:
		if e.Entry.Account == poolstate.Name && e.Entry.Kind == wallet.KindMiningReward {
			return warning("ledger_changed", member.Subject{Kind: member.SubjectReward, ID: e.Entry.ID},
				"a reorg orphaned block %d, so the miners have lost its reward of %v (%s)",
				e.Entry.Height, e.Entry.In, e.Entry.ID)
		}
		return detail("ledger_changed", noSubject, "%s account: reverted ledger entry %s",
			e.Entry.Account, e.Entry.ID)
	case wallet.AttemptAdded:
		p := e.Payment
		return info("payment_changed", paymentSubject(p.ID),
			"%s has a new transaction %v with a fee of %v", h.paymentLabel(p), p.Newest().TxID, p.Newest().Fee())
	case wallet.StateChanged:
		return info("payment_changed", paymentSubject(e.Payment.ID), "%s is %v",
			h.paymentLabel(e.Payment), e.Payment.State)
	case wallet.Accepted:
		return info(logOnly, noSubject, "%s was broadcast: the Bitcoin node accepted transaction %v",
			h.paymentLabel(e.Payment), e.TxID)
	case wallet.Unrecorded:
		return warning("payment_changed", paymentSubject(e.Payment.ID),
			"the federation hasn't recorded the outcome of %s yet, but %s",
			h.paymentLabel(e.Payment), e.Description)
	case wallet.Reorged:
		return warning("payment_changed", paymentSubject(e.Payment.ID),
			"a reorg on this member's Bitcoin node removed transaction %v from block %d, which had decided %s",
			e.TxID, e.Height, h.paymentLabel(e.Payment))
	case wallet.Rejected:
		return warning("payment_changed", paymentSubject(e.Payment),
			"the Bitcoin node won't relay %v for payment %d: %v; check its relay policy (Knots needs corepolicy=1), "+
				"and see 'FrostfedTransactionRejected' in docs/operations/monitoring.md", e.TxID, e.Payment, e.Err)
	case wallet.Unanswered:
		return warning("payment_changed", paymentSubject(e.Payment),
			"the Bitcoin node hasn't answered the broadcast of %v for payment %d: %v; this member will keep trying; "+
				"see 'FrostfedBroadcastUnanswered' in docs/operations/monitoring.md", e.TxID, e.Payment, e.Err)
	case wallet.UnrecognizedSpendSeen:
		return alarm("unrecognized_spend", noSubject,
			"all members paused spending after unrecognized transaction %v spent UTXOs from %s; assume the key is "+
				"stolen and follow 'FrostfedUnrecognizedSpend' in docs/operations/monitoring.md",
			e.Spend.TxID, e.Spend.Key)
	case chainstate.RetiredKeyPaid:
		return alarm("retired_key_used", noSubject,
			"retired keys received %v, including %v for the %s account; give the payer a current address",
			e.Total, e.Largest.OutPoint, e.Largest.Owner)
	case wallet.RetiredKeySpent:
		return alarm("retired_key_used", noSubject,
			"unrecognized transaction %v spent from a retired key; the loss is recorded in the ledger", e.Spend.TxID)
	case wallet.Resumed:
		return info("spending_resumed", noSubject, "the operators resumed spending")
	case treasury.Reserved:
		subject := member.Subject{Kind: member.SubjectAddress, ID: fmt.Sprint(e.Address.Number)}
		return detail("address_reserved", subject, "reserved address %s", e.Address.Text)
	case treasury.PayoutChanged:
		subject := member.Subject{Kind: member.SubjectPayout, ID: e.Payout.ID}
		if e.Payout.State == treasury.Paying { // The payment's own notices say more.
			return detail("payout_changed", subject, "payout %q is %v", e.Payout.ID, e.Payout.State)
		}
		return info("payout_changed", subject, "payout %q is %v", e.Payout.ID, e.Payout.State)
	case bonds.TransactionBuilt:
		return detail("bonds_changed", paymentSubject(e.Payment), "built bond transaction %v", e.TxID)
	case bonds.TransactionConfirmed:
		return info("bonds_changed", noSubject, "bond transaction %v confirmed in block %d", e.TxID, e.Height)
	case bonds.TransactionUnconfirmed:
		return warning("bonds_changed", noSubject, "a reorg removed bond transaction %v", e.TxID)
	case bonds.Exited:
		return warning("bonds_changed", noSubject,
			"%s withdrew its bond in transaction %v", e.Bond.Name, e.TxID)
	case poolstate.BalanceTableDecided:
		subject := member.Subject{Kind: member.SubjectReward, ID: e.Reward.String()}
		return info("reward_decided", subject,
			"reward %v was split among %d miners", e.Reward, e.Accounts)
	case poolstate.BalanceTableMissing:
		reason := "this member " + e.Problem.String()
		if e.Err != nil {
			reason = e.Err.Error()
		}
		return warning("pool_changed", noSubject,
			"cannot split the reward for block %d: %s; see 'frostfed pool rewards %d'", e.Height, reason, e.Height)
	case poolstate.Redistributed:
		return describeRedistribution(e)
	case poolstate.AddressCertified:
		return info("pool_changed", noSubject, "the pool's blocks should now pay %s", e.Address)
	case poolstate.Published:
		return detail("pool_changed", noSubject, "published a pool statement")
	case poolstate.FallbackConfirmed:
		return warning("fallback_confirmed", noSubject,
			"transaction %v executed the fallback payout for %v", e.TxID, e.UTXO)
	}
	return member.Notice{}
}

// describeRedistribution only warns about logins without an address, since most pools always have some tiny miners. It
// doesn't name the logins, because anyone who can connect to the pool can choose their text.
func describeRedistribution(e poolstate.Redistributed) member.Notice {
	noAddress, belowMinimum := e.Portions.NoAddress, e.Portions.BelowMinimum
	notice := info
	if noAddress != (pool.Portion{}) {
		notice = warning
	}
	return notice("pool_changed", member.Subject{Kind: member.SubjectReward, ID: e.Reward.String()},
		"part of the reward for block %d went to other miners: %d sat (%.4f%% of the weight) from logins without a "+
			"valid address, and %d sat (%.4f%%) from miners below the minimum credit",
		e.Height, noAddress.Amount, noAddress.Percent, belowMinimum.Amount, belowMinimum.Percent)
}
